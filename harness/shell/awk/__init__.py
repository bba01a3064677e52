"""An awk interpreter for the lab's shell (POSIX, "awk"), without access to files or other programs.

``parser.py`` builds a syntax tree, ``compiler.py`` converts it to closures, and ``runtime.py`` holds their state.
"""
