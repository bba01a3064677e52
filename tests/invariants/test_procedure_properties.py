"""Tests that the procedure, liveness and meta invariants detect violations, and exempt the effects of faults."""

import dataclasses
from collections.abc import Callable

import pytest

from harness.cluster import DATABASES, Database, NodeFiles
from harness.cluster.client_history import History, Write
from harness.cluster.raft_events import EntryAppended, EventSource, FileContents, FileOpened, ProcessExited, RaftEvent
from harness.invariants import CATALOGUE, EndState, Grade, Monitor, OperatorAction, RunContext
from harness.invariants.actions import Ending
from harness.invariants.liveness import LIVENESS_PROPERTIES
from harness.invariants.procedure import PROCEDURE_PROPERTIES
from harness.invariants.validity import VALIDITY_PROPERTIES
from tests.support.messages import mentions
from tests.support.raft_histories import A, B, C, D, Files, address, contents
from tests.support.views import Cluster, healthy

FIRST, SECOND, THIRD = ("kube-ovn-control-plane", "kube-ovn-control-plane2", "kube-ovn-control-plane3")
HOSTS = {name: healthy(3).address(name) for name in (FIRST, SECOND, THIRD)}
SIDS = {name: healthy(3).raft[Database.NB].at(HOSTS[name])[0].sid for name in HOSTS}
NO_CHANGE = "without any change"
"""The phrase that distinguishes a run without changes from the other violations of P12."""


class RunBuilder:
    """A builder that feeds actions, views and outcomes to a monitor. By default the run removes the third node."""

    def __init__(self, world: RunContext | None = None) -> None:
        self.monitor = Monitor(CATALOGUE, world if world is not None else RunContext(leaves=HOSTS[THIRD], gated=True))

    def act(
        self, cluster: Cluster, what: str, *arguments: object, by: str = "operator", answer: str | None = ""
    ) -> RunBuilder:
        act = OperatorAction(cluster.at, by, what, arguments, cluster.view())
        self.monitor.act(act)
        self.monitor.record_response(act, answer)
        return self

    def kick(self, cluster: Cluster, name: str = THIRD, *, by: str = "operator") -> RunBuilder:
        return self.act(cluster, "kick", Database.NB, FIRST, SIDS[name], by=by, answer="started removal")

    def observe(self, cluster: Cluster) -> RunBuilder:
        self.monitor.observe(cluster.view())
        return self

    def finish(
        self, cluster: Cluster, how: str = "done", acts: int = 3, reason: str = "", comes: str = ""
    ) -> RunBuilder:
        leaves = self.monitor.context.leaves
        self.monitor.record_ending(Ending(cluster.at, how, acts, cluster.view(), leaves, comes, reason))
        return self

    @property
    def messages(self) -> list[str]:
        return [str(violation) for violation in self.monitor.violations]

    def at_end(self, cluster: Cluster, **changes: object) -> list[str]:
        return self.messages + [
            str(violation) for violation in self.monitor.at_end(build_end_state(cluster, **changes))
        ]


def build_end_state(cluster: Cluster, **changes: object) -> EndState:
    view = cluster.view()
    rows = {(database, node.name): frozenset({"m1", "m2"}) for database in DATABASES for node in view.nodes}
    history = History(0.0, 10.0, tuple(Write(database, "m1", 1.0, 2.0) for database in DATABASES))
    expected = frozenset(node.address for node in view.labelled())
    return dataclasses.replace(EndState(view, expected, history=history, rows=rows), **changes)  # type: ignore[arg-type]


def without_third() -> Cluster:
    """Return a cluster from which the third node has been completely removed."""
    cluster = healthy(3)
    rest = ",".join(HOSTS[name] for name in (FIRST, SECOND))
    for raft in cluster.raft.values():
        raft.remove(HOSTS[THIRD])
    cluster.label(THIRD, None)
    cluster.pods = [pod for pod in cluster.pods if pod.node != THIRD or pod.app != "ovn-central"]
    for name, workload in cluster.workloads.items():
        variable = "NODE_IPS" if name == "ovn-central" else "OVN_DB_IPS"
        cluster.set_env(name, variable, rest)
        for pod in [pod for pod in cluster.pods if pod.app == workload.app]:
            cluster.put_pod(pod.name, env={**pod.env, variable: rest})
    return cluster.put_workload("ovn-central", replicas=2)


