"""General helpers that do not depend on clusters: signals, shell quoting, file access and terminal text.

There is no common entry point, so start with the module that you need. Use ``quoting.py`` for any external text that
goes into a shell command, and ``files.py`` for files that only their owner may read.
"""
