"""Remove a node from ovn-central, and then from Kubernetes as described in Kube-OVN's "Delete Work Node".

Kube-OVN's procedure is intended for worker nodes. If it ran while the node was still a member, both databases would
keep a member that never returns.
"""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import ClusterView
from harness.cluster.addresses import is_ip
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import NothingToDo
from harness.procedures.membership import PlanOptions, plan_removal
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import DrainNode, ForgetNode, RemoveChassis, Step, StopMachine

CONTROL_PLANE_LABELS = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")


def plan_retirement(view: ClusterView, name: str, options: PlanOptions) -> Plan:
    """Return the remaining steps to remove ``name`` from ovn-central and from Kubernetes.

    Raise :class:`NothingToDo` if the node does not exist.
    """
    if not is_ip(name) and view.node(name) is None:
        todo = "if its Node was deleted while it was a member, specify its IP address instead"
        raise NothingToDo(f"node {name} not found", todo=todo, kind=lookup.LookupFailure.NODE_NOT_FOUND)
    node = lookup.find_old_node(view, name)
    try:
        plan = plan_removal(view, name, replace(options, forgotten=True))
        order = f"{plan.order}; then remove {node.name} from Kubernetes"
    except NothingToDo:
        plan = Plan(ProcedureName.GUARDED, PlanVerb.REMOVE, lookup.to_target(node), None, ())
        order = f"{node.name} is not a member of either database, so only remove it from Kubernetes"
    steps: list[Step] = [RemoveChassis(node.name)]
    if lookup.has_node_object(view, node):
        steps = [
            DrainNode(node.name, node.address),
            StopMachine(node.name, node.address, view.directory),
            *steps,
            ForgetNode(node.name, node.address),
        ]
    notes = list(plan.notes)
    if any(key in node.labels for key in CONTROL_PLANE_LABELS):
        notes.append(
            f"{node.name} is a control plane node. Also remove its etcd member, following your installer's "
            "documentation"
        )
    if not node.ready:
        notes.append(f"{node.name} is not Ready. Keep it powered off, or remove Kube-OVN's files before it reconnects")
    return replace(plan, steps=(*plan.steps, *steps), order=order, notes=tuple(notes))
