"""Mutation operators that inject one bug into a plan, as a careless change to a procedure might.

A mutation identifies its step by class and parameters instead of by number. It therefore still applies to the same
step if the plan is built again during a run, when the step numbers may differ.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import fields, replace
from typing import Any, cast, override

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.addresses import host_of
from harness.cluster.problems import HealthProblem
from harness.errors import BadInput
from harness.executor import Executor, Reply
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.steps import Step
from harness.procedures.steps.base import identify_step


class _SkippingWrapper:
    """A wrapper that makes a step skip its precondition or its wait for completion.

    It implements the mutations ``unchecked`` and ``unawaited``. A skipped precondition is also skipped if the step
    checks it again immediately before acting.
    """

    def __init__(self, step: Step, *, checks: bool, waits: bool) -> None:
        self._step = step
        self._checks_precondition = checks
        self._waits = waits

    def __getattr__(self, name: str) -> Any:
        return getattr(self._step, name)

    @property
    def plain(self) -> Step:
        """The wrapped step. Use it for display, because a skipped check is not visible in the commands."""
        return self._step

    def blocked(self, view: ClusterView) -> Any:
        return self._step.blocked(view) if self._checks_precondition else None

    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        return self._step.pending(view) if self._waits else None

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        """Run the wrapped step's action with this wrapper as ``self``.

        The action's own calls to its precondition then reach the wrapper, which can skip them.
        """
        return type(self._step).act(cast(Step, self), executor, view)


class _LeaderOnlyWrapper(_SkippingWrapper):
    """A step wrapper that trusts the leader's report about every member and ignores the other servers' responses."""

    def __init__(self, step: Step) -> None:
        super().__init__(step, checks=True, waits=True)

    @override
    def blocked(self, view: ClusterView) -> Any:
        problem = self._step.blocked(view)
        return None if problem is not None and not problem.fatal and self._do_leaders_agree(view) else problem

    @override
    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        waiting = self._step.pending(view)
        return None if waiting is not None and self._do_leaders_agree(view) else waiting

    def _do_leaders_agree(self, view: ClusterView) -> bool:
        step_database = getattr(self._step, "database", None)
        for database in DATABASES if step_database is None else (step_database,):
            leader = view.leader(database)
            if leader is None or health.leader_problems(view, database):
                return False
            if isinstance(self._step, steps.Remove) and leader[1].entry_at(self._step.address):
                return False
        return True


type OtherNode = tuple[str, str]
"""The name and address of a node that the procedure does not target."""


def _skip_precondition(step: Step, other: OtherNode) -> list[Step]:
    if type(step).blocked is Step.blocked and not step.guards:
        return [step]
    return [cast(Step, _SkippingWrapper(step, checks=False, waits=True))]


def _skip_wait(step: Step, other: OtherNode) -> list[Step]:
    if type(step).pending is Step.pending:
        return [step]
    return [cast(Step, _SkippingWrapper(step, checks=True, waits=False))]


def _swap_database(step: Step, other: OtherNode) -> list[Step]:
    database = getattr(step, "database", None)
    wrong = {Database.NB: Database.SB, Database.SB: Database.NB}.get(cast(Database, database))
    return [replace(step, database=wrong) if wrong is not None else step]  # type: ignore[call-arg]


def _swap_node(step: Step, other: OtherNode) -> list[Step]:
    known = {field.name for field in fields(step)}
    changes: dict[str, Any] = {"node": other[0]} if "node" in known else {}
    if "address" in known:
        changes["address"] = other[1]
    return [replace(step, **changes)]


def _mutate_addresses(change: Callable[[tuple[str, ...]], tuple[str, ...]]) -> Callable[[Step, OtherNode], list[Step]]:
    def changed(step: Step, other: OtherNode) -> list[Step]:
        addresses = getattr(step, "addresses", None)
        return [replace(step, addresses=change(addresses)) if addresses else step]  # type: ignore[call-arg]

    return changed


def _trust_leader_only(step: Step, other: OtherNode) -> list[Step]:
    queries_all_servers = isinstance(step, steps.AwaitInOrder | steps.AwaitPodOn | steps.Remove | steps.KeepPodForLast)
    return [cast(Step, _LeaderOnlyWrapper(step))] if queries_all_servers else [step]


def _restart_all_together(step: Step, other: OtherNode) -> list[Step]:
    """Return steps that restart all pods in one go: the entire rollout, or every pod of a DaemonSet."""
    if isinstance(step, steps.RollNextPod):
        resumed = cast(Step, _SkippingWrapper(steps.ResumeRollout(CENTRAL), checks=False, waits=True))
        return [resumed, steps.RolloutStatus("Deployment", CENTRAL)]
    return [steps.DeletePods("ovs")] if isinstance(step, steps.RestartOutdated) else [step]


_MUTATORS_BY_KIND: dict[str, Callable[[Step, OtherNode], list[Step]]] = {
    "drop": lambda step, other: [],
    "twice": lambda step, other: [step, step],
    "unchecked": _skip_precondition,
    "unawaited": _skip_wait,
    "other-database": _swap_database,
    "other-node": _swap_node,
    "leader-only": _trust_leader_only,
    "at-once": _restart_all_together,
    "reversed": _mutate_addresses(lambda addresses: addresses[::-1]),
    "one-address-less": _mutate_addresses(lambda addresses: addresses[:-1]),
}
SWAP_WITH_NEXT = "later"
"""The mutation that swaps a step with the next step."""
MUTATION_KINDS = (*_MUTATORS_BY_KIND, SWAP_WITH_NEXT)

_MUTATION_PATTERN = re.compile(r"(?P<kind>[a-z-]+) (?P<step>.+)")


def make_step_keys(plan: Plan) -> tuple[str, ...]:
    """Return a unique key for each step, such as ``Remove(nb, 172.18.0.5)``. Repeated keys get ``#2``, ``#3``, etc."""
    counts: Counter[str] = Counter()
    step_keys = []
    for step in plan.steps:
        values = (value for value in identify_step(step).values() if value not in ("", [], False))
        name, *parameters = (",".join(value) if isinstance(value, list) else str(value) for value in values)
        key = f"{name}({', '.join(parameters)})"
        counts[key] += 1
        step_keys.append(key if counts[key] == 1 else f"{key}#{counts[key]}")
    return tuple(step_keys)


