"""Reconcile the Kubernetes configuration with Raft: NODE_IPS, OVN_DB_IPS, the node label and the replica count.

These settings can drift through a mistake or an incomplete procedure. The Raft membership is authoritative because the
members hold the data. The settings are therefore corrected, and a member is never removed to match them.
"""

import json
from collections.abc import Iterable, Iterator

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, Node, Pod, health, placement
from harness.cluster.addresses import split_list
from harness.cluster.client_lists import can_defer
from harness.cluster.health import majority
from harness.cluster.saved_fields import has_temporary_min_ready
from harness.procedures.diagnosis.advice_commands import format_commands
from harness.procedures.diagnosis.advice_forecast import (
    describe_stall,
    passes_forecast,
    starts_rollout,
    undoes_rollout,
)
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
    central, hosts = view.workload(CENTRAL), frozenset(desired_node_ips(view))
    if central is None or not hosts or not view.knows(Fact.NODE_IPS):
        return
    # Do not remove a label, a replica or a client address if the members are unknown, or if no node has one of the
    # expected addresses. In the second case, a node that looks like a non-member may be a member whose address has
    # changed.
    members = health.all_member_hosts(view)
    is_uncertain = not members or any(view.node_at(host) is None for host in hosts | members)
    podless = frozenset(host for host in hosts if view.central_pod(view.name_at(host)) is None)
    if view.knows(Fact.LABELLED):
        yield from _reconcile_nodes(view, hosts, podless, is_uncertain=is_uncertain)
    yield from _reconcile_deployment(view, central.replicas, podless, is_uncertain=is_uncertain)
    if central.paused:
        yield ResumeRollout(CENTRAL), frozenset()
    if stuck := _find_hosts_needing_full_restart(view, hosts):
        yield from ((StopCentral((), ()), stuck), (Scale(CENTRAL, len(hosts)), stuck))
    if view.knows(Fact.CLIENTS) and not is_uncertain:
        yield from _reconcile_clients(view, hosts)


def _reconcile_deployment(
    view: ClusterView, replicas: int, podless: frozenset[str], *, is_uncertain: bool
) -> list[tuple[Step, frozenset[str]]]:
    """Return the steps that correct ``replicas`` and NODE_IPS.

    NODE_IPS normally comes last, because it restarts pods. The rollout then waits until the missing pods exist before
    it restarts another member.
    """
    desired = desired_node_ips(view)
    hosts = frozenset(desired)
    steps: list[tuple[Step, frozenset[str]]] = []
    if replicas < len(hosts) or (replicas > len(hosts) and not is_uncertain):
        steps.append((Scale(CENTRAL, len(hosts)), podless))
    if differ := hosts.symmetric_difference(view.node_ips):
        update = SetEnv("Deployment", CENTRAL, "NODE_IPS", desired)
        steps.append((update, differ))
        if replicas > len(hosts) and undoes_rollout(view, update):
            steps.reverse()  # During the rollout, scaling down would delete a member's pod instead of the surplus one.
    return steps


def _reconcile_nodes(
    view: ClusterView, hosts: frozenset[str], podless: frozenset[str], *, is_uncertain: bool
) -> Iterator[tuple[Step, frozenset[str]]]:
    """Yield the steps that leave the label and the pods only on ``hosts``. The hosts in ``podless`` have no pod."""
    key, value = view.label
    for node in view.nodes:
        is_placed, is_member = node in view.labelled(), node.address in hosts
        if is_member and not is_placed:
            yield Label(node.name, key, value), frozenset({node.address})
        elif is_placed and not is_member and not is_uncertain and not placement.is_reserved(key):
            yield Unlabel(node.name, key), frozenset({node.address})
        if not is_member and _has_stray_pod(view, node, podless, is_uncertain=is_uncertain):
            yield DeletePod(node.name, node.address), podless | {node.address}  # The Deployment creates a replacement.


def _has_stray_pod(view: ClusterView, node: Node, podless: frozenset[str], *, is_uncertain: bool) -> bool:
    """Return whether the pod on the non-member ``node`` should be deleted, because a listed node needs its replica."""
    pod = view.central_pod(node.name)
    if pod is None or not pod.active or pod.ready:
        return False
    if podless and not is_uncertain:
        return True
    if node in view.labelled():
        return False
    if health.all_member_hosts(view):
        return True
    # No server responds, so the members are unknown. Require that the pod has crashed, and that a listed node exists to
    # take its place. Otherwise, the pod may be the only sign of a member whose address has changed.
    has_crashed = bool(pod.restarts) and all(view.report(db, node.name) is not None for db in DATABASES)
    return has_crashed and any(view.node_at(host) is not None for host in podless)


