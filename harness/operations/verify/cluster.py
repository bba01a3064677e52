"""Run all checks of ``ovnswap verify`` on a real cluster."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from harness.cluster import ClusterView
from harness.cluster.logs.acceptance import Acceptance
from harness.cluster.preflight import Check
from harness.operations.backups.port_checks import verify_ports
from harness.operations.history import inspect_cluster
from harness.operations.verify.client_ports import report_client_ports
from harness.operations.verify.last_run import check_last_run, find_recorded_change
from harness.operations.verify.member_files import report_member_files, report_skipped_files
from harness.operations.verify.northd import verify_northd
from harness.operations.verify.not_checked import list_unanswered, mark_failed_queries
from harness.procedures.diagnosis.conditions.logged_faults import LOGS_NOT_READ
from harness.procedures.remedies import diagnose
from harness.report.status import build_status_report

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

_MAX_RETRIES, _RETRY_DELAY = 2, 5.0
_RETRY_SECONDS = 60.0
"""No retry starts later than this after the first attempt, because a query that times out can take minutes."""


def verify_cluster(executor: KubernetesExecutor, accepted: tuple[Acceptance, ...], *, canary: bool) -> list[Check]:
    """Return the checks of the run records, the findings, and the checks of the files, the ports and ovn-northd."""
    view, files = inspect_cluster(executor, accepted)
    change = find_recorded_change(executor, view)
    # These checks query the leaders and pods in the view, so they come before the file check, which can take minutes.
    service_checks = [*report_client_ports(view), *_check_ports(executor, view), verify_northd(view, executor)]
    if change is not None and change.live and not change.is_reservation:
        file_checks = [report_skipped_files()]
    else:
        unchecked, view = view, _check_files(executor, view)
        file_checks = report_member_files(view)
        if change is not None and view != unchecked:  # A damaged file must be fixed before the run can resume.
            change = find_recorded_change(executor, view)
    findings = diagnose(view, files) if change is None else build_status_report(view, files, change).findings
    checks = [*check_last_run(view, change), *map(_mark_unread_logs, findings), *file_checks, *service_checks]
    if canary:
        from harness.executors.kube.canary import run_canary  # This imports the optional kubernetes package.

        checks += run_canary(executor, view)
    return checks


def _check_ports(executor: KubernetesExecutor, view: ClusterView) -> list[Check]:
    for attempt in _count_attempts(executor):
        # A retry needs the current leader, because the query may have failed together with the previous one.
        checks = verify_ports(executor.view() if attempt else view, executor, executor.sleep)
        if not list_unanswered(checks):
            break
    return checks


def _check_files(executor: KubernetesExecutor, view: ClusterView) -> ClusterView:
    for _ in _count_attempts(executor):
        checked = executor.verify_files(view, retry_unread=True)
        if not list_unanswered(report_member_files(checked)):
            break
    return checked


def _count_attempts(executor: KubernetesExecutor) -> Iterator[int]:
    """Yield the number of each attempt, starting with 0, and wait before each retry."""
    deadline = executor.now() + _RETRY_SECONDS
    yield 0
    for retry in range(1, _MAX_RETRIES + 1):
        if executor.now() >= deadline:
            return
        executor.sleep(_RETRY_DELAY)
        yield retry


def _mark_unread_logs(finding: Check) -> Check:
    """Mark the finding about logs that could not be read. That query has already been retried."""
    return mark_failed_queries(finding, finding.evidence) if finding.id == LOGS_NOT_READ else finding
