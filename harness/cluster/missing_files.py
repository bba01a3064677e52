"""Find the running members whose database file is missing from a listing of their directory.

A server keeps its deleted file open, so it stays healthy until it restarts. The missing file is recorded like any other
file damage, which makes a repair rebuild that database.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from harness.cluster.file_check import with_file_damage
from harness.cluster.view import ClusterView, NodeFiles, Report

NOT_LISTED = "not found in the database directory"
"""The file damage of a server whose file is missing from a successful listing."""


def find_members_without_file(view: ClusterView, files: Mapping[str, NodeFiles]) -> frozenset[str]:
    """Return the IDs of the responding members whose file is known to be absent from their node's ``files``."""
    return frozenset(
        report.status.server_id
        for report in view.reports
        if report.status is not None and report.status.is_member and _lacks_file(report, files)
    )


def with_missing_files(view: ClusterView, server_ids: Collection[str]) -> ClusterView:
    """Return ``view`` with the damage :data:`NOT_LISTED` for the servers ``server_ids``."""
    reports = []
    for report in view.reports:
        is_missing = report.status is not None and report.status.server_id in server_ids
        reports.append(with_file_damage(report, NOT_LISTED) if is_missing else report)
    return replace(view, reports=tuple(reports))


def _lacks_file(report: Report, files: Mapping[str, NodeFiles]) -> bool:
    return not report.derived and report.node in files and not files[report.node].may_have(report.database)
