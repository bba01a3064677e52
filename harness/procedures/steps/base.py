"""The base class for steps. A step is one operator action, with its commands, checks and rollback.

Steps are immutable and make their decisions from a cluster view, so they can be planned, printed and tested without a
cluster. Only :meth:`Step.act`, :meth:`Step.while_waiting` and :meth:`Step.finish` access the cluster.

A step records the line of the user's code that created it, so that a failure can point to that line.
"""

import sys
from collections.abc import Callable, Mapping
from dataclasses import Field, dataclass, field, fields
from enum import Enum
from pathlib import Path
from types import FrameType
from typing import Any, ClassVar, override

from harness.cluster import ClusterView, Database, Fact, NodeFiles
from harness.cluster.addresses import host_of
from harness.cluster.forecast import Forecast, Impact
from harness.cluster.problems import HealthProblem
from harness.errors import StepFailed
from harness.executor import Executor, Reply
from harness.procedures.rules.base import Guard, Problem, find_problem
from harness.procedures.steps.arguments import normalize_arguments
from harness.procedures.steps.command_lines import StepCommand
from harness.util.durations import format_minutes
from harness.util.quoting import word

_FORWARDING_MODULES = ("dataclasses", "copy")
"""The modules that construct a step on behalf of their caller, as ``dataclasses.replace`` does."""


@dataclass(frozen=True, slots=True)
class StepOrigin:
    """The file and line that created a step. It prints as ``runbooks/ours.py:23``."""

    file: str
    line: int

    @override
    def __str__(self) -> str:
        path, directory = Path(self.file), Path.cwd()
        return f"{path.relative_to(directory) if path.is_relative_to(directory) else path}:{self.line}"


def find_origin() -> StepOrigin | None:
    """Return the line that is constructing a step, or None if it is in ovnswap. Call this from ``__post_init__``."""
    frame: FrameType | None = sys._getframe(3)  # Skip this function, __post_init__ and __init__.
    while frame is not None and frame.f_globals.get("__name__") in _FORWARDING_MODULES:
        frame = frame.f_back
    if frame is None or str(frame.f_globals.get("__name__")).partition(".")[0] == "harness":
        return None
    return StepOrigin(frame.f_code.co_filename, frame.f_lineno)


STEP_CLASSES_BY_NAME: dict[str, type[Step]] = {}
"""Step classes by their stored name, used to load saved plans."""


class PlanPhase(Enum):
    """A phase of a plan, with its title and purpose. If the old node is down, "kick" comes before "prepare"."""

    CHECK = "check", "verify every server and back up nb and sb"
    PREPARE = "prepare", "update labels, replicas and addresses"
    ROLL = "roll", "restart the pods one at a time"
    JOIN = "join", "start the new member"
    KICK = "kick", "remove the old member from nb and sb"
    RECOVER = "recover", "restore the data and start the servers"
    CLEAN_UP = "clean up", "update the clients and verify the result"

    def __init__(self, title: str, purpose: str) -> None:
        self.title, self.purpose = title, purpose


MANUAL_ACTION_TIMEOUT = 3600.0
"""The timeout, in seconds on the executor's clock, for a manual action by the operator."""


@dataclass(frozen=True, slots=True)
class ManualAction:
    """The behavior of ``ovnswap apply`` at a step that a lab performs, but that is manual on a real cluster.

    Attributes:
        awaited: The state that ends the wait for the operator, or "" if the run stops because it cannot wait.
        unverified: The part of the action that this state does not prove, or "".
    """

    awaited: str = ""
    unverified: str = ""

    def describe(self) -> str:
        if not self.awaited:
            return "ovnswap apply does not support this step, and stops there with an error."
        timeout = format_minutes(MANUAL_ACTION_TIMEOUT)
        wait = f"ovnswap apply waits up to {timeout} for you, and continues as soon as {self.awaited}."
        return f"{wait} It cannot verify that {self.unverified}." if self.unverified else wait


