"""Find the problems of a cluster that the lab which copies it does not have.

The same diagnosis runs on the cluster and on the lab, so a new kind of finding needs no change here.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing

from harness.cluster import ClusterView, NodeFiles
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.spec import ClusterSpec
from harness.errors import WaitTimeout
from harness.procedures.diagnosis.conditions.majority import detect_unqueried_leader
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.report.status import StatusReport, build_status_report

INCOMPLETE_CHANGE = "incomplete-change"
"""The ID under which an incomplete change is listed among the findings."""


def find_uncopied_problems(
    view: ClusterView, files: Mapping[str, NodeFiles], spec: ClusterSpec
) -> tuple[tuple[str, str], ...]:
    """Return the ID and the description of each blocking problem that ``view`` has, but the lab ``spec`` does not.

    ``files`` has the cluster's inspected database directories, by node.
    """
    problems = _list_problems(build_status_report(view, files))
    if not problems:
        return ()
    in_lab = _diagnose_lab(spec, files)
    uncopied = (problem for problem in problems if not any(_is_same_problem(problem, other) for other in in_lab))
    return tuple(dict.fromkeys((problem.id, problem.seen) for problem in uncopied))


def _list_problems(report: StatusReport) -> list[Check]:
    problems = [finding for finding in report.findings if finding.verdict == REFUSED]
    # The output of a healthy follower has this finding, which concerns the input and not the cluster.
    problems = [problem for problem in problems if problem.id != detect_unqueried_leader.id]
    if report.change is not None:
        problems.append(Check(INCOMPLETE_CHANGE, REFUSED, report.change.seen))
    return problems


def _diagnose_lab(spec: ClusterSpec, files: Mapping[str, NodeFiles]) -> list[Check]:
    """Return the problems of the lab ``spec``. Inspect only the nodes in ``files``, because files refine a finding."""
    try:
        lab = open_lab(Case(PlanRequest(ProcedureName.SCRIPT, "run", ""), spec))
    except WaitTimeout:
        return []  # The command that starts this lab reports the error.
    with closing(lab):
        view = lab.view()
        inspected = {node.name: lab.files(node.name) for node in view.nodes if node.name in files}
        return _list_problems(build_status_report(view, inspected))


def _is_same_problem(problem: Check, other: Check) -> bool:
    return problem.id == other.id and set(problem.hosts) <= set(other.hosts)
