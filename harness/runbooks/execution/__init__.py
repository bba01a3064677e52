"""Execution of an unmodified runbook or script against a new lab, in the built-in shell or in a sandbox.

Start with ``script_run.py``, which performs one run and injects its faults. ``program.py`` describes the program to
run. ``observed_steps.py`` converts the observed changes to steps, so that lint rules apply to programs in any language.
``_attribution.py`` finds the change that caused a failure.
"""
