"""Kill a recovery whose only nb and sb copies are on different nodes, then follow the advice of ``ovnswap status``."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from harness.cluster import CENTRAL
from harness.cluster.run_record import RunRecord
from harness.operations import connection
from harness.operations.incomplete_change import unfinished_change
from harness.report.status import build_status_report
from tests.support.truth.advice import run_state
from tests.support.truth.advice_follower import AdviceFollower
from tests.support.views import healthy

pytestmark = pytest.mark.slow

SEED = 42080
"""A state in which the second node has the only nb, the first has the only sb, and the third has lost its disk."""


@pytest.mark.sampled("killed recovery from separate copies", 2)
@pytest.mark.parametrize("step", range(2, 20))
def test_advice_finishes_killed_recovery_from_separate_copies(step: int, monkeypatch: pytest.MonkeyPatch) -> None:
    follow = AdviceFollower.run

    def kill_and_follow(operator: AdviceFollower) -> None:
        assert operator.environment.run_until_killed(step, "apply", "recover")
        operator.environment.lab.sleep(90.0)
        follow(operator)

    monkeypatch.setattr(AdviceFollower, "run", kill_and_follow)
    outcome = run_state(SEED)
    assert (outcome.kind, outcome.damage) == ("healthy", []), "\n".join([*outcome.events, outcome.summary()])
    assert sum("4 of 4 earlier rows" in event for event in outcome.events) == 2


def test_status_does_not_advise_starting_pods_while_recovery_has_stopped_them(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without a helper pod, ``status`` cannot read the files, so it cannot build the rest of the plan."""
    view = healthy(3).view()
    workloads = tuple(replace(item, replicas=0) if item.name == CENTRAL else item for item in view.workloads)
    view = replace(view, workloads=workloads, pods=(), reports=())
    monkeypatch.setattr(connection, "read_lock", lambda _: (None, [RunRecord("1", "recover", view.nodes[1].name)]))
    change = unfinished_change(SimpleNamespace(files=lambda _: None), view)
    advice = build_status_report(view, None, change).change
    assert (advice.command, advice.first, advice.commands) == ("ovnswap resume", "", ())


@pytest.mark.sampled("killed recovery from former member", 6)
@pytest.mark.parametrize("step", range(4, 17))
def test_killed_recovery_of_sb_from_former_member_keeps_chosen_copy(step: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """The only member has nb, and has bootstrapped an empty sb. The former member cannot start with its nb file."""
    follow_advice = AdviceFollower.run

    def kill_recovery_then_follow_advice(operator: AdviceFollower) -> None:
        assert operator.environment.run_until_killed(step, "apply", "recover", "--copy", "kube-ovn-control-plane2")
        operator.outcome.announced_stalls.append((0.0, operator.environment.lab.now()))
        follow_advice(operator)

    monkeypatch.setattr(AdviceFollower, "run", kill_recovery_then_follow_advice)
    outcome = run_state(2026123201177, "2+1@v1.13.15 half-page:2=replace,6,300 damaged:1=sb-damaged,300")
    assert (outcome.kind, outcome.damage) == ("healthy", []), "\n".join([*outcome.events, outcome.summary()])
