"""Test that each fault has the same effect on every backend, and that the cluster recovers as expected."""

import pytest

from harness.cluster import Database, health
from harness.cluster.client_history import Client
from harness.cluster.faults import LINKS_LATE, STARTS_LATE, SYNCS_LATE, Fault, FaultKind, FaultPlan, TimedFault
from harness.executor import LabExecutor
from scenarios import support

pytestmark = support.NOT_IN_DEFAULT_KIND_RUN

TIMEOUT = support.HEALTHY_TIMEOUT

NOT_ON_KIND = pytest.mark.ovn(backends=["sim", "ovsdb"])
"""Marker for faults that a kind cluster cannot inject. Disk faults, link delays and false probe results require access
to the server process or to the simulator.
"""


@pytest.fixture
def three(ovn: support.ClusterFactory) -> LabExecutor:
    return support.cluster(ovn, 3)


def require_faults(executor: LabExecutor, *kinds: FaultKind) -> LabExecutor:
    """Return ``executor``, or skip the test if it cannot inject all of the given faults on this machine."""
    missing = [kind.value for kind in kinds if kind not in executor.faults]
    if missing:
        pytest.skip(f"{executor.name} cannot inject {', '.join(missing)} here -> run as root with strace installed")
    return executor


def test_partitioned_leader_steps_down_and_writes_continue(three: LabExecutor) -> None:
    executor = require_faults(three, FaultKind.PARTITION)
    client = executor.client()
    client.start()
    node = support.leader(executor, Database.NB)
    assert executor.inject(Fault(FaultKind.PARTITION, (node,)))
    assert not executor.inject(Fault(FaultKind.PARTITION, (node,)))

    def is_disconnected() -> bool:
        status = executor.status(Database.NB, node).status
        return status is not None and not status.has_leader and "disconnected" in status.status

    executor.wait(is_disconnected, TIMEOUT, "the isolated leader to step down")
    writes_before = len(client.history().acknowledged(Database.NB))
    executor.wait(lambda: support.leader(executor, Database.NB) != node, TIMEOUT, "a new leader")
    executor.wait(
        lambda: len(client.history().acknowledged(Database.NB)) > writes_before + 3, TIMEOUT, "writes to resume"
    )
    assert executor.inject(Fault(FaultKind.HEAL))
    support.wait_until_healthy(executor)
    acknowledged = set(client.stop().acknowledged(Database.NB))
    executor.wait(lambda: acknowledged <= (executor.rows(Database.NB, node) or set()), TIMEOUT, "the node to catch up")
    assert [(str(fault), changed) for _, fault, changed in executor.fired()] == [
        (f"partition {node}", True),
        (f"partition {node}", False),
        ("heal", True),
    ]


@pytest.mark.further
def test_partitioned_follower_does_not_stall_writes(three: LabExecutor) -> None:
    executor = require_faults(three, FaultKind.PARTITION)
    leader = support.leader(executor, Database.NB)
    node = next(node.name for node in executor.view().labelled() if node.name != leader)
    client = executor.client()
    client.start()
    executor.wait(lambda: len(client.history().acknowledged(Database.NB)) > 3, TIMEOUT, "the first writes")
    assert executor.inject(Fault(FaultKind.PARTITION, (node,)))
    executor.sleep(executor.timing.election)
    assert support.leader(executor, Database.NB) == leader
    assert client.stop().longest_stall(Database.NB) <= executor.timing.election
    assert executor.inject(Fault(FaultKind.HEAL))
    support.wait_until_healthy(executor)


def test_one_way_partition_of_leader_causes_election(three: LabExecutor) -> None:
    executor = require_faults(three, FaultKind.ONE_WAY)
    node = support.leader(executor, Database.SB)
    assert executor.inject(Fault(FaultKind.ONE_WAY, (node,)))
    executor.wait(lambda: support.leader(executor, Database.SB) != node, TIMEOUT, "a new leader")
    assert executor.inject(Fault(FaultKind.HEAL))
    assert not executor.inject(Fault(FaultKind.HEAL))
    support.wait_until_healthy(executor)


def node_is_ready(executor: LabExecutor, name: str) -> bool:
    node = executor.view().node(name)
    return node is not None and node.ready


