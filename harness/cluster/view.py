"""One instant of a cluster, as frozen values.

A view is somebody's view: raft status is what one server says of itself, so a :class:`ClusterView` holds one report
for every server that was asked and never a merged "truth". Helpers that do combine reports say so in their names.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, NamedTuple

from harness.cluster.addresses import host_of, split_list
from harness.cluster.file_problem import FileProblem, FileState
from harness.cluster.workload_settings import WorkloadSettings

CENTRAL = "ovn-central"
"""The Deployment of the databases, its container, and the value of its pods' label app."""
AGENTS = "app in (ovs,ovs-dpdk)"
"""The selector of all pods in which an ovn-controller runs: of ovs-ovn, and of ovs-ovn-dpdk."""


class Database(Enum):
    """One of OVN's two clustered databases.

    ``schema`` is the OVSDB name, ``raft_port`` and ``client_port`` the TCP ports of Kube-OVN,
    ``file`` and ``header`` the names below ``/etc/ovn`` (``/etc/origin/ovn`` on the node).
    """

    NB = "nb"
    SB = "sb"

    __hash__ = object.__hash__  # Enum's own hash goes through the name, in Python; databases are keys everywhere

    @property
    def schema(self) -> str:
        return "OVN_Northbound" if self is Database.NB else "OVN_Southbound"

    @property
    def raft_port(self) -> int:
        return 6643 if self is Database.NB else 6644

    @property
    def client_port(self) -> int:
        return 6641 if self is Database.NB else 6642

    @property
    def file(self) -> str:
        return f"ovn{self.value}_db.db"

    @property
    def header(self) -> str:
        return f"ovn{self.value}_db.hdr"

    @property
    def standalone(self) -> str:
        """Where Kube-OVN's documentation puts a copy without raft."""
        return f"ovn{self.value}_db_standalone.db"

    @property
    def control(self) -> str:
        return f"/var/run/ovn/ovn{self.value}_db.ctl"

    def __str__(self) -> str:
        return self.value


DATABASES = (Database.NB, Database.SB)


class Fact(Enum):
    """Something that a plan depends on and that pasted text may not tell; the value is its name in messages."""

    KUBERNETES = "the Kubernetes release"
    KUBE_OVN = "the Kube-OVN release"
    LABEL = "the label of ovn-central's nodes"
    LABELLED = "which nodes have that label"
    DIRECTORY = "the directory of the databases on the nodes"
    NODE_IPS = "NODE_IPS of ovn-central"
    READY_SINCE = "since when each pod is Ready"
    NODES = "the nodes that run no ovn-central"
    CLIENTS = "OVN_DB_IPS and the update strategy of the workloads that connect to ovn-central"
    STORAGE = "whether the storage of each server is in order"

    __hash__ = object.__hash__


class ServerEntry(NamedTuple):
    """One line below ``Servers:`` of ``cluster/status``.

    ``sid4`` is what the line shows: four hex digits of the server id. ``phase`` is the text within ``(adding: ...)``
    or ``(removing)`` as printed, or None for a stable server.
    """

    nickname: str
    sid4: str
    address: str
    is_self: bool = False
    phase: str | None = None
    voted_for: str | None = None
    next_index: int | None = None
    match_index: int | None = None
    last_msg_ms: int | None = None


class PendingServer(NamedTuple):
    """An ``Adding server`` or ``Removing server`` line, printed by a leader only. ``phase`` as printed."""

    nickname: str
    sid4: str
    address: str
    phase: str


