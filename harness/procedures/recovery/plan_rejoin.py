"""Build the plans that keep the running databases and make other nodes join them."""

from collections.abc import Iterator

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Node, health
from harness.cluster.preflight import Check
from harness.procedures import steps
from harness.procedures.diagnosis.advice_forecast import describe_stall
from harness.procedures.diagnosis.base import Files
from harness.procedures.diagnosis.conditions import tls
from harness.procedures.diagnosis.releases import check_leader_lookup
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.planning.client_updates import add_controller_restart
from harness.procedures.recovery.decisions import Joins, Reconcile, Rejoin, RejoiningNode
from harness.procedures.recovery.facts import RecoveryFacts
from harness.procedures.recovery.plan_parts import (
    create_plan,
    restart_write_clients,
    set_client_addresses,
    start_member,
)
from harness.procedures.repair import build_node_ips_steps, is_needed_for_quorum
from harness.procedures.rules.queries import find_stale_entries
from harness.procedures.steps import Step


def plan_rejoin(facts: RecoveryFacts, decision: Rejoin) -> Plan:
    """Return a plan that sets the discarded copies aside and makes their servers rejoin."""
    view, joins = facts.view, decision.joins
    discard_steps = _build_discard_steps(facts, joins)
    plan_steps = [
        *discard_steps,
        *_build_join_steps(view, joins),
        steps.ResetAgents(),
        *restart_write_clients(view, lookup.read_node_ips(view)),
    ]
    order = "set the discarded copies aside and make their servers rejoin; nothing else changes"
    checks = check_leader_lookup(view, (node.address for node in joins.nodes))
    return create_plan(decision.node, plan_steps, order, _build_notes(discard_steps), checks)


def plan_reconcile(facts: RecoveryFacts, decision: Reconcile) -> Plan:
    """Return a plan that removes the lost nodes from NODE_IPS, and adds the other listed nodes as members."""
    view, joins, first = facts.view, decision.joins, decision.first
    discard_steps = _build_discard_steps(facts, joins)
    plan_steps = [*discard_steps]
    plan_steps += [
        steps.Unlabel(node.name, view.label[0]) for node in view.labelled() if node.address not in joins.hosts
    ]
    notes = _build_notes(discard_steps)
    if lookup.read_node_ips(view) != joins.hosts:
        set_node_ips = steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", joins.hosts)
        if stall := describe_stall(view, [set_node_ips]):
            notes.append(f"the plan changes NODE_IPS{stall}")
        plan_steps += [set_node_ips, steps.Scale(CENTRAL, len(joins.hosts))]
        plan_steps += [steps.RolloutStatus("Deployment", CENTRAL), steps.AwaitVoter(first.name, first.address)]
    plan_steps += [*_build_join_steps(view, joins), steps.ResetAgents(), *set_client_addresses(view, joins.hosts)]
    order = (
        "both databases have a leader again, so reconcile the addresses and labels, and add the nodes that are not "
        "members yet"
    )
    checks: list[Check] = []
    if joins.nodes:
        checks += tls.tls_switched.detect(view)
    checks += check_leader_lookup(view, (node.address for node in joins.nodes))
    plan = create_plan(decision.node, plan_steps, order, notes, checks)
    return add_controller_restart(view, plan)


def _build_notes(discard_steps: list[Step]) -> list[str]:
    return [
        f"data that only {node} has will remain only in its backup and its *.aside-TIME files (apply reports the row "
        "count)"
        for node in dict.fromkeys(step.source for step in discard_steps if isinstance(step, steps.Backup))
    ]


def _build_discard_steps(facts: RecoveryFacts, joins: Joins) -> list[Step]:
    """Return the steps that back up and set aside the discarded copies, and restart the nodes that rejoin."""
    view, placed = facts.view, len(joins.hosts) - len(joins.without_pod)
    plan_steps: list[Step] = []
    # Scale up first. Otherwise, the replacement for a restarted pod could be scheduled onto another member's node that
    # has no pod.
    if joins.rejoining and lookup.require_central(view).replicas < placed:
        plan_steps.append(steps.Scale(CENTRAL, placed))
    plan_steps += _build_rejoin_steps(facts, joins.rejoining)
    plan_steps += [steps.SetAside(db, node.name, node.address, view.directory, True) for db, node in joins.outside]
    return plan_steps


