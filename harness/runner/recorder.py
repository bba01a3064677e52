"""Record the server states, steps, faults and Raft messages of one run, for the timeline in a report."""

from collections.abc import Callable
from dataclasses import replace
from itertools import pairwise

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.addresses import host_of
from harness.cluster.client_history import History
from harness.cluster.runs.quorum import QuorumSample, sample_from_view
from harness.cluster.runs.recording import (
    Margin,
    MarkKind,
    RecordedAttempt,
    RecordedMessage,
    RecordedStep,
    Recording,
    ServerState,
    ServerTimeline,
    TimelineEvent,
)
from harness.procedures.steps.ports import PortReply
from harness.runner import Progress
from harness.runner.unlisted_leader import UnlistedLeaderLog

MESSAGE_WINDOW = 5.0
"""The seconds of Raft messages to keep before and after the first failure, or else the last fault."""
MIN_MESSAGES, MAX_MESSAGES = 16, 80
"""The minimum and maximum number of Raft messages to keep. Those nearest to the failure or fault are preferred.

The minimum applies even if it needs messages outside :data:`MESSAGE_WINDOW`.
"""


class RunRecorder:
    """A collector of the state changes of one run. :meth:`recording` returns them as a timeline.

    The callback ``note`` writes a journal event. It is called immediately for each change in a server's state or a
    database's fault tolerance, so that the timeline can be rebuilt from the journal.
    """

    def __init__(self, note: Callable[..., None] | None = None) -> None:
        self._note = note or (lambda _event, **_values: None)
        self._started: float | None = None
        self.view: ClusterView | None = None
        """The latest view of the cluster."""
        self._hosts: dict[str, str] = {}
        self._server_states: dict[tuple[Database, str], list[ServerState]] = {}
        self._margins: dict[Database, list[Margin]] = {database: [] for database in DATABASES}
        self.has_quorum_events = False
        """Whether fault tolerance is reported through :meth:`record_quorum`, instead of being derived from views."""
        self._attempts: list[RecordedAttempt] = []
        self._steps: list[RecordedStep] = []
        self._total = 0
        self._marks: list[TimelineEvent] = []
        self._messages: list[RecordedMessage] = []
        self.unlisted_log = UnlistedLeaderLog()

    # -- events -------------------------------------------------------------------------------------------------

    def observe(self, view: ClusterView) -> None:
        """Record changes in each server's role, term and configuration, and in each database's fault tolerance."""
        self._started = view.at if self._started is None else self._started
        self.view = view
        self.unlisted_log.observe(view)
        self._hosts.update((node.name, node.address) for node in view.nodes)
        for database in DATABASES:
            statuses = dict(view.statuses(database))
            before = [node for known, node in self._server_states if known is database]
            for node in dict.fromkeys((*before, *statuses)):
                lane, now = self._server_states.setdefault((database, node), []), ServerState(view.at, "")
                if (status := statuses.get(node)) is not None:
                    role = status.role if status.is_member else status.status.split()[0]
                    listed = tuple(sorted(host_of(entry.address) for entry in status.servers))
                    now = ServerState(view.at, role, status.term, status.server_id[:4], listed)
                if not lane or replace(lane[-1], at=view.at) != now:
                    lane.append(now)
                    server = {"database": database.value, "node": node, "host": self._hosts.get(node, "")}
                    self._note(
                        "server", **server, at=now.at, role=now.role, term=now.term, sid=now.sid, members=now.members
                    )
            if not self.has_quorum_events:
                sample = sample_from_view(view, database)
                self._record_margin(view.at, database, sample.margin if sample is not None else None)
            elif not self._margins[database]:  # No server has run so far.
                self._record_margin(view.at, database, None)

    def record_quorum(self, sample: QuorumSample) -> None:
        """Record a change of quorum that the backend has reported."""
        self._record_margin(sample.at, sample.database, sample.margin if sample.is_observed else None)

    def _record_margin(self, at: float, database: Database, servers: int | None) -> None:
        line = self._margins[database]
        if not line or line[-1].tolerated_failures != servers:
            line.append(Margin(at, servers))
            self._note("margin", database=database.value, at=at, servers=servers)

    def record_progress(self, progress: Progress) -> None:
        """Record that a step started, finished, failed or was skipped."""
        self._total = progress.total
        if progress.kind == "started":
            commands = progress.step.commands(self.view) if self.view is not None else ()
            step = type(progress.step).__name__
            self._steps.append(RecordedStep(progress.number, progress.step.title, commands, progress.at, step=step))
        elif progress.kind in ("done", "skipped", "failed"):
            ports = progress.reply.report.as_dict() if isinstance(progress.reply, PortReply) else None
            self._steps[-1] = replace(
                self._steps[-1], ended=progress.at, outcome=progress.kind, reply=progress.text, ports=ports
            )

    def end_attempt(self, description: str) -> None:
        """Finish recording the current execution of the plan. ``description`` describes its result."""
        self._attempts.append(RecordedAttempt(tuple(self._steps), self._total, description))
        self._steps.clear()

    def record_event(self, at: float, kind: MarkKind, description: str, *, is_step_start: bool = False) -> None:
        self._marks.append(TimelineEvent(at, kind, description, is_step_start=is_step_start))

    def record_message(self, message: RecordedMessage) -> None:
        """Record a message between two servers."""
        self._messages.append(message)

    @property
    def steps(self) -> tuple[RecordedStep, ...]:
        """The steps that have started in the current execution of the plan, that is, since :meth:`end_attempt`."""
        return tuple(self._steps)

    # -- result -------------------------------------------------------------------------------------------------

    def unobserved_periods(self, until: float) -> dict[Database, tuple[tuple[float, float], ...]]:
        """Return the start and end of each period in which a database's quorum was unknown, up to ``until``.

        The time before a database's first observation is omitted, because it may not have had any server.
        """
        periods = {}
        for database, margins in self._margins.items():
            intervals = pairwise([*margins[1:], Margin(until, None)])
            periods[database] = tuple(
                (margin.at, following.at)
                for margin, following in intervals
                if margin.tolerated_failures is None and margin.at < following.at
            )
        return periods

    def recording(
        self, backend: str, verdict: str, reasons: tuple[str, ...], history: History | None = None
    ) -> Recording:
        """Return the timeline recorded so far. If a plan is still executing, record that execution as ended."""
        if self._steps:
            self.end_attempt("")
        lanes = (
            ServerTimeline(db, node, self._hosts.get(node, ""), tuple(seen))
            for (db, node), seen in self._server_states.items()
        )
        complete = Recording(
            backend=backend,
            verdict=verdict,
            reasons=reasons,
            started=self._started or 0.0,
            ended=max(self.view.at if self.view else 0.0, history.stopped if history is not None else 0.0),
            attempts=tuple(self._attempts),
            server_timelines=tuple(sorted(lanes, key=lambda lane: (lane.database.value, lane.node))),
            margins={database: tuple(margins) for database, margins in self._margins.items()},
            marks=tuple(sorted(self._marks, key=lambda mark: mark.at)),
            history=history,
            node_names={host: node for node, host in self._hosts.items()},
        )
        if (focus := complete.focus_time) is None:
            return complete
        nearest = sorted(self._messages, key=lambda letter: abs(letter.at - focus))[:MAX_MESSAGES]
        near = [
            message
            for number, message in enumerate(nearest)
            if number < MIN_MESSAGES or abs(message.at - focus) <= MESSAGE_WINDOW
        ]
        return replace(complete, messages=tuple(sorted(near, key=lambda letter: letter.at)))
