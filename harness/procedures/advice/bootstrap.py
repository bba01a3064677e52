"""Protect a member that is about to be started from the bootstrap snapshot (see :mod:`..steps.compaction`)."""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.addresses import host_of
from harness.procedures.advice.remedy import Remedy
from harness.procedures.diagnosis import advice_commands
from harness.procedures.steps.compaction import format_compaction, keeps_bootstrap_snapshot, sort_leader_last
from harness.util.quoting import Expression

_IS_NOT_JOINING = "grep -Eq '^Status: (cluster member|disconnected)'"
"""The test of a server's status. Without quorum, a member reports that it is disconnected, and can still compact."""


def compact_before_start(view: ClusterView, start: Remedy) -> Remedy:
    """Return the fix ``start``, which starts members, preceded by a compaction if the running members need one.

    No status shows which member bootstrapped the cluster, and the order of NODE_IPS may have changed since then. Every
    member that is not running therefore counts as that member.
    """
    commands = [command for database in DATABASES if (command := _format_command(view, database))]
    if not commands:
        return start
    which = "first command" if len(commands) == 1 else "first two commands"
    text = (
        "compact the logs of the running members"
        + (f" with the {which}" if start.commands else "")
        + ", because their bootstrap snapshot can split the cluster if a returning member's file is damaged. Then "
        + start.text
    )
    return replace(start, text=text, commands=(*commands, *start.commands), kubectl_loops=len(commands))


def _format_command(view: ClusterView, database: Database) -> str:
    """Return a command that compacts the members which could send the bootstrap snapshot, or "" if there are none."""
    members = set(health.member_hosts(view, database))
    if members <= health.running_hosts(view, database):
        return ""
    exposed = [
        (node, status)
        for node, status in view.statuses(database)
        if keeps_bootstrap_snapshot(status)
        and host_of(status.address) in members
        and not health.is_foreign(view, database, status)
    ]
    # A server that has not applied any entry has nothing to compact, so the advice would repeat forever.
    exposed = [(node, status) for node, status in exposed if status.log_end - status.unapplied > status.log_start]
    if not exposed:
        return ""
    pods = " ".join(advice_commands.pod_on(view, node) for node, _ in sort_leader_last(exposed))
    compact = format_compaction(view, Expression("$p"), database, _IS_NOT_JOINING)
    return f"for p in {pods}; do {compact}; done"
