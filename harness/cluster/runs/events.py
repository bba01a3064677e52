"""The entries in a run's event log and in the explanation of a failure."""

from dataclasses import dataclass
from enum import Enum, auto

from harness.cluster import Database


@dataclass(frozen=True, slots=True)
class StepReference:
    """A step of a plan. ``file`` and ``line`` locate the code that created it, and are "" and 0 if that is unknown."""

    number: int
    title: str
    file: str = ""
    line: int = 0

    def __str__(self) -> str:
        location = f" ({self.file}:{self.line})" if self.file else ""
        return f"step {self.number}, {self.title}{location}"


class EventKind(Enum):
    """The kinds of events that reports and checks distinguish."""

    OTHER = auto()
    STEP_STARTED = auto()
    STEP_FAILED = auto()
    ATTEMPT_ENDED = auto()
    NEW_LEADER = auto()
    NO_LEADER = auto()
    NO_QUORUM = auto()
    STALL = auto()
    WRITES_STOPPED = auto()
    WRITES_RESUMED = auto()
    WRITES_STILL_STOPPED = auto()
    POD_STOPPED = auto()
    FAULT_REPAIRED = auto()
    LEADER_UNLISTED = auto()


OUTAGE_EVENTS = (EventKind.NO_LEADER, EventKind.NO_QUORUM, EventKind.STALL)
"""The events after which a database does not accept writes."""
IMPACT_EVENTS = (
    EventKind.WRITES_STOPPED,
    EventKind.WRITES_RESUMED,
    EventKind.WRITES_STILL_STOPPED,
    EventKind.POD_STOPPED,
    EventKind.FAULT_REPAIRED,
    EventKind.LEADER_UNLISTED,
)
"""The events that a replay adds to the log after the run has ended."""


@dataclass(frozen=True, slots=True)
class Event:
    """Something that happened at the time ``at``. Only the time and the ``text`` are printed, stored or hashed.

    Attributes:
        step: The step that started, failed or made the change, if any.
        database: The database that has a new leader.
    """

    at: float
    text: str
    kind: EventKind = EventKind.OTHER
    step: StepReference | None = None
    database: Database | None = None
