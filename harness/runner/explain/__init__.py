"""Explain why a run failed.

:mod:`.trace` collects the steps and changes during a run. Only if the run fails, :mod:`.failure` selects the first
problem, :mod:`.causes` follows it back to a step or a fault, and :mod:`.remedies` has the usual fixes.
:mod:`.precautions` removes the advice that the procedure already follows.
"""
