"""Mutation testing of the gate (``ovnswap gate --mutants``): inject bugs into a procedure and count those detected.

Start with ``scoring.py``. ``runs.py`` compares each mutant with the original procedure, and ``scripts.py`` mutates the
text of scripts. The mutation operators for plans are in :mod:`harness.procedures.mutations`.
"""
