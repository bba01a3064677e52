"""Building blocks for a user's procedure: the phases of the guarded plan, between which the user adds steps.

The safe order of restarts, joins and kicks depends on the cluster's size, release and state. A block therefore has no
fixed steps. It is the part of the guarded plan that ends when the block's result is reached, so a procedure of blocks
gets the same order search and preflight checks, and can be planned again from any state of the change.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import override

from harness.cluster import DATABASES, ClusterView, health
from harness.procedures import guarded, steps
from harness.procedures.custom.command_effects import check_commands
from harness.procedures.custom.own_steps import RETIREMENT_STEPS, is_independent, is_membership_step
from harness.procedures.membership import PlanOptions
from harness.procedures.plan import Plan, Target
from harness.procedures.steps import Step
from harness.procedures.steps.arguments import InvalidStepArgument

__all__ = ["MemberChange"]


class Phase(Enum):
    """The phases of a change, in their order. Each value is the name of a method of :class:`MemberChange`."""

    START = "start"
    JOIN = "join_member"
    REMOVE = "remove_member"
    RESTART = "restart_central"
    CLIENTS = "update_clients"
    FINISH = "finish"

    @override
    def __str__(self) -> str:
        return f"{self.value}()"


@dataclass(frozen=True, slots=True)
class Block:
    """One phase of ``change``, as an argument for :meth:`MemberChange.plan`."""

    phase: Phase
    change: MemberChange = field(repr=False)


class MemberChange:
    """The building blocks of a change that removes the node ``old``, adds the node ``new``, or does both.

    Pass every block to :meth:`plan`, in the order of the methods below, with your own steps between them. A block has
    no steps if its result has already been reached, as in a resumed run.
    """

    def __init__(
        self, view: ClusterView, *, old: str | None = None, new: str | None = None, options: PlanOptions | None = None
    ) -> None:
        _check_node_name("old", old)
        _check_node_name("new", new)
        options = options or PlanOptions()
        if old is not None and new is not None:
            self._guarded = guarded.replace(view, old, new, options)
        elif old is not None:
            self._guarded = guarded.remove(view, old, options)
        elif new is not None:
            self._guarded = guarded.add(view, new, options)
        else:
            raise InvalidStepArgument("MemberChange: no node to change", "pass old=NODE, new=NODE or both")
        self._view = view
        self._phases = _split_into_phases(self._guarded, view)

    def start(self) -> Block:
        """Wait until the members are healthy, and back up both databases."""
        return Block(Phase.START, self)

    def join_member(self) -> Block:
        """Make the new node a caught-up voter in both databases, with the restarts that must precede that.

        If the old node is down, this block may have to kick it first.
        """
        return Block(Phase.JOIN, self)

    def remove_member(self) -> Block:
        """Kick the old node from both databases and unlabel it, with the restarts that must precede that."""
        return Block(Phase.REMOVE, self)

    def restart_central(self) -> Block:
        """Restart each pod that lacks the final NODE_IPS, one at a time. Then clear the old node's files."""
        return Block(Phase.RESTART, self)

    def update_clients(self) -> Block:
        """Give every client the final OVN_DB_IPS, and wait for its pods."""
        return Block(Phase.CLIENTS, self)

    def finish(self) -> Block:
        """Confirm the members, addresses, replicas and labels, and move kube-ovn-monitor off the old node."""
        return Block(Phase.FINISH, self)

    def plan(self, *parts: Block | Step) -> Plan:
        """Return the plan that runs ``parts`` in order, with the preflight checks of the guarded procedure.

        Raise ValueError if a block is missing, repeated or out of order, or if a step would interfere with the blocks.
        """
        for number, part in enumerate(parts, 1):
            self._check_argument(number, part)
        self._check_order([part.phase for part in parts if isinstance(part, Block)])

        plan_steps: list[Step] = []
        added: dict[int, Phase | None] = {}  # The phase that precedes each of the user's steps, by the step's index.
        previous = None
        for part in parts:
            if isinstance(part, Block):
                plan_steps += self._phases[part.phase]
                previous = part.phase
            else:
                added[len(plan_steps)] = previous
                plan_steps.append(part)
        plan = replace(self._guarded, steps=tuple(plan_steps))
        _check_added_steps(plan, self._view, added)
        plan = replace(plan, checks=(*plan.checks, *check_commands(plan, self._view)))

        kicks_early = any(isinstance(step, steps.Remove) for step in self._phases.get(Phase.JOIN, ()))
        if kicks_early and Phase.JOIN in added.values():
            note = f"{plan.target.node} is kicked during {Phase.JOIN}, so the steps after that block cannot prevent it"
            plan = replace(plan, notes=(*plan.notes, note))
        return plan

    def _check_argument(self, number: int, part: object) -> None:
        if isinstance(part, Block) and part.change is not self:
            seen = f"{part.phase} belongs to another MemberChange"
            raise InvalidStepArgument(seen, "create one MemberChange; for a replacement, pass both old= and new=")
        if isinstance(part, Block | Step):
            return
        if callable(part):
            todo = f"call it: {getattr(part, '__name__', 'NAME')}(...)"
        else:
            todo = "pass each block or step as its own argument, or unpack a list with *"
        seen = f"argument {number} of plan() is a {type(part).__name__}, not a block or a step"
        raise InvalidStepArgument(seen, todo)

    def _check_order(self, phases: list[Phase]) -> None:
        expected = list(self._phases)
        if phases == expected:
            return
        if unused := [phase for phase in phases if phase not in expected]:
            argument = "new" if unused[0] is Phase.JOIN else "old"
            seen = f"{unused[0]} needs a node, but MemberChange has no {argument}="
        elif missing := [phase for phase in expected if phase not in phases]:
            seen = f"the block {missing[0]} is missing"
        elif repeated := [phase for phase in expected if phases.count(phase) > 1]:
            seen = f"the block {repeated[0]} is repeated"
        else:
            early, due = next(pair for pair in zip(phases, expected, strict=True) if pair[0] is not pair[1])
            seen = f"the block {early} cannot precede {due}"
        raise InvalidStepArgument(seen, f"use each block once, in this order: {', '.join(map(str, expected))}")


