"""Give the properties the actual state of a lab, including the servers that the procedure cannot query."""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import ClusterView


def with_lab_reports(view: ClusterView) -> ClusterView:
    """Return ``view`` with the lab's own reports in place of the queries that failed because of a stopped kubelet.

    Without them, a property would count a voting member as down, and report a quorum loss that did not happen.
    """
    if not view.lab_reports:
        return view
    reports = {(report.database, report.node): report for report in (*view.reports, *view.lab_reports)}
    return replace(view, reports=tuple(reports.values()), lab_reports=())
