"""Conditions for servers that run outside the cluster or are still joining it."""

from collections.abc import Iterator
from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, Database, DatabaseCopy, MemberStatus, health, status_precedence
from harness.cluster.addresses import host_of
from harness.cluster.database_copy import (
    ID_DIGITS,
    LAST_COPY,
    all_copies,
    copies_ahead,
    copies_possibly_ahead,
    describe_copies,
    is_serving,
    keep_leader_options,
    recover_from,
)
from harness.cluster.installation import CONTAINER_DIRECTORY
from harness.cluster.preflight import Advice, Check, CopyRecovery, FileComparison, UnreadCopies
from harness.cluster.raft_status import has_no_cluster
from harness.procedures.advice.remedy import Remedy, request_output
from harness.procedures.diagnosis import advice_commands, stray_servers, unread_files
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.servers import configured_servers, pods_are_listed, report_host
from harness.procedures.diagnosis.stray_servers import (
    connectivity_advice,
    describe_join_delay,
    find_joining_servers,
    is_partitioned,
    is_stuck,
    request_joiner_status,
)
from harness.procedures.recovery.missing_copies import format_node_script
from harness.procedures.steps.command_lines import query_all_statuses
from harness.util.phrases import count_noun, join_names
from harness.util.quoting import word

_SECOND_CLUSTER_SYMPTOMS = ("LEADER", "ALIVE", "GHOST", "PODS", "HALFWAY", "DRIFT", "label")
"""The general findings that a second cluster causes."""


