"""Tests for the preconditions, actions and completion checks of the guarded steps."""

import re
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from functools import partial

import pytest

from harness.cluster import ClusterView, Database, Fact, NodeFiles, Pod, rollout_order
from harness.cluster.forecast import Forecast
from harness.errors import Inconclusive, Refused, StepFailed, WaitTimeout
from harness.executor import Reply
from harness.executors.base import environment_patch
from harness.procedures.plan import Plan
from harness.procedures.rules import others_healthy
from harness.procedures.steps import (
    AwaitClients,
    AwaitInOrder,
    AwaitNotReady,
    AwaitPodOn,
    Backup,
    ClearFiles,
    ConfirmAddresses,
    ConfirmEnd,
    KeepPodForLast,
    KeepTogether,
    MakeRoom,
    PauseRollout,
    Remove,
    RestartOutdated,
    RestartPod,
    ResumeRollout,
    RollNextPod,
    ScaleIn,
    SetMinReadySeconds,
    Step,
    projection,
)
from harness.procedures.steps.base import from_dict
from harness.procedures.steps.leadership import transfer_leadership_away
from harness.procedures.steps.rollout import RolloutStage
from harness.runner import run
from tests.support.messages import addresses_in, mentions, numbers_in, unresponsive
from tests.support.simulation import Lab
from tests.support.stub_executor import StubExecutor
from tests.support.views import DIRECTORY, LABEL, Cluster, central_pod, healthy, names_of, server_id

A, B, C, D, E = names_of(5)
NB, SB = Database.NB, Database.SB
AFTER = ("172.18.0.3", "172.18.0.4")
COST = {rollout_order.DELETION_COST: str(rollout_order.DELETE_LAST_COST)}


def blocking_problem(step: Step, cluster: Cluster) -> str:
    problem = step.blocked(cluster.view())
    return problem.seen if problem is not None else ""


def is_blocked_by_unresponsive(step: Step, cluster: Cluster, node: str) -> bool:
    return blocking_problem(step, cluster) == unresponsive(cluster.view(), cluster.address(node)).text


def plan(*steps: Step) -> Plan:
    return Plan("guarded", "remove", None, None, steps)


# -- Remove ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("modify", "data"),
    [
        (lambda c: c.uncommitted(NB, 2), (A, 2)),
        (lambda c: c.change_pending(NB, B), (A, "membership change")),
        (lambda c: c.two_leaders(NB, B), (A, B, "term")),
        (lambda c: c.leaderless(NB), ("nb has no leader",)),
        (lambda c: c.kill(B), (unresponsive(healthy(3).view(), "172.18.0.4"),)),
        (lambda c: c.ghost(NB, C), (2, "172.18.0.5")),
        (lambda c: c.ghost(NB, B), (2, "172.18.0.4")),
        (lambda c: c.lagging(NB, B, 99), (99, "172.18.0.4")),
    ],
)
def test_remove_is_blocked_on_unhealthy_cluster(modify: Callable[[Cluster], Cluster], data: tuple[object, ...]) -> None:
    assert mentions(blocking_problem(Remove(NB, "172.18.0.5"), modify(healthy(3))), *data)


def test_remove_step_is_blocked_if_followers_still_name_dead_leader() -> None:
    # Followers keep reporting a dead leader for one election timeout.
    cluster = healthy(3)
    status = {name: cluster.view().report(NB, name) for name in (B, C)}
    cluster.leaderless(NB)
    for name, report in status.items():
        assert report is not None
        assert report.status is not None
        cluster.tell(NB, name, leader=report.status.leader, role="follower")
    assert blocking_problem(Remove(NB, "172.18.0.5"), cluster) == "nb has no leader"


def test_remove_step_checks_health_of_only_its_own_database() -> None:
    assert blocking_problem(Remove(SB, "172.18.0.5"), healthy(3).uncommitted(NB, 2)) == ""


def test_remove_allows_dead_server_if_others_are_healthy() -> None:
    assert blocking_problem(Remove(NB, "172.18.0.5"), healthy(3).kill(C)) == ""


def test_second_kick_does_not_wait_for_unresponsive_member() -> None:
    """After the first kick, the pod fails its health check, which also stops its server of the other database."""
    cluster = healthy(4)
    cluster.raft[NB].remove("172.18.0.5")
    cluster.kill(D)
    assert Remove(NB, "172.18.0.5").pending(cluster.view()) is None
    assert blocking_problem(Remove(SB, "172.18.0.5"), cluster) == ""
    cluster.raft[SB].remove("172.18.0.5")
    assert addresses_in(Remove(SB, "172.18.0.5").pending(cluster.view())) == [cluster.address(D)]


def test_remove_refuses_last_member() -> None:
    assert "0 members" in blocking_problem(Remove(NB, "172.18.0.3"), healthy(1))


def test_remove_kicks_full_id_through_current_leader() -> None:
    executor = StubExecutor(healthy(3), still=True)
    executor.cluster.lead(NB, B)
    Remove(NB, "172.18.0.5").act(executor, executor.view())
    assert executor.mutations == [("kick", NB, B, server_id(NB, 2))]


def test_remove_reads_full_id_of_dead_server_from_leaders_file() -> None:
    executor = StubExecutor(healthy(3).kill(C), still=True)
    Remove(SB, "172.18.0.5").act(executor, executor.view())
    assert executor.mutations == [("kick", SB, A, server_id(SB, 2))]


def test_remove_kicks_by_address_if_file_is_unreadable() -> None:
    executor = StubExecutor(healthy(3).kill(C), still=True)
    executor.configuration = lambda database, node: {}  # type: ignore[method-assign]
    Remove(NB, "172.18.0.5").act(executor, executor.view())
    assert executor.mutations[0][3] == "tcp:[172.18.0.5]:6643"


@pytest.mark.parametrize("other", [(NB, 1), (SB, 0)])
def test_remove_does_not_kick_other_server_with_same_short_id(other: tuple[Database, int]) -> None:
    # The short ID collides with a server in the other database or at another address.
    database, index = other
    cluster = healthy(3)
    cluster.raft[database].servers[index].sid = "d64b" + cluster.raft[database].servers[index].sid[4:]
    cluster.kill(C)
    executor = StubExecutor(cluster, still=True)
    Remove(NB, "172.18.0.5").act(executor, executor.view())
    assert executor.mutations[0][3] == server_id(NB, 2)


def test_remove_kicks_ipv6_member() -> None:
    executor = StubExecutor(healthy(3, address=lambda i: f"fd00::{i + 3:x}"), still=True)
    step = Remove(NB, "fd00::5")
    assert blocking_problem(step, executor.cluster) == ""
    result = run(executor, plan(step))
    assert executor.mutations == [("kick", NB, A, server_id(NB, 2))]
    assert result.kicks == 1


