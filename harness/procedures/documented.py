"""Build plans that follow the Kube-OVN documentation step by step, for any node.

The sources are "Replace ovn-central Node" and "OVN DB backup and recovery". The plans add no checks or waits to those
that the documentation has. The documentation does not describe a replacement, so :func:`replace` is a removal followed
by an addition.
"""

from harness.cluster import CENTRAL, DATABASES, ClusterView, Node, health
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import BadInput, NothingToDo
from harness.procedures import steps
from harness.procedures.notes import add_installer_notes
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.repair import assess_damage
from harness.procedures.steps import Step


def remove(view: ClusterView, name: str) -> Plan:
    """Return the plan for the documentation section "ovn-central Nodes Offline".

    Raise :class:`BadInput` if the node is unknown, and :class:`NothingToDo` if it is neither in NODE_IPS nor a member.
    """
    node = lookup.find_node(view, name)
    before = lookup.read_node_ips(view)
    if node.address not in before and not lookup.is_member(view, node):
        raise NothingToDo(f"node {name} ({node.address}) is not an ovn-central member", todo="ovnswap status")
    after = tuple(address for address in before if address != node.address)
    plan_steps: list[Step] = [steps.ListPods()]
    for database in DATABASES:
        plan_steps += [
            steps.ShowStatus(database),
            steps.Kick(database, node.address),
            steps.ConfirmKicked(database, node.address),
        ]
    plan_steps += [
        steps.Unlabel(node.name, view.label[0]),
        steps.Scale(CENTRAL, lookup.require_central(view).replicas - 1),
    ]
    plan_steps += _build_address_steps(after)
    plan_steps.append(steps.RemoveDirectory(node.name, view.directory))
    plan = Plan(
        ProcedureName.DOCUMENTED,
        PlanVerb.REMOVE,
        lookup.to_target(node),
        None,
        tuple(plan_steps),
        order="follows the Kube-OVN documentation: kick, then scale down",
    )
    return add_installer_notes(view, plan)


def add(view: ClusterView, name: str) -> Plan:
    """Return the plan for the documentation section "ovn-central Online".

    Raise :class:`BadInput` if the node is unknown, and :class:`NothingToDo` if it is already in NODE_IPS.
    """
    node = _find_new_node(view, name)
    replicas, before = lookup.require_central(view).replicas, lookup.read_node_ips(view)
    order = "follows the Kube-OVN documentation: scale up, then update NODE_IPS"
    plan = Plan(
        ProcedureName.DOCUMENTED,
        PlanVerb.ADD,
        None,
        lookup.to_target(node),
        _build_online_steps(view, node, before, replicas + 1),
        order,
    )
    return add_installer_notes(view, plan)


def replace(view: ClusterView, old: str, new: str) -> Plan:
    """Return the documented removal of ``old``, followed by the documented addition of ``new``.

    Raise the same errors as :func:`remove` and :func:`add`, and :class:`BadInput` if both names are the same.
    """
    if old == new:
        raise BadInput(f"{old} cannot replace itself", todo="specify a different node with --with")
    removal, node = remove(view, old), _find_new_node(view, new)
    remaining = tuple(address for address in lookup.read_node_ips(view) if address != removal.target.address)
    plan_steps = (*removal.steps, *_build_online_steps(view, node, remaining, lookup.require_central(view).replicas))
    order = (
        "follows the Kube-OVN documentation, which has no replacement procedure: remove the old node, then add the "
        "new one"
    )
    plan = Plan(ProcedureName.DOCUMENTED, PlanVerb.REPLACE, removal.old, lookup.to_target(node), plan_steps, order)
    return add_installer_notes(view, plan)


