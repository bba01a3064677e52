"""Tests for the checks that a step makes immediately before it kicks a member or replaces a database file."""

from contextlib import nullcontext
from dataclasses import replace

import pytest

from harness.cluster import Database, DatabaseCopy, NodeFiles, PendingServer
from harness.errors import Inconclusive, StepFailed, WaitTimeout
from harness.executor import Reply
from harness.procedures import steps
from harness.procedures.steps.manual import KickSilent, Leave
from tests.support.stub_executor import StubExecutor
from tests.support.views import CLUSTER_IDS, DIRECTORY, A, B, C, healthy

NB, SB = Database.NB, Database.SB
HOSTS = {node.name: node.address for node in healthy(3).nodes}


class FileExecutor(StubExecutor):
    """A stub that also renames files. ``copies`` holds the Raft metadata of each node's files."""

    def __init__(self, cluster, copies=None):
        super().__init__(cluster)
        self.copies = copies or {}

    def files(self, node):
        return replace(super().files(node), copies=self.copies.get(node, ()))

    def set_aside(self, node, names):
        self.disks[node] = [name for name in self.disks[node] if name not in names]
        return Reply(0, "")


def list_members(cluster):
    return [server.node for server in cluster.raft[NB].servers]


def ignore_transfers(executor):
    executor.move_leadership = lambda *_: Reply(0, "")


# -- Kicks --


@pytest.mark.parametrize("does_member_fail", [False, True])
def test_remove_checks_health_again_after_sb_leadership_transfer(does_member_fail):
    cluster = healthy(3).lead(SB, C)
    executor = StubExecutor(cluster)
    if does_member_fail:
        executor.after = lambda _: cluster.crash(B)
    with pytest.raises(WaitTimeout) if does_member_fail else nullcontext():
        steps.Remove(NB, HOSTS[C]).act(executor, cluster.view())
    assert cluster.raft[SB].leader == A
    assert (C in list_members(cluster)) == does_member_fail


def test_remove_does_not_repeat_kick_whose_response_was_lost():
    def lose_response(_mutation):
        raise Inconclusive("connection reset")

    cluster, step = healthy(3), steps.Remove(NB, HOSTS[C])
    executor = StubExecutor(cluster)
    executor.after = lose_response
    for _ in range(2):
        assert step.act(executor, cluster.view()).ok
    assert (list_members(cluster), len(executor.mutations)) == ([A, B], 1)
    assert "<ID>" in step.commands(cluster.view())[0]


@pytest.mark.parametrize(("listed", "leader"), [((A, B), A), ((B, C), B)])
def test_remove_moves_nb_leadership_only_if_remaining_pod_does_not_list_leader(listed, leader):
    cluster = healthy(3).half_removed(C).lead(SB, B)
    cluster.rollout_halfway(tuple(HOSTS[node] for node in listed), updated=(B,))
    steps.Remove(NB, HOSTS[C]).finish(StubExecutor(cluster), cluster.view())
    assert cluster.raft[NB].leader == leader


@pytest.mark.parametrize(
    ("build_current", "is_kicked"),
    [
        pytest.param(lambda: healthy(3).crash(C), True, id="unchanged"),
        pytest.param(lambda: healthy(3), False, id="server recovered"),
        pytest.param(lambda: healthy(3).crash(C).leaderless(NB), False, id="no leader"),
        pytest.param(lambda: healthy(3).crash(C).tell(NB, B, leader="unknown"), False, id="member partitioned"),
        pytest.param(lambda: healthy(3).crash(C).change_pending(NB, B), False, id="other removal"),
    ],
)
def test_remove_stale_decides_on_current_state(build_current, is_kicked):
    executor = StubExecutor(build_current(), still=True)
    steps.RemoveStale(NB, C, HOSTS[C]).act(executor, healthy(3).crash(C).view())
    assert [mutation[0] for mutation in executor.mutations] == (["kick"] if is_kicked else [])


@pytest.mark.parametrize(("host", "is_blocked"), [(HOSTS[C], False), ("172.18.0.9", True)])
def test_remove_stale_waits_only_for_additions_on_other_hosts(host, is_blocked):
    cluster = healthy(3).crash(C)
    cluster.raft[NB].adding = (PendingServer("aaaa", "aaaa", f"tcp:[{host}]:6643", "adding: catchup"),)
    assert (steps.RemoveStale(NB, C, HOSTS[C]).blocked(cluster.view()) is not None) == is_blocked


@pytest.mark.parametrize("can_transfer", [True, False])
def test_remove_stale_kicks_damaged_leader_only_after_transfer(can_transfer):
    cluster = healthy(3).tell(NB, A, storage="ovsdb error: inconsistent data")
    executor = StubExecutor(cluster)
    if not can_transfer:
        ignore_transfers(executor)
    with nullcontext() if can_transfer else pytest.raises(StepFailed, match=A):
        steps.RemoveStale(NB, A, HOSTS[A]).act(executor, cluster.view())
    assert list_members(cluster) == ([B, C] if can_transfer else [A, B, C])


def test_remove_stale_fails_if_leader_rejects_kick():
    executor = StubExecutor(healthy(3).crash(C))
    executor.kick = lambda *_: Reply(2, "not leader")
    with pytest.raises(StepFailed, match="not leader"):
        steps.RemoveStale(NB, C, HOSTS[C]).act(executor, executor.view())


