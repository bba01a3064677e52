"""The base class of all properties, with the events that they can observe.

A property overrides the ``on_...`` methods for the events that it needs, and calls :meth:`Invariant.report_violation`
to report a violation. It can observe the records that Raft servers write (in order, from
:mod:`harness.invariants.raft_history`), the views and mutations during a procedure, and the end state.
"""

import math
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum, IntEnum, auto
from typing import TYPE_CHECKING, ClassVar, override

from harness.cluster import ClusterView, Database, NodeFiles
from harness.cluster.client_history import History
from harness.cluster.client_port_probes import PortProbe
from harness.cluster.problems import HealthProblem, Symptom
from harness.cluster.runs.quorum import QuorumSample

if TYPE_CHECKING:
    from harness.invariants.actions import Ending, OperatorAction
    from harness.invariants.raft_history import ServerHistory
    from harness.invariants.run_context import RunContext


@dataclass(frozen=True, slots=True)
class EndState:
    """The state of the cluster after a procedure.

    Attributes:
        expected: The addresses that should be members.
        retired: The nodes that should no longer be members.
        rows: The names of the test client's rows on each member, by database and node. The value is None if the member
          did not respond.
        files: The files on the retired nodes.
        before: The state of the cluster before the procedure.
        tool: The errors that ``ovsdb-tool check-cluster`` reported, by database, if the backend has real files.
        defers_ovs_restart: Whether the procedure leaves OVN_DB_IPS of the DaemonSets outdated on purpose.
        port_probes: The attempts to connect to the members' client ports.
        later_history: The writes of a client that started after the run, if the client of ``history`` stopped earlier.
    """

    view: ClusterView
    expected: frozenset[str]
    retired: tuple[str, ...] = ()
    history: History | None = None
    rows: Mapping[tuple[Database, str], frozenset[str] | None] = field(default_factory=dict)
    files: Mapping[str, NodeFiles] = field(default_factory=dict)
    before: ClusterView | None = None
    tool: Mapping[Database, str] = field(default_factory=dict)
    defers_ovs_restart: bool = False
    port_probes: tuple[PortProbe, ...] = field(default=(), kw_only=True)
    later_history: History | None = field(default=None, kw_only=True)


class Damage(IntEnum):
    """The effect of a violation on the cluster, with the worst first."""

    DATA = 0
    """Rows were lost, or one of Raft's guarantees no longer holds."""
    QUORUM = 1
    RISK = 2
    """A rule was broken, but that alone did no harm."""


class ViolationKind(Enum):
    """The violations that affect whether a failed run is exempt."""

    LAST_COPY_DESTROYED = auto()
    """An action of the procedure destroyed the last copy of some rows."""
    KICK_BY_AUTOMATION = auto()
    """Automation kicked a member while another kick was still uncommitted."""


@dataclass(frozen=True, slots=True)
class SetBy:
    """The executor method that sets a part of the cluster state, and the argument ``target`` that selects that part."""

    method: str
    target: str | Database


@dataclass(frozen=True, slots=True)
class Violation:
    """A violated property's ID and a description, with the database and the time on the executor's clock if known."""

    invariant: str
    text: str
    database: Database | None = None
    at: float | None = None
    damage: Damage | None = field(default=None, kw_only=True, compare=False, repr=False)
    """The damage that the property declares. By default, the built-in property with this ID determines it."""
    symptom: Symptom | None = field(default=None, kw_only=True, compare=False, repr=False)
    kind: ViolationKind | None = field(default=None, kw_only=True, compare=False, repr=False)
    set_by: SetBy | None = field(default=None, kw_only=True, compare=False, repr=False)
    """The change that sets the wrong part of the end state."""
    mismatched_hosts: frozenset[str] = field(default=frozenset(), kw_only=True, compare=False, repr=False)
    """The addresses that are in only one of an observed list and the expected list."""

    @override
    def __str__(self) -> str:
        when = f"{self.at:.0f} s: " if self.at is not None else ""
        return f"{self.invariant}: {when}{self.text}"


