"""The gate tolerates a rollout pause that belongs to another operator, but not one that the procedure left."""

from dataclasses import replace

import pytest

from harness.gate.cluster_matrix import VERSION_PROFILES, cluster_variants
from harness.gate.exemptions import PlanExemptions
from harness.gate.subject import built_in_subjects
from harness.procedures.steps import ResumeRollout
from harness.rehearsal import single_run
from harness.rehearsal.case import PlannedFault
from harness.rehearsal.control_run import Controls
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import violated_invariants
from tests.support import step_lookup
from tests.support.messages import build_reasons

VARIANT = cluster_variants("remove", (3,), VERSION_PROFILES[:1])[0]


def rehearse(fault: str) -> RunSummary:
    (subject,) = built_in_subjects("guarded:remove", (3,))
    run = single_run.run(step_lookup.with_fault(subject.case(VARIANT), fault))
    assert (run.verdict, violated_invariants(run)) == (Verdict.STUCK, ["P13"]), run.reasons
    return run


def exemptions(*runs: RunSummary) -> list[bool]:
    return sorted(bool(PlanExemptions("remove")("faults", run)) for run in runs)


@pytest.fixture(scope="module")
def late_pause() -> RunSummary:
    return rehearse("set OVN_DB_IPS of ovs-ovn:during:foreign-pause")


def test_pause_after_final_resume_is_exempt(late_pause: RunSummary) -> None:
    assert exemptions(late_pause) == [True]


def test_pause_does_not_exempt_other_problem(late_pause: RunSummary) -> None:
    other = "P13: deployment/ovn-central was left with minReadySeconds 30 (originally 0)"
    assert Controls().attribution_reason(late_pause)
    assert not Controls().attribution_reason(replace(late_pause, problems=build_reasons(*late_pause.problems, other)))


@pytest.mark.parametrize("fault", ["1:before:foreign-pause", "23:during:operator-dies"])
def test_pause_that_procedure_had_to_end_is_not_exempt(late_pause: RunSummary, fault: str) -> None:
    own_pause = replace(late_pause, case=replace(late_pause.case, planned_faults=(PlannedFault.parse(fault),)))
    assert exemptions(late_pause, own_pause) == [False, True]


def test_procedure_that_skips_resume_is_not_exempt(late_pause: RunSummary, monkeypatch: pytest.MonkeyPatch) -> None:
    assert exemptions(late_pause) == [True]
    monkeypatch.setattr(ResumeRollout, "satisfied", lambda *_: True)
    assert exemptions(late_pause, rehearse("pause ovn-central:before:foreign-pause")) == [False, False]
