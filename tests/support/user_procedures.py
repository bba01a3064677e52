"""Python procedures with defects that the checks before a run must find. Each is an edited guarded plan."""

from collections.abc import Iterable
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView, Database
from harness.cluster.preflight import OK, WARN, Check
from harness.procedures import guarded, steps
from harness.procedures.plan import Plan

MODULE = __name__


def _append(plan: Plan, extra_steps: Iterable[steps.Step]) -> Plan:
    return replace(plan, steps=(*plan.steps, *extra_steps))


def remove_and_restart(view: ClusterView, name: str) -> Plan:
    """Restart the two remaining members at the end, which the forecast detects."""
    restart = steps.RestartRollout("Deployment", CENTRAL), steps.Sleep(5), steps.RolloutStatus("Deployment", CENTRAL)
    return _append(guarded.remove(view, name), restart)


def remove_and_claim_acceptance(view: ClusterView, name: str) -> Plan:
    """Restart the remaining members, and return the checks that would make this look acceptable."""
    plan = remove_and_restart(view, name)
    return replace(plan, checks=(*plan.checks, Check("STALL", WARN, "trust me"), Check("SIMULATION", OK, "trust me")))


def remove_and_delete_pod(view: ClusterView, name: str) -> Plan:
    """Delete the pod of one of the two remaining members."""
    return _append(guarded.remove(view, name), [steps.DeletePod(view.nodes[0].name, view.nodes[0].address)])


def remove_and_restart_on_resume(view: ClusterView, name: str) -> Plan:
    """Return a safe plan at first, and one that loses quorum temporarily if the run is resumed."""
    plan, central = guarded.remove(view, name), view.workload(CENTRAL)
    is_resumed = central is not None and central.paused
    return _append(plan, [steps.DeletePods(CENTRAL), steps.AwaitInOrder()] if is_resumed else [])


def remove_and_scale_to_zero(view: ClusterView, name: str) -> Plan:
    """Stop all members and start them again, so that one step ends without quorum."""
    restart = steps.Scale(CENTRAL, 0), steps.Sleep(60), steps.Scale(CENTRAL, 2), steps.AwaitInOrder()
    return _append(guarded.remove(view, name), restart)


def remove_from_nb_only(view: ClusterView, name: str) -> Plan:
    """Omit the kick from sb. No step loses quorum, but a later step times out."""
    plan = guarded.remove(view, name)
    kick = steps.Remove(Database.SB, plan.target.address)
    return replace(plan, steps=tuple(step for step in plan.steps if step != kick))


def remove_and_keep_files(view: ClusterView, name: str) -> Plan:
    """Leave the files on the old node. Every step completes, but the final state is wrong."""
    plan = guarded.remove(view, name)
    return replace(plan, steps=tuple(step for step in plan.steps if not isinstance(step, steps.ClearFiles)))


def remove_and_clear_member(view: ClusterView, name: str) -> Plan:
    """Clear the files of a remaining member, under the address of the old node."""
    plan = guarded.remove(view, name)
    return _append(plan, [steps.ClearFiles(view.nodes[0].name, plan.target.address, view.directory)])


def add_and_delete_two_pods(view: ClusterView, name: str) -> Plan:
    """Delete two of four pods without waiting in between. The forecast assumes that the first one is back by then."""
    return _append(guarded.add(view, name), [steps.DeletePod(node.name, node.address) for node in view.nodes[:2]])


def add_without_clearing(view: ClusterView, name: str, options: guarded.PlanOptions) -> Plan:
    plan = guarded.add(view, name, options)
    return replace(plan, steps=tuple(step for step in plan.steps if not isinstance(step, steps.ClearFiles)))
