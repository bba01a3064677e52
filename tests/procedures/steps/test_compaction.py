"""Tests for the step that compacts the logs, for its place in plans, and for the advice that compacts first."""

from dataclasses import replace

import pytest

from harness.cluster import DATABASES, Database
from harness.errors import Inconclusive, StepFailed, WaitTimeout
from harness.executor import Reply
from harness.procedures import guarded, steps
from harness.procedures.advice.search import diagnose
from harness.procedures.plan import Plan
from harness.procedures.planning.saved_plans import reuse_saved_plan
from harness.procedures.recovery.final_steps import add_compaction
from tests.support.messages import mentions
from tests.support.stub_executor import StubExecutor
from tests.support.views import A, B, C, Cluster, healthy

NB, SB = DATABASES
STEP = steps.CompactLog(NB)


def change_status(cluster: Cluster, database: Database, node: str, **values: object) -> None:
    cluster.overrides[database, node] = lambda status: replace(status, **values)


class CompactingExecutor(StubExecutor):
    """A stub whose servers compact on request, and that records the time of each request."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.requests: list[tuple[str, float]] = []
        self.after_compaction = lambda node: None

    def compact_log(self, database: Database, via: str) -> Reply:
        self.requests.append((via, self.now()))
        change_status(self.cluster, database, via, log_start=self.cluster.raft[database].log_end)
        self.after_compaction(via)
        return Reply(0, "")

    @property
    def nodes(self) -> list[str]:
        return [node for node, _ in self.requests]


def run(executor: StubExecutor, step: steps.CompactLog = STEP) -> str:
    return step.act(executor, executor.view()).text


@pytest.mark.parametrize("leader", [A, B, C])
def test_step_compacts_each_member_once_and_leader_last(leader: str) -> None:
    executor = CompactingExecutor(healthy(3))
    executor.cluster.raft[NB].leader = leader
    assert not STEP.idle(executor.view(), executor.files)
    run(executor)
    assert sorted(executor.nodes) == [A, B, C]
    assert executor.nodes[-1] == leader
    assert STEP.idle(executor.view(), executor.files)


def test_step_also_replaces_later_snapshot_that_may_predate_joins() -> None:
    executor = CompactingExecutor(healthy(3).compact())
    run(executor)
    assert sorted(executor.nodes) == [A, B, C]


@pytest.mark.parametrize("values", [{"status": "joining cluster"}, {"unapplied": 3}], ids=["joining", "unapplied"])
def test_step_waits_for_member_that_lacks_membership(values: dict[str, object]) -> None:
    executor = CompactingExecutor(healthy(3))
    change_status(executor.cluster, NB, C, **values)
    executor.at(40, executor.cluster.overrides.clear)
    run(executor)
    assert sorted(executor.nodes) == [A, B, C]
    assert executor.requests[0][1] >= 40


def test_step_never_compacts_joining_server_that_it_does_not_wait_for() -> None:
    executor = CompactingExecutor(healthy(3))
    change_status(executor.cluster, NB, C, status="joining cluster")
    run(executor, steps.CompactLog(NB, (executor.cluster.address(C),)))
    assert executor.nodes == [B, A]


def test_step_waits_for_restarted_server_of_other_database_before_next_compaction() -> None:
    executor = CompactingExecutor(healthy(3))

    def restart_sb(node: str) -> None:
        if node == B:
            change_status(executor.cluster, SB, B, status="disconnected from the cluster")
            executor.at(30, lambda: executor.cluster.overrides.pop((SB, B)))

    executor.after_compaction = restart_sb
    run(executor)
    assert [(node, at >= 30) for node, at in executor.requests] == [(B, False), (C, True), (A, True)]


def test_step_names_member_on_failed_node_without_waiting() -> None:
    executor = CompactingExecutor(healthy(3).kill(C))
    compacted, _, others = run(executor).partition("NOT COMPACTED")
    assert executor.nodes == [B, A]
    assert mentions(others, C)
    assert not mentions(compacted, C)


def test_step_times_out_if_server_on_ready_node_stays_down() -> None:
    executor = CompactingExecutor(healthy(3).crash(C))
    with pytest.raises(WaitTimeout, match=executor.cluster.address(C)):
        run(executor)
    assert executor.requests == []


def test_step_leaves_single_member_uncompacted() -> None:
    executor = CompactingExecutor(healthy(1))
    run(executor)
    assert executor.requests == []


@pytest.mark.parametrize("reply", [Reply(2, "No space left on device"), Reply(0, "")], ids=["error", "no effect"])
def test_step_fails_if_log_stays_unchanged(reply: Reply) -> None:
    executor = CompactingExecutor(healthy(3))
    executor.compact_log = lambda *_: reply
    with pytest.raises(StepFailed) as caught:
        run(executor)
    assert mentions(caught.value.seen, B)
    assert reply.text in caught.value.seen


def test_step_accepts_compaction_whose_command_timed_out() -> None:
    executor = CompactingExecutor(healthy(3))

    def time_out(_node: str) -> None:
        raise Inconclusive("timed out")

    executor.after_compaction = time_out
    run(executor)
    assert executor.nodes == [B, C, A]


def build_plan(*plan_steps: steps.Step) -> Plan:
    return replace(guarded.remove(healthy(3).view(), C), verb="recover", steps=plan_steps, notes=())


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        (healthy(3).compact(), [NB]),
        (healthy(3), [NB, SB]),
        (healthy(3).compact().leaderless(SB), [NB, SB]),
        (healthy(1), []),
    ],
    ids=["sb is compacted", "sb is not compacted", "sb is unknown", "one member"],
)
def test_plan_compacts_between_joins_and_clients(cluster: Cluster, expected: list[Database]) -> None:
    join, reset = steps.AwaitVoter(A, cluster.address(A), ("10.0.0.9",)), steps.ResetAgents()
    plan = add_compaction(cluster.view(), build_plan(join, reset), [NB])
    assert plan.steps == (join, *(steps.CompactLog(database, join.down) for database in expected), reset)


def test_compaction_does_not_wait_for_hosts_that_last_restart_ignores() -> None:
    cluster = healthy(3)
    restart = steps.RestartPod(A, cluster.address(A), ("nb",), (cluster.address(C),))
    plan = add_compaction(cluster.compact().view(), build_plan(restart), [NB])
    assert plan.steps == (restart, steps.CompactLog(NB, restart.following))


def test_saved_plan_without_compaction_keeps_its_steps_and_gets_note() -> None:
    view, saved = healthy(3).view(), build_plan(steps.ResetAgents())
    current = add_compaction(view, saved, [NB])
    reused = reuse_saved_plan(saved, current, view)
    assert reused.steps == saved.steps
    assert len(reused.notes) == 1
    assert reuse_saved_plan(current, current, view).notes == ()


def list_compactions(cluster: Cluster) -> list[str]:
    return [line for check in diagnose(cluster.view()) for line in check.commands if "ovsdb-server/compact" in line]


def test_advice_compacts_only_servers_with_bootstrap_snapshot_and_leader_last() -> None:
    cluster = healthy(5).kill(C)
    cluster.raft[SB].log_start = 300
    change_status(cluster, NB, B, log_start=300)
    (command,) = set(list_compactions(cluster))
    pods = command.removeprefix("for p in ").partition(";")[0].split()
    assert NB.schema in command
    assert set(pods) == {pod.name for pod in cluster.central() if pod.node not in (B, C)}
    assert pods[-1] == cluster.pod_on(A).name


def test_one_line_advice_includes_compaction_commands() -> None:
    finding = diagnose(healthy(3).kill(A).view())[0]
    assert len(finding.commands) == 2
    assert all(command in finding.one_line_fix for command in finding.commands)


def test_advice_compacts_last_running_member_without_quorum() -> None:
    assert list_compactions(healthy(3).kill(A).kill(B))


@pytest.mark.parametrize(
    "cluster",
    [
        healthy(3),
        healthy(3).compact().kill(A),
        healthy(3, 1).put_node("kube-ovn-control-plane4", ready=False),
        healthy(3).ghost(NB, B),
        healthy(3).kill(A).kill(B).kill(C),
    ],
    ids=["healthy", "compacted", "non-member is down", "stale member", "no server runs"],
)
def test_advice_omits_compaction_that_protects_nothing(cluster: Cluster) -> None:
    assert list_compactions(cluster) == []


def test_bootstrap_snapshot_does_not_block_replacement_of_failed_node() -> None:
    assert not guarded.replace(healthy(3, 1).kill(A).view(), A, "kube-ovn-control-plane4").refusals
