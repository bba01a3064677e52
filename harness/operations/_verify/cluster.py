"""Run all checks of ``ovnswap verify`` on a real cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from harness.cluster._logs.acceptance import Acceptance
from harness.cluster.preflight import Check
from harness.operations._backups.port_checks import verify_ports
from harness.operations._verify.last_run import check_last_run, find_recorded_change
from harness.operations._verify.member_files import report_member_files, report_skipped_files
from harness.operations._verify.northd import verify_northd
from harness.operations.history import inspect_cluster
from harness.procedures.remedies import diagnose
from harness.report.status import build_status_report

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor


def verify_cluster(executor: KubernetesExecutor, accepted: tuple[Acceptance, ...], *, canary: bool) -> list[Check]:
    """Return the checks of the run records, the findings, and the checks of the files, the ports and ovn-northd."""
    view, files = inspect_cluster(executor, accepted)
    change = find_recorded_change(executor, view)
    # These checks query the leaders and pods in the view, so they come before the file check, which can take minutes.
    service_checks = [*verify_ports(view, executor, executor.sleep), verify_northd(view, executor)]
    if change is not None and change.live and not change.is_reservation:
        file_checks = [report_skipped_files()]
    else:
        unchecked, view = view, executor.verify_files(view)
        file_checks = report_member_files(view)
        if change is not None and view != unchecked:  # A damaged file must be fixed before the run can resume.
            change = find_recorded_change(executor, view)
    findings = diagnose(view, files) if change is None else build_status_report(view, files, change).findings
    checks = [*check_last_run(view, change), *findings, *file_checks, *service_checks]
    if canary:
        from harness.executors.kube._canary import run_canary  # This imports the optional kubernetes package.

        checks += run_canary(executor, view)
    return checks
