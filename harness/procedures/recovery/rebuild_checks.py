"""The preflight checks and notes of a plan that rebuilds a database."""

from collections.abc import Collection, Iterable, Iterator, Mapping

from harness.cluster import ClusterView, Database, Fact, Node, health
from harness.cluster.addresses import host_of
from harness.cluster.database_copy import FIRST_ENTRIES, describe_copies, was_replaced
from harness.cluster.file_states import FileState
from harness.cluster.preflight import OK, REFUSED, WARN, Advice, Check
from harness.procedures.advice.remedy import Remedy
from harness.procedures.diagnosis.base import Files
from harness.procedures.planning.lookup import is_host_ready
from harness.procedures.recovery.decisions import NewCluster
from harness.procedures.recovery.facts import RecoveryFacts
from harness.procedures.recovery.losses import DatabaseLoss
from harness.procedures.recovery.missing_copies import format_output_request, recommend_apply, request_node_files
from harness.procedures.recovery.plan_parts import check_installation
from harness.procedures.recovery.sources import describe_start_order
from harness.util.durations import format_milliseconds
from harness.util.phrases import join_names


def check_rebuild(facts: RecoveryFacts, cluster: NewCluster, inspected: Collection[str] = ()) -> list[Check]:
    """Return the checks of a rebuild. The advice does not ask for the files of the ``inspected`` nodes again."""
    checks = []
    for loss in cluster.losses:
        seen = f"{loss.database}: {loss.left} of {len(loss.best.members)} copies remain, and quorum is {loss.needed}"
        if not loss.is_lost:
            checks.append(Check("MAJORITY", OK, f"{seen}, so it only needs to be started"))
        elif not cluster.unreachable:
            checks.append(Check("MAJORITY", OK, seen))
    if cluster.unreachable:
        checks.append(_refuse_unreachable_members(facts, cluster, inspected))
    checks += check_installation(facts.view, tuple(node.address for node in cluster.members))
    checks += _warn_about_newer_copies(cluster.losses, cluster.sources)
    return checks


def _refuse_unreachable_members(facts: RecoveryFacts, cluster: NewCluster, inspected: Collection[str]) -> Check:
    """Return the refusal for members that may return with their data."""
    view, hosts = facts.view, cluster.unreachable
    names = [node.name if (node := view.node_at(host)) is not None else host for host in hosts]
    seen = f"{join_names(names)} may return with {'its' if len(names) == 1 else 'their'} data"
    why = "a member that returns with its disk can restore quorum without data loss"
    unread_hosts = [host for host in hosts if not (is_host_ready(view, host) and view.name_at(host) in inspected)]
    remedy = _advise_on_unreachable_members(facts, cluster.losses, names, unread_hosts)
    return remedy.apply_to(Check("AWAY", REFUSED, seen, why, hosts=hosts))


def _advise_on_unreachable_members(
    facts: RecoveryFacts, losses: list[DatabaseLoss], names: list[str], unread_hosts: list[str]
) -> Remedy:
    """Return the advice to wait for the members ``names``, to start them, or to read the files on ``unread_hosts``."""
    view, arguments = facts.view, facts.arguments
    command = f"ovnswap plan {arguments} " + " ".join(f"--gone {name}" for name in names)
    if all(_is_rejoining(view, losses, host) for host in unread_hosts):  # Reading their files would add nothing.
        wait = f"wait a minute for {join_names(names)} to rejoin, then check again"
        return Remedy(f"{wait}; if the problem persists: {command}", kind=Advice.WAIT)
    if_gone = f"if {'it is' if len(names) == 1 else 'they are'} permanently lost: {command}"
    ready = [view.name_at(host) for host in unread_hosts if is_host_ready(view, host)]
    if not ready or not view.knows(Fact.NODES):
        return Remedy(f"start {join_names(names)} again; {if_gone}", kind=Advice.START_NODES_OR_ELSE)
    unread = f"the database files on {join_names(ready)} have not been inspected: "
    if view.from_input:
        request = format_output_request(request_node_files(view, ready, arguments))
    else:
        request = recommend_apply(arguments)
    return Remedy(f"{unread}{request}; or, {if_gone}", kind=Advice.READ_FILES)


def _is_rejoining(view: ClusterView, losses: list[DatabaseLoss], host: str) -> bool:
    """Return whether every server that is missing on ``host`` is running and waiting to join.

    Kube-OVN re-creates a damaged file from the cluster ID and server ID that it has saved in the ``.hdr`` file. The
    server therefore keeps its ID, and may restore quorum.
    """
    return all(
        any(host_of(status.address) == host and health.is_joining(status) for _, status in view.statuses(loss.database))
        for loss in losses
        if loss.is_lost and host in (address for _, address in loss.missing)
    )