type ResourceAccess = tuple[frozenset[str], frozenset[str]]
"""The names of the resources that a step reads, and of those that it writes.

A resource is a part of the cluster, such as ``raft nb`` or ``pods ovn-central``. It can also be a fact that one step
verifies and later steps rely on, such as ``rollout over`` (the rollout has finished).
"""


class _ShellQuoted:
    """A proxy that returns the attributes of a step or a view quoted for a shell."""

    def __init__(self, owner: Step | ClusterView) -> None:
        self._owner = owner

    def __getattr__(self, name: str) -> str:
        return word(value if isinstance(value := getattr(self._owner, name), str) else str(value))


@dataclass(frozen=True)
class Step:
    """The base class of all steps. The dataclass fields of a subclass are the step's parameters.

    In the text templates, ``{0.field}`` is replaced with the value of the step's field.

    Attributes:
        deadline: The timeout, in seconds on the executor's clock. The runner extends it for a large database.
        safe_point: Whether the cluster can stay in the state after this step for a long time, such as a week.
        repeatable: Whether the action may be retried after a timeout, provided that the precondition still holds.
    """

    stored_as: ClassVar[tuple[str, ...]]
    """The names under which plans, journals and digests store the step: its own, and then one for each field in order.

    They must never change, even if the class or a field is renamed. A class that does not set them, such as a user's
    subclass, is stored under its Python names.
    """
    deadline: ClassVar[float] = 300.0
    safe_point: ClassVar[bool] = True
    repeatable: ClassVar[bool] = False
    read_only: ClassVar[bool] = False
    heading: ClassVar[str] = ""
    """A short title for tables and progress lines."""
    line: ClassVar[str] = ""
    """The command, if the step has only one. ``{1.namespace}`` is replaced with the cluster's namespace."""
    undone: ClassVar[str] = "nothing to undo"
    """A note for a plan without a rollback: what the step keeps, or why it cannot be undone."""
    done: ClassVar[str] = ""
    """The condition that an operator must verify before the next step."""
    loads: ClassVar[bool] = False
    """Whether a server loads or receives an entire database during the step."""
    unseen: ClassVar[bool] = False
    """Whether the step's completion cannot be detected from a cluster view."""
    phase: ClassVar[PlanPhase | None] = None
    """The fixed phase of the step, or None to derive the phase from the neighboring steps."""
    on_node: ClassVar[bool] = False
    """Whether the commands run in a shell on the target node."""
    manual: ClassVar[ManualAction | None] = None
    """The behavior on a real cluster if only a lab performs the step, or None if ovnswap performs it everywhere."""
    only_if: ClassVar[str] = ""
    """The condition under which the operator runs the commands."""
    call: ClassVar[str] = ""
    """The function in ``export/functions/``, with arguments, that implements the step in an exported script."""
    ends_itself: ClassVar[bool] = False
    """Whether the step is complete when its command exits, so that a script needs no function for it."""
    changed: ClassVar[str] = "PLAN-CHANGED"
    """The rule that ``ovnswap lint`` reports if the step was removed from an exported plan or moved within it."""
    reads: ClassVar[tuple[str, ...] | None] = None
    """The resources that the step depends on (see :data:`ResourceAccess`), as text templates.

    None means that they are unknown, so no step that changes the cluster may be swapped with this one.
    """
    writes: ClassVar[tuple[str, ...]] = ()
    """The resources that the step changes or verifies, in the same form as :attr:`reads`."""
    guards: ClassVar[tuple[Guard, ...]] = ()
    """The checks that :meth:`blocked` runs, in order. Those of the safety rules are in ``procedures/rules/``."""

    @override
    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        if not cls.__name__.startswith("_") and cls.__module__ != __name__:  # Do not register shared base classes.
            STEP_CLASSES_BY_NAME[_get_stored_name(cls)] = cls

    def __post_init__(self) -> None:
        if (origin := find_origin()) is not None:
            normalize_arguments(self)
            set_origin(self, origin)

    @property
    def origin(self) -> StepOrigin | None:
        """The line of the user's code that created the step, or None if ovnswap created it or loaded it from a file.

        It is not a field, so it does not affect equality, digests or saved plans.
        """
        return getattr(self, "_origin", None)

    @property
    def title(self) -> str:
        """The formatted :attr:`heading`. Subclasses override this if a template is not enough."""
        return self.heading.format(self)

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        """Return the exact commands that an operator would run on the cluster in ``view``."""
        return tuple(map(str, self.build_commands(view)))

    def build_commands(self, view: ClusterView) -> tuple[StepCommand, ...]:
        """Return the objects that :meth:`commands` formats.

        A subclass overrides this method instead of :meth:`commands` if one of its commands is more than a string.
        """
        if not self.line:
            raise NotImplementedError
        return (self.line.format(_ShellQuoted(self), _ShellQuoted(view)),)

    def done_when(self, view: ClusterView) -> str:
        """Return the completion condition (:attr:`done`). Subclasses may add details from ``view``."""
        return self.done.format(self)

    def called(self, now: ClusterView, *, first: bool) -> str:
        """Return the step's line in an exported script (see :attr:`call`).

        ``now`` is the view before the step, and ``first`` is true for the first step of the plan.
        """
        return self.commands(now)[0] if self.ends_itself else self.call.format(_ShellQuoted(self))

    def touches(self) -> ResourceAccess | None:
        """Return the resources that the step reads and writes, or None if they are unknown."""
        if self.reads is None:
            return None
        return frozenset(resource.format(self) for resource in self.reads), frozenset(
            resource.format(self) for resource in self.writes
        )

    def after(self, view: ClusterView) -> ClusterView:
        """Return the predicted view after the step. Only changes that affect later commands are modeled."""
        return view

    def undo(self, view: ClusterView) -> str:
        """Return the command that undoes only this step, or else :attr:`undone`.

        Whether that command is safe depends on the other steps, which ``harness/export/rollback.py`` decides.
        """
        return self.undone.format(self)

    def satisfied(self, view: ClusterView) -> bool:
        """Return whether the step has no work left. This lets an interrupted run resume from the cluster's state."""
        return False

    def idle(self, view: ClusterView, files: Callable[[str], NodeFiles]) -> bool:
        """Return whether the step would change nothing.

        The function ``files`` returns a node's database files, which the view does not contain.
        """
        return self.read_only or self.satisfied(view)

    def blocked(self, view: ClusterView) -> Problem | None:
        """Check the precondition. Return the problem that blocks the step, or None if the step may run."""
        return find_problem(self.guards, self, view)

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        """Perform the action, and return the command's reply if there is one."""
        return None

    def accepted(self, reply: Reply, todo: str, why: str = "") -> Reply:
        """Return ``reply`` if the command succeeded. Otherwise, raise :class:`StepFailed` with the fix ``todo``."""
        if not reply.ok:
            raise StepFailed(f"{self.title}: {reply.text}", why=why, todo=todo)
        return reply

    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        """Return None if the step is complete, or else a description of what it is waiting for."""
        return None

    def while_waiting(self, executor: Executor, view: ClusterView) -> None:
        """Perform any action that is needed while the step is waiting.

        The runner calls this each time that it checks for completion, so an action that had no effect is tried again.
        An exception ends the wait.
        """

    def finish(self, executor: Executor, view: ClusterView) -> None:
        """Perform any action that must wait until the step is complete. ``view`` is the view that showed this."""

    def impact(self, forecast: Forecast) -> Impact:
        """Return the forecast quorum state during and after the step."""
        return Impact(forecast, forecast)

    def as_dict(self) -> dict[str, Any]:
        """Return the step as JSON-compatible data. :func:`from_dict` is the inverse."""
        data: dict[str, Any] = {"step": _get_stored_name(type(self))}
        for key, parameter in _get_stored_fields(type(self)).items():
            value = getattr(self, parameter.name)
            if not parameter.metadata or value != parameter.metadata["omitted"]:
                data[key] = _to_json_value(value)
        return data


