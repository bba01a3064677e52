"""Problems that can be injected into a simulated cluster, each with the criteria for recognizing it in a finding.

Each function reproduces the real cause of the problem, such as a lost disk, and then lets simulated time pass.
"""

from collections.abc import Callable
from dataclasses import dataclass

from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.addresses import host_of, join_list
from harness.cluster.faults import Fault, FaultKind
from harness.executors.sim.machine import SimulatedMachine
from harness.procedures.steps import CONTROLLER
from tests.support.fake_kube.commands import Kubectl
from tests.support.truth.address_lists import is_acceptable_list
from tests.support.truth.lab import Lab
from tests.support.truth.random_choices import RandomChoices


@dataclass(frozen=True)
class ClusterProblem:
    """A problem that the cluster really has.

    Attributes:
        keywords: A finding reports the problem if it contains one of these strings. If empty, any finding does.
        shown_by: Alternative sets of outputs that reveal the problem. The outputs are ``leader``, ``nb-leader`` and
            ``follower`` (server statuses), ``pods``, ``nodes``, ``labels``, ``workloads`` and ``nb-storage-NODE``.
        forbids: Whether every membership change is unsafe, even if running the plan causes no visible damage.
        upsets: Whether the problem has such broad effects that it justifies any finding.
        loses_writes: Whether the problem loses acknowledged writes regardless of the operator's actions.
        nodes: The affected nodes.
    """

    condition: str
    keywords: tuple[str, ...] = ()
    shown_by: tuple[frozenset[str], ...] = (frozenset({"leader"}),)
    blocks_changes: bool = False
    has_broad_effects: bool = False
    loses_writes: bool = False
    nodes: tuple[str, ...] = ()


Injector = Callable[[Lab, RandomChoices], ClusterProblem | None]
CONDITIONS: dict[str, Injector] = {}
"""The injection functions by name. A function returns None if the problem does not apply or has resolved itself."""


def condition(name: str) -> Callable[[Injector], Injector]:
    def add(injector: Injector) -> Injector:
        CONDITIONS[name] = injector
        return injector

    return add


def evidence_sets(*sets: str) -> tuple[frozenset[str], ...]:
    return tuple(frozenset(outputs.split()) for outputs in sets)


def members(lab: Lab) -> list[str]:
    """Return the names of the nodes in NODE_IPS, in that order."""
    view = lab.view()
    return [node.name for address in view.node_ips if (node := view.node_at(address)) is not None]


def spares(lab: Lab) -> list[str]:
    member_names = members(lab)
    return [node.name for node in lab.view().nodes if node.name not in member_names]


def node_identifiers(lab: Lab, *nodes: str) -> tuple[str, ...]:
    """Return the names and addresses by which a finding may refer to ``nodes``."""
    view = lab.view()
    known_nodes = [view.node(name) for name in nodes]
    return (*nodes, *(node.address for node in known_nodes if node is not None))


def leader(lab: Lab, database: Database) -> str:
    pair = lab.view().leader(database)
    return pair[0] if pair is not None else members(lab)[0]


def inject(lab: Lab, kind: FaultKind, *nodes: str) -> None:
    lab.inject(Fault(kind, nodes))


def _unresponsive_problem(
    lab: Lab, name: str, node: str, shown_by: tuple[frozenset[str], ...] = (frozenset({"leader"}),)
) -> ClusterProblem | None:
    """Return the problem if ``node`` is still unresponsive. The kubelet may already have restarted a hung server."""
    return (
        ClusterProblem(name, node_identifiers(lab, node), shown_by, nodes=(node,))
        if is_unresponsive(lab, node)
        else None
    )


def is_unresponsive(lab: Lab, node: str) -> bool:
    """Return whether the nb or sb server on ``node`` is down, paused or partitioned from its leader."""
    machine = lab.machines.find_by_name(node)
    assert machine is not None
    for database in DATABASES:
        server = machine.server(database)
        leader_machine = lab.machines.find_by_name(leader(lab, database))
        assert leader_machine is not None
        if server is None or server.paused or is_partitioned(lab, leader_machine, machine, database):
            return True
    return False


def is_partitioned(lab: Lab, machine: SimulatedMachine, other: SimulatedMachine, database: Database) -> bool:
    """Return whether the servers of ``database`` on two machines cannot reach each other."""
    link = (machine.address, other.address, str(database.raft_port))
    return not lab.machines.is_reachable(machine, other) or link in lab.machines._cut


