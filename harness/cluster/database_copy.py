"""Find the copies of each database and compare how up to date they are.

A copy is held by a running server or stored in a file, which may have been renamed to take it out of use ("set
aside"). Code that moves, deletes or creates a database file first uses this module to check that no data would be
lost. Files are read by parsing the output of ``ovsdb-tool show-log`` (ovsdb-tool(1)).

Two copies with the same cluster ID can have logs that differ at the same index. The bootstrap snapshot lists only the
first server. If that server loses its log and receives the snapshot again, it can elect itself. Its log then grows
without the earlier entries, so comparing terms and indexes would prefer it.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace

from harness.cluster import health
from harness.cluster.addresses import host_of, split_list
from harness.cluster.file_states import FileProblem, FileState
from harness.cluster.run_record import RunRecord, unfinished
from harness.cluster.view import CENTRAL, DATABASES, ClusterView, Database, DatabaseCopy, MemberStatus, Node, NodeFiles
from harness.util.phrases import count_noun
from harness.util.quoting import word

type FileInspector = Callable[[str], NodeFiles | None]
"""A function that takes a node name and returns the node's database files, or None if it cannot inspect them.

An argument of the form ``NODE/FILE`` also reads the content of that file, even if it would normally be skipped.
"""

LAST_COPY = ".last-copy-"
"""The marker in the name under which a file is preserved before a new cluster is bootstrapped from it.

It is followed by the first eight digits of the old cluster ID and a timestamp, as in
``ovnnb_db.db.last-copy-26b37dad-1766390000``.
"""
ID_DIGITS = 8

FIRST_ENTRIES = 3
"""The last log index of a new cluster that has had no client writes.

One entry holds the initial content. A new leader also appends an entry, and the cluster has had two: one when the file
was created, and one when the first member started.
"""

_LOG_FIELD_PATTERN = re.compile(
    r"^ (server_id|prev_term|prev_index|prev_servers|term|index|servers|commit_index): (.*)$", re.MULTILINE
)
_PRESERVED_SUFFIX = re.compile(r"(\.(last-copy|aside|backup|failed-\w+)-.*)?")
"""The suffixes with which recoveries, plans and Kube-OVN's start script preserve a database file."""
_CLUSTER_ID_PATTERN = re.compile(rf"([0-9a-f]{{{ID_DIGITS}}})-")
_SERVER_PATTERN = re.compile(r'([0-9a-f]{4})\("([^"]+)"\)')
_LEFT_NOTE_PATTERN = re.compile(r'^ note: "left"$', re.MULTILINE)
_DATE_PATTERN = re.compile(r"^ (\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)", re.MULTILINE)


def _listed_hosts(view: ClusterView) -> set[str]:
    """Return the addresses in NODE_IPS, in any OVN_DB_IPS and in any server's Raft configuration."""
    statuses = [status for database in DATABASES for _, status in view.statuses(database)]
    hosts = {*view.node_ips, *(host_of(entry.address) for status in statuses for entry in status.servers)}
    return hosts | {host for workload in view.workloads for host in split_list(workload.env.get("OVN_DB_IPS", ""))}


def candidate_nodes(view: ClusterView) -> tuple[Node, ...]:
    """Return the nodes that may have database files. Inspecting all nodes would need a helper pod on each."""
    hosts = _listed_hosts(view)
    named = {*(node.name for node in view.labelled()), *(pod.node for pod in view.pods_of(CENTRAL))}
    return tuple(node for node in view.nodes if node.address in hosts or node.name in named)


def inspect_nodes(view: ClusterView, inspect_files: FileInspector, *further: str) -> dict[str, NodeFiles]:
    """Return the database files of every node that may have some, by node name. ``inspect_files`` inspects one node.

    The search starts with :func:`candidate_nodes` and the additional node names in ``further``. It then follows the
    members that each file lists, because an interrupted recovery may have removed a node's label and its NODE_IPS
    entry.
    """
    waiting = [
        *(node.name for node in candidate_nodes(view)),
        *(name for name in further if view.node(name) is not None),
    ]
    inspected: dict[str, NodeFiles | None] = {}
    for name in waiting:  # The loop appends to this list.
        if name not in inspected:
            files = inspected[name] = inspect_files(name)
            hosts = dict.fromkeys(host for copy in (files.copies if files else ()) for _, host in copy.members)
            waiting += [node.name for host in hosts if (node := view.node_at(host)) is not None]
    return {name: files for name, files in inspected.items() if files is not None}


