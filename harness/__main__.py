"""The entry point of ``ovnswap``, also ``python -m harness``.

It imports the commands only when it is run: every worker of a rehearsal imports the main module of the process that
started it.
"""

from __future__ import annotations

import sys
from typing import NoReturn


def main() -> NoReturn:
    """Run the command line of this process."""
    from harness.util import compiled
    from harness.util.signals import held

    with held():
        compiled.use_for(sys.argv[1:])
        from harness.cli.app import main

    main()


if __name__ == "__main__":
    main()
