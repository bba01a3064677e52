"""Tests for resuming a change on a release whose leader deletes its database after an early kick."""

from contextlib import closing
from dataclasses import replace

import pytest

from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RolloutStatus
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import Verdict


@pytest.mark.slow
def test_removal_resumes_if_another_run_has_reverted_clients():
    spec = ClusterSpec(members=5, versions=Versions((1, 20), "v1.15.9", "3.5.4"))
    case = Case(PlanRequest("guarded", "remove", "kube-ovn-control-plane"), spec)
    with closing(open_lab(case)) as lab:
        steps = build_plan(case.request, lab.view(), lab.files).steps
    rollout = next(number for number, step in enumerate(steps, 1) if isinstance(step, RolloutStatus))
    run = single_run.run(replace(case, planned_faults=(PlannedFault(rollout, Position.BEFORE, "other-operator"),)))
    assert (run.verdict, run.reasons) == (Verdict.DONE, ())
