"""The base class for executor wrappers that observe a run or inject faults into it."""

from collections.abc import Callable
from typing import Any, Concatenate

from harness.cluster.faults import FaultKind
from harness.cluster.runs.commands import CommandRunner
from harness.executor import Capability, Executor, LabExecutor, RowAccess, Timing


class ExecutorCall[T]:
    """A call to an executor method that changes the cluster, represented as a value that wrappers can inspect.

    ``method_name`` is the method name, and ``arguments`` are its arguments. :meth:`apply_to` makes the call.
    """

    __slots__ = ("_options", "_ordered", "arguments", "method_name")

    def __init__[**P](self, method: Callable[Concatenate[Any, P], T], *ordered: P.args, **options: P.kwargs) -> None:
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
            executor.set_env_in_all_containers(*self._assignment)


def _intercepted[**P, T](method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[ExecutorWrapper, P], T]:
    """Create a wrapper method that routes the call through :meth:`ExecutorWrapper.perform`."""

    def perform(wrapper: ExecutorWrapper, /, *ordered: P.args, **options: P.kwargs) -> T:
        return wrapper.perform(ExecutorCall(method, *ordered, **options))

    return perform


def _delegated[**P, T](method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[ExecutorWrapper, P], T]:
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

    def perform[T](self, action: ExecutorCall[T]) -> T:
        """Apply a mutation to the inner executor. Subclasses override this to intercept mutations."""
        return action.apply_to(self.inner)

    @property
    def name(self) -> str:
        return self.inner.name

    @property
    def capabilities(self) -> frozenset[Capability]:
        return self.inner.capabilities

    @property
    def timing(self) -> Timing:
        return self.inner.timing

    @property
    def command_runner(self) -> CommandRunner | None:
        return self.inner.command_runner

    @property
    def faults(self) -> frozenset[FaultKind]:
        return self.inner.faults

    # -- changes ------------------------------------------------------------------------------------------------

    def set_env_in_all_containers(self, kind: str, workload: str, name: str, value: str) -> None:
        self.perform(_SetEnvInAllContainers(kind, workload, name, value))

    kick = _intercepted(Executor.kick)
    move_leadership = _intercepted(Executor.move_leadership)
    compact_log = _intercepted(Executor.compact_log)
    set_election_timer = _intercepted(Executor.set_election_timer)
    set_northd_probe = _intercepted(Executor.set_northd_probe)
    restore = _intercepted(Executor.restore)
    label_node = _intercepted(Executor.label_node)
    cordon = _intercepted(Executor.cordon)
    delete_node = _intercepted(Executor.delete_node)
    annotate_pod = _intercepted(Executor.annotate_pod)
    delete_pod = _intercepted(Executor.delete_pod)
    delete_pods = _intercepted(Executor.delete_pods)
    scale = _intercepted(Executor.scale)
    set_env = _intercepted(Executor.set_env)
    patch_rollout = _intercepted(Executor.patch_rollout)
    pause = _intercepted(Executor.pause)
    resume = _intercepted(Executor.resume)
    restart_rollout = _intercepted(Executor.restart_rollout)
    save_election_timer = _intercepted(Executor.save_election_timer)
    save_northd_probe = _intercepted(Executor.save_northd_probe)
    set_aside = _intercepted(Executor.set_aside)
    remove_directory = _intercepted(Executor.remove_directory)
    stage_backup = _intercepted(Executor.stage_backup)
    found_cluster = _intercepted(Executor.found_cluster)
    reconnect_agents = _intercepted(Executor.reconnect_agents)
    reset_agents = _intercepted(Executor.reset_agents)
    remove_chassis = _intercepted(Executor.remove_chassis)
    stop_machine = _intercepted(LabExecutor.stop_machine)
    convert_file = _intercepted(LabExecutor.convert_file)
    use_converted = _intercepted(LabExecutor.use_converted)
    restore_rows = _intercepted(RowAccess.restore_rows)
    delete_ports = _intercepted(RowAccess.delete_ports)

    # These changes bypass perform, because no property depends on which ovn-northd is active.
    control_northd = _delegated(Executor.control_northd)
    reconnect_sb_clients = _delegated(Executor.reconnect_sb_clients)

    # -- reads and time -----------------------------------------------------------------------------------------

    view = _delegated(Executor.view)
    status = _delegated(Executor.status)
    status_text = _delegated(Executor.status_text)
    rollout_status = _delegated(Executor.rollout_status)
    read_northd_probe = _delegated(Executor.read_northd_probe)
    previous_log = _delegated(Executor.previous_log)
    identity = _delegated(Executor.identity)
    probe_client_ports = _delegated(Executor.probe_client_ports)
    watch_quorum = _delegated(Executor.watch_quorum)
    watch_switches = _delegated(Executor.watch_switches)
    files = _delegated(Executor.files)
    configuration = _delegated(Executor.configuration)
    file_damage = _delegated(Executor.file_damage)
    last_file_check_error = _delegated(Executor.last_file_check_error)
    check_conversion = _delegated(Executor.check_conversion)
    backup = _delegated(Executor.backup)
    wait = _delegated(Executor.wait)
    sleep = _delegated(Executor.sleep)
    now = _delegated(Executor.now)
    close = _delegated(Executor.close)
    query_ports = _delegated(RowAccess.query_ports)
    list_port_owners = _delegated(RowAccess.list_port_owners)

    # -- lab only -----------------------------------------------------------------------------------------------

    inject = _delegated(LabExecutor.inject)
    arm = _delegated(LabExecutor.arm)
    at_next_election = _delegated(LabExecutor.at_next_election)
    fired = _delegated(LabExecutor.fired)
    count_fault_effects = _delegated(LabExecutor.count_fault_effects)
    client = _delegated(LabExecutor.client)
    rows = _delegated(LabExecutor.rows)
    rows_aside = _delegated(LabExecutor.rows_aside)
    check_files = _delegated(LabExecutor.check_files)
    raft_events = _delegated(LabExecutor.raft_events)
    subscribe_to_messages = _delegated(LabExecutor.subscribe_to_messages)
    list_events = _delegated(LabExecutor.list_events)
    pod_stops = _delegated(LabExecutor.pod_stops)
    readdress = _delegated(LabExecutor.readdress)
    choose_leader = _delegated(LabExecutor.choose_leader)
    retry_write = _delegated(LabExecutor.retry_write)
    copies = _delegated(LabExecutor.copies)
    where = _delegated(LabExecutor.where)
    leftovers = _delegated(LabExecutor.leftovers)
