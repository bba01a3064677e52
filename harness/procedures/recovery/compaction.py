"""Decide which databases a recovery or an offline restore must compact once all their members have joined."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.database_copy import LAST_COPY
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.recovery.facts import RecoveryFacts
from harness.procedures.recovery.final_steps import find_client_steps
from harness.procedures.steps.compaction import keeps_bootstrap_snapshot

_COMPACT_LATER_NOTE = (
    "after you have added the other members, run ovnswap apply recover again. It then only compacts the logs, so that "
    "no member keeps the bootstrap snapshot"
)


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
