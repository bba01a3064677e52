"""Check that a guarded procedure completes or stops safely after any single fault.

The tests use a fixed sample of the injection points. ``ovnswap rehearse`` tries all of them. Only certain fault
types may leave a cluster that needs a repair.
"""

from collections.abc import Sequence

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.control_run import Controls
from harness.rehearsal.faults import catalogue
from harness.rehearsal.search import single_faults
from harness.rehearsal.single_run import Verdict

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["sim"]), pytest.mark.usefixtures("faults_of_0_6")]

FIRST, LAST, SPARE = ("kube-ovn-control-plane" + digit for digit in ("", "3", "4"))
ALWAYS_TESTED = ("wipe", "stale-disk", "auto-kick", "reset", "helm", "reinstall", "other-operator", "disk-full")
"""Fault types that are always tested, because a uniform sample may miss them."""
ATTRIBUTABLE_FAULTS = (
    "wipe",
    "stale-disk",
    "auto-kick",
    "reset",
    "helm",
    "reinstall",
    "template",
    "foreign-pause",
    "foreign-resume",
)
"""Fault types that can damage a cluster even without a procedure (see docs/how-to/rehearse.md)."""
SAMPLE, OF_EACH = 11, 1
CONTROLS = Controls()


def sample(cases: Sequence[Case]) -> list[Case]:
    """Return the first of the shuffled ``cases``, plus a case for each fault type that is always tested."""
    required = [
        [case for case in cases if case.planned_faults[0].fault_name == name][:OF_EACH] for name in ALWAYS_TESTED
    ]
    return [*cases[:SAMPLE], *(case for group in required for case in group)]


@pytest.mark.sampled("single faults", 4)
@pytest.mark.parametrize(
    "plan_request",
    [
        pytest.param(PlanRequest("guarded", "remove", LAST), marks=pytest.mark.unsampled),
        PlanRequest("guarded", "remove", FIRST),
        PlanRequest("guarded", "add", SPARE),
        PlanRequest("guarded", "replace", LAST, SPARE),
    ],
    ids=["remove", "remove-first", "add", "replace"],
)
def test_guarded_procedure_survives_any_single_fault(ovn_backend: str, plan_request: PlanRequest) -> None:
    case = Case(plan_request, ClusterSpec(members=3, spares=1, versions=V1_17_6), seed=7)
    all_faults = tuple(catalogue.FAULTS.values())
    cases = single_faults.pseudorandom_order(
        list(single_faults.single_faults(case, single_faults.find_injection_points(case), all_faults))
    )
    assert len(cases) > 500
    runs = [single_run.run(sampled, ovn_backend) for sampled in sample(cases)]
    summaries = [CONTROLS.judge(run) for run in runs]
    bad = [
        f"{summary.case.planned_faults[0]}: {summary.verdict.value}: {summary.reasons[0]}"
        for summary in summaries
        if summary.has_failed
    ]
    assert bad == []
    attributed = {summary.case.planned_faults[0].fault_name for summary in runs if summary.has_failed}
    assert attributed <= set(ATTRIBUTABLE_FAULTS)
    assert sum(summary.verdict is Verdict.DONE for summary in summaries) >= SAMPLE / 2, "too few runs completed"