def _warn_about_newer_copies(losses: list[DatabaseLoss], sources: Mapping[Database, Node]) -> Iterator[Check]:
    """Yield a warning for each database whose copy on its node in ``sources`` is behind the best copy."""
    for loss in losses:
        source_node = sources[loss.database]
        chosen_copy = loss.find_copy_on(source_node.name)
        if chosen_copy is not None and loss.best.covers(chosen_copy) and not chosen_copy.covers(loss.best):
            seen = f"{loss.database}: the copy on {loss.best.node} is more recent than the copy on {source_node.name}"
            why = f"{describe_copies((loss.best, chosen_copy))}; the newer writes would be lost"
            yield Check("LAST-COPY", WARN, seen, why, f"use the more recent copy: --copy {loss.best.node}")


def warn_about_damage(files: Files, databases: Iterable[Database]) -> Iterator[Check]:
    """Warn about each damaged file, because the recovery ignores the records after the damage."""
    names = {database.file for database in databases}
    for node, node_files in files.items():
        for problem in node_files.problems:
            if problem.state is FileState.DAMAGED and problem.name in names and not problem.is_zero_tail:
                why = "only the records before the damage were compared with the other copies"
                yield Check("damaged-file", WARN, f"a database file on {node} is damaged: {problem}", why)


def build_notes(view: ClusterView, cluster: NewCluster) -> Iterator[str]:
    """Yield notes about the data that may be lost, and about the operator's remaining tasks."""
    losses, sources = cluster.losses, cluster.sources
    for loss in losses:
        yield from _describe_source(view, loss, sources[loss.database])
    yield from _describe_discarded_clusters(view, cluster)
    if down := sorted(
        {view.name_at(host) for loss in losses for _, host in loss.missing if not is_host_ready(view, host)}
    ):
        yield (
            f"power off {join_names(down)}. An old server that is still running would serve clients alongside the "
            "new cluster"
        )
    for name in dict.fromkeys(sources[database].name for database in cluster.databases):
        files = [f"{db.file}.last-copy-ID-TIME" for db in cluster.databases if sources[db].name == name]
        yield f"the original data stays on {name} as {' and '.join(files)}"
    if cluster.sb_source is not None:
        yield describe_start_order(cluster.source_node, cluster.sb_source)


def _describe_source(view: ClusterView, loss: DatabaseLoss, source_node: Node) -> Iterator[str]:
    """Yield notes about the writes that the source copy may lack, and about its uncommitted entries."""
    copy = loss.find_copy_on(source_node.name) or loss.best
    status = next((s for node, s in view.statuses(loss.database) if node == source_node.name), None)
    lost_ids = {sid for sid, _ in loss.missing}
    lost_entries = [entry for entry in status.servers if entry.sid4 in lost_ids] if status is not None else []
    last_contact_ms = min((entry.last_msg_ms for entry in lost_entries if entry.last_msg_ms is not None), default=None)
    since = f" ({format_milliseconds(last_contact_ms)} ago)" if last_contact_ms is not None else ""
    yield (
        f"{loss.database}: the copy on {source_node.name} ends at log entry {copy.index}. Unless that node was the "
        f"leader, writes after its last contact with the other members{since} are lost"
    )
    if copy.index > copy.commit:
        uncommitted = copy.index - copy.commit
        last = "the last log entry" if uncommitted == 1 else f"the last {uncommitted} log entries"
        yield f"{loss.database}: {last} will be kept, but may never have been acknowledged to clients"


def _describe_discarded_clusters(view: ClusterView, cluster: NewCluster) -> Iterator[str]:
    """Yield a note for each running cluster that the plan stops and discards."""
    leaders = [(database, name) for database in cluster.databases for name, _ in view.leaders(database)]
    leaders += [(database, node.name) for database, node in cluster.rivals]
    for database, leader in leaders:
        if leader != cluster.sources[database].name:
            yield (
                f"{database}: writes to the cluster that {leader} bootstrapped will exist only in that cluster's "
                "backup (apply reports the row count)"
            )


def describe_stopped_clusters(facts: RecoveryFacts, cluster: NewCluster) -> Iterator[str]:
    """Yield a note for each second cluster that has client writes, but no running leader to back it up from."""
    set_aside = {(database, node.name) for database, node in cluster.set_aside}
    for loss in cluster.losses:
        database = loss.database
        covered = {loss.best.cluster_id, *(status.cluster_id for _, status in facts.view.leaders(database))}
        for copy in facts.find_copies_in_use(database):
            has_own_writes = copy.cluster_id not in covered and copy.index > FIRST_ENTRIES
            if has_own_writes and (database, copy.node) in set_aside and not was_replaced(copy, facts.copies):
                yield (
                    f"{database}: {copy.node} has the file of another cluster, whose rows are not merged. They will "
                    f"exist only in {database.file}.aside-TIME on {copy.node}"
                )
