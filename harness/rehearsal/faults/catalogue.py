"""The named faults of a rehearsal, of nodes and of the operator, as data. :mod:`harness.rehearsal.faults.injection`
injects them."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.addresses import host_of
from harness.cluster.faults import FaultKind
from harness.errors import BadInput


class OperatorFault(Enum):
    """Faults of the operator, and actions of somebody else, in place of faults of a node.

    DIES ends the run at once (it is started again later); PAUSES lets ten minutes pass; LOST_ANSWER loses the answer of
    the next change, which took effect; LOST_EXEC that of the next command in a pod or on a node; STALE returns an old
    view for some looks.

    SECOND is another operator who runs the same command meanwhile; OTHER removes another member. KICKS is
    automation that kicks every server that is not in its list of members, which is the one from before the procedure
    (ovn-kubernetes #1747). RESET is automation that puts NODE_IPS back; HELM a chart's upgrade, which puts back
    replicas and OVN_DB_IPS too; REINSTALL an install script, which also labels nodes again. TEMPLATE is somebody who
    changes the template of ovn-central, so that each pod has to be replaced; HOLDS and LETS_GO pause its rollout and
    resume it.

    LOCK, SLOW and CLOCK are what the executor for real clusters makes of a lock that is taken away, of servers that
    answer late, and of a clock that jumps; tests/operate/test_random_interference.py does the same to that executor.
    """

    DIES = "dies"
    PAUSES = "pauses"
    LOST_ANSWER = "lost-answer"
    LOST_EXEC = "lost-exec"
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


@dataclass(frozen=True, slots=True)
class NamedFault:
    """A named fault. ``faults`` are (cluster seconds after it begins, what is done to the node); ``hands`` is for
    faults of the operator.

    ``prepares`` is done to every node before the plan begins.
    """

    name: str
    words: str
    faults: tuple[tuple[float, FaultKind], ...] = ()
    hands: OperatorFault | None = None
    prepares: FaultKind | None = None

    @property
    def lasts(self) -> float:
        """Cluster seconds from the first of ``faults`` to the last."""
        return max((after for after, _ in self.faults), default=0.0)

    @property
    def kinds(self) -> frozenset[FaultKind]:
        """The kinds of faults that an executor must support for it."""
        found = frozenset(kind for _, kind in self.faults)
        return found | {self.prepares} if self.prepares is not None else found


def _lasting(name: str, words: str, kind: FaultKind, seconds: float, end: FaultKind) -> NamedFault:
    return NamedFault(name, words, ((0.0, kind), (seconds, end)))


_F = FaultKind
_ALL = (
    NamedFault("crash", "the servers are killed; the kubelet restarts them", ((0.0, _F.CRASH),)),
    NamedFault("stop", "the servers are asked to end; the kubelet restarts them", ((0.0, _F.STOP),)),
    NamedFault("restart", "the power goes for a minute", ((0.0, _F.NODE_DOWN), (60.0, _F.NODE_UP))),
    NamedFault("node-loss", "the power goes for good", ((0.0, _F.NODE_DOWN),)),
    _lasting("partition", "cut off for 45 s", _F.PARTITION, 45.0, _F.HEAL),
    _lasting("one-way", "what it sends is lost for 45 s", _F.ONE_WAY, 45.0, _F.HEAL),
    _lasting("nb-only", "nb's raft is cut off for 45 s, sb's is not", _F.NB_CUT, 45.0, _F.HEAL),
    _lasting("sb-only", "sb's raft is cut off for 45 s, nb's is not", _F.SB_CUT, 45.0, _F.HEAL),
    _lasting("bridge", "it and one other don't see each other for 45 s, others see both", _F.BRIDGE, 45.0, _F.HEAL),
    _lasting("delay", "its raft connections take a second longer for 45 s", _F.DELAY, 45.0, _F.HEAL),
    _lasting("loss", "its raft connections lose every third packet for 45 s", _F.LOSS, 45.0, _F.HEAL),
    _lasting("reorder", "its raft connections overtake each other for 45 s", _F.REORDER, 45.0, _F.HEAL),
    _lasting("pause", "the servers are stopped for 30 s", _F.PAUSE, 30.0, _F.RESUME),
    _lasting("slow-start", "its pods start two minutes late for ten minutes", _F.SLOW_START, 600.0, _F.MEND),
    NamedFault(
        "says-ready",
        "its servers are stopped for 90 s, and its readiness probe succeeds all the same",
        ((0.0, _F.SAYS_READY), (0.0, _F.PAUSE), (90.0, _F.RESUME), (90.0, _F.MEND)),
    ),
    _lasting("says-unready", "its readiness probe fails for 60 s, whatever is true", _F.SAYS_UNREADY, 60.0, _F.MEND),
    NamedFault("wipe", "the files are removed and the servers killed", ((0.0, _F.WIPE), (0.0, _F.CRASH))),
    NamedFault(
        "stale-disk",
        "the servers are killed and the files put back as they were before the procedure",
        ((0.0, _F.STALE_DISK),),
        prepares=_F.KEEP_COPY,
    ),
    NamedFault(
        "lost-fsync",
        "the power goes for a minute, and with it what the disk had acknowledged in the last 20 s",
        ((0.0, _F.FORGET), (20.0, _F.NODE_DOWN), (80.0, _F.NODE_UP), (80.0, _F.MEND)),
    ),
    _lasting("disk-full", "the disk is full for two minutes", _F.DISK_FULL, 120.0, _F.MEND),
    _lasting("slow-disk", "every sync takes a second longer for 60 s", _F.SLOW_DISK, 60.0, _F.MEND),
    NamedFault("operator-dies", "the run ends at once and is started again", hands=OperatorFault.DIES),
    NamedFault("operator-pauses", "nobody types for ten minutes", hands=OperatorFault.PAUSES),
    NamedFault(
        "lost-answer", "the answer of the next change is lost, its effect is not", hands=OperatorFault.LOST_ANSWER
    ),
    NamedFault(
        "lost-exec", "the next command in a pod or on a node times out, but takes effect", hands=OperatorFault.LOST_EXEC
    ),
    NamedFault("stale-view", "the next looks show what was", hands=OperatorFault.STALE),
    NamedFault("second-operator", "somebody else runs the same command meanwhile", hands=OperatorFault.SECOND),
    NamedFault("other-operator", "somebody else takes another member out meanwhile", hands=OperatorFault.OTHER),
    NamedFault("auto-kick", "automation with an old list kicks who is not in it", hands=OperatorFault.KICKS),
    NamedFault("reset", "automation puts NODE_IPS back", hands=OperatorFault.RESET),
    NamedFault("helm", "a chart's upgrade puts NODE_IPS, replicas and OVN_DB_IPS back", hands=OperatorFault.HELM),
    NamedFault("reinstall", "an install script puts these and the labels back", hands=OperatorFault.REINSTALL),
    NamedFault("template", "somebody else changes ovn-central's template meanwhile", hands=OperatorFault.TEMPLATE),
    NamedFault("foreign-pause", "somebody else pauses ovn-central's rollout", hands=OperatorFault.HOLDS),
    NamedFault("foreign-resume", "somebody else lets ovn-central's rollout go", hands=OperatorFault.LETS_GO),
    NamedFault(
        "lost-lock", "the run loses its lock: all it may still do is hold the rollout", hands=OperatorFault.LOCK
    ),
    NamedFault("slow-answers", "servers take 15 s for each answer, for two minutes", hands=OperatorFault.SLOW),
    NamedFault("clock", "Kubernetes' clock jumps an hour ahead of the operator's", hands=OperatorFault.CLOCK),
)

FAULTS = {trouble.name: trouble for trouble in _ALL}


def named(name: str) -> NamedFault:
    """Raises :class:`BadInput` for a name that is not in :data:`FAULTS`."""
    if name not in FAULTS:
        raise BadInput(f"there is no fault {name!r}", todo=f"choose from {', '.join(FAULTS)}")
    return FAULTS[name]


ROLES = (
    *(f"{database}-{role}" for database in DATABASES for role in ("leader", "follower")),
    *("leaver", "newcomer", "first"),
)
"""Roles in place of a name: ``first`` is the first node of NODE_IPS; a follower is the first one that is neither leaver
nor newcomer, if there is one."""


def resolve(target: str, view: ClusterView, *, leaver: str = "", newcomer: str = "") -> str:
    """The name of the node that ``target`` means now; "" if nobody has that role. A node's name is its own."""
    if target not in ROLES or view.node(target) is not None:
        return target
    if target == "first":
        return first_listed(view)
    if target in ("leaver", "newcomer"):
        return leaver if target == "leaver" else newcomer
    database, _, role = target.partition("-")
    leader = _leader(view, Database(database))
    if role == "leader":
        return leader
    found = [name for name, status in view.statuses(Database(database)) if status.is_member and name != leader]
    return next((name for name in found if name not in (leaver, newcomer)), found[0] if found else "")


def first_listed(view: ClusterView) -> str:
    """The node that may found a cluster: the first of NODE_IPS."""
    node = view.node_at(host_of(view.node_ips[0])) if view.node_ips else None
    return node.name if node is not None else ""


def other_end(node: str, view: ClusterView) -> str:
    """The other node of a bridge fault: nb's leader, or if that is ``node`` itself, the first other member; "" if there
    is none."""
    leader = _leader(view, Database.NB)
    if leader and leader != node:
        return leader
    others = (name for name, status in view.statuses(Database.NB) if status.is_member and name != node)
    return next(others, "")


def _leader(view: ClusterView, database: Database) -> str:
    pair = view.leader(database)
    return pair[0] if pair is not None else ""
