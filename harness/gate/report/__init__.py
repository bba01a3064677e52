"""Output formats for the gate's results: text, JSON data, HTML, JUnit XML and GitHub annotations.

Start with ``text.py``. The results themselves are defined in :mod:`harness.gate.result`. ``track_record.py``
generates ``scenarios/corpus/README.md``.
"""