class Goal(Step):
    """A step that is skipped if its completion condition already holds."""

    @override
    def satisfied(self, view: ClusterView) -> bool:
        return self.pending(view) is None


class Removal(Step):
    """A step that removes the server at ``address`` from ``database``."""

    database: Database
    address: str
    phase = PlanPhase.KICK

    @override
    def impact(self, forecast: Forecast) -> Impact:
        after = forecast.with_member_removed(self.database, host_of(self.address))
        return Impact(after, after)


def set_origin(step: Step, origin: StepOrigin | None) -> None:
    """Record the line that created ``step``, or the step that it is a copy of."""
    object.__setattr__(step, "_origin", origin)


def require_database_directory(step: Step, view: ClusterView) -> None:
    """Raise :class:`StepFailed` if the user's code gave ``step`` a directory that does not hold the databases.

    An executor only accesses the database directory, so the step would not do what its command shows. Saved plans are
    exempt, because they contain the default directory if their input did not show the real one.
    """
    directory = getattr(step, "directory", view.directory)
    if step.origin is not None and view.knows(Fact.DIRECTORY) and Path(directory) != Path(view.directory):
        seen = f"{step.title}: the directory is {directory}, but the databases are in {view.directory}"
        raise StepFailed(seen, why="the command would not reach the database files", todo="use view.directory")