@dataclass(frozen=True, slots=True)
class RunNote:
    """A statement about a run instead of the cluster, such as why it stopped or why its failure is exempt."""

    text: str
    symptom: Symptom | None = None
    exempted: Violation | None = None
    """The violation that ``text`` quotes and attributes to a node that was left broken."""

    @override
    def __str__(self) -> str:
        return self.text


type Reason = Violation | HealthProblem | RunNote
"""A reason for the verdict of a run. ``str()`` formats it for the user."""


def find_violation(reason: Reason) -> Violation | None:
    """Return the violation that ``reason`` is or quotes, or None."""
    if isinstance(reason, RunNote):
        return reason.exempted
    return reason if isinstance(reason, Violation) else None


def find_invariant_id(reason: Reason) -> str | None:
    """Return the ID of the property whose violation ``reason`` reports, or None."""
    violation = find_violation(reason)
    return violation.invariant if violation is not None else None


def find_violation_time(reason: Reason) -> float:
    """Return the time of the violation that ``reason`` reports, or infinity if it has none, as in the end state."""
    violation = find_violation(reason)
    return violation.at if violation is not None and violation.at is not None else math.inf


def find_violation_kind(reason: Reason) -> ViolationKind | None:
    return reason.kind if isinstance(reason, Violation) else None


def find_setter(reason: Reason) -> SetBy | None:
    return reason.set_by if isinstance(reason, Violation) else None


class Grade(Enum):
    """The severity of a violation.

    SAFETY means that data was lost or could have been. ORDER means that the procedure left work unfinished. RUN means
    that the run did not test what was intended, so its result is invalid.
    """

    SAFETY = "safety"
    ORDER = "order"
    RUN = "run"


