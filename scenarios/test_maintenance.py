"""Rolling maintenance: reboot or replace all members, one after another.

A Ready Node says nothing about its Raft servers. A loop that waits only for the Node takes the next member down while
the previous one is still starting or catching up. The same loop is safe if it also waits for ``ovnswap check stop``.
"""

from dataclasses import dataclass

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness import ClusterSpec, Fault, FaultKind, Tape, scenario
from harness.cluster import DATABASES, health
from harness.cluster.faults import FaultPlan, TimedFault
from harness.executor import LabExecutor
from harness.lab import Lab
from harness.procedures import guarded
from harness.scenario import session

pytestmark = pytest.mark.ovn(backends=["sim"])

TIMEOUT = 900.0
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
MAX_STALL = 18.0
"""The longest write stall that leader elections alone can explain, in seconds."""


@dataclass(frozen=True)
class Reboots:
    """The conditions of a rolling reboot. The member at index ``late`` is delayed by ``problem`` after its reboot."""

    downtime: int
    problem: FaultKind | None
    late: int
    seed: int


def reboots(problems: list[FaultKind | None]) -> st.SearchStrategy[Reboots]:
    return st.builds(Reboots, st.integers(70, 150), st.sampled_from(problems), st.integers(0, 1), st.integers(0, 2**32))


PROBLEMS = [
    FaultKind.SLOW_START,  # The container starts two minutes late, as after an image pull.
    FaultKind.NB_CUT,  # The nb server runs, but it lags because its Raft connections fail for two minutes.
]


def reboot_all(cluster: LabExecutor, conditions: Reboots, *, uses_check: bool) -> float:
    """Reboot every member while a client writes, and return the longest write stall in seconds."""
    client = cluster.client()
    client.start(skips_idle_writes=True)
    for index, name in enumerate(scenario.labelled_nodes(cluster)):
        if uses_check:
            cluster.wait(lambda name=name: scenario.may_stop(cluster, name), TIMEOUT, f"{name} to be allowed to stop")
        assert cluster.inject(Fault(FaultKind.NODE_DOWN, (name,)))
        cluster.sleep(conditions.downtime)
        if conditions.problem is not None and index == conditions.late:
            cluster.inject(Fault(conditions.problem, (name,)))
            cluster.arm(FaultPlan((TimedFault(120, Fault(FaultKind.HEAL)),)))
        assert cluster.inject(Fault(FaultKind.NODE_UP, (name,)))
        cluster.wait(lambda name=name: cluster.view().node(name).ready, TIMEOUT, f"{name} to be Ready")
    session.wait_until_healthy(cluster)
    history = client.stop()
    for name in scenario.labelled_nodes(cluster):
        assert set(history.acknowledged(DATABASES[0])[:-1]) <= cluster.rows(DATABASES[0], name)
    return history.longest_stall(DATABASES[0])


@given(conditions=reboots(PROBLEMS))
def test_rolling_reboot_loses_quorum_if_it_waits_only_for_node(ovn: Lab, conditions: Reboots) -> None:
    with ovn.closing(ClusterSpec(members=3), Tape(seed=conditions.seed)) as cluster:
        assert reboot_all(cluster, conditions, uses_check=False) > 2 * MAX_STALL


@given(conditions=reboots([None, *PROBLEMS]))
def test_rolling_reboot_keeps_quorum_if_it_waits_for_check_stop(ovn: Lab, conditions: Reboots) -> None:
    with ovn.closing(ClusterSpec(members=3), Tape(seed=conditions.seed)) as cluster:
        assert reboot_all(cluster, conditions, uses_check=True) <= MAX_STALL


def test_all_members_can_be_replaced_in_turn(ovn: scenario.ClusterFactory) -> None:
    cluster = scenario.cluster(ovn, 3, spares=3)
    names = [node.name for node in cluster.view().nodes]
    for old, new in zip(names[:3], names[3:], strict=True):
        outcome = scenario.swap(cluster, guarded.replace(cluster.view(), old, new))
        scenario.assert_end(outcome)
        scenario.assert_quorum_never_lost(outcome)
        assert scenario.may_stop(cluster, old), "the old node no longer has a member"
        cluster.inject(Fault(FaultKind.NODE_DOWN, (old,)))
        cluster.delete_node(old)
        cluster.sleep(120)
    view = cluster.view()
    assert sorted(map(view.name_at, health.all_member_hosts(view))) == sorted(names[3:])


def test_rotation_works_if_new_nodes_arrive_with_control_plane_label(ovn: scenario.ClusterFactory) -> None:
    """The platform would restore this label on the old node, so the plans add first and then delete the old Node."""
    cluster = scenario.cluster(ovn, 3, spares=3, label=(CONTROL_PLANE, ""))
    names = [node.name for node in cluster.view().nodes]
    for old, new in zip(names[:3], names[3:], strict=True):
        cluster.label_node(new, CONTROL_PLANE, "")
        assert not scenario.may_stop(cluster, old), "its pod could be scheduled on the new node"
        (refusal,) = guarded.replace(cluster.view(), old, new).refusals
        assert refusal.id == "platform-label"
        assert f"plan add {new}, then ovnswap plan remove {old} --from-kubernetes" in refusal.todo
        for create_plan in (
            lambda view, new=new: guarded.add(view, new),
            lambda view, old=old: guarded.retire(view, old, guarded.PlanOptions()),
        ):
            outcome = scenario.swap(cluster, create_plan(cluster.view()))
            scenario.assert_end(outcome)
            scenario.assert_quorum_never_lost(outcome)
    view = cluster.view()
    assert sorted(map(view.name_at, health.all_member_hosts(view))) == sorted(names[3:])