def all_copies(view: ClusterView, files: Mapping[str, NodeFiles]) -> tuple[DatabaseCopy, ...]:
    """Return the copies known from server statuses and from ``files``, followed by the backups."""
    return *(copy for node in view.nodes for copy in _copies_on_node(view, node, files.get(node.name))), *view.backups


def with_backups(view: ClusterView, runs: Sequence[RunRecord]) -> ClusterView:
    """Return a copy of ``view`` that has ``runs``, the backups that they created, and their unfinished run."""
    paths = [(run, path, db) for run in reversed(runs) for path in run.backups for db in DATABASES if db.file in path]
    backups = (DatabaseCopy(db, f"{run.host}:{path}", "", "", 0, 0, 0, (), run.began) for run, path, db in paths)
    return replace(view, backups=tuple(backups), runs=tuple(runs), unfinished_run=unfinished(runs))


def _copies_on_node(view: ClusterView, node: Node, files: NodeFiles | None) -> list[DatabaseCopy]:
    """Return the database copies on ``node``.

    If a file could not be read, the copy is described from its server's status, or else from the file name.
    """
    names, copies = (files.names, list(files.copies)) if files is not None else (None, [])
    unread = {problem.name for problem in (files.problems if files else ()) if problem.state is FileState.UNREAD}
    for database in DATABASES:
        read = {copy.name for copy in copies if copy.database is database}
        status = dict(view.statuses(database)).get(node.name)
        is_there = database.file not in read and (files is None or files.may_have(database))
        if is_there and status is not None and status.cluster_id is not None and status.servers:
            members = tuple((entry.sid4, host_of(entry.address)) for entry in status.servers)
            last, own = status.log_end - 1, status.server_id[:4]
            commit = last - status.uncommitted
            copies.append(DatabaseCopy(database, "", status.cluster_id, own, status.term, last, commit, members))
            read.add(database.file)
        copies += _infer_preserved_copies(database, [name for name in names or () if name not in read], unread)
    return [replace(copy, node=node.name) for copy in copies]


def _infer_preserved_copies(database: Database, names: Iterable[str], unread: set[str]) -> list[DatabaseCopy]:
    """Describe the preserved copies of ``database`` among the files ``names`` from their names alone."""
    copies = []
    for name in names:
        if name.startswith(database.file) and _PRESERVED_SUFFIX.fullmatch(name.removeprefix(database.file)):
            # A cluster ID in a file name serves as evidence that a recovery has replaced that cluster (see
            # was_replaced). Do not use this evidence if reading the file failed.
            match = None if name in unread else _CLUSTER_ID_PATTERN.match(name.partition(LAST_COPY)[2])
            copies.append(DatabaseCopy(database, name, match[1] if match else "", "", 0, 0, 0, ()))
    return copies


def unread_files(
    view: ClusterView, files: NodeFiles | None, databases: Iterable[Database] = DATABASES
) -> tuple[FileProblem, ...]:
    """Return the problems in ``files`` that leave a node's data for ``databases`` unknown, because a read failed.

    A failed read of a renamed file is included only if that file may be needed. This is the case if the database has
    no leader, and the node has no file under the regular name.
    """
    if files is None:
        return ()
    failed = [problem for problem in files.problems if problem.state is FileState.UNREAD]
    relevant: list[FileProblem] = []
    for database in databases:
        relevant += [problem for problem in failed if problem.name in ("", database.file)]
        if view.leader(database) is None and database.file not in (files.names or ()):
            relevant += [problem for problem in failed if database.file in problem.name]
    return tuple(dict.fromkeys(relevant))


