"""Immutable types that describe a cluster at one point in time.

A Raft status reflects only one server's knowledge. A :class:`ClusterView` therefore keeps a separate report for every
queried server and does not merge them. Helpers that combine reports indicate this in their names.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, NamedTuple

from harness.cluster.addresses import host_of, split_list
from harness.cluster.client_port_probes import PortProbe
from harness.cluster.evidence import Certificate, ChainCheck, Evidence, PodLog, Symptom
from harness.cluster.file_states import FileProblem, FileSource, FileState
from harness.cluster.kube_ovn_releases import DEFAULT_KUBERNETES
from harness.cluster.log_lines import Message
from harness.cluster.northd_report import NorthdReport
from harness.cluster.preflight import Acceptance
from harness.cluster.run_record import RunRecord
from harness.cluster.script_recognition import ClusterScripts
from harness.cluster.workload_fields import HelmAnnotations, OtherAddresses, WorkloadSettings

CENTRAL = "ovn-central"
"""The name of the database Deployment and its container, and the value of its pods' ``app`` label."""
OVS_POD_SELECTOR = "app in (ovs,ovs-dpdk)"
"""The label selector for all pods that run ovn-controller: those of ovs-ovn and ovs-ovn-dpdk."""


class Database(Enum):
    """One of OVN's two clustered databases.

    ``schema`` is the OVSDB name. ``raft_port`` and ``client_port`` are Kube-OVN's TCP ports. ``file`` is the name of
    the database file. ``header`` is the name of the saved Raft header, a file in which Kube-OVN keeps the cluster ID
    and the server ID. Both files are in ``/etc/ovn``, which is ``/etc/origin/ovn`` on the node by default. ``control``
    is the server's ovs-appctl socket.
    """

    NB = "nb"
    SB = "sb"

    __hash__ = object.__hash__  # Databases are frequent keys, and Enum's hash is slower because it is Python code.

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
        """The name that the Kube-OVN documentation uses for a standalone copy."""
        return f"ovn{self.value}_db_standalone.db"

    @property
    def control(self) -> str:
        return f"/var/run/ovn/ovn{self.value}_db.ctl"

    def __str__(self) -> str:
        return self.value


DATABASES = (Database.NB, Database.SB)


class Fact(Enum):
    """Information that plans depend on but that pasted input may lack. The value is its description in messages."""

    KUBERNETES = "the Kubernetes release"
    KUBE_OVN = "the Kube-OVN release"
    LABEL = "the label of ovn-central's nodes"
    LABELLED = "which nodes have that label"
    DIRECTORY = "the directory of the databases on the nodes"
    NODE_IPS = "NODE_IPS of ovn-central"
    READY_SINCE = "the time at which each pod became Ready"
    NODES = "the nodes that do not run ovn-central"
    CLIENTS = "OVN_DB_IPS and the update strategy of the workloads that connect to ovn-central"
    STORAGE = "the storage status of each server"

    __hash__ = object.__hash__