def test_powered_off_node_becomes_not_ready_and_recovers_after_boot(three: LabExecutor) -> None:
    node = support.labelled_nodes(three)[1]
    assert three.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    assert not three.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    assert three.status(Database.NB, node).error
    three.wait(lambda: not node_is_ready(three, node), TIMEOUT, "the node to be NotReady")
    assert three.files(node).names is None
    assert not three.remove_directory(node).ok
    support.leader(three, Database.NB)
    assert three.inject(Fault(FaultKind.NODE_UP, (node,)))
    three.wait(lambda: node_is_ready(three, node), TIMEOUT, "the node to be Ready")
    support.wait_until_healthy(three)


def test_kubelet_restarts_crashed_servers(three: LabExecutor) -> None:
    node = support.labelled_nodes(three)[2]
    assert three.inject(Fault(FaultKind.CRASH, (node,)))
    assert not three.inject(Fault(FaultKind.CRASH, (node,)))
    support.wait_until_healthy(three)
    pod = three.view().central_pod(node)
    assert pod is not None
    assert pod.restarts == 1


def test_paused_servers_are_unresponsive_until_resumed(three: LabExecutor) -> None:
    node = support.labelled_nodes(three)[2]
    assert three.inject(Fault(FaultKind.PAUSE, (node,)))
    assert not three.inject(Fault(FaultKind.PAUSE, (node,)))
    assert three.status(Database.NB, node).status is None
    assert three.inject(Fault(FaultKind.RESUME, (node,)))
    support.wait_until_healthy(three)


@pytest.mark.further
def test_paused_follower_catches_up_after_partitioned_leader_crashes(three: LabExecutor) -> None:
    """The paused server's connection to the dead leader still appears open, until a write to it gets a TCP reset."""
    executor = require_faults(three, FaultKind.PARTITION)
    client = executor.client()
    client.start()
    leader = support.leader(executor, Database.NB)
    paused_node = next(node.name for node in executor.view().labelled() if node.name != leader)
    for kind, node in ((FaultKind.PARTITION, leader), (FaultKind.PAUSE, paused_node), (FaultKind.CRASH, leader)):
        assert executor.inject(Fault(kind, (node,)))
    executor.sleep(120.0)
    assert executor.inject(Fault(FaultKind.HEAL))
    assert executor.inject(Fault(FaultKind.RESUME, (paused_node,)))
    executor.wait(lambda: len(client.history().acknowledged(Database.NB)) > 3, TIMEOUT, "writes to resume")
    acknowledged = set(client.stop().acknowledged(Database.NB))
    executor.wait(
        lambda: acknowledged <= (executor.rows(Database.NB, paused_node) or set()), 40.0, "the node to catch up"
    )


def test_wiped_server_rejoins_with_new_id_and_leaves_stale_member(three: LabExecutor) -> None:
    node = support.labelled_nodes(three)[2]
    before = three.status(Database.NB, node).status
    assert before is not None
    assert three.inject(Fault(FaultKind.WIPE, (node,)))
    assert three.files(node).names == ()
    running = three.status(Database.NB, node).status
    assert running is not None, "the server should keep running with its deleted file"
    assert running.server_id == before.server_id
    assert three.inject(Fault(FaultKind.CRASH, (node,)))

    def has_stale_member() -> bool:
        return len(health.members(three.view(), Database.NB)) == 4

    three.wait(has_stale_member, TIMEOUT, "the wiped server to join with a new ID, in addition to its stale member")


@pytest.mark.further
def test_scheduled_faults_fire_as_time_advances(three: LabExecutor) -> None:
    node = support.labelled_nodes(three)[1]
    crash = Fault(FaultKind.CRASH, (node,))
    three.arm(FaultPlan((TimedFault(2.0, crash), TimedFault(2.1, crash))))
    three.sleep(1)
    assert three.fired() == ()
    three.wait(lambda: len(three.fired()) == 2, TIMEOUT, "both faults to fire")
    (first, _, changed), (_, _, changed_again) = three.fired()
    assert changed
    assert not changed_again
    assert first >= 2.0


# -- Network faults: one database, one pair of nodes, degraded links ---------------------------------------------------