def is_foreign(view: ClusterView, copy: DatabaseCopy) -> bool:
    """Check whether ``copy`` is a leftover file from another Kubernetes cluster.

    This requires that none of the member addresses in ``copy`` is known in this cluster, and that the node which
    stores it is not involved in ovn-central.

    The result is always False if the running database has only one member. That member may have bootstrapped an empty
    database, in which case ``copy`` may hold the real data.
    """
    pair, holder = view.leader(copy.database), view.node(copy.node)
    if pair is None or len(pair[1].servers) < 2 or pair[1].cluster_id == copy.cluster_id:
        return False
    if not (copy.name and copy.members) or holder is None or holder in candidate_nodes(view):
        return False
    known = {*_listed_hosts(view), *(node.address for node in view.nodes)}
    return known.isdisjoint(host for _, host in copy.members)


def find_stopped_cluster(view: ClusterView, database: Database, files: NodeFiles | None) -> str:
    """Return the ID of the second Raft cluster that a node's pod would serve after its next restart, or "".

    ``files`` are the files of that node. The result is "" if ``database`` has no leader to compare with.
    """
    if files is None or view.leader(database) is None or view.cluster_id(database) is None:
        return ""
    pod = view.central_pod(files.node)
    if pod is None or not pod.active:
        return ""
    # A file without members belongs to a server that has not joined any cluster.
    cluster_ids = (copy.cluster_id for copy in files.copies if copy.name == database.file and copy.members)
    return next((other for other in cluster_ids if other != view.cluster_id(database)), "")


def is_serving(view: ClusterView) -> bool:
    """Check whether nb and sb are healthy and their members are exactly the addresses in NODE_IPS."""
    is_complete = all({*health.member_hosts(view, database)} == {*view.node_ips} for database in DATABASES)
    return is_complete and not health.all_problems(view)


def copies_ahead(view: ClusterView, database: Database, copies: Iterable[DatabaseCopy]) -> tuple[DatabaseCopy, ...]:
    """Return the copies that may have rows which the running database lacks, best first, or () without a leader.

    No step may rename or delete these copies until the operator has chosen which data to keep.

    A copy of the running Raft cluster is included if its commit index is beyond the end of the running servers' logs.
    This happens if the leader lost its disk and restarted with its old server ID. It is also included if the leader may
    have elected itself from the bootstrap snapshot, because the two logs then have different entries at the same index.

    A copy of another Raft cluster is included, unless it is from another Kubernetes cluster or a recovery or restore
    has replaced it. If that copy has a single member, it may have been bootstrapped on an empty disk. It is then
    included only if it has more entries than the running cluster, or if it has client writes and the running cluster
    also has a single member.
    """
    copies = [copy for copy in copies if copy.database is database]
    pair = view.leader(database)
    if pair is None or pair[1].cluster_id is None:
        return ()
    leader_cluster = pair[1].cluster_id
    following = _find_log_ends(view, database, leader_cluster)
    end = max(following.values())
    rest = [copy for copy in copies if copy.members and not copy.is_kept and copy.node not in following]
    same = [copy for copy in rest if copy.cluster_id == leader_cluster and _is_ahead(view, copy, pair[1], end)]
    threshold = end if len(pair[1].servers) > 1 else min(end, FIRST_ENTRIES)
    other = [copy for copy in rest if copy.cluster_id != leader_cluster]
    ahead = rank_copies([*same, *(copy for copy in other if _may_have_rows(view, copy, copies, threshold))])
    # Logs of different clusters cannot be compared. Nodes that lost their disks form a smaller one than the original.
    sizes = {copy.cluster_id: len(copy.members) for copy in reversed(ahead)}
    return tuple(sorted(ahead, key=lambda copy: -sizes[copy.cluster_id]))


def _find_log_ends(view: ClusterView, database: Database, cluster_id: str) -> dict[str, int]:
    """Return the last log index of each server of the Raft cluster ``cluster_id`` that knows a leader, by node."""
    statuses = view.statuses(database)
    return {node: item.log_end - 1 for node, item in statuses if item.cluster_id == cluster_id and item.has_leader}


