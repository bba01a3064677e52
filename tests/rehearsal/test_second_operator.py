"""Tests for a simulated second operator who removes another member concurrently and retries after errors."""

from typing import cast

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, NothingToDo
from harness.executor import LabExecutor
from harness.procedures import membership, request
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.faults import second_operator
from harness.rehearsal.faults.second_operator import SecondOperator
from harness.rehearsal.single_run import Verdict
from tests.support.step_lookup import with_fault

OLD_NODE = "kube-ovn-control-plane3"
CONCURRENT_REMOVALS = with_fault(
    Case(PlanRequest("guarded", "remove", OLD_NODE), ClusterSpec(members=5, versions=V1_17_6), pace=15.0),
    "roll pod 4:during:other-operator",
)
"""Each operator sets NODE_IPS without knowing about the other's change."""


@pytest.mark.slow
def test_both_removals_finish_after_second_operator_retries() -> None:
    summary = single_run.run(CONCURRENT_REMOVALS, tell=True)
    assert (summary.verdict, summary.ends) == (Verdict.DONE, ("stopped", "done")), summary.reasons
    second = [event.text for event in summary.story if event.text.startswith("the second operator: ")]
    assert sum("runs the same command again" in event for event in second) == 1
    assert single_run.run(CONCURRENT_REMOVALS).digest == summary.digest


class _Clock:
    """A fake lab that only has a clock."""

    def __init__(self) -> None:
        self._now = 0.0

    def now(self) -> float:
        self._now += 50.0
        return self._now


@pytest.mark.parametrize(("error", "done"), [(NothingToDo("it is out"), True), (BadInput("there is no node"), False)])
def test_second_operator_is_done_only_when_planner_reports_nothing_to_do(error: BadInput, done: bool) -> None:
    def make() -> Plan:
        raise error

    events: list[str] = []
    second = SecondOperator(cast(LabExecutor, _Clock()), make, events.append)
    while not second.has_ended:
        second.take_turn()
    second.stop()
    assert (second.done, second.changed) == (done, False)
    stopped = 1 if done else 1 + second_operator.MAX_RETRIES
    assert sum(event.startswith("stops: ") for event in events) == stopped, events


def test_run_is_stuck_if_rerun_cannot_be_planned(monkeypatch: pytest.MonkeyPatch) -> None:
    """The first attempt is interrupted, and every later attempt fails with BadInput."""
    stopped = with_fault(
        Case(PlanRequest("guarded", "remove", OLD_NODE), ClusterSpec(members=3, versions=V1_17_6)),
        "pause:before:operator-dies",
    )
    assert single_run.run(stopped).verdict is Verdict.DONE
    original, calls = membership.plan_removal, []

    def remove(*args: object) -> Plan:
        calls.append(args)
        if len(calls) > 1:
            raise BadInput("there is no such node")
        return original(*args)  # type: ignore[arg-type]

    monkeypatch.setattr(request, "plan_removal", remove)
    summary = single_run.run(stopped)
    assert summary.verdict is Verdict.STUCK
    assert set(summary.ends) == {"died", "stopped"}
