"""Parsing of the shell commands that appear in runbooks, scripts and terminal logs. Several packages share this code.

Start with ``detect.py``, which finds a command in a line of text, and ``normalize.py``, which removes the parts that do
not affect its meaning. ``bash_grammar.py`` wraps the Bash parser. ovnswap's own command line is in :mod:`harness.cli`.
"""
