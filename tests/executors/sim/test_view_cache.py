"""Check that the simulator's cached cluster view always equals an uncached one."""

from dataclasses import fields

import pytest

from ci.pinned import V1_17_6
from ci.searches.state import SearchCase
from fake_raft import status
from harness.cluster import DATABASES, ClusterView, MemberStatus, PeerConnection, PendingServer, ServerEntry
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import guarded
from harness.runner import Runner
from harness.tape import Tape

FAULTS = (FaultKind.CRASH, FaultKind.PARTITION, FaultKind.ONE_WAY, FaultKind.PAUSE, FaultKind.NODE_DOWN)
RECOVERIES = (FaultKind.HEAL, FaultKind.RESUME, FaultKind.NODE_UP)


def uncached_view(executor: SimulatedExecutor) -> ClusterView:
    """Clear the caches and return a newly built view."""
    executor._cached_objects = None
    executor._parse_cache.clear()
    return super(SimulatedExecutor, executor).view()


def test_model_status_fields_match_view_fields_in_order() -> None:
    field_names = {"name": "database", "cid": "cluster_id", "sid": "server_id"}
    view_fields = [field.name for field in fields(MemberStatus)]
    assert [field_names.get(name, name) for name in status.ServerStatus._fields] == view_fields[
        : len(status.ServerStatus._fields)
    ]
    assert status.PendingLine._fields == PendingServer._fields
    assert status.ConnectionItem._fields == PeerConnection._fields
    assert status.ServerLine._fields == ServerEntry._fields


@pytest.mark.slow
@pytest.mark.search("view-cache", sample=6, new=6)
def test_cached_view_is_current_after_random_faults(search: SearchCase) -> None:
    """Every difference fails the test, because a stale view can falsify any verdict of the simulator."""
    executor = SimulatedExecutor(ClusterSpec(members=3, versions=V1_17_6), Tape(seed=search.seed))
    rng = search.rng
    names = executor.spec.node_names()
    for step in range(60):
        executor.view()
        if step % 6 == 3:
            executor.inject(Fault(rng.choice(FAULTS), (rng.choice(names),)))
        if step % 6 == 5:
            for kind in RECOVERIES:
                executor.inject(Fault(kind, () if kind is FaultKind.HEAL else tuple(names)))
        if step % 17 == 8:
            executor.move_leadership(rng.choice(DATABASES), rng.choice(names))
        assert executor.view() == uncached_view(executor)
        executor.sleep(rng.choice((0.001, 0.3, 2.0, 2.0, 7.0)))
        assert executor.view() == uncached_view(executor)
    executor.close()


def test_cached_view_is_current_at_every_poll_of_replace_procedure() -> None:

    class Suspicious(SimulatedExecutor):
        looks = 0

        def view(self) -> ClusterView:
            view = super().view()
            self.looks += 1
            assert view == uncached_view(self)
            return view

    executor = Suspicious(ClusterSpec(members=3, spares=True, versions=V1_17_6))
    view = executor.view()
    plan = guarded.replace(view, view.labelled()[-1].name, view.nodes[-1].name)
    Runner(executor, plan).run()
    assert executor.looks > 150
    executor.close()