class ServerEntry(NamedTuple):
    """One line of the ``Servers:`` section of ``cluster/status``.

    ``sid4`` is the first four hex digits of the server ID. ``phase`` is the text inside the parentheses of ``(adding:
    ...)`` or ``(removing)``, or None for a stable server.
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
    """An ``Adding server`` or ``Removing server`` line, which only a leader prints. ``phase`` is unparsed."""

    nickname: str
    sid4: str
    address: str
    phase: str


class PeerConnection(NamedTuple):
    """One item of ``Connections:``. ``nickname`` is ``0000`` while the peer's server ID is unknown."""

    nickname: str
    outgoing: bool
    connected: bool = True


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """The parsed ``cluster/status`` of one server (ovsdb/raft.c). Times are in ms, and indexes are Raft log indexes.

    ``cluster_id`` is None while it is "not yet known". ``leader`` and ``vote`` are ``self``, ``unknown`` or a nickname.
    ``log_end`` is exclusive. ``disconnections`` is None before OVS 2.15, which also omits ``last msg``. ``storage`` is
    the text after the ``status:`` that ``kubectl ko`` appends, or None.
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
        """Whether the server reports "cluster member".

        A server can report this although the configuration does not list it (ovsdb/raft.c).
        """
        return self.status == "cluster member"

    @property
    def is_leader(self) -> bool:
        return self.role == "leader"

    @property
    def has_leader(self) -> bool:
        return self.leader != "unknown"

    @property
    def change_pending(self) -> bool:
        """Whether this server knows of a membership change that is queued or uncommitted."""
        return bool(self.pending_additions or self.removing) or any(s.phase for s in self.servers)

    @property
    def pending_additions(self) -> tuple[PendingServer, ...]:
        """The entries of ``adding``, except those of servers that have already joined.

        Before OVS commit 5b9feacfc, a leader keeps such an entry when it loses the leadership. If the server then joins
        through another leader, the entry stays until the process restarts, and has no effect on other changes.
        """
        if not self.adding:
            return ()
        members = {server.sid4 for server in self.servers}
        return tuple(pending for pending in self.adding if pending.sid4 not in members)

    @property
    def own_term_committed(self) -> bool:
        """Whether a leader has committed the first entry of its own term.

        A leader's ``next_index`` for itself is set at its election and never changes, so it is the index of that first
        entry (ovsdb/raft.c). If the status does not show it, require that all entries are committed.
        """
        first = next((s.next_index for s in self.servers if s.is_self), None)
        if first is None:
            return self.uncommitted == 0
        return self.log_end - 1 - self.uncommitted >= first

    def has_heard_from(self, entry: ServerEntry) -> bool:
        """Check whether the server of ``entry`` is active: it has sent a message within two election timers."""
        return entry.last_msg_ms is not None and entry.last_msg_ms < 2 * self.election_timer

    def entry_at(self, address: str) -> tuple[ServerEntry, ...]:
        """Return the configured servers with this address or on the same host. OVSDB allows more than one."""
        host = host_of(address)
        return tuple(s for s in self.servers if s.address == address or host_of(s.address) == host)


@dataclass(frozen=True, slots=True)
class Report:
    """The response of ``database``'s server on ``node``: a status, or an error such as ``unknown cluster``.

    ``derived`` means that the status was inferred from the leader's report instead of being queried. A leader that is
    only known from a follower's report is also ``derived``, and its server entries have no indexes.

    ``query_failed`` means that the server's state is unknown, because the query returned neither its status nor proof
    that it has stopped. ``has_command_run`` then means that exec worked, and that the query failed in the container.

    ``file_bytes`` is the size of the server's database file, or None if it is unknown. Every write changes it, so
    comparisons ignore it. The same applies to ``free_bytes``, the available space on the disk of that file.
    ``has_df_failed`` means that the query tried to measure that space, but could not.
    """

    node: str
    database: Database
    status: MemberStatus | None
    error: str = ""
    derived: bool = False
    query_failed: bool = False
    file_bytes: int | None = field(default=None, repr=False, compare=False)
    free_bytes: int | None = field(default=None, repr=False, compare=False, kw_only=True)
    has_df_failed: bool = field(default=False, repr=False, compare=False, kw_only=True)
    has_command_run: bool = field(default=False, repr=False, compare=False, kw_only=True)

    @property
    def has_exec_failed(self) -> bool:
        """Whether the query did not reach the container, so that other commands in it would probably fail too."""
        return self.query_failed and not self.has_command_run


@dataclass(frozen=True, slots=True)
class Node:
    """A Kubernetes node: ``address`` is its internal IP without brackets, ``taints`` are (key, value, effect)."""

    name: str
    address: str
    labels: Mapping[str, str] = field(default_factory=dict)
    ready: bool = True
    unschedulable: bool = False
    taints: tuple[tuple[str, str, str], ...] = ()
    is_deleted: bool = field(default=False, repr=False, compare=False, kw_only=True)
    """Whether this stands for a member whose Node object was deleted. Its address then serves as its name."""


@dataclass(frozen=True, slots=True)
class Pod:
    """A Kubernetes pod. Times are seconds on the executor's clock.

    Attributes:
        node: The pod's node, or None if it is not scheduled yet.
        ready_since: The lastTransitionTime of the Ready condition.
        template: The pod-template-hash, which identifies the ReplicaSet.
        env: The environment with which the container was created.
        reason: The STATUS that kubectl shows if the pod is not running (``CrashLoopBackOff``), or "" if unknown.
        created: The creation time, or None if unknown.
        behind: Whether a rollout would replace the pod for another reason than its ``env`` and ``other_addresses``.
        messages: The reasons that Kubernetes gives for its terminations, or for its failure to start.
        memory_limit: The memory limit of the main container in bytes, or None if it has none or the input omits it.
        release: The Kube-OVN release in the tag of its image, or "" if unknown.
        unready_since: The time at which the Ready condition last became false, or None if it is true or unknown.
        init_container: The name of the init container that keeps the pod from starting, or "".
        deleted: The time at which the pod's deletion was requested, or None if it is not terminating or unknown.
        other_addresses: NODE_IPS and OVN_DB_IPS in its other containers, or None if the input does not show them.
        has_cause_in_log: Whether ``reason`` also names the cause that a pasted log shows.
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
    messages: tuple[Message, ...] = field(default=(), repr=False, compare=False)
    memory_limit: int | None = field(default=None, repr=False, compare=False)
    release: str = field(default="", repr=False, compare=False)
    unready_since: float | None = field(default=None, repr=False, compare=False)
    init_container: str = field(default="", repr=False, compare=False)
    deleted: float | None = field(default=None, repr=False, compare=False)
    other_addresses: OtherAddresses | None = field(default=None, repr=False, compare=False)
    has_cause_in_log: bool = field(default=False, kw_only=True, compare=False, repr=False)

    @property
    def active(self) -> bool:
        """Whether the pod counts as a replica.

        A Failed pod does not. Such a pod remains after the kubelet restarts on a node that has lost the label.
        """
        return not self.terminating and self.phase not in ("Failed", "Succeeded")


