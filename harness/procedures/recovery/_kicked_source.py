"""The rule for a rebuild whose source node was kicked from the other database.

The source node starts first. It would crash-loop with its old file of that database, and bootstrap a second cluster
without one. The recovery must therefore rebuild both databases, although one of them is not lost.
"""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import DATABASES, Database, Node, health
from harness.procedures.recovery.decisions import NewCluster
from harness.procedures.recovery.facts import RecoveryFacts, format_request
from harness.procedures.recovery.losses import DatabaseLoss
from harness.procedures.recovery.questions import copy_choice_error


def is_chosen_node_kicked(facts: RecoveryFacts, database: Database, loss: DatabaseLoss | None = None) -> bool:
    """Check whether the node that ``--copy`` names was kicked from ``database``. Pass ``loss`` if it has no leader."""
    node = facts.view.node(facts.choice.node)
    if node is None or facts.choice.file:
        return False
    return _was_kicked(facts, node, database, loss)


def mark_lost_if_chosen_node_is_kicked(facts: RecoveryFacts, loss: DatabaseLoss) -> DatabaseLoss:
    """Return ``loss``, marked for a rebuild if the node that ``--copy`` names was kicked from its database."""
    return replace(loss, is_lost=True) if is_chosen_node_kicked(facts, loss.database, loss) else loss


def require_choice_if_source_is_kicked(facts: RecoveryFacts, cluster: NewCluster, losses: list[DatabaseLoss]) -> None:
    """Raise :class:`BadInput` if the planner has selected a kicked source node.

    Only the operator may decide to replace a database that is not lost. ``losses`` are the databases without a leader.
    """
    if facts.choice.node:
        return
    source = cluster.source_node
    rebuilt = {loss.database for loss in cluster.losses if loss.is_lost}
    leaderless = {loss.database: loss for loss in losses}
    for database in DATABASES:
        if database not in rebuilt and _was_kicked(facts, source, database, leaderless.get(database)):
            raise copy_choice_error(
                f"{source.name} has the best copy of the lost database, but was kicked from {database}",
                reason=f"its pod cannot start first unless {database} is rebuilt too",
                remediation=f"rebuild both databases: ovnswap plan {format_request(facts.gone, source.name)}",
            )


def _was_kicked(facts: RecoveryFacts, node: Node, database: Database, loss: DatabaseLoss | None) -> bool:
    """Check whether ``node`` has a file of the database's cluster, but is not one of its members."""
    if loss is None:
        cluster_id, hosts = facts.view.cluster_id(database), health.member_hosts(facts.view, database)
    else:
        cluster_id, hosts = loss.best.cluster_id, tuple(host for _, host in loss.best.members)
    if node.address in hosts:
        return False
    return any(copy.node == node.name and copy.cluster_id == cluster_id for copy in facts.find_copies_in_use(database))
