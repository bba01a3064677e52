"""The named faults of a rehearsal, and their injection into a run.

Start with ``catalogue.py``, which lists the faults. ``injection.py`` wraps the executor to inject them at the chosen
step. The underlying fault kinds are defined in :mod:`harness.cluster.faults`, and the lab backends implement them.
"""
