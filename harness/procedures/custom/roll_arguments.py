"""Derive the ``last``, ``leaver`` and ``newcomer`` of a user's ``RollNextPod`` steps from the rest of the plan."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Protocol

from harness.cluster import CENTRAL
from harness.procedures.steps import KeepPodForLast, Label, RollNextPod, Scale, SetEnv, Step
from harness.procedures.steps.base import set_origin


class Target(Protocol):
    """The old or the new node of a plan."""

    @property
    def node(self) -> str: ...

    @property
    def address(self) -> str: ...


def complete_roll_steps(steps: Sequence[Step], old: Target | None, new: Target | None) -> Sequence[Step]:
    """Return ``steps`` with the omitted arguments of each ``RollNextPod`` that the user's code created.

    Other steps have no origin and stay unchanged, so that built-in and saved plans keep their digests. If any step
    has a ``leaver`` or a ``newcomer``, the author has chosen the pod order, and nothing is derived for that node.
    """
    rolls = [step for step in steps if isinstance(step, RollNextPod)]
    if all(roll.origin is None for roll in rolls):
        return steps
    if any(roll.leaver for roll in rolls):
        old = None
    if any(roll.newcomer for roll in rolls):
        new = None
    completed = list(steps)
    for index, step in enumerate(steps):
        if not isinstance(step, RollNextPod) or step.origin is None:
            continue
        roll, earlier = step, completed[:index]
        if old is not None and _has_old_pod(roll, earlier, old):
            roll = replace(roll, last=roll.last or old.node, leaver=old.address if roll.number == roll.total else "")
        if new is not None and _starts_new_pod(roll, earlier, new):
            roll = replace(roll, newcomer=new.address)
        set_origin(roll, step.origin)
        completed[index] = roll
    return tuple(completed)


def _has_old_pod(roll: RollNextPod, earlier: Sequence[Step], old: Target) -> bool:
    """Return whether the pods of the rollout include the pod on the old node, which the new NODE_IPS excludes."""
    addresses = _find_node_ips(earlier)
    if addresses:
        return old.address not in addresses and roll.total > len(addresses)
    is_kept = any(isinstance(step, KeepPodForLast) and step.node == old.node for step in earlier)
    return is_kept or roll.last == old.node


def _starts_new_pod(roll: RollNextPod, earlier: Sequence[Step], new: Target) -> bool:
    """Return whether ``roll`` replaces the new node's pod. That pod is not Ready, so the rollout replaces it first."""
    if any(isinstance(step, RollNextPod) and step.newcomer for step in earlier):
        return False  # The node has joined in an earlier rollout.
    is_labeled = any(isinstance(step, Label) and step.node == new.node for step in earlier)
    replicas = [step.replicas for step in earlier if isinstance(step, Scale) and step.workload == CENTRAL]
    has_pod = is_labeled and replicas[-1:] == [roll.total]
    return roll.number == 1 and has_pod and new.address in _find_node_ips(earlier)


def _find_node_ips(steps: Sequence[Step]) -> tuple[str, ...]:
    """Return the last value that ``steps`` assign to NODE_IPS, or () if they do not set it."""
    for step in reversed(steps):
        if isinstance(step, SetEnv) and (step.workload, step.variable) == (CENTRAL, "NODE_IPS"):
            return step.addresses
    return ()
