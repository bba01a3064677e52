"""Assess a database that has no authoritative leader: which copies remain, and whether they are enough for quorum."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass

from harness.cluster import ClusterView, Database, DatabaseCopy
from harness.cluster.addresses import host_of
from harness.cluster.database_copy import FIRST_ENTRIES, LAST_COPY, may_lack_entries, rank_copies, was_replaced
from harness.cluster.health import majority
from harness.cluster.rejected_files import is_file_rejected
from harness.procedures.diagnosis.base import Files
from harness.procedures.diagnosis.servers import configured_servers
from harness.procedures.recovery.facts import RecoveryFacts, ask_for_cluster


@dataclass(frozen=True, slots=True)
class DatabaseLoss:
    """The remaining copies of a database, and whether they are enough for quorum.

    Attributes:
        copies: The known copies, best first.
        missing: The server ID and host of each member for which no copy was found.
        left: The number of servers that can restart on their current nodes.
        needed: The number of servers required for quorum.
        is_lost: Whether the database must be rebuilt from a copy.
        rejected: The nodes whose pod cannot start until their file of this database is set aside or replaced.
    """

    database: Database
    copies: tuple[DatabaseCopy, ...]
    missing: tuple[tuple[str, str], ...]
    left: int
    needed: int
    is_lost: bool
    rejected: tuple[str, ...] = ()

    @property
    def best(self) -> DatabaseCopy:
        return self.copies[0]

    def find_copy_on(self, node: str) -> DatabaseCopy | None:
        """Return the best copy on ``node``, or None if it has no copy."""
        return next((copy for copy in self.copies if copy.node == node), None)


def assess_loss(facts: RecoveryFacts, database: Database) -> DatabaseLoss | None:
    """Assess the copies of a database that has no authoritative leader. Return None if there is no usable copy."""
    view, ranked = facts.view, _rank_authoritative_copies(facts, database)
    if not ranked:
        return None
    listed = dict(ranked[0].members)
    member_copies = tuple(copy for copy in ranked if copy.server_id in listed)
    emptied = {server.name for server in configured_servers(view, database) if server.emptied}
    rejected = find_rejected_nodes(facts, database)
    can_restart = {
        copy.server_id: view.name_at(listed[copy.server_id]) == copy.node and copy.node not in (*emptied, *rejected)
        for copy in member_copies
        if not copy.is_kept
    }
    missing = tuple((server, host) for server, host in listed.items() if server not in can_restart)
    left, needed = sum(can_restart.values()), majority(len(listed))
    is_lost = left < needed or view.leader(database) is not None
    # Fall back to the copies of kicked servers if no member has one.
    return DatabaseLoss(database, member_copies or ranked, missing, left, needed, is_lost, rejected)


def find_rejected_nodes(facts: RecoveryFacts, database: Database) -> tuple[str, ...]:
    """Return the nodes on which the start script would exit because of the file of ``database``."""
    return tuple(node for node, files in facts.files.items() if is_file_rejected(facts.view, files, database, node))


def _rank_authoritative_copies(facts: RecoveryFacts, database: Database) -> tuple[DatabaseCopy, ...]:
    """Return the authoritative clusters' copies, best first. Omit a renamed file if a file in use is as recent."""
    copies = [copy for copy in facts.copies if copy.database is database]
    usable = [copy for copy in copies if copy.members and not was_replaced(copy, copies)]
    clusters = _find_chosen_clusters(usable, facts.choice.node) or _infer_cluster(database, usable, copies)
    authoritative = [copy for copy in usable if copy.cluster_id in clusters]
    ranked = rank_copies([copy for copy in authoritative if not _is_redundant(copy, authoritative)])
    # The terms and indexes of logs that have diverged cannot be compared, so the operator's choice decides.
    chosen = [copy for copy in ranked if copy.node == facts.choice.node]
    return tuple(sorted(ranked, key=lambda other: any(may_lack_entries(facts.view, other, copy) for copy in chosen)))


def _is_redundant(copy: DatabaseCopy, copies: list[DatabaseCopy]) -> bool:
    """Check whether ``copy`` is a renamed file, and one of the ``copies`` in use has all its data."""
    return copy.is_kept and any(other.covers(copy) for other in copies if not other.is_kept)


def _find_chosen_clusters(usable: list[DatabaseCopy], node: str) -> set[str]:
    """Return the cluster IDs of the copies on the chosen ``node``. Prefer files in use to renamed files."""
    copies = [copy for copy in usable if copy.node == node]
    return {copy.cluster_id for copy in copies if not copy.is_kept} or {copy.cluster_id for copy in copies}


def _infer_cluster(database: Database, usable: list[DatabaseCopy], copies: list[DatabaseCopy]) -> set[str]:
    """Return at most one cluster ID, which is authoritative. Raise :class:`BadInput` if the operator must choose.

    Use the only cluster that has several members, because a server that lost its disk bootstraps a single-member
    cluster. If there is no such cluster, consider all copies, including renamed files.

    If an earlier recovery has created a cluster and clients may have written to it, the operator must choose between
    that cluster and the old one.
    """
    in_use = [copy for copy in usable if not copy.is_kept]
    multi_member = {copy.cluster_id for copy in in_use if len(copy.members) > 1}
    written_to = {copy.cluster_id for copy in in_use if has_writes_since_recovery(copy, multi_member, copies)}
    clusters = multi_member | written_to or {copy.cluster_id for copy in usable}
    if len(clusters) > 1:
        raise ask_for_cluster(database, [copy for copy in usable if copy.cluster_id in clusters])
    return clusters


def has_writes_since_recovery(copy: DatabaseCopy, clusters: Collection[str], copies: Iterable[DatabaseCopy]) -> bool:
    """Check whether ``copy`` has client writes, and is on a node where one of ``clusters`` was recovered."""
    preserved = (other for other in copies if other.node == copy.node and LAST_COPY in other.name)
    return copy.index > FIRST_ENTRIES and any(other.cluster_id in clusters for other in preserved)


def describe_quorum(loss: DatabaseLoss) -> str:
    """Return a summary of how many members can restart, and how many are needed."""
    members = len(loss.best.members)
    return f"{loss.database}: {loss.left} of {members} members still have their data, and quorum is {loss.needed}"


def find_unreachable_hosts(facts: RecoveryFacts, losses: list[DatabaseLoss]) -> tuple[str, ...]:
    """Return the hosts of members that have no known copy but may still return with one.

    Exclude the hosts that the operator declares lost, and hosts that are known to have lost the server's file.
    """
    missing = [(loss.database, *member) for loss in losses for member in loss.missing]
    unreachable = (
        host
        for database, sid, host in missing
        if host not in facts.gone_hosts and not _has_lost_file(facts.view, database, sid, host, facts.files)
    )
    return tuple(dict.fromkeys(unreachable))


def _has_lost_file(view: ClusterView, database: Database, sid: str, host: str, files: Files) -> bool:
    """Return whether ``host`` has lost the file of the server ``sid``.

    This is the case if a different server runs there, or if its files were inspected and none belongs to ``sid``.
    """
    running_ids = [status.server_id[:4] for _, status in view.statuses(database) if host_of(status.address) == host]
    node = view.node_at(host)
    node_files = files.get(node.name) if node is not None and node.ready else None
    if running_ids or node_files is None or not node_files.is_known(database):
        return bool(running_ids) and sid not in running_ids
    return all((copy.database, copy.server_id) != (database, sid) for copy in node_files.copies if not copy.is_kept)
