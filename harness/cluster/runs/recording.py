"""An immutable timeline of one run. Reports display it, and no decision depends on it.

Times are seconds on the executor's clock. Only changes are stored, so idle periods take no space.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from harness.cluster import Database
from harness.cluster.client_history import History
from harness.cluster.runs.explanation import Explanation


@dataclass(frozen=True, slots=True)
class ServerState:
    """The state of one node's server from the time ``at`` until the next entry.

    ``role`` is leader, follower, candidate, ``joining``, ``leaving`` or ``disconnected``. It is "" while the server
    does not respond. ``sid`` is the first four digits of the server ID. ``members`` has the host of each server in
    this server's configuration.
    """

    at: float
    role: str
    term: int = 0
    sid: str = ""
    members: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ServerTimeline:
    """The timeline of one database's server on one node. ``host`` is the node's address."""

    database: Database
    node: str
    host: str
    states: tuple[ServerState, ...]


@dataclass(frozen=True, slots=True)
class Margin:
    """The number of failures that a database tolerates from the time ``at`` until the next entry.

    The number is negative if the database has no quorum, and None if that is unknown.
    """

    at: float
    tolerated_failures: int | None


@dataclass(frozen=True, slots=True)
class RecordedStep:
    """An executed step, with its exact commands, its reply and its outcome (done, skipped, failed or begun).

    ``step`` is the name of the step's class. ``ports`` is the JSON data of a check for outdated ports.
    """

    number: int
    title: str
    commands: tuple[str, ...]
    started: float
    ended: float | None = None
    outcome: str = "begun"
    reply: str = ""
    step: str = ""
    ports: Mapping[str, object] | None = field(default=None, compare=False)


@dataclass(frozen=True, slots=True)
class RecordedAttempt:
    """One execution of a plan. A run has several if it was interrupted and resumed.

    ``steps`` are the steps that started, ``total`` is the number of steps in the plan, and ``outcome`` describes how
    the execution ended.
    """

    steps: tuple[RecordedStep, ...]
    total: int
    outcome: str = ""


STALL_OUTCOME = "long write stall"
"""The outcome of a run that finished with a healthy cluster, and failed only because writes stalled."""
_FAILED_OUTCOMES = ("unsafe", "stuck", STALL_OUTCOME, "failed")


class MarkKind(Enum):
    """The category of a timeline event: run progress, a fault, an operator action, a Raft event or a failure.

    ``OPERATOR`` marks an operator action, and ``BAD`` marks a failure.
    """

    RUN = "run"
    FAULT = "fault"
    OPERATOR = "operator"
    RAFT = "raft"
    BAD = "bad"


@dataclass(frozen=True, slots=True)
class TimelineEvent:
    """An event on a run's timeline. ``at`` is its time."""

    at: float
    kind: MarkKind
    description: str
    is_step_start: bool = False


@dataclass(frozen=True, slots=True)
class RecordedMessage:
    """A Raft message from the server on the host ``source`` to the server on the host ``target``.

    ``is_link_down`` means that the link was down when the message was sent.
    """

    at: float
    database: Database
    source: str
    target: str
    description: str
    is_link_down: bool = False


@dataclass(frozen=True, slots=True)
class Recording:
    """The timeline of one run on one backend.

    ``margins`` has each database's fault tolerance over time, and ``marks`` has the events. ``focus_time`` is the time
    of the first failure, or else of the last fault. ``messages`` are the Raft messages around that time, which only
    the ``sim`` backend captures. ``node_names`` maps hosts to node names. ``explanation`` is set if the run failed.
    """

    backend: str
    verdict: str
    reasons: tuple[str, ...]
    started: float
    ended: float
    attempts: tuple[RecordedAttempt, ...]
    server_timelines: tuple[ServerTimeline, ...]
    margins: dict[Database, tuple[Margin, ...]]
    marks: tuple[TimelineEvent, ...] = ()
    history: History | None = None
    messages: tuple[RecordedMessage, ...] = ()
    node_names: dict[str, str] = field(default_factory=dict)
    explanation: Explanation | None = None

    @property
    def bad(self) -> bool:
        """Whether the run had a failure event, or ended with the outcome of a failed run."""
        return any(mark.kind is MarkKind.BAD for mark in self.marks) or self.verdict in _FAILED_OUTCOMES

    @property
    def focus_time(self) -> float | None:
        for kind, pick in ((MarkKind.BAD, min), (MarkKind.FAULT, max)):
            times = [mark.at for mark in self.marks if mark.kind is kind]
            if times:
                return pick(times)
        return None

    @property
    def steps(self) -> tuple[RecordedStep, ...]:
        """The steps of all invocations of the command, in order."""
        return tuple(step for attempt in self.attempts for step in attempt.steps)