@pytest.mark.parametrize(
    ("kind", "cut", "kept"),
    [(FaultKind.NB_CUT, Database.NB, Database.SB), (FaultKind.SB_CUT, Database.SB, Database.NB)],
    ids=["nb-only", "sb-only"],
)
def test_partition_of_one_database_does_not_affect_other_database(
    ovn: support.ClusterFactory, kind: FaultKind, cut: Database, kept: Database
) -> None:
    # The leader checker of later releases ends the container of a deposed leader, which stops both of its servers.
    executor = require_faults(support.cluster(ovn, 3, kube_ovn="v1.13.15"), kind)
    node, other = support.leader(executor, cut), support.leader(executor, kept)
    term = read_term(executor, kept, other)
    assert executor.inject(Fault(kind, (node,)))
    assert not executor.inject(Fault(kind, (node,)))
    executor.wait(lambda: support.leader(executor, cut) != node, TIMEOUT, "a new leader")
    assert (support.leader(executor, kept), read_term(executor, kept, other)) == (other, term)
    assert executor.inject(Fault(FaultKind.HEAL))
    support.wait_until_healthy(executor)


def test_partition_between_two_members_does_not_disconnect_third_member(three: LabExecutor) -> None:
    executor = require_faults(three, FaultKind.BRIDGE)
    leader = support.leader(executor, Database.NB)
    partitioned, connected = (name for name in support.labelled_nodes(executor) if name != leader)
    assert executor.inject(Fault(FaultKind.BRIDGE, (leader, partitioned)))
    assert not executor.inject(Fault(FaultKind.BRIDGE, (partitioned, leader)))

    def has_lost_leader() -> bool:
        status = executor.status(Database.NB, partitioned).status
        return status is not None and not status.has_leader

    executor.wait(has_lost_leader, TIMEOUT, "the partitioned follower to lose its leader")
    third = executor.status(Database.NB, connected).status
    assert third is not None
    assert third.has_leader, "the member that can reach both sides should still have a leader"
    assert executor.inject(Fault(FaultKind.HEAL))
    support.wait_until_healthy(executor)


@NOT_ON_KIND
def test_delay_on_leader_links_slows_writes(three: LabExecutor) -> None:
    executor = require_faults(three, FaultKind.DELAY)
    delay = Fault(FaultKind.DELAY, (support.leader(executor, Database.NB),))
    before = executor.count_fault_effects(delay)
    assert executor.inject(delay)
    assert not executor.inject(delay)
    client = start_writing(executor, 4)
    assert executor.count_fault_effects(delay) > before
    assert client.stop().longest_stall(Database.NB) >= 2 * LINKS_LATE
    assert executor.inject(Fault(FaultKind.HEAL))
    support.wait_until_healthy(executor)


@pytest.mark.parametrize("kind", support.mainly(FaultKind.LOSS, (FaultKind.LOSS, FaultKind.REORDER)))
def test_writes_commit_despite_packet_loss_or_reordering(three: LabExecutor, kind: FaultKind) -> None:
    executor = require_faults(three, kind)
    fault = Fault(kind, (support.leader(executor, Database.NB),))
    before = executor.count_fault_effects(fault)
    assert executor.inject(fault)
    client = start_writing(executor, 6)
    assert executor.count_fault_effects(fault) > before
    assert executor.inject(Fault(FaultKind.HEAL))
    assert not executor.inject(Fault(FaultKind.HEAL))
    support.wait_until_healthy(executor)
    await_replication(executor, client)


# -- Disk faults -------------------------------------------------------------------------------------------------------


def test_follower_catches_up_after_its_files_are_rolled_back(three: LabExecutor) -> None:
    node = find_follower(three)
    sid = read_server_id(three, node)
    assert not three.inject(Fault(FaultKind.STALE_DISK, (node,))), "the fault should have no effect without a copy"
    assert three.inject(Fault(FaultKind.KEEP_COPY, (node,)))
    client = start_writing(three, 3)
    assert three.inject(Fault(FaultKind.STALE_DISK, (node,)))
    support.wait_until_healthy(three)
    pod = three.view().central_pod(node)
    assert pod is not None
    assert pod.restarts == 1
    assert read_server_id(three, node) == sid
    await_replication(three, client)