@pytest.mark.parametrize(("text", "fails"), [("unknown server", False), ("failed to send removal request", True)])
def test_remove_fails_only_if_kick_was_certainly_not_sent(text: str, fails: bool) -> None:
    executor = StubExecutor(healthy(3), still=True)
    executor.kick = lambda database, via, server: Reply(2, text)  # type: ignore[method-assign]
    step = Remove(NB, "172.18.0.5")
    if fails:
        with pytest.raises(StepFailed):
            step.act(executor, executor.view())
    else:
        step.act(executor, executor.view())
        assert step.pending(executor.view()) is not None, "only the remaining members can confirm the removal"


def test_remove_commands_use_leaders_pod_and_full_id() -> None:
    cluster = healthy(3).lead(NB, B)
    kick, status_command = Remove(NB, "172.18.0.5").commands(cluster.view())
    pod, control = cluster.pod_on(B).name, "/var/run/ovn/ovnnb_db.ctl"
    run_in = f"kubectl exec -n kube-system {pod} -c ovn-central -- ovn-appctl -t {control}"
    assert kick == f"{run_in} cluster/kick OVN_Northbound {server_id(NB, 2)}"
    assert status_command.startswith(f"{run_in} cluster/status OVN_Northbound")


def test_safe_point_follows_sb_kick_but_not_nb_kick() -> None:
    assert not Remove(NB, "10.0.0.9").safe_point
    assert Remove(SB, "10.0.0.9").safe_point


# -- backups and waits -------------------------------------------------------------------------------------------------


def test_backup_prefers_up_to_date_follower_and_falls_back_to_leader() -> None:
    """A backup needs a lot of memory, so the kernel may kill a server in the same container."""
    executor = StubExecutor(healthy(3).lead(SB, B).lagging(SB, A, 50), still=True)
    Backup(SB).act(executor, executor.view())
    assert executor.mutations == [("backup", SB, C)], "A's file is behind"
    executor.backup = lambda database, via: Reply(int(via != B), via)  # type: ignore[method-assign]
    assert Backup(SB).act(executor, executor.view()) == Reply(0, B)
    executor.backup = lambda database, via: Reply(1, "no space left")  # type: ignore[method-assign]
    with pytest.raises(StepFailed):
        Backup(SB).act(executor, executor.view())
    assert blocking_problem(Backup(SB), healthy(3).leaderless(SB)) != ""


def test_wait_for_healthy_cluster_ignores_given_hosts() -> None:
    dead = healthy(3).kill(C).view()
    assert AwaitInOrder().pending(dead) is not None
    assert AwaitInOrder(("172.18.0.5",)).pending(dead) is None


def test_await_not_ready_step_waits_until_pod_is_unready_or_absent() -> None:
    cluster = healthy(3)
    step = AwaitNotReady(C)
    assert mentions(step.pending(cluster.view()), cluster.pod_on(C).name)
    assert step.pending(cluster.crash(C).view()) is None
    assert AwaitNotReady(D).satisfied(healthy(3, 1).view())
    pod = cluster.pod_on(C).name
    (line,) = step.commands(cluster.view())
    assert line.endswith(f"|| kubectl delete pod -n kube-system {pod}"), (
        "the pod stays Ready if its servers belong to another cluster"
    )


def test_wait_for_pod_on_node_also_requires_healthy_members() -> None:
    cluster = healthy(3, 1)
    step = AwaitPodOn(D)
    assert step.pending(cluster.view()) == f"no ovn-central pod on {D} yet"
    cluster.pods.append(central_pod("looping", D, "172.18.0.6", {"NODE_IPS": ",".join(AFTER)}, None))
    assert step.pending(cluster.view()) is None
    assert step.pending(cluster.kill(B).view()) is not None


# -- files -------------------------------------------------------------------------------------------------------

CLEAR = ClearFiles(C, "172.18.0.5", DIRECTORY)


def remove_third_member(cluster: Cluster, *, pod: bool = False) -> Cluster:
    """Remove C from both databases. Also delete its pod, unless ``pod`` is true."""
    name = cluster.pod_on(C).name
    if not pod:
        cluster.pods = [p for p in cluster.pods if p.name != name]
    for raft in cluster.raft.values():
        raft.remove("172.18.0.5")
        raft.elect()
    return cluster


def test_clear_files_step_clears_unreadable_directory_only_if_node_is_up() -> None:
    cleared = []

    class Unreadable:
        def files(self, node: str) -> NodeFiles:
            return NodeFiles(node, () if cleared else None)

        def wait(self, _condition, seconds: float, description: str) -> NodeFiles:
            raise WaitTimeout(description, seconds)

        def remove_directory(self, node: str) -> Reply:
            cleared.append(node)
            return Reply(0, "")

    assert CLEAR.act(Unreadable(), remove_third_member(healthy(3)).view()) == Reply(0, "")
    assert cleared == [C]
    cleared.clear()
    assert mentions(CLEAR.act(Unreadable(), remove_third_member(healthy(3).kill(C)).view()).text, C, DIRECTORY)
    assert not cleared


@pytest.mark.parametrize(
    ("cluster", "databases"),
    [
        (healthy(3), [NB, SB]),
        (healthy(3).half_removed(C), [SB]),
        (remove_third_member(healthy(3)).leaderless(NB), [NB]),
        (remove_third_member(healthy(3), pod=True), []),
    ],
)
def test_clear_files_is_blocked_for_member_or_running_server(cluster: Cluster, databases: list[Database]) -> None:
    problem = blocking_problem(CLEAR, cluster)
    assert [database for database in (NB, SB) if mentions(problem, database)] == databases
    assert mentions(problem, "172.18.0.5" if databases else cluster.pod_on(C).name)


def test_clear_files_removes_header_file_and_is_idempotent() -> None:
    executor = StubExecutor(remove_third_member(healthy(3)), still=True)
    executor.disks[C] = ["ovnsb_db.hdr"]
    assert blocking_problem(CLEAR, executor.cluster) == ""
    CLEAR.act(executor, executor.view())
    assert executor.disks[C] == []
    CLEAR.act(executor, executor.view())
    assert len(executor.mutations) == 1, "an empty directory needs no second removal"


def test_clear_files_ignores_failed_pod() -> None:
    cluster = remove_third_member(healthy(3))
    env = {"NODE_IPS": "172.18.0.3,172.18.0.4,172.18.0.5"}
    cluster.pods.append(replace(central_pod("failed", C, "172.18.0.5", env, None), phase="Failed"))
    assert blocking_problem(CLEAR, cluster) == ""


def test_clear_files_step_ignores_crash_looping_pod_only_if_node_ips_omits_its_address() -> None:
    cluster = remove_third_member(healthy(3), pod=True)
    cluster.put_pod(cluster.pod_on(C).name, env={"NODE_IPS": "172.18.0.3, 172.18.0.4"}, ready=False)
    assert blocking_problem(CLEAR, cluster) == ""
    cluster.put_pod(cluster.pod_on(C).name, env={"NODE_IPS": "172.18.0.3, 172.18.0.5"})
    assert mentions(blocking_problem(CLEAR, cluster), cluster.pod_on(C).name, C), (
        "spaces in NODE_IPS must not hide an address"
    )


