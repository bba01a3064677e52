"""The interface between a plan and a cluster.

- :class:`Executor` reads a cluster, changes it (one method per operator action) and waits. Every backend implements it.
- :class:`LabExecutor` adds faults and a test client. ``sim``, ``ovsdb`` and ``kind`` implement it.
- :class:`RowAccess` reads and changes the rows of real databases.

:class:`Capability` lists the differences between the backends.

An executor's clock counts *cluster seconds*, which are virtual in ``sim``, scaled in ``ovsdb`` and real in the other
backends. Planned faults are injected only during ``wait`` and ``sleep``. Virtual time also advances only there.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import TYPE_CHECKING, Any, Protocol

from harness.cluster import DATABASES
from harness.cluster.backups.restore_records import InstalledCluster
from harness.cluster.runs.lab_state import CheckerAction

if TYPE_CHECKING:
    from pathlib import Path

    from harness.cluster import ClusterView, Database, Node, NodeFiles, Report, RolloutStatus
    from harness.cluster.client_history import Client
    from harness.cluster.client_port_probes import PortProbe
    from harness.cluster.faults import Fault, FaultKind, FaultPlan
    from harness.cluster.nb_ports import OwnerResource
    from harness.cluster.raft_events import RaftEvent
    from harness.cluster.runs.commands import CommandRunner
    from harness.cluster.runs.lab_state import PodStop
    from harness.cluster.runs.quorum import QuorumReader
    from harness.cluster.runs.recording import RecordedMessage
    from harness.cluster.switches import SwitchReader


@dataclass(frozen=True, slots=True)
class Reply:
    """The exit code of a command, and its output without the final newline."""

    code: int
    text: str
    installed: InstalledCluster | None = field(default=None, compare=False, repr=False, kw_only=True)
    """The Raft cluster that the command has bootstrapped, if any."""

    @property
    def ok(self) -> bool:
        return self.code == 0


class Executor(Protocol):
    """The cluster on which a procedure runs.

    A change returns as soon as the API has accepted it, which may be before it takes effect. It raises
    :class:`harness.errors.StepFailed` if the API rejects it, and :class:`harness.errors.Inconclusive` if the outcome is
    unknown. ``via`` names the node whose server receives a request.
    """

    @property
    def name(self) -> str:
        """The backend name: ``sim``, ``ovsdb``, ``kind`` or ``kube``."""

    @property
    def capabilities(self) -> frozenset[Capability]: ...

    @property
    def timing(self) -> Timing: ...

    @property
    def command_runner(self) -> CommandRunner | None:
        """The runner for command steps. A real cluster has none until the operator has consented to the commands."""

    # -- read the cluster ---------------------------------------------------------------------------------------

    def view(self) -> ClusterView:
        """Query the nodes, pods and workloads, and ``cluster/status`` of nb and sb on every node with a pod."""

    def status(self, database: Database, node: str) -> Report:
        """Query ``cluster/status`` of the server on ``node``."""

    def status_text(self, database: Database, node: str) -> Reply:
        """Return the unparsed ``cluster/status`` output of the server on ``node``."""

    def rollout_status(self, kind: str, workload: str) -> RolloutStatus: ...

    def read_northd_probe(self, via: str) -> Reply:
        """Query ovn-northd's probe interval in NB_Global. The reply's text is empty if the option is not set."""

    def previous_log(self, pod: str, lines: int) -> Reply:
        """Return the last ``lines`` lines that the previous ovn-central container of ``pod`` logged."""

    def identity(self) -> str:
        """Return the user name that the cluster authenticates this program as, or "" if it is not available."""

    def probe_client_ports(self, nodes: Sequence[Node]) -> tuple[PortProbe, ...]:
        """Connect from the ovn-central pod on each of ``nodes`` to both client ports of each other node.

        A port counts as blocked only if its server answers its own pod.
        """

    def watch_quorum(self) -> QuorumReader | None:
        """Return a reader for the changes of quorum from now on, or None if the caller must poll for them."""

    def watch_switches(self) -> SwitchReader:
        """Return a reader for the restarts of ovs-ovn pods from now on."""

    # -- read the database files --------------------------------------------------------------------------------

    def files(self, node: str) -> NodeFiles:
        """Inspect the database directory of ``node``."""

    def configuration(self, database: Database, node: str) -> Mapping[str, str]:
        """Return the latest configuration in the server's file (full ID to address). It is empty if unreadable."""

    def file_damage(self, database: Database, node: str) -> str | None:
        """Return why a server could not start from its file, "" if the file is intact, or None if it is unverified."""

    def last_file_check_error(self, database: Database, node: str) -> str:
        """Return why the latest :meth:`file_damage` of this file returned None, or "" if there is no known cause."""

    def check_conversion(self, database: Database, node: str, source: str = "") -> Reply:
        """Check that :meth:`found_cluster` can keep every row of the file."""

    def backup(self, database: Database, via: str) -> Reply:
        """Back up the database to a standalone file that OVSDB loads completely. The reply contains the path."""

    # -- change the Raft cluster --------------------------------------------------------------------------------

    def kick(self, database: Database, via: str, server: str) -> Reply:
        """Send ``cluster/kick``. ``server`` is a server ID, an ID prefix or an address."""

    def move_leadership(self, database: Database, via: str) -> Reply:
        """Send ``cluster/failure-test transfer-leadership`` to the leader.

        A requested compaction does not transfer leadership (measured on 3.1.0).
        """

    def compact_log(self, database: Database, via: str) -> Reply:
        """Send ``ovsdb-server/compact``. The request crashes a server that is joining."""

    def set_election_timer(self, database: Database, via: str, milliseconds: int) -> Reply:
        """Send ``cluster/change-election-timer`` to the leader."""

    def set_northd_probe(self, via: str, milliseconds: int | None) -> Reply:
        """Set ovn-northd's probe interval in NB_Global through the server on ``via``, or remove the option for None."""

    def restore(self, database: Database, via: str, path: Path) -> Reply:
        """Replace all rows with those of the backup ``path``. Like ``ovsdb-client restore``, this changes all UUIDs."""

    # -- change Kubernetes objects ------------------------------------------------------------------------------

    def label_node(self, node: str, key: str, value: str | None) -> None:
        """Set a label, or remove it if ``value`` is None."""

    def cordon(self, node: str, unschedulable: bool) -> None: ...

    def delete_node(self, node: str) -> None:
        """Delete the Node object. The machine keeps running."""

    def annotate_pod(self, pod: str, key: str, value: str | None) -> None: ...

    def delete_pod(self, pod: str) -> None: ...

    def delete_pods(self, app: str) -> tuple[str, ...]:
        """Delete every pod with the label ``app=<app>``, and return their names."""

    def scale(self, workload: str, replicas: int) -> None: ...

    def set_env(self, kind: str, workload: str, name: str, value: str) -> None:
        """Set a variable in the container that already has it, or else in the first container."""

    def set_env_in_all_containers(self, kind: str, workload: str, name: str, value: str) -> None:
        """Set a variable in every container and init container, like ``kubectl set env`` without ``-c``."""

    def patch_rollout(self, workload: str, *, min_ready_seconds: int | None = None) -> None:
        """Patch Deployment fields that do not affect the pod template."""

    def pause(self, workload: str) -> None: ...

    def resume(self, workload: str) -> None: ...

    def restart_rollout(self, kind: str, workload: str) -> None: ...

    def save_election_timer(self, database: Database, milliseconds: int | None) -> None:
        """Store a timer in an annotation of the ovn-central Deployment, or remove the annotation for None."""

    def save_northd_probe(self, milliseconds: int | None) -> None:
        """Store ovn-northd's probe interval like :meth:`save_election_timer`."""

    # -- change the database files ------------------------------------------------------------------------------

    def set_aside(self, node: str, names: tuple[str, ...]) -> Reply:
        """Rename the files ``names`` to ``NAME.aside-...``, and list them in the reply. Missing files are skipped."""

    def remove_directory(self, node: str, names: tuple[str, ...] = ()) -> Reply:
        """Clear the database directory, so that a server which starts on ``node`` finds no database.

        ``sim`` and ``ovsdb`` delete the files ``names``, or else all contents. ``kind`` and ``kube`` delete nothing,
        because an operator must be able to restore the files. They set aside the database and header files of nb and
        sb, and raise :class:`StepFailed` if ``names`` is given.
        """

    def stage_backup(self, database: Database, node: str, path: Path, name: str) -> Reply:
        """Store the backup ``path`` as the clustered file ``name``, which :meth:`found_cluster` accepts as a source."""

    def found_cluster(self, database: Database, node: str, source: str = "") -> Reply:
        """Bootstrap a single-server cluster from the file of ``database`` on ``node``, whose server must be stopped.

        ``source`` selects another file in the same directory. The file is converted by Raft's rules, and nothing is
        changed unless OVSDB loads the whole result. The old file is first preserved under the name in the reply.
        """

    # -- control the clients ------------------------------------------------------------------------------------

    def control_northd(self, node: str, *commands: str) -> Reply:
        """Send ``status``, ``pause``, ``resume``, ``nb-connection-status`` or ``sb-connection-status`` to ovn-northd.

        A failed command does not prevent the next one. The reply has all output, and the exit code of the last command.
        """

    def reconnect_sb_clients(self, node: str) -> Reply:
        """Send ``ovsdb-server/reconnect`` to the sb server on ``node``, which closes all connections of its clients."""

    def reconnect_agents(self, addresses: tuple[str, ...]) -> Reply:
        """Set ``ovn-remote`` to ``addresses`` in each ovs-ovn pod that uses none of them. The reply names failures."""

    def reset_agents(self) -> Reply:
        """Run ``sb-cluster-state-reset`` on every ovn-controller, so that it accepts a newly bootstrapped sb."""

    def remove_chassis(self, node: str) -> Reply:
        """Delete the chassis of ``node`` from sb. The reply contains its ID, or "" if there was no chassis.

        ``node`` is a node name, or an address if the Node object has been deleted.
        """

    # -- wait and close -----------------------------------------------------------------------------------------

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        """Return the first truthy result of ``condition``. Raise :class:`WaitTimeout` after ``timeout`` seconds."""

    def sleep(self, seconds: float) -> None: ...

    def now(self) -> float:
        """Return the cluster seconds since the executor was created."""

    def close(self) -> None:
        """Remove everything that this executor created. This method is idempotent."""


