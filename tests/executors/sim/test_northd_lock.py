"""Tests for the simulated lock of ovn-northd. tests/conformance/test_lock_timeout.py has the real servers."""

from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.emulator.nodes.power import NodePower
from harness.executors.sim.northd import TIE_CHOICE
from harness.lab import Lab
from harness.scenario import leader, move_leadership_away
from harness.tape import Edit, Tape, parse
from tests.support.northd_lock import find_active_nodes, give_lock_to_follower

SPEC = ClusterSpec(members=5, versions=V1_16_2)
DISCONNECTING_FAULTS = (FaultKind.NODE_DOWN, FaultKind.PARTITION, FaultKind.ONE_WAY, FaultKind.CLIENT_CUT)


@pytest.fixture
def lab():
    with Lab("sim").closing(SPEC) as lab:
        yield lab


def start_client(lab):
    """Give the lock to a follower, start the client, and return that follower."""
    holder = give_lock_to_follower(lab)
    lab.client().start()
    lab.sleep(4)
    return holder


def measure_stall(lab, seconds=140):
    lab.sleep(seconds)
    return lab.client().stop().longest_stall(Database.SB)


@pytest.mark.parametrize("kind", DISCONNECTING_FAULTS)
def test_unreachable_holder_keeps_lock_for_two_probe_intervals(lab, kind):
    lab.inject(Fault(kind, (start_client(lab),)))
    assert 119 <= measure_stall(lab) <= 123


def test_release_with_stock_probe_interval_frees_lock_after_ten_seconds():
    with Lab("sim").closing(ClusterSpec(versions=replace(V1_16_2, kube_ovn="v1.12.19"))) as lab:
        lab.inject(Fault(FaultKind.NODE_DOWN, (start_client(lab),)))
        assert 9 <= measure_stall(lab, 30) <= 13


def test_frozen_holder_keeps_lock_and_continues_after_resume(lab):
    holder = start_client(lab)
    lab.inject(Fault(FaultKind.PAUSE, (holder,)))
    lab.sleep(25)
    lab.inject(Fault(FaultKind.RESUME, (holder,)))
    assert 24 <= measure_stall(lab, 10) <= 28
    assert find_active_nodes(lab) == [holder]


@pytest.mark.parametrize(
    ("kind", "end"), [(FaultKind.NODE_DOWN, FaultKind.NODE_UP), (FaultKind.PARTITION, FaultKind.HEAL)]
)
def test_lock_is_freed_when_node_returns(lab, kind, end):
    holder = start_client(lab)
    lab.inject(Fault(kind, (holder,)))
    lab.sleep(35)
    lab.inject(Fault(end, (holder,)))
    assert 34 <= measure_stall(lab, 20) <= 38


def test_lock_is_freed_when_sb_gets_new_leader(lab):
    holder = start_client(lab)
    lab.inject(Fault(FaultKind.NODE_DOWN, (holder,)))
    lab.sleep(30)
    assert lab.move_leadership(Database.SB, leader(lab, Database.SB)).ok
    assert 29 <= measure_stall(lab, 60) <= 60


@pytest.mark.parametrize(
    "stop",
    [
        pytest.param(lambda lab, node: lab.inject(Fault(FaultKind.CRASH, (node,))), id="crash"),
        pytest.param(lambda lab, node: lab.inject(Fault(FaultKind.STOP, (node,))), id="stop"),
        pytest.param(lambda lab, node: lab.delete_pod(lab.view().central_pod(node).name), id="pod deletion"),
        pytest.param(lambda lab, node: lab.stop_machine(node), id="retirement"),
        pytest.param(lambda lab, node: NodePower(lab).stop(node, reboots=True), id="reboot"),
        pytest.param(lambda lab, node: NodePower(lab).schedule(node, 5, reboots=False), id="delayed shutdown"),
    ],
)
def test_closed_connection_frees_lock_immediately(lab, stop):
    holder = start_client(lab)
    stop(lab, holder)
    assert measure_stall(lab, 50) <= 3
    assert find_active_nodes(lab) not in ([], [holder])


def test_lost_standby_causes_stall_only_if_lock_passes_to_it(lab):
    standby = give_lock_to_follower(lab)
    holder = leader(lab, Database.SB)
    for node in SPEC.node_names():  # The queue starts with the holder, followed by the standby.
        if node != holder:
            lab.control_northd(node, "pause")
    for node in (standby, *SPEC.node_names()):
        lab.control_northd(node, "resume")
    lab.inject(Fault(FaultKind.NODE_DOWN, (standby,)))
    lab.client().start()
    assert measure_stall(lab, 40) <= 3
    lab.client().start()
    lab.control_northd(holder, "pause", "resume")
    assert 79 <= measure_stall(lab, 100) <= 83


def list_holders(tape, database):
    """Return the holder of the lock at the start, and after each of six leadership transfers."""
    with Lab("sim").closing(ClusterSpec(versions=V1_16_2), tape) as lab:
        lab.sleep(10)
        holders = find_active_nodes(lab)
        for _ in range(6):
            move_leadership_away(lab, database, leader(lab, database))
            lab.sleep(20)
            (holder,) = find_active_nodes(lab)
            holders.append(holder)
        return holders


def test_schedule_decides_whether_new_sb_leader_moves_lock():
    assert len(set(list_holders(Tape(), Database.SB))) == 1
    assert len(set(list_holders(Tape(edits=[Edit(TIE_CHOICE, 3, 1)]), Database.SB))) == 2
    assert len(set(list_holders(Tape(seed=11), Database.NB))) == 1


def test_random_schedule_moves_lock_and_replays_from_its_choices():
    tape = Tape(seed=11)
    holders = list_holders(tape, Database.SB)
    assert len(set(holders)) > 1
    assert list_holders(Tape(tape.taken), Database.SB) == holders
    assert list_holders(Tape(edits=tape.deviations()), Database.SB) == holders


def test_random_schedule_of_version_1_keeps_lock_in_place():
    tape = Tape.of(parse(str(parse("tape/1; random 11"))))
    assert len(set(list_holders(tape, Database.SB))) == 1
    assert TIE_CHOICE not in tape.names
    assert not tape.unused


@pytest.mark.parametrize("depth", [0, 3])
def test_tie_does_not_shift_other_choices_of_seed(depth):
    plain, with_tie = Tape(seed=4, depth=depth), Tape(seed=4, depth=depth)
    with_tie.break_tie("tie", 3)
    assert [plain.choose("delay", 999) for _ in range(9)] == [with_tie.choose("delay", 999) for _ in range(9)]
