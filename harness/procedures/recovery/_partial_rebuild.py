"""Handle a rebuild that was interrupted while other nodes still have the files of the cluster that it replaces."""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import DatabaseCopy
from harness.cluster.database_copy import LAST_COPY
from harness.procedures.recovery.facts import RecoveryFacts, is_stopped
from harness.procedures.recovery.losses import DatabaseLoss


def is_partly_rebuilt(facts: RecoveryFacts) -> bool:
    """Check whether ovn-central is stopped, and a restart could start an old cluster beside its replacement."""
    if not is_stopped(facts.view):
        return False
    in_use = [copy for copy in facts.copies if copy.members and not copy.is_kept]
    single_members = [copy for copy in in_use if len(copy.members) == 1]
    return any(_is_replaced_by(facts, old, new) for new in single_members for old in in_use)


def _is_replaced_by(facts: RecoveryFacts, old: DatabaseCopy, new: DatabaseCopy) -> bool:
    """Check whether a recovery has bootstrapped ``new`` from any copy of the cluster that ``old`` belongs to."""
    if old.database is not new.database or old.cluster_id == new.cluster_id:
        return False
    sources = [copy for copy in facts.copies if copy.node == new.node and LAST_COPY in copy.name]
    return any(source.database is old.database and source.cluster_id == old.cluster_id for source in sources)


def mark_lost_if_listed_nodes_lack_quorum(facts: RecoveryFacts, loss: DatabaseLoss) -> DatabaseLoss:
    """Return ``loss`` as lost if too few of its copies are on the nodes in NODE_IPS.

    The interrupted rebuild has removed the other nodes from NODE_IPS, and does not start them even if they are back.
    """
    listed = {facts.view.name_at(host) for host in facts.view.node_ips}
    holders = {copy.node for copy in loss.copies if not copy.is_kept}
    if len(holders & listed) < loss.needed:
        return replace(loss, is_lost=True)
    return loss
