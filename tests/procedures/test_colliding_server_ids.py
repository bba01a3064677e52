"""Tests for a repair in which the stale server's ID starts with the same four digits as a healthy member's."""

from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import Database
from harness.cluster.spec import ClusterSpec, ServerId
from harness.procedures.repair import repair
from harness.procedures.rules.queries import find_stale_entries
from harness.procedures.rules.repair_healthy import check_removal_keeps_quorum
from harness.procedures.steps import RemoveStale
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.runner import Runner
from tests.support.stub_executor import StubExecutor
from tests.support.views import B, C, D, E, healthy

NB = Database.NB


def share_prefix(cluster, node, other):
    """Give the nb server on ``node`` the first four digits of the one on ``other``, and return it."""
    servers = {server.node: server for server in cluster.raft[NB].servers}
    servers[node].sid = servers[other].sid[:4] + "ffff" + servers[node].sid[8:]
    return servers[node]


@pytest.mark.parametrize("is_file_readable", [True, False])
def test_remove_stale_keeps_healthy_member_with_same_prefix(is_file_readable):
    cluster = healthy(3).crash(C)
    kept = cluster.raft[NB].servers[:2]
    share_prefix(cluster, C, B)
    executor = StubExecutor(cluster)
    if not is_file_readable:
        executor.configuration = lambda *_: {}
    RemoveStale(NB, C, cluster.address(C)).act(executor, cluster.view())
    assert cluster.raft[NB].servers == kept


@pytest.mark.parametrize("is_shared", [True, False])
def test_printed_kick_uses_address_only_if_prefix_is_shared(is_shared):
    cluster = healthy(3).crash(C)
    stale = share_prefix(cluster, C, B if is_shared else C)
    kick, _ = RemoveStale(NB, C, cluster.address(C)).commands(cluster.view())
    assert kick.split()[-1].strip("'") == (stale.address if is_shared else stale.sid4)


def test_printed_kick_uses_full_id_if_damaged_server_responds():
    cluster = healthy(3).tell(NB, C, storage="ovsdb error: inconsistent data")
    damaged = share_prefix(cluster, C, B)
    kick, _ = RemoveStale(NB, C, cluster.address(C)).commands(cluster.view())
    assert kick.split()[-1] == damaged.sid


@pytest.mark.parametrize(("down", "colliding", "is_safe"), [((D, E), E, True), ((C, D, E), D, False)])
def test_quorum_check_counts_servers_with_same_prefix_separately(down, colliding, is_safe):
    cluster = healthy(5)
    share_prefix(cluster, colliding, B)
    for server in cluster.raft[NB].servers:
        server.running = server.node not in down
    view = cluster.view()
    problem = check_removal_keeps_quorum(view, NB, find_stale_entries(view, NB, cluster.address(E)))
    assert (problem is None) == is_safe


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["wipe", "nb-damaged"])
def test_repair_replaces_only_broken_server_if_prefix_is_shared(fault):
    ids = tuple(ServerId(NB, healthy(3).address(node), prefix) for node, prefix in ((B, "abcd1"), (C, "abcd2")))
    with closing(executors.create("sim", ClusterSpec(members=3, ids=ids, versions=V1_17_6))) as lab:
        assert lab.status(NB, C).status.server_id.startswith("abcd2")
        inject_initial_faults(lab, ClusterSpec(members=3, begin=((fault, C),), versions=V1_17_6))
        Runner(lab, repair(lab.view(), C)).run()
        members = [sid[:5] for sid in lab.configuration(NB, B)]
    assert (len(members), "abcd1" in members, "abcd2" in members) == (3, True, False)