@NOT_ON_KIND
def test_follower_recovers_after_its_disk_loses_acknowledged_writes(three: LabExecutor) -> None:
    node = find_follower(three)
    sid = read_server_id(three, node)
    fault = Fault(FaultKind.FORGET, (node,))
    assert three.inject(fault)
    assert not three.inject(fault)
    client = start_writing(three, 3)
    assert three.count_fault_effects(fault) == 0, "no write should be lost before the power fails"
    assert three.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    assert three.count_fault_effects(fault) > 0
    assert three.inject(Fault(FaultKind.NODE_UP, (node,)))
    assert three.inject(Fault(FaultKind.MEND, (node,)))
    support.wait_until_healthy(three)
    assert read_server_id(three, node) == sid
    await_replication(three, client)


@NOT_ON_KIND
def test_leader_with_full_disk_fails_and_is_replaced(three: LabExecutor) -> None:
    node = support.leader(three, Database.NB)
    full = Fault(FaultKind.DISK_FULL, (node,))
    assert three.inject(full)
    assert not three.inject(full)
    client = three.client()
    client.start()

    def has_failed() -> bool:
        report = three.status(Database.NB, node)
        return "unknown cluster" in report.error or (report.status is not None and report.status.status == "failed")

    three.wait(has_failed, TIMEOUT, "the leader to fail")
    assert three.count_fault_effects(full) > 0
    three.wait(lambda: support.leader(three, Database.NB) != node, TIMEOUT, "a new leader")
    assert three.inject(Fault(FaultKind.MEND, (node,)))
    support.wait_until_healthy(three)
    await_replication(three, client)


@NOT_ON_KIND
def test_follower_with_full_disk_does_not_count_towards_quorum(three: LabExecutor) -> None:
    """The follower reports itself as a healthy member and serves rows it has not stored, but acknowledges nothing."""
    leader = support.leader(three, Database.NB)
    node, third = (name for name in support.labelled_nodes(three) if name != leader)
    full = Fault(FaultKind.DISK_FULL, (node,))
    assert three.inject(full)
    client = start_writing(three, 3)
    assert three.count_fault_effects(full) > 0
    status = three.status(Database.NB, node).status
    assert status is not None
    assert (status.status, status.has_leader) == ("cluster member", True)
    assert three.inject(Fault(FaultKind.PAUSE, (third,)))
    three.sleep(1.0)  # Let in-flight writes complete.
    before = len(client.history().acknowledged(Database.NB))
    three.sleep(4.0)
    assert len(client.history().acknowledged(Database.NB)) <= before, "no write should commit without quorum"
    assert three.inject(Fault(FaultKind.RESUME, (third,)))
    assert three.inject(Fault(FaultKind.MEND, (node,)))
    assert not three.inject(Fault(FaultKind.MEND, (node,)))
    support.wait_until_healthy(three)
    await_replication(three, client)


@NOT_ON_KIND
def test_member_recovers_from_gap_in_its_log_file(three: LabExecutor) -> None:
    """A full disk leaves a gap in a follower's log file, so the start script re-creates the file after a restart."""
    node = find_follower(three)
    sid = read_server_id(three, node)
    assert three.file_damage(Database.NB, node) == ""
    assert three.inject(Fault(FaultKind.DISK_FULL, (node,)))
    client = start_writing(three, 3)
    assert three.inject(Fault(FaultKind.MEND, (node,)))
    writes_before = len(client.history().acknowledged(Database.NB))
    three.wait(
        lambda: len(client.history().acknowledged(Database.NB)) > writes_before + 3, TIMEOUT, "writes after the gap"
    )
    three.wait(lambda: "skips past" in str(three.file_damage(Database.NB, node)), TIMEOUT, "the gap in the file")
    assert three.inject(Fault(FaultKind.CRASH, (node,)))
    support.wait_until_healthy(three)
    assert read_server_id(three, node) == sid
    await_replication(three, client)


@NOT_ON_KIND
def test_slow_disks_on_both_followers_slow_writes(three: LabExecutor) -> None:
    executor = require_faults(three, FaultKind.SLOW_DISK)
    leader = support.leader(executor, Database.NB)
    followers = tuple(name for name in support.labelled_nodes(executor) if name != leader)
    slow = Fault(FaultKind.SLOW_DISK, followers)
    assert executor.inject(slow)
    assert not executor.inject(slow)
    client = start_writing(executor, 4)
    assert executor.count_fault_effects(slow) > 0
    assert client.stop().longest_stall(Database.NB) >= SYNCS_LATE
    assert executor.inject(Fault(FaultKind.MEND, followers))
    support.wait_until_healthy(executor)


# -- Kubelet and probe faults ------------------------------------------------------------------------------------------