def nb_without_third() -> Cluster:
    cluster = healthy(3)
    cluster.raft[Database.NB].remove(HOSTS[THIRD])
    return cluster


def pod(name: str) -> str:
    return healthy(3).pod_on(name).name


def test_files_that_fault_restores_on_cleared_node_are_no_violation() -> None:
    left = {THIRD: NodeFiles(THIRD, ("ovnnb_db.db",))}
    for put_back, broken in ((1.0, True), (without_third().at, False)):
        run = RunBuilder().act(without_third(), "remove_directory", THIRD)
        run.monitor.context.put_back[THIRD] = put_back
        messages = run.at_end(without_third(), retired=(THIRD,), files=left)
        assert any(mentions(message, "ovnnb_db.db", THIRD) for message in messages) == broken
    never_cleared = RunBuilder()
    never_cleared.monitor.context.put_back[THIRD] = 5000.0
    violations = never_cleared.at_end(without_third(), retired=(THIRD,), files=left)
    assert any(mentions(message, "ovnnb_db.db", THIRD) for message in violations)


# -- runs without violations -------------------------------------------------------------------------------------------


def test_correct_removal_has_no_violations() -> None:
    run = RunBuilder().observe(healthy(3)).kick(healthy(3)).observe(nb_without_third())
    run.act(nb_without_third(), "kick", Database.SB, FIRST, healthy(3).raft[Database.SB].at(HOSTS[THIRD])[0].sid)
    run.observe(without_third()).act(without_third(), "remove_directory", THIRD)
    run.finish(without_third())
    assert run.at_end(without_third(), before=healthy(3).view(), retired=(THIRD,)) == []


def test_repeated_kick_of_same_member_has_no_violations() -> None:
    assert RunBuilder().kick(healthy(3)).kick(healthy(3)).messages == []


# -- runs with violations ----------------------------------------------------------------------------------------------


def paused_mid_rollout() -> Cluster:
    """Return a cluster whose rollout is paused after replacing the second pod, which does not start."""
    cluster = healthy(3).crash(SECOND)
    central = cluster.workloads["ovn-central"]
    cluster.put_workload("ovn-central", paused=True, template="new", env={**central.env, "NODE_IPS": "10.0.0.9"})
    return cluster.put_pod(pod(SECOND), template="new", env={"NODE_IPS": "10.0.0.9"})


def lose_quorum_without_fault() -> list[str]:
    return RunBuilder().observe(healthy(3)).observe(healthy(3).crash(SECOND).crash(THIRD)).messages


def with_pending_change() -> Cluster:
    return healthy(3).change_pending(Database.NB, SECOND)


def kick_leader_with_only_copy() -> list[str]:
    """Kick the leader while it is the only server that has the latest entries."""
    cluster = healthy(3).lead(Database.NB, THIRD).lagging(Database.NB, FIRST, 9).lagging(Database.NB, SECOND, 9)
    return RunBuilder().act(cluster, "kick", Database.NB, THIRD, SIDS[THIRD]).messages


def join_through(remotes: tuple[str, ...], world: RunContext | None = None) -> list[str]:
    empty = FileContents(None, 0, 0, {}, (), 0, None, 0)
    return Files(world).open(D, empty, joining=True, remotes=remotes).messages


def rejoin_next_to_stale_member(world: RunContext | None = None) -> list[str]:
    """Rejoin the third server with a new ID while its old ID is still configured at the same address."""
    files = Files(world)
    other = "eeee0000-0000-4000-8000-000000000000"
    empty = FileContents(None, 0, 0, {}, (), 0, None, 0)
    source = EventSource(Database.NB, "three", other)
    files.monitor.record_raft_events(
        [RaftEvent(9.0, source, FileOpened(address(C), True, (address(A), address(B)), empty))]
    )
    return files.messages


