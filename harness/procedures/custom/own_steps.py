"""Separate the author's own steps in a user's plan from the steps that change the members."""

from __future__ import annotations

from harness.cluster import CENTRAL, ClusterView
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import Step

_MEMBERSHIP_STEPS = (
    *(steps.AwaitInOrder, steps.AwaitNotReady, steps.AwaitPodOn, steps.AwaitVoter, steps.CheckStatus),
    *(steps.ConfirmAddresses, steps.ConfirmEnd, steps.ConfirmJoined, steps.ConfirmKicked),
    *(steps.SetMinReadySeconds, steps.PauseRollout, steps.ResumeRollout, steps.RolloutStatus, steps.RollNextPod),
    *(steps.KeepPodForLast, steps.KeepTogether, steps.Scale, steps.ScaleIn, steps.MakeRoom, steps.Label, steps.Unlabel),
    *(steps.Kick, steps.Remove, steps.ClearFiles, steps.SetEnv, steps.AwaitClients, steps.RestartOutdated),
    *(steps.CheckDirectory, steps.RemoveDirectory, steps.ListPods, steps.ShowStatus),
)
"""The steps whose work the guarded procedure does too, if they concern ovn-central or its addresses."""
_CLIENT_STEPS = (steps.SetEnv, steps.AwaitClients, steps.RestartOutdated, steps.RolloutStatus)
"""The membership steps that can also concern a client."""
RETIREMENT_STEPS = (
    *(steps.Drain, steps.DrainNode, steps.DeleteNode),
    *(steps.ForgetNode, steps.RemoveChassis, steps.StopMachine),
)
"""The steps that retire a node. They are safe for the old node once it is no longer a member."""


def is_membership_step(step: Step, view: ClusterView) -> bool:
    """Return whether the guarded procedure does the work of ``step`` too."""
    clients = lookup.find_clients(view)
    if isinstance(step, steps.MoveMonitor):
        return True
    if isinstance(step, steps.DeletePods):
        return any(client.app == step.app for client in clients)
    workloads = [CENTRAL]
    if isinstance(step, _CLIENT_STEPS):
        workloads += [client.name for client in clients]
    return (
        isinstance(step, _MEMBERSHIP_STEPS)
        and getattr(step, "workload", CENTRAL) in workloads
        and getattr(step, "variable", "NODE_IPS") in ("NODE_IPS", "OVN_DB_IPS")
        and getattr(step, "key", view.label[0]) == view.label[0]
    )


def find_end_of_change(plan: Plan, view: ClusterView) -> int:
    """Return the index after the last membership step that changes the cluster."""
    numbered = enumerate(plan.steps, 1)
    return max(
        (number for number, step in numbered if not step.read_only and is_membership_step(step, view)), default=0
    )


def find_own_steps(plan: Plan, view: ClusterView) -> dict[int, Step]:
    """Return the author's steps that must run even if the guarded procedure changes the members, by index.

    Before the end of the change, a step that can stop a member does not count, because it is only safe in its author's
    order. Neither do the pauses and backups of that order.
    """
    end = find_end_of_change(plan, view)
    return {
        index: step
        for index, step in enumerate(plan.steps)
        if isinstance(step, Step)  # A mutant wraps a step.
        and not is_membership_step(step, view)
        and (index >= end or _is_independent(step, plan))
    }


def _is_independent(step: Step, plan: Plan) -> bool:
    if isinstance(step, RETIREMENT_STEPS):
        return plan.old is not None and step.node == plan.old.node
    if isinstance(step, steps.RunCommand | steps.Cordon | steps.Label | steps.Unlabel):
        return True
    return getattr(step, "workload", getattr(step, "app", CENTRAL)) != CENTRAL


def list_commands(plan: Plan) -> list[steps.RunCommand]:
    return [step for step in plan.steps if isinstance(step, steps.RunCommand)]
