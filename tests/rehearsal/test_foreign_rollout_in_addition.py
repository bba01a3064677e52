"""Tests for a rollout that another operator starts near the end of an addition."""

import pytest

from harness.cluster import Versions
from harness.cluster.runs.events import Event, EventKind
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.single_run import Verdict


@pytest.mark.slow
def test_addition_passes_if_foreign_rollout_restarts_leader_as_it_finishes():
    spec = ClusterSpec(members=4, spares=1, versions=Versions((1, 27), "master", "newest"))
    request = PlanRequest("guarded", "add", "kube-ovn-control-plane5", fewest_restarts=True)
    run = single_run.run(Case(request, spec, (PlannedFault.parse("21:before:template"),), seed=10), tell=True)
    finished = next(event.at for event in run.story if event.text == "attempt ended: done")
    assert Event(finished, "nb: no leader", EventKind.NO_LEADER) in run.story
    assert (run.verdict, run.reasons) == (Verdict.DONE, ())