def test_clear_files_skips_and_reports_node_that_is_down() -> None:
    executor = StubExecutor(remove_third_member(healthy(3)).put_node(C, ready=False), still=True)
    reply = CLEAR.act(executor, executor.view())
    assert reply is not None
    assert mentions(reply.text, C, DIRECTORY)
    assert executor.mutations == []


def test_clear_files_fails_if_files_remain() -> None:
    executor = StubExecutor(remove_third_member(healthy(3)), still=True)
    executor.disks[C] = ["ovnnb_db.db"]
    executor.remove_directory = lambda node: Reply(0, "")  # type: ignore[method-assign]
    with pytest.raises(StepFailed):
        CLEAR.act(executor, executor.view())


# -- rollout control and scaling ---------------------------------------------------------------------------------------


def test_rollout_steps_set_min_ready_seconds_and_pause() -> None:
    executor = StubExecutor(healthy(3), still=True)
    run(executor, plan(SetMinReadySeconds("ovn-central", 30), PauseRollout("ovn-central")))
    central = executor.cluster.workloads["ovn-central"]
    assert (central.min_ready_seconds, central.paused) == (30, True)
    view = executor.view()
    line = SetMinReadySeconds("ovn-central", 30).commands(view)[0]
    assert line == """kubectl patch deployment -n kube-system ovn-central -p '{"spec":{"minReadySeconds":30}}'"""
    assert SetMinReadySeconds("ovn-central", 30).satisfied(view)
    assert PauseRollout("ovn-central").satisfied(view)
    assert not ResumeRollout("ovn-central").satisfied(view)


def test_resume_rollout_is_blocked_while_outdated_pod_remains() -> None:
    cluster = healthy(3).rollout_halfway(AFTER, (A, B))
    assert cluster.pod_on(C).name in blocking_problem(ResumeRollout("ovn-central"), cluster)
    assert blocking_problem(ResumeRollout("ovn-central"), healthy(3).rollout_halfway(AFTER, (A, B, C))) == ""


def test_scale_in_step_deletes_pending_or_dead_pod_but_never_live_member() -> None:
    scale = ScaleIn("ovn-central", 2)
    victim = healthy(3).pod_on(C).name
    assert mentions(blocking_problem(scale, healthy(3)), victim), "Kubernetes would delete the most recently Ready pod"
    assert blocking_problem(scale, healthy(3).crash(C)) == ""
    assert blocking_problem(ScaleIn("ovn-central", 3), healthy(3)) == ""
    assert mentions(blocking_problem(scale, healthy(3).half_removed(C)), victim), "the node is still a member of sb"
    with_pending_pod = healthy(2).put_workload("ovn-central", replicas=3)
    env = {"NODE_IPS": ",".join(AFTER)}
    with_pending_pod.pods.append(central_pod("pending", None, None, env, None))
    assert blocking_problem(scale, with_pending_pod) == ""


def test_scale_in_step_waits_while_pod_of_remaining_member_is_not_ready() -> None:
    cluster = remove_third_member(healthy(4).crash(C), pod=True).label(C, None)
    assert blocking_problem(ScaleIn("ovn-central", 3), cluster) == ""
    problem = ScaleIn("ovn-central", 3).blocked(cluster.crash(D).view())
    assert mentions(problem.seen, cluster.pod_on(D).name)
    assert not problem.fatal


def rolled_too_early() -> Cluster:
    """Return a cluster in which D has replaced C, but C's pod was rolled first and its successor is Pending."""
    addresses = (*AFTER, "172.18.0.6")
    cluster = healthy(4).rollout_halfway(addresses, (D,))
    cluster = remove_third_member(cluster).label(C, None)
    cluster.pods = [pod for pod in cluster.pods if pod.node != C or pod.app != "ovn-central"]
    env = {**cluster.pod_on(A).env, "NODE_IPS": ",".join(addresses)}
    cluster.pods.append(central_pod("pending", None, None, env, None))
    return cluster.put_pod("pending", template=",".join(addresses))


def test_make_room_step_counts_pods_of_its_own_workload() -> None:
    view = healthy(3, 1).view()
    assert MakeRoom("ovs-ovn", 4, "172.18.0.5").pending(view) is None


def test_make_room_step_scales_down_only_if_members_are_healthy_and_keep_quorum() -> None:
    step = MakeRoom("ovn-central", 3, "172.18.0.5")
    assert blocking_problem(step, rolled_too_early()) == ""
    assert is_blocked_by_unresponsive(step, rolled_too_early().crash(B), B), "all other members must be healthy"
    two = rolled_too_early()
    for raft in two.raft.values():
        raft.remove("172.18.0.6")
    assert numbers_in(blocking_problem(step, two)) == [1, 2, 2], "1 of 2 servers would be left, and quorum is 2"
    unscaled = step.pending(rolled_too_early().view())
    assert mentions(unscaled, "ovn-central")
    scaled = rolled_too_early().put_workload("ovn-central", replicas=3)
    assert numbers_in(step.pending(scaled.view())) == [4, 3]
    assert step.pending(scaled.view()) != unscaled
    finished = healthy(3).put_workload("ovn-central", replicas=3)
    assert step.pending(finished.view()) is None


def test_scale_in_step_expects_larger_replicaset_to_shrink_during_rollout() -> None:
    # With two new healthy pods and one old dead pod, scaling to two would delete a healthy member.
    cluster = healthy(3).rollout_halfway(AFTER, (A, B)).kill(C)
    problem = blocking_problem(ScaleIn("ovn-central", 2), cluster)
    assert any(mentions(problem, cluster.pod_on(node).name) for node in (A, B))
    assert blocking_problem(ScaleIn("ovn-central", 2), healthy(3).rollout_halfway(AFTER, (A,)).kill(C)) == ""


# -- KeepPodForLast ----------------------------------------------------------------------------------------------------


def test_keep_pod_for_last_step_restarts_older_pods_on_kubernetes_1_20() -> None:
    executor = Lab(3).restart(B, C)
    step = KeepPodForLast(C)
    assert not step.satisfied(executor.view())
    commands = [re.split(" -c |  #", line)[0] for line in step.commands(executor.view())]
    expected = []
    for pod in (executor.pod_on(name).name for name in (A, B)):
        expected += [f"kubectl {verb} -n kube-system {pod}" for verb in ("exec", "exec", "delete pod")]
        expected.append("kubectl wait pod -n kube-system -l app=ovn-central --for=condition=Ready --timeout=600s")
        expected.append("kubectl exec -n kube-system $(kubectl get pod -n kube-system -l ovn-nb-leader=true -o name)")
    assert commands == expected, "each pod transfers leadership, is deleted, and is Ready before the next one"
    run(executor, plan(step))
    assert [m[0] for m in executor.mutations].count("delete_pod") == 2
    assert step.satisfied(executor.view())
    assert not executor.stalled
    changed = executor.roll_by_hand(AFTER).view()
    workload = changed.workload("ovn-central")
    assert workload is not None
    assert rollout_order.is_deleted_last(changed, workload, C)


def test_keep_pod_for_last_step_has_nothing_to_do_for_oldest_pod() -> None:
    assert KeepPodForLast(A).satisfied(healthy(3).kubernetes(1, 20).view())