@condition("LAST-COPY", suppressed_ids=("second-cluster", "kicked-server", *_SECOND_CLUSTER_SYMPTOMS))
def detect_last_copy(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each node that may have rows which are missing from the leader's cluster."""
    copies = all_copies(view, files)
    by_node: dict[str, list[DatabaseCopy]] = {}
    for database in DATABASES:
        for copy in copies_ahead(view, database, copies):
            by_node.setdefault(copy.node, []).append(copy)
    for node, node_copies in by_node.items():
        finding = _last_copy_finding(view, node, node_copies, files)
        yield replace(finding, why=finding.why + _describe_rival_copies(node, by_node))
    for node in files:
        if node not in by_node and (databases := copies_possibly_ahead(view, node, files[node])):
            yield _unread_copy_finding(view, node, databases)


def _describe_rival_copies(node: str, by_node: dict[str, list[DatabaseCopy]]) -> str:
    """Return a sentence about the copies that belong to another cluster than the copies on ``node``, or ""."""
    own = {copy.database: copy.cluster_id for copy in by_node[node]}
    rivals = [
        name
        for name, copies in by_node.items()
        if any(copy.database in own and copy.cluster_id != own[copy.database] for copy in copies)
    ]
    if not rivals:
        return ""
    return f". The files on {join_names(rivals)} belong to yet another cluster, so check which copy has your data"


def _unread_copy_finding(view: ClusterView, node: str, databases: tuple[Database, ...]) -> Check:
    """Return a finding for files on ``node`` that may be the only copy of the data, but have not been read.

    Reading them needs a helper pod, which only ``apply`` creates.
    """
    pair, holder = view.leader(databases[0]), view.node(node)
    assert pair is not None
    assert holder is not None
    return Observation(
        f"{node} has unread files of {' and '.join(map(str, databases))}, which may have rows that {pair[0]} lacks",
        "a single member may have bootstrapped a new cluster on an empty disk, and reading needs a helper pod",
        f"change nothing on {node}. To compare the copies, and rebuild from {node} if its copy is ahead: "
        f"ovnswap apply recover --copy {word(node)}. To keep the running cluster and set the files on {node} aside: "
        f"ovnswap apply recover {keep_leader_options(view, pair[0], node)}",
        hosts=(holder.address,),
    )


def _last_copy_finding(view: ClusterView, node: str, copies: list[DatabaseCopy], files: Files) -> Check:
    """Build the LAST-COPY finding, which reports that ``copies`` on ``node`` may have rows that the leader lacks.

    If a copy belongs to another Raft cluster, the running cluster may already have been recovered from it. The
    leader's database directory would show this, so the finding asks for a listing if that directory was not inspected.
    """
    databases = tuple(copy.database for copy in copies)
    leaders = {db: pair for db in databases if (pair := view.leader(db)) is not None}
    names, others = " and ".join(map(str, databases)), list(dict.fromkeys(pair[0] for pair in leaders.values()))
    other = " and ".join(others)
    saved = (
        [advice_commands.save_file(view, db, node) for db in databases]
        if view.unknown and view.central_pod(node)
        else []
    )
    keep = _build_keep_command(view, node, others, databases[0])
    led = [(copy, leaders[copy.database][1]) for copy in copies]
    foreign = [copy for copy, leading in led if copy.cluster_id != leading.cluster_id]
    why, advice = _advise_on_last_copy(view, node, other, led, keep, has_backup_commands=bool(saved))
    uninspected = _find_uninspected_nodes(files, others) if foreign else []
    if uninspected:
        old = foreign[0].cluster_id[:ID_DIGITS]
        note = (
            f". If {other} has a *{LAST_COPY}{old}* file, this recovery is already done: "
            "add the output of ls to the input and check the status again"
        )
        advice = replace(advice, after=advice.after + note)
    return Observation(
        f"{node} may have rows of {names} that are missing from the cluster led by {other}",
        why,
        advice.format(),
        (
            *saved,
            *(advice_commands.in_pod(view, name, f"ls {CONTAINER_DIRECTORY}") for name in uninspected),
        ),
        tuple(
            f"{copy.database}: {describe_copies([copy])}; {name} leads cluster {(status.cluster_id or '')[:4]}, "
            f"{count_noun(len(status.servers), 'member')}, last log index {status.log_end - 1}"
            for copy in copies
            for name, status in [leaders[copy.database]]
        ),
        tuple(holder.address for holder in view.nodes if holder.name == node),
        tuple(database.value for database in databases),
        forbids_all=True,
        advice=advice,
    )


def _find_uninspected_nodes(files: Files, nodes: list[str]) -> list[str]:
    """Return the ``nodes`` whose database directory has not been listed."""
    return [name for name in nodes if (listing := files.get(name)) is None or listing.names is None]


def _build_keep_command(view: ClusterView, node: str, leader_nodes: list[str], database: Database) -> str:
    """Return the command that keeps the running cluster's data and discards the copy on ``node``."""
    # A new node may have joined one cluster for nb and another for sb. The node that the advice names as the source of
    # the running data must not be in a second cluster for either database.
    foreign_nodes = {
        name for db in DATABASES for name, server in view.statuses(db) if health.is_foreign(view, db, server)
    }
    whole = (name for name in (*leader_nodes, *dict(view.statuses(database))) if name not in {node, *foreign_nodes})
    return f"ovnswap plan recover {keep_leader_options(view, next(whole, leader_nodes[0]), node)}"


def _advise_on_last_copy(
    view: ClusterView,
    node: str,
    other: str,
    led: list[tuple[DatabaseCopy, MemberStatus]],
    keep: str,
    *,
    has_backup_commands: bool,
) -> tuple[str, CopyRecovery]:
    """Return the reason and the suggested fix for a LAST-COPY finding.

    ``led`` pairs each copy on ``node`` with the status of its database's leader. ``other`` names the leaders' nodes,
    and ``keep`` is the command that keeps their data.
    """
    take = recover_from(node)
    alone = all(
        len(copy.members) == 1 and (len(leading.servers) > 1 or copy.index < leading.log_end) for copy, leading in led
    )
    if alone or all(
        copy.cluster_id != leading.cluster_id and len(copy.members) < len(leading.servers) for copy, leading in led
    ):
        todo = f"stop the cluster on {node} and save its rows in a file: {keep}. "
        todo += f"To keep the data on {node} instead of the data on {other}: "
        why = f"{node} has bootstrapped a second cluster" if alone else f"{node} is in a second cluster, bootstrapped"
        why += " from an empty disk, and clients can write to both clusters"
        return why, CopyRecovery(todo, take)
    why = f"the leader may have lost its disk, so clearing the files on {node} could destroy the only copy"
    # If the leader is the only member and the copy also lists it, the leader has lost its disk and bootstrapped an
    # empty cluster. Do not recommend keeping that cluster.
    has_lost_disk = any(
        len(leading.servers) == 1 and host_of(leading.address) in dict(copy.members).values() for copy, leading in led
    )
    if is_serving(view) and not has_lost_disk:
        todo = f"decide which data to keep. To keep the running cluster and set the files on {node} aside: {keep}. "
        todo += f"To replace the running cluster's data with the copy on {node}: "
        return why, CopyRecovery(todo, take)
    first = "Back up its copy first. " if has_backup_commands else ""
    todo = f"do not change the files on {node}. {first}To rebuild the databases from that copy: "
    return why, CopyRecovery(todo, take, f". To discard the rows on {node} and keep the data on {other}: {keep}")


@condition("second-cluster", suppressed_ids=_SECOND_CLUSTER_SYMPTOMS)
def detect_second_cluster(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each node whose servers belong to another cluster. Joining servers have a separate condition."""
    by_node: dict[str, list[tuple[Database, MemberStatus]]] = {}
    copies = all_copies(view, files)
    for database in DATABASES:
        kept = {copy.node for copy in copies_ahead(view, database, copies)}
        for node, status in view.statuses(database):
            if health.is_foreign(view, database, status) and not health.is_joining(status) and node not in kept:
                by_node.setdefault(node, []).append((database, status))
    for node, servers in by_node.items():
        host = host_of(servers[0][1].address)
        databases = tuple(database for database, _ in servers)
        names = " and ".join(map(str, databases))
        verb = "leads" if any(status.is_leader for _, status in servers) else "belongs to"
        evidence = []
        for database, status in servers:
            authority = health.authoritative_status(view, database)
            other = "" if authority is None else f", but {authority[0]} has {(authority[1].cluster_id or '')[:4]}"
            evidence.append(f"{database} status of {node}: Cluster ID: {(status.cluster_id or '')[:4]}{other}")
        yield Observation(
            f"{node} {verb} a second, separate cluster of {names}",
            "clients can write to either cluster, and writes to the second one are lost when this node rejoins",
            evidence=tuple(evidence),
            hosts=(host,),
            databases=tuple(database.value for database in databases),
            forbids_all=True,
        )
    if not by_node:
        yield from _find_possible_second_clusters(view, files)


def is_possible_second_cluster(check: Check) -> bool:
    """Return whether ``check`` reports a split that the unread files of a non-member could confirm or rule out."""
    return check.id == detect_second_cluster.id and not check.hosts


def _find_possible_second_clusters(view: ClusterView, files: Files) -> Iterator[Check]:
    if any(_is_stuck_leaving(view, database) for database in DATABASES):
        return
    for database in stray_servers.suspect_databases(view, files):
        # Report nothing if every server is leaving or joining. A server that is stuck leaving must be restarted first.
        if not all(status.status.startswith(("leaving", "joining")) for _, status in view.statuses(database)):
            yield _possible_second_cluster_finding(view, database, files)


def _is_stuck_leaving(view: ClusterView, database: Database) -> bool:
    """Check whether ``database`` has no leader and a leaving server. No plan can run until that server restarts."""
    statuses = [status for _, status in view.statuses(database)]
    return view.leader(database) is None and any(status.status.startswith("leaving") for status in statuses)


def _possible_second_cluster_finding(view: ClusterView, database: Database, files: Files) -> Check:
    """Return a finding that the responding servers may form a newly bootstrapped cluster without the real data.

    The servers outside that cluster must keep their files until this is resolved.
    """
    hosts = health.member_hosts(view, database)
    inside = list(dict.fromkeys(view.name_at(host) for host in hosts))
    outside = [node.name for node in stray_servers.find_possible_holders(view, database, files)]
    authority = health.authoritative_status(view, database)
    remedy = _advise_on_possible_second_cluster(view, database, files, inside, outside)
    return Observation(
        f"the responding {database} cluster may be a new one without your data: it consists of {join_names(inside)}, "
        f"while {join_names(outside)} may have the only copy",
        "a server that loses its disk and cannot reach the other members can bootstrap a new cluster",
        remedy.text,
        remedy.commands,
        (f"{database} status of {authority[0]}: Servers: lists {count_noun(len(hosts), 'member')}",)
        if authority is not None
        else (),
        databases=(database.value,),
        forbids_all=True,
        advice=remedy.kind,
    )


def _advise_on_possible_second_cluster(
    view: ClusterView, database: Database, files: Files, inside: list[str], outside: list[str]
) -> Remedy:
    """Return the suggested fix. ``inside`` and ``outside`` split the nodes by cluster membership."""
    reachable = [node.name for node in stray_servers.find_possible_holders(view, database, files) if node.ready]
    down = [node.name for node in stray_servers.missing_members(view, database) if not node.ready]
    # The files on a node that is down cannot be read, so the operator must start the node or give up its data.
    # Keeping the responding cluster discards every other copy, so offer that only if no reachable node may have one.
    if down and not reachable:
        keep = " ".join((f"recover --copy {word(inside[0])}", *(f"--gone {word(name)}" for name in down)))
        advice = UnreadCopies(tuple(outside), f"do not delete any database files, and start {join_names(outside)}")
        return Remedy(f"{advice.start}; if that is not possible: ovnswap plan {keep}", kind=advice)
    running = [name for name in (*inside, *outside) if name not in down]
    commands = _build_cluster_id_commands(view, database, running)
    pods = [pod for name in outside if view.report(database, name) is None and (pod := view.central_pod(name))]
    if commands and any(pod.ready for pod in pods):
        todo = "do not delete any database files, and add the output of these commands to the input"
        return Remedy(todo, tuple(query_all_statuses(db, view.namespace) for db in DATABASES))
    return _advise_on_running_holders(view, files, reachable, commands)


def _advise_on_running_holders(
    view: ClusterView, files: Files, reachable: list[str], commands: tuple[str, ...]
) -> Remedy:
    """Return the advice to read the files on ``reachable``, or to give them up. ``commands`` print cluster IDs."""
    options = " ".join(unread_files.give_up_copy(name).option for name in reachable)
    give_up = f"; or, to give up the data on {join_names(reachable)}, add {options} to your command"
    uninspected = [name for name in reachable if name not in files or not files[name].is_inspected]
    if view.from_input and uninspected:
        # A node that has just gone down still appears Ready.
        hint = "if a node does not respond, collect the input again in a minute"
        warning = f" ({hint}), and do not delete any database files"
        return request_output((format_node_script(view, uninspected),), warning + give_up)
    comparison = replace(_suggest_file_comparison(view, reachable[0]), after=give_up)
    if commands:
        # A first member that elects itself keeps its cluster ID.
        manual_check = "To check manually, compare the cluster IDs of the files (equal IDs do not rule out a split)"
        comparison = replace(comparison, after=f"{give_up}. {manual_check}")
    return Remedy(comparison.format(), commands, comparison)


def _build_cluster_id_commands(view: ClusterView, database: Database, nodes: list[str]) -> tuple[str, ...]:
    """Return the commands that print the cluster ID of the files on ``nodes``, if the view is incomplete."""
    tool = f"ovsdb-tool db-cid {CONTAINER_DIRECTORY}/{database.file}"
    placed = [name for name in nodes if view.central_pod(name) or not pods_are_listed(view)]
    return tuple(advice_commands.in_pod(view, name, tool) for name in placed) if view.unknown else ()


def _suggest_file_comparison(view: ClusterView, node: str) -> FileComparison:
    verb = "repair" if any(view.name_at(host) == node for host in view.node_ips) else "readdress"
    return FileComparison(node, f"{verb} {word(node)}", before="do not delete any database files: ")


@condition("kicked-server", suppressed_ids=("HALFWAY", "PODS", "DRIFT", "label"))
def detect_kicked_server(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each node whose servers were kicked or failed to join.

    Nothing is reported if the responding cluster may be a new, empty one. These nodes may then hold the real data.
    """
    if not stray_servers.suspect_databases(view, files):
        for node, pod in stray_servers.find_failed_joins(view):
            evidence = []
            for database in DATABASES:
                if (report := view.report(database, node.name)) is not None and report.error:
                    evidence.append(f"{database} server on {node.name}: {report.error}")
                evidence += _server_list_evidence(view, database, f"does not list {node.address}")
            yield Observation(
                f"{node.name} runs ovn-central but is not a member of nb or sb, because its servers were kicked or "
                f"failed to join; pod status: {pod.reason or pod.phase}, {count_noun(pod.restarts, 'restart')}",
                "a kicked server cannot rejoin with its old files, so restarting the pod does not help",
                evidence=tuple(evidence),
                hosts=(node.address,),
            )


@condition("one-database-only", suppressed_ids=("DRIFT",))
def detect_member_of_one_database(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each host that is a member of only one of nb and sb.

    A database is skipped if its responding servers may form a newly bootstrapped cluster.
    """
    members = {database: health.member_hosts(view, database) for database in DATABASES}
    if not all(members.values()):
        return
    suspect = stray_servers.suspect_databases(view, files)
    for has, lacks in (DATABASES, DATABASES[::-1]):
        for host in sorted(set(members[has]) - set(members[lacks])) if lacks not in suspect else ():
            joiner = next(
                (candidate for candidate in find_joining_servers(view, lacks) if candidate.host == host), None
            )
            state = f"; it is joining {lacks}: {describe_join_delay(view, lacks, joiner)}" if joiner is not None else ""
            remedy = Remedy("")
            if joiner is not None and view.node_at(host) is not None and is_partitioned(joiner):
                remedy = connectivity_advice(view, lacks, joiner)
            yield Observation(
                f"{view.name_at(host)} is a member of {has} but not of {lacks}{state}",
                f"a failure that {has} tolerates can cause {lacks} to lose quorum",
                remedy.text,
                remedy.commands,
                (
                    *_server_list_evidence(view, has, f"lists {host}"),
                    *_server_list_evidence(view, lacks, f"does not list {host}"),
                ),
                (host,),
                (lacks.value,),
                advice=remedy.kind,
            )


def _server_list_evidence(view: ClusterView, database: Database, description: str) -> list[str]:
    """Return a line of evidence that quotes ``description`` as a fact about the ``Servers:`` list of ``database``.

    The result is empty if no server of the database responds.
    """
    authority = health.authoritative_status(view, database)
    return [f"{database} status of {authority[0]}: Servers: {description}"] if authority is not None else []


@condition("pending-addition", suppressed_ids=("LEADER", "ALIVE", "HALFWAY", "PODS", "DRIFT", "label"))
def detect_pending_addition(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each server that is joining a database."""
    members = health.all_member_hosts(view)
    for database in DATABASES:
        # Waiting cannot help if the other servers were queried and no member responded.
        has_failed_query = any(report.database is database and report.status is None for report in view.reports)
        has_no_member = has_failed_query and not health.members(view, database)
        for joiner in find_joining_servers(view, database):
            if joiner.host in members and not joiner.phase:
                continue  # The one-database-only condition reports a member of only the other database.
            waits = describe_join_delay(view, database, joiner)
            if is_stuck(view, database, joiner) and is_partitioned(joiner):
                remedy = connectivity_advice(view, database, joiner)
            elif is_stuck(view, database, joiner) or has_no_member:
                remedy = Remedy("")
            elif (request := request_joiner_status(view, database, joiner)) is not None:
                remedy = request
            else:
                todo = (
                    "wait for the server to join, then check the status again; "
                    "if there is no progress for ten minutes, check its status and log"
                )
                commands = (
                    advice_commands.query_status(view, database, joiner.node),
                    advice_commands.server_log_command(view, database, joiner.node),
                )
                remedy = Remedy(todo, commands)
            evidence = []
            if joiner.phase and (pair := view.leader(database)) is not None:
                evidence.append(f"{database} status of {pair[0]}: Adding server {joiner.sid4} ({joiner.phase})")
            if joiner.status is not None:
                evidence.append(f"{database} status of {joiner.node}: Status: {joiner.status.status}")
            yield Observation(
                f"server {joiner.sid4} on {joiner.node} is joining {database}: {waits}",
                "Raft allows one membership change at a time, so another change would be delayed or lost",
                remedy.text,
                remedy.commands,
                tuple(evidence),
                (joiner.host,),
                (database.value,),
                advice=remedy.kind,
            )


@condition("starts-anew", suppressed_ids=("ALIVE", "PODS"))
def detect_start_without_files(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each server that has just started empty and leads only itself, while another server leads the cluster."""
    for report in view.reports:
        pair = view.leader(report.database)
        if pair is None or not report.error.startswith(status_precedence.RESTARTED_EMPTY):
            continue
        name = report.node
        rejoin = f"repair the member: ovnswap plan repair {name}"
        yield Observation(
            f"the {report.database} server on {name} restarted with an empty database and considers itself the only "
            f"member; the real leader is {pair[0]}",
            "it should become a follower and copy the data when the leader contacts it",
            f"wait a minute, then check the status again; if the problem persists, {rejoin}",
            (),
            (f"{report.database} status of {name}: {report.error}",),
            (report_host(view, report),),
            (report.database.value,),
            advice=Advice.WAIT,
        )


@condition("dropped-database", suppressed_ids=("ALIVE", "PODS"))
def detect_dropped_database(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each member whose server says that it has no cluster, while the database has a leader."""
    for database in DATABASES:
        for server in configured_servers(view, database) if view.leader(database) is not None else ():
            report = server.report
            if report is None or report.status is not None or not has_no_cluster(report.error):
                continue
            yield Observation(
                f"{server.name} is a member of {database}, but its server is running without the clustered database",
                "the server was kicked or has closed its database, and does not recover by itself",
                evidence=(f"{database} server on {server.name}: {report.error}",),
                hosts=(server.host,),
                databases=(database.value,),
            )
