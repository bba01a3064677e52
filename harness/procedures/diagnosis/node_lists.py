"""Kubernetes' lists of ovn-central's nodes: NODE_IPS, OVN_DB_IPS, the label and the number of replicas.

They change by mistake and by half a procedure, and raft's members hold the data: where both disagree, the lists are set
right, and no member goes because of a list.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, health, placement
from harness.cluster.addresses import split_list
from harness.cluster.health import majority
from harness.cluster.rollout_order import BRAKE
from harness.procedures.steps import DeletePod, Label, ResumeRollout, Scale, SetEnv, Step, StopCentral, Unlabel


def wanted(view: ClusterView) -> tuple[str, ...]:
    """The addresses that NODE_IPS should have: the members and labelled nodes that it lists, and the members whose node
    is Ready. If a pod or a client has the same addresses, its order is taken: Kubernetes keeps pods whose template has
    not changed."""
    if not health.all_member_hosts(view):
        return view.node_ips
    up = {node.address for node in view.nodes if node.ready}
    meant = {*health.all_member_hosts(view), *(node.address for node in view.labelled())}
    there = [host for host in view.node_ips if host in meant]
    there += sorted(up.intersection(health.all_member_hosts(view)).difference(there))
    pods = sorted(view.pods_of(CENTRAL), key=lambda pod: not pod.ready)
    given = [pod.env.get("NODE_IPS", "") for pod in pods] + [one.env.get("OVN_DB_IPS", "") for one in view.workloads]
    return next((hosts for hosts in map(split_list, given) if {*hosts} == {*there}), tuple(there))


def changes(view: ClusterView) -> Iterator[tuple[Step, frozenset[str]]]:
    """The steps that set the lists right, each with the hosts that it is about; none if the lists are right or
    unknown."""
    central, hosts, (key, value) = view.workload(CENTRAL), frozenset(wanted(view)), view.label
    if central is None or not hosts or not view.knows(Fact.NODE_IPS):
        return
    # A node may have a member under another address, or one that nobody has told of: then nothing is taken away.
    members = health.all_member_hosts(view)
    unsure = not members or any(view.node_at(host) is None for host in hosts | members)
    podless = frozenset(host for host in hosts if view.central_pod(view.name_at(host)) is None)
    for node in view.nodes if view.knows(Fact.LABELLED) else ():
        is_placed, is_member, pod = node in view.labelled(), node.address in hosts, view.central_pod(node.name)
        if is_member and not is_placed:
            yield Label(node.name, key, value), frozenset({node.address})
        elif is_placed and not is_member and not unsure and not placement.is_reserved(key):
            yield Unlabel(node.name, key), frozenset({node.address})
        is_stray = (podless and not unsure) or (members and not is_placed)
        if is_stray and not is_member and pod is not None and pod.active and not pod.ready:
            yield DeletePod(node.name, node.address), podless | {node.address}  # another one takes its place
    if central.replicas < len(hosts) or (central.replicas > len(hosts) and not unsure):
        yield Scale(CENTRAL, len(hosts)), podless
    # Last, as it restarts pods: Kubernetes waits with that until the others are there.
    if differ := hosts.symmetric_difference(view.node_ips):
        yield SetEnv("Deployment", CENTRAL, "NODE_IPS", wanted(view)), differ
    if central.paused:
        yield ResumeRollout(CENTRAL), frozenset()
    # A pod ends at once if its NODE_IPS lacks its own address, and no rollout replaces it while no pod is Ready.
    given_to = {pod.address: split_list(pod.env.get("NODE_IPS", "")) for pod in view.pods_of(CENTRAL) if pod.active}
    stuck = frozenset(host for host in hosts if given_to.get(host) and host not in given_to[host])
    down = [view.leader(db) is None and len(health.running_hosts(view, db)) < majority(len(hosts)) for db in DATABASES]
    if stuck and (all(down) or (any(down) and not differ and not any(pod.ready for pod in view.pods_of(CENTRAL)))):
        yield from ((StopCentral((), ()), stuck), (Scale(CENTRAL, len(hosts)), stuck))
    for client in view.workloads if view.knows(Fact.CLIENTS) else ():
        given = split_list(client.env.get("OVN_DB_IPS", ""))
        if given and (differ := hosts.symmetric_difference(given)) and not unsure:
            yield SetEnv(client.kind, client.name, "OVN_DB_IPS", wanted(view)), differ


def may_double(view: ClusterView) -> list[str]:
    """The nodes of silent members, if a rollout that nobody steers could cost the majority: a member that has lost its
    file comes back with a second id, and Kubernetes restarts the next one as if the dead id did not count."""
    for database in DATABASES:
        hosts, running = health.member_hosts(view, database), health.running_hosts(view, database)
        silent = [node.name for node in view.nodes if node.ready and node.address in {*hosts} - running]
        if silent and len(running) + len(silent) <= majority(len(hosts) + len(silent)):
            return silent
    return []


def is_held(view: ClusterView) -> bool:
    """Whether a plan of ours steers ovn-central's rollout, or has left it half-way."""
    central, templates = view.workload(CENTRAL), {pod.template for pod in view.pods_of(CENTRAL) if pod.active}
    return central is not None and central.min_ready_seconds == BRAKE and (central.paused or len(templates) > 1)


def typed(view: ClusterView, about: Iterable[str], *, begun: bool = False) -> tuple[str, ...]:
    """The commands that set all lists right; none if no list is wrong for one of the hosts ``about`` (empty: any host).
    ``begun``: an unfinished run has set the lists, so a listed member only gets its pod or label back."""
    found = list(changes(view))
    if begun and not any(isinstance(step, StopCentral) for step, _ in found):
        podless = {host for host in view.node_ips if view.central_pod(view.name_at(host)) is None}
        podless &= health.all_member_hosts(view) or podless
        staying = podless | (health.all_member_hosts(view) & {*view.node_ips} if begun else set())
        found = [(step, hosts) for step, hosts in found if isinstance(step, Label | Scale) and hosts & staying]
    led = (health.member_hosts(view, database) for database in DATABASES if view.leader(database) is not None)
    if any(len(hosts) > len({*hosts}) <= majority(len(hosts)) for hosts in led):
        # Kubernetes does not know that a dead id counts for the majority, and would restart a member that is needed.
        found = [(step, hosts) for step, hosts in found if not isinstance(step, SetEnv | ResumeRollout)]
    # A pod may be Ready whose servers are no members, or have ended: its probe has yet to fail. Then nothing may end a
    # pod, because Kubernetes would take a member that is needed.
    running = health.all_member_hosts(view) & {host for db in DATABASES for host in health.running_hosts(view, db)}
    asked = {report.node for report in view.reports}
    if any(
        pod.ready and pod.active and pod.node in asked and pod.address not in running for pod in view.pods_of(CENTRAL)
    ):
        grows = (central := view.workload(CENTRAL)) is not None and central.replicas < len(wanted(view))
        found = [(step, hosts) for step, hosts in found if isinstance(step, Label | Scale if grows else Label)]
    if (about := frozenset(about)) and all(about.isdisjoint(hosts) for _, hosts in found):
        return ()
    lines = [(step, command) for step, _ in found for command in step.commands(view)]
    other = [node.name for node in view.nodes if view.label[0] in node.labels]  # with another value
    return tuple(f"{line}{' --overwrite' * (isinstance(step, Label) and step.node in other)}" for step, line in lines)