def test_keep_pod_for_last_step_assumes_worst_case_if_ready_time_is_unknown() -> None:
    """kubectl before 1.22 prints the number of restarts, but not the time of the last one."""
    view = healthy(3).view()
    view = replace(view, pods=tuple(replace(pod, ready_since=None) if pod.node == A else pod for pod in view.pods))
    assert [pod.node for pod in KeepPodForLast(A).older(view)] == [B, C]
    assert [pod.node for pod in KeepPodForLast(B).older(view)] == [A]


def test_keep_pod_for_last_step_is_blocked_while_its_pod_is_unready() -> None:
    """Once it is Ready, the pod will be the newest one, and a rollout would delete it first."""
    view = healthy(3).view()
    pods = (replace(pod, ready=False, ready_since=None) if pod.node == A else pod for pod in view.pods)
    view = replace(view, pods=tuple(pods))
    assert not KeepPodForLast(A).satisfied(view)
    problem = KeepPodForLast(A).blocked(view)
    assert problem is not None
    assert mentions(problem.seen, view.central_pod(A).name)


def test_keep_pod_for_last_step_only_sets_deletion_cost_on_kubernetes_1_22() -> None:
    executor = StubExecutor(healthy(3).kubernetes(1, 22), still=True)
    step = KeepPodForLast(C)
    run(executor, plan(step))
    assert executor.mutations == [("annotate_pod", executor.cluster.pod_on(C).name, *next(iter(COST.items())))]
    assert step.satisfied(executor.view())


def test_keep_pod_for_last_step_sets_cost_and_restarts_pods_if_kubernetes_version_is_unknown() -> None:
    class UnknownVersion(Lab):
        def view(self) -> ClusterView:
            return replace(super().view(), unknown=frozenset({Fact.KUBERNETES}))

    executor = UnknownVersion(3).restart(B, C)
    step = KeepPodForLast(C)
    run(executor, plan(step))
    assert [m[0] for m in executor.mutations if m[0] != "move_leadership"] == [
        "annotate_pod",
        "delete_pod",
        "delete_pod",
    ]
    assert step.satisfied(executor.view())


def test_keep_pod_for_last_step_is_blocked_on_unhealthy_cluster() -> None:
    assert is_blocked_by_unresponsive(KeepPodForLast(C), healthy(3).kill(B), B)


# -- RollNextPod -------------------------------------------------------------------------------------------------------


def rolling(cluster: Cluster, addresses: tuple[str, ...] = ("172.18.0.4", "172.18.0.5")) -> Cluster:
    """Pause the rollout and change NODE_IPS. By default it omits A, whose pod has been Ready the longest."""
    return cluster.rollout_halfway(addresses, ())


def about_to_roll(minor: int = 20, *, leads: tuple[Database, ...] = ()) -> Lab:
    """Return the state of :func:`rolling` in the simulator. B's pod is next, and B leads the databases in ``leads``."""
    lab = Lab(3, minor=minor).restart(C, B)
    for database in leads:
        lab.move_leadership(database, A)
    lab.sleep(600)  # From 1.22 on, Kubernetes compares pod ages on a logarithmic scale.
    return lab.roll_by_hand(("172.18.0.4", "172.18.0.5"))


def test_rollout_step_replaces_exactly_one_pod_and_pauses_again() -> None:
    executor = about_to_roll()
    run(executor, plan(RollNextPod(1, 3, last=A)))
    executor.sleep(120)
    view = executor.view()
    workload = view.workload("ovn-central")
    assert workload is not None
    assert workload.paused
    assert len(rollout_order.outdated_pods(view, workload)) == 2
    assert not executor.stalled


def test_rollout_step_transfers_leadership_before_resuming_rollout() -> None:
    executor = about_to_roll(leads=(NB, SB))
    run(executor, plan(RollNextPod(1, 3, last=A)))
    assert executor.mutations[:3] == [
        ("move_leadership", SB, B),
        ("move_leadership", NB, B),
        ("resume", "ovn-central"),
    ]


@pytest.mark.parametrize("minor", [21, 22])
def test_rollout_step_sets_negative_deletion_cost_if_next_pod_is_ambiguous(minor: int) -> None:
    """From 1.22 on, the pods of B and C rank equally. In the second step, A's cost leaves C as the only candidate."""
    executor = about_to_roll(minor, leads=(NB,))
    victim = executor.pod_on(B).name
    executor.annotate_pod(executor.pod_on(A).name, rollout_order.DELETION_COST, str(rollout_order.DELETE_LAST_COST))
    executor.mutations.clear()
    run(executor, plan(RollNextPod(1, 3, last=A), RollNextPod(2, 3, last=A)))
    requests = [m for m in executor.mutations if m[0] in ("annotate_pod", "move_leadership", "resume")]
    requests = [m for m in requests if m[0] != "move_leadership" or m[-1] == B]  # B's pod is the first to restart.
    chosen = [("annotate_pod", victim, rollout_order.DELETION_COST, "-1000")] if minor == 22 else []
    assert requests == [*chosen, ("move_leadership", NB, B), ("resume", "ovn-central"), ("resume", "ovn-central")]


def test_leadership_transfer_of_both_databases_adds_no_delay() -> None:
    executor = StubExecutor(healthy(3))
    transfer_leadership_away(executor, A)
    assert executor.now() == 0, "no time may pass after both transfers have completed"
    assert {raft.leader for raft in executor.cluster.raft.values()} == {B}


def test_leadership_transfer_times_out_without_error() -> None:
    executor = StubExecutor(healthy(3), still=True)
    executor.move_leadership = lambda database, via: Reply(0, "")  # type: ignore[method-assign]
    transfer_leadership_away(executor, A, timeout=5.0)
    assert executor.now() == 5.0


def test_leadership_transfer_also_moves_other_database_if_leader_keeps_alternating() -> None:
    """Leadership of sb would alternate between A and the new node until the old node gives up nb."""
    executor = StubExecutor(healthy(4).lead(NB, C).lead(SB, A))
    goes_to = {A: D, D: A, C: B}

    def move(database: Database, via: str) -> Reply:
        executor.cluster.lead(database, goes_to[via])
        return Reply(0, "")

    executor.move_leadership = move  # type: ignore[method-assign]
    transfer_leadership_away(executor, A, ("172.18.0.5", "172.18.0.6"))
    assert {raft.leader for raft in executor.cluster.raft.values()} == {B, D}


@pytest.mark.parametrize("reason", ["timeout", "ctrl-c", "api"])
def test_rollout_step_pauses_rollout_again_after_any_error(reason: str) -> None:
    executor = StubExecutor(rolling(healthy(3)), still=True)
    if reason == "ctrl-c":
        executor.at(3.0, interrupt)
    if reason == "api":
        executor.at(3.0, fail)
    with pytest.raises((WaitTimeout, KeyboardInterrupt, StepFailed)):
        RollNextPod(1, 3, last=A).act(executor, executor.view())
    assert [m[0] for m in executor.mutations][-2:] == ["resume", "pause"]
    assert executor.cluster.workloads["ovn-central"].paused


