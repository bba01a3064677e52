"""Run all checks of ``ovnswap verify`` on a real cluster.

The result states whether the client ports and the database files of all members were checked. A server runs from
memory, so it looks healthy until it has to start from a damaged file.

A new pod must also be able to get a network (:mod:`harness.cluster.pod_network`).
"""

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.client_port_probes import PortState
from harness.cluster.evidence import SymptomKind
from harness.cluster.file_checks import get_file_damage
from harness.cluster.preflight import FILE_NOT_VERIFIED, OK, Acceptance, Check
from harness.operations.inspection import inspect_cluster
from harness.operations.verify.last_run import check_last_run, find_recorded_change
from harness.operations.verify.not_checked import list_unanswered, mark_failed_queries, report_not_checked
from harness.operations.verify.ports import verify_ports
from harness.procedures.advice.search import diagnose
from harness.procedures.diagnosis.conditions.logged_faults import LOGS_NOT_READ
from harness.procedures.diagnosis.conditions.new_pods import NORTHD
from harness.procedures.diagnosis.northd_query import await_northd_report
from harness.report.status import build_status_report
from harness.util.phrases import count_noun, join_names

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

_MAX_RETRIES, _RETRY_DELAY = 2, 5.0
_RETRY_SECONDS = 60.0
"""No retry starts later than this after the first attempt, because a query that times out can take minutes."""

MEMBER_FILES = "MEMBER-FILES"

_OUT_OF_MEMORY = re.compile(r"memory exhausted|out of memory|cannot allocate memory|failed to map segment", re.I)
"""The messages of ovsdb-tool and of the dynamic loader at the memory limit that ovnswap sets for the check."""

CLIENT_PORTS = "CLIENT-PORTS"


def verify_cluster(executor: KubernetesExecutor, accepted: tuple[Acceptance, ...], *, canary: bool) -> list[Check]:
    """Return the checks of the run records, the findings, and the checks of the files, the ports and ovn-northd."""
    view, files = inspect_cluster(executor, accepted)
    change = find_recorded_change(executor, view)
    # These checks query the leaders and pods in the view, so they come before the file check, which can take minutes.
    if view.northd is not None and view.northd.active_node is None and view.northd.unknown_nodes:
        view = await_northd_report(executor, view, retries_failures=True)
    service_checks = [*report_client_ports(view), *_check_ports(executor, view), *report_northd(view)]
    if change is not None and change.live and not change.is_reservation:
        file_checks = [report_skipped_files()]
    else:
        unchecked, view = view, _check_files(executor, view)
        file_checks = report_member_files(view)
        if change is not None and view != unchecked:  # A damaged file must be fixed before the run can resume.
            change = find_recorded_change(executor, view)
    findings = diagnose(view, files) if change is None else build_status_report(view, files, change).findings
    marked = [_mark_unanswered(view, finding) for finding in findings]
    checks = [*check_last_run(view, change), *marked, *file_checks, *service_checks]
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


def _mark_unanswered(view: ClusterView, finding: Check) -> Check:
    """Mark the finding if the logs or the status of ovn-northd could not be read. Those queries have been retried."""
    if finding.id == NORTHD and view.northd is not None and view.northd.unknown_nodes:
        return mark_failed_queries(finding, [view.northd.responses[node] for node in view.northd.unknown_nodes])
    return mark_failed_queries(finding, finding.evidence) if finding.id == LOGS_NOT_READ else finding


def report_skipped_files() -> Check:
    why = "the run in progress checks the files too, and would have to wait for this check"
    return report_not_checked(MEMBER_FILES, "database files", why, "rerun this command after the run")


def report_member_files(view: ClusterView) -> list[Check]:
    """Summarize the file checks in ``view``. The finding ``file-check-failed`` reports each damaged file."""
    files = [(database, view.name_at(host)) for database in DATABASES for host in health.member_hosts(view, database)]
    if not all(health.members(view, database) for database in DATABASES):
        return [report_not_checked(MEMBER_FILES, "database files", "the members are unknown")]
    if unchecked := sorted({node for database, node in files if not _has_result(view, database, node)}):
        why = f"the server is not healthy, or the check did not finish: see {FILE_NOT_VERIFIED}"
        check = report_not_checked(MEMBER_FILES, f"database files on {join_names(unchecked)}", why)
        return [mark_failed_queries(check, _list_query_errors(view))]
    if any(get_file_damage(report.status) for report in view.reports):
        return []
    members = count_noun(len({node for _, node in files}), "member")
    return [Check(MEMBER_FILES, OK, f"ovsdb-tool check-cluster accepts the nb and sb files of {members}")]


def _list_query_errors(view: ClusterView) -> list[str]:
    """Return the errors of the file checks, except those that the operator has accepted.

    A lack of memory is left out too. Such a file needs a helper pod, which a read-only command may not create.
    """
    return [
        symptom.line
        for symptom in view.symptoms
        if symptom.kind is SymptomKind.UNVERIFIED_FILE
        and not _OUT_OF_MEMORY.search(symptom.line)
        and Acceptance(FILE_NOT_VERIFIED, symptom.node) not in view.accepted
    ]


def _has_result(view: ClusterView, database: Database, node: str) -> bool:
    """Check whether the file was found to be intact or damaged. Only the files of healthy members are read."""
    report = view.report(database, node)
    if report is None or report.status is None or not report.status.is_member:
        return False
    if report.status.storage not in (None, "ok"):
        return bool(get_file_damage(report.status))
    unverified = (symptom for symptom in view.symptoms if symptom.kind is SymptomKind.UNVERIFIED_FILE)
    return all((symptom.database, symptom.node) != (database.value, node) for symptom in unverified)


def report_client_ports(view: ClusterView) -> list[Check]:
    """Summarize the probes in ``view``. The finding ``client-port-blocked`` reports each blocked port."""
    if any(probe.state is PortState.BLOCKED for probe in view.port_probes):
        return []
    members = health.all_member_hosts(view)
    if len(members) < 2:
        return [report_not_checked(CLIENT_PORTS, "client ports", "the check needs the pod of a second member")]
    unchecked = members - {probe.target for probe in view.port_probes}
    unchecked |= {probe.target for probe in view.port_probes if probe.state is PortState.UNKNOWN}
    if unchecked:
        names = join_names(sorted(map(view.name_at, unchecked)))
        why = "a server is not healthy, or the check could not run in another member's pod"
        return [report_not_checked(CLIENT_PORTS, f"client ports of {names}", why)]
    return [Check(CLIENT_PORTS, OK, f"{count_noun(len(members), 'member')} accept connections from each other's pods")]


def report_northd(view: ClusterView) -> list[Check]:
    """Summarize the status of ovn-northd in ``view``. Its finding reports that no instance is known to be active."""
    if view.northd is None:
        return [report_not_checked(NORTHD, "ovn-northd", "it cannot be active while a database has no leader")]
    node = view.northd.active_node
    return [] if node is None else [Check(NORTHD, OK, f"ovn-northd is active on {node}")]
