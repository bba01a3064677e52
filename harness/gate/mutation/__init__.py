"""Mutation testing of the gate (``ovnswap gate --mutants``): inject bugs into a procedure and count those detected.

Start with ``scoring.py``. ``mutants.py`` builds each mutant, and ``scripts.py`` mutates the text of scripts.
``runs.py`` compares a mutant's runs with those of the original procedure. The mutation operators for plans are in
:mod:`harness.procedures.mutations`.
"""