def interrupt() -> None:
    raise KeyboardInterrupt


def fail() -> None:
    raise StepFailed("the API is gone")


def test_rollout_step_resumes_rollout_that_was_paused_before_new_pod_was_created() -> None:
    cluster = rolling(healthy(3)).kubernetes(1, 22)
    cluster.pods.remove(cluster.pod_on(C))
    for raft in cluster.raft.values():
        raft.servers[2].running = False
    step = RollNextPod(1, 3, last=A)
    assert step.stage(cluster.view()) is not RolloutStage.OUTDATED
    assert not step.satisfied(cluster.view())
    assert blocking_problem(step, cluster) == ""
    executor = about_to_roll()
    executor.delete_pod(executor.pod_on(B).name)
    run(executor, plan(step))
    assert "resume" in [m[0] for m in executor.mutations]
    assert executor.central().paused
    assert not executor.stalled


def test_rollout_step_only_pauses_rollout_if_pod_is_already_replaced() -> None:
    cluster = healthy(3).rollout_halfway(AFTER, (C,)).put_workload("ovn-central", paused=False)
    executor = StubExecutor(cluster, still=True)
    step = RollNextPod(1, 3, last=A)
    assert not step.satisfied(executor.view())
    run(executor, plan(step))
    assert executor.mutations == [("pause", "ovn-central")]


@pytest.mark.parametrize(
    ("modify", "data"),
    [
        (lambda c: c.kill(C), (unresponsive(healthy(3).view(), "172.18.0.5"),)),
        (lambda c: c.uncommitted(SB, 1), (SB, 1)),
        (lambda c: c.lagging(NB, B, 50), (NB, 50, "172.18.0.4")),
        (lambda c: c.ghost(SB, B), (SB, 2, "172.18.0.4")),
    ],
)
def test_rollout_step_is_blocked_on_unhealthy_cluster(
    modify: Callable[[Cluster], Cluster], data: tuple[object, ...]
) -> None:
    assert mentions(blocking_problem(RollNextPod(1, 3, last=A), modify(rolling(healthy(3)))), *data)


RESTARTING_STEPS = ((RollNextPod(1, 3, last=A), C), (KeepPodForLast(C), A))
"""Steps that restart a pod, and the node of that pod."""


@pytest.mark.parametrize(("step", "node"), RESTARTING_STEPS, ids=["roll", "restart"])
def test_pod_is_not_deleted_if_member_dies_during_leadership_transfer(step: Step, node: str) -> None:
    class CrashDuringTransfer(StubExecutor):
        def move_leadership(self, database: Database, via: str) -> Reply:
            self.cluster.crash(B)
            return super().move_leadership(database, via)

    cluster = (rolling(healthy(3)) if node == C else healthy(3)).kubernetes(1, 20).lead(NB, node)
    executor = CrashDuringTransfer(cluster, still=True)
    with pytest.raises(StepFailed):
        run(executor, plan(step))
    assert {"move_leadership"} == {mutation[0] for mutation in executor.mutations} - {"pause"}


@pytest.mark.parametrize(("node", "label"), [(B, None), (D, LABEL[1])], ids=["lost", "given"])
def test_rollout_step_fails_if_node_label_changes_during_run(node: str, label: str | None) -> None:
    """The new pod would be unschedulable, or would be scheduled on a node where it cannot start."""
    addresses = ("172.18.0.4", "172.18.0.3", "172.18.0.5")
    cluster = healthy(3, 1).rollout_halfway(addresses, ()).label(node, label)
    if label is None:
        cluster.put_pod(cluster.pod_on(node).name, ready=False)
    problem = RollNextPod(1, 3).blocked(cluster.view())
    assert problem is not None
    assert problem.fatal
    assert problem.todo.startswith(f"kubectl label node {node} {LABEL[0]}{'-' if label else '=' + LABEL[1]}, then")
    with pytest.raises(StepFailed, match="the label"):
        RollNextPod(1, 3).while_waiting(StubExecutor(cluster), cluster.view())


@pytest.mark.parametrize(("deleted", "fails"), [(C, True), (A, False)], ids=["old-node", "remaining-member"])
def test_rollout_step_fails_immediately_only_if_pod_of_old_node_was_deleted_early(deleted: str, fails: bool) -> None:
    cluster = healthy(3).rollout_halfway(AFTER, (deleted,)).label(C, None).crash(deleted)
    cluster.put_pod(cluster.pod_on(deleted).name, node=None, address=None, phase="Pending")
    with pytest.raises(StepFailed, match=C) if fails else nullcontext():
        RollNextPod(1, 3, last=C).while_waiting(StubExecutor(cluster), cluster.view())


def test_rollout_step_is_blocked_if_pod_of_old_node_would_be_deleted_early() -> None:
    problem = RollNextPod(1, 3, last=C).blocked(rolling(healthy(3)).view())
    assert mentions(problem.seen, C)
    assert mentions(problem.todo, "kubectl delete pod")
    assert blocking_problem(RollNextPod(1, 3, last=A), rolling(healthy(3))) == ""
    with_cost = rolling(healthy(3).kubernetes(1, 22))
    with_cost.put_pod(with_cost.pod_on(C).name, annotations={rollout_order.DELETION_COST: "1000"})
    assert blocking_problem(RollNextPod(1, 3, last=C), with_cost) == ""


def test_rollout_step_is_blocked_if_pod_of_old_node_is_unready_even_with_deletion_cost() -> None:
    # Kubernetes deletes an unready pod first, regardless of its deletion cost.
    cluster = rolling(healthy(3).kubernetes(1, 22))
    cost = {rollout_order.DELETION_COST: "1000"}
    cluster.put_pod(cluster.pod_on(C).name, annotations=cost, ready=False, ready_since=None)
    problem = RollNextPod(1, 3, last=C).blocked(cluster.view())
    assert mentions(problem.todo, cluster.pod_on(C).name, "kubectl delete pod")


def test_rollout_step_that_loses_quorum_requires_accept_stall_option() -> None:
    cluster = rolling(healthy(2), ("172.18.0.4", "172.18.0.3"))
    assert numbers_in(blocking_problem(RollNextPod(1, 2), cluster)) == [1, 2, 2], (
        "1 of 2 servers would be live, and quorum is 2"
    )
    assert blocking_problem(RollNextPod(1, 2, accept_stall=True), cluster) == ""


def test_rollout_step_counts_stale_members_toward_quorum_size() -> None:
    view = rolling(healthy(3)).ghost(NB, B).view()
    problem = others_healthy.quorum_without_rolled_pod.check(RollNextPod(1, 3, last=A), view, view.central_pod(C))
    assert problem is not None, "4 members need a quorum of 3, and the restart would leave 2"
    assert problem.fatal


NEW = ("172.18.0.3", "172.18.0.4", "172.18.0.5", "172.18.0.6")


def with_joining_node(cluster: Cluster) -> Cluster:
    """Label D and give it a crash-looping pod of the old template."""
    env = dict(cluster.central()[0].env)
    cluster.pods.append(central_pod("looping", D, "172.18.0.6", env, None))
    return rolling(cluster.label(D).put_workload("ovn-central", replicas=4), NEW)


