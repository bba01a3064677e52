"""Conditions for damaged storage, full or failing disks, leftover or replaced files, and an nb that lost its ports.

The conditions for free space belong to the safety rule DISK-SPACE.
"""

import re
from collections.abc import Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, NodeFiles, Report, health
from harness.cluster.database_copy import is_foreign, reason_to_keep_files
from harness.cluster.evidence import SymptomKind
from harness.cluster.file_checks import get_file_damage, has_other_cluster_id
from harness.cluster.file_states import FileState
from harness.cluster.installation import CONTAINER_DIRECTORY
from harness.cluster.preflight import LOW_DISK_SPACE, REFUSED, WARN, Check
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.advice_forecast import describe_pod_restart
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.conditions.pasted_input import MAX_EVIDENCE_LINES
from harness.procedures.diagnosis.servers import DOWN_AFTER_MS, configured_servers, describe_last_contact, report_host
from harness.procedures.diagnosis.unread_files import UNREAD_FILE, check_readable
from harness.procedures.recovery.missing_copies import format_file_collection
from harness.procedures.rules import disk_space
from harness.procedures.steps import ScaleMonitor, command_lines
from harness.procedures.steps.clients import may_have_monitor
from harness.util.phrases import count_noun
from harness.util.quoting import Expression


@condition("inconsistent-data")
def detect_inconsistent_data(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each server with a storage error. Disk errors and replaced files have separate conditions."""
    yield from _detect_unidentified_damage(view)
    for report in view.reports:
        storage = storage_status(report)
        if get_file_damage(report.status) or has_other_cluster_id(report.status):
            continue  # The server itself is healthy. See the conditions file-check-failed and cluster-id-mismatch.
        if storage is not None and storage != "ok" and not DISK_ERROR.search(storage) and not is_replaced(storage):
            database, name = report.database, report.node
            host = report_host(view, report)
            healthy = {
                peer.server_id[:4] for node, peer in view.statuses(database) if node != name and peer.storage == "ok"
            }
            are_others_healthy = all(
                peer.sid4 in healthy or view.name_at(peer.address) == name for peer in health.members(view, database)
            )
            server = f"server {report.status.server_id[:4]}" if report.status is not None else "the server"
            yield Observation(
                f"the {database} database of {server} on {name} is damaged: {storage}",
                "the server has stopped applying changes and serves stale data, "
                "although it looks healthy in other checks",
                ""
                if are_others_healthy
                else "check that the other servers report `status: ok`, because a repair copies their data",
                () if are_others_healthy else (_query_all_storage_command(view, database),),
                (f"{database} status of {name}: status: {storage}",),
                (host,),
                (database.value,),
                forbids_all=not are_others_healthy,
            )


def _detect_unidentified_damage(view: ClusterView) -> Iterator[Check]:
    """Report the storage errors of unknown servers. They block every repair, which could copy the damaged data."""
    symptoms = [symptom for symptom in view.symptoms if symptom.kind is SymptomKind.DAMAGED_STORAGE]
    for database in DATABASES:
        if errors := [symptom for symptom in symptoms if symptom.database == database.value]:
            yield Observation(
                f"the {database} database of an unidentified server is damaged: {errors[0].line}",
                f"the output at {errors[0].place} cannot be matched to a current server, so any member may be damaged",
                "do not repair a member yet; collect a new cluster file, and pass only that file",
                ("ovnswap collect | sh >new-cluster.txt",),
                tuple(f"{error.place}: {error.line}" for error in errors[:MAX_EVIDENCE_LINES]),
                databases=(database.value,),
                forbids_all=True,
            )


def is_replaced(storage_message: str) -> bool:
    """Return whether a storage status means that the server is healthy but its file was replaced."""
    return storage_message.endswith(" is standalone")


def storage_status(report: Report) -> str | None:
    """Return the storage status that a server reported, even if it returned no cluster status."""
    if report.status is not None:
        return report.status.storage and report.status.storage.strip()
    return report.error.removeprefix("status: ") if report.error.startswith("status: ") else None


@condition("replaced-file")
def detect_replaced_file(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each server whose database file was replaced by a standalone copy."""
    for report in view.reports:
        storage = storage_status(report) or ""
        if not is_replaced(storage):
            continue
        database, name = report.database, report.node
        compact = f"ovn-appctl -t {database.control} ovsdb-server/compact {database.schema}"
        yield Observation(
            f"the {database} file on {name} was replaced by a standalone copy, "
            "while the server still has the old file open",
            "this member will be lost when its pod restarts",
            "do not restart that pod; stop kube-ovn-monitor, which replaces the file, "
            "then make the server rewrite its file",
            (*ScaleMonitor(0).commands(view), advice_commands.in_pod(view, name, compact)),
            (f"{database} status of {name}: status: {storage}",),
            (report_host(view, report),),
            (database.value,),
        )


@condition("cluster-id-mismatch")
def detect_cluster_id_mismatch(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each server whose file belongs to another cluster. The advice changes no server's membership or data."""
    for report in view.reports:
        if report.status is None or not has_other_cluster_id(report.status):
            continue
        database, name, directory = report.database, report.node, CONTAINER_DIRECTORY
        keep = f"ln {directory}/{database.file} {directory}/other-cluster-{database}-{report.status.log_end}.db"
        compact = f"ovn-appctl -t {database.control} ovsdb-server/compact {database.schema}"
        yield Observation(
            f"the {database} file on {name} and its running server have different cluster IDs",
            f"the server does not serve the data in this file, and a restart of its pod can split {database}",
            "do not restart that pod; keep the file under a second name, then make the server rewrite its file. "
            "If the server refuses to store a duplicate snapshot, create a pod and repeat the last command",
            (advice_commands.in_pod(view, name, keep), advice_commands.in_pod(view, name, compact)),
            (f"{database} status of {name}: status: {storage_status(report)}",),
            (report_host(view, report),),
            (database.value,),
            forbids_all=True,
        )


def _query_all_storage_command(view: ClusterView, database: Database) -> str:
    """Return a command that prints the storage status of every server."""
    pods = f"$(kubectl get pod {advice_commands.kubectl_with_namespace(view)} -l app={CENTRAL} -o name)"
    return f"for p in {pods}; do {command_lines.query_storage_status(view, database, '$p', Expression('$p'))}; done"


DISK_ERROR = re.compile(r"no space left|disk full|quota exceeded|read-only file system|input/output error", re.I)
"""The operating system's error messages for a permanent write failure."""


@condition("disk-full", suppressed_ids=("ALIVE", "PODS"))
def detect_full_disk(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each server that has stopped after a failed write or reports a disk error."""
    for database in DATABASES:
        for report in (candidate for candidate in view.reports if candidate.database is database):
            status = report.status
            message = report.error if status is None else status.storage or ""
            disk_error = DISK_ERROR.search(message)
            failed = status is not None and status.status == "failed"
            if disk_error is None and not failed:
                continue
            host = report_host(view, report)
            stall = describe_pod_restart(view, report.node, host)
            symptom = "Status: failed" if failed else message
            stopped = ScaleMonitor(0).commands(view) if may_have_monitor(view) else ()
            started = ScaleMonitor(1).commands(view) if may_have_monitor(view) else ()
            yield Observation(
                f"the {database} server on {report.node} cannot write to its disk: {symptom}",
                "the server stays out of the cluster until it restarts, "
                "and a restart with a full disk damages its file",
                f"free up disk space on {report.node}, then restart its pod{stall}",
                (
                    *stopped,  # Stop the monitor first, or it would replace the nb file with a truncated copy.
                    advice_commands.in_pod(view, report.node, f"df -h {CONTAINER_DIRECTORY}"),
                    advice_commands.restart_command(view, report.node, DATABASES),
                    advice_commands.wait_for_member(view, database, host),
                    *started,
                ),
                (f"{database} status of {report.node}: {symptom}",),
                (host,),
                (database.value,),
            )


@condition("damaged-file", suppressed_ids=("ALIVE", "PODS"))
def detect_damaged_file(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each crash-looping member on which one of the two database files is probably damaged.

    The symptom is that one server has a leader while the other has long been unresponsive. A short outage does not
    count, because a starting or partitioned member briefly shows the same symptom.
    """
    for database, other in (DATABASES, DATABASES[::-1]):
        healthy_hosts = {
            peer.host for peer in configured_servers(view, other) if peer.status is not None and peer.status.has_leader
        }
        for server in configured_servers(view, database) if view.leader(database) is not None else ():
            is_only_one_down, pod = not server.is_participating and server.host in healthy_hosts, server.pod
            is_unresponsive = server.last_contact_ms is None or server.last_contact_ms >= DOWN_AFTER_MS
            if (
                is_only_one_down
                and is_unresponsive
                and server.node
                and pod
                and not pod.ready
                and (pod.restarts or pod.reason)
            ):
                yield Observation(
                    f"the {database} file on {server.name} is probably damaged: server {server.entry.sid4} is down, "
                    f"but the {other} server in the same pod is running; pod status: {pod.reason or 'not Ready'}, "
                    f"{count_noun(pod.restarts, 'restart')}",
                    f"{database} tolerates one failure fewer until the server is repaired; "
                    "the node does not need to be replaced",
                    evidence=(
                        f"{database}: {describe_last_contact(server)}",
                        f"{other}: the server on {server.name} is healthy",
                    ),
                    hosts=(server.host,),
                    databases=(database.value,),
                )


@condition("storage-not-asked", blocks_plans=False)
def detect_unqueried_storage(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report, in one finding, all servers whose storage status is unknown.

    Databases without a leader are skipped, because they have a more urgent problem.
    """
    if view.knows(Fact.STORAGE):
        return
    unknown = {db: [node for node, status in view.statuses(db) if status.storage is None] for db in DATABASES}
    databases = [database for database in DATABASES if unknown[database] and view.leader(database) is not None]
    if not databases:
        return
    names = " and ".join(f"{database} on {', '.join(unknown[database])}" for database in databases)
    yield Observation(
        f"the storage status of {names} is unknown",
        "cluster/status does not show whether a database is damaged",
        "check that every server reports `status: ok`",
        tuple(_query_all_storage_command(view, database) for database in databases),
        tuple(
            f"{database} status of {node}: no storage status line"
            for database in databases
            for node in unknown[database]
        ),
        databases=tuple(database.value for database in databases),
    )


@condition(UNREAD_FILE, blocks_plans=False)
def detect_unread_file(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn about each node whose database files could not be read. Plans that would discard those files are refused."""
    for node in view.nodes:
        for check in check_readable(view, files, node):
            yield replace(check, verdict="", todo="fix this error; until then, keep these files")


@condition("FILES", blocks_plans=False, has_plan_check=True)
def detect_stale_files(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn about each node that is in neither Raft nor NODE_IPS but has database files or a saved Raft header."""
    members = health.all_member_hosts(view)
    for node in view.nodes:
        names = files[node.name].databases if node.name in files else ()
        if not names or node.address in members or node.address in view.node_ips:
            continue
        todo, commands = _advise_on_leftover_files(view, node.name, files[node.name])
        if reason_to_keep_files(view, files.get, node.name):
            todo, commands = "keep the files until you have decided which data to keep (see LAST-COPY)", ()
        is_leftover = any(is_foreign(view, replace(copy, node=node.name)) for copy in files[node.name].copies)
        origin = "; the files belong to another Kubernetes cluster" if is_leftover else ""
        yield Observation(
            f"{node.name} is not a member but has leftover database files: {', '.join(names)}{origin}",
            "a server that starts with these files crash-loops or joins with a stale server ID",
            todo,
            commands,
            tuple(f"{CONTAINER_DIRECTORY} of {node.name}: {name}" for name in names),
            (node.address,),
        )


def _advise_on_leftover_files(view: ClusterView, node: str, files: NodeFiles) -> tuple[str, tuple[str, ...]]:
    """Return the suggested fix for the leftover ``files`` on ``node``, and its commands.

    A healthy cluster does not prove that the files are outdated, because members that lost their disks may have
    bootstrapped it. Files that could not be read must therefore be compared first.
    """
    if any(view.leader(database) is None for database in DATABASES):
        return "keep the files until both databases have a leader, because they may be the last copy of the data", ()
    unread = {problem.name for problem in files.problems if problem.state is not FileState.DAMAGED}
    if not files.is_inspected or any(database.file in unread for database in DATABASES):
        todo = (
            "compare the files with the running cluster before you move them, because they may have rows that it "
            f"lacks (a plan to add {node} does this for you). These commands do not change the cluster. They use "
            "kubectl's current context, and overwrite cluster.txt"
        )
        return todo, format_file_collection(view, [node])
    present = [database for database in DATABASES if {database.file, database.header} & set(files.databases)]
    commands = [command for database in present for command in advice_commands.set_files_aside(view, database, node)]
    todo = f"move them aside before {node} runs ovn-central again (a plan to add the node does this for you)"
    return todo, tuple(dict.fromkeys(commands))


@condition(LOW_DISK_SPACE)
def detect_low_space(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each member with too little disk space. The finding does not block the removal of that member."""
    # The remaining steps of a change may be safe, such as the second kick. The guards stop those that are not.
    verdict = WARN if _is_change_incomplete(view) else REFUSED
    members = health.all_member_hosts(view)
    for node in view.nodes:
        if node.address in members and (problem := disk_space.check_node(view, node.name)):
            evidence = tuple(
                f"df on {node.name}: {report.free_bytes} bytes available for {report.database}"
                for report in view.reports
                if report.node == node.name and report.free_bytes is not None
            )
            check = Observation(problem.seen, problem.why, problem.todo, evidence=evidence, hosts=(node.address,))
            yield replace(check, verdict=verdict)


def _is_change_incomplete(view: ClusterView) -> bool:
    central = view.workload(CENTRAL)
    if view.has_final_steps or view.unfinished_run is not None or (central is not None and central.paused):
        return True
    return any(set(health.member_hosts(view, database)) != set(view.node_ips) for database in DATABASES)


@condition("disk-space-not-checked", blocks_plans=False)
def detect_unchecked_space(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn if df has failed in a member's pod."""
    if nodes := dict.fromkeys(report.node for report in view.reports if report.has_df_failed):
        yield Observation(
            f"failed to check the free disk space on {', '.join(nodes)}",
            "a member with a full disk looks healthy until the next write",
            f"run df on {view.directory} on each such node",
            evidence=tuple(f"df on {node}: no result" for node in nodes),
        )


@condition("empty-nb")
def detect_empty_nb(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report that nb has no ports, although Kubernetes shows allocated interfaces."""
    for symptom in view.symptoms:
        if symptom.kind is SymptomKind.EMPTY_NB:
            yield Observation(
                f"nb is empty: {symptom.line}",
                "the members have probably lost their files and started a new database, so pods have no network",
                "keep the files of former members; to get the data back: ovnswap plan recover --copy NODE, or "
                "ovnswap plan restore FILE. If no copy exists, restart kube-ovn-controller, which rebuilds most rows",
                evidence=(f"{symptom.place}: no logical switch has a port",),
                databases=(Database.NB.value,),
            )


@condition("ports-not-checked", blocks_plans=False)
def detect_unread_ports(view: ClusterView, files: Files) -> Iterator[Check]:
    """Warn that the query for an empty nb failed."""
    for symptom in view.symptoms:
        if symptom.kind is SymptomKind.UNREAD_PORTS:
            yield Observation(
                f"ports NOT CHECKED: {symptom.line}",
                "an empty nb would not be detected",
                "run the command again, or run ovnswap verify",
                evidence=(f"{symptom.place}: {symptom.line}",),
            )
