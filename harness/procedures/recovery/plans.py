"""Turn a recovery decision into a plan. The builders do not choose which copy survives."""

from collections.abc import Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Node, health
from harness.cluster.preflight import OK, Check
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.planning.client_updates import add_controller_restart
from harness.procedures.planning.lookup import is_host_ready
from harness.procedures.recovery import damaged_files, sources
from harness.procedures.recovery.decisions import (
    CleanUp,
    CreateEmptySb,
    Decision,
    Rebuild,
    RebuildFromFile,
    RebuildWithEmptySb,
    Reconcile,
    Refuse,
    Rejoin,
    Restart,
    StartOtherMembers,
)
from harness.procedures.recovery.facts import RecoveryFacts, is_stopped
from harness.procedures.recovery.losses import describe_quorum
from harness.procedures.recovery.plan_parts import check_installation, create_plan, set_client_addresses, update_clients
from harness.procedures.recovery.plan_rebuild import plan_rebuild, plan_rebuild_from_file, plan_rebuild_with_empty_sb
from harness.procedures.recovery.plan_rejoin import plan_reconcile, plan_rejoin
from harness.procedures.repair import build_node_ips_steps
from harness.procedures.steps import Step, StopCentral
from harness.util.phrases import join_names


def build_recovery_plan(facts: RecoveryFacts, decision: Decision) -> Plan:
    """Return the plan that implements ``decision``."""
    match decision:
        case Refuse():
            return create_plan(decision.node, (), "", checks=decision.checks)
        case Restart():
            return _plan_restart(facts.view, decision)
        case Rebuild():
            return plan_rebuild(facts, decision.cluster)
        case RebuildFromFile():
            return plan_rebuild_from_file(facts, decision.cluster)
        case RebuildWithEmptySb():
            return _warn_about_empty_sb(plan_rebuild_with_empty_sb(facts, decision.cluster))
        case CreateEmptySb():
            return _warn_about_empty_sb(_plan_empty_sb(facts, decision.members))
        case StartOtherMembers():
            return _plan_start_of_other_members(facts.view, decision)
        case Rejoin():
            return plan_rejoin(facts, decision)
        case Reconcile():
            return plan_reconcile(facts, decision)
        case CleanUp():
            return decision.plan


def _plan_restart(view: ClusterView, restart: Restart) -> Plan:
    """Return a plan that restarts ovn-central, including the labels and addresses of members that are down."""
    down = [host for host in restart.hosts if not is_host_ready(view, host)]
    missing = tuple(dict.fromkeys([*down, *(host for loss in restart.losses for _, host in loss.missing)]))
    stale = [
        node.address for database, node in restart.kicked if node.address in _list_members(view, restart, database)
    ]
    missing = tuple(dict.fromkeys([*missing, *stale]))
    notes = []
    rejoining = [host for host in missing if host in stale]
    if rejoining:
        names = join_names(map(view.name_at, rejoining))
        notes.append(f"the old server IDs of {names} remain members. Afterwards, run ovnswap status to remove them")
    if absent := [host for host in missing if host not in rejoining]:
        names = join_names(map(view.name_at, absent))
        notes.append(
            f"the membership still includes {names}. Afterwards, run ovnswap status for replacement instructions"
        )
    order = "enough members still have their data, so they only need to be started"
    order += "".join(f"; {node.name} rejoins {database} without its old file" for database, node in restart.kicked)
    checks = [Check("MAJORITY", OK, describe_quorum(loss)) for loss in restart.losses]
    plan = create_plan(restart.node, _build_restart_steps(view, restart, missing), order, notes, checks)
    return add_controller_restart(view, plan)


def _list_members(view: ClusterView, restart: Restart, database: Database) -> set[str]:
    """Return the hosts of the members of ``database``, according to the running servers and to the best copy."""
    stored = (host for loss in restart.losses if loss.database is database for _, host in loss.best.members)
    return {*health.member_hosts(view, database), *stored}


def _build_restart_steps(view: ClusterView, restart: Restart, missing: tuple[str, ...]) -> Iterator[Step]:
    """Yield the steps of a restart. They do not wait for the servers on the ``missing`` hosts."""
    hosts = restart.hosts
    if not is_stopped(view):
        # With a kicked server, a leader may appear briefly. Do not let StopCentral refuse because of such a leader.
        leaderless = () if restart.kicked else tuple(db.value for db in DATABASES)
        yield steps.StopCentral(leaderless, ())
    yield from build_node_ips_steps(view, hosts)
    for database, node in restart.kicked:
        yield steps.SetOldAside(database, node.name, node.address, view.directory)
    yield from (steps.Unlabel(node.name, view.label[0]) for node in view.labelled() if node.address not in hosts)
    members = [member for host in hosts if (member := view.node_at(host)) is not None]
    yield from (steps.Label(node.name, *view.label) for node in members if node not in view.labelled())
    yield steps.Scale(CENTRAL, len(hosts))
    yield steps.AwaitInOrder(missing)
    yield from set_client_addresses(view, hosts)


def _plan_empty_sb(facts: RecoveryFacts, members: list[Node]) -> Plan:
    bootstrap = damaged_files.build_bootstrap_steps(facts.view, members, facts.gone)
    order = f"create an empty sb on {members[0].name}, then start the other nodes; nb keeps its files"
    return _plan_sb_joins(facts.view, members, bootstrap, order)


def _warn_about_empty_sb(plan: Plan) -> Plan:
    checks, notes = (damaged_files.EMPTY_SB, *plan.checks), (*plan.notes, damaged_files.EMPTY_SB_NOTE)
    return replace(plan, checks=checks, notes=notes)


def _plan_start_of_other_members(view: ClusterView, decision: StartOtherMembers) -> Plan:
    members = decision.members
    if not decision.starts_sb:
        return _plan_sb_joins(view, members, [], "start the other nodes, which nb needs for quorum")
    start = sources.build_sb_start_steps(view, members)
    return _plan_sb_joins(view, members, start, f"start sb on {members[0].name}, then start the other nodes")


def _plan_sb_joins(view: ClusterView, members: list[Node], bootstrap: list[Step], order: str) -> Plan:
    """Return a plan that runs the steps ``bootstrap``, lets the other ``members`` join sb and updates the clients."""
    after = tuple(node.address for node in members)
    down = tuple(sorted(set(health.member_hosts(view, Database.NB)).difference(after)))
    plan_steps = (*bootstrap, *damaged_files.build_join_steps(view, members, down), *update_clients(view, after))
    keeps_pods = not any(isinstance(step, StopCentral) for step in plan_steps)
    return create_plan(members[0], plan_steps, order, checks=check_installation(view, after, keeps_pods=keeps_pods))