class LabExecutor(Executor, Protocol):
    """An executor that creates its own cluster and supports fault injection."""

    # -- inject faults ------------------------------------------------------------------------------------------

    @property
    def faults(self) -> frozenset[FaultKind]:
        """The faults that this executor supports."""

    def inject(self, fault: Fault) -> bool:
        """Inject ``fault`` now, and return whether it had an effect. Crashing a stopped server has none.

        Raise :class:`harness.errors.BadInput` for an unsupported fault or an unknown node.
        """

    def arm(self, plan: FaultPlan) -> None:
        """Schedule the plan's faults relative to the current time."""

    def at_next_election(
        self, databases: tuple[Database, ...], nodes: tuple[str, ...], act: Callable[[], None]
    ) -> bool:
        """Call ``act`` once, after one of ``databases`` elects its next leader and before ``nodes`` learn of it.

        Return False if the backend cannot intercept that moment.
        """

    def fired(self) -> tuple[tuple[float, Fault, bool], ...]:
        """Return (time, fault, whether it had an effect) for every fault injected so far."""

    def count_fault_effects(self, fault: Fault) -> int:
        """Count how often a fault with a delayed effect, such as a full disk, has affected its nodes."""

    # -- read the evidence for the properties -------------------------------------------------------------------

    def client(self) -> Client:
        """Return the test client that writes to the databases during a run. Each executor has exactly one."""

    def rows(self, database: Database, node: str) -> frozenset[str] | None:
        """Return the test client's rows that the server on ``node`` serves now, or None if it does not respond."""

    def rows_aside(self, database: Database, clusters: frozenset[str]) -> Mapping[str, frozenset[str]]:
        """Return the test client's rows in each renamed file of the Raft ``clusters`` that the backend can read."""

    def check_files(self, database: Database) -> Reply | None:
        """Run ``ovsdb-tool check-cluster`` on all files of ``database``. Return None if the backend cannot do this."""

    def raft_events(self) -> Sequence[RaftEvent]:
        """Return the records that servers have written since the last call, in chronological order for each file.

        The first call returns all records. The result is empty if the backend cannot read the files.
        """

    def subscribe_to_messages(self, listen: Callable[[RecordedMessage], None]) -> bool:
        """Call ``listen`` for every future message between servers. Return False if the backend cannot do this."""

    def list_events(self) -> Sequence[CheckerAction]:
        """Return each known action of a leader checker that a cluster view does not show."""

    def pod_stops(self) -> Sequence[PodStop] | None:
        """Return each deletion and restart of an ovn-central pod so far, or None if their reasons are unknown."""

    # -- only with Capability.NODE_COMMANDS ---------------------------------------------------------------------

    def stop_machine(self, node: str) -> None:
        """Permanently stop the kubelet and all containers on ``node``."""

    def readdress(self, node: str, address: str) -> None:
        """Restart ``node`` with a different address."""

    def convert_file(self, database: Database, node: str) -> Reply:
        """Run ``ovsdb-tool cluster-to-standalone`` on a member's file, writing :attr:`Database.standalone`."""

    def use_converted(self, database: Database, node: str) -> Reply:
        """Replace the member's file with the result of :meth:`convert_file`."""

    # -- only with Capability.SIMULATED_SERVERS -----------------------------------------------------------------

    def choose_leader(self, node: str, databases: tuple[Database, ...] = DATABASES) -> None:
        """Make the member ``node`` the leader of ``databases``, or let a spare win its first nb election."""

    def retry_write(self, node: str) -> None:
        """Prepare the nb file of ``node`` as if a client had retried an insert that a new leader overwrote."""

    def copies(self, database: Database) -> Iterable[frozenset[str]]:
        """Return the test client's rows in every file of ``database`` on every machine, including renamed files."""

    # -- clean up -----------------------------------------------------------------------------------------------

    def where(self) -> Path | None:
        """Return the directory that contains the lab's files, or None if it has no files."""

    def leftovers(self) -> Sequence[str]:
        """Describe the processes and files that remain after :meth:`close`."""