def test_rollout_step_replaces_pod_of_new_node_first() -> None:
    executor = Lab(3, 1)
    executor.label_node(D, *LABEL)
    executor.scale("ovn-central", 4)
    executor.idle(30).roll_by_hand(NEW)
    run(executor, plan(RollNextPod(1, 4, newcomer="172.18.0.6")))
    assert executor.sizes() == [4, 4]
    assert all(executor.pod_on(name).env["NODE_IPS"] != ",".join(NEW) for name in (A, B, C))


def test_rollout_step_for_new_node_is_blocked_if_pod_of_member_would_be_deleted() -> None:
    cluster = with_joining_node(healthy(3, 1))
    cluster.put_pod("looping", ready=True, ready_since=1.0)
    problem = blocking_problem(RollNextPod(1, 4, newcomer="172.18.0.6"), cluster)
    assert any(mentions(problem, member) for member in (A, B, C))
    assert problem != blocking_problem(RollNextPod(1, 4), cluster), "the new node is the cause"


def test_rollout_step_waits_until_new_node_is_caught_up_voter_in_both_databases() -> None:
    cluster = healthy(4).rollout_halfway(NEW, (D,))
    step = RollNextPod(1, 4, newcomer="172.18.0.6")
    assert step.satisfied(cluster.view())
    cluster.tell(SB, D, status="joining cluster")
    assert mentions(step.pending(cluster.view()), "172.18.0.6", SB)
    cluster.overrides.clear()
    assert mentions(step.pending(cluster.lagging(NB, D, 100).view()), "172.18.0.6", NB)


def test_rollout_step_for_old_node_is_done_when_replacement_pod_is_pending() -> None:
    cluster = healthy(3).rollout_halfway(AFTER, (A, B))
    step = RollNextPod(3, 3, last=C, leaver="172.18.0.5")
    assert not step.satisfied(cluster.view())
    name = cluster.pod_on(C).name
    for raft in cluster.raft.values():
        raft.servers[2].running = False
    env = {"NODE_IPS": ",".join(AFTER)}
    cluster.pods = [p for p in cluster.pods if p.name != name] + [central_pod("pending", None, None, env, None)]
    assert step.satisfied(cluster.view())


def test_rollout_step_for_old_node_is_done_if_replacement_pod_crash_loops_there() -> None:
    """The node was relabeled, and its pod cannot start because NODE_IPS omits it.

    Waiting for that pod would block the rollback of an addition forever. The last step reports the label instead.
    """
    cluster = healthy(3).rollout_halfway(AFTER, (A, B))
    name = cluster.pod_on(C).name
    for raft in cluster.raft.values():
        raft.servers[2].running = False
    env = {"NODE_IPS": ",".join(AFTER)}
    cluster.pods = [p for p in cluster.pods if p.name != name]
    cluster.pods.append(central_pod("looping", C, "172.18.0.5", env, None))
    step = RollNextPod(3, 3, last=C, leaver="172.18.0.5")
    assert step.pending(cluster.view()) is None


def test_rollout_step_forecasts_its_effect_on_failure_tolerance() -> None:
    three, four = (Forecast.from_view(healthy(n).view()) for n in (3, 4))
    assert RollNextPod(1, 3).impact(three).during.worst_margin == 0
    assert RollNextPod(3, 3, leaver="172.18.0.5").impact(three).after.worst_margin == 0
    joins = RollNextPod(1, 4, newcomer="172.18.0.6").impact(three)
    assert (joins.during.worst_margin, joins.after.worst_margin) == (0, 1)
    assert RollNextPod(2, 4).impact(four).during.worst_margin == 0
    assert RollNextPod(1, 2).impact(Forecast.from_view(healthy(2).view())).during.worst_margin == -1


# -- clients -----------------------------------------------------------------------------------------------------


def update_ovs_addresses(lab: Lab, strategy: str) -> Lab:
    template = lab.objects.find("DaemonSet", "kube-system", "ovs-ovn")
    changed = environment_patch(template, "OVN_DB_IPS", ",".join(AFTER))
    changed |= {"updateStrategy": {"type": strategy, "rollingUpdate": None}}
    lab.objects.patch("DaemonSet", "kube-system", "ovs-ovn", {"spec": changed})
    return lab.idle(1)


def count_deleted_pods(world: Lab | StubExecutor) -> int:
    return sum(1 for m in world.mutations if m[0] == "delete_pod")


def test_daemonset_restart_deletes_no_pods_with_rolling_update_strategy() -> None:
    executor = update_ovs_addresses(Lab(3), "RollingUpdate")
    run(executor, plan(RestartOutdated("ovs-ovn")))
    assert count_deleted_pods(executor) == 0
    assert {p.env["OVN_DB_IPS"] for p in executor.view().pods if p.app == "ovs"} == {",".join(AFTER)}


def test_daemonset_restart_deletes_one_pod_at_a_time_with_ondelete_strategy() -> None:
    executor = update_ovs_addresses(Lab(3), "OnDelete")
    down: list[int] = []

    def count(_mutation: tuple[object, ...]) -> None:
        down.append(sum(1 for p in executor.view().pods if p.app == "ovs" and (p.terminating or not p.ready)))

    executor.after = count
    run(executor, plan(RestartOutdated("ovs-ovn")))
    assert down == [1, 1, 1]
    assert RestartOutdated("ovs-ovn").satisfied(executor.view())


def test_daemonset_restart_deletes_pods_in_batches_with_ondelete_strategy() -> None:
    executor = update_ovs_addresses(Lab(5), "OnDelete")
    times: set[float] = set()
    executor.after = lambda _: times.add(executor.now())
    run(executor, plan(RestartOutdated("ovs-ovn", at_once=2)))
    assert count_deleted_pods(executor) == 5
    assert len(times) == 3, "five pods need three batches"
    assert RestartOutdated("ovs-ovn").satisfied(executor.view())


def test_daemonset_restart_command_covers_nodes_missing_from_input() -> None:
    """``kubectl get node -l kube-ovn/role=master`` does not list the workers."""
    cluster = healthy(3, 1).put_workload("ovs-ovn", strategy="OnDelete")
    cluster.nodes = cluster.nodes[:3]
    (worker,) = [pod for pod in cluster.pods if pod.app == "ovs" and pod.node == D]
    step = RestartOutdated("ovs-ovn")
    command_text = " ".join(step.commands(cluster.view()))
    assert worker.name not in command_text, "the command must look up the nodes when it runs"
    assert "for node in ${nodes:?" in command_text


def view_with_ovs_pods(strategy: str, count: int, **changes: int) -> ClusterView:
    cluster = healthy(3).put_workload("ovs-ovn", strategy=strategy, current=count, replicas=count, **changes)
    cluster.pods = [pod for pod in cluster.pods if pod.app != "ovs"]
    return cluster.view()


def test_daemonset_restart_command_for_batches_ends_with_duration_comment() -> None:
    *_, restart = RestartOutdated("ovs-ovn", at_once=20).commands(view_with_ovs_pods("OnDelete", 1000))
    assert "[ $((n % 20)) != 0 ] || wait" in restart
    assert restart.endswith("  # about 25 minutes for 1000 nodes")


