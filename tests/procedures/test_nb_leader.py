"""Tests for keeping the leaders in the NODE_IPS of starting pods and of the active ovn-northd."""

from contextlib import closing
from dataclasses import replace
from typing import Any

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness.cluster import CENTRAL, Database, kube_objects, nb_leader
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, ClusterSpec
from harness.errors import StepFailed
from harness.executor import LabExecutor, Reply
from harness.executors.sim.executor import SimulatedExecutor
from harness.gate.cluster_matrix import NEW, ClusterVariant
from harness.gate.stages import READING_SECONDS
from harness.gate.subject import built_in_subjects
from harness.invariants.liveness import MAX_STALL_SECONDS
from harness.lab import Lab
from harness.procedures import guarded
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.procedures.steps import AwaitInOrder, RollNextPod, SetMinReadySeconds
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.control_run import Controls
from harness.rehearsal.verdict import Verdict
from harness.runner import Progress, Runner
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper
from harness.scenario import leader, swap
from harness.scenario.session import wait_until_healthy
from harness.tape import Tape
from tests.support.views import healthy

SPEC = ClusterSpec(spares=1, versions=V1_16_2, version_compatibility=CHART_V2_VERSION_COMPATIBILITY)
LEADER, SECOND, THIRD, SPARE = SPEC.node_names()
FEWEST = guarded.PlanOptions(fewest_restarts=True)
"""The order in which some pods do not list the new node."""
NAME, POD_IP = "OVN_VERSION_COMPATIBILITY", {"name": "POD_IP", "valueFrom": {}}


@pytest.mark.parametrize(
    ("container", "expected"),
    [
        ({"env": [{"name": NAME, "value": "25.03"}]}, True),
        ({"env": [{"name": NAME, "value": ""}]}, False),
        ({"env": [{"name": NAME}]}, False),
        ({"env": [POD_IP]}, False),
        ({"env": [{"name": "NODE_IPS", "value": "10.0.0.1"}]}, None),
        ({"env": [POD_IP, {"name": NAME, "valueFrom": {}}]}, None),
        ({"env": [POD_IP], "envFrom": [{}]}, None),
    ],
)
def test_ovn_version_compatibility_is_unknown_unless_container_spec_shows_it(
    container: dict[str, Any], expected: bool | None
) -> None:
    assert kube_objects.sets_version_compatibility(container) is expected


def until_first_roll(lab: LabExecutor) -> Plan:
    """Return the steps of a replacement of the leader, up to the one that starts the new node's pod."""
    plan = guarded.replace(lab.view(), LEADER, SPARE, FEWEST)
    last = next(index for index, step in enumerate(plan.steps) if isinstance(step, RollNextPod))
    return replace(plan, steps=plan.steps[: last + 1])


@pytest.mark.parametrize("value", [CHART_V2_VERSION_COMPATIBILITY, ""])
def test_runner_moves_both_leaders_off_old_node_before_new_pod_starts(value: str) -> None:
    leaders = []

    class Watched(ExecutorWrapper):
        def perform(self, action: ExecutorCall[Any]) -> Any:
            if action.method_name == "resume":
                leaders.extend(leader(lab, database) for database in Database)
            return super().perform(action)

    with Lab("sim").closing(replace(SPEC, version_compatibility=value)) as lab:
        assert {leader(lab, database) for database in Database} == {LEADER}
        Runner(Watched(lab), until_first_roll(lab)).run()
        assert len(leaders) == 2
        assert set(leaders) <= {SECOND, THIRD}
        assert lab.view().central_pod(SPARE).restarts == 0


def move_leader(lab: LabExecutor, database: Database, node: str) -> None:
    """Transfer the leadership of ``database`` until ``node`` has it."""

    def has_moved() -> bool:
        if (current := leader(lab, database)) != node:
            lab.move_leadership(database, current)
        return current == node

    lab.wait(has_moved, 120, f"{node} to lead {database}")
    lab.sleep(1)


@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_runner_moves_sb_leader_that_has_returned_to_old_node() -> None:
    with Lab("sim").closing(SPEC, Tape(seed=2)) as lab:
        plan = until_first_roll(lab)
        Runner(lab, plan).run()
        move_leader(lab, Database.SB, LEADER)
        assert nb_leader.unlisted_leaders(lab.view()) == {Database.SB: SPEC.addresses()[0]}
        Runner(lab, replace(plan, steps=(SetMinReadySeconds(CENTRAL, 31),))).run()  # This restarts no pod.
        assert leader(lab, Database.SB) != LEADER


