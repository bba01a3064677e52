"""Tags that classify the entries in a run's event log (see :mod:`harness.util.tagged_text`)."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from harness.util.tagged_text import find_tag


class Outage(Enum):
    """Events after which a database does not accept writes."""

    NO_LEADER = auto()
    NO_QUORUM = auto()
    STALL = auto()


class AttemptEvent(Enum):
    """Events that separate the executions of a plan."""

    ENDED = auto()


@dataclass(frozen=True)
class StepEvent:
    """The step with this number (counted from 1) started, or it failed."""

    number: int
    failed: bool = False


def is_step_start(event: str) -> bool:
    """Return whether the log entry reports that a step started."""
    step = find_tag(event, StepEvent)
    return step is not None and not step.failed