def _find_hosts_needing_full_restart(view: ClusterView, hosts: frozenset[str]) -> frozenset[str]:
    """Return the ``hosts`` whose pods can start only after the Deployment is scaled to 0 and back.

    A pod exits immediately if its NODE_IPS lacks its own address, and a rollout cannot replace it while another pod
    is not Ready. Scaling to 0 and back re-creates all pods.
    """
    given_to = {pod.address: split_list(pod.env.get("NODE_IPS", "")) for pod in view.pods_of(CENTRAL) if pod.active}
    stuck = frozenset(host for host in hosts if given_to.get(host) and host not in given_to[host])
    down = [view.leader(db) is None and len(health.running_hosts(view, db)) < majority(len(hosts)) for db in DATABASES]
    is_listed = hosts == frozenset(view.node_ips)
    if all(down) or (any(down) and is_listed and _is_rollout_blocked(view, stuck)):
        return stuck
    return frozenset()


def _is_rollout_blocked(view: ClusterView, stuck: frozenset[str]) -> bool:
    """Check whether no pod is Ready, or a pod outside the ``stuck`` hosts keeps failing and uses up maxUnavailable."""
    pods = view.pods_of(CENTRAL)
    if not any(pod.ready for pod in pods):
        return True
    running = {node.address for node in view.nodes if node.ready} - stuck
    return any(pod.active and pod.restarts and not pod.ready and pod.address in running for pod in pods)


def _reconcile_clients(view: ClusterView, hosts: frozenset[str]) -> Iterator[tuple[Step, frozenset[str]]]:
    """Yield a step for each client whose OVN_DB_IPS differs from ``hosts``, unless its update may be deferred."""
    for client in view.workloads:
        given = split_list(client.env.get("OVN_DB_IPS", ""))
        if given and (differ := hosts.symmetric_difference(given)) and not can_defer(view, client, hosts):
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


def find_labeled_former_members(view: ClusterView) -> list[str]:
    """Return the Ready nodes that a client still lists, and whose label the :func:`reconcile_steps` would remove."""
    listed = {host for workload in view.workloads for host in split_list(workload.env.get("OVN_DB_IPS", ""))}
    unlabeled = {step.node for step, _ in reconcile_steps(view) if isinstance(step, Unlabel)}
    return [node.name for node in view.nodes if node.ready and node.name in unlabeled and node.address in listed]


def find_unlabeled_former_members(view: ClusterView) -> list[str]:
    """Return the Ready, unlabeled nodes that the :func:`reconcile_steps` would remove from a client's OVN_DB_IPS."""
    if any(view.leader(database) is None for database in DATABASES):
        return []
    dropped: set[str] = set()
    for step, hosts in reconcile_steps(view):
        if isinstance(step, SetEnv) and step.workload != CENTRAL:
            dropped |= hosts - health.all_member_hosts(view)
    return [node.name for node in view.nodes if node.address in dropped and node.ready and node not in view.labelled()]


