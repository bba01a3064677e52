"""The CPU time and peak memory of every command, the pytest plugin and the Python API: ``python -m bench.commands``.

``cases.py`` lists the measurements, ``inputs.py`` generates their files, and ``measure.py`` runs one process.
"""
