"""Tests for the virtual clock and network: ordering, resets, partitions and delays (see fake_raft/README.md)."""

import pytest

from fake_raft import OVS_3_1, VirtualClock
from fake_raft.messages import AppendRequest, Message
from tests.support.fake_raft.cluster import SECOND, Cluster, SeededChoices, address, host, sid


def test_clock_runs_simultaneous_callbacks_in_scheduling_order() -> None:
    clock, seen = VirtualClock(), []
    clock.call_later(5, seen.append, "b")
    clock.call_later(1, seen.append, "a")
    clock.call_later(5, seen.append, "c")
    clock.call_later(5, seen.append, "never").cancel()
    clock.run_until(4)
    assert (seen, clock.now) == (["a"], 4)
    clock.run_until(10)
    assert (seen, clock.now, clock.step()) == (["a", "b", "c"], 10, False)


def test_clock_runs_until_condition_is_false_or_timeout_expires() -> None:
    clock, seen = VirtualClock(), []
    for at in (1, 2, 3):
        clock.call_later(at, seen.append, at)
    assert clock.run_while(lambda: len(seen) < 2)
    assert clock.now == 2
    assert not clock.run_while(lambda: len(seen) < 9, 100)
    assert clock.now == 102


def test_connection_preserves_message_order_under_random_delays() -> None:
    cluster = Cluster(OVS_3_1, SeededChoices(1)).form(3)
    for n in range(30):
        cluster.write(1, f"w{n}")
    cluster.run(2)
    assert cluster.status(2).log_end == cluster.status(1).log_end
    assert cluster.rows(2) == cluster.rows(1)


def test_peers_detect_killed_server_immediately() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    cluster.processes[3].kill()
    cluster.run(0.001)
    states = {(c.nickname, c.outgoing): c.connected for c in cluster.status(1).connections}
    assert states == {("2a2a", True): True, ("2a2a", False): True, ("3a3a", True): False}
    assert cluster.status(1).disconnections == 1


def test_peers_detect_host_failure_only_by_inactivity_probe() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    cluster.network.host_down(host(3))
    failed_at = cluster.clock.now
    cluster.run(1)
    assert all(c.connected for c in cluster.status(1).connections)
    assert cluster.until(lambda: not all(c.connected for c in cluster.status(1).connections), 10)
    assert 3.0 * SECOND < cluster.clock.now - failed_at < 4.1 * SECOND


def test_peers_reconnect_after_immediate_host_reboot() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    cluster.network.host_down(host(3))
    cluster.network.host_up(host(3))
    cluster.start(3)
    assert cluster.until(lambda: cluster.status(3).leader == "1a1a", 5)
    cluster.run(3)
    assert all(c.connected for n in (1, 3) for c in cluster.status(n).connections)
    assert (cluster.leader(), cluster.status(1).term) == (1, 1)


def test_repeated_short_partitions_do_not_close_connections() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    for _ in range(8):
        cluster.partition([2], [3])
        cluster.run(1)
        cluster.network.heal()
        cluster.run(1)
    assert [cluster.status(n).disconnections for n in (2, 3)] == [0, 0]


def test_short_partition_delays_messages_and_long_partition_closes_connection() -> None:
    cluster = Cluster(OVS_3_1, timer=5000).form(3)
    cluster.partition([1], [2, 3])
    results = cluster.write(1, "x")
    cluster.run(1)
    assert results == []
    cluster.network.heal()
    healed_at = cluster.clock.now
    assert cluster.until(lambda: results == [True], 5)
    assert cluster.clock.now - healed_at > 0.1 * SECOND, "delivery must wait for the next TCP retransmission"
    assert cluster.status(1).disconnections == 0
    cluster.partition([1], [2, 3])
    cluster.run(20)
    assert not any(c.connected for c in cluster.status(1).connections)


def test_one_way_partition_leaves_other_direction_open() -> None:
    cluster = Cluster(OVS_3_1, timer=5000).form(3)
    seen: list[str] = []

    def listen(source: str, target: str, message: Message) -> bool:
        if {source, target} == {address(1), address(2)} and not isinstance(message, AppendRequest):
            seen.append(source)
        return False

    cluster.network.drop = listen
    cluster.network.cut(host(2), host(1))
    cluster.run(3)
    assert cluster.status(2).leader == "1a1a"
    assert cluster.status(2).servers
    assert address(2) in seen
    last = {line.sid4: line.last_msg_ms for line in cluster.status(1).servers}
    assert last["2a2a"] is not None
    assert last["2a2a"] > 2500


def test_partition_can_affect_single_port() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    cluster.network.cut(host(1), host(2), 6644)
    cluster.network.cut(host(1), host(3), 6644)
    cluster.run(8)
    assert cluster.leader() == 1
    cluster.network.cut(host(1), host(2), 6643)
    cluster.network.cut(host(1), host(3), 6643)
    assert cluster.until(lambda: 1 not in cluster.leaders(), 8)


