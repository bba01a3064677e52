"""The entry point of ``python -m harness.cli``."""

from harness.cli.app import main

if __name__ == "__main__":
    main()
