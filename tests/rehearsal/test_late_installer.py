"""Tests of an installer that restores the old member list during the last steps of an addition."""

from dataclasses import replace
from functools import cache

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.procedures import steps
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.control_cases import list_steps
from harness.rehearsal.control_run import Controls
from harness.rehearsal.single_run import RunSummary
from harness.runner.resumed_rollout import ResumedRolloutGuard
from tests.support.messages import mentions
from tests.support.views import names_of

pytestmark = pytest.mark.slow

ADD = Case(PlanRequest("guarded", "add", names_of(4)[-1]), ClusterSpec(spares=1, versions=V1_16_2))
run_once = cache(single_run.run)


def reinstall_before_last(kind: type[steps.Step]) -> Case:
    number = max(number for number, step in enumerate(list_steps(ADD), 1) if isinstance(step, kind))
    return replace(ADD, planned_faults=(PlannedFault(number, Position.BEFORE, "reinstall"),))


@pytest.fixture(autouse=True)
def miss_revert(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the installer's rollout continue, as it does if the run notices it too late."""
    monkeypatch.setattr(ResumedRolloutGuard, "check", lambda *_: None)


@pytest.fixture
def run() -> RunSummary:
    """A run in which the scheduler puts a member's pod on the new node, which the restored list omits."""
    summary = run_once(reinstall_before_last(steps.AwaitInOrder))
    assert summary.ends_without_quorum
    return summary


def test_quorum_loss_is_exempt_if_installer_causes_it_after_addition_too(run: RunSummary) -> None:
    controls = Controls(run_once)
    assert mentions(controls.attribution_reason(run), "reinstall", "idle")
    assert not controls.has_unexplained_quorum_loss(run)


def test_quorum_loss_is_not_exempt_if_every_control_run_keeps_quorum(run: RunSummary) -> None:
    controls = Controls(lambda case: replace(run_once(case), ends_without_quorum=False))
    assert not controls.attribution_reason(run)
    assert controls.has_unexplained_quorum_loss(run)


def test_quorum_loss_is_not_exempt_if_run_reports_success(run: RunSummary) -> None:
    assert not Controls(run_once).attribution_reason(replace(run, ends=("done",)))


def test_quorum_loss_is_not_exempt_while_run_controls_rollout(run: RunSummary) -> None:
    assert not Controls(run_once).attribution_reason(replace(run, case=reinstall_before_last(steps.ResumeRollout)))
