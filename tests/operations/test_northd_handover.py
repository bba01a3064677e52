"""Tests that a change hands ovn-northd's lock to an updated pod, so that sb does not stall when a leader restarts."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_13_15, V1_16_2
from harness import Plan, scenario
from harness.cluster import CENTRAL, Database, nb_leader, northd
from harness.cluster.spec import ClusterSpec
from harness.errors import Inconclusive
from harness.executor import Reply
from harness.executors.sim.executor import SimulatedExecutor
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.migrations import FIXED_TIES
from harness.procedures import guarded
from harness.procedures.membership import PlanOptions
from harness.procedures.steps import Remove, RollNextPod
from harness.procedures.steps.leadership import transfer_leadership_away
from harness.procedures.steps.transfer import (
    Handover,
    can_postpone_nb_transfer,
    follow_leaders,
    hand_over_before_stop,
    hand_over_northd_lock,
)
from harness.runner import Pace, Runner
from harness.tape import Edit, Tape
from tests.support.truth.lab import Lab
from tests.support.truth.routes import ROUTES

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(spares=1, versions=V1_16_2)
*OUTDATED, NEW = SPEC.node_names()
FEWEST_RESTARTS = PlanOptions(fewest_restarts=True)
"""The order in which the new member joins before the other pods list it."""


def measure_stall(versions, members, role, pause=0.0, seed=None):
    spec = ClusterSpec(members, 1, versions)
    with closing(SimulatedExecutor(spec, Tape(seed=seed))) as lab:
        old = scenario.target(lab, role)
        outcome = scenario.swap(lab, guarded.replace(lab.view(), old, spec.node_names()[-1]), pace=Pace(pause))
    return max(map(outcome.stall, Database))


@pytest.fixture
def lab():
    """Yield a cluster whose new member has joined, but is not in the NODE_IPS of any other pod."""
    with closing(SimulatedExecutor(SPEC)) as lab:
        plan = guarded.add(lab.view(), NEW, FEWEST_RESTARTS)
        join = next(index for index, step in enumerate(plan.steps) if isinstance(step, RollNextPod))
        Runner(lab, replace(plan, steps=plan.steps[: join + 1])).run()
        lab.sleep(10)
        yield lab


def find_nodes(lab, status):
    return [node for node in SPEC.node_names() if status in SimulatedExecutor.control_northd(lab, node, "status").text]


def test_handover_passes_lock_directly_to_updated_pod(lab, monkeypatch):
    (first,) = holders = find_nodes(lab, "active")
    send = lab.control_northd

    def send_and_record(node, *commands):
        reply = send(node, *commands)
        holders.extend(find_nodes(lab, "active"))
        return reply

    monkeypatch.setattr(lab, "control_northd", send_and_record)
    assert hand_over_northd_lock(lab)
    assert list(dict.fromkeys(holders)) == [first, NEW]
    assert find_nodes(lab, "standby") == OUTDATED


def test_handover_resumes_northd_after_interrupted_command(lab, monkeypatch):
    send = lab.control_northd

    def fail_once(node, *commands):
        if "pause" not in commands:
            return send(node, *commands)
        monkeypatch.undo()
        send(node, "pause")
        raise Inconclusive("no response was received")

    monkeypatch.setattr(lab, "control_northd", fail_once)
    assert hand_over_northd_lock(lab)
    assert find_nodes(lab, "standby") == OUTDATED


def test_handover_leaves_lock_alone_if_updated_northd_is_unresponsive(lab, monkeypatch):
    send, holders = lab.control_northd, find_nodes(lab, "active")
    monkeypatch.setattr(lab, "control_northd", lambda node, *rest: Reply(1, "") if node == NEW else send(node, *rest))
    assert not hand_over_northd_lock(lab)
    assert find_nodes(lab, "active") == holders


def test_handover_keeps_one_northd_active_if_updated_one_cannot_take_lock(lab):
    lab.control_northd(NEW, "pause")
    assert not hand_over_northd_lock(lab)
    assert find_nodes(lab, "paused") == [NEW]
    assert len(find_nodes(lab, "active")) == 1


def elect(lab, database, node):
    servers = {name: lab.machines.require_machine(name).server(database) for name in SPEC.node_names()}
    servers[scenario.leader(lab, database)].transfer_leadership(servers[node].disk.sid)
    lab.sleep(2)


def test_lock_follows_leader_only_if_active_northd_does_not_list_it(lab):
    holders = find_nodes(lab, "active")
    assert follow_leaders(lab, lab.view()) is Handover.DONE
    assert find_nodes(lab, "active") == holders != [NEW]
    elect(lab, Database.NB, NEW)
    assert follow_leaders(lab, lab.view()) is Handover.DONE
    assert find_nodes(lab, "active") == [NEW]


@pytest.mark.parametrize("databases", [[Database.NB], [Database.NB, Database.SB]], ids=["nb", "both"])
@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_handover_takes_lock_from_kicked_member(lab, databases):
    (holder,) = find_nodes(lab, "active")
    for database in Database:
        elect(lab, database, next(node for node in OUTDATED if node != holder))
    view = lab.view()
    for database in databases:
        steps = (Remove(database, view.node(holder).address),)
        Runner(lab, Plan("", "remove", None, None, steps)).run()
    assert find_nodes(lab, "active") == [holder]
    assert hand_over_northd_lock(lab)
    assert find_nodes(lab, "active") == [NEW]


def test_handover_before_stop_waits_until_successor_has_reconnected(lab):
    """The outdated pods back off while the new node leads nb, so none of them can take over immediately."""
    elect(lab, Database.NB, NEW)
    assert hand_over_northd_lock(lab)
    lab.sleep(30)
    elect(lab, Database.NB, OUTDATED[0])
    assert follow_leaders(lab, lab.view(), [NEW]) is Handover.PENDING
    assert find_nodes(lab, "active") == [NEW]
    assert hand_over_before_stop(lab, [NEW])
    (holder,) = find_nodes(lab, "active")
    assert lab.control_northd(holder, "nb-connection-status").text == "connected"
    assert holder != NEW


@pytest.mark.sampled("northd handover", 3)
@pytest.mark.parametrize("version_compatibility", ["", "25.03"])
@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize("members", [3, 4, 5])
@pytest.mark.parametrize("verb", ["remove", "add"])
def test_fault_free_removal_and_addition_stall_briefly(verb, members, seed, version_compatibility):
    spec = ClusterSpec(members, 1, V1_16_2, version_compatibility=version_compatibility)
    with closing(SimulatedExecutor(spec, Tape(seed=seed))) as lab:
        first, *_, spare = spec.node_names()
        plan = guarded.remove(lab.view(), first) if verb == "remove" else guarded.add(lab.view(), spare)
        outcome = scenario.swap(lab, plan)
    # If the leader checker ends the pod of sb's leader, ovn-northd backs off during the election (1, 2, 4 and 8 s).
    has_lost_pod = any("the leader checker ends its pod" in event for _, event in outcome.lab_events)
    assert max(map(outcome.stall, Database)) <= (17 if has_lost_pod else 5)


def test_new_node_is_preferred_sb_leader_only_while_other_pods_do_not_list_it(lab):
    (new_pod,) = (pod for pod in lab.view().pods_of(CENTRAL) if pod.node == NEW)
    assert nb_leader.preferred_sb_leaders(lab.view()) == {new_pod.address}
    Runner(lab, guarded.add(lab.view(), NEW)).run()
    assert nb_leader.preferred_sb_leaders(lab.view()) == set()


def test_handover_is_needed_only_before_leader_stops(lab):
    needed = {node for node in OUTDATED if northd.is_handover_needed(lab.view(), [node])}
    assert needed == {scenario.leader(lab, database) for database in Database}


@pytest.mark.sampled("northd handover", 6)
@pytest.mark.parametrize(
    "versions",
    [*VERSION_PROFILES, pytest.param(V1_13_15, id="kubernetes-1.20")],
    ids=lambda versions: versions.kube_ovn,
)
@pytest.mark.parametrize("members", [3, 5])
@pytest.mark.parametrize("role", ["leads-both", "leads-neither", "first"])
@pytest.mark.parametrize("pause", [0.0, 15.0])
def test_fault_free_replacement_stalls_briefly(versions, members, role, pause):
    assert measure_stall(versions, members, role, pause) <= 3


@pytest.mark.parametrize(("route", "seed"), [("apply", 13), ("guide", 13), ("plan.sh", 6)])
@pytest.mark.parametrize("can_control_northd", [True, False])
def test_route_stalls_sb_only_without_handover(route, seed, can_control_northd, tmp_path, monkeypatch):
    """In these schedules, OVSDB chooses the new node to lead nb while an outdated pod runs the active ovn-northd."""
    if not can_control_northd:
        monkeypatch.setattr(SimulatedExecutor, "control_northd", lambda *_: Reply(1, "cannot connect"))
    spec = replace(SPEC, versions=replace(V1_16_2, kube_ovn="v1.16.3", ovs="3.1"))
    with closing(Lab(spec, Tape(seed=seed, edits=[Edit(FIXED_TIES, 1, 1)]), since=0.0)) as lab:
        lab.sleep(60)
        view = lab.view()
        lab.client().start()
        assert ROUTES[route](lab, guarded.replace(view, OUTDATED[-1], NEW, FEWEST_RESTARTS), view, tmp_path) == ""
        stall = lab.client().stop().longest_stall(Database.SB)
    assert stall <= 5 if can_control_northd else stall > 10, stall


@pytest.mark.parametrize("is_tied", [True, False])
def test_leaders_avoid_pods_that_old_kubernetes_may_delete_instead(is_tied):
    """The leader's pod is not expected to be deleted next, but it became Ready in the same second as that pod."""
    with closing(SimulatedExecutor(ClusterSpec(5, 1, replace(V1_16_2, kubernetes=(1, 20))))) as lab:
        leader, victim, *_ = lab.spec.node_names()
        transfer_leadership_away(lab, victim, tied_nodes=(leader,) if is_tied else ())
        leaders = {scenario.leader(lab, database) for database in Database}
    assert victim not in leaders
    assert (leader in leaders) != is_tied