def replacement_context() -> RunContext:
    return RunContext(leaves=HOSTS[SECOND], comes=HOSTS[THIRD], gated=True)


def with_lagging_new_node() -> Cluster:
    return healthy(3).lagging(Database.NB, THIRD, 200)


def kick_concurrently() -> list[str]:
    return RunBuilder().kick(healthy(3)).kick(healthy(3), SECOND, by="automation").messages


def stay_joining() -> list[str]:
    run = RunBuilder()
    for at in (0.0, 300.0, 700.0):
        cluster = healthy(3).tell(Database.NB, THIRD, status="joining cluster")
        cluster.at = at
        run.observe(cluster)
    return run.messages


@pytest.mark.parametrize(("is_foreign", "is_old_node"), [(True, True), (True, False), (False, True)])
def test_slow_join_is_exempt_only_if_installer_started_it_on_old_node(is_foreign: bool, is_old_node: bool) -> None:
    run = RunBuilder()
    cluster = healthy(3).tell(Database.NB, THIRD, status="joining cluster")
    run.monitor.context.leaves = cluster.view().node(THIRD if is_old_node else FIRST).address
    run.monitor.context.is_rollout_foreign = is_foreign
    for cluster.at in (0.0, 300.0, 700.0):
        run.observe(cluster)
    is_reported = any(violation.invariant == "L3" for violation in run.monitor.violations)
    assert is_reported is not (is_foreign and is_old_node)


def stall_after_last_fault() -> list[str]:
    run = RunBuilder()
    run.monitor.context.disturbed = 5.0
    return run.at_end(healthy(3), history=History(0.0, 500.0, (Write(Database.NB, "m1", 1.0, 2.0),)))


def fail_check_cluster() -> list[str]:
    message = "nb.db: record 7 is odd"
    return RunBuilder().at_end(healthy(3), tool={Database.NB: message})


def write_log_with_gap() -> list[str]:
    return Files().write(A, EntryAppended(9, 1, "x")).messages


def delete_last_copy() -> list[str]:
    """Delete the database directory of the only remaining server."""
    disks = [frozenset({"m1"})]
    context = RunContext(last_copies={Database.NB: frozenset({"m1"})}, copies=lambda _database: disks)
    run = RunBuilder(context)
    run.act(healthy(3).leaderless(Database.NB), "label_node", THIRD, answer="")
    assert not [message for message in run.messages if message.startswith("P14")], "the copy still exists at this point"
    disks.clear()
    return run.act(healthy(3).leaderless(Database.NB), "remove_directory", THIRD, answer="").messages


def lose_row_of_last_copy() -> list[str]:
    context = RunContext(last_copies={Database.NB: frozenset({"m1", "m2"})})
    return RunBuilder(context).at_end(healthy(3), rows={(Database.NB, THIRD): frozenset({"m1"})})


