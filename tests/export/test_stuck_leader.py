"""Run the printed commands of a removal while leadership does not leave the members that must not have it."""

from contextlib import closing
from dataclasses import replace

import pytest

from fake_kube import leader_checker
from fake_raft import elections
from harness.cluster import DATABASES, Database, Versions, health
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, ClusterSpec
from harness.export import guarded_commands
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.rules.catalogue import LEADERS_LISTED
from harness.tape import Tape
from tests.support.truth.answers import evaluate_situation
from tests.support.truth.console import ExtendedShell, run_command
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import PlanOperator, Stopped, measure_damage

pytestmark = pytest.mark.slow

AFFECTED = ClusterSpec(
    versions=Versions((1, 36), "v1.16.2", "3.5.4"), chart_v2=True, version_compatibility=CHART_V2_VERSION_COMPATIBILITY
)
OLD_NODE = AFFECTED.node_names()[0]
STOP = f"STOP: {LEADERS_LISTED.id}"


def create_lab(spec):
    lab = Lab(spec, Tape(seed=1), since=0.0)
    lab.sleep(40.0)
    return closing(lab)


def plan_removal(lab, view):
    return build_plan(PlanRequest("guarded", "remove", OLD_NODE), view, lab.files)


def remove_old_node(lab, operator):
    return measure_damage(lab, operator.work, old_address=lab.view().node(OLD_NODE).address)


def avoid_last_member(lab, monkeypatch):
    """Prevent transfers to the last member, as if its log always lagged behind."""
    lagging = f"[{lab.view().node(AFFECTED.node_names()[-1]).address}]"
    choose = elections.choose_transfer_target

    def choose_other(state, position):
        others = (peer.sid for peer in state.others if lagging not in peer.address and state.route(peer.sid))
        return next(others, None) or choose(state, position)

    monkeypatch.setattr(elections, "choose_transfer_target", choose_other)


def fail_requests(monkeypatch, is_failing):
    """Make the kubectl calls that ``is_failing`` selects fail without effect. Return a list that collects all calls."""
    calls = []
    run_kubectl = ExtendedShell._kubectl

    async def run_or_fail(shell, call):
        calls.append(call.words)
        if is_failing(calls):
            return call.fail("error dialing backend: connection refused")
        return await run_kubectl(shell, call)

    monkeypatch.setattr(ExtendedShell, "_kubectl", run_or_fail)
    return calls


def move_nb_leader(lab):
    """Run the transfer loop against the current leader of nb. Return whether it moved, and whether the loop stopped."""
    view = lab.view()
    node, _ = view.leader(Database.NB)
    result = run_command(lab, guarded_commands.move_leader_off(view, [node], Database.NB))
    assert (STOP in result.out) is (result.code != 0)
    return lab.view().leader(Database.NB)[0] != node, result.code != 0


@pytest.fixture
def lab(monkeypatch):
    # If the checker ended a container at each transfer, the operator would give up during the restart back-off.
    monkeypatch.setattr(leader_checker, "_STALE_FLAG_SECONDS", (0.0,))
    with create_lab(AFFECTED) as lab:
        yield lab


def test_commands_stop_with_quorum_if_leader_never_reaches_listed_member(lab, monkeypatch):
    view = lab.view()
    avoid_last_member(lab, monkeypatch)
    broken, stopped = remove_old_node(lab, PlanOperator(lab, plan_removal(lab, view), view))
    assert broken == ()
    assert stopped.startswith(STOP)


def test_commands_keep_quorum_if_affected_release_has_ovs_with_fixed_successor():
    evaluation = evaluate_situation(354)
    assert (evaluation.situation.lab.versions.kube_ovn, evaluation.situation.lab.versions.ovs) == ("v1.16.1", "3.1")
    assert evaluation.plan_result.broken == ()
    assert evaluation.plan_result.stopped.startswith(STOP)


def test_commands_finish_if_operator_repeats_stopped_command_after_lag_ends(lab):
    stops = []

    class RetryingOperator(PlanOperator):
        def _run_check(self, step, line):
            try:
                super()._run_check(step, line)
            except Stopped as stop:
                stops.append(str(stop))
                lag.undo()
                super()._run_check(step, line)

    view = lab.view()
    with pytest.MonkeyPatch.context() as lag:
        avoid_last_member(lab, lag)
        result = remove_old_node(lab, RetryingOperator(lab, plan_removal(lab, view), view))
    assert result == ((), "")
    assert [stop.startswith(STOP) for stop in stops] == [True]
    assert [len(health.members(lab.view(), database)) for database in DATABASES] == [2, 2]


def test_transfer_loop_stops_if_every_transfer_request_fails(lab, monkeypatch):
    fail_requests(monkeypatch, lambda calls: "transfer-leadership" in calls[-1])
    assert move_nb_leader(lab) == (False, True)


def test_transfer_loop_passes_if_only_last_attempt_succeeds(lab, monkeypatch):
    def is_early_transfer(calls):
        transfers = [words for words in calls if "transfer-leadership" in words and Database.NB.control in words]
        return "transfer-leadership" in calls[-1] and len(transfers) < 16

    fail_requests(monkeypatch, is_early_transfer)
    assert move_nb_leader(lab) == (True, False)


def test_transfer_loop_moves_leader_whichever_single_request_fails(lab, monkeypatch):
    failing_number = None
    calls = fail_requests(monkeypatch, lambda calls: len(calls) == failing_number)
    assert move_nb_leader(lab) == (True, False)
    assert calls
    for failing_number in range(1, len(calls) + 1):
        calls.clear()
        has_moved, _ = move_nb_leader(lab)
        assert has_moved, f"request {failing_number} failed"


@pytest.mark.parametrize(
    ("release", "can_stop"), [("v1.16.2", True), ("v1.14.21", True), ("v1.16.3", False), ("dev", False), ("", False)]
)
def test_transfer_loop_can_stop_only_on_release_known_to_be_affected(release, can_stop):
    with create_lab(AFFECTED) as lab:
        view = lab.view()
    view = replace(
        view,
        versions=replace(view.versions, kube_ovn=release),
        workloads=tuple(replace(workload, release=release) for workload in view.workloads),
        pods=tuple(replace(pod, release=release) for pod in view.pods),
    )
    command = guarded_commands.move_leader_off(view, [OLD_NODE], DATABASES[0])
    assert "transfer-leadership" in command
    assert (STOP in command) is can_stop