class RowAccess(Protocol):
    """The operations on the rows of real databases.

    ``transaction`` holds the parameters of a ``transact`` request. The reply contains the results as JSON, also if an
    operation failed.
    """

    # -- only with Capability.REAL_ROWS -------------------------------------------------------------------------

    def restore_rows(self, database: Database, via: str, transaction: bytes) -> Reply:
        """Send a transaction that restores the rows of a backup with their UUIDs."""

    # -- only with Capability.PORTS -----------------------------------------------------------------------------

    def query_ports(self, via: str, transaction: bytes) -> Reply:
        """Send a read-only transaction to nb."""

    def delete_ports(self, via: str, transaction: bytes) -> Reply:
        """Send a transaction that deletes or changes ports in nb. The reply also fails if the outcome is unknown."""

    def list_port_owners(self, resource: OwnerResource) -> Iterable[Mapping[str, Any]] | None:
        """Return the current objects of ``resource`` in all namespaces, or None if the user may not list them."""


class Capability(Enum):
    """The features that only some backends have."""

    FAULTS = "faults"
    """The backend is a lab that can inject faults."""
    PARTITIONS = "partitions"
    """The lab can partition the network between nodes."""
    CLIENT = "client"
    """The lab has a test client that writes to the databases."""
    RAFT_EVENTS = "raft-events"
    """The lab provides the records that servers write to their files."""
    ORDERED_EVENTS = "ordered-events"
    """The Raft events of all files are in chronological order."""
    NODE_COMMANDS = "node-commands"
    """Kubernetes is simulated, so steps may run the commands that are otherwise left to the operator."""
    SIMULATED_SERVERS = "simulated-servers"
    """The servers and their disks are simulated, so the lab can decide elections and read every file."""
    REAL_ROWS = "real-rows"
    """The databases have real tables."""
    PORTS = "ports"
    """The ports in nb belong to the objects of a real Kubernetes cluster."""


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


MUTATING_METHODS = (
    *(
        "kick",
        "move_leadership",
        "compact_log",
        "set_election_timer",
        "set_northd_probe",
        "save_northd_probe",
        "restore",
    ),
    *("label_node", "cordon", "delete_node", "annotate_pod", "delete_pod", "delete_pods", "scale", "set_env"),
    *("set_env_in_all_containers", "patch_rollout", "pause", "resume", "restart_rollout", "save_election_timer"),
    *("set_aside", "remove_directory", "stage_backup", "found_cluster"),
    *("reconnect_agents", "reset_agents", "remove_chassis"),
    *("stop_machine", "convert_file", "use_converted"),
    *("restore_rows", "delete_ports"),
)
"""The names of the executor methods that change the cluster and that the properties can check.

A lab reports each call of these methods to its observer. A monitored session rejects any other change, except
those that only prepare a lab or control ovn-northd, because no property depends on them.
"""