def find_stalled_pods(view: ClusterView) -> list[Pod]:
    """Return the pods that cannot start with their outdated NODE_IPS, and that the rollout will never replace.

    While a node is down, its up-to-date pod is unavailable and uses up maxUnavailable, so Kubernetes deletes no old
    pods. The fix is to raise maxUnavailable. Kubernetes may then also replace other outdated pods, but keeps as many
    Ready as there are now. Such pods are therefore accepted only if the Ready pods are enough for quorum.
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
    return stuck if _can_raise_max_unavailable(view, central.updated, others) else []


def is_blocked_by_pause(view: ClusterView, node: Node) -> bool:
    """Check whether a paused rollout keeps a pod on ``node`` that cannot start with its outdated NODE_IPS."""
    central, pod = view.workload(CENTRAL), view.central_pod(node.name)
    if central is None or not central.paused or pod is None or node.address not in view.node_ips:
        return False
    return node.address not in (split_list(pod.env.get("NODE_IPS", "")) or view.node_ips)


def _can_raise_max_unavailable(view: ClusterView, updated: int, pods: list[Pod]) -> bool:
    """Check whether the rollout of ``pods``, of which ``updated`` use the current template, would keep quorum."""
    outdated = [pod for pod in pods if split_list(pod.env.get("NODE_IPS", "")) != view.node_ips]
    if updated != len(pods) - len(outdated):
        return False
    if not outdated:
        return True
    ready = {pod.address for pod in pods if pod.ready}
    for database in DATABASES:
        if not ready <= health.live_hosts(view, database) or 2 * len(ready) <= len(health.members(view, database)):
            return False
    return all(pod.ready for pod in outdated)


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
    return central is not None and has_temporary_min_ready(central) and (central.paused or len(templates) > 1)


def reconcile_commands(view: ClusterView, about: Iterable[str], *, begun: bool = False) -> tuple[str, ...]:
    """Return the commands that make NODE_IPS, OVN_DB_IPS, the labels and the replica count match the Raft members.

    ``about`` lists the hosts of interest. If it is not empty and no command concerns one of them, return no commands.
    ``begun`` means that an unfinished run has changed the configuration. To avoid undoing that run, the commands then
    only restore the pods and labels of members that are in NODE_IPS.
    """
    return advise_reconciliation(view, about, begun=begun)[0]


def advise_reconciliation(
    view: ClusterView, about: Iterable[str], *, begun: bool = False, lost: frozenset[str] = frozenset()
) -> tuple[tuple[str, ...], str]:
    """Return the :func:`reconcile_commands`, and the warning about the write stall that they cause, if any.

    The forecast assumes that the members on the ``lost`` hosts do not return.
    """
    steps = _select_safe_steps(view, begun=begun, lost=lost)
    if (about := frozenset(about)) and all(about.isdisjoint(hosts) for _, hosts in steps):
        return (), ""
    selected = [step for step, _ in steps]
    commands = tuple(line for step in selected for line in format_commands(view, step))
    return commands, describe_stall(view, selected, lost)


def find_updated_clients(view: ClusterView, commands: tuple[str, ...]) -> list[str]:
    """Return the clients whose OVN_DB_IPS the reconcile ``commands`` set, or [] if they also change anything else."""
    steps = [step for step, _ in reconcile_steps(view) if set(format_commands(view, step)) <= set(commands)]
    clients = [step.workload for step in steps if isinstance(step, SetEnv) and not starts_rollout(step)]
    return clients if len(clients) == len(steps) else []


def _select_safe_steps(view: ClusterView, *, begun: bool, lost: frozenset[str]) -> list[tuple[Step, frozenset[str]]]:
    """Return the :func:`reconcile_steps` that may run in the cluster's current state."""
    steps = list(reconcile_steps(view))
    if begun and not any(isinstance(step, StopCentral) for step, _ in steps):
        staying = _find_staying_hosts(view)
        steps = [(step, hosts) for step, hosts in steps if isinstance(step, Label | Scale) and hosts & staying]
    if any(view.leader(database) is None for database in DATABASES):
        # Updating a client does not end an outage, and its restarted pods could not connect.
        steps = [(step, hosts) for step, hosts in steps if not isinstance(step, SetEnv) or starts_rollout(step)]
    # Kubernetes counts a Ready pod without a member as available, and might delete a member that quorum needs.
    if _has_ready_pod_without_member(view) or not passes_forecast(view, [step for step, _ in steps], lost):
        # Only members get a pod, because a new node's pod could not start without the other steps.
        members = health.all_member_hosts(view) or frozenset(view.node_ips)
        steps = [(step, hosts) for step, hosts in steps if _only_adds_pods(view, step) and hosts & members]
    return steps


def _only_adds_pods(view: ClusterView, step: Step) -> bool:
    central = view.workload(CENTRAL)
    grows = isinstance(step, Scale) and central is not None and central.replicas < step.replicas
    return grows or isinstance(step, Label)


def _find_staying_hosts(view: ClusterView) -> set[str]:
    """Return the members that are in NODE_IPS. If the members are unknown, return the listed hosts without a pod."""
    if members := health.all_member_hosts(view):
        return {host for host in view.node_ips if host in members}
    return {host for host in view.node_ips if view.central_pod(view.name_at(host)) is None}


def _has_ready_pod_without_member(view: ClusterView) -> bool:
    """Return whether a pod is Ready although its servers have stopped or are not members.

    This happens until the pod's readiness probe fails. A pod whose join cannot finish does not count. It can stay Ready
    indefinitely, and there is no quorum left to protect.
    """
    running = health.all_member_hosts(view) & {host for db in DATABASES for host in health.running_hosts(view, db)}
    queried = {report.node for report in view.reports} - _find_nodes_joining_without_quorum(view)
    suspects = [pod for pod in view.pods_of(CENTRAL) if pod.ready and pod.active and pod.address not in running]
    # The leaders report on every member, so their status is enough to show that a pod has none.
    if all(view.leader(db) is not None and not view.leader_is_derived(db) for db in DATABASES):
        return bool(suspects)
    return any(pod.node in queried for pod in suspects)


def _find_nodes_joining_without_quorum(view: ClusterView) -> set[str]:
    """Return the nodes with a joining server if both databases have too few running members to elect a leader."""
    for database in DATABASES:
        members, running = health.members(view, database), health.running_hosts(view, database)
        if view.leader(database) is not None or (members and len(running) >= majority(len(members))):
            return set()
    return {node for database in DATABASES for node, status in view.statuses(database) if health.is_joining(status)}