@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_runner_limits_transfers_of_sb_that_have_no_effect() -> None:
    requests = []

    class IgnoresTransfers(ExecutorWrapper):
        def move_leadership(self, database: Database, via: str) -> Reply:
            requests.append(database)
            return Reply(0, "") if database is Database.SB else self.inner.move_leadership(database, via)

    # On this release, the runner does not wait for the leader checker, so the step lasts for more than four attempts.
    with Lab("sim").closing(replace(SPEC, versions=replace(V1_16_2, kube_ovn="v1.16.3"))) as lab:
        plan = until_first_roll(lab)
        Runner(lab, replace(plan, steps=plan.steps[:-3])).run()
        Runner(IgnoresTransfers(lab), replace(plan, steps=plan.steps[-1:])).run()
        assert requests.count(Database.SB) == 4
        assert lab.view().central_pod(SPARE).ready


def test_runner_moves_nb_leader_if_node_ips_of_crashed_pod_omits_it() -> None:
    with Lab("sim").closing(SPEC) as lab:
        plan = guarded.add(lab.view(), SPARE, FEWEST)
        last = next(index for index, step in enumerate(plan.steps) if isinstance(step, RollNextPod))
        Runner(lab, replace(plan, steps=plan.steps[: last + 1])).run()
        lab.move_leadership(Database.NB, LEADER)

        def is_led_by_spare() -> bool:
            if (node := leader(lab, Database.NB)) != SPARE:
                lab.move_leadership(Database.NB, node)
            return node == SPARE

        lab.wait(is_led_by_spare, 120, "the new node to lead nb")
        lab.inject(Fault(FaultKind.CRASH, (THIRD,)))
        lab.wait(lambda: nb_leader.blocked_hosts(lab.view()), 60, "the pod to fail")
        lab.sleep(5)
        Runner(lab, replace(plan, steps=(AwaitInOrder(),))).run()
        assert leader(lab, Database.NB) != SPARE


def test_sb_stalls_until_runner_moves_nb_leader_that_active_northd_does_not_list() -> None:
    with Lab("sim").closing(replace(SPEC, version_compatibility="")) as lab:
        plan = guarded.add(lab.view(), SPARE, FEWEST)
        last = next(index for index, step in enumerate(plan.steps) if isinstance(step, RollNextPod))
        Runner(lab, replace(plan, steps=plan.steps[: last + 1])).run()

        def is_led_by_spare() -> bool:
            if (node := leader(lab, Database.NB)) != SPARE:
                lab.move_leadership(Database.NB, node)
            return node == SPARE

        lab.wait(is_led_by_spare, 120, "the new node to lead nb")
        lab.client().start()
        lab.sleep(30)
        assert lab.client().history().acknowledged(Database.NB)
        assert not lab.client().history().acknowledged(Database.SB)

        Runner(lab, replace(plan, steps=(SetMinReadySeconds(CENTRAL, 31),))).run()  # This restarts no pod.
        lab.sleep(3 * 8)  # ovn-northd has backed off, and tries one of its three addresses every 8 s.
        assert lab.client().history().acknowledged(Database.SB)


def test_runner_does_not_move_nb_leadership_to_pod_that_rollout_is_about_to_delete() -> None:
    with closing(SimulatedExecutor(ClusterSpec(members=2, spares=1, versions=V1_13_OVS_3_1), Tape(seed=7))) as lab:
        wait_until_healthy(lab)
        outcome = swap(lab, guarded.add(lab.view(), lab.view().nodes[-1].name))
        assert outcome.stall(Database.NB) < 3, "nb waited for an election timeout"


@pytest.mark.slow
@pytest.mark.parametrize("old_node", [LEADER, SECOND, THIRD])
def test_removal_needs_no_election_if_ovs_always_chooses_same_successor(old_node: str) -> None:
    """In OVS 3.1, leadership alternates between two members. These can be the old node and the next one to restart."""
    spec = ClusterSpec(spares=1, versions=replace(V1_16_2, kube_ovn="v1.12.11", ovs="3.1"))
    with Lab("sim").closing(spec, Tape(seed=1)) as lab:
        outcome = swap(lab, guarded.remove(lab.view(), old_node))
        assert outcome.stall(Database.NB) < 3, "nb waited for an election timeout"


