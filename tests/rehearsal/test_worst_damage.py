"""Tests for the order of a failed run's reasons, the grouping of failures, and a plan's reaction to a failed call."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.gate.subject import request_for_plan
from harness.invariants import Violation
from harness.invariants.base import RunNote
from harness.procedures import documented, steps
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.statistics import describe_failure, failure_key
from harness.rehearsal.verdict import RunFindings, Verdict, give_verdict
from harness.runner.explain import remedies
from harness.runner.explain.failure import FailureExplainer

EARLY_KICK, NO_QUORUM, LOST_ROWS, OLD_LIST = (
    Violation(invariant, "", at=at) for invariant, at in (("P4", 1.0), ("P2", 2.0), ("S17", None), ("P9", None))
)
GAVE_UP = RunNote("gave up")


def test_verdict_lists_worst_damage_first() -> None:
    findings = RunFindings.from_problems([OLD_LIST, EARLY_KICK, NO_QUORUM, LOST_ROWS], stop=[GAVE_UP])
    assert give_verdict(findings) == (Verdict.UNSAFE, (LOST_ROWS, NO_QUORUM, EARLY_KICK, GAVE_UP, OLD_LIST))


def test_verdict_lists_own_error_before_unfinished_work() -> None:
    assert give_verdict(RunFindings.from_problems([OLD_LIST], [GAVE_UP])) == (Verdict.STUCK, (GAVE_UP, OLD_LIST))
    assert give_verdict(RunFindings(stop=[GAVE_UP])) == (Verdict.REFUSED, (GAVE_UP,))


@pytest.mark.parametrize(("at", "verdict"), [(1.0, Verdict.UNSAFE), (None, Verdict.STUCK)])
def test_p1_is_unsafe_only_during_run(at: float | None, verdict: Verdict) -> None:
    assert give_verdict(RunFindings.from_problems([Violation("P1", "", at=at)]))[0] is verdict


@pytest.mark.slow
def test_explanation_leads_with_lasting_outage_if_label_stays() -> None:
    request = PlanRequest("documented", "remove", ClusterSpec(versions=V1_13_OVS_3_1).node_names()[2])
    with closing(open_lab(Case(request))) as lab:
        view = lab.view()
    plan = documented.remove(view, request.node)
    plan = replace(plan, steps=tuple(step for step in plan.steps if not isinstance(step, steps.Unlabel)))
    summary = single_run.run(Case(request_for_plan(plan, view)))
    assert [violation.invariant for violation in summary.violations] == ["P2", "P2", "P4", "P4"]
    assert "still had none" in summary.explanation.problem
    assert summary.explanation.fix == remedies.UNLABEL_KICKED_NODE.text


@pytest.mark.slow
def test_failure_groups_do_not_depend_on_node_names() -> None:
    summaries = []
    for names in (ClusterSpec(versions=V1_13_OVS_3_1).node_names(), ("db-a.example.org", "db-b.example.org", "db")):
        spec = ClusterSpec(
            nodes=tuple(zip(names, ClusterSpec(versions=V1_13_OVS_3_1).addresses(), strict=True)),
            versions=V1_13_OVS_3_1,
        )
        for step in (3, 4):
            fault = PlannedFault.parse(f"{step}:before:node-loss@{names[1]}")
            summaries.append(single_run.run(Case(PlanRequest("documented", "remove", names[2]), spec, (fault,))))
    assert all(summary.has_failed for summary in summaries)
    assert len({(failure_key(summary), describe_failure(summary)) for summary in summaries}) == 1


@pytest.mark.slow
def test_guarded_removal_completes_after_failed_call() -> None:
    request = PlanRequest("guarded", "remove", ClusterSpec(versions=V1_13_OVS_3_1).node_names()[2])
    summary = single_run.run(Case(request, planned_faults=(PlannedFault.parse("5:before:failed-call"),)))
    assert summary.verdict is Verdict.DONE


@pytest.mark.slow
@pytest.mark.parametrize(("lost_at", "is_lasting"), [(100.0, False), (9000.0, True)])
def test_explanation_of_lost_data_cites_only_earlier_outage(lost_at, is_lasting, monkeypatch) -> None:
    """The run has a short outage in its first minute, and a lasting outage several minutes later."""
    explain, lost = FailureExplainer.explain, Violation("S5", "an entry is lost", at=lost_at)
    monkeypatch.setattr(FailureExplainer, "explain", lambda self, found, end: explain(self, [*found, lost], end))
    spec = ClusterSpec(spares=1, versions=replace(V1_16_2, kube_ovn="v1.15.9"))
    summary = single_run.run(Case(PlanRequest("documented", "remove", spec.node_names()[2]), spec, pace=2))
    outage = summary.explanation.problem.partition("before that")[2]
    assert ("still had none" in outage, "lost quorum at 0:" in outage) == (is_lasting, not is_lasting)
