"""The subcommands of ``ovnswap``; :mod:`harness.cli.app` puts them together."""
