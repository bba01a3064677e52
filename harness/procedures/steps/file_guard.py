"""Report damaged database files. The rules FILES-INTACT and REMAINING-FILES have the checks that block a step."""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.file_check import with_file_damage
from harness.errors import StepFailed
from harness.executor import Executor
from harness.procedures.rules.files_intact import is_member_report, require_intact_files
from harness.procedures.steps.warnings import report_warning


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
        error = executor.file_damage(report.database, report.node) if is_member_report(report) else None
        reports.append(with_file_damage(report, error) if error else report)
    return view if tuple(reports) == view.reports else replace(view, reports=tuple(reports))
