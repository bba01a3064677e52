"""The machinery behind :mod:`harness.scenario`. Start with ``observation.py``, which drives every run."""