def require_node_arguments(step: Step, view: ClusterView) -> None:
    """Raise :class:`StepFailed` if the user's code gave ``step`` an address or directory that its node does not have.

    Call this in an action that passes only the node's name to the executor, although the commands use these arguments.
    """
    require_database_directory(step, view)
    node, address = view.node(getattr(step, "node", "")), getattr(step, "address", None)
    if step.origin is not None and node is not None and address is not None and host_of(address) != node.address:
        seen = f"{step.title}: the address is {address}, but {node.name} has {node.address}"
        raise StepFailed(seen, why="the step would check one host and change another", todo="use the node's address")


def optional_field(default: Any, *, omitted: Any = None) -> Any:
    """Declare a field that the saved data omits while it has the value ``omitted``, or else its ``default``.

    The data must not depend on later defaults, so pass the previous default as ``omitted`` when you change one.
    """
    return field(default=default, metadata={"omitted": default if omitted is None else omitted})


def identify_step(step: Step) -> dict[str, Any]:
    """Return the data that identifies ``step`` in a digest, an approval or the name of a mutation.

    It omits ``SetEnv.all_containers``, which a migration can set, so that loading a plan never changes its digest.
    """
    return {name: value for name, value in step.as_dict().items() if name != "all_containers"}


def _get_stored_name(cls: type[Step]) -> str:
    return cls.stored_as[0] if "stored_as" in vars(cls) else cls.__name__


def _get_stored_fields(cls: type[Step]) -> dict[str, Field[Any]]:
    """Return the fields of ``cls`` by their stored keys."""
    if "stored_as" in vars(cls):
        return dict(zip(cls.stored_as[1:], fields(cls), strict=True))
    return {parameter.name: parameter for parameter in fields(cls)}


def _to_json_value(value: Any) -> Any:
    if isinstance(value, Database):
        return value.value
    return [_to_json_value(item) for item in value] if isinstance(value, tuple) else value


def from_dict(data: Mapping[str, Any]) -> Step:
    """Create a step from the output of :meth:`Step.as_dict`.

    Raise ValueError if the step is unknown, or if a parameter is missing or unexpected.
    """
    name = data.get("step")
    if not isinstance(name, str) or name not in STEP_CLASSES_BY_NAME:
        raise ValueError(f"unknown step {name!r}")
    cls = STEP_CLASSES_BY_NAME[name]
    known = _get_stored_fields(cls)
    required = {key for key, parameter in known.items() if not parameter.metadata}
    arguments = {key: value for key, value in data.items() if key != "step"}
    if not required <= set(arguments) <= set(known):
        raise ValueError(f"step {name} has the fields {sorted(arguments)}, but expects {sorted(known)}")
    arguments = {key: known[key].metadata["omitted"] for key in known.keys() - required} | arguments
    if "database" in arguments:
        arguments["database"] = Database(arguments["database"])
    return cls(
        **{known[key].name: tuple(value) if isinstance(value, list) else value for key, value in arguments.items()}
    )
