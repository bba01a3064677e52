"""Check that ``skips_idle_writes`` skips only writes that could not reveal a problem."""

import pytest

from ci.pinned import V1_17_6
from harness.cluster import DATABASES, Database
from harness.cluster.client_history import History
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.tape import Tape

NB, SB = DATABASES
FIRST = "kube-ovn-control-plane"


def run_client(*faults: FaultKind, skips_idle_writes: bool, seed: int | None = None) -> History:
    """Return the client's history for 20 fault-free seconds, then 60 seconds with ``faults`` on the leader."""
    executor = SimulatedExecutor(ClusterSpec(members=3, versions=V1_17_6), Tape(seed=seed))
    executor.client().start(skips_idle_writes=skips_idle_writes)
    executor.sleep(20.0)
    for kind in faults:
        executor.inject(Fault(kind, (FIRST,)))
    executor.sleep(60.0)
    history = executor.client().stop()
    executor.close()
    return history


def test_write_skipping_omits_most_writes_without_increasing_measured_stall() -> None:
    full, sparse = run_client(skips_idle_writes=False), run_client(skips_idle_writes=True)
    assert len(full.acknowledged(NB)) > 70
    assert 5 < len(sparse.acknowledged(NB)) < 20
    assert len(sparse.acknowledged(NB)) + len(sparse.rests) >= len(full.acknowledged(NB)) - 1
    for database in DATABASES:
        assert sparse.longest_stall(database) <= full.longest_stall(database) + 0.5


@pytest.mark.parametrize("kind", [FaultKind.CRASH, FaultKind.PAUSE, FaultKind.NODE_DOWN, FaultKind.PARTITION])
def test_write_skipping_measures_same_stall_after_leader_loss(kind: FaultKind) -> None:
    """The tolerance covers the time since the last heartbeat, which varies by up to a third of the election timer."""
    full, sparse = run_client(kind, skips_idle_writes=False), run_client(kind, skips_idle_writes=True)
    assert full.longest_stall(NB) > 2.0
    assert sparse.longest_stall(NB) == pytest.approx(full.longest_stall(NB), abs=1.5)


@pytest.mark.parametrize("kind", [FaultKind.DISK_FULL, FaultKind.SLOW_DISK, FaultKind.FORGET, FaultKind.DELAY])
def test_client_skips_no_writes_during_disk_or_network_fault(kind: FaultKind) -> None:
    sparse = run_client(kind, skips_idle_writes=True)
    assert sparse.rests
    assert max(sparse.rests)[0] < sparse.started + 21.0


def test_client_skips_no_writes_if_simulator_timing_is_random() -> None:
    assert not run_client(skips_idle_writes=True, seed=7).rests


@pytest.mark.parametrize("kind", [FaultKind.DELAY, FaultKind.SLOW_DISK])
def test_write_skipping_reports_no_false_stall_after_slow_writes_end(kind: FaultKind) -> None:
    """The latency measured during the fault must not be applied to the writes that are skipped afterwards."""
    executor = SimulatedExecutor(ClusterSpec(members=3, versions=V1_17_6))
    executor.client().start(skips_idle_writes=True)
    executor.sleep(20.0)
    executor.inject(Fault(kind, executor.spec.node_names()[:3]))
    executor.sleep(20.0)
    for end in (FaultKind.HEAL, FaultKind.MEND):
        executor.inject(Fault(end, () if end is FaultKind.HEAL else executor.spec.node_names()[:3]))
    executor.sleep(10.0)
    over = executor.now()
    executor.sleep(60.0)
    history = executor.client().stop()
    assert history.longest_stall_starting_within(NB, history.stopped - (executor.now() - over), history.stopped) < 1.5
    assert len(history.rests) > 40
    executor.close()


def test_skipped_writes_end_stalls_in_both_databases() -> None:
    history = History(0.0, 10.0, (), (), ((3.0, 3.5), (7.0, 8.5)))
    assert (history.longest_stall(Database.NB), history.longest_stall(Database.SB)) == (4.0, 5.0)
    assert history.acknowledged(Database.NB) == ()
