"""Remove a node in each role, and compare the documented procedure with the guarded procedure."""

import pytest

from harness import ClusterSpec, Fault, FaultKind, Refused, Tape, scenario
from harness.cluster import Database, Versions
from harness.cluster.faults import FaultPlan, TimedFault
from harness.executor import LabExecutor
from harness.lab import Lab
from harness.procedures import documented, guarded

# A scenario takes minutes on kind. There, this file runs only if it is named, and further cases need --ovn-all.
pytestmark = pytest.mark.further(unless_named=True)

SIZES = [3, pytest.param(5, marks=pytest.mark.further)]
LIVE_ROLES = [
    pytest.param("leads-nb", marks=pytest.mark.further),
    pytest.param("leads-sb", marks=pytest.mark.further),
    "leads-both",
    pytest.param("leads-neither", marks=pytest.mark.further),
    pytest.param("first", marks=pytest.mark.further),
]
ROLES = [*LIVE_ROLES, pytest.param("dead", marks=pytest.mark.further)]

ELECTION_TIMER = ClusterSpec().election_timer_ms / 1000
"""The Raft election timer, in cluster seconds."""


def assert_stalls_are_short(cluster: LabExecutor, outcome: scenario.Outcome) -> None:
    """Assert that no write waited longer than one election, and in sb also for ovn-northd to reconnect."""
    assert outcome.stall(Database.NB) <= cluster.timing.election
    assert outcome.stall(Database.SB) <= cluster.timing.election + cluster.timing.northd_backoff


@pytest.mark.essential
@pytest.mark.parametrize("members", SIZES)
@pytest.mark.parametrize("role", LIVE_ROLES)
def test_guarded_remove_keeps_quorum_and_every_write(ovn: Lab, ovn_record, members: int, role: str) -> None:
    cluster = scenario.cluster(ovn, members)
    node = scenario.target(cluster, role)
    outcome = scenario.swap(cluster, guarded.remove(cluster.view(), node))
    ovn_record(stall=outcome.stall(Database.NB), worst_margin=outcome.worst_margin)
    scenario.assert_end(outcome)
    assert outcome.result.kicks == 2
    scenario.assert_quorum_never_lost(outcome)
    assert_stalls_are_short(cluster, outcome)


@pytest.mark.further
def test_guarded_remove_of_dead_node_from_five_members_keeps_quorum(ovn: Lab, ovn_record) -> None:
    cluster = scenario.cluster(ovn, 5)
    node = scenario.target(cluster, "dead")
    outcome = scenario.swap(cluster, guarded.remove(cluster.view(), node))
    ovn_record(stall=outcome.stall(Database.NB), worst_margin=outcome.worst_margin)
    scenario.assert_end(outcome)
    scenario.assert_quorum_never_lost(outcome)
    assert_stalls_are_short(cluster, outcome)


@pytest.mark.further
def test_guarded_remove_of_dead_node_from_three_members_is_refused(ovn: Lab) -> None:
    """The plan is refused because changing NODE_IPS restarts the two remaining members, which loses quorum."""
    cluster = scenario.cluster(ovn, 3)
    node = scenario.target(cluster, "dead")
    before = cluster.view()
    with pytest.raises(Refused, match="Q-ROLL"):
        scenario.swap(cluster, guarded.remove(before, node))
    after = cluster.view()
    assert {w.name: dict(w.env) for w in after.workloads} == {w.name: dict(w.env) for w in before.workloads}


@pytest.mark.ovn(backends=["sim"])  # The crash must happen between the last status check and the pod deletion.
def test_guarded_remove_keeps_quorum_if_old_pod_crashes_as_rollout_resumes(ovn: Lab) -> None:
    """Kubernetes deletes the NotReady pod first. The resumed run restores it before it restarts another member."""
    versions = Versions(kubernetes=(1, 27), kube_ovn="v1.12.28", ovs="3.1")
    cluster = ovn(ClusterSpec(members=3, versions=versions), Tape(seed=None))
    node = scenario.target(cluster, "leads-both")
    crash = FaultPlan((TimedFault(0, Fault(FaultKind.CRASH, (node,))),))
    outcome = scenario.swap_with_faults(cluster, lambda view: guarded.remove(view, node), crash)
    assert [had_effect for _, _, had_effect in cluster.fired()] == [True]
    scenario.assert_end(outcome)
    scenario.assert_quorum_never_lost(outcome)


@pytest.mark.further
def test_guarded_remove_of_dead_node_from_three_members_succeeds_with_accept_stall(ovn: Lab, ovn_record) -> None:
    cluster = scenario.cluster(ovn, 3)
    node = scenario.target(cluster, "dead")
    options = guarded.PlanOptions(accept_stall=True)
    outcome = scenario.swap(cluster, guarded.remove(cluster.view(), node, options))
    ovn_record(stall=outcome.stall(Database.NB), worst_margin=outcome.worst_margin)
    scenario.assert_end(outcome)
    assert outcome.worst_margin < 0, "restarting either of the two remaining members should lose quorum"


@pytest.mark.parametrize("role", ROLES)
def test_documented_remove_from_three_members_stalls_writes(ovn: Lab, ovn_record, role: str) -> None:
    """The documented procedure restarts both remaining members, so even a careful operator loses quorum twice."""
    # If a node is dead, the kube-ovn-controller pod needs the spare node to run on.
    cluster = scenario.cluster(ovn, 3, spares=1)
    node = scenario.target(cluster, role)
    outcome = scenario.swap(cluster, documented.remove(cluster.view(), node), pace=scenario.CAREFUL_PACE)
    ovn_record(stall=outcome.stall(Database.NB), worst_margin=outcome.worst_margin)
    scenario.assert_end(outcome, accept=["P1", "P2", "L2"])
    assert outcome.result.kicks == 2
    assert outcome.worst_margin < 0, "restarting either of the two remaining members should lose quorum"
    assert outcome.stall(Database.NB) > ELECTION_TIMER, "writes should stall for longer than the election timer"
    assert outcome.stall(Database.SB) > ELECTION_TIMER


@pytest.mark.further
@pytest.mark.parametrize("role", scenario.ROLES)
def test_documented_remove_from_five_members_keeps_quorum(ovn: Lab, ovn_record, role: str) -> None:
    cluster = scenario.cluster(ovn, 5, spares=1)
    node = scenario.target(cluster, role)
    outcome = scenario.swap(cluster, documented.remove(cluster.view(), node), pace=scenario.CAREFUL_PACE)
    ovn_record(stall=outcome.stall(Database.NB), worst_margin=outcome.worst_margin)
    scenario.assert_end(outcome)
    scenario.assert_quorum_never_lost(outcome)
