"""The subcommands of ``ovnswap``, one per module.

Each module defines a click command with the module's name. :mod:`harness.cli.app` imports it on first use, so that a
command does not load the code of the others. Start with ``explain.py``, which is short.
"""
