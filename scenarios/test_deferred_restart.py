"""Property test: changes that defer the restart of ovs-ovn never leave a node without a member to connect to."""

from itertools import combinations

import pytest
from hypothesis import example, given, note
from hypothesis import strategies as st

from harness import ClusterSpec, ClusterView, Plan, Tape, run
from harness.cluster import Database, health
from harness.lab import Lab
from harness.procedures import guarded

pytestmark = pytest.mark.ovn(backends=["sim"])

DEFER = guarded.PlanOptions(defer_ovs_restart=True)
changes = st.tuples(st.sampled_from(["replace", "add", "remove"]), st.integers(0, 5), st.integers(0, 5))


def plan_change(view: ClusterView, verb: str, old_index: int, new_index: int) -> Plan:
    """Plan a change that keeps two to five members. The new node can be a former member."""
    members = [node.name for node in view.labelled()]
    spares = [node.name for node in view.nodes if node.name not in members]
    old, new = members[old_index % len(members)], spares[new_index % len(spares)]
    if verb == "add" and len(members) < 5:
        return guarded.add(view, new, DEFER)
    if verb == "remove" and len(members) > 2:
        return guarded.remove(view, old, DEFER)
    return guarded.replace(view, old, new, DEFER)


def assert_every_quorum_is_listed(view: ClusterView, *, is_finished: bool = False) -> None:
    """Enumerate the quorums and the failures, instead of relying on ovnswap's own rule."""
    members = set(health.member_hosts(view, Database.SB))
    survivors = [set(quorum) for quorum in combinations(members, len(members) // 2 + 1)]
    if is_finished:
        survivors += [members - {failed} for failed in members]
    pods = [pod for pod in view.pods_of("ovs") if pod.active]
    assert survivors
    assert {pod.node for pod in pods} == {node.name for node in view.nodes}
    for pod in pods:
        for running in survivors:
            assert running & set(pod.env["OVN_DB_IPS"].split(",")), f"{pod.node} lists none of {running}"


@given(members=st.integers(3, 5), sequence=st.tuples(changes, changes, changes), seed=st.integers(0, 2**32 - 1))
@example(members=3, sequence=(("replace", 0, 0), ("replace", 0, 1), ("replace", 0, 2)), seed=0)
@example(members=3, sequence=(("replace", 0, 0), ("remove", 0, 0), ("add", 0, 3)), seed=0)
def test_every_node_lists_running_member_after_any_single_failure(ovn: Lab, members, sequence, seed) -> None:
    with ovn.closing(ClusterSpec(members=members, spares=3), Tape(seed=seed)) as cluster:
        original_pods = {pod.name for pod in cluster.view().pods_of("ovs")}
        for number, change in enumerate(sequence, 1):
            plan = plan_change(cluster.view(), *change)
            note(f"{plan.verb}: {plan.old}, {plan.new}")
            run(cluster, plan, watch=lambda _progress: assert_every_quorum_is_listed(cluster.view()))
            assert_every_quorum_is_listed(cluster.view(), is_finished=True)
            if number == 1:
                assert {pod.name for pod in cluster.view().pods_of("ovs")} == original_pods
