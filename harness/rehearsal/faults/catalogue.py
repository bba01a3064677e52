"""Definitions of the named node and operator faults. :mod:`harness.rehearsal.faults.injection` injects them.

:class:`FaultContext` records where a fault hit.
"""

from dataclasses import KW_ONLY, dataclass
from enum import Enum, auto

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.addresses import host_of
from harness.cluster.faults import FAULT_PROPERTIES, FaultKind
from harness.cluster.runs.lab_state import with_lab_reports
from harness.errors import BadInput

LEADER, MEMBER, OUT = "leader", "member", "out"


class OperatorFault(Enum):
    """Faults that affect the operator, and interference by other operators or automation.

    Faults of the operator:

    - DIES ends the run immediately. It is restarted later.
    - PAUSES suspends the operator for ten minutes.
    - LOST_ANSWER drops the response to the next change, which still takes effect.
    - LOST_EXEC does the same for the next command in a pod or on a node.
    - FAILED_CALL makes the next request fail before it reaches the cluster.
    - COMMAND_FAILS and COMMAND_HANGS affect the program of the current command step, until the operator retries.
    - STALE returns an outdated view for the next few polls.

    Interference:

    - SECOND is another operator who runs the same command concurrently. OTHER removes a different member.
    - KICKS is automation that kicks every server missing from its member list, which predates the procedure
      (ovn-kubernetes #1747).
    - RESET is automation that reverts NODE_IPS.
    - HELM is a chart upgrade, which also reverts the replica count and OVN_DB_IPS.
    - REINSTALL is an install script, which also restores the node labels.
    - TEMPLATE changes the pod template of ovn-central, so every pod must be replaced.
    - HOLDS pauses the rollout of ovn-central, and LETS_GO resumes it.
    - NODE_DELETED is a cloud controller that terminates the old node's machine and deletes its Node object.

    LOCK, SLOW and CLOCK are a lost cluster lock, slow responses and a jump of the Kubernetes clock. They model how the
    executor for real clusters reacts to those events. tests/operations/test_random_interference.py injects
    the same faults into that executor.
    """

    DIES = "dies"
    PAUSES = "pauses"
    LOST_ANSWER = "lost-answer"
    LOST_EXEC = "lost-exec"
    FAILED_CALL = "failed-call"
    STALE = "stale"
    SECOND = "second"
    OTHER = "other"
    KICKS = "kicks"
    RESET = "reset"
    HELM = "helm"
    REINSTALL = "reinstall"
    TEMPLATE = "template"
    HOLDS = "holds"
    LETS_GO = "lets-go"
    LOCK = "lock"
    SLOW = "slow"
    CLOCK = "clock"
    NODE_DELETED = "node-deleted"
    COMMAND_FAILS = "command-fails"
    COMMAND_HANGS = "command-hangs"


class Interference(Enum):
    """The way in which another operator or tool takes part in a fault. A change freeze prevents all except NONE."""

    NONE = auto()
    CONCURRENT_RUN = auto()
    """Another operator runs a procedure at the same time."""
    EDIT = auto()
    """Another operator changes the ovn-central Deployment once."""
    REVERT = auto()
    """Automation restores the earlier addresses once."""
    REPEATED_KICKS = auto()
    """Automation keeps restoring the earlier members for a while."""

    @property
    def is_instant(self) -> bool:
        """Whether the interference completes immediately."""
        return self in (Interference.EDIT, Interference.REVERT)

    @property
    def is_independent(self) -> bool:
        """Whether the interference can also occur while no procedure is running."""
        return self in (Interference.EDIT, Interference.REVERT, Interference.REPEATED_KICKS)

    @property
    def undoes_procedure(self) -> bool:
        return self in (Interference.REVERT, Interference.REPEATED_KICKS)


class GateOrder(Enum):
    """How early the gate tries a fault. This changes only the order of the cases."""

    BEFORE_STOP = auto()
    """The fault leaves a member down or slow until an operator could notice it, so try it before another one stops."""
    EARLY = auto()
    """The fault often reveals a mistake."""
    NORMAL = auto()
    LATE = auto()
    """The fault seldom reveals a mistake, like a short delay."""


