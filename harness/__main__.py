"""The entry point of ``ovnswap`` and ``python -m harness``.

The commands are imported inside :func:`main`, because every rehearsal worker imports its parent's main module.
"""

import sys
from typing import NoReturn


def main() -> NoReturn:
    """Run the command given in ``sys.argv``."""
    from harness.util import compiled
    from harness.util.signals import block_signals

    with block_signals():
        compiled.enable_for_command(sys.argv[1:])
        from harness.cli.app import main

    main()


if __name__ == "__main__":
    main()