@pytest.mark.filterwarnings("ignore:writes to sb had stopped")
@pytest.mark.parametrize("can_hand_over", [True, False])
@pytest.mark.parametrize("is_member_down", [True, False])
def test_nb_transfer_is_postponed_only_after_handover_while_member_is_down(lab, can_hand_over, is_member_down):
    if not can_hand_over:
        lab.control_northd(NEW, "pause")
    servers = {node: lab.machines.require_machine(node).server(Database.NB) for node in SPEC.node_names()}
    servers[scenario.leader(lab, Database.NB)].transfer_leadership(servers[NEW].disk.sid)
    lab.sleep(2)
    if is_member_down:
        scenario.power_off(lab, OUTDATED[-1])
        lab.sleep(
            11
        )  # The lock passes to this lost standby first, and is freed only if the node counts as unresponsive.
    assert scenario.leader(lab, Database.NB) == NEW
    assert can_postpone_nb_transfer(lab, lab.view()) == (can_hand_over and is_member_down)


def test_gate_pairs_each_release_with_its_own_ovs():
    branches = {"v1.13": "3.3", "v1.15": "3.5", "v1.16": "3.5", "v1.17": "3.7"}
    for versions in VERSION_PROFILES:
        assert versions.ovs.startswith(branches[versions.kube_ovn.rsplit(".", 1)[0]])


@pytest.mark.parametrize("timeout", [5.0, 9.0])
def test_leaders_leave_stopping_member_if_ovsdb_always_chooses_same_successor(timeout):
    """nb alternates between the old node and the stopping member. The timeouts end the attempts on either of them."""
    old, stopping, _ = OUTDATED
    spec = ClusterSpec(3, 1, replace(V1_16_2, kube_ovn="v1.12.11", ovs="3.1"), version_compatibility="25.03")
    with closing(SimulatedExecutor(spec)) as lab:
        plan = guarded.remove(lab.view(), old)
        first_roll = next(index for index, step in enumerate(plan.steps) if isinstance(step, RollNextPod))
        Runner(lab, replace(plan, steps=plan.steps[:first_roll])).run()
        transfer_leadership_away(lab, stopping, timeout=timeout)
        assert [scenario.leader(lab, database) for database in Database] == [old, old]
