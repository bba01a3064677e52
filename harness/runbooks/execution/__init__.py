"""Execution of an unmodified runbook or script against a new lab, in the built-in shell or in a sandbox.

Start with ``script_run.py``, which performs one run, and ``result.py``. ``program.py`` describes the program to run,
and ``supervisor.py`` injects the faults. ``observed_changes.py`` converts the program's changes to steps, so that lint
rules apply to programs in any language. ``attribution.py`` finds the change that caused a failure.
"""
