"""Add a restart of kube-ovn-controller to a plan, for the releases in which it fails after a leader change."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from harness.cluster import ClusterView
from harness.cluster.addresses import split_list
from harness.cluster.names import CONTROLLER
from harness.cluster.running_releases import find_failing_controller_release
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.steps import Step

_CLIENT_STEPS = (steps.RestartOutdated, steps.MoveMonitor, steps.ScaleMonitor, steps.ResetAgents, steps.RestartWriter)
"""The steps that change only clients, and therefore cannot cause an election."""


def add_controller_restart(view: ClusterView, plan: Plan) -> Plan:
    """Return ``plan`` with a restart of kube-ovn-controller after the last step that can change a leader.

    Return ``plan`` unchanged if the release is not affected, or if a later step already restarts the controller.
    """
    controller = view.workload(CONTROLLER)
    if controller is None or not controller.replicas or not find_failing_controller_release(view):
        return plan
    if not _needs_restart(plan.steps, split_list(controller.env.get("OVN_DB_IPS", ""))):
        return plan
    position = len(plan.steps) - isinstance(plan.steps[-1], steps.ConfirmEnd)
    # A DaemonSet can roll for hours, and new pods need the controller in the meantime.
    while _is_daemonset_update(plan.steps[position - 1]):
        position -= 1
    restart = (steps.RestartWriter(controller.app), steps.AwaitClients(CONTROLLER))
    return replace(plan, steps=(*plan.steps[:position], *restart, *plan.steps[position:]))


def _is_daemonset_update(step: Step) -> bool:
    """Return whether ``step`` sets the addresses of a DaemonSet or waits for its pods."""
    return isinstance(step, steps.RestartOutdated) or (isinstance(step, steps.SetEnv) and step.kind == "DaemonSet")


def _needs_restart(plan_steps: Sequence[Step], addresses: tuple[str, ...]) -> bool:
    """Check whether a leader can change after the controller's last restart. ``addresses`` is its OVN_DB_IPS."""
    needs_restart = False
    for step in plan_steps:
        if isinstance(step, steps.SetEnv) and step.variable == "OVN_DB_IPS":
            if step.workload == CONTROLLER and set(step.addresses) != set(addresses):
                addresses, needs_restart = step.addresses, False
        elif step == steps.RestartWriter(CONTROLLER):
            needs_restart = False
        elif not step.read_only and not isinstance(step, _CLIENT_STEPS):
            needs_restart = True
    return needs_restart
