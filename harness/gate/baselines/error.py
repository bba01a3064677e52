"""The error for a baseline (``--against``) that cannot be compared."""

from __future__ import annotations

from harness.errors import BadInput
from harness.gate.subject import Subject


class UnusableBaseline(BadInput):
    """The baseline cannot run any of the cases of the procedure under test."""

    @classmethod
    def because(cls, baseline: Subject, why: str) -> UnusableBaseline:
        return cls(f"cannot compare with {baseline.label}", why=why, todo="use another --against")