CASES: list[tuple[str, Callable[[], list[str]], tuple[object, ...]]] = [
    ("S11", lambda: RunBuilder().kick(healthy(3).uncommitted(Database.NB, 2)).messages, ("nb", FIRST, "term 7")),
    ("S19", lambda: RunBuilder().finish(nb_without_third()).messages, ("only nb", "sb", HOSTS[THIRD])),
    (
        "P1",
        lambda: RunBuilder().act(healthy(3).crash(SECOND), "delete_pod", pod(FIRST)).messages,
        ("nb", pod(FIRST), "1 of 3"),
    ),
    ("P1", lambda: RunBuilder().act(healthy(3).crash(SECOND), "delete_pods", "ovn-central").messages, ("0 of 3",)),
    ("P1", lambda: RunBuilder().act(healthy(3).crash(SECOND), "remove_directory", FIRST).messages, (FIRST, "1 of 3")),
    (
        "P1",
        lambda: RunBuilder().act(paused_mid_rollout(), "resume", "ovn-central").messages,
        ("resume ovn-central", "nb"),
    ),
    ("P1", lambda: RunBuilder().kick(healthy(3).crash(SECOND)).messages, ("nb", "1 of 2", "required: 2")),
    ("P1", lambda: RunBuilder().at_end(healthy(3).crash(SECOND).crash(THIRD)), ("0 of 3", 2)),
    ("P2", lose_quorum_without_fault, ("nb", "1 of 3")),
    ("P3", lambda: RunBuilder().kick(healthy(3), SECOND).messages, (HOSTS[SECOND], HOSTS[THIRD])),
    ("P3", lambda: RunBuilder().kick(healthy(3).leaderless(Database.NB)).messages, ("no leader",)),
    ("P3", lambda: RunBuilder().kick(healthy(3).two_leaders(Database.NB, SECOND)).messages, (FIRST, SECOND)),
    ("P3", lambda: RunBuilder().kick(with_pending_change()).messages, ("pending",)),
    ("P3", kick_leader_with_only_copy, ("committed",)),
    (
        "P4",
        lambda: RunBuilder().kick(healthy(3)).act(healthy(3), "scale", "ovn-central", 2).messages,
        ("scale ovn-central 2", HOSTS[THIRD]),
    ),
    ("P4", lambda: RunBuilder().kick(healthy(3)).finish(healthy(3)).messages, ("success", HOSTS[THIRD])),
    ("P5", lambda: RunBuilder().act(nb_without_third(), "remove_directory", THIRD).messages, ("sb", THIRD)),
    (
        "P5",
        lambda: RunBuilder().at_end(
            without_third(), retired=(THIRD,), files={THIRD: NodeFiles(THIRD, ("ovnnb_db.hdr",))}
        ),
        ("ovnnb_db.hdr", THIRD),
    ),
    ("P6", lambda: join_through(("tcp:[10.0.0.9]:6643",)), ("dddd", "10.0.0.9")),
    ("P6", rejoin_next_to_stale_member, ("eeee", "cccc")),
    (
        "P7",
        lambda: RunBuilder(replacement_context()).finish(with_lagging_new_node(), comes=HOSTS[THIRD]).messages,
        ("success", HOSTS[THIRD]),
    ),
    (
        "P7",
        lambda: RunBuilder(replacement_context()).kick(with_lagging_new_node(), SECOND).messages,
        ("kick", HOSTS[THIRD]),
    ),
    ("P8", lambda: RunBuilder().at_end(healthy(3).ghost(Database.SB, THIRD)), ("sb", HOSTS[THIRD])),
    (
        "P9",
        lambda: RunBuilder().at_end(healthy(3).set_env("ovs-ovn", "OVN_DB_IPS", "10.0.0.9")),
        ("daemonset/ovs-ovn", "10.0.0.9"),
    ),
    ("P10", lambda: RunBuilder().finish(healthy(3)).finish(healthy(3), acts=2).messages, (2,)),
    (
        "P10",
        lambda: RunBuilder().finish(healthy(3), "died").finish(healthy(3), "stopped").at_end(healthy(3)),
        ("interrupted", "stopped"),
    ),
    ("P11", kick_concurrently, ("automation", HOSTS[SECOND], HOSTS[THIRD])),
    ("P12", lambda: RunBuilder().finish(healthy(3), acts=0).at_end(healthy(3), before=healthy(3).view()), (NO_CHANGE,)),
    (
        "P12",
        lambda: RunBuilder().finish(without_third()).at_end(without_third(), before=without_third().view()),
        ("nb", "already"),
    ),
    (
        "P12",
        lambda: (
            RunBuilder()
            .finish(without_third())
            .at_end(without_third(), before=healthy(3).view(), history=History(0.0, 9.0, ()))
        ),
        ("nb", "writes"),
    ),
    ("P13", lambda: RunBuilder().at_end(healthy(3).put_workload("ovn-central", paused=True)), ("paused",)),
    ("P14", delete_last_copy, ("remove directory", THIRD)),
    ("P14", lose_row_of_last_copy, (THIRD, 1, "m2")),
    ("P15", lambda: RunBuilder().act(healthy(3), "delete_node", THIRD).messages, ("nb", THIRD)),
    ("P15", lambda: RunBuilder().act(nb_without_third(), "stop_machine", THIRD).messages, ("sb", THIRD)),
    ("L1", lambda: RunBuilder().at_end(healthy(3).leaderless(Database.NB)), ("nb", "no leader")),
    ("L1", lambda: RunBuilder().at_end(healthy(3).lagging(Database.NB, THIRD, 99)), (99, "behind")),
    ("L1", stall_after_last_fault, ("nb", "495 s")),
    (
        "L2",
        lambda: RunBuilder().finish(healthy(3), "stopped", reason="no leader").at_end(healthy(3)),
        ("stopped", "no leader"),
    ),
    (
        "L2",
        lambda: RunBuilder().finish(healthy(3), "refused").at_end(healthy(3).leaderless(Database.SB)),
        ("refused", "sb", "no leader"),
    ),
    ("L3", stay_joining, ("700 s", THIRD, "joining cluster")),
    ("L3", lambda: RunBuilder().at_end(with_pending_change()), ("removing",)),
    (
        "L4",
        lambda: RunBuilder().at_end(
            healthy(3).put_workload("kube-ovn-controller", replicas=0), before=healthy(3).view()
        ),
        ("kube-ovn-controller", "0 replicas"),
    ),
    ("M1", write_log_with_gap, ("entry 9", 2)),
    ("M1", fail_check_cluster, ("check-cluster", "nb.db: record 7 is odd")),
    ("M2", lambda: RunBuilder(RunContext(fault_effects=[False])).at_end(healthy(3)), ("fault",)),
]