def _build_rejoin_steps(facts: RecoveryFacts, rejoining: list[RejoiningNode]) -> Iterator[Step]:
    """Yield the steps that make the servers on each node rejoin the cluster that is kept."""
    view = facts.view
    live_in_both = {*view.node_ips}.intersection(*(health.live_hosts(view, db) for db in DATABASES))
    # Databases in which a live server has replaced a dead one, so they can tolerate another restart.
    healed: list[Database] = []
    for number, item in enumerate(rejoining, start=1):
        node = item.node
        yield from _back_up_foreign_servers(item, facts.files)
        down = (*(other.node.address for other in rejoining[number:]), *_find_other_unhealthy_hosts(view, node))
        stale = [db for db in item.foreign if find_stale_entries(view, db, node.address)]
        yield from (steps.RemoveStale(db, node.name, node.address, down) for db in stale)
        unaffected = [db for db in DATABASES if db not in (*item.databases, *healed)]
        if live_in_both and any(is_needed_for_quorum(view, db, node) for db in unaffected):
            yield from _rejoin_with_central_stopped(view, item, live_in_both)
        else:
            yield from _rejoin_with_pod_restart(view, item, down)
            healed += stale


def _back_up_foreign_servers(item: RejoiningNode, files: Files) -> Iterator[Step]:
    """Yield a backup of each discarded server that responds. Servers that are still joining have nothing to back up."""
    name = item.node.name
    # Check the file names, because an interrupted run may have renamed the files already.
    node_files = files.get(name)
    for database, status in item.foreign.items():
        if (
            status is not None
            and not health.is_joining(status)
            and (node_files is None or node_files.may_have(database))
        ):
            yield steps.Backup(database, name)


def _rejoin_with_central_stopped(view: ClusterView, item: RejoiningNode, live_hosts: set[str]) -> Iterator[Step]:
    """Yield the steps that replace a node's files while ovn-central is stopped, for a node that quorum depends on."""
    node = item.node
    # The first host in NODE_IPS bootstraps a new cluster if it has no file and finds no leader.
    hosts = tuple(sorted(view.node_ips, key=lambda host: host not in live_hosts))
    yield steps.StopCentral((), ())
    yield from build_node_ips_steps(view, hosts)
    for database in item.databases:
        yield steps.SetOldAside(database, node.name, node.address, view.directory, database in item.foreign)
    yield steps.Scale(CENTRAL, len(hosts))


def _rejoin_with_pod_restart(view: ClusterView, item: RejoiningNode, down: tuple[str, ...]) -> Iterator[Step]:
    node = item.node
    for database in item.databases:
        yield steps.SetAside(database, node.name, node.address, view.directory, database in item.foreign)
    yield steps.RestartPod(node.name, node.address, tuple(db.value for db in item.databases), down)


def _find_other_unhealthy_hosts(view: ClusterView, node: Node) -> tuple[str, ...]:
    """Return the other members that are down or have a stale server ID. Their repair waits until ``node`` rejoins."""
    with_stale_ids = {host for db in DATABASES for host in health.duplicate_hosts(view, db)}
    down = {host for host in health.all_member_hosts(view) if health.is_down(view, host)}
    return tuple(sorted((with_stale_ids | down) - {node.address}))


def _build_join_steps(view: ClusterView, joins: Joins) -> Iterator[Step]:
    """Yield steps that add the joining nodes one at a time, starting with the nodes that already have a pod."""
    for node in joins.nodes:
        if node not in joins.without_pod:
            yield steps.Label(node.name, *view.label)
            yield steps.AwaitVoter(node.name, node.address, _find_other_unhealthy_hosts(view, node))
    for number, node in enumerate(joins.without_pod, start=len(joins.hosts) - len(joins.without_pod) + 1):
        yield from (steps.SetOldAside(db, node.name, node.address, view.directory, True) for db in DATABASES)
        yield from start_member(view, node, number)