@pytest.mark.slow
def test_runner_moves_nb_leader_for_northd_while_replaced_pod_is_still_terminating() -> None:
    variant = ClusterVariant(4, NEW, True, V1_16_2)
    (subject,) = built_in_subjects("guarded:add")
    summary = single_run.run(subject.case(variant, 1, READING_SECONDS))
    assert summary.verdict is Verdict.DONE
    assert max(summary.stalls) < MAX_STALL_SECONDS


@pytest.mark.slow
@pytest.mark.parametrize(
    ("verb", "node", "begin"),
    [
        ("repair", SECOND, (("wipe", SECOND),)),
        ("repair", LEADER, (("kicked", LEADER),)),
        ("readdress", LEADER, (("new-address", LEADER),)),
        ("recover", "", (("wipe", SECOND), ("wipe", THIRD))),
    ],
)
def test_recovery_finishes_if_ovn_version_compatibility_is_set(
    verb: str, node: str, begin: tuple[tuple[str, str], ...]
) -> None:
    summary = single_run.run(Case(PlanRequest("guarded", verb, node), replace(SPEC, begin=begin)))
    assert summary.verdict is Verdict.DONE, summary.reasons


def replacement_with(fault: str) -> Case:
    return Case(
        PlanRequest("guarded", "replace", LEADER, SPARE, fewest_restarts=True), SPEC, (PlannedFault.parse(fault),)
    )


def test_runner_does_not_move_leader_while_kick_is_uncommitted() -> None:
    summary = single_run.run(replacement_with(f"14:before:nb-only@{SECOND}"))
    assert summary.verdict is Verdict.DONE, summary.reasons


def test_replacement_does_not_fail_if_follower_disk_fills_up_before_kick() -> None:
    summary = single_run.run(replacement_with(f"14:before:disk-full@{SECOND}"))
    assert not summary.has_failed, summary.reasons


@pytest.mark.slow
def test_unsafe_run_after_wipe_of_first_member_is_attributed_to_fault() -> None:
    summary = single_run.run(replacement_with(f"1:before:wipe@{LEADER}"))
    assert summary.verdict is Verdict.UNSAFE
    assert Controls().judge(summary).verdict is Verdict.LAID


class NoTransfers(ExecutorWrapper):
    """Ignores leadership transfers, so that a pod keeps restarting."""

    def perform(self, action: ExecutorCall[Any]) -> Any:
        return Reply(0, "") if action.method_name == "move_leadership" else super().perform(action)


class NoLogs(NoTransfers):
    def previous_log(self, pod: str, lines: int) -> Reply:
        return Reply(1, "permission denied")


@pytest.mark.parametrize(("wrapper", "expected"), [(NoTransfers, "ovn-nbctl: "), (NoLogs, "--previous")])
def test_runner_reports_log_of_restarting_pod(
    wrapper: type[ExecutorWrapper], expected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(RollNextPod, "deadline", 30.0)
    events: list[Progress] = []
    with Lab("sim").closing(SPEC) as lab:
        with pytest.raises(StepFailed) as failure:
            Runner(wrapper(lab), until_first_roll(lab), watch=events.append).run()
        restarts = sum(pod.restarts for pod in lab.view().pods_of(CENTRAL))
    logs = [event.text for event in events if event.kind == "restarted"]
    assert 0 < len(logs) <= restarts
    assert all(expected in text for text in (*logs, failure.value.seen))


@pytest.mark.parametrize(
    ("release", "pod_release", "expected"),
    [
        ("v1.15.24", "", True),
        ("v1.15.25", "", False),
        ("v1.16.3", "", True),
        ("v1.16.4", "", False),
        ("v1.17.6", "v1.17.6", False),
        ("v1.17.6", "v1.16.3", True),
        ("", "", True),
    ],
)
def test_leader_is_required_at_start_only_if_release_reads_variable(release, pod_release, expected):
    cluster = healthy(3).kube_ovn(release).put_workload(CENTRAL, sets_version_compatibility=True)
    cluster.put_pod(cluster.central()[0].name, release=pod_release)
    assert nb_leader.is_required_at_start(cluster.view()) is expected
