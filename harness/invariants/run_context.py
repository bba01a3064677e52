"""The state that all properties of a run share: the time, the Raft history, the procedure and the faults so far."""

import math
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from harness.cluster import DATABASES, ClusterView, Database, NodeFiles, health
from harness.cluster.database_copy import find_stopped_cluster
from harness.cluster.runs.events import Event
from harness.invariants.outages import FAULT_GRACE_SECONDS, FaultHistory, OutageLog
from harness.invariants.raft_history import RaftHistory

REACTION_SECONDS = 15.0
"""The time that a script or an operator needs to notice a failed member, in seconds on the executor's clock.

The leader's status shows a failure only as the age of the member's last message. This allows for a check that accepts
an age of ten seconds, and for five seconds between that check and the next change.
"""


def foreign_cluster_ids(view: ClusterView) -> frozenset[str]:
    """Return the Raft cluster IDs in ``view`` that differ from the main cluster of their database.

    Such an ID appears when a node without database files bootstraps a new cluster.
    """
    pairs = [(view.cluster_id(database), s.cluster_id) for database in DATABASES for _, s in view.statuses(database)]
    return frozenset(other for authoritative, other in pairs if other is not None and other != authoritative)


def split_cluster_ids(view: ClusterView) -> frozenset[str]:
    """Return all cluster IDs of each database whose servers belong to more than one cluster."""
    ids_by_database = [
        {s.cluster_id for _, s in view.statuses(database) if s.cluster_id is not None} for database in DATABASES
    ]
    return frozenset[str]().union(*(clusters for clusters in ids_by_database if len(clusters) > 1))