class PeerConnection(NamedTuple):
    """One item of ``Connections:``; ``nickname`` is ``0000`` while the peer's sid is not known."""

    nickname: str
    outgoing: bool
    connected: bool = True


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """What one server prints for ``cluster/status`` (ovsdb/raft.c). Times in ms, indexes as raft counts them.

    ``cluster_id`` is None while "not yet known". ``leader`` and ``vote`` are ``self``, ``unknown`` or a nickname.
    ``log_end`` is exclusive. ``disconnections`` is None before OVS 2.15, which prints no ``last msg`` either.
    ``storage`` is the text after ``status:`` that ``kubectl ko`` appends, or None.
    """

    nickname: str
    database: str
    cluster_id: str | None
    server_id: str
    address: str
    status: str
    role: str
    term: int
    leader: str
    vote: str
    election_timer: int
    log_start: int
    log_end: int
    uncommitted: int = 0
    unapplied: int = 0
    remotes: tuple[str, ...] = ()
    adding: tuple[PendingServer, ...] = ()
    removing: tuple[PendingServer, ...] = ()
    election_started_ms: int | None = None
    election_reason: str | None = None
    election_won_ms: int | None = None
    election_timer_new: int | None = None
    connections: tuple[PeerConnection, ...] = ()
    disconnections: int | None = 0
    servers: tuple[ServerEntry, ...] = ()
    storage: str | None = None

    @property
    def is_member(self) -> bool:
        """Says "cluster member": not proof of being in the configuration (ovsdb/raft.c)."""
        return self.status == "cluster member"

    @property
    def is_leader(self) -> bool:
        return self.role == "leader"

    @property
    def has_leader(self) -> bool:
        return self.leader != "unknown"

    @property
    def change_pending(self) -> bool:
        """A membership change is queued or not committed yet, as far as this server knows."""
        return bool(self.adding or self.removing) or any(s.phase for s in self.servers)

    @property
    def own_term_committed(self) -> bool:
        """Whether a leader has committed the first entry of its own term.

        Its ``next_index`` for itself stays at the log's end as it was when it was elected, which is where it put that
        entry (ovsdb/raft.c); without the number, only a log with nothing uncommitted tells.
        """
        first = next((s.next_index for s in self.servers if s.is_self), None)
        if first is None:
            return self.uncommitted == 0
        return self.log_end - 1 - self.uncommitted >= first

    def hears(self, entry: ServerEntry) -> bool:
        """Whether a message came from that server within two election timers: then it takes part."""
        return entry.last_msg_ms is not None and entry.last_msg_ms < 2 * self.election_timer

    def entry_at(self, address: str) -> tuple[ServerEntry, ...]:
        """Every configured server with the host of ``address`` (or exactly that address); more than one is legal."""
        host = host_of(address)
        return tuple(s for s in self.servers if s.address == address or host_of(s.address) == host)


@dataclass(frozen=True, slots=True)
class Report:
    """The answer of ``database``'s server on ``node``: a status, or the error it gave (``unknown cluster``, ...).

    ``derived``: this server was not asked; its status follows from what its leader says. A leader that was not asked,
    but that another server follows, is ``derived`` too; its servers' lines have no indexes then.

    ``query_failed``: the query did not reach the server, for example because exec was refused. The server's state is
    unknown, and ``error`` comes from Kubernetes or the network.
    """

    node: str
    database: Database
    status: MemberStatus | None
    error: str = ""
    derived: bool = False
    query_failed: bool = False


@dataclass(frozen=True, slots=True)
class Node:
    """A Kubernetes node: ``address`` is its internal IP without brackets, ``taints`` are (key, value, effect)."""

    name: str
    address: str
    labels: Mapping[str, str] = field(default_factory=dict)
    ready: bool = True
    unschedulable: bool = False
    taints: tuple[tuple[str, str, str], ...] = ()


@dataclass(frozen=True, slots=True)
class Pod:
    """A pod object. ``ready_since`` is seconds on the executor's clock (the Ready condition's lastTransitionTime).

    ``created`` is when the object was made, on the same clock, None if nobody says.
    ``template`` names the ReplicaSet (pod-template-hash); ``env`` is the environment its container was created with.
    ``node`` is None while Pending. ``reason`` is why it does not run, as kubectl's STATUS column has it
    (``CrashLoopBackOff``), "" if nobody says. ``behind``: it lacks a change that somebody else has made to its
    workload's template while we held the rollout.
    """

    name: str
    app: str
    node: str | None
    address: str | None
    phase: str
    ready: bool
    ready_since: float | None = None
    restarts: int = 0
    terminating: bool = False
    template: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    env: Mapping[str, str] = field(default_factory=dict)
    reason: str = ""
    created: float | None = None
    behind: bool = False

    @property
    def active(self) -> bool:
        """Whether it counts as a replica. A Failed object, which stays when the kubelet of an unlabelled node restarts,
        does not."""
        return not self.terminating and self.phase not in ("Failed", "Succeeded")


