"""Known incidents as scenarios. Each one also runs on the release that has the fix, which must survive it."""

import pytest

from harness import Fault, FaultKind, scenario
from harness.cluster import Database
from harness.procedures.steps import CENTRAL

on_simulator = pytest.mark.ovn(backends=["sim"])  # The other backends run only the installed OVS.


@on_simulator
@pytest.mark.parametrize(("release", "is_affected"), [("v1.16.1", True), ("v1.16.2", False)])
def test_kick_makes_leader_delete_its_database(ovn, release, is_affected):
    """kube-ovn#6721: the leader checker deletes a database that has fewer members than NODE_IPS lists."""
    cluster = scenario.cluster(ovn, members=3, kube_ovn=release)
    node = scenario.target(cluster, "leads-neither")

    with scenario.observe(cluster, settle=False) as run:
        scenario.kick(cluster, node)  # The affected leader may exit before it commits the second kick.
        cluster.sleep(400)

    deletions = [event for _, event in run.outcome.lab_events if "leader checker deletes" in event]
    assert bool(deletions) == is_affected
    if is_affected:
        scenario.assert_violates(run.outcome, "P2")  # Quorum was lost without a fault.
    else:
        scenario.assert_quorum_never_lost(run.outcome)


@on_simulator
@pytest.mark.parametrize(("release", "is_affected"), [("v1.12.28", True), ("v1.16.2", False)])
def test_returning_follower_deposes_leader(ovn, release, is_affected):
    """Without pre-vote, which OVS has since 3.3, a partitioned follower raises its term and forces an election."""
    cluster = scenario.cluster(ovn, members=3, kube_ovn=release)
    node = scenario.target(cluster, "leads-neither")
    _, before = cluster.view().leader(Database.NB)

    with scenario.observe(cluster) as run:
        cluster.inject(Fault(FaultKind.PARTITION, (node,)))
        cluster.sleep(30)
        cluster.inject(Fault(FaultKind.HEAL))
        cluster.sleep(30)

    _, after = run.outcome.end.view.leader(Database.NB)
    assert (after.term > before.term) == is_affected
    scenario.assert_end(run.outcome)


@on_simulator
@pytest.mark.parametrize(("release", "is_affected"), [("v1.15.17", True), ("v1.15.18", False)])
def test_spaces_in_node_ips_keep_pod_from_starting(ovn, release, is_affected):
    """The start script does not find its own address in a list with spaces, so a restarted pod crash-loops."""
    cluster = scenario.cluster(ovn, members=3, kube_ovn=release)
    addresses = ", ".join(cluster.view().node_ips)

    with scenario.observe(cluster) as run:
        cluster.set_env("Deployment", CENTRAL, "NODE_IPS", addresses)
        cluster.sleep(300)

    scenario.assert_quorum_never_lost(run.outcome)  # The rollout waits for the first pod that fails.
    if is_affected:
        scenario.assert_violates(run.outcome, "P8")  # A member does not respond at the end.
    else:
        scenario.assert_end(run.outcome)


@pytest.mark.further(unless_named=True)
def test_cluster_survives_crash_of_leader(ovn):
    """This drill runs on every backend."""
    cluster = scenario.cluster(ovn, members=3)
    node = scenario.target(cluster, "leads-both")

    with scenario.observe(cluster) as run:
        assert cluster.inject(Fault(FaultKind.CRASH, (node,)))
        cluster.sleep(30)

    assert run.outcome.worst_margin == 0, "the crash should be visible, and should not cost quorum"
    assert run.outcome.stall(Database.NB) < 60
    # ovn-northd backs off until it finds the new leaders. Those delays are not scaled with the clock of the ovsdb lab.
    assert run.outcome.stall(Database.SB) < 60 + cluster.timing.northd_backoff
    scenario.assert_end(run.outcome)