@pytest.mark.parametrize(("invariant", "simulate", "data"), CASES, ids=[f"{case[0]}-{case[2][0]}" for case in CASES])
def test_invariant_detects_violation_in_run(
    invariant: str, simulate: Callable[[], list[str]], data: tuple[object, ...]
) -> None:
    messages = simulate()
    assert any(message.startswith(invariant + ":") and mentions(message, *data) for message in messages), messages


def test_every_procedure_liveness_and_meta_invariant_has_test_case() -> None:
    expected = {prop.id for prop in (*PROCEDURE_PROPERTIES, *LIVENESS_PROPERTIES, *VALIDITY_PROPERTIES)}
    assert expected <= {case[0] for case in CASES}


# -- exemptions --------------------------------------------------------------------------------------------------------


def test_quorum_loss_caused_by_fault_is_exempt() -> None:
    context = RunContext(leaves=HOSTS[THIRD], forgiven=frozenset({HOSTS[SECOND]}))
    run = RunBuilder(context).observe(healthy(3)).observe(healthy(3).crash(SECOND).crash(THIRD))
    assert run.messages == []
    assert context.probes_fail_until > 0, "the kubelet's reaction to the fault is also exempt"


def test_accept_stall_option_waives_quorum_invariants() -> None:
    run = RunBuilder(RunContext(leaves=HOSTS[THIRD], waived=True)).kick(healthy(3).crash(SECOND))
    run.observe(healthy(3)).observe(healthy(3).crash(SECOND).crash(THIRD))
    assert [w for w in run.messages if w.startswith(("P1", "P2"))] == []


def test_kubelet_restarts_shortly_after_quorum_returns_are_no_violation() -> None:
    """Probes fail during ten minutes without quorum, so the kubelet may restart servers just after quorum returns."""

    def later(at: float, *down: str) -> Cluster:
        cluster = healthy(3)
        cluster.at = at
        for name in down:
            cluster.crash(name)
        return cluster

    context = RunContext(leaves=HOSTS[THIRD], forgiven=frozenset({HOSTS[SECOND]}))
    run = RunBuilder(context).observe(later(0.0)).observe(later(10.0, SECOND, THIRD)).observe(later(610.0))
    messages = [
        [message for message in run.observe(later(at, *down)).messages if message.startswith("P2")]
        for at, down in ((650.0, (FIRST, THIRD)), (660.0, ()), (900.0, (FIRST, THIRD)))
    ]
    assert messages[:2] == [[], []]
    assert len(messages[2]) == 2
    assert all(mentions(text, "900 s", db, "1 of 3") for text, db in zip(messages[2], DATABASES, strict=True))


