"""The interface that every backend implements.

An executor observes the cluster, changes it (one method per operator action) and waits. Its clock counts *cluster
seconds*, which are virtual in ``sim``, scaled in ``ovsdb`` and real in the other backends. Time advances only in
``wait`` and ``sleep``, and planned faults are injected during those calls.

The protocols from :class:`FileChecks` to :class:`LabResources` declare optional methods. An executor may implement any
subset of them. A run continues without these methods, with the following effects:

- Without ``compact_log``, a recovery reports that the members keep the bootstrap snapshot.
- Without :class:`NorthdControl`, a run neither transfers nor frees ovn-northd's lock, so sb can stall for longer.
- Without ``probe_client_ports``, a run warns that the members' client ports were not checked.
- Without ``file_damage``, files count as unverified. Without ``check_conversion``, a recovery does not start.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, Protocol, TypeVar, cast

from harness.cluster import DATABASES
from harness.cluster.client_ports.probes import PortProbe, add_missing_probes
from harness.errors import WaitTimeout as WaitTimeout  # noqa: PLC0414

if TYPE_CHECKING:
    from pathlib import Path

    from harness.cluster import ClusterView, Database, Node, NodeFiles, Report, RolloutStatus
    from harness.cluster.client_history import Client
    from harness.cluster.faults import Fault, FaultKind, FaultPlan
    from harness.cluster.ports.owners import OwnerResource
    from harness.cluster.raft_events import RaftEvent
    from harness.cluster.recording import RecordedMessage

T = TypeVar("T")
_P = ParamSpec("_P")

MUTATING_METHODS = (
    *("kick", "move_leadership", "label_node", "annotate_pod", "scale", "set_env", "patch_rollout", "pause", "resume"),
    *("delete_pod", "delete_pods", "remove_directory", "set_aside", "found_cluster", "restore", "reset_agents"),
    *("remove_chassis", "cordon", "delete_node", "stop_machine", "convert_file", "use_converted", "restart_rollout"),
    *("restore_rows", "stage_backup", "delete_ports"),
    *("set_election_timer", "save_election_timer", "compact_log", "reconnect_agents", "set_env_in_all_containers"),
)
"""The names of the executor methods that change the cluster and that the properties can check.

A lab reports each call of these methods to its observer. A monitored session rejects any other change.
"""


class Capability(Enum):
    """Optional features of an executor.

    RAFT_EVENTS provides the records that servers write to their files. ORDERED_EVENTS means that the events of all
    files are in chronological order. NODE_COMMANDS means that the executor implements :class:`NodeCommands`.
    """

    FAULTS = "faults"
    PARTITIONS = "partitions"
    NODE_LOSS = "node-loss"
    CLIENT = "client"
    RAW_FILES = "raw-files"
    RAFT_EVENTS = "raft-events"
    ORDERED_EVENTS = "ordered-events"
    NODE_COMMANDS = "node-commands"


@dataclass(frozen=True, slots=True)
class Reply:
    """The exit code of a command, and its output without the final newline."""

    code: int
    text: str

    @property
    def ok(self) -> bool:
        return self.code == 0


def strip_tool_output(text: str) -> str:
    """Return a tool's output without the final newline and without the line that ovs-appctl appends to an error."""
    lines = text.rstrip("\n").split("\n")
    return "\n".join(lines[:-1] if len(lines) > 1 and lines[-1].endswith("server returned an error") else lines)


NORTHD_BACKOFF_SECONDS = 24.0


@dataclass(frozen=True, slots=True)
class Timing:
    """Typical durations on an executor, in seconds on its clock. Deadlines and tests are derived from them.

    ``election`` is the longest fault-free election: the election timer, a random delay of up to 1 s, and some slack.
    ``restart`` is the usual time from a pod's deletion until its replacement is Ready. ``poll`` is the polling
    interval. ``northd_backoff`` is the time for which ovn-northd's back-off can delay sb after a change of leader.
    """

    election: float
    restart: float
    poll: float
    northd_backoff: float = NORTHD_BACKOFF_SECONDS