@dataclass(frozen=True, slots=True)
class Workload:
    """A Deployment, DaemonSet or StatefulSet. The pod counts come from its ``status``.

    Attributes:
        template: The pod-template-hash that the workload's pods should have.
        paused: Whether the rollout is paused, or is delayed by ``minReadySeconds`` (see ``is_held``).
        strategy: RollingUpdate or OnDelete.
        max_surge: The maxSurge setting as a number of pods.
        max_unavailable: The maxUnavailable setting as a number of pods.
        managed_by: The tool that manages the object, such as ``Helm``, ``Argo CD`` or ``Flux``, or "" if unknown.
        placing: The nodeSelector, affinity and tolerations of the pod template, if known.
        unsupported: (problem, cause, fix) if the procedures do not support the workload's setup, or else (). An
          optional fourth item is the finding ID, which defaults to unsupported-mode.
        saved: The previous values of fields that a run has overridden (:mod:`harness.cluster.saved_fields`).
        settings: Further settings that plans rely on, or None if the input does not contain the workload's object.
        sets_version_compatibility: Whether OVN_VERSION_COMPATIBILITY has a value, or None if the input does not show it
          (see :mod:`harness.cluster.nb_leader`).
        release: The Kube-OVN release in the tag of the template's image, or "" if unknown.
        container: The name of the container that has ``env``, or "" if the input does not show it.
        other_addresses: NODE_IPS and OVN_DB_IPS in the template's other containers, or None if the input does not show
          them.
        is_status_current: Whether the pod counts are known to describe the current template.
        helm: The Helm release that the object's annotations name.
        is_held: Whether a run has resumed the rollout for its first pod (:mod:`harness.cluster.rollouts`).
          ``paused`` and ``min_ready_seconds`` then have the values that the run's next pause will set.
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
    release: str = field(default="", repr=False, compare=False)
    container: str = field(default="", repr=False, compare=False)
    other_addresses: OtherAddresses | None = field(default=None, repr=False, compare=False)
    is_status_current: bool = field(default=False, repr=False, compare=False)
    helm: HelmAnnotations = field(default=HelmAnnotations(), repr=False, compare=False)
    is_held: bool = field(default=False, repr=False)

    @property
    def is_resumed(self) -> bool:
        """Whether ``spec.paused`` is false. Unlike a pause, a hold lets Kubernetes finish replacing one pod."""
        return self.is_held or not self.paused

    @property
    def ref(self) -> str:
        """The ``kind/name`` form that kubectl takes."""
        return f"{self.kind.lower()}/{self.name}"


@dataclass(frozen=True, slots=True)
class RolloutStatus:
    """The current result of ``kubectl rollout status``: whether the rollout is complete, and kubectl's message."""

    done: bool
    message: str


