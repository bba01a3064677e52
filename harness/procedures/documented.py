"""The procedures of the documentation's page, step for step, for any node.

Sources: Kube-OVN documentation, "Replace ovn-central Node" and "OVN DB backup and recovery". Nothing is added: where a
page does not check or wait, neither does this. There is no page for a replacement, so :func:`replace` is the removal
followed by the addition.
"""

from __future__ import annotations

from harness.cluster import CENTRAL, DATABASES, ClusterView, Node, health
from harness.errors import BadInput, NothingToDo
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.repair import ills
from harness.procedures.steps import Step


def remove(view: ClusterView, name: str) -> Plan:
    """ "ovn-central Nodes Offline". Raises :class:`BadInput` if the node is unknown, :class:`NothingToDo` if
    it is neither in NODE_IPS nor a member."""
    node = lookup.node(view, name)
    before = lookup.node_ips(view)
    if node.address not in before and not lookup.is_member(view, node):
        raise NothingToDo(f"node {name} ({node.address}) is no ovn-central member", todo="ovnswap status")
    after = tuple(address for address in before if address != node.address)
    typed: list[Step] = [steps.ListPods()]
    for database in DATABASES:
        typed += [
            steps.ShowStatus(database),
            steps.Kick(database, node.address),
            steps.ConfirmKicked(database, node.address),
        ]
    typed += [steps.Unlabel(node.name, view.label[0]), steps.Scale(CENTRAL, lookup.central(view).replicas - 1)]
    typed += _addresses(after)
    typed.append(steps.RemoveDirectory(node.name, view.directory))
    return Plan(
        "documented", "remove", lookup.target(node), None, tuple(typed), order="as the page has it: kick, then scale"
    )


def add(view: ClusterView, name: str) -> Plan:
    """ "ovn-central Online". Raises :class:`BadInput` if the node is unknown, :class:`NothingToDo` if it is
    in NODE_IPS already."""
    node = _newcomer(view, name)
    replicas, before = lookup.central(view).replicas, lookup.node_ips(view)
    order = "as the page has it: scale, then NODE_IPS"
    return Plan("documented", "add", None, lookup.target(node), _online(view, node, before, replicas + 1), order)


def replace(view: ClusterView, old: str, new: str) -> Plan:
    """The page's removal of ``old``, then its addition of ``new``. Raises :class:`BadInput` as both do, and for one
    node."""
    if old == new:
        raise BadInput(f"{old} can't replace itself", todo="name another node with --with")
    first, node = remove(view, old), _newcomer(view, new)
    rest = tuple(address for address in lookup.node_ips(view) if address != first.target.address)
    typed = (*first.steps, *_online(view, node, rest, lookup.central(view).replicas))
    order = "the page has none: its removal of the old node, then its addition of the new one"
    return Plan("documented", "replace", first.old, lookup.target(node), typed, order)


def repair(view: ClusterView, name: str) -> Plan:
    """ "OVN DB backup and recovery", partial nodes failure: for each database that is not as it should be on ``name``,
    kick the server, move its file away, delete the pod. Raises :class:`NothingToDo` if both are."""
    node = lookup.node(view, name)
    found = ills(view, node).all
    if not found:
        raise NothingToDo(f"both servers on {name} are members and follow their leaders", todo="ovnswap status")
    typed: list[Step] = []
    for database in found:
        typed.append(steps.ShowStatus(database))
        if node.address in health.member_hosts(view, database):  # else there is nobody to kick
            typed.append(steps.Kick(database, node.address))
        typed.append(steps.RemoveFile(node.name, view.directory, database.file))
    typed.append(steps.DeletePod(node.name, node.address))
    order = "as the page has it: kick, move the file away, delete the pod"
    return Plan("documented", "repair", None, lookup.target(node), tuple(typed), order)


def recover(view: ClusterView) -> Plan:
    """ "OVN DB backup and recovery", total failure: the first node of NODE_IPS starts from its converted files, the
    others from none. Raises :class:`NothingToDo` if both databases have a leader, :class:`BadInput` if that node does
    not run: the page would copy another one's files."""
    if all(view.leader(database) is not None for database in DATABASES):
        raise NothingToDo("nb and sb have a leader each: no majority is lost", todo="ovnswap status")
    first = next((node for node in map(view.node_at, lookup.node_ips(view)) if node is not None), None)
    if first is None or not first.ready:
        raise BadInput("the first node of NODE_IPS does not run", todo="leave out --procedure documented")
    typed: list[Step] = [steps.Scale(CENTRAL, 0)]
    typed += [steps.ConvertFile(database, first.name, view.directory) for database in DATABASES]
    nodes = [node for node in view.labelled() if node.ready]
    typed += [steps.RemoveFile(node.name, view.directory, database.file) for node in nodes for database in DATABASES]
    typed += [steps.UseConverted(database, first.name, view.directory) for database in DATABASES]
    typed += [steps.Scale(CENTRAL, lookup.central(view).replicas), steps.RolloutStatus("Deployment", CENTRAL)]
    order = "as the page has it: stop, convert, move the old files away, start again"
    return Plan("documented", "recover", None, lookup.target(first), tuple(typed), order)


def _newcomer(view: ClusterView, name: str) -> Node:
    node = lookup.node(view, name)
    if node.address in lookup.node_ips(view):
        raise NothingToDo(f"node {name} ({node.address}) is in NODE_IPS already", todo="ovnswap status")
    return node


def _online(view: ClusterView, node: Node, before: tuple[str, ...], replicas: int) -> tuple[Step, ...]:
    """The page's second procedure, where NODE_IPS is ``before``, scaling up to ``replicas``."""
    typed: list[Step] = [steps.CheckDirectory(node.name, view.directory)]
    typed += [steps.CheckStatus(database) for database in DATABASES]
    typed += [steps.Label(node.name, *view.label), steps.Scale(CENTRAL, replicas)]
    return (*typed, *_addresses((*before, node.address)))


def _addresses(addresses: tuple[str, ...]) -> list[Step]:
    """The page's second half, the same for both directions."""
    return [
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses, restarts_members=True),
        steps.RolloutStatus("Deployment", CENTRAL, restarts_members=True),
        steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", addresses),
        steps.DeletePods("ovs"),
        steps.SetEnv("Deployment", steps.CONTROLLER, "OVN_DB_IPS", addresses),
        steps.RolloutStatus("Deployment", steps.CONTROLLER),
    ]