def _is_ahead(view: ClusterView, copy: DatabaseCopy, leader: MemberStatus, end: int) -> bool:
    """Check whether ``copy`` may have entries that are missing from its own cluster, whose logs end at ``end``."""
    return copy.commit > end or may_have_diverged(view, copy, [entry.sid4 for entry in leader.servers])


def _may_have_rows(view: ClusterView, copy: DatabaseCopy, copies: Sequence[DatabaseCopy], threshold: int) -> bool:
    """Check whether ``copy``, which is of another Raft cluster, may have rows that the running database lacks."""
    if was_replaced(copy, copies) or is_foreign(view, copy) or _was_discarded_by_restore(view, copy):
        return False
    return len(copy.members) > 1 or copy.index > threshold


def _was_discarded_by_restore(view: ClusterView, copy: DatabaseCopy) -> bool:
    """Check whether recorded offline restores lead from a cluster that had all rows of ``copy`` to the running one.

    A restore sets aside only the members' files, so a former member keeps its file of the old cluster. That file stays
    protected if it was ahead of the old cluster, or if the restored cluster has since been lost.
    """
    cluster_id = view.cluster_id(copy.database)
    for run in reversed(view.runs):
        if not run.old_cluster_id or run.find_installed_cluster(copy.database.value) != cluster_id:
            continue
        cluster_id = run.old_cluster_id
        if cluster_id == copy.cluster_id:
            return copy.node not in run.members and copy.commit <= run.old_log_index
    return False


def copies_possibly_ahead(view: ClusterView, node: str, files: NodeFiles) -> tuple[Database, ...]:
    """Return the databases for which the non-member ``node`` has a file that may hold rows which the leader lacks.

    This covers the files that were not read because reading needs a helper pod. :func:`copies_ahead` covers the files
    that were read. A database is returned only if its leader is the only member, because such a leader may have
    bootstrapped an empty database.
    """
    holder = view.node(node)
    if holder is None or holder in candidate_nodes(view):
        return ()
    deferred = {problem.name for problem in files.problems if problem.state is FileState.DEFERRED}
    leaders = {database: view.leader(database) for database in DATABASES if database.file in deferred}
    return tuple(database for database, pair in leaders.items() if pair is not None and len(pair[1].servers) == 1)


def rank_copies(copies: list[DatabaseCopy]) -> tuple[DatabaseCopy, ...]:
    """Sort copies from best to worst. Multi-member clusters rank above clusters bootstrapped on an empty disk."""

    def rank(copy: DatabaseCopy) -> tuple[bool, int, int]:
        covered = sum(copy.covers(other) for other in copies if other.cluster_id == copy.cluster_id)
        return any(len(peer.members) > 1 for peer in copies if peer.cluster_id == copy.cluster_id), covered, copy.index

    return tuple(sorted(copies, key=rank, reverse=True))


def was_replaced(copy: DatabaseCopy, copies: Iterable[DatabaseCopy]) -> bool:
    """Check whether a recovery has already bootstrapped a new cluster from data that includes ``copy``.

    A recovery preserves its source file under a :data:`LAST_COPY` name. That file must belong to the same Raft cluster
    as ``copy`` and be at least as up to date. If only its name is known, the cluster ID in the name is sufficient.

    The node with that file must also have an active copy of a different cluster. If it has none, the recovery did not
    finish or was undone, and ``copy`` may still be the only copy of the data.
    """
    copies = [candidate for candidate in copies if candidate.database is copy.database]
    own = copy.cluster_id[:ID_DIGITS]
    bootstrapped_nodes = {
        candidate.node for candidate in copies if not candidate.is_kept and candidate.cluster_id[:ID_DIGITS] != own
    }
    kept = (candidate for candidate in copies if candidate.node in bootstrapped_nodes and LAST_COPY in candidate.name)
    return any(
        candidate.cluster_id[:ID_DIGITS] == own and (not candidate.members or candidate.covers(copy))
        for candidate in kept
    )


