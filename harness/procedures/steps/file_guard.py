"""Check the members' database files immediately before a server can restart or the old member stops.

A file can become damaged after the preflight checks. For example, a follower whose disk was full for a while looks
healthy again, but its file has a gap. Kube-OVN's start script replaces such a file with an empty one that has the same
server ID. The server then votes without its log, and it can elect itself if the leader's snapshot lists no other
member. Either can lose acknowledged writes.

A check that does not finish proves nothing. Before a restart it causes a warning, because the other members keep their
copies of the data, and a restart is often needed to finish or roll back a change. Before the old member stops it fails
the step, because that member's copy cannot be brought back.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Pod, Report, health
from harness.cluster.file_check import with_file_damage
from harness.cluster.file_cluster_id import OTHER_CLUSTER, has_other_cluster_id
from harness.cluster.logs.acceptance import FILE_NOT_VERIFIED, Acceptance
from harness.errors import StepFailed
from harness.executor import Executor, can_check_files, check_member_file, explain_unverified_file
from harness.procedures.steps import command_lines
from harness.procedures.steps.warnings import report_warning


@dataclass(frozen=True)
class _UnverifiedFile:
    """A member's file whose check did not finish."""

    node: str
    database: Database
    path: str
    cause: str

    @property
    def problem(self) -> str:
        return f"failed to verify the {self.database} file on {self.node}: {self.cause}"

    @property
    def acceptance(self) -> Acceptance:
        return Acceptance(FILE_NOT_VERIFIED, self.node)


def require_intact_files(executor: Executor, view: ClusterView, pod: Pod) -> None:
    """Raise :class:`StepFailed` if a running member in ``pod`` could not start from its file.

    Report a warning for each check that does not finish.
    """
    for file in _check_files(executor, view, pod, DATABASES):
        _warn_about(file)


def require_leader_files(executor: Executor, view: ClusterView, node: str) -> None:
    """Make the check of :func:`require_intact_files` before a transfer that can restart the leader on ``node``.

    A database from which the node was kicked is left out, because a repair may have renamed that file already.
    """
    if (pod := view.central_pod(node)) is None:
        return
    databases = [database for database in DATABASES if pod.address in health.member_hosts(view, database)]
    for file in _check_files(executor, view, pod, databases):
        _warn_about(file)


def is_running_member(view: ClusterView, address: str) -> bool:
    """Return whether both databases have a live member at ``address``. This is never true between its two kicks."""
    return all(address in health.live_hosts(view, database) for database in DATABASES)


def require_remaining_files(executor: Executor, view: ClusterView, old_address: str) -> None:
    """Raise :class:`StepFailed` unless the files of all members except the one at ``old_address`` are intact.

    The old member's copy of the data is lost with it. If that member is already down or has left a database, the check
    is skipped, because it would only delay the kick that restores the fault tolerance. An unverified file causes only a
    warning if ``view.accepted`` names its node.
    """
    if not is_running_member(view, old_address):
        return
    unverified: list[_UnverifiedFile] = []
    for pod in view.pods_of(CENTRAL):
        if pod.active and pod.node is not None and pod.address != old_address:
            unverified += _check_files(executor, view, pod, DATABASES)
    if blocking := [file for file in unverified if file.acceptance not in view.accepted]:
        paths = " and ".join(dict.fromkeys(file.path for file in blocking))
        options = " ".join(dict.fromkeys(file.acceptance.option for file in blocking))
        raise StepFailed(
            "; ".join(file.problem for file in blocking),
            why=f"the healthy member on {view.name_at(old_address)} may have a copy of the data that the others lack",
            todo=f"rerun this command to repeat the check. If it still does not finish, run ovsdb-tool check-cluster "
            f"on a copy of {paths} from each such node, then rerun this command with `{options}`",
        )
    for file in unverified:
        _warn_about(file)


def report_file_problems(executor: Executor, view: ClusterView) -> None:
    """Report a warning for each member's file that is damaged or unverified at the end of a change.

    This covers the time after the old member has stopped, in which no check may delay a kick. The change is complete,
    so failing it would protect nothing.
    """
    for pod in view.pods_of(CENTRAL):
        if pod.active and pod.node is not None:
            try:
                require_intact_files(executor, view, pod)
            except StepFailed as error:
                report_warning(
                    f"{error.seen} ({error.why}) -> restart no pod; run ovnswap verify, which prints the fix"
                )


def add_file_damage(executor: Executor, view: ClusterView) -> ClusterView:
    """Check the file of every running member, and return ``view`` with the damage that was found."""
    reports = []
    for report in view.reports:
        error = check_member_file(executor, report.database, report.node) if _is_member(report) else None
        reports.append(with_file_damage(report, error) if error else report)
    return view if tuple(reports) == view.reports else replace(view, reports=tuple(reports))


def _is_member(report: Report) -> bool:
    return report.status is not None and report.status.is_member


def _check_files(
    executor: Executor, view: ClusterView, pod: Pod, databases: Sequence[Database]
) -> list[_UnverifiedFile]:
    """Check the files of ``databases`` in ``pod``. Raise :class:`StepFailed` for damage, and return the unverified."""
    reports = [report for report in view.reports if report.node == pod.node and report.database in databases]
    for report in reports:
        if has_other_cluster_id(report.status):
            raise StepFailed(
                f"the {report.database} file on {report.node} {OTHER_CLUSTER}",
                why=f"its next restart can split {report.database}",
                todo="run ovnswap status, fix the problems it reports, then rerun this command",
            )
    errors: dict[Database, str] = {}
    unverified = []
    # Check both files before failing, because a full disk damages both.
    for report in filter(_is_member, reports):
        database, node = report.database, report.node
        if error := check_member_file(executor, database, node):
            errors[database] = error
        # An executor that was written for an earlier release has no check. It has just caused a Python warning.
        elif error is None and can_check_files(executor):
            cause = explain_unverified_file(executor, database, node)
            unverified.append(_UnverifiedFile(node, database, f"{view.directory}/{database.file}", cause))
    if not errors:
        return unverified
    compactions = (f"ovn-appctl -t {database.control} ovsdb-server/compact {database.schema}" for database in errors)
    commands = " and ".join(f"`{command_lines.in_pod(view, pod.name, command)}`" for command in compactions)
    raise StepFailed(
        "; ".join(f"the {database} file on {pod.node} is damaged: {error}" for database, error in errors.items()),
        why="the server runs from memory, and its next restart could lose acknowledged writes",
        todo=f"make the server rewrite its file with {commands}, then rerun this command",
    )


def _warn_about(file: _UnverifiedFile) -> None:
    report_warning(
        f"{file.problem} (if the file is damaged, a restart can lose acknowledged writes) -> copy {file.path} to a "
        "machine with enough free memory, and run ovsdb-tool check-cluster on the copy"
    )
