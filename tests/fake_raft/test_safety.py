"""Property test of Raft safety under crashes, power loss, partitions and delays, with fixed membership."""

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from fake_raft import OVS_3_1, OVS_3_5, OVS_NEWEST, Process, Profile
from fake_raft.disk import LeaderRecord
from tests.support.fake_raft.cluster import Cluster, SeededChoices, host

PROFILES = (OVS_3_1, OVS_3_5, OVS_NEWEST)


class CheckedCluster:
    """A cluster with random fault injection and checks of the Raft safety properties."""

    def __init__(self, profile: Profile, seed: int, size: int) -> None:
        self.cluster = Cluster(profile, SeededChoices(seed)).form(size)
        self.size = size
        self.rng = random.Random(seed)
        self.leaders: dict[int, str] = {}
        self.applied: dict[int, str] = {}
        self.down: list[int] = []
        self.written = 0
        for process in self.cluster.processes.values():
            process.on_applied.append(self.apply)

    def apply(self, process: Process, index: int, data: str) -> None:
        """Check state machine safety: all servers must apply the same command at an index."""
        assert self.applied.setdefault(index, data) == data

    def check_safety(self) -> None:
        """Check election safety (at most one leader per term) and log matching across all files."""
        for disk in self.cluster.disks.values():
            for record in disk.records:
                if isinstance(record, LeaderRecord):
                    assert self.leaders.setdefault(record.term, record.sid) == record.sid
        logs = [disk.log() for disk in self.cluster.disks.values()]
        for first in logs:
            for second in logs:
                same = [i for i in first if i in second and first[i].term == second[i].term]
                for index in range(min(first, default=0), max(same, default=-1) + 1):
                    if index in first and index in second:
                        assert first[index] == second[index]

    def apply_random_action(self) -> None:
        """Inject a fault, clear a fault or write a row, at random."""
        cluster, number = self.cluster, self.rng.randint(1, self.size)
        action = self.rng.randrange(8)
        if action <= 1:
            if number not in self.down:
                self.written += 1
                cluster.write(number, f"w{self.written}")
        elif action == 2 and number not in self.down:
            cluster.processes[number].kill()
            self.down.append(number)
        elif action == 3 and number not in self.down:
            cluster.network.host_down(host(number))
            self.down.append(number)
        elif action == 4:
            self.restart()
        elif action == 5:
            cluster.isolate(number)
        elif action == 6 and number not in self.down:
            (
                cluster.processes[number].unpause
                if cluster.processes[number].paused
                else cluster.processes[number].pause
            )()
        else:
            cluster.network.heal()

    def restart(self) -> None:
        if self.down:
            number = self.down.pop(self.rng.randrange(len(self.down)))
            self.cluster.network.host_up(host(number))
            self.cluster.start(number).on_applied.append(self.apply)

    def clear_faults(self) -> None:
        while self.down:
            self.restart()
        self.cluster.network.heal()
        for process in self.cluster.processes.values():
            process.unpause()


@pytest.mark.slow
@pytest.mark.parametrize("profile", PROFILES, ids=lambda p: p.name)
@settings(max_examples=15)
@given(seed=st.integers(0, 10**9), size=st.sampled_from((3, 4, 5)))
def test_random_faults_preserve_safety_with_fixed_membership(profile: Profile, seed: int, size: int) -> None:
    checked = CheckedCluster(profile, seed, size)
    cluster = checked.cluster
    for _ in range(40):
        checked.apply_random_action()
        cluster.run(checked.rng.choice((0.0, 0.001, 0.01, 0.3, 2.0)))
        checked.check_safety()
    checked.clear_faults()
    assert cluster.until(lambda: len(cluster.leaders()) == 1 and cluster.processes[cluster.leader()].connected, 90)
    assert cluster.write_and_wait(cluster.leader(), "last", 30)
    cluster.run(15)
    checked.check_safety()
    served = [set(cluster.rows(n) or ()) for n in range(1, size + 1)]
    assert all(set(cluster.acknowledged) <= rows for rows in served)
    assert len({cluster.rows(n) for n in range(1, size + 1)}) == 1