def _check_node_name(argument: str, node: object) -> None:
    if not isinstance(node, str | None):
        seen = f"MemberChange: invalid {argument}: expected a node name, got {type(node).__name__}"
        raise InvalidStepArgument(seen, "pass the name that your function receives")


def _check_added_steps(plan: Plan, view: ClusterView, added: dict[int, Phase | None]) -> None:
    """Reject a step that changes or waits for ovn-central, because the order search has not taken it into account."""
    for index, previous in added.items():
        step = plan.steps[index]
        name = type(step).__name__
        if isinstance(step, RETIREMENT_STEPS):
            if plan.old is None or step.node != plan.old.node:
                seen = f"{name} would take {step.node} out of service, which is not the old node"
                raise InvalidStepArgument(seen, "name the node that the change removes, or delete the step")
            # The blocks need the old node until they have cleared its files and moved kube-ovn-monitor.
            if previous is not Phase.FINISH:
                raise InvalidStepArgument(f"{name} cannot precede {Phase.FINISH}", "move it to the end of the plan")
        elif isinstance(step, steps.Backup | steps.Sleep):
            continue
        elif is_membership_step(step, view) or not is_independent(step, plan):
            seen = f"{name} cannot be combined with blocks, which make every change and check of ovn-central themselves"
            raise InvalidStepArgument(seen, "delete the step; to run your own program, use RunCommand")


def _split_into_phases(plan: Plan, view: ClusterView) -> dict[Phase, tuple[Step, ...]]:
    """Return the steps of each phase that the guarded ``plan`` has. Together, they are the plan's steps in order."""
    ends = {Phase.START: _find_end(plan.steps, lambda step: isinstance(step, steps.Backup))}
    end_of_rollout = _find_end(plan.steps, lambda step: isinstance(step, steps.AwaitInOrder | steps.ClearFiles))
    if plan.new is not None:
        ends[Phase.JOIN] = _find_end_of_join(plan.steps, view, plan.new, end_of_rollout=end_of_rollout)
    if plan.old is not None:
        ends[Phase.REMOVE] = _find_end_of_removal(plan.steps, plan.old)
    ends[Phase.RESTART] = end_of_rollout
    ends[Phase.CLIENTS] = _find_end(plan.steps, lambda step: isinstance(step, steps.ConfirmEnd)) - 1
    ends[Phase.FINISH] = len(plan.steps)

    phases, start = {}, 0
    for phase, end in ends.items():
        # A phase is empty if an earlier phase or an earlier run has reached its result.
        phases[phase] = plan.steps[start:end]
        start = max(start, end)
    return phases


def _find_end(plan_steps: Sequence[Step], matches: Callable[[Step], bool]) -> int:
    """Return the index after the last step that ``matches``, or 0 if there is none."""
    return max((number for number, step in enumerate(plan_steps, 1) if matches(step)), default=0)


def _find_end_of_join(plan_steps: Sequence[Step], view: ClusterView, new: Target, *, end_of_rollout: int) -> int:
    def awaits_join(step: Step) -> bool:
        if isinstance(step, steps.RollNextPod):
            return step.newcomer == new.address
        return isinstance(step, steps.AwaitVoter) and step.address == new.address

    end = _find_end(plan_steps, awaits_join)
    if end or all(health.is_voter(view, database, new.address) for database in DATABASES):
        return end
    # An interrupted run has started the node, and only the last health check confirms that it has joined.
    return end_of_rollout


def _find_end_of_removal(plan_steps: Sequence[Step], old: Target) -> int:
    def removes_node(step: Step) -> bool:
        if isinstance(step, steps.Unlabel | steps.AwaitNotReady):
            return step.node == old.node
        return isinstance(step, steps.Remove) and step.address == old.address

    end = _find_end(plan_steps, removes_node)
    # The scale-down deletes the kicked node's pod, which would keep restarting during the user's steps.
    return end + 1 if end and isinstance(plan_steps[end], steps.ScaleIn) else end