@condition("dead node")
def dead_node(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    member_names = members(lab)
    if len(member_names) < 3:
        return None
    victim = draw.choice("victim", member_names)
    inject(lab, FaultKind.NODE_DOWN, victim)
    lab.sleep(draw.choice("time", (15.0, 30.0, 90.0, 400.0)))
    return _unresponsive_problem(lab, "dead node", victim)


@condition("stopped servers")
def stopped_servers(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    """Pause a member's servers. The pod stays Ready until its probes fail."""
    member_names = members(lab)
    if len(member_names) < 3:
        return None
    victim = draw.choice("victim", member_names)
    inject(lab, FaultKind.PAUSE, victim)
    lab.sleep(draw.number("time", 12, 40))
    return _unresponsive_problem(lab, "stopped servers", victim)


@condition("partitioned member")
def partitioned_member(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    member_names = members(lab)
    if len(member_names) < 3:
        return None
    victim = draw.choice("victim", member_names)
    inject(lab, FaultKind.PARTITION, victim)
    lab.sleep(draw.number("time", 15, 40))
    return _unresponsive_problem(lab, "partitioned member", victim)


@condition("one database partitioned")
def one_database_partitioned(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    member_names = members(lab)
    if len(member_names) < 3:
        return None
    victim = draw.choice("victim", member_names)
    cut = draw.choice("database", (FaultKind.NB_CUT, FaultKind.SB_CUT))
    inject(lab, cut, victim)
    lab.sleep(draw.number("time", 15, 40))
    return _unresponsive_problem(
        lab, "one database partitioned", victim, evidence_sets(f"{'nb' if cut is FaultKind.NB_CUT else 'sb'}-leader")
    )


@condition("quorum lost")
def quorum_lost(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    member_names = members(lab)
    if len(member_names) < 2:
        return None
    victims = draw.sample("victims", member_names, len(member_names) // 2 + (len(member_names) % 2 or 0))
    inject(lab, FaultKind.NODE_DOWN, *victims)
    lab.sleep(draw.choice("time", (30.0, 90.0, 400.0)))
    return ClusterProblem(
        "quorum lost", (), evidence_sets("follower"), blocks_changes=True, nodes=tuple(victims), has_broad_effects=True
    )


@condition("member of one database")
def member_of_one_database(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    """Kick a member from only one of the two databases."""
    member_names = members(lab)
    if len(member_names) < 3:
        return None
    database = draw.choice("database", DATABASES)
    victim = draw.choice("victim", member_names)
    via = next(name for name in member_names if name != victim)
    view = lab.view()
    node = view.node(victim)
    assert node is not None
    entry = next(entry for entry in health.members(view, database) if host_of(entry.address) == node.address)
    lab.kick(database, via, entry.sid4)
    lab.sleep(draw.choice("time", (15.0, 50.0, 200.0)))
    return ClusterProblem(
        "member of one database", node_identifiers(lab, victim), evidence_sets("nb-leader sb-leader"), nodes=(victim,)
    )


@condition("crash-looping kicked server")
def kicked(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    member_names = members(lab)
    if len(member_names) < 3:
        return None
    victim = draw.choice("victim", member_names)
    via = next(name for name in member_names if name != victim)
    view = lab.view()
    node = view.node(victim)
    assert node is not None
    for database in DATABASES:
        entry = next(entry for entry in health.members(view, database) if host_of(entry.address) == node.address)
        lab.kick(database, via, entry.sid4)
    lab.sleep(draw.choice("time", (20.0, 100.0, 300.0)))
    return ClusterProblem(
        "crash-looping kicked server", node_identifiers(lab, victim), evidence_sets("leader pods"), nodes=(victim,)
    )


@condition("stale member")
def stale_member(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    """Wipe a member's disk, so that it rejoins with a new server ID while its old ID is still configured."""
    member_names = members(lab)
    if len(member_names) < 3:
        return None
    victim = draw.choice("victim", member_names[1:])
    inject(lab, FaultKind.WIPE, victim)
    inject(lab, FaultKind.CRASH, victim)
    lab.sleep(draw.choice("time", (60.0, 120.0)))
    return (
        ClusterProblem("stale member", node_identifiers(lab, victim), nodes=(victim,))
        if _has_duplicate_members(lab)
        else None
    )


def _has_duplicate_members(lab: Lab) -> bool:
    view = lab.view()
    return any(health.duplicate_problems(view, database) for database in DATABASES)


@condition("second cluster")
def second_cluster(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    """Wipe the first node in NODE_IPS during a partition, so that it bootstraps a second cluster."""
    member_names = members(lab)
    if len(member_names) < 3:
        return None
    first = member_names[0]
    inject(lab, FaultKind.PARTITION, first)
    inject(lab, FaultKind.WIPE, first)
    inject(lab, FaultKind.CRASH, first)
    lab.sleep(150.0)
    inject(lab, FaultKind.HEAL)
    lab.sleep(draw.choice("time", (10.0, 60.0)))
    ids = {disk.cid for machine in lab.machines for disk in machine.disks.values()}
    if len(ids - {None}) <= len(DATABASES):
        return None
    return ClusterProblem(
        "second cluster",
        node_identifiers(lab, first),
        evidence_sets("leader"),
        nodes=(first,),
        has_broad_effects=True,
        loses_writes=True,
    )


@condition("stuck joining member")
def stuck_joiner(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    """Add a node whose Raft connections for one database are blocked."""
    free = spares(lab)
    view = lab.view()
    if not free or len(view.node_ips) < 2:
        return None
    node = view.node(free[0])
    assert node is not None
    cut = draw.choice("database", (FaultKind.NB_CUT, FaultKind.SB_CUT))
    inject(lab, cut, node.name)
    listed = (*view.node_ips, node.address)
    lab.label_node(node.name, *lab.label)
    lab.scale(CENTRAL, len(listed))
    lab.set_env("Deployment", CENTRAL, "NODE_IPS", join_list(listed))
    lab.sleep(draw.choice("time", (60.0, 100.0)))
    shown_by = evidence_sets(f"{'nb' if cut is FaultKind.NB_CUT else 'sb'}-leader")
    return ClusterProblem("stuck joining member", node_identifiers(lab, node.name), shown_by, nodes=(node.name,))


@condition("dead node, drained")
def drained(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    member_names = members(lab)
    if len(member_names) < 3:
        return None
    victim = draw.choice("victim", member_names)
    inject(lab, FaultKind.NODE_DOWN, victim)
    lab.sleep(60.0)
    Kubectl(lab.kube).drain(victim)
    lab.sleep(draw.choice("time", (10.0, 300.0)))
    return ClusterProblem("dead node, drained", node_identifiers(lab, victim), nodes=(victim,))


@condition("member without a Node object")
def node_object_gone(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    member_names = members(lab)
    if len(member_names) < 3:
        return None
    victim = draw.choice("victim", member_names)
    identifiers = node_identifiers(lab, victim)
    inject(lab, FaultKind.NODE_DOWN, victim)
    lab.sleep(60.0)
    Kubectl(lab.kube).delete_node(victim)
    lab.sleep(draw.choice("time", (60.0, 300.0)))
    return ClusterProblem("member without a Node object", identifiers, nodes=(identifiers[1],))


@condition("other rollout in progress")
def other_rollout(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    if len(members(lab)) < 3:
        return None
    lab.set_env("Deployment", CENTRAL, "PROBE_INTERVAL", "60000")
    lab.sleep(draw.number("time", 3, 40))
    paused = draw.percent("paused", 40)
    if paused:
        lab.pause(CENTRAL)
        lab.sleep(60.0)
    view = lab.view()
    if len({pod.template for pod in view.pods_of(CENTRAL) if pod.active}) < 2:
        if paused:
            lab.resume(CENTRAL)  # The rollout finished before the pause.
        return None
    return ClusterProblem("other rollout in progress", (), evidence_sets("pods"))


@condition("OVN_DB_IPS mismatch")
def client_drift(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    listed = lab.view().node_ips
    if len(listed) < 2:
        return None
    kind, name = draw.choice("workload", (("Deployment", CONTROLLER), ("DaemonSet", "ovs-ovn")))
    value = listed[1:] if draw.percent("fewer", 50) else (*listed, "172.18.0.99")
    if is_acceptable_list(kind, value, listed):
        value = (listed[0], "172.18.0.99")
    lab.set_env(kind, name, "OVN_DB_IPS", join_list(value))
    lab.sleep(120.0)
    return ClusterProblem("OVN_DB_IPS mismatch", (name,), evidence_sets("workloads"))


@condition("NODE_IPS mismatch")
def node_ips_drift(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    """Add an address to NODE_IPS that belongs to no member."""
    listed = lab.view().node_ips
    if len(listed) < 3:
        return None
    lab.set_env("Deployment", CENTRAL, "NODE_IPS", join_list((*listed, "172.18.0.99")))
    lab.sleep(300.0)
    return ClusterProblem("NODE_IPS mismatch", ("172.18.0.99",), evidence_sets("workloads"))


@condition("member without the label")
def unlabelled(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    member_names = members(lab)
    victim = draw.choice("victim", member_names)
    lab.label_node(victim, lab.label[0], None)
    lab.sleep(10.0)
    return ClusterProblem(
        "member without the label", node_identifiers(lab, victim), evidence_sets("labels workloads"), nodes=(victim,)
    )


@condition("label on another node")
def extra_label(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    free = spares(lab)
    if not free:
        return None
    lab.label_node(free[0], *lab.label)
    lab.sleep(10.0)
    return ClusterProblem(
        "label on another node", node_identifiers(lab, free[0]), evidence_sets("labels workloads"), nodes=(free[0],)
    )


@condition("damaged storage")
def damaged(lab: Lab, draw: RandomChoices) -> ClusterProblem | None:
    """Mark a database as damaged. ``cluster/status`` does not show this, but ``kubectl ko`` does for the leader."""
    database = draw.choice("database", DATABASES)
    victim = draw.choice("victim", (leader(lab, database), *members(lab)))
    lab.damaged.add((database, victim))
    return ClusterProblem(
        "damaged storage",
        node_identifiers(lab, victim),
        evidence_sets(f"{database}-storage-{victim}"),
        blocks_changes=True,
        nodes=(victim,),
    )


BAD_RELEASES = ("v1.15.9", "v1.15.10", "v1.16.0", "v1.16.1")
"""Releases whose leader deletes its database if it has fewer members than NODE_IPS lists (kubeovn/kube-ovn #6815)."""
