"""Errors that ask the operator to choose a copy with ``--copy``."""

from __future__ import annotations

from harness.cluster import DATABASES, ClusterView, Database, DatabaseCopy, health
from harness.cluster.database_copy import describe_copies, is_foreign, is_serving, keep_leader_options, rank_copies
from harness.errors import BadInput
from harness.procedures.recover_errors import CopyProblem
from harness.procedures.recovery.facts import CopiesAhead
from harness.util.phrases import join_names
from harness.util.quoting import word


def copy_choice_error(problem: str, *, remediation: str, reason: str = "") -> BadInput:
    """Return an error that the operator resolves by selecting a copy with ``--copy``."""
    return BadInput(problem, why=reason, todo=remediation, kind=CopyProblem.CHOICE_NEEDED)


def reject_foreign_copy(view: ClusterView, chosen: list[DatabaseCopy]) -> None:
    """Raise :class:`BadInput` if files from another Kubernetes cluster are chosen to replace running databases."""
    copy = next((copy for copy in chosen if not copy.is_kept and is_foreign(view, copy)), None)
    if copy is None or any(view.leader(database) is None for database in DATABASES):
        return
    hosts = ", ".join(host for _, host in copy.members)
    raise copy_choice_error(
        f"the database files on {copy.node} belong to another Kubernetes cluster",
        reason=f"this cluster has none of the members that they list: {hosts}",
        remediation=f"keep the running databases; ovnswap plan add {word(copy.node)} "
        "sets these files aside. If you do need "
        f"their data, rename {copy.name} to {copy.name}.aside-1 and pass --copy {word(copy.node)}/{copy.name}.aside-1",
    )


def ask_for_authoritative_copy(view: ClusterView, copies_ahead: CopiesAhead) -> BadInput:
    """Return an error that asks the operator to choose between the leader's copy and one that may have other rows."""
    database, copies = next(iter(copies_ahead.items()))
    pair, names = view.leader(database), join_names(dict.fromkeys(copy.node for copy in copies))
    leader = pair[0] if pair is not None else ""
    keep = keep_leader_options(view, leader, copies[0].node)
    if len(copies[0].members) == 1 and copies[0].node in dict(view.statuses(database)):
        return copy_choice_error(
            f"{' and '.join(map(str, copies_ahead))}: {names} leads a separate cluster, "
            "and clients write to both it and "
            f"the cluster of {leader}",
            reason=f"{describe_copies(copies)}; the separate cluster was bootstrapped from an empty disk",
            remediation="stop the separate cluster now and save its data to a file: "
            f"{keep}; or, if its data matters more, "
            f"rebuild from it: --copy {copies[0].node}",
        )
    best: dict[str, str] = {}
    for copy in copies:
        best.setdefault(copy.cluster_id, copy.node)
    options = (
        f"keep the running cluster and set the other copy aside: {keep}",
        "; or ".join(f"rebuild from the data on {node}: --copy {node}" for node in best.values()),
    )
    # The larger cluster comes first, because nodes that have lost their disks form a smaller one than the original.
    is_largest = all(len(copy.members) < len(health.members(view, database)) for copy in copies)
    return copy_choice_error(
        f"{' and '.join(map(str, copies_ahead))}: {names} may have data that is missing from the cluster of {leader}",
        reason=f"{describe_copies(copies)}; writes since {leader} became the leader exist only in its cluster",
        remediation="; or ".join(options if is_largest or is_serving(view) else reversed(options)),
    )


def ask_for_cluster(database: Database, rivals: list[DatabaseCopy]) -> BadInput:
    """Return an error that asks the operator to choose between the clusters that ``rivals`` belong to."""
    best = {copy.cluster_id: copy for copy in reversed(rank_copies(rivals))}
    by_size = sorted(best.values(), key=lambda copy: -len(copy.members))
    nodes = ", ".join(dict.fromkeys(copy.node for copy in rivals))
    options = "; or ".join(f"--copy {word(copy.node)} for cluster {copy.cluster_id[:4]}" for copy in by_size)
    return copy_choice_error(
        f"the copies of {database} on {nodes} belong to different clusters",
        reason=describe_copies(rivals),
        remediation=f"choose the cluster whose data to keep: {options}",
    )