def test_kubelet_restarts_gracefully_stopped_servers(three: LabExecutor) -> None:
    node = support.labelled_nodes(three)[2]
    assert three.inject(Fault(FaultKind.STOP, (node,)))
    assert not three.inject(Fault(FaultKind.STOP, (node,)))
    support.wait_until_healthy(three)
    pod = three.view().central_pod(node)
    assert pod is not None
    assert pod.restarts == 1


@NOT_ON_KIND
def test_slow_start_delays_pod_recovery(three: LabExecutor) -> None:
    node = support.labelled_nodes(three)[2]
    slow = Fault(FaultKind.SLOW_START, (node,))
    assert three.inject(slow)
    assert three.count_fault_effects(slow) == 0, "the fault should have no effect until a container starts"
    assert three.inject(Fault(FaultKind.CRASH, (node,)))
    crashed = three.now()
    three.wait(lambda: three.count_fault_effects(slow) > 0, TIMEOUT, "the kubelet to restart the container")
    three.wait(lambda: not health.all_problems(three.view()), TIMEOUT + STARTS_LATE, "the cluster to be healthy")
    assert three.now() - crashed >= STARTS_LATE
    assert three.inject(Fault(FaultKind.MEND, (node,)))
    assert not three.inject(Fault(FaultKind.MEND, (node,)))


def pod_is_ready(executor: LabExecutor, node: str) -> bool:
    pod = executor.view().central_pod(node)
    return pod is not None and pod.ready


@NOT_ON_KIND
def test_false_probe_failure_makes_healthy_pod_not_ready(three: LabExecutor) -> None:
    node = find_follower(three)
    fault = Fault(FaultKind.SAYS_UNREADY, (node,))
    assert three.inject(fault)
    three.wait(lambda: not pod_is_ready(three, node), TIMEOUT, "the pod to be NotReady")
    assert three.count_fault_effects(fault) > 0
    status = three.status(Database.NB, node).status
    assert status is not None
    assert status.has_leader, "the server should still be healthy"
    assert three.inject(Fault(FaultKind.MEND, (node,)))
    three.wait(lambda: pod_is_ready(three, node), TIMEOUT, "the pod to be Ready again")


@NOT_ON_KIND
def test_false_probe_success_keeps_unhealthy_pod_ready(three: LabExecutor) -> None:
    node, *others = support.labelled_nodes(three)
    fault = Fault(FaultKind.SAYS_READY, (node,))
    assert three.inject(fault)
    assert three.inject(Fault(FaultKind.PAUSE, tuple(others)))
    three.wait(
        lambda: three.count_fault_effects(fault) >= 3,
        TIMEOUT,
        "three false probe results, which is the failure threshold",
    )
    assert pod_is_ready(three, node), "the pod should stay Ready although its servers have no leader"
    assert three.inject(Fault(FaultKind.RESUME, tuple(others)))
    assert three.inject(Fault(FaultKind.MEND, (node,)))
    support.wait_until_healthy(three)


# -- Helpers -----------------------------------------------------------------------------------------------------------


def start_writing(executor: LabExecutor, rows: int) -> Client:
    """Start a client and return it, still running, once nb has acknowledged at least ``rows`` writes."""
    client = executor.client()
    client.start()
    executor.wait(lambda: len(client.history().acknowledged(Database.NB)) >= rows, TIMEOUT, "the first writes")
    return client


def await_replication(executor: LabExecutor, client: Client) -> None:
    """Stop the client, and wait until every member has all the writes that nb acknowledged."""
    acknowledged = set(client.stop().acknowledged(Database.NB))
    assert acknowledged
    for node in support.labelled_nodes(executor):
        executor.wait(
            lambda node=node: acknowledged <= (executor.rows(Database.NB, node) or set()),  # type: ignore[misc]
            TIMEOUT,
            f"every row on {node}",
        )


def find_follower(executor: LabExecutor) -> str:
    leader = support.leader(executor, Database.NB)
    return next(name for name in support.labelled_nodes(executor) if name != leader)


def read_server_id(executor: LabExecutor, node: str) -> str:
    status = executor.status(Database.NB, node).status
    return status.server_id if status is not None else ""


def read_term(executor: LabExecutor, database: Database, node: str) -> int:
    status = executor.status(database, node).status
    return status.term if status is not None else -1
