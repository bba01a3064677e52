"""What a step is: one operator action with its kubectl line, precondition, action, "done when" and undo.

A step is frozen data. Everything it decides is decided from a view, so it can be planned, printed and tested without a
cluster; only :meth:`Step.act` touches one.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields
from enum import Enum
from typing import Any, ClassVar

from harness.cluster import ClusterView, Database, NodeFiles
from harness.cluster.addresses import host_of
from harness.cluster.forecast import Forecast, Impact
from harness.errors import StepFailed
from harness.executor import Executor, Reply
from harness.util.quoting import word

REGISTRY: dict[str, type[Step]] = {}
"""Step classes by name, so that a saved plan can be read back."""


@dataclass(frozen=True, slots=True)
class Problem:
    """Why a step must not be taken now: what was seen, why it matters, what to do. ``fatal``: waiting can't help."""

    seen: str
    why: str = ""
    todo: str = ""
    fatal: bool = False


class Phase(Enum):
    """A phase and what is done in it. If the node that leaves is dead, "kick" comes before "prepare"."""

    CHECK = "check", "look at every server, and back up"
    PREPARE = "prepare", "labels, replicas and addresses"
    ROLL = "roll", "restart one pod after the other"
    KICK = "kick", "take the old server out of both databases"
    RECOVER = "recover", "put back what is lost; servers start from it"
    CLEAN_UP = "clean up", "tell the clients, look again"

    def __init__(self, title: str, purpose: str) -> None:
        self.title, self.purpose = title, purpose


Touched = tuple[frozenset[str], frozenset[str]]
"""What a step reads, and what it writes: parts of the cluster, and what was seen and is relied on later."""


class _Quoted:
    """The fields of a step, or of a view, as words of a shell."""

    def __init__(self, owner: Step | ClusterView) -> None:
        self._owner = owner

    def __getattr__(self, name: str) -> str:
        return word(value if isinstance(value := getattr(self._owner, name), str) else str(value))