@pytest.mark.parametrize(
    ("cluster", "is_done"),
    [
        pytest.param(healthy(3).half_removed(C), True, id="committed"),
        pytest.param(healthy(3).half_removed(C).uncommitted(NB, 1), False, id="uncommitted"),
        pytest.param(healthy(3).half_removed(C).leaderless(NB), False, id="no leader"),
        pytest.param(healthy(3).half_removed(A).half_removed(B), False, id="node runs alone"),
    ],
)
def test_remove_stale_is_done_only_if_main_cluster_has_committed_removal(cluster, is_done):
    assert (steps.RemoveStale(NB, C, HOSTS[C]).pending(cluster.view()) is None) == is_done


@pytest.mark.parametrize("is_running", [True, False])
def test_leave_requires_running_server(is_running):
    cluster = healthy(3) if is_running else healthy(3).crash(C)
    with nullcontext() if is_running else pytest.raises(StepFailed, match="cluster/kick"):
        Leave(NB, C, HOSTS[C]).act(StubExecutor(cluster), cluster.view())
    assert list_members(cluster) == ([A, B] if is_running else [A, B, C])


@pytest.mark.parametrize(("has_leader", "members"), [(True, [A, B]), (False, [A, B, C])])
def test_kick_silent_removes_unresponsive_member_only_through_leader(has_leader, members):
    cluster = healthy(3) if has_leader else healthy(3).leaderless(NB)
    *others, last = cluster.report(NB, A).status.servers
    cluster.tell(NB, A, servers=(*others, last._replace(last_msg_ms=60_000)))
    assert KickSilent(NB).act(StubExecutor(cluster, still=True), cluster.view()).ok
    assert list_members(cluster) == members


# -- Files --


@pytest.mark.parametrize("step", [steps.SetAside(NB, C, HOSTS[C], DIRECTORY), steps.ClearFiles(C, HOSTS[C], DIRECTORY)])
@pytest.mark.parametrize(("commit", "log_end", "is_kept"), [(499, 500, False), (500, 500, True), (500, 501, False)])
def test_file_is_kept_if_it_is_ahead_of_current_leader(step, commit, log_end, is_kept):
    cluster = healthy(3).half_removed(C)
    copy = DatabaseCopy(NB, NB.file, CLUSTER_IDS[NB], "d64b", 7, commit, commit, (("d64b", HOSTS[C]),))
    executor, view = FileExecutor(cluster, {C: (copy,)}), cluster.view()
    cluster.raft[NB].log_end = log_end
    with pytest.raises(StepFailed, match=C) if is_kept else nullcontext():
        step.act(executor, view)
    assert (NB.file in executor.disks[C]) == is_kept


@pytest.mark.parametrize("can_transfer", [True, False])
def test_first_node_keeps_its_file_until_node_ips_lists_leader(can_transfer):
    cluster = healthy(3).half_removed(A).lead(NB, C).set_env("ovn-central", "NODE_IPS", f"{HOSTS[A]},{HOSTS[B]}")
    executor = FileExecutor(cluster)
    if not can_transfer:
        ignore_transfers(executor)
    with nullcontext() if can_transfer else pytest.raises(StepFailed, match="NODE_IPS"):
        steps.SetAside(NB, A, HOSTS[A], DIRECTORY).act(executor, cluster.view())
    assert (cluster.raft[NB].leader, NB.file in executor.disks[A]) == ((B, False) if can_transfer else (C, True))


@pytest.mark.parametrize("is_being_added", [True, False])
def test_set_aside_skips_joining_server_only_if_leader_is_adding_it(is_being_added):
    cluster = healthy(3).tell(NB, C, status="joining cluster")
    *members, joining = cluster.report(NB, A).status.servers
    pending = PendingServer(joining.sid4, joining.sid4, joining.address, "adding: catchup")
    cluster.tell(NB, A, servers=tuple(members), adding=(pending,) if is_being_added else ())
    assert steps.SetAside(NB, C, HOSTS[C], DIRECTORY).satisfied(cluster.view()) == is_being_added


@pytest.mark.parametrize("step", [steps.SetAside(NB, C, HOSTS[C], DIRECTORY), steps.CompareBackup(NB, "nb", "ab")])
def test_step_waits_for_leader(step):
    cluster = healthy(3).half_removed(C)
    assert step.blocked(cluster.view()) is None
    assert step.blocked(cluster.leaderless(NB).view()) is not None


def test_recovery_is_cancelled_if_original_cluster_has_leader_again():
    step = steps.StopCentral(("nb",), ())
    assert step.blocked(healthy(3).leaderless(NB).view()) is None
    assert step.blocked(healthy(3).view()).fatal
    assert replace(step, founded=(CLUSTER_IDS[NB],)).blocked(healthy(3).view()) is None


@pytest.mark.parametrize("step_type", [steps.FoundCluster, steps.SetOldAside])
@pytest.mark.parametrize("is_terminating", [False, True])
def test_recovery_changes_no_file_until_pod_is_gone(step_type, is_terminating):
    cluster, step = healthy(1), step_type(NB, A, HOSTS[A], DIRECTORY)
    pod = cluster.pod_on(A)
    view = cluster.put_pod(pod.name, terminating=is_terminating).view()
    assert pod.name in step.blocked(view).seen
    assert step.blocked(replace(view, pods=())) is None


@pytest.mark.parametrize("names", [(NB.file,), None])
def test_bootstrap_fails_if_new_file_cannot_be_listed(names):
    executor = StubExecutor(healthy(1))
    executor.found_cluster = lambda *_: Reply(0, "kept.db")
    executor.files = lambda node: NodeFiles(node, names)
    with nullcontext() if names else pytest.raises(StepFailed, match=NB.file):
        assert "kept.db" in steps.FoundCluster(NB, A, HOSTS[A], DIRECTORY).act(executor, executor.view()).text