def test_paused_leader_is_replaced_and_resumes_as_follower() -> None:
    cluster = Cluster(OVS_3_1).form(3)
    cluster.processes[1].pause()
    assert cluster.until(lambda: any(n in cluster.leaders() for n in (2, 3)), 10)
    assert cluster.processes[1].is_leader, "a paused leader cannot learn that it was replaced"
    cluster.processes[1].unpause()
    cluster.run(4)
    assert cluster.role(1) == "follower"
    assert cluster.is_member(1)


@pytest.mark.parametrize(
    ("heartbeats", "closed", "arrives"), [(0, True, True), (1, True, True), (3, True, False), (3, False, True)]
)
def test_paused_server_loses_unread_messages_of_closed_connection(heartbeats: int, closed: bool, arrives: bool) -> None:
    """The reply to the first heartbeat triggers a TCP reset and the second reply fails, so reading stops there."""
    cluster = Cluster(OVS_3_1).form(3)
    cluster.run(2)
    end = cluster.status(3).log_end
    cluster.processes[3].pause()
    cluster.run(heartbeats / 3)
    cluster.write(1, "x")
    if closed:
        cluster.processes[1].kill()
        cluster.processes[2].kill()
    cluster.run(0.2)
    cluster.processes[3].unpause()
    cluster.run(0.1)
    assert (cluster.status(3).log_end > end) == arrives


@pytest.mark.parametrize(("written", "leader_left"), [(True, False), (False, False), (True, True)])
def test_paused_server_learns_of_its_removal_only_if_log_entry_is_queued_first(
    written: bool, leader_left: bool
) -> None:
    """The reply to an entry waits for fsync, so the server reads all queued messages before it sends anything.

    This was measured on 3.1.0. It also holds if the leader has left in the meantime, because the leader sends one
    inactivity probe to the paused server, not one per second.
    """
    cluster = Cluster(OVS_3_1).form(4)
    cluster.run(2)
    cluster.processes[3].pause()
    if written:
        cluster.write(1, "x")
    cluster.run(2)
    cluster.processes[1].kick(sid(3))
    cluster.run(2)
    if leader_left:
        cluster.processes[1].leave()
    cluster.run(6)
    cluster.processes[3].unpause()
    cluster.run(2)
    assert (cluster.processes[3].error == "unknown cluster") == written


def test_one_way_partition_also_stalls_other_direction_because_tcp_acks_are_lost() -> None:
    """The sender transmits new data only until its first retransmission, 200 ms after the first lost ACK."""
    cluster = Cluster(OVS_3_1).form(3)
    cluster.run(2)
    cluster.network.cut(host(3), host(1))
    cluster.run(1)
    last_heard_ms = next(server.last_msg_ms or 0 for server in cluster.status(3).servers if server.sid4 == sid(1)[:4])
    assert last_heard_ms > 600, "only the first of three heartbeats should arrive"
    assert cluster.until(lambda: cluster.role(3) == "candidate", 2)
    assert cluster.leader() == 1
    cluster.network.heal()
    assert cluster.until(lambda: cluster.is_member(3) and cluster.status(3).leader != "unknown", 8)


def test_reconnect_backs_off_1_2_4_and_8_seconds() -> None:
    cluster = Cluster(OVS_3_1).form(2)
    cluster.processes[2].kill()
    killed_at = cluster.clock.now
    cluster.run(16)
    cluster.start(2)
    cluster.processes[2].pause()  # A paused server accepts connections but does not open any.
    assert cluster.until(lambda: any(c.connected and c.outgoing for c in cluster.status(1).connections), 20)
    # The attempts are at 1, 3, 7, 15 and 23 s.
    assert abs((cluster.clock.now - killed_at) / SECOND - 23) < 0.1


def test_sending_to_process_killed_during_partition_resets_connection() -> None:
    """The dead process's FIN is delayed by retransmission backoff, but its kernel resets incoming data immediately."""
    cluster = Cluster(OVS_3_1).form(3)
    for other in (2, 3):
        cluster.network.cut(host(1), host(other))
        cluster.network.cut(host(other), host(1))
    cluster.processes[2].pause()
    cluster.processes[1].kill()
    cluster.run(60)
    cluster.network.heal()
    cluster.processes[2].unpause()
    outgoing = (
        ("1a1a", True),
        ("0000", True),
    )  # The outgoing connection of server 2, on which it sends its vote requests.
    assert cluster.until(
        lambda: not any(c.connected for c in cluster.status(2).connections if (c.nickname, c.outgoing) in outgoing), 5
    )