def test_daemonset_restart_command_for_rolling_update_ends_with_duration_comment() -> None:
    (line,) = RestartOutdated("ovs-ovn", at_once=20).commands(
        view_with_ovs_pods("RollingUpdate", 1000, max_surge=1, max_unavailable=0)
    )
    assert line == "kubectl rollout status daemonset/ovs-ovn -n kube-system  # about 8 hours for 1000 nodes"


def test_daemonset_restart_extends_deadline_while_rollout_progresses() -> None:
    """The deadline applies to each node, not to the whole rollout."""
    cluster = healthy(3).set_env("ovs-ovn", "OVN_DB_IPS", ",".join(AFTER))
    executor = StubExecutor(cluster, still=True)
    for number in range(3):
        executor.at(
            600 * (number + 1), partial(cluster.put_pod, f"ovs-ovn-{number}", env={"OVN_DB_IPS": ",".join(AFTER)})
        )
    run(executor, plan(RestartOutdated("ovs-ovn")))
    assert executor.now() > RestartOutdated.deadline


def test_daemonset_restart_step_is_serialized_without_default_batch_size() -> None:
    data = RestartOutdated("ovs-ovn").as_dict()
    assert data == {"step": "RestartOutdated", "workload": "ovs-ovn"}
    assert from_dict(data) == RestartOutdated("ovs-ovn", at_once=1)
    batched = RestartOutdated("ovs-ovn", at_once=7)
    assert from_dict(batched.as_dict()) == batched


def test_daemonset_restart_updates_live_nodes_despite_dead_node() -> None:
    executor = update_ovs_addresses(Lab(3).kill(C), "RollingUpdate")
    run(executor, plan(RestartOutdated("ovs-ovn")))
    assert {p.node: p.env["OVN_DB_IPS"] for p in executor.view().pods if p.app == "ovs" and p.node != C} == {
        A: ",".join(AFTER),
        B: ",".join(AFTER),
    }


def test_daemonset_restart_fails_if_new_pod_is_still_outdated() -> None:
    cluster = healthy(3).put_workload("ovs-ovn", strategy="OnDelete").set_env("ovs-ovn", "OVN_DB_IPS", ",".join(AFTER))
    executor = StubExecutor(cluster, still=True)

    def comes_back(_mutation: tuple[object, ...]) -> None:
        cluster.pods = [
            replace(pod, name=f"{pod.name}x", terminating=False, ready=True) if pod.terminating else pod
            for pod in cluster.pods
        ]

    executor.after = comes_back
    with pytest.raises(StepFailed) as caught:
        run(executor, plan(RestartOutdated("ovs-ovn")))
    assert mentions(caught.value.todo, "OVN_DB_IPS", "kubectl set env --list")
    assert count_deleted_pods(executor) <= 6


def test_daemonset_restart_has_nothing_to_do_if_daemonset_is_missing() -> None:
    assert RestartOutdated("ovs-ovn-dpdk").satisfied(healthy(3).view())


def test_wait_for_client_pods_considers_only_live_nodes() -> None:
    step = AwaitClients("kube-ovn-controller")
    cluster = healthy(3)
    assert step.pending(cluster.view()) is None
    cluster.set_env("kube-ovn-controller", "OVN_DB_IPS", ",".join(AFTER))
    outdated = step.pending(cluster.view())
    assert mentions(outdated, "kube-ovn-controller-0")
    env = {"OVN_DB_IPS": ",".join(AFTER)}
    cluster.put_pod("kube-ovn-controller-0", env=env, ready=False)
    assert mentions(step.pending(cluster.view()), "kube-ovn-controller-0")
    assert step.pending(cluster.view()) != outdated, "the addresses are current, but the pod is not Ready"
    cluster.pods.append(Pod("new", "kube-ovn-controller", B, "172.18.0.4", "Running", True, env=env))
    assert step.pending(cluster.put_node(A, ready=False).view()) is None, (
        "a pod on a dead node would never become Ready"
    )
    cluster.pods.pop()
    assert mentions(step.pending(cluster.view()), "kube-ovn-controller"), (
        "without a pod, the message names the workload"
    )


# -- leadership --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("nb", "sb", "apart"), [(A, D, True), (D, A, True), (D, D, False), (A, A, False), (B, D, False), (A, B, False)]
)
def test_keep_together_step_moves_leader_if_old_and_new_node_each_lead_one_database(
    nb: str, sb: str, apart: bool
) -> None:
    executor = StubExecutor(healthy(4).lead(NB, nb).lead(SB, sb))
    step = KeepTogether("172.18.0.3", "172.18.0.6")
    assert step.satisfied(executor.view()) is not apart
    run(executor, plan(step))
    assert step.satisfied(executor.view())
    moved = [(m[1], m[2]) for m in executor.mutations]
    assert moved == ([(NB if nb == D else SB, D)] if apart else []), (
        "only the new node transfers leadership, and only once"
    )


@pytest.mark.parametrize("apart", [("172.18.0.5", "172.18.0.6"), ()])
def test_rollout_step_moves_leader_if_old_and_new_node_each_come_to_lead_one_database(apart: tuple[str, ...]) -> None:
    """The restart causes an election that makes the old node the nb leader while the new node leads sb."""
    executor = StubExecutor(healthy(4).lead(NB, A).lead(SB, D))
    executor.at(2.0, lambda: executor.cluster.lead(NB, C))
    step = RollNextPod(2, 4, last=C, apart=apart)

    def poll() -> bool:
        step.while_waiting(executor, executor.view())
        return executor.now() > 3.0

    executor.wait(poll, 9.0, "the pod")
    assert executor.mutations == ([("move_leadership", SB, D)] if apart else []), (
        "one transfer is needed, and none after the old node has left"
    )


def test_keep_together_step_retries_leadership_transfer_after_lost_response() -> None:
    executor = StubExecutor(healthy(4).lead(NB, C).lead(SB, D))
    outcomes = iter([Inconclusive("no answer"), None])

    def move(database: Database, via: str) -> Reply:
        if (error := next(outcomes)) is not None:
            raise error
        executor.cluster.lead(database, A)
        return Reply(0, "")

    executor.move_leadership = move  # type: ignore[method-assign]
    run(executor, plan(KeepTogether("172.18.0.5", "172.18.0.6")))
    assert next(outcomes, "asked twice") == "asked twice"


def test_keep_together_step_waits_while_database_has_no_leader() -> None:
    assert KeepTogether("172.18.0.3", "172.18.0.6").pending(healthy(4).leaderless(SB).view()).text == "sb has no leader"


def test_rollout_step_works_whether_rollout_is_paused_or_already_resumed() -> None:
    for resumed in (False, True):
        executor = about_to_roll()
        if resumed:
            executor.resume("ovn-central")
        run(executor, plan(RollNextPod(1, 3, last=A)))
        workload = executor.view().workload("ovn-central")
        assert workload is not None
        assert workload.paused