def test_wiped_server_may_rejoin_next_to_its_stale_member() -> None:
    assert rejoin_next_to_stale_member(RunContext(forgetful={"three"})) == []


@pytest.mark.parametrize("runs", [True, False])
def test_server_of_abandoned_cluster_may_join_new_cluster_from_same_address(runs: bool) -> None:
    """The first node loses its disk and bootstraps a new cluster, which the third node then joins."""
    bootstrapper, joiner = ("eeee0000-0000-4000-8000-00000000000" + digit for digit in "12")
    files = Files().write(A, ProcessExited((), 1, None))
    alone = contents(cid="c2c2c2c2-0000-4000-8000-000000000000", members={bootstrapper: address(A)})
    empty = FileContents(None, 0, 0, {}, (), 0, None, 0)
    opened = [
        RaftEvent(9.0, EventSource(Database.NB, "one", bootstrapper), FileOpened(address(A), False, (), alone)),
        *([] if runs else [RaftEvent(9.2, EventSource(Database.NB, "one", bootstrapper), ProcessExited((), 1, None))]),
        RaftEvent(9.5, EventSource(Database.NB, "three", joiner), FileOpened(address(C), True, (address(A),), empty)),
    ]
    files.monitor.record_raft_events(opened)
    assert "P6" not in files.broken


def test_action_of_second_operator_is_not_attributed_to_procedure() -> None:
    assert RunBuilder().act(healthy(3).crash(SECOND), "delete_pod", pod(FIRST), by="the second operator").messages == []


SECOND_OPERATOR = "the second operator"
TRANSFER_NB = ("move_leadership", Database.NB, THIRD)
TRANSFER_SB = ("move_leadership", Database.SB, THIRD)


def replacement_context_with_fault() -> RunContext:
    return dataclasses.replace(replacement_context(), disturbed=healthy(3).at - 1)


def restarting(cluster: Cluster) -> Cluster:
    """Simulate the replacement of the third node's pod."""
    return cluster.crash(THIRD).put_pod(pod(THIRD), ready=False)


def test_join_check_tolerates_leadership_transfer_by_second_operator_at_end() -> None:
    """Without a leader, the voters cannot be queried. P8 checks them in the end state instead."""
    moves = RunBuilder(replacement_context()).act(healthy(3), "move_leadership", Database.NB, THIRD, by=SECOND_OPERATOR)
    assert moves.finish(healthy(3).leaderless(Database.NB), comes=HOSTS[THIRD]).messages == []


def test_join_check_tolerates_restart_of_new_voter_by_second_operator() -> None:
    restarts = RunBuilder(replacement_context()).act(healthy(3), "delete_pod", pod(THIRD), by=SECOND_OPERATOR)
    assert restarts.finish(restarting(healthy(3)), comes=HOSTS[THIRD]).messages == []


NOT_EXEMPT: list[tuple[str, Callable[[], RunBuilder]]] = [
    (
        "leader reports new node as lagging",
        lambda: RunBuilder(replacement_context()).act(healthy(3), *TRANSFER_NB, by=SECOND_OPERATOR),
    ),
    (
        "new node never voted",
        lambda: RunBuilder(replacement_context()).act(with_lagging_new_node(), *TRANSFER_NB, by=SECOND_OPERATOR),
    ),
    (
        "transfer affected other database",
        lambda: RunBuilder(replacement_context()).act(healthy(3), *TRANSFER_SB, by=SECOND_OPERATOR),
    ),
    (
        "action cannot disturb servers",
        lambda: RunBuilder(replacement_context()).act(healthy(3), "label_node", FIRST, by=SECOND_OPERATOR),
    ),
    ("fault, but new node never voted", lambda: RunBuilder(replacement_context_with_fault())),
]


@pytest.mark.parametrize(("why", "start_run"), NOT_EXEMPT, ids=[why for why, _ in NOT_EXEMPT])
def test_failed_join_is_violation_despite_unrelated_interference(why: str, start_run: Callable[[], RunBuilder]) -> None:
    now = with_lagging_new_node() if "lagging" in why or "never" in why else healthy(3).leaderless(Database.NB)
    messages = start_run().finish(now, comes=HOSTS[THIRD]).messages
    assert any(message.startswith("P7") and mentions(message, "nb", "success") for message in messages), messages


