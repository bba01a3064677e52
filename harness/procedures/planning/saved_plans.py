"""Reuse a saved plan with its original steps and order, even if this release would choose different ones."""

from collections.abc import Mapping
from dataclasses import replace

from harness.cluster import ClusterView, Workload
from harness.cluster.addresses import split_list
from harness.cluster.procedure_names import PlanVerb
from harness.procedures.plan import Plan
from harness.procedures.steps import (
    AwaitInOrder,
    CompactLog,
    ReconnectAgents,
    RemoveOutdatedPorts,
    RemoveStale,
    SetAside,
)
from harness.procedures.steps.base import Removal

_NO_COMPACTION_NOTE = (
    "this saved plan does not compact the logs, so the members keep the bootstrap snapshot, which can split the "
    "cluster. Create a new plan, or run ovnswap apply recover afterwards, which then only compacts them"
)
_NO_RECONNECTION_NOTE = (
    "this saved plan leaves the nodes that list no surviving member without sb until their ovs-ovn pod is replaced. "
    "Create a new plan, which reconnects them first"
)


def reuse_saved_plan(saved_plan: Plan, new_plan: Plan, view: ClusterView) -> Plan:
    """Return ``saved_plan`` with the checks of ``new_plan``, which is the newly built plan for ``view``.

    Return ``new_plan`` instead if the cluster has changed since ``saved_plan`` was created.
    """
    # The saved plan still applies if the members that it relies on are healthy and both plans have the same result.
    if saved_plan.digest != new_plan.digest:
        alive = all(step.pending(view) is None for step in saved_plan.steps[:1] if isinstance(step, AwaitInOrder))
        if not alive or _summarize_effect(saved_plan, view) != _summarize_effect(new_plan, view):
            return new_plan
    if saved_plan.verb == PlanVerb.RESTORE:  # The operator confirms the current difference, not the saved one.
        saved_plan = replace(saved_plan, order=new_plan.order, notes=new_plan.notes, tasks=new_plan.tasks)
    if RemoveOutdatedPorts() in new_plan.steps and RemoveOutdatedPorts() not in saved_plan.steps:
        saved_plan = _warn_about_ports(saved_plan, view)
    if _compacts(new_plan) and not _compacts(saved_plan):
        saved_plan = replace(saved_plan, notes=tuple(dict.fromkeys((*saved_plan.notes, _NO_COMPACTION_NOTE))))
    if _reconnects(new_plan) and not _reconnects(saved_plan):
        saved_plan = replace(saved_plan, notes=tuple(dict.fromkeys((*saved_plan.notes, _NO_RECONNECTION_NOTE))))
    return replace(saved_plan, checks=new_plan.checks)


def _reconnects(plan: Plan) -> bool:
    return any(isinstance(step, ReconnectAgents) for step in plan.steps)


def _compacts(plan: Plan) -> bool:
    return any(isinstance(step, CompactLog) for step in plan.steps)


def _warn_about_ports(plan: Plan, view: ClusterView) -> Plan:
    restart = f"kubectl rollout restart deployment/kube-ovn-controller -n {view.namespace}"
    note = (
        "this saved plan does not delete the ports of deleted pods, so new pods can get duplicate addresses. Create a "
        f"new plan, or delete those ports afterwards and run: {restart}"
    )
    return replace(plan, notes=tuple(dict.fromkeys((*plan.notes, note))), follow_up=restart)


def _summarize_effect(plan: Plan, view: ClusterView) -> tuple[object, ...]:
    """Return a summary of the effect of ``plan``, for comparison with another plan.

    It contains the servers that the plan removes, the files that it sets aside, the backups that it restores, and the
    final labels, replicas and addresses. The comparison detects a saved plan that was partly applied, because a newly
    built plan then has fewer servers left to remove.
    """
    changed = {
        tuple(getattr(step, name, None) for name in ("database", "address", "digest"))
        for step in plan.steps
        # A server can compact by itself after the plan was saved.
        if not step.read_only and not isinstance(step, CompactLog)
    }
    if plan.verb == PlanVerb.RESTORE:  # The steps for the clients do not change which data is restored.
        changed.discard((None, None, None))
    # A repair may need either of these steps for a server without the other, and `changed` cannot tell them apart.
    kicked = {(step.database, step.address) for step in plan.steps if isinstance(step, Removal | RemoveStale)}
    set_aside = {(step.database, step.address) for step in plan.steps if isinstance(step, SetAside)}
    for step in plan.steps:
        view = step.after(view)
    labels = {node.name: node.labels for node in view.nodes}
    return (
        changed,
        kicked,
        set_aside,
        labels,
        {workload.name: (workload.replicas, _normalize_env(workload)) for workload in view.workloads},
    )


def _normalize_env(workload: Workload) -> Mapping[str, str]:
    """Return the variables of ``workload``. The order of a DaemonSet's addresses has no effect, so sort them."""
    if workload.kind != "DaemonSet" or "OVN_DB_IPS" not in workload.env:
        return workload.env
    return {**workload.env, "OVN_DB_IPS": ",".join(sorted(split_list(workload.env["OVN_DB_IPS"])))}