class Executor(Protocol):
    """The cluster on which a procedure runs.

    A mutation returns as soon as the API has accepted it, which may be before it takes effect. It raises
    :class:`harness.errors.StepFailed` if the API rejects it, and :class:`harness.errors.Inconclusive` if the outcome is
    unknown.
    """

    @property
    def name(self) -> str:
        """The backend name: ``sim``, ``ovsdb``, ``kind`` or ``kube``."""

    @property
    def capabilities(self) -> frozenset[Capability]: ...

    @property
    def timing(self) -> Timing: ...

    # -- observe ------------------------------------------------------------------------------------------------

    def identity(self) -> str:
        """Return the user name that the cluster authenticates this program as, or "" if it is not available."""

    def now(self) -> float:
        """Return the seconds since the executor was created, on its own clock (simulated, scaled or real)."""

    def view(self) -> ClusterView:
        """Query the nodes, pods and workloads, and ``cluster/status`` of nb and sb on every node with a pod."""

    def status(self, database: Database, node: str) -> Report:
        """Query ``cluster/status`` of the server on ``node``."""

    def status_text(self, database: Database, node: str) -> Reply:
        """Return the unparsed ``cluster/status`` output of the server on ``node``."""

    def configuration(self, database: Database, node: str) -> Mapping[str, str]:
        """Return the latest configuration in the server's file (full ID to address). It is empty if unreadable."""

    def files(self, node: str) -> NodeFiles:
        """Inspect the database directory of ``node``."""

    def rollout_status(self, kind: str, workload: str) -> RolloutStatus: ...

    # -- act ----------------------------------------------------------------------------------------------------

    def kick(self, database: Database, via: str, server: str) -> Reply:
        """Run ``ovn-appctl cluster/kick`` on node ``via``. ``server`` is a server ID, an ID prefix or an address."""

    def move_leadership(self, database: Database, via: str) -> Reply:
        """Request a leadership transfer from the leader on node ``via``.

        This uses ``cluster/failure-test transfer-leadership``. A requested compaction does not transfer leadership
        (measured on 3.1.0).
        """

    def backup(self, database: Database, via: str) -> Reply:
        """Back up the database to a standalone file that OVSDB loads completely. The reply contains the path."""

    def label_node(self, node: str, key: str, value: str | None) -> None:
        """Set a label, or remove it when ``value`` is None."""

    def annotate_pod(self, pod: str, key: str, value: str | None) -> None: ...

    def scale(self, workload: str, replicas: int) -> None: ...

    def set_env(self, kind: str, workload: str, name: str, value: str) -> None:
        """Set a variable in the container that already has it, or else in the first container."""

    def patch_rollout(self, workload: str, *, min_ready_seconds: int | None = None) -> None:
        """Patch Deployment fields that do not affect the pod template."""

    def pause(self, workload: str) -> None: ...

    def resume(self, workload: str) -> None: ...

    def delete_pod(self, pod: str) -> None: ...

    def delete_pods(self, app: str) -> tuple[str, ...]:
        """Delete every pod with the label ``app=<app>``, and return their names."""

    def remove_directory(self, node: str, names: tuple[str, ...] = ()) -> Reply:
        """Clear the database directory of ``node``, so that a server which starts there finds no database.

        ``sim`` and ``ovsdb`` delete the files ``names``. Without ``names``, they delete all contents, like the
        ``rm -rf`` in the Kube-OVN documentation.

        A backend with a real Kubernetes cluster deletes nothing. It renames the database and header files of nb and sb
        as :meth:`set_aside` does, and keeps all other files. It raises :class:`StepFailed` if ``names`` is given.

        ``ClearFiles`` needs the databases to be gone from their original names, and verifies that. It also relies on
        the renaming, because an operator must be able to restore the files on a real node. Do not expect the directory
        to be empty, or disk space to be freed.
        """

    def set_aside(self, node: str, names: tuple[str, ...]) -> Reply:
        """Rename the files ``names`` in the database directory of ``node`` to ``NAME.aside-...``.

        Missing files are skipped. The reply lists the renamed files.
        """

    def found_cluster(self, database: Database, node: str, source: str = "") -> Reply:
        """Bootstrap a single-server cluster from the file of ``database`` on ``node``, whose server must be stopped.

        ``source`` selects another file in the same directory. The file is converted by Raft's rules, and nothing is
        changed unless OVSDB loads the whole result. The old file is preserved under a second name before the new file
        replaces it. The reply contains that name.
        """

    def restore(self, database: Database, via: str, path: Path) -> Reply:
        """Replace all rows with those of the backup ``path``, in one transaction on the server on node ``via``.

        This runs ``ovsdb-client restore``, which gives every row a new UUID. See :class:`BackupRestores` for the
        methods that keep the UUIDs.
        """

    def reset_agents(self) -> Reply:
        """Run ``sb-cluster-state-reset`` on every ovn-controller, so that it accepts a newly bootstrapped sb."""

    def remove_chassis(self, node: str) -> Reply:
        """Delete the chassis of ``node`` from sb. The reply contains its ID, or "" if there was no chassis.

        ``node`` is a node name, or an address if the Node object has been deleted.
        """

    # -- time ---------------------------------------------------------------------------------------------------

    def wait(self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        """Wait until ``condition`` returns a truthy value, and return that value.

        Raise :class:`WaitTimeout` after ``timeout`` seconds on the executor's clock.
        """

    def sleep(self, seconds: float) -> None:
        """Wait for ``seconds`` on the executor's clock."""

    def close(self) -> None:
        """Remove everything that this executor created. This method is idempotent."""


def previous_log(executor: Executor, pod: str, lines: int) -> Reply:
    """Return the last ``lines`` lines that the previous ovn-central container of ``pod`` logged.

    Executors provide this through an optional ``previous_log`` method. The reply fails if the log is not available.
    """
    read = find_optional_method(executor, EventLog.previous_log)
    return read(pod, lines) if read is not None else Reply(1, "this backend does not provide logs")


def set_env_in_all_containers(executor: Executor, kind: str, workload: str, name: str, value: str) -> None:
    """Call the optional method of :class:`AllContainers`. An executor that lacks it changes only the main container."""
    set_env = find_optional_method(executor, AllContainers.set_env_in_all_containers) or executor.set_env
    set_env(kind, workload, name, value)


def control_northd(executor: Executor, node: str, *commands: str) -> Reply:
    """Call the optional method :meth:`NorthdControl.control_northd`. The reply fails if the executor lacks it."""
    send = find_optional_method(executor, NorthdControl.control_northd)
    return send(node, *commands) if send is not None else Reply(1, "this backend cannot control ovn-northd")


def reconnect_sb_clients(executor: Executor, node: str) -> Reply:
    """Call the optional method :meth:`NorthdControl.reconnect_sb_clients`. The reply fails if the executor lacks it."""
    send = find_optional_method(executor, NorthdControl.reconnect_sb_clients)
    return send(node) if send is not None else Reply(1, "this backend cannot disconnect clients")


def probe_client_ports(executor: Executor, nodes: Sequence[Node]) -> tuple[PortProbe, ...]:
    """Call the optional method :meth:`ClientPorts.probe_client_ports`. Without it, every result is unknown."""
    probe = find_optional_method(executor, ClientPorts.probe_client_ports)
    if probe is None:
        return add_missing_probes((), {node.address: "this backend has no such check" for node in nodes})
    return probe(nodes)


class NodeCommands(Protocol):
    """Further operations that an operator or a runbook performs. Labs that simulate Kubernetes support them."""

    def cordon(self, node: str, unschedulable: bool) -> None: ...

    def delete_node(self, node: str) -> None:
        """Delete the Node object. The machine keeps running."""

    def stop_machine(self, node: str) -> None:
        """Permanently stop the kubelet and all containers on ``node``."""

    def convert_file(self, database: Database, node: str) -> Reply:
        """Run ``ovsdb-tool cluster-to-standalone`` on a member's file, writing :attr:`Database.standalone`."""

    def use_converted(self, database: Database, node: str) -> Reply:
        """Replace the member's file with the result of :meth:`convert_file`."""

    def restart_rollout(self, kind: str, workload: str) -> None: ...


class BackupRestores(Protocol):
    """The operations that restore a backup and keep the UUID of every row."""

    def restore_rows(self, database: Database, via: str, transaction: bytes) -> Reply:
        """Send ``transaction``, the parameters of a ``transact`` request, to the server on node ``via``.

        The reply contains the results as JSON, also if an operation failed. The simulator lacks this method, because it
        has no tables.
        """

    def stage_backup(self, database: Database, node: str, path: Path, name: str) -> Reply:
        """Store the backup ``path`` as the clustered file ``name`` in the database directory of ``node``.

        :meth:`Executor.found_cluster` accepts that file as its source.
        """


class PortAccess(Protocol):
    """Optional methods that compare the ports in nb with Kubernetes. An executor implements all of them or none."""

    def query_ports(self, via: str, transaction: bytes) -> Reply:
        """Send a read-only transaction to the nb server on node ``via``. The reply contains the results as JSON."""

    def delete_ports(self, via: str, transaction: bytes) -> Reply:
        """Send a transaction that deletes or changes ports. The reply also fails if the outcome is unknown."""

    def list_port_owners(self, resource: OwnerResource) -> Iterable[Mapping[str, Any]] | None:
        """Return the current objects of ``resource`` in all namespaces, or None if the user may not list them."""


class LabExecutor(Executor, Protocol):
    """An executor that creates its own cluster and supports fault injection."""

    @property
    def faults(self) -> frozenset[FaultKind]:
        """The faults that this executor supports."""

    def inject(self, fault: Fault) -> bool:
        """Inject ``fault`` now, and return whether it had an effect. Crashing a stopped server has none.

        Raise :class:`harness.errors.BadInput` for an unsupported fault or an unknown node.
        """

    def arm(self, plan: FaultPlan) -> None:
        """Schedule the plan's faults relative to the current time. They are injected during ``wait`` and ``sleep``."""

    def felt(self, fault: Fault) -> int:
        """Count how often a fault with a delayed effect, such as a full disk, has affected its nodes.

        See :data:`harness.cluster.faults.LATENT_FAULTS`.
        """

    def fired(self) -> tuple[tuple[float, Fault, bool], ...]:
        """Return (time on the executor's clock, fault, whether it had an effect) for every fault injected so far."""

    def client(self) -> Client:
        """Return the test client that writes to the databases during a run. Each executor has exactly one."""

    def raft_events(self) -> Sequence[RaftEvent]:
        """Return the records that servers have written since the last call. The first call returns all records.

        The events of each file are in chronological order. The result is empty if the backend cannot read the files.
        """

    def overhear(self, listen: Callable[[RecordedMessage], None]) -> bool:
        """Call ``listen`` for every future message between servers. Return False if the backend cannot do this."""

    def at_next_election(
        self, databases: tuple[Database, ...], nodes: tuple[str, ...], act: Callable[[], None]
    ) -> bool:
        """Call ``act`` once, after one of ``databases`` elects its next leader and before ``nodes`` learn of it.

        Return False if the backend cannot intercept that moment.
        """

    def check_files(self, database: Database) -> Reply | None:
        """Run ``ovsdb-tool check-cluster`` on all files of ``database``. Return None if the backend cannot do this."""

    def rows(self, database: Database, node: str) -> frozenset[str] | None:
        """Return the test client's rows that the server on ``node`` serves now, or None if it does not respond."""


class FileChecks(Protocol):
    """Optional methods that check a database file without changing it."""

    def file_damage(self, database: Database, node: str) -> str | None:
        """Return why a server could not start from its file, "" if the file is intact, or None if it is unverified."""

    def check_conversion(self, database: Database, node: str, source: str = "") -> Reply:
        """Check that :meth:`Executor.found_cluster` can keep every row of the file."""


class ClientPorts(Protocol):
    """An optional method that connects to the members as their clients do. It changes nothing."""

    def probe_client_ports(self, nodes: Sequence[Node]) -> tuple[PortProbe, ...]:
        """Connect from the ovn-central pod on each of ``nodes`` to both client ports of each other node.

        A port counts as blocked only if its server answers its own pod.
        """


class FileCheckErrors(Protocol):
    """An optional method that explains why :meth:`FileChecks.file_damage` has returned None."""

    def last_file_check_error(self, database: Database, node: str) -> str:
        """Return why the latest check of this file did not finish, or "" if it did."""


class ElectionTimers(Protocol):
    """Methods that an executor needs only if its cluster views contain the sizes of the database files."""

    def set_election_timer(self, database: Database, via: str, milliseconds: int) -> Reply:
        """Send ``cluster/change-election-timer`` to the server on ``via``, which must be the leader."""

    def save_election_timer(self, database: Database, milliseconds: int | None) -> None:
        """Store a timer in an annotation of the ovn-central Deployment, or remove the annotation for None."""


class LogCompaction(Protocol):
    """An optional method that replaces a server's Raft log with a snapshot."""

    def compact_log(self, database: Database, via: str) -> Reply:
        """Send ``ovsdb-server/compact`` to the server on ``via``. The request crashes a server that is joining."""


class AgentRemotes(Protocol):
    """An optional method that changes the sb addresses of the running ovn-controllers."""

    def reconnect_agents(self, addresses: tuple[str, ...]) -> Reply:
        """Set ``ovn-remote`` to ``addresses`` in each ovs-ovn pod that uses none of them. The reply names failures."""


class AllContainers(Protocol):
    """An optional method for the commands that do not name a container."""

    def set_env_in_all_containers(self, kind: str, workload: str, name: str, value: str) -> None:
        """Set a variable in every container and init container, like ``kubectl set env`` without ``-c``."""


class NorthdControl(Protocol):
    """Optional methods that decide which ovn-northd is active. They change neither Raft nor Kubernetes."""

    def control_northd(self, node: str, *commands: str) -> Reply:
        """Send each of ``commands`` to the ovn-northd on ``node``.

        The commands are ``status``, ``pause``, ``resume``, ``nb-connection-status`` and ``sb-connection-status``. A
        failed command does not prevent the next one. The reply has all output, and the exit code of the last command.
        """

    def reconnect_sb_clients(self, node: str) -> Reply:
        """Send ``ovsdb-server/reconnect`` to the sb server on ``node``, which closes all connections of its clients."""


class FileContents(Protocol):
    """Optional methods of a lab that read the test client's rows from database files."""

    def copies(self, database: Database) -> Iterable[frozenset[str]]:
        """Return the rows of every file of ``database`` on every machine, including renamed files."""

    def rows_aside(self, database: Database, clusters: frozenset[str]) -> Mapping[str, frozenset[str]]:
        """Return the rows in each file of the Raft ``clusters`` that was renamed instead of deleted."""


class EventLog(Protocol):
    """Optional methods that report what containers did."""

    def previous_log(self, pod: str, lines: int) -> Reply:
        """Return the last ``lines`` lines that the previous ovn-central container of ``pod`` logged."""

    def told(self) -> Sequence[tuple[float, str]]:
        """Return (time, description) for each action of a container that a cluster view does not show."""


class InitialFaults(Protocol):
    """Optional methods of a lab that prepare a broken cluster before a procedure starts."""

    def readdress(self, node: str, address: str) -> None:
        """Restart ``node`` with a different address."""

    def retry_write(self, node: str) -> None:
        """Leave an overwritten insert and its retry in the nb file of ``node``."""

    def choose_leader(self, node: str, databases: tuple[Database, ...] = DATABASES) -> None:
        """Make the member ``node`` the leader of ``databases``, or let a spare win its first nb election."""


class LabResources(Protocol):
    """Optional methods of a lab that creates files or processes."""

    def where(self) -> Path:
        """Return the directory that contains the lab's files."""

    def leftovers(self) -> Sequence[str]:
        """Describe the processes and files that remain after :meth:`Executor.close`."""


def find_optional_method(executor: object, method: Callable[Concatenate[Any, _P], T]) -> Callable[_P, T] | None:
    """Return the executor's implementation of the protocol method ``method``, or None if it has none.

    ``isinstance`` is not suitable. Since Python 3.12, it ignores methods that a wrapper forwards with ``__getattr__``.
    """
    implementation: Callable[_P, T] | None = getattr(executor, method.__name__, None)
    return implementation


def can_restore_rows(executor: object) -> bool:
    """Return whether the executor behind any wrappers implements :meth:`BackupRestores.restore_rows`.

    The simulator does not, because it has no real rows. Neither do executors that were written for an earlier release.
    """
    return find_optional_method(_unwrap(executor), BackupRestores.restore_rows) is not None


def find_port_access(executor: object) -> PortAccess | None:
    """Return ``executor`` if both it and the executor behind any wrappers implement :class:`PortAccess`."""
    if all(find_optional_method(layer, PortAccess.query_ports) for layer in (executor, _unwrap(executor))):
        return cast(PortAccess, executor)
    return None


def find_log_compaction(executor: object) -> LogCompaction | None:
    """Return ``executor`` if both it and the executor behind any wrappers implement :class:`LogCompaction`."""
    if all(find_optional_method(layer, LogCompaction.compact_log) for layer in (executor, _unwrap(executor))):
        return cast(LogCompaction, executor)
    return None


def find_agent_remotes(executor: object) -> AgentRemotes | None:
    """Return ``executor`` if both it and the executor behind any wrappers implement :class:`AgentRemotes`."""
    if all(find_optional_method(layer, AgentRemotes.reconnect_agents) for layer in (executor, _unwrap(executor))):
        return cast(AgentRemotes, executor)
    return None


def _unwrap(executor: object) -> object:
    while (inner := getattr(executor, "inner", None)) is not None:
        executor = inner
    return executor


def list_leftovers(executor: Executor) -> list[str]:
    """Describe the processes and files that the closed ``executor`` failed to remove."""
    leftovers = find_optional_method(executor, LabResources.leftovers)
    return [] if leftovers is None else [str(leftover) for leftover in leftovers()]


def check_member_file(executor: Executor, database: Database, node: str) -> str | None:
    """Call :meth:`FileChecks.file_damage`. Return None (unverified) if the executor lacks it."""
    check = find_optional_method(executor, FileChecks.file_damage)
    return check(database, node) if check is not None else None


def explain_unverified_file(executor: Executor, database: Database, node: str) -> str:
    """Return why :func:`check_member_file` has just returned None for this file."""
    read_error = find_optional_method(_unwrap(executor), FileCheckErrors.last_file_check_error)
    error = read_error(database, node) if read_error is not None else ""
    return error or "the check did not finish"


def check_conversion(executor: Executor, database: Database, node: str, source: str = "") -> Reply:
    """Call :meth:`FileChecks.check_conversion`. The reply fails if the executor lacks it."""
    check = find_optional_method(executor, FileChecks.check_conversion)
    return check(database, node, source) if check is not None else Reply(1, "this backend cannot check the copy")
