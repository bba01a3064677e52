"""Report whether the database files of all members were checked.

A server runs from memory, so it looks healthy until it has to start from a damaged file.
"""

from __future__ import annotations

import re

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.file_check import get_file_damage
from harness.cluster.logs.acceptance import FILE_NOT_VERIFIED, Acceptance
from harness.cluster.preflight import OK, Check
from harness.cluster.symptoms import SymptomKind
from harness.operations.verify.not_checked import mark_failed_queries, report_not_checked
from harness.util.phrases import count_noun, join_names

MEMBER_FILES = "MEMBER-FILES"

_OUT_OF_MEMORY = re.compile(r"memory exhausted|out of memory|cannot allocate memory|failed to map segment", re.I)
"""The messages of ovsdb-tool and of the dynamic loader at the memory limit that ovnswap sets for the check."""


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