@dataclass(frozen=True, slots=True)
class DatabaseCopy:
    """The Raft metadata of one copy of a clustered database, in a file or in a running server.

    ``term`` and ``index`` identify its last entry, and ``commit`` is the highest index that it knows to be committed.
    ``server_id`` is the server that owns it, and ``members`` is its configuration as (ID, host) pairs. Server IDs are
    abbreviated to four digits. ``written`` is the UTC time of the last entry, or "" if unknown.

    ``name`` is the file name on ``node``. It is empty if the copy is only known from a running server's status. In that
    case, the last entry may belong to any term up to ``term``. A backup has no node, and its name is ``HOST:PATH``.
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
    has_left: bool = field(default=False, kw_only=True)
    """Whether the file records that its server has left the cluster."""

    @property
    def is_kept(self) -> bool:
        """Whether the file has been renamed, so that no server starts from it."""
        return self.name not in ("", self.database.file)

    def covers(self, other: DatabaseCopy) -> bool:
        """Check whether this copy is certain to contain every acknowledged write in ``other``.

        Like Raft's election restriction, this compares the term of the last entry, then its index (Raft 5.4.1). Commit
        indexes are checked first. If one copy has committed up to the last index of the other, it has every
        acknowledged write of the other, regardless of the terms.
        """
        lowest = self.term if self.name else 0
        if self.commit >= other.index:
            return True
        if other.commit >= self.index:
            return self.index == other.index and lowest == other.term
        return (lowest, self.index) >= (other.term, other.index)


@dataclass(frozen=True, slots=True)
class NodeFiles:
    """The database directory of a node.

    ``names`` are the sorted file names, or None if the directory was not listed. ``copies`` describe the content of
    the files that were read. The file of a server that responds and has a leader is not read. ``problems`` lists the
    files that were not read completely. A file can therefore hold data even if it has no entry in ``copies``.
    """

    node: str
    names: tuple[str, ...] | None
    copies: tuple[DatabaseCopy, ...] = ()
    problems: tuple[FileProblem, ...] = ()
    source: FileSource = field(default=FileSource.VERIFIED, kw_only=True)

    @property
    def is_inspected(self) -> bool:
        """Whether ovnswap or its script has read the directory. Pasted output of ``ls`` does not count."""
        return self.names is not None and self.source is not FileSource.LISTING

    def may_have(self, database: Database) -> bool:
        """Return False only if the file of ``database`` is known to be absent."""
        return not self.is_inspected or database.file in (self.names or ())

    def is_known(self, database: Database) -> bool:
        """Check that the directory was inspected and that the file of ``database`` is absent, read or damaged."""
        states = {problem.state for problem in self.problems if problem.name == database.file}
        return self.is_inspected and states <= {FileState.DAMAGED}

    @property
    def databases(self) -> tuple[str, ...]:
        """The names of the database files and saved Raft headers. They must be removed before the node rejoins."""
        stale = {db.file for db in DATABASES} | {db.header for db in DATABASES}
        return tuple(name for name in self.names or () if name in stale)


@dataclass(frozen=True, slots=True)
class Versions:
    """The versions of Kubernetes (major, minor), Kube-OVN ("" if unknown) and ovsdb-server's OVS.

    ``scripts`` describes the scripts of a real cluster, also in a lab that copies it. It is None if they were not read.
    """

    kubernetes: tuple[int, int] = DEFAULT_KUBERNETES
    kube_ovn: str = ""
    ovs: str = ""
    scripts: ClusterScripts | None = field(default=None, repr=False, compare=False, kw_only=True)

    def options(self, *, ovs: bool = True) -> dict[str, str]:
        """Return the command-line options that select these versions.

        ``ovs`` includes ``--ovs``, which only applies to the simulator. Real servers use the installed version.
        """
        options = {"--kubernetes": ".".join(map(str, self.kubernetes)), "--kube-ovn": self.kube_ovn}
        return options | ({"--ovs": self.ovs} if ovs else {})


UNKNOWN_VERSIONS = Versions(kubernetes=(1, 20))
"""The versions in a view whose input shows none. No feature may be assumed, so Kubernetes is the oldest supported."""


class Remark(NamedTuple):
    """A line of pasted input that makes the input less reliable, because it may change the cluster or is unknown.

    ``place`` is the line's location. ``outdated`` lists the parts of the cluster that the line may have changed after
    they were inspected (``nb``, ``sb``, ``the pods``, ``the nodes``). It is empty for an unrecognized line.
    """

    place: str
    line: str
    outdated: tuple[str, ...] = ()


class ControllerLease(NamedTuple):
    """The name of the active kube-ovn-controller pod, and the time at which it took over."""

    holder: str
    acquired_at: float


@dataclass(frozen=True, slots=True)
class OmittedWorkers:
    """The (name, address) of each worker that a lab does not simulate, and the worker that stands for them."""

    nodes: tuple[tuple[str, str], ...]
    stand_in: str


@dataclass(frozen=True, slots=True)
class ClusterView:
    """The state of a cluster at one point in time: its nodes, pods and workloads, and the status of each server.

    Attributes:
        at: The time of the view, in seconds on the executor's clock.
        namespace: The namespace of ovn-central.
        label: The (key, value) pair of the label by which ovn-central selects nodes.
        directory: The database directory on the nodes.
        nodes: The Kubernetes nodes, including those that do not run ovn-central.
        pods: The pods of ``workloads``.
        workloads: ovn-central, kube-ovn-monitor, and the clients, which are the workloads that set OVN_DB_IPS.
        reports: The response of each queried server, for each database.
        versions: The releases of Kubernetes, Kube-OVN and OVS.
        unknown: The facts that the input did not provide. Their fields hold defaults, which may be wrong.
        northd_probe_ms: The probe interval of ovn-northd in NB_Global, or None if it is not set or was not read.
        northd: The status of the ovn-northd instances, or None if they were not queried.
        controller_lease: The Lease of kube-ovn-controller, or None if it was not read.
        remarks: The lines of pasted input that are unknown or that may have changed the cluster.
        backups: The backups that recorded runs have created, newest first.
        logs: The ovn-central logs that were read, to explain why no server responds.
        from_input: Whether the view was built from pasted output or a cluster file, so that the user can add more.
        has_all_deployments: Whether a Deployment that is missing from ``workloads`` is known not to be a client.
        truncated_at: The file and line at which a truncated cluster file ends, or "".
        symptoms: The problems that logs and read-only commands have reported.
        evidence: The abnormal log lines and pod messages that are not known to be old.
        certificates: The expiry dates of the TLS certificates that were read.
        chains: The results of verifying each member's certificate against its CA bundle.
        port_probes: The attempts to connect to the members' client ports. It is empty if none were made.
        accepted: The findings whose risk the operator has accepted.
        runs: The recorded runs, oldest first, if the run records were read.
        unfinished_run: The recorded run that can be resumed, if the run records were read.
        has_final_steps: Whether an unfinished run may have steps left after the members are final. The guarded
            procedure then returns a plan instead of raising ``NothingToDo``.
        lab_reports: The responses that only a lab can get, from the servers whose kubelet it has stopped. The
            properties use them. A procedure must not, because a real cluster never has any.
        omitted_workers: The workers that a lab does not simulate. The other fields do not include them.
    """

    at: float
    namespace: str
    label: tuple[str, str]
    directory: str
    nodes: tuple[Node, ...]
    pods: tuple[Pod, ...]
    workloads: tuple[Workload, ...]
    reports: tuple[Report, ...]
    versions: Versions = UNKNOWN_VERSIONS
    unknown: frozenset[Fact] = frozenset()
    northd_probe_ms: int | None = field(default=None, repr=False, compare=False, kw_only=True)
    northd: NorthdReport | None = field(default=None, repr=False, compare=False, kw_only=True)
    controller_lease: ControllerLease | None = field(default=None, repr=False, compare=False, kw_only=True)
    remarks: tuple[Remark, ...] = ()
    backups: tuple[DatabaseCopy, ...] = ()
    logs: tuple[PodLog, ...] = field(default=(), repr=False, compare=False)
    from_input: bool = field(default=False, repr=False, compare=False)
    has_all_deployments: bool = field(default=True, repr=False, compare=False, kw_only=True)
    truncated_at: str = field(default="", repr=False, compare=False, kw_only=True)
    symptoms: tuple[Symptom, ...] = ()
    evidence: tuple[Evidence, ...] = field(default=(), repr=False, compare=False)
    certificates: tuple[Certificate, ...] = field(default=(), repr=False, compare=False)
    chains: tuple[ChainCheck, ...] = field(default=(), repr=False, compare=False, kw_only=True)
    port_probes: tuple[PortProbe, ...] = field(default=(), repr=False, compare=False, kw_only=True)
    accepted: tuple[Acceptance, ...] = field(default=(), repr=False, compare=False, kw_only=True)
    runs: tuple[RunRecord, ...] = field(default=(), repr=False, compare=False, kw_only=True)
    unfinished_run: RunRecord | None = field(default=None, repr=False, compare=False, kw_only=True)
    has_final_steps: bool = field(default=False, repr=False, compare=False, kw_only=True)
    lab_reports: tuple[Report, ...] = field(default=(), repr=False, compare=False, kw_only=True)
    omitted_workers: OmittedWorkers | None = field(default=None, repr=False, compare=False, kw_only=True)
    _status_cache: dict[Database, tuple[tuple[str, MemberStatus], ...]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )
    _leader_cache: dict[Database, tuple[tuple[str, MemberStatus], ...]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )
    _main_leader_cache: dict[Database, tuple[str, MemberStatus] | None] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )
    _nodes_by_name: dict[str, Node] = field(default_factory=dict, init=False, repr=False, compare=False)
    _nodes_by_address: dict[str, Node] = field(default_factory=dict, init=False, repr=False, compare=False)
    _pods_by_app: dict[str, tuple[Pod, ...]] = field(default_factory=dict, init=False, repr=False, compare=False)
    _cluster_id_cache: dict[Database, str | None] = field(default_factory=dict, init=False, repr=False, compare=False)
    """Caches for frequently called methods."""

    def knows(self, fact: Fact) -> bool:
        """Check whether ``fact`` was provided in the input or queried from the cluster."""
        return fact not in self.unknown

    def node(self, name: str) -> Node | None:
        """Return the node with this name, or None if it has no Node object."""
        if not self._nodes_by_name:
            self._nodes_by_name.update({node.name: node for node in reversed(self.nodes)})
        return self._nodes_by_name.get(name)

    def node_at(self, address: str) -> Node | None:
        """Return the node whose IP is the host of ``address``, or None."""
        if not self._nodes_by_address:
            self._nodes_by_address.update({node.address: node for node in reversed(self.nodes)})
        return self._nodes_by_address.get(host_of(address))

    def name_at(self, address: str) -> str:
        """Return the name of the node at ``address``, or the host if no node has that address."""
        node = self.node_at(address)
        return node.name if node is not None else host_of(address)

    def labelled(self) -> tuple[Node, ...]:
        """Return the nodes that have the ovn-central label."""
        key, value = self.label
        return tuple(node for node in self.nodes if node.labels.get(key) == value)

    def workload(self, name: str) -> Workload | None:
        """Return the workload with this name, such as ``ovn-central`` or ``ovs-ovn``, or None."""
        for workload in self.workloads:
            if workload.name == name:
                return workload
        return None

    @property
    def node_ips(self) -> tuple[str, ...]:
        """The addresses in ovn-central's NODE_IPS, in their original order."""
        central = self.workload("ovn-central")
        return split_list(central.env.get("NODE_IPS", "")) if central is not None else ()

    def pods_of(self, app: str) -> tuple[Pod, ...]:
        """Return the pods whose ``app`` label has this value, including terminating and Failed pods."""
        cached = self._pods_by_app.get(app)
        if cached is None:
            cached = self._pods_by_app[app] = tuple([pod for pod in self.pods if pod.app == app])
        return cached

    def central_pod(self, node: str) -> Pod | None:
        """Return the ovn-central pod on ``node``. Prefer an active pod to a terminating one, and ignore Failed pods."""
        here = [pod for pod in self.pods_of("ovn-central") if pod.node == node and (pod.active or pod.terminating)]
        return min(here, key=lambda pod: pod.terminating, default=None)

    def report(self, database: Database, node: str) -> Report | None:
        """Return the response of the server of ``database`` on ``node``, or None if it was not queried."""
        for report in self.reports:
            if report.node == node and report.database is database:
                return report
        return None

    def statuses(self, database: Database) -> Iterator[tuple[str, MemberStatus]]:
        """Iterate over the (node, status) of every server of ``database`` that responded."""
        cached = self._status_cache.get(database)
        if cached is None:
            pairs = [(report.node, report.status) for report in self.reports if report.database is database]
            cached = self._status_cache[database] = tuple(
                [(node, status) for node, status in pairs if status is not None]
            )
        return iter(cached)

    def file_bytes(self, database: Database) -> int | None:
        """Return the size of the largest file of ``database``, or None if no size is known.

        A file holds a snapshot and the Raft log since that snapshot. Its size is therefore only an upper estimate of
        the data, and it shrinks when the server compacts the file.
        """
        sizes = (report.file_bytes for report in self.reports if report.database is database)
        return max((size for size in sizes if size is not None), default=None)

    @property
    def election_timer_ms(self) -> int | None:
        """The longest election timer that a server reports, or None if no server responded."""
        return max((report.status.election_timer for report in self.reports if report.status is not None), default=None)

    @property
    def memory_limit(self) -> int | None:
        """The lowest memory limit of an active ovn-central container in bytes, or None if no limit is known."""
        limits = (pod.memory_limit for pod in self.pods_of(CENTRAL) if pod.active)
        return min((limit for limit in limits if limit is not None), default=None)

    def leaders(self, database: Database) -> tuple[tuple[str, MemberStatus], ...]:
        """Return every server that reports itself as leader. A partition can cause several (ovsdb/raft.c)."""
        cached = self._leader_cache.get(database)
        if cached is None:
            statuses = self.statuses(database)
            cached = self._leader_cache[database] = tuple([pair for pair in statuses if pair[1].is_leader])
        return cached

    def leader(self, database: Database) -> tuple[str, MemberStatus] | None:
        """Return the (node, status) of the database's leader, or None.

        Only the main cluster counts (see :meth:`cluster_id`). If several servers report themselves as leader, prefer
        the highest term, then the highest commit index, then the longest log.
        """
        try:
            return self._main_leader_cache[database]
        except KeyError:
            return self._main_leader_cache.setdefault(database, self._find_leader(database))

    def _find_leader(self, database: Database) -> tuple[str, MemberStatus] | None:
        candidates = self.leaders(database)
        if candidates:
            cluster = self.cluster_id(database)
            candidates = tuple(pair for pair in candidates if pair[1].cluster_id in (None, cluster))
        if len(candidates) < 2:
            return candidates[0] if candidates else None
        return max(
            candidates,
            key=lambda candidate: (
                candidate[1].term,
                candidate[1].log_end - candidate[1].uncommitted,
                candidate[1].log_end,
            ),
        )

    def leader_is_derived(self, database: Database) -> bool:
        """Check whether the leader is only known from a follower's report.

        The state of the other members is then unknown, because followers do not exchange messages.
        """
        pair = self.leader(database)
        report = self.report(database, pair[0]) if pair is not None else None
        return report is not None and report.derived

    def cluster_id(self, database: Database) -> str | None:
        """Return the authoritative cluster ID, or None if no server reports one.

        There are two IDs if a server lost its files and bootstrapped a new cluster. The cluster with more active
        members wins. A member is active if it responds, or if its leader has recently heard from it.
        """
        if database not in self._cluster_id_cache:
            self._cluster_id_cache[database] = self._find_cluster(database)
        return self._cluster_id_cache[database]

    def _find_cluster(self, database: Database) -> str | None:
        statuses = [status for _, status in self.statuses(database) if status.cluster_id is not None]
        ids = dict.fromkeys([status.cluster_id for status in statuses])
        if len(ids) < 2:
            return next(iter(ids), None)

        def weight(cluster: str | None) -> tuple[int, bool, int, int]:
            own = [status for status in statuses if status.cluster_id == cluster]
            best = max(own, key=lambda status: (status.is_leader, status.term, status.log_end))
            answering = {status.server_id[:4] for status in own}
            taking_part = [s for s in best.servers if s.sid4 in answering or best.has_heard_from(s)]
            return len(taking_part), best.has_leader, len(best.servers), best.log_end

        return max(ids, key=weight)