@dataclass(frozen=True, slots=True)
class NamedFault:
    """A fault that the user can select by name.

    Attributes:
        description: A human-readable description.
        faults: If the fault affects a node, the (delay in simulated seconds, fault kind) pairs to inject.
        operator_fault: The operator fault or interference to simulate, or None for a fault on a node.
        setup_fault: A fault kind that is applied to every node before the plan starts, such as saving a copy of its
            files.
        gate_order: How early the gate tries the fault.
        interference: The part of another operator or tool in the fault.
    """

    name: str
    description: str
    faults: tuple[tuple[float, FaultKind], ...] = ()
    operator_fault: OperatorFault | None = None
    setup_fault: FaultKind | None = None
    _: KW_ONLY
    gate_order: GateOrder
    interference: Interference

    @property
    def duration(self) -> float:
        """Return the simulated seconds from the start of the fault to its last action."""
        return max((delay for delay, _ in self.faults), default=0.0)

    @property
    def kinds(self) -> frozenset[FaultKind]:
        """Return the fault kinds that an executor must support to inject this fault."""
        action_kinds = frozenset(kind for _, kind in self.faults)
        return action_kinds | {self.setup_fault} if self.setup_fault is not None else action_kinds

    @property
    def loses_stored_data(self) -> bool:
        """Whether the node loses data that it had stored. Raft gives no guarantees in that case.

        A full disk does not count by itself, because the server keeps running and stores the data later.
        """
        kinds = [FAULT_PROPERTIES[kind] for kind in self.kinds if FAULT_PROPERTIES[kind].loses_acknowledged_data]
        return any(not kind.is_latent or FaultKind.NODE_DOWN in self.kinds for kind in kinds)

    @property
    def needs_operator(self) -> bool:
        """Whether no procedure survives the fault without manual intervention."""
        return any(FAULT_PROPERTIES[kind].replaces_files for kind in self.kinds) or self.interference.undoes_procedure


def node_fault(
    name: str, description: str, *actions: tuple[float, FaultKind], order: GateOrder, setup: FaultKind | None = None
) -> NamedFault:
    """Define a fault on a node. Each of ``actions`` is a delay in simulated seconds and the kind to inject."""
    return NamedFault(name, description, actions, setup_fault=setup, gate_order=order, interference=Interference.NONE)


def _temporary_fault(name: str, description: str, kind: FaultKind, *, seconds: float, order: GateOrder) -> NamedFault:
    end = FAULT_PROPERTIES[kind].ended_by
    assert end is not None, "another kind must be able to clear a temporary fault"
    return node_fault(name, description, (0.0, kind), (seconds, end), order=order)


def _operator_fault(name: str, description: str, fault: OperatorFault, *, order: GateOrder) -> NamedFault:
    """Define a failure of the operator's own run."""
    return NamedFault(name, description, operator_fault=fault, gate_order=order, interference=Interference.NONE)


def _interference(
    name: str, description: str, fault: OperatorFault, *, kind: Interference, order: GateOrder
) -> NamedFault:
    """Define an action of another operator or tool."""
    return NamedFault(name, description, operator_fault=fault, gate_order=order, interference=kind)