@dataclass(frozen=True, slots=True)
class Workload:
    """A Deployment, DaemonSet or StatefulSet. Counts as in its ``status``; ``template`` is the wanted template hash.

    ``max_surge`` and ``max_unavailable`` are resolved to whole pods; ``strategy`` is RollingUpdate or OnDelete.
    ``managed_by`` is what writes its object: ``Helm``, ``Argo CD``, ``Flux``; "" if nothing says so.
    ``placing`` is what its pods ask of a node: nodeSelector, affinity and tolerations, as far as its object is known.
    ``unsupported`` is (what it shows that the procedures are not made for, why, what to do), () as a rule; a fourth
    entry is the finding's id, if it is not unsupported-mode.
    ``saved`` holds the previous values of fields that a run has overridden (:mod:`harness.cluster.saved_fields`).
    ``settings`` is None if the input does not contain the workload's object.
    ``sets_version_compatibility`` is whether OVN_VERSION_COMPATIBILITY has a value, or None if the input does not show
    it (see :mod:`harness.cluster.nb_leader`).
    """

    kind: str
    name: str
    app: str
    replicas: int
    env: Mapping[str, str]
    updated: int
    ready: int
    available: int
    current: int
    template: str = ""
    paused: bool = False
    min_ready_seconds: int = 0
    strategy: str = "RollingUpdate"
    max_surge: int = 0
    max_unavailable: int = 1
    managed_by: str = ""
    placing: Mapping[str, Any] = field(default_factory=dict)
    unsupported: tuple[str, ...] = ()
    saved: Mapping[str, int] = field(default_factory=dict)
    settings: WorkloadSettings | None = None
    sets_version_compatibility: bool | None = None

    @property
    def ref(self) -> str:
        """The ``kind/name`` form that kubectl takes."""
        return f"{self.kind.lower()}/{self.name}"


@dataclass(frozen=True, slots=True)
class RolloutStatus:
    """``kubectl rollout status`` at one instant: finished or not, and the line that kubectl would print."""

    done: bool
    message: str


@dataclass(frozen=True, slots=True)
class DatabaseCopy:
    """A copy of a clustered database: term and index of its last entry, and the highest index that it knows to be
    committed. ``server_id`` is whose copy it is, ``members`` are the servers of its configuration (id, host); ids by
    their first four digits. ``written`` is when its last entry was made (UTC; "" if it does not say).

    ``name`` is the file's, on ``node``. The copy of a running server whose file nobody has read has no name. Its last
    entry may be of any term up to ``term``. A backup is on no node: its name is ``HOST:PATH``.
    """

    database: Database
    name: str
    cluster_id: str
    server_id: str
    term: int
    index: int
    commit: int
    members: tuple[tuple[str, str], ...]
    written: str = ""
    node: str = ""

    @property
    def is_kept(self) -> bool:
        """Whether no server starts from it: the file has another name than the database's."""
        return self.name not in ("", self.database.file)

    def covers(self, other: DatabaseCopy) -> bool:
        """Whether nothing that was ever acknowledged is in the ``other`` copy alone, as far as that is certain.

        Copies are compared like candidates in an election: by the last entry's term, then its index (Raft 5.4.1). What
        is known to be committed comes first: it is in every copy that goes further and counts.
        """
        lowest = self.term if self.name else 0
        if self.commit >= other.index:
            return True
        if other.commit >= self.index:
            return self.index == other.index and lowest == other.term
        return (lowest, self.index) >= (other.term, other.index)


