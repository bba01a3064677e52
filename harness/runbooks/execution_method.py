"""Describe how a runbook or script was executed: in the built-in interpreter or in a sandbox."""

from __future__ import annotations

INTERPRETER_METHOD = "played"
"""The value of the ``way`` key in JSON reports if the built-in interpreter ran the file. Details may be appended."""


def format_execution_method(method: str) -> str:
    """Convert ``method``, the value of the JSON key ``way``, to a phrase for a human-readable report."""
    if method.startswith(INTERPRETER_METHOD):
        return f"run in the built-in interpreter{method.removeprefix(INTERPRETER_METHOD)}"
    return method
