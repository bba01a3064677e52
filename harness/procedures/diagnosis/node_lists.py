"""Reconcile the Kubernetes configuration with Raft: NODE_IPS, OVN_DB_IPS, the node label and the replica count.

These settings can drift through a mistake or an incomplete procedure. The Raft membership is authoritative because the
members hold the data. The settings are therefore corrected, and a member is never removed to match them.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, Pod, health, placement
from harness.cluster.addresses import split_list
from harness.cluster.health import majority
from harness.cluster.rollout_order import BRAKE
from harness.procedures.steps import DeletePod, Label, ResumeRollout, Scale, SetEnv, Step, StopCentral, Unlabel
from harness.util.quoting import word


def desired_node_ips(view: ClusterView) -> tuple[str, ...]:
    """Return the value that NODE_IPS should have.

    A listed address stays if it belongs to a member or a labeled node. A missing member is added if its node is Ready.
    If a pod or a client workload already lists the same addresses, the result uses that order, because a different
    order would cause an unnecessary restart.
    """
    if not health.all_member_hosts(view):
        return view.node_ips
    up = {node.address for node in view.nodes if node.ready}
    intended = {*health.all_member_hosts(view), *(node.address for node in view.labelled())}
    desired = [host for host in view.node_ips if host in intended]
    desired += sorted(up.intersection(health.all_member_hosts(view)).difference(desired))
    pods = sorted(view.pods_of(CENTRAL), key=lambda pod: not pod.ready)
    given = [pod.env.get("NODE_IPS", "") for pod in pods] + [
        workload.env.get("OVN_DB_IPS", "") for workload in view.workloads
    ]
    return next((hosts for hosts in map(split_list, given) if {*hosts} == {*desired}), tuple(desired))


def reconcile_steps(view: ClusterView) -> Iterator[tuple[Step, frozenset[str]]]:
    """Yield the steps that reconcile the configuration, each with the hosts that it concerns.

    Yield nothing if the configuration is consistent or unknown.
    """
    central, hosts, (key, value) = view.workload(CENTRAL), frozenset(desired_node_ips(view)), view.label
    if central is None or not hosts or not view.knows(Fact.NODE_IPS):
        return
    # Do not remove a label, a replica or a client address if the members are unknown, or if no node has one of the
    # expected addresses. In the second case, a node that looks like a non-member may be a member whose address has
    # changed.
    members = health.all_member_hosts(view)
    is_uncertain = not members or any(view.node_at(host) is None for host in hosts | members)
    podless = frozenset(host for host in hosts if view.central_pod(view.name_at(host)) is None)
    for node in view.nodes if view.knows(Fact.LABELLED) else ():
        is_placed, is_member, pod = node in view.labelled(), node.address in hosts, view.central_pod(node.name)
        if is_member and not is_placed:
            yield Label(node.name, key, value), frozenset({node.address})
        elif is_placed and not is_member and not is_uncertain and not placement.is_reserved(key):
            yield Unlabel(node.name, key), frozenset({node.address})
        # A pod on a non-member node uses up a replica that a listed node needs. Delete it if it is not Ready. If no
        # server responds, the members are unknown, so also require that the pod has crashed, and that a listed node
        # exists to take its place. Otherwise, the pod may be the only sign of a member whose address has changed.
        has_crashed = bool(pod and pod.restarts) and all(view.report(db, node.name) is not None for db in DATABASES)
        can_move = has_crashed and any(view.node_at(host) is not None for host in podless)
        is_stray = (podless and not is_uncertain) or ((members or can_move) and not is_placed)
        if is_stray and not is_member and pod is not None and pod.active and not pod.ready:
            yield DeletePod(node.name, node.address), podless | {node.address}  # The Deployment creates a replacement.
    if central.replicas < len(hosts) or (central.replicas > len(hosts) and not is_uncertain):
        yield Scale(CENTRAL, len(hosts)), podless
    # Set NODE_IPS after the labels and replicas, because it restarts pods. The rollout then waits until the missing
    # pods exist before it restarts another member.
    if differ := hosts.symmetric_difference(view.node_ips):
        yield SetEnv("Deployment", CENTRAL, "NODE_IPS", desired_node_ips(view)), differ
    if central.paused:
        yield ResumeRollout(CENTRAL), frozenset()
    # A pod exits immediately if its NODE_IPS lacks its own address, and a rollout cannot replace it while no pod is
    # Ready. Scale to 0 and back instead, which re-creates all pods.
    given_to = {pod.address: split_list(pod.env.get("NODE_IPS", "")) for pod in view.pods_of(CENTRAL) if pod.active}
    stuck = frozenset(host for host in hosts if given_to.get(host) and host not in given_to[host])
    down = [view.leader(db) is None and len(health.running_hosts(view, db)) < majority(len(hosts)) for db in DATABASES]
    if stuck and (all(down) or (any(down) and not differ and not any(pod.ready for pod in view.pods_of(CENTRAL)))):
        yield from ((StopCentral((), ()), stuck), (Scale(CENTRAL, len(hosts)), stuck))
    for client in view.workloads if view.knows(Fact.CLIENTS) else ():
        given = split_list(client.env.get("OVN_DB_IPS", ""))
        if given and (differ := hosts.symmetric_difference(given)) and not is_uncertain:
            yield SetEnv(client.kind, client.name, "OVN_DB_IPS", desired_node_ips(view)), differ


def members_at_risk_of_duplication(view: ClusterView) -> list[str]:
    """Return the nodes of unresponsive members if a rolling restart could lose quorum, or else an empty list.

    An unresponsive member may have lost its file. It then rejoins with a second server ID, while its old ID stays in
    the configuration and raises the quorum size. Kubernetes is unaware of this, and restarts the next member.
    """
    for database in DATABASES:
        hosts, running = health.member_hosts(view, database), health.running_hosts(view, database)
        unresponsive = [node.name for node in view.nodes if node.ready and node.address in {*hosts} - running]
        if unresponsive and len(running) + len(unresponsive) <= majority(len(hosts) + len(unresponsive)):
            return unresponsive
    return []


def find_stalled_pods(view: ClusterView) -> list[Pod]:
    """Return the pods that cannot start with their outdated NODE_IPS, and that the rollout will never replace.

    While a node is down, its up-to-date pod is unavailable and uses up maxUnavailable, so Kubernetes deletes no old
    pods. The fix is to raise maxUnavailable. The result is empty unless all other pods are up to date, because a
    higher maxUnavailable could otherwise stop a running server.
    """
    central, pods = view.workload(CENTRAL), [pod for pod in view.pods_of(CENTRAL) if pod.active]
    if central is None or central.paused or not view.knows(Fact.NODE_IPS):
        return []
    down = {node.address for node in view.nodes if not node.ready}
    if down.isdisjoint(view.node_ips):
        return []
    stuck = [
        pod
        for pod in pods
        if not pod.ready
        and pod.address in {*view.node_ips} - down
        and pod.address not in (split_list(pod.env.get("NODE_IPS", "")) or view.node_ips)
    ]
    others = [pod for pod in pods if pod not in stuck]
    is_current = all(split_list(pod.env.get("NODE_IPS", "")) == view.node_ips for pod in others)
    return stuck if is_current and central.updated == len(others) else []


def unblock_rollout_commands(view: ClusterView, stalled: list[Pod]) -> tuple[str, ...]:
    """Return the commands that raise maxUnavailable until Kubernetes has deleted the ``stalled`` pods."""
    unready = sum(pod.active and not pod.ready for pod in view.pods_of(CENTRAL))
    where = f"-n {word(view.namespace)}"

    def set_limit(count: int) -> str:
        patch = json.dumps({"spec": {"strategy": {"rollingUpdate": {"maxUnavailable": count}}}}, separators=(",", ":"))
        return f"kubectl patch deployment {CENTRAL} {where} -p {word(patch)}"

    waits = (f"kubectl wait --for=delete pod/{word(pod.name)} {where} --timeout=120s" for pod in stalled)
    return set_limit(unready), *waits, set_limit(1)


def is_rollout_controlled(view: ClusterView) -> bool:
    """Return whether an ovnswap plan controls the rollout of ovn-central or has left it incomplete."""
    central, templates = view.workload(CENTRAL), {pod.template for pod in view.pods_of(CENTRAL) if pod.active}
    return central is not None and central.min_ready_seconds == BRAKE and (central.paused or len(templates) > 1)


def reconcile_commands(view: ClusterView, about: Iterable[str], *, begun: bool = False) -> tuple[str, ...]:
    """Return the commands that make NODE_IPS, OVN_DB_IPS, the labels and the replica count match the Raft members.

    ``about`` lists the hosts of interest. If it is not empty and no command concerns one of them, return no commands.
    ``begun`` means that an unfinished run has changed the configuration. To avoid undoing that run, the commands then
    only restore the pods and labels of members that are in NODE_IPS.
    """
    steps = list(reconcile_steps(view))
    if begun and not any(isinstance(step, StopCentral) for step, _ in steps):
        podless = {host for host in view.node_ips if view.central_pod(view.name_at(host)) is None}
        podless &= health.all_member_hosts(view) or podless
        staying = podless | (health.all_member_hosts(view) & {*view.node_ips} if begun else set())
        steps = [(step, hosts) for step, hosts in steps if isinstance(step, Label | Scale) and hosts & staying]
    led = (health.member_hosts(view, database) for database in DATABASES if view.leader(database) is not None)
    if any(len(hosts) > len({*hosts}) <= majority(len(hosts)) for hosts in led):
        # A stale server ID raises the quorum size, and Kubernetes is unaware of it. Do not start a rollout if it would
        # restart a member that quorum needs.
        steps = [(step, hosts) for step, hosts in steps if not isinstance(step, SetEnv | ResumeRollout)]
    # A pod can be Ready although its servers have stopped or are not members, because its probe has not failed yet.
    # Kubernetes would then count that pod as available, and might delete a member that quorum needs. Keep only the
    # steps that delete no pod.
    running = health.all_member_hosts(view) & {host for db in DATABASES for host in health.running_hosts(view, db)}
    queried = {report.node for report in view.reports}
    if any(
        pod.ready and pod.active and pod.node in queried and pod.address not in running for pod in view.pods_of(CENTRAL)
    ):
        grows = (central := view.workload(CENTRAL)) is not None and central.replicas < len(desired_node_ips(view))
        steps = [(step, hosts) for step, hosts in steps if isinstance(step, Label | Scale if grows else Label)]
    if (about := frozenset(about)) and all(about.isdisjoint(hosts) for _, hosts in steps):
        return ()
    lines = [(step, command) for step, _ in steps for command in step.commands(view)]
    # kubectl label needs --overwrite on the nodes that already have the label with a different value.
    other = [node.name for node in view.nodes if view.label[0] in node.labels]
    return tuple(f"{line}{' --overwrite' * (isinstance(step, Label) and step.node in other)}" for step, line in lines)
