"""Decide whether a recovery must reconnect nodes to sb before the rollout of ovs-ovn reaches them."""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import ClusterView
from harness.cluster.ovs_restart.deferred_lists import may_list_none
from harness.cluster.ovs_restart.sb_remote import OVS_APP
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup

RECONNECT_NOTE = (
    "ovs-ovn pods may list no surviving member, so the plan sets ovn-remote in those pods before their rollout. A "
    "container restart reverts that. If such a node loses sb again, delete its ovs-ovn pod"
)


def add_reconnection(view: ClusterView, plan: Plan) -> Plan:
    """Return ``plan`` with a step that reconnects the nodes, if one of them may list no surviving member.

    A deferred list has a member of every quorum, but a rebuilt sb starts from a minority.
    """
    if steps.ResetAgents() not in plan.steps:
        return plan
    final_view = view
    for step in plan.steps:
        final_view = step.after(final_view)
    down = {node.address for node in view.nodes if not node.ready}
    survivors = tuple(host for host in final_view.node_ips if host not in down)
    daemonsets = [client for client in lookup.find_clients(view) if client.app == OVS_APP]
    if not survivors or not any(may_list_none(view, daemonset, survivors) for daemonset in daemonsets):
        return plan
    # The reset comes second. Otherwise, a server of the old cluster could raise the remembered log index again.
    position = plan.steps.index(steps.ResetAgents())
    plan_steps = (*plan.steps[:position], steps.ReconnectAgents(survivors), *plan.steps[position:])
    return replace(plan, steps=plan_steps, notes=(*plan.notes, RECONNECT_NOTE))
