"""The last steps of a recovery or a restore, after a database has gone back in time.

They bring the clients and the pods' ports in line with the database, and can reconnect nodes to sb before the rollout
of ovs-ovn reaches them. After a recovery or an offline restore, they also compact a database once all its members have
joined.
"""

from collections.abc import Collection
from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.client_lists import may_list_none
from harness.cluster.database_copy import LAST_COPY
from harness.cluster.switches import OVS_APP
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.recovery.facts import RecoveryFacts
from harness.procedures.steps import Step
from harness.procedures.steps.compaction import keeps_bootstrap_snapshot

_CLIENT_STEPS = (steps.ResetAgents, steps.RestartWriter, steps.AwaitClients, steps.RestartOutdated, steps.ConfirmEnd)

RECONNECT_NOTE = (
    "ovs-ovn pods may list no surviving member, so the plan sets ovn-remote in those pods before their rollout. A "
    "container restart reverts that. If such a node loses sb again, delete its ovs-ovn pod"
)

_COMPACT_LATER_NOTE = (
    "unless you add the other members with ovnswap apply, run ovnswap apply recover again afterwards. It then only "
    "compacts the logs, so that no member keeps the bootstrap snapshot"
)


def add_final_steps(view: ClusterView, plan: Plan, databases: Collection[Database]) -> Plan:
    """Return ``plan`` with the steps that must follow the replacement of ``databases``, where it lacks them."""
    if not databases:
        return add_reconnection(view, plan)
    start = find_client_steps(plan)
    existing = plan.steps[start:]
    missing: list[Step] = []
    if Database.NB in databases:
        # This precedes the controller's restart, which re-creates the ports that running pods lack.
        missing.append(steps.RemoveOutdatedPorts())
    if Database.SB in databases and steps.ResetAgents() not in plan.steps:
        missing.append(steps.ResetAgents())
    for client in lookup.find_clients(view):
        updates = [step for step in existing if isinstance(step, steps.SetEnv) and step.workload == client.name]
        is_restarted = steps.RestartWriter(client.app) in existing or any(not step.satisfied(view) for step in updates)
        if client.kind == "Deployment" and not is_restarted:
            missing += [steps.RestartWriter(client.app), steps.AwaitClients(client.name)]
    return add_reconnection(view, replace(plan, steps=(*plan.steps[:start], *missing, *existing)))


def find_client_steps(plan: Plan) -> int:
    """Return the index from which the steps of ``plan`` change only clients."""
    start = len(plan.steps)
    while start and _changes_only_clients(plan.steps[start - 1]):
        start -= 1
    return start


def _changes_only_clients(step: Step) -> bool:
    return isinstance(step, _CLIENT_STEPS) or (isinstance(step, steps.SetEnv) and step.variable == "OVN_DB_IPS")


def add_reconnection(view: ClusterView, plan: Plan) -> Plan:
    """Return ``plan`` with a step that reconnects the nodes, if one of them may list no surviving member.

    A deferred list has a member of every quorum, but a rebuilt sb starts from a minority.
    """
    if steps.ResetAgents() not in plan.steps:
        return plan
    final_view = view
    for step in plan.steps:
        final_view = step.after(final_view)
    down = {node.address for node in view.nodes if not node.ready}
    survivors = tuple(host for host in final_view.node_ips if host not in down)
    daemonsets = [client for client in lookup.find_clients(view) if client.app == OVS_APP]
    if not survivors or not any(may_list_none(view, daemonset, survivors) for daemonset in daemonsets):
        return plan
    # The reset comes second. Otherwise, a server of the old cluster could raise the remembered log index again.
    position = plan.steps.index(steps.ResetAgents())
    plan_steps = (*plan.steps[:position], steps.ReconnectAgents(survivors), *plan.steps[position:])
    return replace(plan, steps=plan_steps, notes=(*plan.notes, RECONNECT_NOTE))


def add_compaction(view: ClusterView, plan: Plan, bootstrapped: Collection[Database]) -> Plan:
    """Return ``plan`` with steps that compact the ``bootstrapped`` databases, and any other that may need it.

    The steps precede those for the clients, because a DaemonSet can roll for hours.
    """
    final_view = view
    for step in plan.steps:
        final_view = step.after(final_view)
    if len(final_view.node_ips) == 1:
        # Any snapshot of a single member lists only that member. A log that starts at 2 lets the advice detect this.
        has_lost_members = len(view.node_ips) > 1
        return replace(plan, notes=(*plan.notes, _COMPACT_LATER_NOTE)) if has_lost_members else plan
    down = _find_hosts_not_awaited(view, plan)
    databases = [db for db in DATABASES if db in bootstrapped or _may_have_single_member_snapshot(view, db)]
    start = find_client_steps(plan)
    compactions = (steps.CompactLog(database, down) for database in databases)
    return replace(plan, steps=(*plan.steps[:start], *compactions, *plan.steps[start:]))


def is_compaction_unfinished(facts: RecoveryFacts, *, is_resumed: bool) -> bool:
    """Check whether a member keeps the snapshot of a cluster that a recovery or a restore has bootstrapped.

    ``is_resumed`` means that the cluster has the record of an unfinished recovery. Printed commands and labs leave no
    record, so the copy that a bootstrap keeps also counts as evidence.
    """
    names = [name for files in facts.files.values() for name in files.names or ()]
    for database in DATABASES:
        was_bootstrapped = is_resumed or any(name.startswith(database.file + LAST_COPY) for name in names)
        if was_bootstrapped and any(keeps_bootstrap_snapshot(status) for _, status in facts.view.statuses(database)):
            return True
    return False


def _may_have_single_member_snapshot(view: ClusterView, database: Database) -> bool:
    """Check whether a snapshot of ``database`` may list only one member. Without a leader, that is unknown."""
    leader = view.leader(database)
    if leader is None or len(leader[1].servers) == 1:
        return True
    return any(keeps_bootstrap_snapshot(status) for _, status in view.statuses(database))


def _find_hosts_not_awaited(view: ClusterView, plan: Plan) -> tuple[str, ...]:
    """Return the hosts whose servers may be unhealthy at the end of ``plan``."""
    for step in reversed(plan.steps):
        if isinstance(step, steps.AwaitVoter | steps.AwaitInOrder):
            return step.down
        if isinstance(step, steps.RestartPod):
            return step.following
    stale = {host for database in DATABASES for host in health.duplicate_hosts(view, database)}
    return tuple(sorted(stale | {host for host in health.all_member_hosts(view) if health.is_down(view, host)}))
