"""The types with which a rule is declared, and with which a step lists its guards.

Protocols declare the fields of the steps that the guards read, because a rule cannot import the step classes, which
import the rules.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Any, Protocol

from harness.cluster import ClusterView, Database, Node, Pod
from harness.cluster.problems import HealthProblem, Symptom, find_unlabeled_member
from harness.errors import OvnswapError

WITHHELD_BY_GUIDE = "Withholds the commands until the rule holds."


@dataclass(frozen=True, slots=True)
class Problem:
    """The reason why a step must not run now.

    ``seen`` is the problem, ``why`` is its cause or consequence, and ``todo`` is the fix. ``fatal`` means that waiting
    will not help. ``rule`` is the ID of the safety rule that found the problem, if any. ``symptom`` identifies a
    problem of the servers or of their labels.
    """

    seen: str
    why: str = ""
    todo: str = ""
    fatal: bool = False
    rule: str = field(default="", compare=False, kw_only=True)
    symptom: Symptom | None = field(default=None, compare=False, kw_only=True)

    @classmethod
    def from_health(cls, problem: HealthProblem, why: str) -> Problem:
        return cls(problem.text, why, symptom=problem.symptom)

    @property
    def message(self) -> str:
        """The problem, preceded by the ID of its rule."""
        if not self.rule:
            return self.seen
        return f"{self.rule}: {self.seen}"

    def to_error(self, error_type: type[OvnswapError], todo: str = "") -> OvnswapError:
        """Return the error that stops a run because of this problem. ``todo`` replaces the problem's own fix."""
        member = find_unlabeled_member(self.symptom)
        return error_type(self.message, why=self.why, todo=todo or self.todo, unlabeled_member=member)


@dataclass(frozen=True, slots=True)
class NotEnforced:
    """The reason why a route cannot enforce a rule, and what the operator should do instead."""

    reason: str


@dataclass(frozen=True, slots=True)
class Guard:
    """A check in ``Step.guards``, together with the rules that it enforces.

    ``check`` receives the step and the view, and returns the problem that blocks the step, or None. Inside
    :func:`for_each`, it also receives a pod or a node. A check that is specific to one step has no rules.
    """

    check: Callable[..., Problem | None]
    rules: tuple[Precondition, ...] = ()


@dataclass(frozen=True, slots=True)
class Precondition:
    """A safety rule that is checked before a step acts.

    Attributes:
        id: The stable name of the rule, which blocked runs and exports print.
        statement: The rule, as one sentence.
        apply: How the runner enforces the rule. The next three fields describe the other routes.
        script_functions: The functions that enforce the rule in ``plan.sh``. Unless several rules share one, it is in
            the ``.sh`` file beside the rule's module.
    """

    id: str
    statement: str
    apply: str | NotEnforced
    guide: str | NotEnforced
    script: str | NotEnforced
    commands: str | NotEnforced
    script_functions: tuple[str, ...]

    def guard(self, check: Callable[..., Problem | None]) -> Guard:
        """Turn the function ``check`` into a guard whose problems name this rule. Use it as a decorator."""

        def check_and_name(*arguments: Any) -> Problem | None:
            problem = check(*arguments)
            if problem is None:
                return None
            return replace(problem, rule=self.id)

        return Guard(check_and_name, (self,))


def find_problem(guards: Iterable[Guard], *arguments: Any) -> Problem | None:
    """Run ``guards`` in order, and return the first problem."""
    for guard in guards:
        problem = guard.check(*arguments)
        if problem is not None:
            return problem
    return None


def for_each(select: Callable[[Any, ClusterView], Iterable[Pod | Node]], *guards: Guard) -> Guard:
    """Return a guard that runs ``guards`` for each pod or node that ``select(step, view)`` returns."""

    def check_all(step: Any, view: ClusterView) -> Problem | None:
        for item in select(step, view):
            problem = find_problem(guards, step, view, item)
            if problem is not None:
                return problem
        return None

    return Guard(check_all, tuple(rule for guard in guards for rule in guard.rules))


def only_if(applies: Callable[..., bool], *guards: Guard) -> Guard:
    """Return a guard that runs ``guards`` only if ``applies``, which receives the same arguments, returns true."""

    def check_if_applicable(*arguments: Any) -> Problem | None:
        if not applies(*arguments):
            return None
        return find_problem(guards, *arguments)

    return Guard(check_if_applicable, tuple(rule for guard in guards for rule in guard.rules))


class NodeStep(Protocol):
    """A step that acts on one node."""

    node: str
    address: str


class ServerStep(Protocol):
    """A step that acts on the server of one database."""

    database: Database
    address: str


class RollStep(Protocol):
    """The fields of ``RollNextPod``, which documents them."""

    number: int
    total: int
    last: str
    newcomer: str
    leaver: str
    accept_stall: bool


class DepartureStep(Protocol):
    """A step that knows the address of the old node."""

    leaver: str


class ScaleStep(Protocol):
    """A step that sets the replica count of a Deployment."""

    workload: str
    replicas: int
