"""Compare the simulated lock of ovn-northd with real servers. Each test runs on both backends."""

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster import Database, northd
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.lab import Lab
from harness.procedures.steps.transfer import free_lock, is_lock_stuck
from harness.scenario import leader, move_leadership_away
from harness.tape import Tape
from tests.support.northd_lock import find_active_nodes, give_lock_to_follower

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]

# At this scale, a server with the stock probe interval would free the lock after 50 s on the lab's clock.
SPEC = ClusterSpec(versions=V1_13_OVS_3_1, time_scale=0.2)


@pytest.fixture(params=["sim", "ovsdb"])
def lab(request):
    with Lab(request.param).closing(SPEC, Tape(seed=3) if request.param == "sim" else None) as lab:
        yield lab


def fail_holder(lab, kind, *, is_clean=False):
    """Inject a fault on a follower that holds the lock. Return a function that waits until another instance has it."""
    if FaultKind.PARTITION not in lab.faults:
        pytest.skip("a node can lose its packets only in a network namespace")
    holder = give_lock_to_follower(lab)
    others = [node for node in SPEC.node_names()[: SPEC.members] if node != holder]
    lab.client().start()  # The server's timer starts at the holder's last message, so keep the holder busy.
    lab.wait(lambda: lab.client().history().acknowledged(Database.SB), 300, "a row to reach sb")
    assert lab.inject(Fault(kind, (holder,), is_clean=is_clean))
    started = lab.now()

    def has_successor():
        return any(northd.ACTIVE_STATUS in lab.control_northd(node, "status").text for node in others)

    def measure_seconds_until_takeover():
        lab.wait(has_successor, 300, "another ovn-northd to become active")
        return lab.now() - started

    return measure_seconds_until_takeover


@pytest.mark.parametrize("kind", [FaultKind.NODE_DOWN, FaultKind.PARTITION])
def test_unresponsive_holder_keeps_lock_for_two_probe_intervals(lab, kind):
    assert 105 <= fail_holder(lab, kind)() <= 150


@pytest.mark.parametrize("kind", [FaultKind.NODE_DOWN, FaultKind.CRASH])
def test_clean_shutdown_and_crash_free_lock(lab, kind):
    assert fail_holder(lab, kind, is_clean=True)() <= 30


@pytest.mark.parametrize("kind", [FaultKind.NODE_DOWN, FaultKind.PARTITION])
def test_reconnect_frees_lock_without_election(lab, kind):
    measure = fail_holder(lab, kind)

    def find_view_with_stuck_lock():
        view = lab.view()
        return view if is_lock_stuck(lab, view, northd.find_unresponsive_hosts(view)) else None

    view = lab.wait(find_view_with_stuck_lock, 60, "the lock to be stuck")
    with pytest.warns(RuntimeWarning, match="held its lock"):
        free_lock(lab, view)
    assert measure() <= 90
    since = lab.now()
    lab.wait(lambda: lab.client().history().acknowledged(Database.SB, since), 300, "a new row to reach sb")
    assert lab.view().leader(Database.SB)[1].term == view.leader(Database.SB)[1].term


def test_new_sb_leader_can_move_lock(lab):
    """About half of the transfers move the real lock, so 30 transfers without a move would not be chance."""
    first = lab.wait(lambda: find_active_nodes(lab), 300, "an active ovn-northd")
    for _ in range(30):
        move_leadership_away(lab, Database.SB, leader(lab, Database.SB))
        lab.sleep(10)
        if lab.wait(lambda: find_active_nodes(lab), 300, "an active ovn-northd") != first:
            return
    pytest.fail("the lock never moved")
