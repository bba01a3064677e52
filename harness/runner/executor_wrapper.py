"""The base class for executor wrappers that observe a run or inject faults into it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

from harness.cluster import Database, Node
from harness.cluster.client_ports.probes import PortProbe
from harness.cluster.faults import FaultKind
from harness.cluster.ovs_restart.counting import SwitchReader, watch_switches
from harness.cluster.runs.pod_stops import PodStop, read_pod_stops
from harness.cluster.runs.quorum import QuorumReader, watch_quorum
from harness.executor import (
    AgentRemotes,
    BackupRestores,
    Capability,
    ElectionTimers,
    Executor,
    LabExecutor,
    LogCompaction,
    NodeCommands,
    PortAccess,
    Reply,
    Timing,
    check_conversion,
    check_member_file,
    control_northd,
    previous_log,
    probe_client_ports,
    reconnect_sb_clients,
    set_env_in_all_containers,
)

P = ParamSpec("P")
T = TypeVar("T")


class ExecutorCall(Generic[T]):
    """A call to an executor method that changes the cluster, represented as a value that wrappers can inspect.

    ``method_name`` is the method name, and ``arguments`` are its arguments. :meth:`apply_to` makes the call.
    """

    __slots__ = ("_options", "_ordered", "arguments", "method_name")

    def __init__(self, method: Callable[Concatenate[Any, P], T], *ordered: P.args, **options: P.kwargs) -> None:
        self.method_name = method.__name__
        self._ordered = ordered
        self._options = options
        self.arguments: tuple[object, ...] = (*ordered, *options.values())

    def apply_to(self, executor: Executor) -> T:
        """Call the method on ``executor`` and return its result."""
        result: T = getattr(executor, self.method_name)(*self._ordered, **self._options)
        return result

    def __str__(self) -> str:
        return f"{self.method_name}{self.arguments}"


class _SetEnvInAllContainers(ExecutorCall[None]):
    """A call that faults and properties treat as ``set_env``, but that also changes the other containers."""

    __slots__ = ("_assignment",)

    def __init__(self, kind: str, workload: str, name: str, value: str) -> None:
        super().__init__(Executor.set_env, kind, workload, name, value)
        self._assignment = (kind, workload, name, value)

    def apply_to(self, executor: Executor) -> None:
        if isinstance(executor, ExecutorWrapper):
            executor.perform(self)
        else:
            set_env_in_all_containers(executor, *self._assignment)


def _intercepted(method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[ExecutorWrapper, P], T]:
    """Create a wrapper method that routes the call through :meth:`ExecutorWrapper.perform`."""

    def perform(wrapper: ExecutorWrapper, /, *ordered: P.args, **options: P.kwargs) -> T:
        return wrapper.perform(ExecutorCall(method, *ordered, **options))

    return perform


def _delegated(method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[ExecutorWrapper, P], T]:
    """Create a wrapper method that delegates directly to the inner executor."""

    def delegate(wrapper: ExecutorWrapper, /, *ordered: P.args, **options: P.kwargs) -> T:
        result: T = getattr(wrapper.inner, method.__name__)(*ordered, **options)
        return result

    return delegate


class ExecutorWrapper:
    """An executor that delegates to ``inner`` and routes every change to the cluster through :meth:`perform`.

    If you add an executor method that changes the cluster, also declare it here with ``_intercepted``. Otherwise,
    wrappers do not offer it.
    """

    def __init__(self, inner: LabExecutor) -> None:
        self.inner = inner

    def perform(self, action: ExecutorCall[T]) -> T:
        """Apply a mutation to the inner executor. Subclasses override this to intercept mutations."""
        return action.apply_to(self.inner)

    # -- observe ------------------------------------------------------------------------------------------------

    @property
    def name(self) -> str:
        return self.inner.name

    @property
    def capabilities(self) -> frozenset[Capability]:
        return self.inner.capabilities

    @property
    def timing(self) -> Timing:
        return self.inner.timing

    identity = _delegated(Executor.identity)
    now = _delegated(Executor.now)
    view = _delegated(Executor.view)
    status = _delegated(Executor.status)
    status_text = _delegated(Executor.status_text)
    configuration = _delegated(Executor.configuration)
    files = _delegated(Executor.files)
    rollout_status = _delegated(Executor.rollout_status)
    backup = _delegated(Executor.backup)
    query_ports = _delegated(PortAccess.query_ports)
    list_port_owners = _delegated(PortAccess.list_port_owners)

    def previous_log(self, pod: str, lines: int) -> Reply:
        return previous_log(self.inner, pod, lines)

    def file_damage(self, database: Database, node: str) -> str | None:
        return check_member_file(self.inner, database, node)

    def probe_client_ports(self, nodes: Sequence[Node]) -> tuple[PortProbe, ...]:
        return probe_client_ports(self.inner, nodes)

    def check_conversion(self, database: Database, node: str, source: str = "") -> Reply:
        return check_conversion(self.inner, database, node, source)

    # -- act ----------------------------------------------------------------------------------------------------

    def control_northd(self, node: str, *commands: str) -> Reply:
        """Forward the commands without :meth:`perform`, because no property depends on which ovn-northd is active."""
        return control_northd(self.inner, node, *commands)

    def reconnect_sb_clients(self, node: str) -> Reply:
        return reconnect_sb_clients(self.inner, node)

    def set_env_in_all_containers(self, kind: str, workload: str, name: str, value: str) -> None:
        self.perform(_SetEnvInAllContainers(kind, workload, name, value))

    kick = _intercepted(Executor.kick)
    move_leadership = _intercepted(Executor.move_leadership)
    compact_log = _intercepted(LogCompaction.compact_log)
    set_election_timer = _intercepted(ElectionTimers.set_election_timer)
    save_election_timer = _intercepted(ElectionTimers.save_election_timer)
    label_node = _intercepted(Executor.label_node)
    annotate_pod = _intercepted(Executor.annotate_pod)
    scale = _intercepted(Executor.scale)
    set_env = _intercepted(Executor.set_env)
    patch_rollout = _intercepted(Executor.patch_rollout)
    pause = _intercepted(Executor.pause)
    resume = _intercepted(Executor.resume)
    delete_pod = _intercepted(Executor.delete_pod)
    delete_pods = _intercepted(Executor.delete_pods)
    remove_directory = _intercepted(Executor.remove_directory)
    set_aside = _intercepted(Executor.set_aside)
    found_cluster = _intercepted(Executor.found_cluster)
    restore = _intercepted(Executor.restore)
    restore_rows = _intercepted(BackupRestores.restore_rows)
    stage_backup = _intercepted(BackupRestores.stage_backup)
    delete_ports = _intercepted(PortAccess.delete_ports)
    reset_agents = _intercepted(Executor.reset_agents)
    reconnect_agents = _intercepted(AgentRemotes.reconnect_agents)
    remove_chassis = _intercepted(Executor.remove_chassis)
    cordon = _intercepted(NodeCommands.cordon)
    delete_node = _intercepted(NodeCommands.delete_node)
    stop_machine = _intercepted(NodeCommands.stop_machine)
    convert_file = _intercepted(NodeCommands.convert_file)
    use_converted = _intercepted(NodeCommands.use_converted)
    restart_rollout = _intercepted(NodeCommands.restart_rollout)

    # -- time ---------------------------------------------------------------------------------------------------

    wait = _delegated(Executor.wait)
    sleep = _delegated(Executor.sleep)
    close = _delegated(Executor.close)

    # -- lab only -----------------------------------------------------------------------------------------------

    @property
    def faults(self) -> frozenset[FaultKind]:
        return self.inner.faults

    def watch_quorum(self) -> QuorumReader | None:
        return watch_quorum(self.inner)

    def watch_switches(self) -> SwitchReader:
        return watch_switches(self.inner)

    def pod_stops(self) -> Sequence[PodStop] | None:
        return read_pod_stops(self.inner)

    inject = _delegated(LabExecutor.inject)
    arm = _delegated(LabExecutor.arm)
    felt = _delegated(LabExecutor.felt)
    fired = _delegated(LabExecutor.fired)
    client = _delegated(LabExecutor.client)
    raft_events = _delegated(LabExecutor.raft_events)
    overhear = _delegated(LabExecutor.overhear)
    at_next_election = _delegated(LabExecutor.at_next_election)
    check_files = _delegated(LabExecutor.check_files)
    rows = _delegated(LabExecutor.rows)
