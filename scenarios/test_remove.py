"""Remove a node in each role, and compare the documented procedure with the guarded procedure."""

from __future__ import annotations

import pytest

from harness import Fault, FaultKind, Tape, scenario
from harness.cluster import Versions
from harness.cluster.faults import FaultPlan, TimedFault
from harness.cluster.spec import ClusterSpec
from harness.errors import Refused
from harness.procedures import documented, guarded
from scenarios import support

pytestmark = support.NOT_IN_DEFAULT_KIND_RUN

SIZES = support.mainly(3, (3, 5))
ROLES = support.mainly("leads-both", support.ROLES)
LIVE_ROLES = support.mainly("leads-both", [role for role in support.ROLES if role != "dead"])

ELECTION_TIMER = ClusterSpec().election_timer_ms / 1000
"""The Raft election timer, in cluster seconds."""


@pytest.mark.parametrize("members", SIZES)
@pytest.mark.parametrize("role", LIVE_ROLES)
def test_guarded_remove_keeps_quorum_and_every_write(
    ovn: support.ClusterFactory, ovn_record, members: int, role: str
) -> None:
    executor = support.cluster(ovn, members)
    node = support.target(executor, role)
    outcome = support.swap(executor, guarded.remove(executor.view(), node))
    ovn_record(stall=outcome.stall(), worst_margin=outcome.worst_margin)
    support.assert_end(outcome)
    assert outcome.result.kicks == 2
    support.assert_quorum_never_lost(outcome)
    assert outcome.stall() <= executor.timing.election, "no write should wait longer than one election"


@pytest.mark.further
def test_guarded_remove_of_dead_node_from_five_members_keeps_quorum(ovn: support.ClusterFactory, ovn_record) -> None:
    executor = support.cluster(ovn, 5)
    node = support.target(executor, "dead")
    outcome = support.swap(executor, guarded.remove(executor.view(), node))
    ovn_record(stall=outcome.stall(), worst_margin=outcome.worst_margin)
    support.assert_end(outcome)
    support.assert_quorum_never_lost(outcome)
    assert outcome.stall() <= executor.timing.election


@pytest.mark.further
def test_guarded_remove_of_dead_node_from_three_members_is_refused(ovn: support.ClusterFactory) -> None:
    """The plan is refused because changing NODE_IPS restarts the two remaining members, which loses quorum."""
    executor = support.cluster(ovn, 3)
    node = support.target(executor, "dead")
    before = executor.view()
    with pytest.raises(Refused, match="Q-ROLL"):
        support.swap(executor, guarded.remove(before, node))
    after = executor.view()
    assert {w.name: dict(w.env) for w in after.workloads} == {w.name: dict(w.env) for w in before.workloads}


@pytest.mark.ovn(backends=["sim"])  # The crash must happen between the last status check and the pod deletion.
def test_guarded_remove_keeps_quorum_if_old_pod_crashes_as_rollout_resumes(ovn: support.ClusterFactory) -> None:
    """Kubernetes deletes the NotReady pod first. The resumed run restores it before it restarts another member."""
    versions = Versions(kubernetes=(1, 27), kube_ovn="v1.12.28", ovs="3.1")
    executor = ovn(ClusterSpec(members=3, versions=versions), Tape(seed=None))
    node = support.target(executor, "leads-both")
    crash = FaultPlan((TimedFault(0, Fault(FaultKind.CRASH, (node,))),))
    outcome = scenario.swap_with_faults(executor, lambda view: guarded.remove(view, node), crash)
    assert [had_effect for _, _, had_effect in executor.fired()] == [True]
    support.assert_end(outcome)
    scenario.assert_quorum_never_lost(outcome)


@pytest.mark.further
def test_guarded_remove_of_dead_node_from_three_members_succeeds_with_accept_stall(
    ovn: support.ClusterFactory, ovn_record
) -> None:
    executor = support.cluster(ovn, 3)
    node = support.target(executor, "dead")
    options = guarded.PlanOptions(accept_stall=True)
    outcome = support.swap(executor, guarded.remove(executor.view(), node, options))
    ovn_record(stall=outcome.stall(), worst_margin=outcome.worst_margin)
    support.assert_end(outcome)
    assert outcome.worst_margin < 0, "restarting either of the two remaining members should lose quorum"


@pytest.mark.parametrize("role", ROLES)
def test_documented_remove_from_three_members_stalls_writes(ovn: support.ClusterFactory, ovn_record, role: str) -> None:
    """The documented procedure restarts both remaining members, so even a careful operator loses quorum twice."""
    # If a node is dead, the kube-ovn-controller pod needs the spare node to run on.
    executor = support.cluster(ovn, 3, spares=1)
    node = support.target(executor, role)
    outcome = support.swap(executor, documented.remove(executor.view(), node), pace=support.CAREFUL_PACE)
    ovn_record(stall=outcome.stall(), worst_margin=outcome.worst_margin)
    support.assert_end(outcome)
    assert outcome.result.kicks == 2
    assert outcome.worst_margin < 0, "restarting either of the two remaining members should lose quorum"
    assert outcome.stall() > ELECTION_TIMER, "writes should stall for longer than the election timer"


@pytest.mark.further
@pytest.mark.parametrize("role", support.ROLES)
def test_documented_remove_from_five_members_keeps_quorum(ovn: support.ClusterFactory, ovn_record, role: str) -> None:
    executor = support.cluster(ovn, 5, spares=1)
    node = support.target(executor, role)
    outcome = support.swap(executor, documented.remove(executor.view(), node), pace=support.CAREFUL_PACE)
    ovn_record(stall=outcome.stall(), worst_margin=outcome.worst_margin)
    support.assert_end(outcome)
    support.assert_quorum_never_lost(outcome)
