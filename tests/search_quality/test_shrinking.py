"""Check that shrinking removes unrelated faults and the random schedule from a failure caused by a mutant."""

from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from ci.tiers import mark_cases
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.search import shrink
from harness.tape import ScheduleSource
from tests.support.simulation import compute_run_digests

pytestmark = [pytest.mark.slow, pytest.mark.sampled("searches", 6)]

FIRST, OLD_NODE = "kube-ovn-control-plane", "kube-ovn-control-plane3"
CASE = Case(
    PlanRequest("guarded", "remove", OLD_NODE),
    ClusterSpec(members=3, spares=2, versions=V1_17_6),
    seed=3,
    depth=2,
)
NOISE = (PlannedFault.parse(f"2:before:pause@{OLD_NODE}"), PlannedFault.parse("4:before:operator-pauses"))

MAX_SHRINK_RUNS = {
    "drop ScaleIn(ovn-central, 2)": 8,
    f"drop Unlabel({OLD_NODE}, kube-ovn/role)": 8,
    "drop SetEnv(DaemonSet, ovs-ovn, OVN_DB_IPS, 172.18.0.3,172.18.0.4)": 8,
    f"drop ClearFiles({OLD_NODE}, 172.18.0.5, /etc/origin/ovn)": 8,
}
"""The maximum number of shrinking runs, by mutation."""


@pytest.mark.parametrize("mutation", mark_cases(MAX_SHRINK_RUNS, pytest.mark.unsampled, "drop ScaleIn(ovn-central, 2)"))
def test_shrinking_removes_all_faults_that_mutant_does_not_need_to_fail(mutation: str) -> None:
    failed = single_run.run(replace(CASE, mutation=mutation, planned_faults=NOISE))
    assert failed.has_failed
    minimized = shrink.shrink(failed)
    assert minimized.is_complete
    assert (minimized.case.planned_faults, minimized.case.source, minimized.case.spec.spares) == (
        (),
        ScheduleSource(),
        0,
    )
    assert minimized.runs <= MAX_SHRINK_RUNS[mutation]
    assert compute_run_digests([minimized.case]) == [minimized.summary.digest], "another process ran it differently"