@dataclass(frozen=True, slots=True)
class NodeFiles:
    """The database directory of a node. ``names`` are sorted, and None if the directory was not listed.

    ``copies`` describe the files' content, except for servers that answer and have a leader. ``problems`` are the files
    that were not read completely, so a missing copy does not imply an empty disk.
    """

    node: str
    names: tuple[str, ...] | None
    copies: tuple[DatabaseCopy, ...] = ()
    problems: tuple[FileProblem, ...] = ()

    def is_known(self, database: Database) -> bool:
        """Check that the directory was listed and that the file of ``database`` is absent, read or damaged."""
        states = {problem.state for problem in self.problems if problem.name == database.file}
        return self.names is not None and states <= {FileState.DAMAGED}

    @property
    def databases(self) -> tuple[str, ...]:
        """Names of clustered database files and saved raft headers: what must be gone before a node joins anew."""
        stale = {db.file for db in DATABASES} | {db.header for db in DATABASES}
        return tuple(name for name in self.names or () if name in stale)


@dataclass(frozen=True, slots=True)
class Versions:
    """What runs: Kubernetes (major, minor), the Kube-OVN release ("" if unknown), the OVS release of ovsdb-server."""

    kubernetes: tuple[int, int] = (1, 20)
    kube_ovn: str = ""
    ovs: str = ""

    def options(self, *, ovs: bool = True) -> dict[str, str]:
        """The options of a command that name them. ``ovs``: the simulator's too; real servers are what is installed."""
        found = {"--kubernetes": ".".join(map(str, self.kubernetes)), "--kube-ovn": self.kube_ovn}
        return found | ({"--ovs": self.ovs} if ovs else {})


