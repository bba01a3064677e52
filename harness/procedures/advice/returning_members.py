"""Protect the cluster from a member that is about to be started with unread files or from the bootstrap snapshot.

A pod without its files can become Ready although its servers are not members. Kubernetes counts that pod as available,
and lets a rollout restart the next member. Advice must therefore be safe even if every unread file is lost.

:mod:`harness.procedures.steps.compaction` describes the risk of the bootstrap snapshot.
"""

from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, NodeFiles, health
from harness.cluster.addresses import host_of
from harness.cluster.database_copy import FileInspector
from harness.cluster.rejected_files import is_file_rejected
from harness.procedures.advice.remedy import Remedy, request_output
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.advice_forecast import pending_rollout_needs
from harness.procedures.recovery.missing_copies import format_file_collection, format_node_script
from harness.procedures.steps import PauseRollout
from harness.procedures.steps.compaction import format_compaction, keeps_bootstrap_snapshot, sort_leader_last
from harness.util.phrases import join_names
from harness.util.quoting import Expression

_IS_NOT_JOINING = "grep -Eq '^Status: (cluster member|disconnected)'"
"""The test of a server's status. Without quorum, a member reports that it is disconnected, and can still compact."""


@dataclass(frozen=True, slots=True)
class DoubtfulHosts:
    """The members that are not running although their node is Ready, and that may not return with their data."""

    lost: frozenset[str]
    """The hosts on which a file is known to be absent or damaged, or to belong to another server."""
    unread: frozenset[str]


def find_doubtful_hosts(view: ClusterView, read_files: FileInspector) -> DoubtfulHosts:
    lost, unread = set(), set()
    for host in health.all_member_hosts(view):
        node = view.node_at(host)
        if node is None or not node.ready or not health.is_down(view, host):
            continue
        files = read_files(node.name)
        known = [database for database in DATABASES if files is not None and files.is_known(database)]
        is_rejected = any(is_file_rejected(view, files, database, node.name) for database in DATABASES)
        if is_rejected or (files is not None and not all(_has_member_copy(view, files, db) for db in known)):
            lost.add(host)
        elif len(known) < len(DATABASES):
            unread.add(host)
    return DoubtfulHosts(lost=frozenset(lost), unread=frozenset(unread))


def _has_member_copy(view: ClusterView, files: NodeFiles, database: Database) -> bool:
    member_ids = {entry.sid4 for entry in health.members(view, database)}
    return any(copy.name == database.file and copy.server_id in member_ids for copy in files.copies)


def ask_for_files(view: ClusterView, hosts: frozenset[str]) -> Remedy:
    """Return the request to read the files on ``hosts``."""
    nodes = [view.name_at(host) for host in sorted(hosts)]
    reason = f"a rollout would cost quorum if the database files on {join_names(nodes)} are lost"
    if view.from_input:
        request = request_output((format_node_script(view, nodes),), f", because {reason}")
        return replace(request, asks_for_files=True)
    todo = (
        f"read the files first, because {reason}. These commands do not change the cluster. They use kubectl's "
        "current context, and overwrite cluster.txt"
    )
    return Remedy(todo, format_file_collection(view, nodes), asks_for_files=True)


def pause_before_start(view: ClusterView, start: Remedy) -> Remedy:
    """Return the fix ``start``, which powers on nodes, preceded by a pause if a stalled rollout depends on them.

    The files of a node that is down cannot be read. Once it runs, ``status`` checks it and advises the resume.
    """
    down = frozenset(node.address for node in view.nodes if not node.ready)
    if not pending_rollout_needs(view, down):
        return start
    # The command is part of the text, because it does not apply to the alternative for a permanently lost node.
    [pause] = PauseRollout(CENTRAL).commands(view)
    reason = "the stalled rollout would continue and cost quorum if a returning member has lost its files"
    return start.with_prefix(f"run {pause} ({reason}), and then ", start.kind)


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