@dataclass(slots=True)
class RunContext:
    """The procedure under test, the effects of the faults, and the initial state of the cluster."""

    leaves: str = ""
    """The address that the procedure removes, if any."""
    comes: str = ""
    """The address that the procedure adds, if any."""
    gated: bool = False
    """Whether the procedure promises to kick only after the leader has committed an entry of its own term (S11)."""
    waived: bool = False
    """Whether the operator accepts that a small cluster loses quorum while a member restarts."""
    waiver_changes: list[float] = field(default_factory=list, kw_only=True)
    """The times at which :meth:`set_waiver` changed ``waived``."""
    first_fault_at: float = field(default=math.inf, kw_only=True)
    """The time of the first fault that had an effect during the run."""
    faults_end_at: float = field(default=-1.0, kw_only=True)
    """The time until which a scenario keeps a lasting fault. A membership change can only be late after it."""
    forgiven: frozenset[str] = frozenset()
    """The hosts that were down at the start, or that injected faults target.

    This alone exempts nothing from P2. The fault must also have taken the host's server down.
    """
    forgetful: set[str] = field(default_factory=set)
    """The nodes that may have lost data, for example because the disk was wiped, was restored or ignored syncs."""
    forgetful_hosts: set[str] = field(default_factory=set, kw_only=True)
    """The addresses of the nodes in :attr:`forgetful`."""
    put_back: dict[str, float] = field(default_factory=dict)
    """The time of the last STALE_DISK fault on each node, which restores an old copy of the node's files."""
    taken_out: set[str] = field(default_factory=set)
    """The addresses that a second operator has removed with a complete procedure."""
    disturbed: float = -1.0
    """The time at which the last fault ended, or -1 if there was no fault."""
    fault_history: FaultHistory = field(default_factory=FaultHistory, kw_only=True)
    """The faults that had an effect, by host."""
    ineffective_requests: list[str] = field(default_factory=list, kw_only=True)
    """A description of each fault or deletion of a scenario that was rejected or selected nothing (M2)."""
    fault_effects: list[bool] = field(default_factory=list)
    """For each fault of the run, whether it had an effect."""
    restored: dict[Database, float] = field(default_factory=dict)
    """The time until which each database's writes may be missing, because a backup was restored."""
    strangers: frozenset[str] = frozenset()
    """The IDs of the Raft clusters that existed at the start besides each database's main cluster."""
    discarded: frozenset[str] = field(default=frozenset(), kw_only=True)
    """The IDs of the Raft clusters that the plan of a recovery discards.

    The planner has also read the files. It therefore knows of a split that the first view does not show, because the
    pod with the other cluster is crash-looping.
    """
    divided: frozenset[str] = frozenset()
    """All cluster IDs of each database that had several at the start. A recovery keeps one and abandons the others."""
    rivals: frozenset[str] = frozenset()
    """The IDs of the servers that were already a second leader when the run started.

    Such a server claims leadership in the same Raft cluster and term as the database's leader. The run did not cause
    this, so the check for one leader per term ignores the statuses of these servers.
    """
    set_aside: Callable[[Database, frozenset[str]], Mapping[str, frozenset[str]]] | None = None
    """A function that returns the test client's rows in each renamed file of a database, by the file's location.

    Its second argument holds the IDs of the Raft clusters to include. The field is None if the backend cannot read
    files.
    """
    last_copies: dict[Database, frozenset[str]] = field(default_factory=dict)
    """The test client's rows that still existed at the start, for each database that had no leader then (P14)."""
    copies: Callable[[Database], Iterable[frozenset[str]]] | None = None
    """A function that returns the test client's rows in each file of a database, on any disk.

    The field is None if the backend cannot read files.
    """
    ordered: bool = False
    """Whether the Raft events of all files arrive in chronological order."""
    at: float = 0.0
    """The time of the event that is being checked, in seconds on the executor's clock."""
    excused_until: float = -1.0
    """The time until which rollouts and exits of servers are attributed to another actor's interference."""
    is_rollout_foreign: bool = field(default=False, kw_only=True)
    """Whether another actor has started a rollout, and the procedure has since made no change except for transfers."""
    probes_fail_until: float = field(default=-1.0, kw_only=True)
    """The time until which the kubelet may restart any server, because probes failed during a fault's quorum loss."""
    outages: OutageLog = field(default_factory=OutageLog, kw_only=True)
    """The servers that have stopped, and the changes that asked them to."""
    broken_raft: set[Database] = field(default_factory=set)
    """The databases in which a Raft safety property (an ID that starts with S) has been violated."""
    hear: Callable[[Event], None] = lambda _event: None
    """A callback that receives each entry for the event log."""
    chronicle: RaftHistory = field(default_factory=RaftHistory)
    """The state of the Raft clusters, reconstructed from the records that their servers have written."""
    has_quorum_events: bool = False
    """Whether the backend reports each change of quorum. If it does not, quorum is derived from the polled views."""
    reaction_seconds: float = 0.0
    """How long a member must have been down before the procedure is expected to know that (P1, P3).

    It is 0 during a step that has a precondition, because the runner checks that immediately before the action.
    """

    @property
    def are_faults_known(self) -> bool:
        """Whether all faults are injected. On a real cluster, anything may interfere at any time."""
        return self.excused_until < math.inf

    @property
    def has_unnoticed_fault(self) -> bool:
        """Whether a fault started or ended so recently that the procedure has had no time to see its effect."""
        return self.disturbed >= 0 and 0 <= self.at - self.disturbed < self.reaction_seconds

    @property
    def has_recent_fault(self) -> bool:
        """Whether a fault started or ended so recently that the cluster may not have recovered yet."""
        return self.disturbed >= 0 and self.at - self.disturbed < FAULT_GRACE_SECONDS

    def set_waiver(self, at: float, *, is_waived: bool) -> None:
        """Record whether the operator accepts an outage from the time ``at``."""
        if is_waived != self.waived:
            self.waived = is_waived
            self.waiver_changes.append(at)

    def was_waived(self, at: float) -> bool:
        """Return whether the operator had accepted an outage at the time ``at``."""
        later_changes = sum(changed > at for changed in self.waiver_changes)
        return self.waived if later_changes % 2 == 0 else not self.waived

    def abandoned_rows(self, view: ClusterView, database: Database) -> Mapping[str, frozenset[str]]:
        """Return the test client's rows in the Raft clusters that the run has discarded, by the file that stores them.

        This applies if ``database`` was split into several clusters at the start, and a recovery has kept only one.
        """
        clusters = self.divided - {view.cluster_id(database) or ""}
        return self.set_aside(database, clusters) if clusters and self.set_aside is not None else {}

    def exempt_quorum_loss(self, at: float) -> None:
        """Attribute rollouts and exits to another actor for :data:`FAULT_GRACE_SECONDS` seconds after ``at``."""
        self.excused_until = max(self.excused_until, at + FAULT_GRACE_SECONDS)

    def record_foreign_rollout(self, at: float) -> None:
        """Attribute the rollout to another actor. A pod that is not Ready can delay it for any length of time."""
        self.exempt_quorum_loss(at)
        self.is_rollout_foreign = True

    def record_initial_state(self, view: ClusterView, repaired_files: NodeFiles | None = None) -> None:
        """Record the extra clusters and leaders that exist before the procedure starts.

        ``repaired_files`` are the files of the node that a repair rebuilds. They show a second cluster whose container
        is down.
        """
        self.strangers, self.divided = foreign_cluster_ids(view), split_cluster_ids(view)
        for database in DATABASES:
            if stopped := find_stopped_cluster(view, database, repaired_files):
                self.strangers |= {stopped}
                self.divided |= {stopped, view.cluster_id(database) or ""}
        self.rivals = frozenset(
            status.server_id for database in DATABASES for _, status in health.rival_leaders(view, database)
        )