class Remark(NamedTuple):
    """A line of the texts that a cluster was read from, and that lowers what they are worth.

    ``place`` is where it stands. ``outdated`` are the parts of the cluster that it may have changed since they were
    looked at (``nb``, ``sb``, ``the pods``, ``the nodes``); none for a line that is not understood.
    """

    place: str
    line: str
    outdated: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ClusterView:
    """One look at a cluster. ``at`` is seconds on the executor's clock; ``reports`` has one for each (database, asked
    node).

    ``unknown`` lists what the source did not tell: the fields in question have usual values then, which prove nothing.
    """

    at: float
    namespace: str
    label: tuple[str, str]
    directory: str
    nodes: tuple[Node, ...]
    pods: tuple[Pod, ...]
    workloads: tuple[Workload, ...]
    reports: tuple[Report, ...]
    versions: Versions = field(default_factory=Versions)
    unknown: frozenset[Fact] = frozenset()
    remarks: tuple[Remark, ...] = ()
    backups: tuple[DatabaseCopy, ...] = ()
    """What the runs on record have copied out, the newest first."""
    _answered: dict[Database, tuple[tuple[str, MemberStatus], ...]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )
    _leaders: dict[Database, tuple[tuple[str, MemberStatus], ...]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )
    _named: dict[str, Node] = field(default_factory=dict, init=False, repr=False, compare=False)
    _clusters: dict[Database, str | None] = field(default_factory=dict, init=False, repr=False, compare=False)
    """Cached, as it is asked for often."""

    def knows(self, fact: Fact) -> bool:
        """Whether somebody has told ``fact``, or the cluster itself was asked."""
        return fact not in self.unknown

    def node(self, name: str) -> Node | None:
        if not self._named:
            self._named.update({node.name: node for node in reversed(self.nodes)})
        return self._named.get(name)

    def node_at(self, address: str) -> Node | None:
        """The node whose IP is the host of ``address``."""
        host = host_of(address)
        return next((node for node in self.nodes if node.address == host), None)

    def name_at(self, address: str) -> str:
        """The name of :meth:`node_at`, or the host of ``address`` where no node has it."""
        node = self.node_at(address)
        return node.name if node is not None else host_of(address)

    def labelled(self) -> tuple[Node, ...]:
        """Nodes that carry the ovn-central label."""
        key, value = self.label
        return tuple(node for node in self.nodes if node.labels.get(key) == value)

    def workload(self, name: str) -> Workload | None:
        return next((workload for workload in self.workloads if workload.name == name), None)

    @property
    def node_ips(self) -> tuple[str, ...]:
        """Addresses in ovn-central's NODE_IPS, in its order."""
        central = self.workload("ovn-central")
        return split_list(central.env.get("NODE_IPS", "")) if central is not None else ()

    def pods_of(self, app: str) -> tuple[Pod, ...]:
        return tuple(pod for pod in self.pods if pod.app == app)

    def central_pod(self, node: str) -> Pod | None:
        """The ovn-central pod bound to ``node``; a terminating one comes last, a Failed object not at all."""
        here = [pod for pod in self.pods_of("ovn-central") if pod.node == node and (pod.active or pod.terminating)]
        return min(here, key=lambda pod: pod.terminating, default=None)

    def report(self, database: Database, node: str) -> Report | None:
        return next((r for r in self.reports if r.database is database and r.node == node), None)

    def statuses(self, database: Database) -> Iterator[tuple[str, MemberStatus]]:
        """(node, status) of every server of ``database`` that answered."""
        found = self._answered.get(database)
        if found is None:
            told = [(report.node, report.status) for report in self.reports if report.database is database]
            found = self._answered[database] = tuple([(node, status) for node, status in told if status is not None])
        return iter(found)

    def leaders(self, database: Database) -> tuple[tuple[str, MemberStatus], ...]:
        """Every server that calls itself leader: after a partition there may be two (ovsdb/raft.c)."""
        found = self._leaders.get(database)
        if found is None:
            told = self.statuses(database)
            found = self._leaders[database] = tuple([pair for pair in told if pair[1].is_leader])
        return found

    def leader(self, database: Database) -> tuple[str, MemberStatus] | None:
        """The self-declared leader of the highest term in :meth:`cluster_id`, or None. Of two in one term it is the one
        that has committed more, or else has the longer log."""
        found = self.leaders(database)
        if len(found) == 1 and found[0][1].cluster_id == self.cluster_id(database):  # as nearly always
            return found[0]
        if found:
            cluster = self.cluster_id(database)
            found = tuple(pair for pair in found if pair[1].cluster_id in (None, cluster))
        if len(found) < 2:
            return found[0] if found else None
        return max(found, key=lambda one: (one[1].term, one[1].log_end - one[1].uncommitted, one[1].log_end))

    def leader_is_derived(self, database: Database) -> bool:
        """Whether the leader was not asked and is known only from what another server says. Then nothing is known of
        the other members, as they don't talk to each other."""
        pair = self.leader(database)
        report = self.report(database, pair[0]) if pair is not None else None
        return report is not None and report.derived

    def cluster_id(self, database: Database) -> str | None:
        """The id of the cluster that counts; None where no server knows one.

        There are two where a server that lost its files has founded one of its own. The cluster is then the one with
        more members that take part: members that answer, and members that their leader hears.
        """
        if database not in self._clusters:
            self._clusters[database] = self._find_cluster(database)
        return self._clusters[database]

    def _find_cluster(self, database: Database) -> str | None:
        told = [status for _, status in self.statuses(database) if status.cluster_id is not None]
        ids = dict.fromkeys(status.cluster_id for status in told)
        if len(ids) < 2:
            return next(iter(ids), None)

        def weight(cluster: str | None) -> tuple[int, bool, int, int]:
            own = [status for status in told if status.cluster_id == cluster]
            best = max(own, key=lambda status: (status.is_leader, status.term, status.log_end))
            answering = {status.server_id[:4] for status in own}
            taking_part = [s for s in best.servers if s.sid4 in answering or best.hears(s)]
            return len(taking_part), best.has_leader, len(best.servers), best.log_end

        return max(ids, key=weight)