_F = FaultKind
_ALL_FAULTS = (
    node_fault(
        "crash", "the servers are killed, and the kubelet restarts them", (0.0, _F.CRASH), order=GateOrder.NORMAL
    ),
    node_fault(
        "stop", "the servers exit gracefully, and the kubelet restarts them", (0.0, _F.STOP), order=GateOrder.LATE
    ),
    node_fault(
        "restart",
        "the node loses power for one minute",
        (0.0, _F.NODE_DOWN),
        (60.0, _F.NODE_UP),
        order=GateOrder.BEFORE_STOP,
    ),
    node_fault("node-loss", "the node loses power permanently", (0.0, _F.NODE_DOWN), order=GateOrder.BEFORE_STOP),
    _temporary_fault(
        "partition", "the node is partitioned for 45 s", _F.PARTITION, seconds=45.0, order=GateOrder.BEFORE_STOP
    ),
    _temporary_fault(
        "one-way", "the node's outgoing traffic is dropped for 45 s", _F.ONE_WAY, seconds=45.0, order=GateOrder.NORMAL
    ),
    _temporary_fault(
        "nb-only",
        "only the node's nb Raft traffic is blocked for 45 s",
        _F.NB_CUT,
        seconds=45.0,
        order=GateOrder.BEFORE_STOP,
    ),
    _temporary_fault(
        "sb-only",
        "only the node's sb Raft traffic is blocked for 45 s",
        _F.SB_CUT,
        seconds=45.0,
        order=GateOrder.BEFORE_STOP,
    ),
    _temporary_fault(
        "bridge", "the node's link to one member is down for 45 s", _F.BRIDGE, seconds=45.0, order=GateOrder.NORMAL
    ),
    _temporary_fault(
        "delay", "the node's Raft traffic is delayed by 1 s for 45 s", _F.DELAY, seconds=45.0, order=GateOrder.LATE
    ),
    _temporary_fault(
        "loss",
        "the node's Raft traffic loses 20-33 % of its packets for 45 s",
        _F.LOSS,
        seconds=45.0,
        order=GateOrder.LATE,
    ),
    _temporary_fault(
        "reorder",
        "the node's Raft traffic is reordered across connections for 45 s",
        _F.REORDER,
        seconds=45.0,
        order=GateOrder.LATE,
    ),
    _temporary_fault("pause", "the servers are frozen for 30 s", _F.PAUSE, seconds=30.0, order=GateOrder.NORMAL),
    _temporary_fault(
        "slow-start",
        "pod starts on the node are delayed by 2 minutes, for 10 minutes",
        _F.SLOW_START,
        seconds=600.0,
        order=GateOrder.BEFORE_STOP,
    ),
    node_fault(
        "says-ready",
        "the servers are frozen for 90 s while the readiness probe still succeeds",
        (0.0, _F.SAYS_READY),
        (0.0, _F.PAUSE),
        (90.0, _F.RESUME),
        (90.0, _F.MEND),
        order=GateOrder.BEFORE_STOP,
    ),
    _temporary_fault(
        "says-unready",
        "the readiness probe fails for 60 s, even if healthy",
        _F.SAYS_UNREADY,
        seconds=60.0,
        order=GateOrder.NORMAL,
    ),
    node_fault(
        "wipe",
        "the database files are deleted and the servers are killed",
        (0.0, _F.WIPE),
        (0.0, _F.CRASH),
        order=GateOrder.NORMAL,
    ),
    node_fault(
        "stale-disk",
        "the servers are killed and their files revert to the state before the procedure",
        (0.0, _F.STALE_DISK),
        order=GateOrder.NORMAL,
        setup=_F.KEEP_COPY,
    ),
    node_fault(
        "lost-fsync",
        "the node loses power for one minute, and its disk loses the last 20 s of synced writes",
        (0.0, _F.FORGET),
        (20.0, _F.NODE_DOWN),
        (80.0, _F.NODE_UP),
        (80.0, _F.MEND),
        order=GateOrder.NORMAL,
    ),
    _temporary_fault(
        "disk-full", "the disk is full for two minutes", _F.DISK_FULL, seconds=120.0, order=GateOrder.BEFORE_STOP
    ),
    _temporary_fault(
        "slow-disk", "every fsync takes 1 s longer for 60 s", _F.SLOW_DISK, seconds=60.0, order=GateOrder.LATE
    ),
    _operator_fault(
        "operator-dies", "the run is killed and then restarted", OperatorFault.DIES, order=GateOrder.NORMAL
    ),
    _operator_fault(
        "operator-pauses", "the run is suspended for ten minutes", OperatorFault.PAUSES, order=GateOrder.NORMAL
    ),
    _operator_fault(
        "lost-answer",
        "the next change takes effect, but its response is lost",
        OperatorFault.LOST_ANSWER,
        order=GateOrder.EARLY,
    ),
    _operator_fault(
        "lost-exec",
        "the next command in a pod or on a node times out, but takes effect",
        OperatorFault.LOST_EXEC,
        order=GateOrder.NORMAL,
    ),
    _operator_fault(
        "stale-view", "the next polls return outdated cluster state", OperatorFault.STALE, order=GateOrder.LATE
    ),
    _interference(
        "second-operator",
        "another operator runs the same command concurrently",
        OperatorFault.SECOND,
        kind=Interference.CONCURRENT_RUN,
        order=GateOrder.EARLY,
    ),
    _interference(
        "other-operator",
        "another operator removes a different member concurrently",
        OperatorFault.OTHER,
        kind=Interference.CONCURRENT_RUN,
        order=GateOrder.EARLY,
    ),
    _interference(
        "auto-kick",
        "other automation removes a new member by mistake",
        OperatorFault.KICKS,
        kind=Interference.REPEATED_KICKS,
        order=GateOrder.NORMAL,
    ),
    _interference(
        "reset", "automation reverts NODE_IPS", OperatorFault.RESET, kind=Interference.REVERT, order=GateOrder.NORMAL
    ),
    _interference(
        "helm",
        "a Helm upgrade reverts NODE_IPS, replicas and OVN_DB_IPS",
        OperatorFault.HELM,
        kind=Interference.REVERT,
        order=GateOrder.NORMAL,
    ),
    _interference(
        "reinstall",
        "an install script reverts NODE_IPS, replicas, OVN_DB_IPS and node labels",
        OperatorFault.REINSTALL,
        kind=Interference.REVERT,
        order=GateOrder.NORMAL,
    ),
    _interference(
        "template",
        "another operator changes the ovn-central pod template",
        OperatorFault.TEMPLATE,
        kind=Interference.EDIT,
        order=GateOrder.EARLY,
    ),
    _interference(
        "foreign-pause",
        "another operator pauses the ovn-central rollout",
        OperatorFault.HOLDS,
        kind=Interference.EDIT,
        order=GateOrder.NORMAL,
    ),
    _interference(
        "foreign-resume",
        "another operator resumes the ovn-central rollout",
        OperatorFault.LETS_GO,
        kind=Interference.EDIT,
        order=GateOrder.EARLY,
    ),
    _operator_fault(
        "lost-lock",
        "the run loses its lock and may then only pause the rollout",
        OperatorFault.LOCK,
        order=GateOrder.NORMAL,
    ),
    _operator_fault(
        "slow-answers", "server responses take 15 s for two minutes", OperatorFault.SLOW, order=GateOrder.LATE
    ),
    _operator_fault(
        "clock",
        "the Kubernetes clock jumps one hour ahead of the operator's clock",
        OperatorFault.CLOCK,
        order=GateOrder.LATE,
    ),
    _temporary_fault(
        "kubelet-stop",
        "the kubelet is stopped for two minutes, while the servers keep running",
        _F.KUBELET_STOP,
        seconds=120.0,
        order=GateOrder.NORMAL,
    ),
    _temporary_fault(
        "clients-only",
        "only the node's traffic on the client ports is blocked for 45 s",
        _F.CLIENT_CUT,
        seconds=45.0,
        order=GateOrder.NORMAL,
    ),
    node_fault(
        "zero-tail",
        "the servers are killed, and their files end in zeros, as after a power failure",
        (0.0, _F.ZERO_TAIL),
        order=GateOrder.LATE,
    ),
)