def reason_to_keep_files(
    view: ClusterView, inspect_files: FileInspector, node: str, databases: Iterable[Database] = DATABASES
) -> str:
    """Explain why the files of ``databases`` on ``node`` must not be moved, or return "" if they may be.

    They must stay if they may have rows that the running database lacks (:func:`copies_ahead`).
    """
    copies = all_copies(view, inspect_nodes(view, inspect_files, node))
    at_risk = [copy for database in databases for copy in copies_ahead(view, database, copies) if copy.node == node]
    names = " and ".join(str(copy.database) for copy in at_risk)
    return (
        f"{node} may have rows of {names} that are missing from the running cluster ({describe_copies(at_risk)})"
        if at_risk
        else ""
    )


def keep_leader_options(view: ClusterView, leader: str, node: str) -> str:
    """Return the ``recover`` options that keep the leader's copy and discard the copy on ``node``."""
    holder = view.node(node)
    listed = holder is None or holder in view.labelled() or holder.address in view.node_ips
    return f"--copy {word(leader)}" + ("" if listed else f" --gone {word(node)}")


def recover_from(node: str) -> str:
    """Return the command that rebuilds the databases from the copy on ``node``."""
    return f"ovnswap plan recover --copy {word(node)}"


def describe_copies(copies: Iterable[DatabaseCopy]) -> str:
    """Format the node, cluster ID, member count and last entry of each copy."""
    return "; ".join(
        f"{copy.node}: cluster {copy.cluster_id[:4]}, {count_noun(len(copy.members), 'member')}, "
        f"last log index {copy.index}" + (f", written {copy.written}" if copy.written else "")
        for copy in copies
    )


def read_log(database: Database, name: str, cluster_id: str, text: str) -> DatabaseCopy | None:
    """Parse the ``show-log`` output of the file ``name``. Return None if its server never joined a cluster.

    As in Raft, an entry replaces the entry with the same index and all later ones, including their configurations.
    """
    term = index = commit = entry_term = 0
    configurations: list[tuple[int, tuple[tuple[str, str], ...]]] = []
    own = ""
    for key, value in _LOG_FIELD_PATTERN.findall(text):
        if key in ("servers", "prev_servers"):
            members = tuple((sid, host_of(address)) for sid, address in _SERVER_PATTERN.findall(value))
            configurations.append((index, members))
        elif key == "server_id":
            own = value
        elif key == "prev_term":
            term = int(value)
        elif key == "term":
            entry_term = int(value)
        elif key == "prev_index":
            index = commit = int(value)
        elif key == "index":
            term, index = entry_term, int(value)
            while configurations and configurations[-1][0] >= index:
                configurations.pop()
        else:
            commit = int(value)
    if not configurations or not (members := configurations[-1][1]):
        return None
    dates = _DATE_PATTERN.findall(text)
    written, has_left = dates[-1] if dates else "", _LEFT_NOTE_PATTERN.search(text) is not None
    return DatabaseCopy(database, name, cluster_id, own, term, index, commit, members, written, has_left=has_left)


def may_have_diverged(view: ClusterView, copy: DatabaseCopy, server_ids: Sequence[str]) -> bool:
    """Check whether a log of the same cluster, whose configuration is ``server_ids``, may lack the entries of ``copy``.

    A removal can also leave a single member. In that case, the removed server has recorded that it left the cluster, or
    its address is no longer in NODE_IPS.
    """
    hosts = dict(copy.members)
    if len(server_ids) != 1 or server_ids[0] == copy.server_id or server_ids[0] not in hosts:
        return False
    return not copy.has_left and hosts.get(copy.server_id) in view.node_ips


def may_lack_entries(view: ClusterView, candidate: DatabaseCopy, copy: DatabaseCopy) -> bool:
    """Check whether ``candidate`` may be the log of a first server that has elected itself, and lacks ``copy``."""
    server_ids = [server_id for server_id, _ in candidate.members]
    return candidate.cluster_id == copy.cluster_id and may_have_diverged(view, copy, server_ids)
