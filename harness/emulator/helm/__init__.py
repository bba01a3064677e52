"""Read a ``helm upgrade`` command and its values as Helm does. The lab and lint both use this package.

Start with ``upgrade.py``, which derives the effect of an upgrade on ovn-central. ``command.py`` parses the command line
with the table in ``options.py``. ``chart.py`` identifies the chart, and ``values.py`` parses and merges the values.
"""