def test_rollout_step_is_blocked_if_node_ips_omits_member_to_be_restarted() -> None:
    """This can happen if a Helm upgrade reverts NODE_IPS while a new node is waiting for its restart."""
    cluster = rolling(healthy(3), ("172.18.0.9",))
    view = cluster.view()
    workload = view.workload("ovn-central")
    assert workload is not None
    victim = rollout_order.next_victim(view, workload)
    assert victim is not None
    assert victim.address is not None
    assert mentions(blocking_problem(RollNextPod(1, 3), cluster), victim.address, "NODE_IPS", "172.18.0.9")
    assert blocking_problem(RollNextPod(1, 3, leaver=victim.address), cluster) == "", (
        "the old node may be missing from NODE_IPS"
    )


def test_rollout_step_is_blocked_if_old_node_has_just_crashed() -> None:
    """If it was wiped, it rejoins with a new ID next to its stale member. Deleting its pod would then lose quorum."""
    step = RollNextPod(3, 3, last=C, leaver="172.18.0.5")
    cluster = healthy(3).rollout_halfway(AFTER, (A, B))
    assert blocking_problem(step, cluster) == ""
    assert is_blocked_by_unresponsive(step, healthy(3).rollout_halfway(AFTER, (A, B)).crash(C), C)
    dead = RollNextPod(3, 3, leaver="172.18.0.5")
    assert blocking_problem(dead, healthy(3).rollout_halfway(AFTER, (A, B)).crash(C)) == "", (
        "a plan for a dead node may roll its pod"
    )


def test_rollout_step_is_blocked_if_kubelet_rejected_pod_of_old_node() -> None:
    """The old node lost its label and then rebooted. Resuming the rollout would stop a second server."""
    step = RollNextPod(1, 3, last=C)
    cluster = rolling(healthy(3), AFTER).crash(C).label(C, None)
    cluster.put_pod(cluster.pod_on(C).name, phase="Failed")
    assert step.stage(cluster.view()) is RolloutStage.OUTDATED
    assert is_blocked_by_unresponsive(step, cluster, C)
    old = healthy(3).pod_on(C)
    cluster = rolling(healthy(3), AFTER)
    cluster.pods.append(replace(old, name="evicted-long-ago", phase="Failed", ready=False))
    cluster.pods.remove(cluster.pod_on(B))
    assert step.stage(cluster.view()) is not RolloutStage.OUTDATED, (
        "an old Failed pod next to a running one must be ignored"
    )


def test_failed_pod_on_labeled_node_does_not_block_interrupted_rollout() -> None:
    """A member's pod was deleted and not yet re-created, and its node has an old Failed pod."""
    step = RollNextPod(1, 3, last=C)
    cluster = rolling(healthy(3), AFTER).crash(B)
    cluster.put_pod(cluster.pod_on(B).name, phase="Failed")
    assert step.stage(cluster.view()) is not RolloutStage.OUTDATED
    assert blocking_problem(step, cluster) == "", "resuming the rollout creates the missing pod"


def test_rollout_stays_paused_if_node_ips_is_reverted_during_leadership_transfer() -> None:
    """A Helm upgrade makes the old pods match the template again, so none of them is outdated."""
    executor = StubExecutor(rolling(healthy(3)).lead(NB, C).lead(SB, C))
    real = executor.move_leadership

    def move(database: Database, via: str) -> Reply:
        executor.cluster.set_env("ovn-central", "NODE_IPS", executor.cluster.pod_on(A).env["NODE_IPS"])
        return real(database, via)

    executor.move_leadership = move  # type: ignore[method-assign]
    step = RollNextPod(1, 3, last=A)
    assert step.act(executor, executor.view()) is None
    assert "move_leadership" in [m[0] for m in executor.mutations]
    assert "resume" not in [m[0] for m in executor.mutations]


def test_final_check_detects_changes_by_other_clients() -> None:
    addresses = ("172.18.0.3", "172.18.0.4", "172.18.0.5")
    step = ConfirmEnd(addresses)
    assert step.pending(healthy(3, 1).view()) is None
    changed = {
        ("NODE_IPS", "ovn-central"): healthy(3, 1).set_env("ovn-central", "NODE_IPS", "172.18.0.3"),
        ("OVN_DB_IPS", "kube-ovn-controller"): healthy(3, 1).set_env("kube-ovn-controller", "OVN_DB_IPS", "172.18.0.3"),
        ("replica", 4, 3): healthy(3, 1).put_workload("ovn-central", replicas=4),
        (D, LABEL[0]): healthy(3, 1).label(D),
        (B, LABEL[0]): healthy(3, 1).label(B, None),
        ("172.18.0.5", "nb"): remove_third_member(healthy(3, 1)),
    }
    for data, cluster in changed.items():
        assert mentions(step.pending(cluster.view()), *data), data


def test_final_check_waits_long_enough_to_detect_delayed_kick() -> None:
    """Another client's kick is committed five seconds after the step starts."""
    executor = StubExecutor(healthy(3, 1), still=True)
    executor.at(5.0, lambda: remove_third_member(executor.cluster))
    with pytest.raises((Refused, StepFailed)) as caught:
        run(executor, plan(ConfirmEnd(("172.18.0.3", "172.18.0.4", "172.18.0.5"))))
    reason = ConfirmAddresses(("172.18.0.3", "172.18.0.4", "172.18.0.5")).pending(executor.view())
    assert mentions(reason, "172.18.0.5", NB)
    assert reason in caught.value.seen


def test_address_check_stops_run_if_node_ips_was_reverted() -> None:
    cluster = healthy(3).set_env("ovn-central", "NODE_IPS", ",".join(AFTER))
    assert ConfirmAddresses(AFTER).pending(cluster.view()) is None
    executor = StubExecutor(cluster.set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.4,172.18.0.5"), still=True)
    with pytest.raises((Refused, StepFailed)) as caught:
        run(executor, plan(ConfirmAddresses(AFTER)))
    assert mentions(caught.value.seen, "NODE_IPS", "172.18.0.3,172.18.0.4,172.18.0.5")


def test_blocked_step_suggests_command() -> None:
    view = healthy(3).view()
    member = ClearFiles(C, "172.18.0.5", view.directory).blocked(view)
    assert member is not None
    assert member.todo.endswith(f": ovnswap plan remove {C}")
    unresponsive_problem = Backup(Database.NB, C).blocked(healthy(3).crash(C).view())
    assert unresponsive_problem is not None
    assert "kubectl describe pod -n kube-system ovn-central-" in unresponsive_problem.todo


def test_keep_pod_for_last_step_reports_database_problem_before_pod_problem() -> None:
    cluster = healthy(3).leaderless(NB)
    cluster.put_pod(cluster.pod_on(C).name, ready=False)
    assert "nb" in blocking_problem(KeepPodForLast(C), cluster)


def test_health_check_and_restart_steps_cannot_be_reordered() -> None:
    """Neither step declares what it reads or writes."""
    assert projection.explain_swappable(AwaitInOrder(), RestartPod(A, "172.18.0.3", ("nb",))) == ""