class Invariant:
    """A property that a run must satisfy. Subclasses set ``id``, ``statement`` and ``source``.

    ``id`` is a short identifier such as P2, and ``statement`` states the property in one sentence. ``source`` cites
    where the property comes from, such as a section of the Raft dissertation or an upstream issue.
    """

    id: ClassVar[str]
    statement: ClassVar[str]
    source: ClassVar[str]
    grade: ClassVar[Grade] = Grade.SAFETY
    end_grade: ClassVar[Grade | None] = None
    """The severity of violations in the end state, if it differs from ``grade``."""
    damage: ClassVar[Damage] = Damage.RISK
    """The effect of a violation on the cluster. Reports start with the violation that did the worst damage."""
    reports_lost_writes: ClassVar[bool] = False
    """Whether a violation means a lost committed entry or row, or a second cluster, whose writes cannot be merged."""
    describes_effects: ClassVar[bool] = False
    """Whether the messages of :meth:`on_act` say that a change was made, which is false if it is then rejected."""

    def __init__(self, world: RunContext, tell: Callable[[Violation], None]) -> None:
        self.context = world
        self._on_violation = tell
        self._reported_keys: set[str] = set()
        self.begin()

    def begin(self) -> None:
        """Initialise the state that this property keeps during a run."""

    def report_violation(
        self,
        text: str,
        database: Database | None = None,
        once: str = "",
        *,
        symptom: Symptom | None = None,
        kind: ViolationKind | None = None,
    ) -> None:
        """Report a violation with the description ``text``, unless it was already reported in this run.

        Duplicates are recognized by the key ``once``, or by ``text`` if ``once`` is empty.
        """
        key = once or text
        if key not in self._reported_keys:
            self._reported_keys.add(key)
            at = self.context.at
            self._on_violation(Violation(self.id, text, database, at, damage=self.damage, symptom=symptom, kind=kind))

    def allow_repeat(self, key: str) -> None:
        """Forget that the violation with the key ``key`` was reported, so that a later one is not a duplicate."""
        self._reported_keys.discard(key)

    def report_server_violation(self, server: ServerHistory, text: str, symptom: Symptom | None = None) -> None:
        """Report a violation by ``server``, prefixing ``text`` with the server's name.

        Only the server's first violation with each symptom is reported, because it can recur with every log entry.
        """
        key = f"{server.database} {server.sid} {symptom}"
        self.report_violation(f"{server.display_name} {text}", server.database, once=key, symptom=symptom)

    # -- Raft events ----------------------------------------------------------------------------------------------

    def on_open(
        self, server: ServerHistory, last: ServerHistory | None, joining: bool, remotes: tuple[str, ...]
    ) -> None:
        """Handle the start of a server process. ``last`` is the server's state before the restart, if known.

        If ``joining`` is true, ``remotes`` lists the addresses that the server contacts to join the cluster.
        """

    def on_found(self, server: ServerHistory, first: bool) -> None:
        """Handle the bootstrap of a Raft cluster by ``server``. ``first`` is True for the database's first cluster."""

    def on_term(self, server: ServerHistory, term: int) -> None:
        """Handle a record that sets the server's term to ``term``. ``server.term`` still has the previous value."""

    def on_vote(self, server: ServerHistory, term: int, vote: str) -> None:
        """Handle the server's vote for the server ID ``vote``."""

    def on_lead(self, server: ServerHistory, term: int) -> None:
        """Handle the server becoming the leader of ``term``."""

    def on_leader(self, server: ServerHistory, term: int, sid: str, known: str) -> None:
        """Handle a record that ``sid`` leads ``term``. ``known`` is the first leader recorded for that term."""

    def on_append(self, server: ServerHistory, index: int, term: int, data: str | None, before: int) -> None:
        """Handle a new log entry. ``before`` is the term of the preceding entry."""

    def on_configure(
        self, server: ServerHistory, index: int, servers: Mapping[str, str], before: Mapping[str, str]
    ) -> None:
        """Handle a new configuration entry, which lists ``servers``.

        ``before`` is the previous configuration. :attr:`ServerHistory.configuration_index` still has its index.
        """

    def on_cut(self, server: ServerHistory, index: int, end: int) -> None:
        """Handle a log truncation at ``index``. ``server`` still has the old log, which ends before ``end``."""

    def on_commit(self, server: ServerHistory, before: int, index: int) -> None:
        """Handle a change of the commit index from ``before`` to ``index``, which may be lower."""

    def on_settle(
        self, server: ServerHistory, index: int, servers: Mapping[str, str], before: Mapping[str, str]
    ) -> None:
        """Handle the commit of the configuration ``servers``.

        This is called only for the first server that commits it. ``before`` is the previously committed configuration.
        """

    def on_conflict(self, server: ServerHistory, index: int, term: int, known: int) -> None:
        """Handle a commit of ``index`` with ``term`` after another server committed it with the term ``known``.

        An entry in the server's snapshot also counts as committed.
        """

    def on_replace(self, server: ServerHistory, base: int, commit: int, end: int) -> None:
        """Handle the replacement of the server's file by one that starts with a new snapshot.

        ``base``, ``commit`` and ``end`` are the old file's snapshot index, commit index and exclusive log end.
        """

    def on_strange(self, server: ServerHistory, text: str) -> None:
        """Handle a record that a correct Raft server never writes."""

    def on_stop(self, server: ServerHistory, lost_votes: tuple[tuple[int, str], ...]) -> None:
        """Handle the exit of a server process.

        ``lost_votes`` lists the (term, server ID) votes that a power failure discarded before any peer learned of
        them.
        """

    # -- while a procedure runs -----------------------------------------------------------------------------------

    def on_look(self, view: ClusterView) -> None:
        """Handle a new view of the cluster. This is called each time that the run queries the cluster."""

    def on_status(self, view: ClusterView) -> None:
        """Check Raft properties against the server statuses in a polled view.

        This is called on backends that cannot report Raft events in chronological order.
        """

    def on_quorum(self, sample: QuorumSample) -> None:
        """Handle a change of a database's members, or of which of them are running.

        The ``sim`` and ``ovsdb`` backends report every change, even between two polls. Other backends report none.
        """

    def on_act(self, act: OperatorAction) -> None:
        """Handle a change, such as a kick, that an operator or automation is about to make to the cluster."""

    def on_answer(self, act: OperatorAction, answer: str | None) -> None:
        """Handle the response to the change ``act``. ``answer`` is its text, or None if the outcome is unknown."""

    def on_ending(self, ending: Ending) -> None:
        """Handle the end of one execution of the plan."""

    def at_end(self, end: EndState) -> Iterable[Violation | str]:
        """Return the violations in the end state. A description alone is enough if a violation has no symptom."""
        return ()
