"""The rule that every recovery decision must obey: only the operator may discard a newer copy."""

from harness.cluster import Database, DatabaseCopy
from harness.cluster.database_copy import copies_ahead, describe_copies, may_lack_entries, rank_copies, was_replaced
from harness.procedures.recovery.decisions import CopySelection, Decision
from harness.procedures.recovery.facts import RecoveryFacts, copy_choice_error
from harness.procedures.recovery.losses import has_writes_since_recovery
from harness.util.quoting import word


def assert_no_newer_copy_is_discarded(facts: RecoveryFacts, decision: Decision) -> None:
    """Raise :class:`BadInput` if ``decision`` discards a copy that is newer than the kept copies.

    The operator accepts that loss by passing a node that has a copy to ``--copy``.
    """
    for selection in decision.selections:
        if _has_chosen_copy(facts, selection.database):
            continue
        if newer := [copy for copy in selection.discarded if _is_newer(facts, copy, selection)]:
            nodes = dict.fromkeys(copy.node for copy in (*rank_copies(newer), *selection.kept))
            options = "; or ".join(f"--copy {word(node)}" for node in nodes)
            raise copy_choice_error(
                f"the recovery would discard a copy of {selection.database} that may have newer data",
                reason=f"discarded: {describe_copies(newer)}; kept: {describe_copies(selection.kept) or 'no copy'}",
                remediation=f"choose the copy to keep: {options}",
            )


def _has_chosen_copy(facts: RecoveryFacts, database: Database) -> bool:
    """Check whether ``--copy`` has the name or the address of a node that has a copy, and applies to ``database``.

    Selecting the regular file of one database is not a choice between the copies of the other database.
    """
    if not facts.choice.node or facts.choice.database not in (None, database):
        return False
    holders = {copy.node for copy in facts.copies}
    return any(facts.choice.node in (node.name, node.address) for node in facts.view.nodes if node.name in holders)


def _is_newer(facts: RecoveryFacts, copy: DatabaseCopy, selection: CopySelection) -> bool:
    """Check whether the discarded ``copy`` is ahead of all the copies that ``selection`` keeps."""
    view, database = facts.view, selection.database
    if not selection.is_rebuilt and view.leader(database) is not None:
        return copy in copies_ahead(view, database, facts.copies)
    same_cluster = [kept for kept in selection.kept if kept.cluster_id == copy.cluster_id]
    if not same_cluster:
        return _has_own_data(facts, copy, selection)
    if all(may_lack_entries(view, kept, copy) for kept in same_cluster):
        return True
    if selection.is_rebuilt:
        # A lost member may have acknowledged an entry that this copy does not know to be committed.
        return all(copy.covers(kept) and not kept.covers(copy) for kept in same_cluster)
    return all(copy.commit > kept.index for kept in same_cluster)


def _has_own_data(facts: RecoveryFacts, copy: DatabaseCopy, selection: CopySelection) -> bool:
    """Check whether ``copy``, whose cluster is not kept, may have data that the operator needs.

    Logs of different clusters cannot be compared. A cluster is exempt if a recovery has replaced it. A single-member
    cluster is exempt too if a larger cluster is kept, because a server that lost its disk bootstraps such a cluster.
    That does not apply if a recovery created it, and clients have written to it since.
    """
    if was_replaced(copy, facts.copies):
        return False
    larger = {kept.cluster_id for kept in selection.kept if len(kept.members) > 1}
    return len(copy.members) > 1 or not larger or has_writes_since_recovery(copy, larger, facts.copies)
