"""Read a ``helm upgrade`` command and its values as Helm does. The lab and lint both use this package.

Start with ``charts.py``, which derives the effect of an upgrade on ovn-central. ``command.py`` parses the command line
with the table in ``options.py``. ``chart_source.py`` identifies the chart, ``waiting.py`` decides when Helm returns,
and ``field_conflicts.py`` decides whether it overwrites manual changes. ``values.py`` merges the values, which
``values_file.py`` and ``assignments.py`` parse.
"""