def repair(view: ClusterView, name: str) -> Plan:
    """Return the plan for a partial node failure, from "OVN DB backup and recovery".

    For each unhealthy database on ``name``, kick the server and move its file away. Then delete the pod. Raise
    :class:`NothingToDo` if both databases are healthy on that node.
    """
    node = lookup.find_node(view, name)
    damaged = assess_damage(view, node).databases
    if not damaged:
        raise NothingToDo(f"both servers on {name} are healthy members and need no repair", todo="ovnswap status")
    plan_steps: list[Step] = []
    for database in damaged:
        plan_steps.append(steps.ShowStatus(database))
        if node.address in health.member_hosts(view, database):  # Only a member can be kicked.
            plan_steps.append(steps.Kick(database, node.address))
        plan_steps.append(steps.RemoveFile(node.name, view.directory, database.file))
    plan_steps.append(steps.DeletePod(node.name, node.address))
    order = "follows the Kube-OVN documentation: kick, move the database file away, then delete the pod"
    return Plan(ProcedureName.DOCUMENTED, PlanVerb.REPAIR, None, lookup.to_target(node), tuple(plan_steps), order)


def recover(view: ClusterView) -> Plan:
    """Return the plan for a total failure, from "OVN DB backup and recovery".

    The first node in NODE_IPS starts from its converted files, and the other nodes start without files. Raise
    :class:`NothingToDo` if both databases have a leader. Raise :class:`BadInput` if the first node is not Ready,
    because the documented procedure would then copy files from another node.
    """
    if all(view.leader(database) is not None for database in DATABASES):
        raise NothingToDo("nb and sb both have a leader, so there is nothing to recover", todo="ovnswap status")
    first = next((node for node in map(view.node_at, lookup.read_node_ips(view)) if node is not None), None)
    if first is None or not first.ready:
        raise BadInput("the first node in NODE_IPS is missing or not Ready", todo="omit --procedure documented")
    plan_steps: list[Step] = [steps.Scale(CENTRAL, 0)]
    plan_steps += [steps.ConvertFile(database, first.name, view.directory) for database in DATABASES]
    nodes = [node for node in view.labelled() if node.ready]
    plan_steps += [
        steps.RemoveFile(node.name, view.directory, database.file) for node in nodes for database in DATABASES
    ]
    plan_steps += [steps.UseConverted(database, first.name, view.directory) for database in DATABASES]
    plan_steps += [
        steps.Scale(CENTRAL, lookup.require_central(view).replicas),
        steps.RolloutStatus("Deployment", CENTRAL),
    ]
    order = (
        "follows the Kube-OVN documentation: stop ovn-central, convert the files, move the old ones away, then restart"
    )
    plan = Plan(ProcedureName.DOCUMENTED, PlanVerb.RECOVER, None, lookup.to_target(first), tuple(plan_steps), order)
    return add_installer_notes(view, plan)


def _find_new_node(view: ClusterView, name: str) -> Node:
    node = lookup.find_node(view, name)
    if node.address in lookup.read_node_ips(view):
        raise NothingToDo(f"node {name} ({node.address}) is already in NODE_IPS", todo="ovnswap status")
    return node


def _build_online_steps(view: ClusterView, node: Node, before: tuple[str, ...], replicas: int) -> tuple[Step, ...]:
    """Return the steps of the documentation section "ovn-central Online".

    They append ``node`` to the address list ``before``, and scale ovn-central up to ``replicas``.
    """
    plan_steps: list[Step] = [steps.CheckDirectory(node.name, view.directory)]
    plan_steps += [steps.CheckStatus(database) for database in DATABASES]
    plan_steps += [steps.Label(node.name, *view.label), steps.Scale(CENTRAL, replicas)]
    return (*plan_steps, *_build_address_steps((*before, node.address)))


def _build_address_steps(addresses: tuple[str, ...]) -> list[Step]:
    """Return the steps that update NODE_IPS and OVN_DB_IPS. The documented removal and addition share them."""
    return [
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses, restarts_members=True, all_containers=True),
        steps.RolloutStatus("Deployment", CENTRAL, restarts_members=True),
        steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", addresses, all_containers=True),
        steps.DeletePods("ovs"),
        steps.SetEnv("Deployment", steps.CONTROLLER, "OVN_DB_IPS", addresses, all_containers=True),
        steps.RolloutStatus("Deployment", steps.CONTROLLER),
    ]
