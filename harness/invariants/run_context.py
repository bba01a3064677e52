"""What all properties of one run share: the time, the raft history, the procedure, and the faults so far."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.invariants.ghost_state import GhostState

AFTERMATH = 180.0
"""Cluster seconds after a fault in which the kubelet may still restart other servers, because their probes failed while
there was no majority."""


def strangers(view: ClusterView) -> frozenset[str]:
    """Ids of the clusters in ``view`` beside the one that counts: a node without files may have founded one."""
    told = [(view.cluster_id(database), s.cluster_id) for database in DATABASES for _, s in view.statuses(database)]
    return frozenset(other for right, other in told if other is not None and other != right)


def divided(view: ClusterView) -> frozenset[str]:
    """Ids of all clusters of a database whose servers belong to several."""
    told = [{s.cluster_id for _, s in view.statuses(database) if s.cluster_id is not None} for database in DATABASES]
    return frozenset[str]().union(*(clusters for clusters in told if len(clusters) > 1))


@dataclass(slots=True)
class RunContext:
    """The procedure that is judged, what faults have done to the cluster, and how the cluster was at the beginning."""

    leaves: str = ""
    """The address that the procedure removes, if any."""
    comes: str = ""
    """The address that the procedure adds, if any."""
    gated: bool = False
    """Whether the procedure promises to wait for an entry of the leader's own term (S11)."""
    waived: bool = False
    """Whether the operator accepts that a small cluster has no majority while a member restarts."""
    own_term: bool = False
    """Has no effect; released programs set it."""
    forgiven: frozenset[str] = frozenset()
    """Hosts that faults have hit."""
    forgetful: set[str] = field(default_factory=set)
    """Nodes whose servers forget: the disk was wiped or put back, or lied about syncs."""
    put_back: dict[str, float] = field(default_factory=dict)
    """Node -> when it last got old files."""
    taken_out: set[str] = field(default_factory=set)
    """Addresses that a second operator has removed by the whole procedure."""
    disturbed: float = -1.0
    """The end of the last fault; -1 if there was none."""
    hits: list[bool] = field(default_factory=list)
    """For each fault of the case, whether it had an effect."""
    restored: dict[Database, float] = field(default_factory=dict)
    """Database -> until when writes may be gone, because a backup was put back."""
    strangers: frozenset[str] = frozenset()
    """Ids of clusters that were there at the beginning beside the right one."""
    divided: frozenset[str] = frozenset()
    """Ids of all clusters of a database that had several at the beginning. A recovery keeps one and gives the others
    up."""
    rivals: frozenset[str] = frozenset()
    """Ids of servers that led at the beginning beside the leader, in its term."""
    set_aside: Callable[[Database, frozenset[str]], Mapping[str, frozenset[str]]] | None = None
    """Gives the rows of these clusters that lie in renamed files, by file; None where files can't be read."""
    last_copies: dict[Database, frozenset[str]] = field(default_factory=dict)
    """The rows that servers of a database without a majority held at the beginning."""
    copies: Callable[[Database], Iterable[frozenset[str]]] | None = None
    """Gives the rows of every file of a database on some disk; None where files can't be read."""
    ordered: bool = False
    """Whether the raft events of all files come in order of time."""
    at: float = 0.0
    """The time of the evidence that is being judged, in cluster seconds."""
    excused_until: float = -1.0
    """Until then a lost majority may come from a fault."""
    broken_raft: set[Database] = field(default_factory=set)
    """Databases in which a raft property is known to be violated."""
    hear: Callable[[float, str], None] = lambda _at, _words: None
    """Called with the time and the words of an event for the story."""
    chronicle: GhostState = field(default_factory=GhostState)

    @property
    def disturbed_lately(self) -> bool:
        """Whether a fault began or ended so recently that not everything need be in order again."""
        return self.disturbed >= 0 and self.at - self.disturbed < AFTERMATH

    def given_up(self, view: ClusterView, database: Database) -> Mapping[str, frozenset[str]]:
        """Rows of clusters that were there at the beginning and are no more in ``view``, by the file in which they
        are."""
        clusters = self.divided - {view.cluster_id(database) or ""}
        return self.set_aside(database, clusters) if clusters and self.set_aside is not None else {}

    def happened(self, at: float, words: str) -> None:
        """Something bad that a story should tell."""
        self.hear(at, words)

    def excuse(self, at: float) -> None:
        """Excuse losses in the time after ``at``, the moment of a fault."""
        self.excused_until = max(self.excused_until, at + AFTERMATH)

    def begins_with(self, view: ClusterView) -> None:
        """Note what is wrong before the procedure does anything."""
        self.strangers, self.divided = strangers(view), divided(view)
        self.rivals = frozenset(one.server_id for database in DATABASES for _, one in health.rivals(view, database))
