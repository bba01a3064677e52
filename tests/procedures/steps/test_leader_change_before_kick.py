"""Tests for a leader change between the precondition check and the kick."""

import pytest

from harness.cluster import Database
from harness.errors import StepFailed
from harness.executor import Reply
from harness.procedures.steps import Remove
from tests.support.stub_executor import StubExecutor
from tests.support.views import healthy

A, B = "kube-ovn-control-plane", "kube-ovn-control-plane2"


@pytest.mark.parametrize("elected", [True, False])
def test_kick_is_retried_only_if_new_leader_was_elected(elected: bool) -> None:
    executor, targets = StubExecutor(healthy(3), still=True), []

    def kick(_database: Database, via: str, _server: str) -> Reply:
        targets.append(via)
        if elected:
            executor.cluster.lead(Database.NB, B)
        return Reply(0, "started removal") if via == B else Reply(2, "failed to send removal request")

    executor.kick = kick  # type: ignore[method-assign]
    step, before = Remove(Database.NB, "172.18.0.5"), executor.view()
    if elected:
        assert step.act(executor, before).text == "started removal"
        assert targets == [A, B]
    else:
        with pytest.raises(StepFailed, match="failed to send removal request"):
            step.act(executor, before)