FAULTS = {fault.name: fault for fault in _ALL_FAULTS}
"""The faults that a rehearsal selects by default.

Adding one changes the runs that a seed or ``--runs`` selects. Earlier receipts stay valid, and get a warning.
"""

_OPTIONAL_FAULTS = (
    NamedFault(
        "old-node-gone",
        "the old node loses power permanently, and its Node object is deleted (only if selected by name)",
        ((0.0, _F.NODE_DOWN),),
        operator_fault=OperatorFault.NODE_DELETED,
        gate_order=GateOrder.NORMAL,
        interference=Interference.NONE,
    ),
    _operator_fault(
        "failed-call",
        "the next call fails without reaching the cluster (for a plan, only if selected by name)",
        OperatorFault.FAILED_CALL,
        order=GateOrder.NORMAL,
    ),
)

COMMAND_FAULTS = (
    _operator_fault(
        "command-fails",
        "the program of a command step exits with code 1",
        OperatorFault.COMMAND_FAILS,
        order=GateOrder.NORMAL,
    ),
    _operator_fault(
        "command-hangs", "the program of a command step times out", OperatorFault.COMMAND_HANGS, order=GateOrder.NORMAL
    ),
)
"""The faults that are also selected by default if the plan has command steps."""

MISCONFIGURATIONS = (
    node_fault(
        "blocked-client-ports",
        "the node's firewall blocks ports 6641 and 6642 until the operator opens them",
        (0.0, _F.CLIENT_CUT),
        order=GateOrder.NORMAL,
    ),
    node_fault(
        "blocked-raft-ports",
        "the node's firewall blocks ports 6643 and 6644 until the operator opens them",
        (0.0, _F.NB_CUT),
        (0.0, _F.SB_CUT),
        order=GateOrder.NORMAL,
    ),
)
"""The faults that are also selected by default if the plan has a new node. That node has them from the start."""

