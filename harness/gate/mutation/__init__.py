"""Mutation testing of the gate (``ovnswap gate --mutants``): inject bugs into a procedure and count those detected.

Start with ``scoring.py``. ``subjects.py`` builds each mutant, ``_verdicts.py`` runs the gate on it, and ``scripts.py``
mutates the text of scripts. ``runs.py`` compares a mutant's runs with those of the original procedure. The mutation
operators for plans are in :mod:`harness.procedures.mutations`.
"""