@dataclass(frozen=True)
class Step:
    """Base of all steps; parameters are the fields of the subclass.

    ``deadline`` is in cluster seconds. ``safe_point``: the cluster can be left like this for a week. ``repeatable``:
    after a timeout the action may be sent again, if the precondition still holds.

    Texts with ``{0.field}`` get the step's own fields.
    """

    deadline: ClassVar[float] = 300.0
    safe_point: ClassVar[bool] = True
    repeatable: ClassVar[bool] = False
    read_only: ClassVar[bool] = False
    heading: ClassVar[str] = ""
    """A few words for a table or a progress line."""
    line: ClassVar[str] = ""
    """What is typed, if that is one line; ``{1.namespace}`` is the cluster's."""
    undone: ClassVar[str] = "nothing to undo"
    """How to take it back, or why that can't be done."""
    done: ClassVar[str] = ""
    """What a person has to see before the next step."""
    loads: ClassVar[bool] = False
    """Whether a server reads a whole database meanwhile, or gets it from another: a big one takes longer than
    ``deadline``."""
    unseen: ClassVar[bool] = False
    """Whether no look at the cluster tells that it is done."""
    phase: ClassVar[Phase | None] = None
    """The phase that it belongs to wherever it stands; None: that of its neighbours."""
    on_node: ClassVar[bool] = False
    """Whether its commands are typed on the node that it is about."""
    only_if: ClassVar[str] = ""
    """The condition on which its commands are typed."""
    call: ClassVar[str] = ""
    """The function in ``report/plan_functions.sh`` that does it in a plan's script, with its arguments."""
    ends_itself: ClassVar[bool] = False
    """Whether it is done when its command ends, so that a script needs no function for it."""
    changed: ClassVar[str] = "PLAN-CHANGED"
    """The rule of ``ovnswap lint`` for an exported plan in which it is missing or moved."""
    reads: ClassVar[tuple[str, ...] | None] = None
    """Parts of the cluster that the step depends on. None: not known, so the step keeps its place."""
    writes: ClassVar[tuple[str, ...]] = ()

    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        if not cls.__name__.startswith("_") and cls.__module__ != __name__:  # these are what steps have in common
            REGISTRY[cls.__name__] = cls

    @property
    def title(self) -> str:
        """:attr:`heading`, or what depends on more than the fields."""
        return self.heading.format(self)

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        """The exact lines an operator would type, for the cluster as seen in ``view``."""
        if not self.line:
            raise NotImplementedError
        return (self.line.format(_Quoted(self), _Quoted(view)),)

    def done_when(self, view: ClusterView) -> str:
        """:attr:`done`, with what is known of the cluster."""
        return self.done.format(self)

    def called(self, now: ClusterView, *, first: bool) -> str:
        """:attr:`call` in the cluster as it is ``now``; ``first``: it begins the plan."""
        return self.commands(now)[0] if self.ends_itself else self.call.format(_Quoted(self))

    def touches(self) -> Touched | None:
        """What it reads and writes; None if that is not known."""
        if self.reads is None:
            return None
        return frozenset(one.format(self) for one in self.reads), frozenset(one.format(self) for one in self.writes)

    def after(self, view: ClusterView) -> ClusterView:
        """The cluster as the step leaves it, as far as the next steps' commands depend on it."""
        return view

    def undo(self, view: ClusterView) -> str:
        """How to take the step back, or why that can't be done."""
        return self.undone.format(self)

    def satisfied(self, view: ClusterView) -> bool:
        """Whether there is nothing (left) to do. This makes an interrupted run go on from the state of the cluster."""
        return False

    def idle(self, view: ClusterView, files: Callable[[str], NodeFiles]) -> bool:
        """Whether it would change nothing. ``files`` returns the files on a node, which no view has."""
        return self.read_only or self.satisfied(view)

    def blocked(self, view: ClusterView) -> Problem | None:
        """The precondition: why the step may not be taken now."""
        return None

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        """Do it; returns what the command answered, if it answered."""
        return None

    def accepted(self, reply: Reply, todo: str, why: str = "") -> Reply:
        """``reply`` to what :meth:`act` has asked for. Raises :class:`StepFailed` if it was refused."""
        if not reply.ok:
            raise StepFailed(f"{self.title}: {reply.text}", why=why, todo=todo)
        return reply

    def pending(self, view: ClusterView) -> str | None:
        """The "done when": None if the step is done, else what is still awaited."""
        return None

    def tend(self, executor: Executor, view: ClusterView) -> None:
        """Called at each look while something is still awaited, for steps that must act meanwhile. If it fails, the
        step goes on."""

    def impact(self, forecast: Forecast) -> Impact:
        """What the step does to quorum."""
        return Impact(forecast, forecast)

    def as_dict(self) -> dict[str, Any]:
        """The step as plain data; :func:`from_dict` reads it back."""
        given = ((one, getattr(self, one.name)) for one in fields(self))
        values = {one.name: _plain(value) for one, value in given if not one.metadata or value != one.default}
        return {"step": type(self).__name__, **values}


class Goal(Step):
    """A step that is skipped where its "done when" holds already."""

    def satisfied(self, view: ClusterView) -> bool:
        return self.pending(view) is None


class Removal(Step):
    """A step that takes the server at ``address`` out of ``database``."""

    database: Database
    address: str
    phase = Phase.KICK

    def impact(self, forecast: Forecast) -> Impact:
        after = forecast.removed(self.database, host_of(self.address))
        return Impact(after, after)


def later(default: Any) -> Any:
    """A field that steps did not have when plans were first saved. While it has its ``default`` it is left out of the
    saved data, so that old plans can be read and keep their digests."""
    return field(default=default, metadata={"later": True})


def _plain(value: Any) -> Any:
    if isinstance(value, Database):
        return value.value
    return [_plain(item) for item in value] if isinstance(value, tuple) else value


def from_dict(data: Mapping[str, Any]) -> Step:
    """Read a step back from :meth:`Step.as_dict`.

    Raises ValueError for an unknown step or parameters that do not fit.
    """
    name = data.get("step")
    if not isinstance(name, str) or name not in REGISTRY:
        raise ValueError(f"unknown step {name!r}")
    cls = REGISTRY[name]
    known = {field.name for field in fields(cls)}
    needed = {field.name for field in fields(cls) if not field.metadata}
    given = {key: value for key, value in data.items() if key != "step"}
    if not needed <= set(given) <= known:
        raise ValueError(f"step {name} takes {sorted(known)}, not {sorted(given)}")
    if "database" in given:
        given["database"] = Database(given["database"])
    return cls(**{key: tuple(value) if isinstance(value, list) else value for key, value in given.items()})
