"""The base class for executor wrappers that observe a run or inject faults into it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

from harness.cluster.faults import FaultKind
from harness.executor import Capability, Executor, LabExecutor, NodeCommands, Reply, Timing, previous_log

P = ParamSpec("P")
T = TypeVar("T")


class Action(Generic[T]):
    """A call to a mutating executor ``method``, represented as a value that wrappers can inspect.

    ``what`` is the method name, and ``arguments`` are its arguments. :meth:`on` makes the call.
    """

    __slots__ = ("_options", "_ordered", "arguments", "what")

    def __init__(self, method: Callable[Concatenate[Any, P], T], *ordered: P.args, **options: P.kwargs) -> None:
        self.what = method.__name__
        self._ordered = ordered
        self._options = options
        self.arguments: tuple[object, ...] = (*ordered, *options.values())

    def on(self, executor: Executor) -> T:
        """Call the method on ``executor`` and return its result."""
        answer: T = getattr(executor, self.what)(*self._ordered, **self._options)
        return answer

    def __str__(self) -> str:
        return f"{self.what}{self.arguments}"


def _changes(method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[ExecutorWrapper, P], T]:
    """Create a wrapper method that routes the call through :meth:`ExecutorWrapper.perform`."""

    def perform(wrapper: ExecutorWrapper, /, *ordered: P.args, **options: P.kwargs) -> T:
        return wrapper.perform(Action(method, *ordered, **options))

    return perform


def _passes(method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[ExecutorWrapper, P], T]:
    """Create a wrapper method that delegates directly to the inner executor."""

    def ask(wrapper: ExecutorWrapper, /, *ordered: P.args, **options: P.kwargs) -> T:
        answer: T = getattr(wrapper.inner, method.__name__)(*ordered, **options)
        return answer

    return ask


class ExecutorWrapper:
    """An executor that delegates to ``inner`` and routes every mutation through :meth:`perform`.

    A new kind of mutation is not available through a wrapper until it has a method here that creates an
    :class:`Action`.
    """

    def __init__(self, inner: LabExecutor) -> None:
        self.inner = inner

    def perform(self, action: Action[T]) -> T:
        """Apply a mutation to the inner executor. Subclasses override this to intercept mutations."""
        return action.on(self.inner)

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

    identity = _passes(Executor.identity)
    now = _passes(Executor.now)
    view = _passes(Executor.view)
    status = _passes(Executor.status)
    status_text = _passes(Executor.status_text)
    configuration = _passes(Executor.configuration)
    files = _passes(Executor.files)
    rollout_status = _passes(Executor.rollout_status)
    backup = _passes(Executor.backup)

    def previous_log(self, pod: str, lines: int) -> Reply:
        return previous_log(self.inner, pod, lines)

    # -- act ----------------------------------------------------------------------------------------------------

    kick = _changes(Executor.kick)
    move_leadership = _changes(Executor.move_leadership)
    label_node = _changes(Executor.label_node)
    annotate_pod = _changes(Executor.annotate_pod)
    scale = _changes(Executor.scale)
    set_env = _changes(Executor.set_env)
    patch_rollout = _changes(Executor.patch_rollout)
    pause = _changes(Executor.pause)
    resume = _changes(Executor.resume)
    delete_pod = _changes(Executor.delete_pod)
    delete_pods = _changes(Executor.delete_pods)
    remove_directory = _changes(Executor.remove_directory)
    set_aside = _changes(Executor.set_aside)
    found_cluster = _changes(Executor.found_cluster)
    restore = _changes(Executor.restore)
    reset_agents = _changes(Executor.reset_agents)
    remove_chassis = _changes(Executor.remove_chassis)
    cordon = _changes(NodeCommands.cordon)
    delete_node = _changes(NodeCommands.delete_node)
    stop_machine = _changes(NodeCommands.stop_machine)
    convert_file = _changes(NodeCommands.convert_file)
    use_converted = _changes(NodeCommands.use_converted)
    restart_rollout = _changes(NodeCommands.restart_rollout)

    # -- time ---------------------------------------------------------------------------------------------------

    wait = _passes(Executor.wait)
    sleep = _passes(Executor.sleep)
    close = _passes(Executor.close)

    # -- lab only -----------------------------------------------------------------------------------------------

    @property
    def faults(self) -> frozenset[FaultKind]:
        return self.inner.faults

    inject = _passes(LabExecutor.inject)
    arm = _passes(LabExecutor.arm)
    felt = _passes(LabExecutor.felt)
    fired = _passes(LabExecutor.fired)
    client = _passes(LabExecutor.client)
    raft_events = _passes(LabExecutor.raft_events)
    overhear = _passes(LabExecutor.overhear)
    at_next_election = _passes(LabExecutor.at_next_election)
    check_files = _passes(LabExecutor.check_files)
    rows = _passes(LabExecutor.rows)
