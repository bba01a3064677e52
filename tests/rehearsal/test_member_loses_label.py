"""Check that no membership change reports success if a remaining member has lost its label."""

from contextlib import closing
from dataclasses import replace

import pytest

from harness.cluster import Fact, Versions
from harness.cluster.spec import ClusterSpec
from harness.errors import NothingToDo, StepFailed
from harness.executor import LabExecutor
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import ConfirmEnd
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.verdict import Verdict
from harness.runner import Progress, run
from tests.support.messages import mentions
from tests.support.step_lookup import with_fault
from tests.support.views import healthy

LAB = ClusterSpec(members=3, spares=1, versions=Versions(kubernetes=(1, 34), kube_ovn="v1.16.2", ovs="3.5.4"))
FIRST, SECOND, THIRD, SPARE = LAB.node_names()
REQUESTS = {
    "remove": PlanRequest("guarded", "remove", SECOND),
    "add": PlanRequest("guarded", "add", SPARE),
    "replace": PlanRequest("guarded", "replace", SECOND, SPARE),
}


def plan_for(request: PlanRequest, lab: LabExecutor) -> Plan:
    return build_plan(request, lab.view(), lab.files)


@pytest.mark.parametrize("verb", REQUESTS)
def test_run_and_rerun_fail_until_member_has_its_label_again(verb: str) -> None:
    request = REQUESTS[verb]
    with closing(open_lab(Case(request, LAB))) as lab:
        key, value = lab.view().label

        def remove_label_before_last_step(progress: Progress) -> None:
            if progress.kind == "started" and progress.number == progress.total:
                lab.label_node(FIRST, key, None)

        with pytest.raises(StepFailed) as caught:
            run(lab, plan_for(request, lab), watch=remove_label_before_last_step)
        assert mentions(caught.value.seen, FIRST, f"{key}={value}")
        assert "label" in [check.id for check in plan_for(request, lab).refusals]

        lab.label_node(FIRST, key, value)
        with pytest.raises(NothingToDo):
            plan_for(request, lab)


@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_removal_is_reconciled_after_second_operator_unlabels_remaining_member() -> None:
    case = with_fault(Case(REQUESTS["remove"], LAB), "pause ovn-central:during:other-operator")
    summary = single_run.run(case, tell=True)
    assert any(f"the second operator: unlabel {THIRD}" in event.text for event in summary.story)
    assert summary.ends[0] == "stopped"
    assert summary.verdict is Verdict.DONE, summary.reasons


def test_final_check_reports_missing_label_only_if_input_shows_labels() -> None:
    view = healthy(3).label(SECOND, None).view()
    step = ConfirmEnd(view.node_ips)
    assert mentions(step.pending(view), SECOND)
    assert step.pending(replace(view, unknown=frozenset({Fact.LABELLED}))) is None
