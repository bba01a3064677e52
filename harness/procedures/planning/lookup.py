"""Look up nodes, workloads and address lists in a view, and raise a clear error if one is not found."""

import re
from enum import Enum, auto

from harness.cluster import CENTRAL, DATABASES, ClusterView, Node, Workload, health
from harness.cluster.addresses import is_ip, split_list
from harness.errors import BadInput
from harness.procedures.plan import Target

_NODE_NAME = re.compile(r"[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?")


class LookupFailure(Enum):
    """The ``kind`` of an error from a lookup."""

    NODE_NOT_FOUND = auto()
    """The cluster view has no node with the requested name."""


def find_node(view: ClusterView, name: str) -> Node:
    """Return the node with the name or IP address ``name``. Names take precedence, because a name can be an address.

    A member whose Node object was deleted is returned as a NotReady node that is named by its address. Raise
    :class:`BadInput` if the name is invalid in Kubernetes or is not found.
    """
    if (named := view.node(name)) is not None:
        return named
    if is_ip(name):
        addressed = view.node_at(name) or Node(name, name, ready=False, is_deleted=True)
        if view.node_at(name) is None and not is_member(view, addressed):
            raise BadInput(
                f"no node or member has the address {name}",
                todo="run ovnswap status to list the members and their addresses",
            )
        return addressed
    if not _NODE_NAME.fullmatch(name):
        # Handle inputs such as node/NAME or A,B.
        suggestions = [part for part in re.split("[,/ ]+", name.lower()) if view.node(part) is not None]
        todo = (
            f"use {suggestions[0]}{'; a plan changes one node at a time' * (len(suggestions) > 1)}"
            if suggestions
            else "kubectl get nodes"
        )
        raise BadInput(
            f"invalid node name {name!r}", why="only lowercase letters, digits, '-' and '.' are allowed", todo=todo
        )
    known = ", ".join(sorted(candidate.name for candidate in view.nodes)) or "none"
    raise BadInput(f"node {name} not found", todo=f"choose from: {known}", kind=LookupFailure.NODE_NOT_FOUND)


def find_old_node(view: ClusterView, name: str) -> Node:
    """Return the node to remove. An unknown address is accepted, because an interrupted run may have removed it."""
    if view.node(name) is None and is_ip(name) and view.node_at(name) is None:
        return Node(name, name, ready=False, is_deleted=True)
    try:
        return find_node(view, name)
    except BadInput as error:
        if error.kind is LookupFailure.NODE_NOT_FOUND and (addresses := find_addresses_without_node(view)):
            error.todo = f"if its Node was deleted, specify its address ({' or '.join(addresses)}); or {error.todo}"
        raise


def find_addresses_without_node(view: ClusterView) -> list[str]:
    """Return the addresses that a Raft configuration, NODE_IPS or OVN_DB_IPS contains, but that no Node has."""
    hosts = {host for database in DATABASES for host in health.member_hosts(view, database)}
    for environment in (*(workload.env for workload in view.workloads), *(pod.env for pod in view.pods)):
        for variable in ("NODE_IPS", "OVN_DB_IPS"):
            hosts.update(split_list(environment.get(variable, "")))
    return sorted(host for host in hosts if is_ip(host) and view.node_at(host) is None)


def has_node_object(view: ClusterView, node: Node) -> bool:
    """Return whether the node has a Node object, which is required for labels and pods."""
    return view.node(node.name) is not None


def to_target(node: Node) -> Target:
    is_named_by_address = node.name == node.address and not node.is_deleted
    return Target(node.name, node.address, is_named_by_address=is_named_by_address)


def require_central(view: ClusterView) -> Workload:
    """Return the ovn-central Deployment. Raise :class:`BadInput` if it is not found."""
    workload = view.workload(CENTRAL)
    if workload is None:
        todo = f"find its namespace with kubectl get deployment -A | grep {CENTRAL}, then add --namespace NAME"
        raise BadInput(f"deployment/{CENTRAL} not found in namespace {view.namespace}", todo=todo)
    return workload


def read_node_ips(view: ClusterView) -> tuple[str, ...]:
    """Return the addresses in NODE_IPS of the Deployment's current pod template, in order."""
    return split_list(require_central(view).env.get("NODE_IPS", ""))


def is_member(view: ClusterView, node: Node) -> bool:
    """Return whether any database has a member at the node's address."""
    return any(node.address in health.member_hosts(view, database) for database in DATABASES)


def find_clients(view: ClusterView) -> tuple[Workload, ...]:
    """Return every workload that reads OVN_DB_IPS. The Kube-OVN documentation names two, but there can be three."""
    return tuple(workload for workload in view.workloads if "OVN_DB_IPS" in workload.env)


def is_host_ready(view: ClusterView, host: str) -> bool:
    """Return whether a Ready node has the address ``host``."""
    node = view.node_at(host)
    return node is not None and node.ready
