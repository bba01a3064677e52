"""Decide whether a machine that is not a member may hold the only copy of a database."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Protocol

from harness.cluster import DATABASES, ClusterView, Database, Node, NodeFiles, health
from harness.cluster.database_copy import copies_ahead
from harness.cluster.file_checks import database_for_file
from harness.cluster.file_states import DeletionEvidence, FileSource
from harness.cluster.preflight import FILE_NOT_VERIFIED, OK, REFUSED, WARN, Acceptance, Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.run_record import DONE, RunRecord
from harness.procedures.recovery.missing_copies import format_node_script
from harness.util.quoting import clean, word

_LAST_COPY = "LAST-COPY"
_RISK = "if the members have lost their disks and started empty databases, this machine may have the only copy"


class EvidenceReader(Protocol):
    def __call__(self, node: Node, *, is_former_member: bool = False) -> DeletionEvidence: ...


def check_files_before_deletion(
    view: ClusterView,
    node: Node,
    files: NodeFiles | None,
    runs: Sequence[RunRecord],
    *,
    read_evidence: EvidenceReader | None = None,
) -> Check:
    """Check that deleting ``node`` destroys no data that the running databases may lack. Both must have a leader."""
    files = files or NodeFiles(node.name, None)
    names = [name for name in files.names or () if database_for_file(name) is not None]
    describe = _format_collection(view, node)
    if in_place := [database.file for database in DATABASES if database.file in names]:
        seen = f"{node.name} has database files that were not set aside: {', '.join(in_place)}"
        todo = f"compare them with the running cluster, and follow the advice: {describe}; ovnswap status cluster.txt"
        return Check(_LAST_COPY, REFUSED, seen, _RISK, todo, hosts=(node.address,))
    # Since Kube-OVN 1.13, usually no pod on a former member mounts the directory, and a check must not create one.
    if files.names is None and (removal := _find_removal(view, node, runs)) is not None:
        seen = f"the files on {node.name} were not listed, but run {clean(removal.run_id)} has removed its member"
        why = "the other members had the data when that run ended"
        return _check_former_member(view, node, read_evidence, seen=seen, why=why)
    if files.names is None or files.source is not FileSource.VERIFIED:
        return _check_unverified_files(view, node, files, runs=runs, read_evidence=read_evidence)
    if not names:
        return Check(_LAST_COPY, OK, f"{node.name} has no database files")
    seen = f"{node.name} has database files that were set aside: {clean(', '.join(names))}"
    if any(_may_need_renamed_files(view, files, database) for database in DATABASES):
        return _refuse_unless_accepted(view, node, seen, "move these files to another machine")
    return _check_former_member(view, node, read_evidence, seen=seen, why="they will be deleted with the machine")


def _check_former_member(
    view: ClusterView, node: Node, read_evidence: EvidenceReader | None, *, seen: str, why: str
) -> Check:
    """Allow the deletion with the warning ``seen``, unless nb may have lost its data since the member was removed."""
    if read_evidence is not None:
        evidence = read_evidence(node, is_former_member=True)
        if evidence.nb_problem:
            seen = f"{node.name} is a former member, and its data may still be needed ({evidence.nb_problem})"
            return _refuse_unless_accepted(view, node, seen, "run ovnswap verify, and fix the problems that it reports")
        if evidence.unchecked:
            seen += f"; ports NOT CHECKED completely: {evidence.unchecked}"
    return Check(_LAST_COPY, WARN, seen, why, hosts=(node.address,))


def _format_collection(view: ClusterView, node: Node) -> str:
    return f"ovnswap collect | sh >cluster.txt; {format_node_script(view, [node.name])} >>cluster.txt"


def _check_unverified_files(
    view: ClusterView, node: Node, files: NodeFiles, *, runs: Sequence[RunRecord], read_evidence: EvidenceReader | None
) -> Check:
    """Refuse the deletion of ``node``, unless other evidence shows that it is an ordinary worker."""
    causes = [problem.error for problem in files.problems if not problem.name]
    if files.names is None and read_evidence is not None:
        evidence = read_evidence(node)
        if not (doubt := _find_doubt(view, node, evidence, runs=runs)):
            return _allow_worker(node, evidence)
        causes = [doubt]
    seen = f"cannot verify that {node.name} has no database files" + "".join(f" ({cause})" for cause in causes)
    fix = "start the node again"
    if node.ready:
        recheck = f"ovnswap check stop {word(node.name)} --permanent cluster.txt"
        fix = f"list its files and check again: {_format_collection(view, node)}; {recheck}"
    if view.from_input:
        fix = f"use --backend kube, which recognizes a worker, or {fix}"
    return _refuse_unless_accepted(view, node, seen, fix)


def _find_doubt(view: ClusterView, node: Node, evidence: DeletionEvidence, runs: Sequence[RunRecord]) -> str:
    """Return the reason why ``node``, whose files are unknown, may hold the only copy, or "" if there is none."""
    if evidence.has_server_logs:
        return "its logs show that it has run ovn-central"
    if node in view.labelled():
        return f"it has the label {view.label[0]}"
    if any(node.name in (run.node, run.spare, *run.members) for run in runs):
        return "a recorded run shows that it was a member"
    if evidence.has_server_logs is None and not _are_members_listed(view):
        return "its logs cannot be listed, and the members differ from NODE_IPS"
    return evidence.nb_problem


def _allow_worker(node: Node, evidence: DeletionEvidence) -> Check:
    if evidence.has_server_logs is None:
        seen = f"neither the files nor the logs on {node.name} could be listed"
        why = "nb has the ports of this cluster, and there is no sign that the node was a member"
        return Check(_LAST_COPY, WARN, seen, why, hosts=(node.address,))
    return Check(_LAST_COPY, OK, f"{node.name} has no logs of ovn-central, so it has not been a member")


def _are_members_listed(view: ClusterView) -> bool:
    return all(set(health.member_hosts(view, database)) == set(view.node_ips) for database in DATABASES)


def _find_removal(view: ClusterView, node: Node, runs: Sequence[RunRecord]) -> RunRecord | None:
    """Return the finished run that removed ``node``, unless there is a sign that the data was replaced since."""
    if len(view.node_ips) == 1 or not _are_members_listed(view):
        return None
    for run in reversed(runs):
        if run.verb in (PlanVerb.RECOVER, PlanVerb.RESTORE):
            return None
        if node.name in (run.node, run.spare, *run.members):
            is_removal = run.verb in (PlanVerb.REMOVE, PlanVerb.REPLACE) and run.node == node.name
            return run if is_removal and run.state == DONE and _has_kept_data(view, run) else None
    return None


def _has_kept_data(view: ClusterView, run: RunRecord) -> bool:
    """Check that the databases are the Raft clusters from before ``run``. A bootstrap creates a new cluster ID."""
    if run.cluster_ids and all(run.cluster_ids):
        return run.cluster_ids == health.list_cluster_ids(view)
    # Without recorded IDs, only the guarded procedure is known to stop if a second cluster appears.
    return run.procedure == ProcedureName.GUARDED and not run.steps_from


def _may_need_renamed_files(view: ClusterView, files: NodeFiles, database: Database) -> bool:
    """Check whether the running ``database`` may have lost its data after ``files`` were set aside.

    A file that was not read counts only if the database has a single member, as after a bootstrap on an empty disk.
    """
    read = {copy.name: replace(copy, name=database.file, node=files.node) for copy in files.copies}
    if copies_ahead(view, database, read.values()):
        return True
    has_unread = any(database_for_file(name) is database and name not in read for name in files.names or ())
    return has_unread and len(health.members(view, database)) == 1


def _refuse_unless_accepted(view: ClusterView, node: Node, seen: str, fix: str) -> Check:
    acceptance = Acceptance(FILE_NOT_VERIFIED, node.name)
    if acceptance in view.accepted:
        return Check(_LAST_COPY, WARN, seen, f"accepted with {acceptance.option}", hosts=(node.address,))
    todo = f"if you do not need the data on this machine, add {acceptance.option}; otherwise, {fix}"
    return Check(_LAST_COPY, REFUSED, seen, _RISK, todo, hosts=(node.address,))
