"""Check a member's database files immediately before its pod restarts.

A file can become damaged after the preflight checks. For example, a follower whose disk was full for a while looks
healthy again, but its file has a gap. Kube-OVN's start script replaces such a file with an empty one that has the same
server ID. The server then votes without its log, and it can elect itself if the leader's snapshot lists no other
member. Either can lose acknowledged writes.
"""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import ClusterView, Pod, Report
from harness.cluster._file_cluster_id import OTHER_CLUSTER, has_other_cluster_id
from harness.cluster.file_check import with_file_damage
from harness.errors import StepFailed
from harness.executor import Executor, file_damage
from harness.procedures.steps import command_lines as lines


def require_intact_files(executor: Executor, view: ClusterView, pod: Pod) -> None:
    """Raise :class:`StepFailed` if a running member in ``pod`` could not start from its file."""
    for report in view.reports:
        if report.node == pod.node and has_other_cluster_id(report.status):
            raise StepFailed(
                f"the {report.database} file on {report.node} {OTHER_CLUSTER}",
                why=f"restarting its pod can split {report.database}",
                todo="run ovnswap status, fix the problems it reports, then rerun this command",
            )
        if report.node == pod.node and (error := _check_member_file(executor, report)):
            database = report.database
            compact = f"ovn-appctl -t {database.control} ovsdb-server/compact {database.schema}"
            raise StepFailed(
                f"the {database} file on {report.node} is damaged: {error}",
                why="the server runs from memory, and restarting its pod could lose acknowledged writes",
                todo=f"make the server rewrite its file with `{lines.in_pod(view, pod.name, compact)}`, then rerun "
                "this command",
            )


def add_file_damage(executor: Executor, view: ClusterView) -> ClusterView:
    """Check the file of every running member, and return ``view`` with the damage that was found."""
    reports = tuple(
        with_file_damage(report, error) if (error := _check_member_file(executor, report)) else report
        for report in view.reports
    )
    return view if reports == view.reports else replace(view, reports=reports)


def _check_member_file(executor: Executor, report: Report) -> str:
    is_member = report.status is not None and report.status.is_member
    return file_damage(executor, report.database, report.node) if is_member else ""