SELECTABLE_FAULTS = FAULTS | {fault.name: fault for fault in (*_OPTIONAL_FAULTS, *COMMAND_FAULTS, *MISCONFIGURATIONS)}
"""All faults that ``--faults`` and ``--at`` accept."""


def get_fault(name: str) -> NamedFault:
    """Return the fault called ``name``. Raises :class:`BadInput` if it is not in :data:`SELECTABLE_FAULTS`."""
    if name not in SELECTABLE_FAULTS:
        raise BadInput(f"unknown fault {name!r}", todo=f"choose from {', '.join(SELECTABLE_FAULTS)}")
    return SELECTABLE_FAULTS[name]


RAFT_ROLES = tuple(f"{database}-{role}" for database in DATABASES for role in ("leader", "follower"))
"""The roles that can be vacant for a while, for example during an election."""

NODE_ROLES = (*RAFT_ROLES, "leaver", "newcomer", "first")
"""The roles that can be used instead of a node name.

``leaver`` is the node being removed, ``newcomer`` is the node being added, and ``first`` is the first node in NODE_IPS.
A follower role selects the first follower that is neither leaving nor joining, if there is one.
"""


def resolve_role(target: str, view: ClusterView, *, old_node: str = "", new_node: str = "") -> str:
    """Return the name of the node that ``target`` describes, such as ``nb-leader``, or "" if there is none.

    ``target`` is one of :data:`NODE_ROLES`, or a node name, which is returned unchanged. ``old_node`` and ``new_node``
    name the departing and the joining node.
    """
    if target not in NODE_ROLES or view.node(target) is not None:
        return target
    if target == "first":
        return first_in_node_ips(view)
    if target in ("leaver", "newcomer"):
        return old_node if target == "leaver" else new_node
    view = with_lab_reports(view)
    database, _, role = target.partition("-")
    leader = _leader(view, Database(database))
    if role == "leader":
        return leader
    followers = [name for name, status in view.statuses(Database(database)) if status.is_member and name != leader]
    return next((name for name in followers if name not in (old_node, new_node)), followers[0] if followers else "")


def first_in_node_ips(view: ClusterView) -> str:
    """Return the first node in NODE_IPS, which is the only one that can bootstrap a cluster, or "" if not found."""
    node = view.node_at(host_of(view.node_ips[0])) if view.node_ips else None
    return node.name if node is not None else ""


def bridge_peer(node: str, view: ClusterView) -> str:
    """Return the node whose link to ``node`` a ``bridge`` fault cuts. All other nodes can still reach both.

    This is the nb leader. If ``node`` is the leader or there is none, it is the first other member, or else "".
    """
    leader = _leader(view, Database.NB)
    if leader and leader != node:
        return leader
    others = (name for name, status in view.statuses(Database.NB) if status.is_member and name != node)
    return next(others, "")


def _leader(view: ClusterView, database: Database) -> str:
    pair = view.leader(database)
    return pair[0] if pair is not None else ""


@dataclass(frozen=True, slots=True)
class FaultContext:
    """The target of a fault, and the cluster's state when it is injected.

    Attributes:
        node: The name of the target node, or "" if the fault has none.
        role: LEADER if the node leads any database, else MEMBER or OUT. It is "" if the fault has no target node.
        tolerance: The number of server failures that the weaker database could tolerate, or None if it is unknown.
    """

    node: str
    role: str = ""
    tolerance: int | None = None


def find_role(view: ClusterView, node: str) -> str:
    """Return the value of :attr:`FaultContext.role` for ``node``."""
    if not node:
        return ""
    statuses = [status for database in DATABASES for name, status in view.statuses(database) if name == node]
    if any(status.is_leader for status in statuses):
        return LEADER
    return MEMBER if any(status.is_member for status in statuses) else OUT
