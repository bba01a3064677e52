"""Helpers, fakes and command-line tools that the tests share. See ``docs/development.md``."""
