"""Conditions for members whose node has a new address, is deleted or down, or cannot run their pod."""

from collections.abc import Iterator

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, Node, health, placement
from harness.cluster.failed_queries import find_unqueried_voters
from harness.cluster.preflight import Check
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.conditions.access import advise_kubelet_restart
from harness.procedures.diagnosis.servers import (
    ConfiguredServer,
    configured_servers,
    describe_last_contact,
    pods_are_listed,
)
from harness.procedures.diagnosis.stray_servers import find_orphaned_members, is_abandoned
from harness.util.phrases import count_noun
from harness.util.quoting import word


@condition("address-changed", suppressed_ids=("ALIVE", "HALFWAY", "DRIFT", "PODS", "label", "not-in-node-ips"))
def detect_changed_address(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each node whose IP address seems to have changed.

    Such a node runs ovn-central without being a member, while some member's address belongs to no node.
    """
    members, non_members = find_orphaned_members(view)
    for member, node in zip(members, non_members, strict=False):
        pod = view.central_pod(node.name)
        state = "" if pod is None else f": {pod.reason or 'not Ready'}, {count_noun(pod.restarts, 'restart')}"
        yield Observation(
            f"{node.name} has a new address or replaces a deleted node: it runs ovn-central at {node.address}, "
            f"which is not a member, and no node has the member address {member.host}",
            "a Raft server cannot change its address, and a pod cannot start unless NODE_IPS lists its address",
            evidence=(*member.evidence, f"pod {pod.name if pod else '?'} on {node.name}{state}"),
            hosts=(member.host, node.address),
            databases=member.databases,
        )


@condition("node-object-gone", suppressed_ids=("ALIVE", "HALFWAY", "DRIFT", "PODS"))
def detect_deleted_node_object(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each unresponsive member whose Node object seems to be deleted, because no node has its address.

    A member is skipped if another node may be the same machine with a new address. :func:`detect_changed_address`
    reports that case.
    """
    members, non_members = find_orphaned_members(view)
    for member in members[len(non_members) :]:
        databases = " and ".join(member.databases)
        yield Observation(
            f"member {member.host} of {databases} is unresponsive, and no node has that address",
            "deleting a Node does not remove its servers from Raft, so they still count toward the quorum size",
            evidence=member.evidence,
            hosts=(member.host,),
            databases=member.databases,
        )


@condition("dead-and-drained", suppressed_ids=("ALIVE", "PODS"))
def detect_dead_drained_node(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each member whose node is down and whose replacement pod cannot be scheduled."""
    waiting = [pod.name for pod in view.pods_of(CENTRAL) if pod.active and pod.node is None]
    down: dict[str, list[ConfiguredServer]] = {}
    for database in DATABASES:
        if view.leader(database) is None:
            return
        for server in configured_servers(view, database):
            dead = server.node is not None and not server.node.ready and not _is_voting(view, server)
            if dead and (server.pod is None or server.pod.terminating):
                down.setdefault(server.name, []).append(server)
    for pod, (name, servers) in zip(waiting, down.items(), strict=False):
        databases = tuple(server.database.value for server in servers)
        yield Observation(
            f"{name}, a member of {' and '.join(databases)}, is down, "
            f"and its replacement pod {pod} cannot be scheduled",
            "the pod stays Pending until another node is available for ovn-central, so waiting does not help",
            evidence=tuple(f"{server.database}: {describe_last_contact(server)}" for server in servers),
            hosts=(servers[0].host,),
            databases=databases,
        )


@condition("closed-node")
def detect_unschedulable_node(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each member whose node would not accept a new ovn-central pod, regardless of the ovn-central label."""
    members = health.all_member_hosts(view)
    for node in view.nodes:
        if node.ready and node.address in members and (closed := placement.scheduling_obstacle(view, node)) is not None:
            seen = f"a new ovn-central pod could not be scheduled on member {node.name}: {closed[0]}"
            why = "the next rollout would hang with this member down"
            evidence = (f"node {node.name} and the scheduling constraints of deployment/{CENTRAL}",)
            yield Observation(seen, why, closed[1], evidence=evidence, hosts=(node.address,))


@condition("label", suppressed_ids=("DRIFT",))
def detect_label_mismatch(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each labeled node that is not a member, and each member that lacks the label."""
    if not view.knows(Fact.LABELLED):
        return
    members = health.all_member_hosts(view)
    listed = members.intersection(view.node_ips)
    placed = {node.name for node in view.labelled()}
    for node in view.nodes:
        if node.address in listed and node.name not in placed and view.central_pod(node.name) is not None:
            # A member that has already lost its pod is reported as unresponsive instead.
            seen = f"{node.name} is a member but lacks the label {'='.join(view.label)}"
            why = "if its pod is replaced, the new pod cannot be scheduled on this node"
            yield Observation(seen, why, evidence=_format_labels(node), hosts=(node.address,))
        elif node.name in placed and node.address not in members and node.address not in view.node_ips:
            seen = f"{node.name} has the label {'='.join(view.label)} but is not a member"
            why = (
                "a member's replacement pod could be scheduled there and fail to start, "
                "because the address is not in NODE_IPS"
            )
            todo = placement.dedicated_label_advice(view) if placement.is_reserved(view.label[0]) else ""
            yield Observation(seen, why, todo, evidence=_format_labels(node), hosts=(node.address,))


def _format_labels(node: Node) -> tuple[str, ...]:
    return (f"labels of node {node.name}: {', '.join(f'{key}={value}' for key, value in node.labels.items()) or '-'}",)


@condition("not-in-node-ips", suppressed_ids=("label", "PODS", "DRIFT", "HALFWAY"))
def detect_member_not_in_node_ips(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each non-member whose pod cannot start because NODE_IPS lacks its address.

    If the node is a member, other conditions report the problem.
    """
    if not view.knows(Fact.NODE_IPS) or not view.node_ips:
        return
    members = health.all_member_hosts(view)
    for pod in view.pods_of(CENTRAL):
        node = view.node(pod.node or "")
        ends = pod.active and not pod.ready and bool(pod.restarts or pod.reason)
        if node is None or not ends or node.address in (*view.node_ips, *members) or is_abandoned(view, node):
            continue
        yield Observation(
            f"the ovn-central pod on {node.name} cannot start: {node.address} is not in NODE_IPS",
            "the start script exits unless NODE_IPS lists the pod's address, so restarting does not help",
            evidence=(f"NODE_IPS: {','.join(view.node_ips)}",),
            hosts=(node.address,),
        )


# -- Members whose servers respond although their node or pod is unavailable --


def _is_voting(view: ClusterView, server: ConfiguredServer) -> bool:
    return server.is_participating or server.host in find_unqueried_voters(view, server.database)


def _responsive_member_nodes(view: ClusterView) -> Iterator[Node]:
    """Yield the nodes of members whose configured servers all respond, either to a query or to their peers."""
    by_database = [{server.host: server for server in configured_servers(view, database)} for database in DATABASES]
    for node in view.nodes:
        servers = [by_host[node.address] for by_host in by_database if node.address in by_host]
        if servers and all(_is_voting(view, server) for server in servers):
            yield node


@condition("node-silent", suppressed_ids=("ALIVE", "PODS", "no-pod"))
def detect_unresponsive_node(view: ClusterView, files: Files) -> Iterator[Check]:
    for node in _responsive_member_nodes(view):
        if not node.ready:
            yield Observation(
                f"member {node.name} is NotReady, but its database servers still respond",
                "Kubernetes cannot replace the pod on this node, so a rollout would hang",
                *advise_kubelet_restart(view, node),
                (f"node {node.name}: not Ready",),
                (node.address,),
            )


@condition("no-pod", suppressed_ids=("PODS", "label", "DRIFT"))
def detect_missing_pod(view: ClusterView, files: Files) -> Iterator[Check]:
    for node in _responsive_member_nodes(view) if pods_are_listed(view) else ():
        pods = [pod for pod in view.pods_of(CENTRAL) if pod.node == node.name]
        if not any(pod.active or pod.terminating for pod in pods):
            states = ", ".join(f"{pod.name} is {pod.reason or pod.phase}" for pod in pods)
            yield Observation(
                f"member {node.name} has no running {CENTRAL} pod" + f": {states}" * bool(states),
                "its servers responded recently but are stopping or have stopped, "
                "so the cluster tolerates one failure fewer",
                "find out why no new pod starts there, for example a full disk or a missing label, "
                "then check the status again",
                (
                    f"kubectl describe node {word(node.name)}",
                    f"kubectl get pod {advice_commands.kubectl_with_namespace(view)} -l app={CENTRAL} -o wide",
                ),
                tuple(f"pod {pod.name} on {node.name}: {pod.reason or pod.phase}" for pod in pods) or ("the pod list",),
                (node.address,),
            )
