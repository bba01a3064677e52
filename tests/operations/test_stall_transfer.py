"""Tests for the transfer that ends a stall of sb, although the leader checker can make it cost quorum."""

from contextlib import closing
from dataclasses import dataclass, replace

import pytest

from fake_kube import leader_checker
from harness import scenario
from harness.cluster import CENTRAL, DATABASES, Database, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, ClusterSpec
from harness.cluster.transfer_risk import can_end_stall, is_sb_stalled_by_lists, is_transfer_safe
from harness.errors import StepFailed
from harness.export.script import render_script, variable_assignments
from harness.procedures import guarded, steps
from harness.runner import Progress, Runner
from harness.tape import Tape
from tests.support.truth.lab import Lab
from tests.support.truth.terminal import Terminal

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(
    spares=1, versions=Versions((1, 33), "v1.16.0", "3.5.4"), version_compatibility=CHART_V2_VERSION_COMPATIBILITY
)
"""A release on which the new node joins before the other pods list it, and a transfer can stop the former leader."""
FAILED, OLD, OTHER, NEW = SPEC.node_names()


def place_leader(lab, database, node):
    for _ in range(30):
        if (leader := scenario.leader(lab, database)) == node:
            return
        lab.move_leadership(database, leader)
        lab.sleep(5)
    raise AssertionError(f"{node} never became the leader of {database}")


def count_restarts(lab):
    return sum(pod.restarts for pod in lab.view().pods_of(CENTRAL))


@pytest.fixture
def stall(monkeypatch):
    """Return a function that stalls sb between the join and the kick, and returns the plan and its completed steps."""

    def create(lab, nb_leader=OLD, sb_leader=NEW):
        monkeypatch.setattr(leader_checker, "_STALE_FLAG_SECONDS", (0.0,))
        plan = guarded.replace(lab.view(), OLD, NEW)
        done = next(number for number, step in enumerate(plan.steps, 1) if getattr(step, "newcomer", ""))
        Runner(lab, replace(plan, steps=plan.steps[:done])).run()
        place_leader(lab, Database.NB, nb_leader)
        place_leader(lab, Database.SB, sb_leader)
        lab.inject(Fault(FaultKind.NODE_DOWN, (FAILED,)))
        lab.sleep(60)
        view = lab.view()
        assert is_sb_stalled_by_lists(view)
        assert not is_transfer_safe(view, (view.node(nb_leader).address,))
        monkeypatch.setattr(leader_checker, "_STALE_FLAG_SECONDS", (0.9,))  # Every transfer falls into a poll.
        return plan, done

    return create


def assert_writes_flow(lab):
    lab.sleep(60)
    with scenario.observe(lab, settle=False) as observation:
        lab.sleep(20)
    assert max(map(observation.outcome.stall, DATABASES)) < 5


@dataclass(frozen=True)
class Fail(steps.Step):
    """A change that fails without waiting, so that only a stopping run can make a transfer."""

    heading = "fail"

    def act(self, executor, view):
        raise StepFailed("failed on purpose")


@pytest.mark.parametrize("is_stopping", [False, True])
@pytest.mark.parametrize("leaders", [(OLD, NEW), (NEW, OLD)])
def test_run_ends_stall_although_former_leader_restarts(stall, leaders, is_stopping):
    restarts = 0
    for seed in range(3):
        with closing(Lab(SPEC, Tape(seed=seed), since=0.0)) as lab:
            plan, _ = stall(lab, *leaders)
            notes: list[Progress] = []
            remaining = replace(plan, steps=(Fail() if is_stopping else steps.AwaitInOrder(),))
            if not is_stopping:
                remaining = replace(remaining, verb="restore")  # Only membership changes act when they stop.
            with pytest.raises(StepFailed):
                Runner(lab, remaining, watch=notes.append).run()
            assert not [note.text for note in notes if "no network" in note.text]
            assert_writes_flow(lab)
            restarts += count_restarts(lab)
    assert restarts, "no transfer cost quorum, so the test proves nothing"


def test_stall_lasts_without_transfer(stall):
    with closing(Lab(SPEC, Tape(seed=1), since=0.0)) as lab:
        stall(lab)
        lab.sleep(300)
        assert is_sb_stalled_by_lists(lab.view())


@pytest.mark.parametrize("call", ["trouble", "try_for 20 unreachable_leaders"], ids=["waiting", "stopping"])
def test_script_ends_stall(stall, tmp_path, call):
    with closing(Lab(SPEC, Tape(seed=1), since=0.0)) as lab:
        view = lab.view()
        plan, _ = stall(lab)
        # The whole script would poll for minutes until its step times out, so call only the function.
        script = render_script(plan, plan.forecast(view), view)
        definitions = script[: script.index("\nns=")]
        (tmp_path / "plan.sh").write_text("\n".join([definitions, *variable_assignments(plan.steps, view), call]))
        with Terminal(lab, tmp_path) as terminal:
            terminal.run(("sh", "plan.sh"))
        assert not terminal.unknown
        assert not is_sb_stalled_by_lists(lab.view()), terminal.screen
        assert_writes_flow(lab)


def test_transfer_is_withheld_if_former_leader_could_not_return(stall):
    with closing(Lab(SPEC, Tape(seed=1), since=0.0)) as lab:
        stall(lab)
        view = lab.view()
    assert can_end_stall(view)
    pods = tuple(replace(pod, ready=False) if pod is view.central_pod(OLD) else pod for pod in view.pods)
    assert not can_end_stall(replace(view, pods=pods))
    resumed = tuple(replace(workload, paused=False, min_ready_seconds=0) for workload in view.workloads)
    assert not can_end_stall(replace(view, workloads=resumed))


@pytest.mark.parametrize("is_needed", [True, False])
def test_quorum_loss_after_transfer_is_violation_only_if_transfer_was_needless(stall, monkeypatch, is_needed):
    losses = 0
    for seed in range(4):
        with closing(Lab(SPEC, Tape(seed=seed), since=0.0)) as lab:
            with scenario.observe(lab, settle=False) as observation:
                if is_needed:
                    stall(lab)
                else:
                    lab.inject(Fault(FaultKind.NODE_DOWN, (FAILED,)))
                    lab.sleep(60)
                    monkeypatch.setattr(leader_checker, "_STALE_FLAG_SECONDS", (0.9,))
                lab.move_leadership(Database.NB, scenario.leader(lab, Database.NB))
                lab.sleep(60)
            if observation.outcome.quorum_losses:
                losses += 1
                violated = {violation.invariant for violation in observation.outcome.monitor.violations}
                assert ("P2" in violated) is not is_needed
    assert losses
