"""Tags that classify health problems and invariant violations (see :mod:`harness.util.tagged_text`)."""

from __future__ import annotations

from enum import Enum, auto


class ProblemKind(Enum):
    """Kinds of problems that need no further data."""

    CAUSE_IN_LOG = auto()
    """A pod is not Ready, and ``Pod.reason`` includes the cause that was found in the pod's log."""
