"""Read a ``helm upgrade`` command and its values as Helm does. The lab and lint both use this package.

Start with ``charts.py``, which derives the effect of an upgrade on ovn-central. ``command.py`` parses the command line,
and ``values.py`` merges the values, which ``values_file.py`` and ``assignments.py`` parse.
"""