def list_mutations(plan: Plan, view: ClusterView) -> Iterator[str]:
    """Yield every mutation that changes ``plan``, as a string such as ``drop Remove(nb, 172.18.0.5)``."""
    other = find_uninvolved_node(plan, view)
    for key, step in zip(make_step_keys(plan), plan.steps, strict=True):
        for kind, change in _MUTATORS_BY_KIND.items():
            if change(step, other) != [step] and not (step.read_only and kind in ("twice", "unchecked")):
                yield f"{kind} {key}"
        if step is not plan.steps[-1]:
            yield f"{SWAP_WITH_NEXT} {key}"


def find_uninvolved_node(plan: Plan, view: ClusterView) -> OtherNode:
    """Return a labeled node that the plan neither adds nor removes, for mutations that target the wrong node."""
    targets = {target.node for target in (plan.old, plan.new) if target is not None}
    other = next((node for node in view.labelled() if node.name not in targets), None)
    return (other.name, host_of(other.address)) if other is not None else ("", "")


def apply_mutation(plan: Plan, mutation: str, view: ClusterView) -> Plan:
    """Return ``plan`` with ``mutation`` applied, or unchanged if it does not contain the step.

    Raise :class:`BadInput` if ``mutation`` is not a valid mutation.
    """
    match = _MUTATION_PATTERN.fullmatch(mutation)
    if match is None or match["kind"] not in MUTATION_KINDS:
        raise BadInput(
            f"invalid mutation {mutation!r}",
            todo=f"use the form KIND STEP(...), where KIND is one of {', '.join(MUTATION_KINDS)}",
        )
    names = make_step_keys(plan)
    if match["step"] not in names:
        return plan
    index = names.index(match["step"])
    plan_steps = list(plan.steps)
    if match["kind"] == SWAP_WITH_NEXT:
        plan_steps[index : index + 2] = plan_steps[index : index + 2][::-1]
    else:
        plan_steps[index : index + 1] = _MUTATORS_BY_KIND[match["kind"]](
            plan_steps[index], find_uninvolved_node(plan, view)
        )
    return replace(plan, steps=tuple(plan_steps))


def map_step_positions(plan: Plan, mutation: str, view: ClusterView) -> tuple[range, ...]:
    """Return, for each original step, the range of zero-based indexes that it occupies after the mutation.

    The range of a dropped step is empty.
    """
    kind, _, key = mutation.partition(" ")
    names, numbers = make_step_keys(plan), [range(index, index + 1) for index in range(len(plan.steps))]
    if key not in names:
        return tuple(numbers)
    index = names.index(key)
    if kind == SWAP_WITH_NEXT:
        numbers[index : index + 2] = numbers[index : index + 2][::-1]
        return tuple(numbers)
    count = len(_MUTATORS_BY_KIND[kind](plan.steps[index], find_uninvolved_node(plan, view)))
    rest = (range(n + count - 1, n + count) for n in range(index + 1, len(plan.steps)))
    return (*numbers[:index], range(index, index + count), *rest)


def unwrap_steps(plan: Plan) -> Plan:
    """Return ``plan`` without the step wrappers, whose skipped checks and waits are only visible at run time."""
    return replace(plan, steps=tuple(step.plain if isinstance(step, _SkippingWrapper) else step for step in plan.steps))
