"""The base of all properties: what they can listen to, and how they report a violation.

A property overrides the ``on_...`` methods for the evidence that it needs, and calls :meth:`Property.broken`. The
evidence is what raft servers write (in order, from :mod:`harness.invariants.ghost_state`), the views and the operator's
changes while a procedure runs, and the state at the end.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import TYPE_CHECKING, ClassVar

from harness.cluster import ClusterView, Database, NodeFiles
from harness.cluster.client_history import History
from harness.util.tagged_text import keep_tags

if TYPE_CHECKING:
    from harness.invariants.actions import Act, Ending
    from harness.invariants.ghost_state import ServerHistory
    from harness.invariants.run_context import RunContext


@dataclass(frozen=True, slots=True)
class EndState:
    """The cluster after a procedure. ``expected`` are the addresses that should be members, ``retired`` the nodes that
    should not; ``rows`` is what each member serves (None: it did not answer); ``files`` are the files on retired nodes.
    ``before`` is the cluster before the procedure; ``tool`` the output of ``ovsdb-tool check-cluster``, where a backend
    has real files."""

    view: ClusterView
    expected: frozenset[str]
    retired: tuple[str, ...] = ()
    history: History | None = None
    rows: Mapping[tuple[Database, str], frozenset[str] | None] = field(default_factory=dict)
    files: Mapping[str, NodeFiles] = field(default_factory=dict)
    before: ClusterView | None = None
    tool: Mapping[Database, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Violation:
    """A violation: the property's id, what happened in an operator's words, and, if known, the database and the time
    (cluster seconds)."""

    invariant: str
    text: str
    database: Database | None = None
    at: float | None = None

    def __str__(self) -> str:
        when = f"{self.at:.0f} s: " if self.at is not None else ""
        return keep_tags(f"{self.invariant}: {when}{self.text}", self.text)


class Grade(Enum):
    """How bad a violation is. SAFETY: something was lost, or could have been. ORDER: the procedure left something
    undone. RUN: the run was not the one that was meant, so it proves nothing."""

    SAFETY = "safety"
    ORDER = "order"
    RUN = "run"


class Property:
    """A property. Subclasses set ``id``, ``statement`` and ``source``."""

    id: ClassVar[str]
    statement: ClassVar[str]
    source: ClassVar[str]
    grade: ClassVar[Grade] = Grade.SAFETY
    end_grade: ClassVar[Grade | None] = None
    """The grade of violations that only the end shows, if it is another one."""

    def __init__(self, world: RunContext, tell: Callable[[Violation], None]) -> None:
        self.world = world
        self._tell = tell
        self._told: set[str] = set()
        self.begin()

    def begin(self) -> None:
        """Initialise the state that this property keeps during a run."""

    def broken(self, text: str, database: Database | None = None, once: str = "") -> None:
        """Report a violation. Violations with the same ``once`` (by default the text) are reported once a run."""
        key = once or text
        if key not in self._told:
            self._told.add(key)
            self._tell(Violation(self.id, text, database, self.world.at))

    def blame(self, server: ServerHistory, text: str) -> None:
        """Report a violation by ``server``, whose name stands before the ``text``."""
        self.broken(f"{server.words} {text}", server.database)

    # -- what raft servers write ----------------------------------------------------------------------------------

    def on_open(
        self, server: ServerHistory, last: ServerHistory | None, joining: bool, remotes: tuple[str, ...]
    ) -> None:
        """A process began with this file; ``last`` is what was known of it before."""

    def on_found(self, server: ServerHistory, first: bool) -> None:
        """A server has a new cluster id in this database; ``first``: there was no cluster before it."""

    def on_term(self, server: ServerHistory, term: int) -> None:
        """The server writes ``term``; its state still has the old one."""

    def on_vote(self, server: ServerHistory, term: int, vote: str) -> None:
        """The server votes for the server id ``vote``."""

    def on_lead(self, server: ServerHistory, term: int) -> None:
        """The server becomes leader of ``term``."""

    def on_leader(self, server: ServerHistory, term: int, sid: str, known: str) -> None:
        """The server records that ``sid`` leads ``term``; ``known`` is the leader that was recorded first (mostly the
        same)."""

    def on_append(self, server: ServerHistory, index: int, term: int, data: str | None, before: int) -> None:
        """A new entry; ``before`` is the term of the one that it follows."""

    def on_configure(
        self, server: ServerHistory, index: int, servers: Mapping[str, str], before: Mapping[str, str]
    ) -> None:
        """The server appends a configuration; ``before`` is the one in force until now, at
        :attr:`ServerHistory.configured`."""

    def on_cut(self, server: ServerHistory, index: int, end: int) -> None:
        """The server truncates its log at ``index``; ``end`` (exclusive) is the old end, still in its state."""

    def on_commit(self, server: ServerHistory, before: int, index: int) -> None:
        """The server's commit index changes from ``before`` to ``index``, which may be lower."""

    def on_settle(
        self, server: ServerHistory, index: int, servers: Mapping[str, str], before: Mapping[str, str]
    ) -> None:
        """A configuration is committed for the first time on any server; ``before`` is the last one that was."""

    def on_conflict(self, server: ServerHistory, index: int, term: int, known: int) -> None:
        """The server commits ``index`` with ``term``, or has it in its snapshot, while it was committed elsewhere with
        the term ``known``."""

    def on_replace(self, server: ServerHistory, base: int, commit: int, end: int) -> None:
        """A snapshot replaced the file; before, it had this base, commit index and end (exclusive)."""

    def on_strange(self, server: ServerHistory, text: str) -> None:
        """The server's file says something that no raft server writes."""

    def on_stop(self, server: ServerHistory, lost_votes: tuple[tuple[int, str], ...]) -> None:
        """The process has ended; ``lost_votes`` were lost with the machine's power before any other server knew of
        them."""

    # -- while a procedure runs -----------------------------------------------------------------------------------

    def on_look(self, view: ClusterView) -> None:
        """A look at the cluster, for properties about its state or the procedure's."""

    def on_status(self, view: ClusterView) -> None:
        """A look at the cluster, where statuses are the only evidence about raft."""

    def on_act(self, act: Act) -> None:
        """Somebody is about to change something."""

    def on_answer(self, act: Act, answer: str | None) -> None:
        """The answer to the change; None if none came."""

    def on_ending(self, ending: Ending) -> None:
        """One attempt at the procedure ended."""

    def at_end(self, end: EndState) -> Iterable[str]:
        """What is wrong at the end, each in words."""
        return ()