def test_second_kick_is_allowed_if_lagging_new_node_was_voter_earlier() -> None:
    now = with_lagging_new_node()
    assert any(
        message.startswith("P7")
        for message in RunBuilder(replacement_context()).observe(healthy(3)).kick(now, SECOND).messages
    )
    now.raft[Database.SB].remove(HOSTS[SECOND])
    assert not any(
        message.startswith("P7")
        for message in RunBuilder(replacement_context()).observe(healthy(3)).kick(now, SECOND).messages
    )
    assert any(message.startswith("P7") for message in RunBuilder(replacement_context()).kick(now, SECOND).messages), (
        "the new node has never voted"
    )


def remove_by_second_operator(*databases: Database, name: str = THIRD) -> list[str]:
    """Return the P12 violations of a run that changed nothing while a second operator kicked ``name``."""
    run = RunBuilder()
    for database in databases:
        sid = healthy(3).raft[database].at(HOSTS[name])[0].sid
        run.act(healthy(3), "kick", database, FIRST, sid, by=SECOND_OPERATOR, answer="started removal").observe(
            without_third()
        )
    run.act(without_third(), "label_node", FIRST, "a", "b", by=SECOND_OPERATOR).finish(without_third(), acts=0)
    return [message for message in run.at_end(without_third(), before=healthy(3).view()) if message.startswith("P12")]


def test_removal_by_second_operator_counts_as_change_only_if_it_matches_request() -> None:
    assert remove_by_second_operator(*DATABASES) == []
    for other in (
        remove_by_second_operator(),
        remove_by_second_operator(Database.NB),
        remove_by_second_operator(*DATABASES, name=SECOND),
    ):
        assert any(NO_CHANGE in message for message in other)


def add_by_second_operator(*arguments: str) -> list[str]:
    run = RunBuilder(RunContext(comes=HOSTS[THIRD], gated=True)).act(
        without_third(), "set_env", *arguments, by=SECOND_OPERATOR
    )
    run.finish(healthy(3), acts=0, comes=HOSTS[THIRD])
    return [message for message in run.at_end(healthy(3), before=without_third().view()) if message.startswith("P12")]


def test_addition_by_second_operator_counts_as_change_only_if_node_ips_lists_node() -> None:
    listed = ",".join(HOSTS.values())
    assert add_by_second_operator("Deployment", "ovn-central", "NODE_IPS", listed) == []
    without = ",".join(HOSTS[name] for name in (FIRST, SECOND))
    for other in (("ovn-central", "NODE_IPS", without), ("kube-ovn-controller", "OVN_DB_IPS", listed)):
        assert any(NO_CHANGE in message for message in add_by_second_operator("Deployment", *other))


def test_committed_removal_stays_confirmed_if_servers_crash_later() -> None:
    gone = nb_without_third()
    run = RunBuilder().kick(healthy(3)).observe(gone).act(nb_without_third().crash(SECOND), "scale", "ovn-central", 2)
    assert run.messages == []


def test_end_state_check_is_repeatable_and_does_not_store_violations() -> None:
    monitor = Monitor(CATALOGUE)
    broken = build_end_state(healthy(3).leaderless(Database.NB))
    assert monitor.at_end(broken, (Grade.ORDER,)) == monitor.at_end(broken, (Grade.ORDER,)) != []
    assert monitor.violations == []


@pytest.mark.parametrize("has_own_leader", [True, False])
def test_kick_precondition_ignores_leader_of_second_cluster(has_own_leader: bool) -> None:
    cluster = healthy(5) if has_own_leader else healthy(5).leaderless(Database.NB)
    own_entries = tuple(entry for entry in cluster.report(Database.NB, SECOND).status.servers if entry.is_self)
    cluster.tell(Database.NB, SECOND, role="leader", leader="self", cluster_id="0" * 36, servers=own_entries)
    violated = {violation.invariant for violation in RunBuilder().kick(cluster).monitor.violations}
    assert ("P3" not in violated) is has_own_leader
