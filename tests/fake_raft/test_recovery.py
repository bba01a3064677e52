"""Tests for crashes, power loss and the known ways to lose acknowledged writes (see fake_raft/README.md)."""

import pytest

from fake_raft import OVS_3_1, OVS_3_5, OVS_NEWEST, Profile, StartRefused
from fake_raft.messages import AppendRequest
from tests.support.fake_raft.cluster import Cluster, SeededChoices, address, host, sid

PROFILES = (OVS_3_1, OVS_3_5, OVS_NEWEST)
each_release = pytest.mark.parametrize("profile", PROFILES, ids=lambda p: p.name)
DATABASE = "OVN_Northbound"


@each_release
def test_killed_server_restores_term_log_and_rows(profile: Profile) -> None:
    cluster = Cluster(profile).form(3)
    assert cluster.write_and_wait(1, "x")
    cluster.processes[1].kill()
    assert cluster.until(lambda: bool(cluster.leaders()), 5)
    cluster.run(1)
    before = cluster.status(2)
    cluster.processes[2].kill()
    cluster.start(2)
    after = cluster.status(2)
    assert (after.role, after.leader, after.term, after.log_end) == ("follower", "unknown", before.term, before.log_end)
    assert cluster.rows(2) == ("base", "x")


def test_unsynced_write_survives_kill_but_not_power_loss() -> None:
    for is_power_loss in (True, False):
        cluster = Cluster(OVS_3_1)
        cluster.create(1)
        cluster.run(1)
        cluster.write(1, "x")
        if is_power_loss:
            cluster.network.host_down(host(1))
            cluster.network.host_up(host(1))
        else:
            cluster.processes[1].kill()
        assert not cluster.processes[1].alive
        cluster.start(1)
        cluster.run(1)
        assert ("x" in (cluster.rows(1) or ())) is not is_power_loss


def test_disk_that_ignores_fsync_loses_acknowledged_write_on_power_loss() -> None:
    cluster = Cluster(OVS_3_1)
    cluster.create(1)
    cluster.run(1)
    cluster.disks[1].set_forgetful()
    assert cluster.write_and_wait(1, "x")
    cluster.network.host_down(host(1))
    cluster.network.host_up(host(1))
    cluster.start(1)
    cluster.run(1)
    assert cluster.rows(1) == ("base",)


def test_start_refuses_file_truncated_below_commit_index() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    for n in range(3):
        assert cluster.write_and_wait(1, f"w{n}")
    cluster.run(1)
    disk = cluster.disks[1]
    cluster.processes[1].kill()
    entries = [record for record in disk.records if type(record).__name__ == "EntryRecord"]
    disk.records.append(entries[0])
    with pytest.raises(
        StartRefused, match=r"attempts to truncate log from 8 to 2 entries, but commit index is already"
    ):
        cluster.start(1)


def start_overlapping_change(profile: Profile, seed: int) -> Cluster:
    """Set up case O1 (see fake_raft/README.md): s1 is partitioned from s2 to s4 while its addition of s5 is
    uncommitted.
    """
    cluster = Cluster(profile, SeededChoices(seed, ("election jitter",)), timer=2000).form(4)
    cluster.run(2)
    cluster.partition([1, 5], [2, 3, 4])
    cluster.join(5, 1)
    assert cluster.until(lambda: cluster.status(1).uncommitted == 1, 3)
    cluster.network.drop = lambda source, target, message: (
        isinstance(message, AppendRequest)
        and {source, target} <= {address(2), address(3), address(4)}
        and address(4) == target
    )
    return cluster


@each_release
def test_overlapping_membership_changes_let_two_leaders_commit_and_lose_writes(profile: Profile) -> None:
    """Every release lets a new leader change the configuration before committing in its own term, which is unsafe."""
    reached = 0
    for seed in range(40):
        cluster = start_overlapping_change(profile, seed)
        if not cluster.until(lambda c=cluster: any(n in c.leaders() for n in (2, 3)), 8):  # type: ignore[misc]
            continue
        side = next(n for n in cluster.leaders() if n in (2, 3))
        if cluster.processes[side].kick(sid(1)).text != "started removal":
            continue
        if not cluster.write_and_wait(side, "ACKED_BY_2", 3):
            continue
        cluster.network.heal()
        cluster.network.drop = None
        cluster.partition([2, 3], [1, 4, 5])
        if not cluster.until(lambda c=cluster: any(n in c.leaders() for n in (1, 4, 5)), 30):  # type: ignore[misc]
            continue
        other = next(n for n in cluster.leaders() if n in (1, 4, 5))
        if not cluster.write_and_wait(other, "ACKED_BY_1", 8) or not cluster.write_and_wait(side, "ACKED_BY_2_B", 8):
            continue
        assert len(cluster.leaders()) == 2
        reached += 1
        cluster.network.heal()
        cluster.run(40)
        logs = [
            {entry.data for entry in cluster.disks[n].log().values()}
            for n in cluster.processes
            if cluster.processes[n].is_leader
        ]
        crash_messages = [process.death for process in cluster.processes.values() if process.death]
        for log in logs:
            assert not {"ACKED_BY_1", "ACKED_BY_2", "ACKED_BY_2_B"} <= log
        assert all("commit_index < raft->log_end" in (death or "") for death in crash_messages)
        if reached == 3:
            return
    pytest.fail(f"only {reached} of 40 schedules produced two committing leaders")


def test_server_aborts_and_cannot_restart_after_committed_entries_are_truncated() -> None:
    """The side with the lower term is overwritten, although it has committed more entries."""
    for seed in range(40):
        cluster = start_overlapping_change(OVS_3_1, seed)
        if not cluster.until(lambda c=cluster: 2 in c.leaders(), 8):  # type: ignore[misc]
            continue
        cluster.processes[2].kick(sid(1))
        if not all(cluster.write_and_wait(2, f"w{n}", 3) for n in range(9)):
            continue
        cluster.network.heal()
        cluster.network.drop = None
        cluster.partition([2, 3], [1, 4, 5])
        cluster.run(8)
        cluster.network.heal()
        cluster.run(10)
        dead = [number for number in (2, 3) if cluster.processes[number].death]
        if not dead:
            continue
        assert (
            cluster.processes[dead[0]].death
            == "assertion raft->commit_index < raft->log_end failed in raft_peek_next_entry()"
        )
        assert not cluster.processes[dead[0]].alive
        with pytest.raises(
            StartRefused, match=r"attempts to truncate log from \d+ to \d+ entries, but commit index is"
        ):
            cluster.start(dead[0])
        return
    pytest.fail("no schedule made a server abort")
