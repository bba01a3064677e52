"""Check the members' database files immediately before a pod restarts or the old member stops.

A file can become damaged after the preflight checks. For example, a follower whose disk was full for a while looks
healthy again, but its file has a gap. Kube-OVN's start script replaces such a file with an empty one that has the same
server ID. The server then votes without its log, and it can elect itself if the leader's snapshot lists no other
member. Either can lose acknowledged writes.
"""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Pod, Report, health
from harness.cluster._file_cluster_id import OTHER_CLUSTER, has_other_cluster_id
from harness.cluster.file_check import with_file_damage
from harness.errors import StepFailed
from harness.executor import Executor, file_damage
from harness.procedures.steps import command_lines as lines


def require_intact_files(executor: Executor, view: ClusterView, pod: Pod) -> None:
    """Raise :class:`StepFailed` if a running member in ``pod`` could not start from its file."""
    reports = [report for report in view.reports if report.node == pod.node]
    for report in reports:
        if has_other_cluster_id(report.status):
            raise StepFailed(
                f"the {report.database} file on {report.node} {OTHER_CLUSTER}",
                why=f"its next restart can split {report.database}",
                todo="run ovnswap status, fix the problems it reports, then rerun this command",
            )
    # Check both files before failing, because a full disk damages both.
    errors = {report.database: error for report in reports if (error := _check_member_file(executor, report))}
    if not errors:
        return
    compactions = (f"ovn-appctl -t {database.control} ovsdb-server/compact {database.schema}" for database in errors)
    commands = " and ".join(f"`{lines.in_pod(view, pod.name, command)}`" for command in compactions)
    raise StepFailed(
        "; ".join(f"the {database} file on {pod.node} is damaged: {error}" for database, error in errors.items()),
        why="the server runs from memory, and its next restart could lose acknowledged writes",
        todo=f"make the server rewrite its file with {commands}, then rerun this command",
    )


def is_running_member(view: ClusterView, address: str) -> bool:
    """Return whether both databases have a live member at ``address``. This is never true between its two kicks."""
    return all(address in health.live_hosts(view, database) for database in DATABASES)


def require_remaining_files(executor: Executor, view: ClusterView, old_address: str) -> None:
    """Raise :class:`StepFailed` if removing the member at ``old_address`` would leave a member with a damaged file.

    The old member's copy of the data is lost with it. If that member is already down or has left a database, the check
    is skipped, because it would only delay the kick that restores the fault tolerance.
    """
    if not is_running_member(view, old_address):
        return
    for pod in view.pods_of(CENTRAL):
        if pod.active and pod.node is not None and pod.address != old_address:
            require_intact_files(executor, view, pod)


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
