"""Let Kube-OVN's leader checker kick a stale member between a route's last check and its own kick."""

from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from fake_raft import Process
from harness import ClusterSpec, Fault, FaultKind, Tape
from harness.cluster import DATABASES, Database, health
from harness.cluster.runs.lab_state import CheckerActionKind
from harness.errors import StepFailed
from harness.executor import Reply
from harness.invariants import Monitor, OperatorAction
from harness.invariants.actions import AUTOMATION, OPERATOR
from harness.invariants.procedure.kicks import KickPrecondition
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.rules.catalogue import Route
from harness.procedures.steps import RemoveStale
from tests.support.safety_rules.routes import OPERATORS, Task
from tests.support.truth.lab import Lab

SPEC = ClusterSpec(members=3, spares=1, versions=V1_17_6)
FOLLOWER, LEADER, WIPED, SPARE = SPEC.node_names()


@pytest.fixture
def lab():
    """Yield a cluster in which one node has lost its files, and has rejoined with new server IDs."""
    with closing(Lab(SPEC, Tape(), since=0.0)) as cluster:
        cluster.choose_leader(LEADER, DATABASES)
        cluster.sleep(40.0)
        cluster.inject(Fault(FaultKind.WIPE, (WIPED,)))
        cluster.inject(Fault(FaultKind.CRASH, (WIPED,)))
        cluster.sleep(40.0)
        assert health.duplicate_hosts(cluster.view(), Database.NB)
        yield cluster


def await_checker_kick(lab):
    """Return while the checker's kick is uncommitted. Slow followers keep it in that state for a second."""
    for node in (FOLLOWER, WIPED):
        lab.inject(Fault(FaultKind.SLOW_DISK, (node,)))
    deadline = lab.now() + 180.0
    while not any(event.kind is CheckerActionKind.KICK for event in lab.list_events()):
        assert lab.now() < deadline
        lab.sleep(0.5)
    for node in (FOLLOWER, WIPED):
        lab.inject(Fault(FaultKind.MEND, (node,)))
    assert lab.view().leader(Database.NB)[1].change_pending


def lose_race(lab, monkeypatch, *, is_committed):
    """Delay the first kick until the checker has sent its own. Return a list that receives its reply."""
    kick, replies = Process.kick, []

    def kick_late(server, text):
        if all(server is not own for _, own in lab.machines.servers(Database.NB)):
            return kick(server, text)  # An export simulates its plan in another lab.
        monkeypatch.setattr(Process, "kick", kick)
        await_checker_kick(lab)
        if is_committed:
            lab.sleep(5.0)
        replies.append(kick(server, text))
        return replies[0]

    monkeypatch.setattr(Process, "kick", kick_late)
    return replies


@pytest.mark.parametrize("is_committed", [False, True], ids=["in-progress", "committed"])
@pytest.mark.parametrize(
    "route", [route if route is Route.APPLY else pytest.param(route, marks=pytest.mark.slow) for route in OPERATORS]
)
def test_route_continues_if_checker_kicks_stale_member_first(lab, route, is_committed, monkeypatch, tmp_path):
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "replace", FOLLOWER, SPARE, reconcile=True), view, lab.files)
    first, last = (number for number, step in enumerate(plan.steps, 1) if isinstance(step, RemoveStale))
    running = {database: {status.server_id[:4] for _, status in view.statuses(database)} for database in DATABASES}
    assert OPERATORS[Route.APPLY](Task(lab, plan, view, range(1, first), 600.0, tmp_path))
    replies = lose_race(lab, monkeypatch, is_committed=is_committed)

    assert OPERATORS[route](Task(lab, plan, view, range(first, last + 1), 600.0, tmp_path))

    assert [reply.code for reply in replies] == [2]
    lab.sleep(5.0)
    for database in DATABASES:
        assert {entry.sid4 for entry in health.members(lab.view(), database)} == running[database]


def test_rejected_kick_fails_if_stale_member_remains(lab, monkeypatch):
    monkeypatch.setattr(lab, "kick", lambda *_arguments: Reply(2, "unknown server"))
    with pytest.raises(StepFailed):
        RemoveStale(Database.NB, WIPED, SPEC.address(WIPED)).act(lab, lab.view())


@pytest.mark.parametrize("is_sent_by_actor", [False, True])
def test_p3_accepts_pending_removal_of_duplicate_only_from_checker(lab, is_sent_by_actor):
    monitor, before = Monitor((KickPrecondition,)), lab.view()
    (stale,) = health.stale_members_at(before, Database.NB, SPEC.address(WIPED))[1]
    if is_sent_by_actor:
        monitor.act(OperatorAction(before.at, AUTOMATION, "kick", (Database.NB, LEADER, stale.sid4), before))
    await_checker_kick(lab)
    view = lab.view()
    follower = view.report(Database.NB, FOLLOWER).status.server_id

    monitor.act(OperatorAction(view.at, OPERATOR, "kick", (Database.NB, LEADER, follower), view))

    assert [violation.invariant for violation in monitor.violations] == (["P3"] if is_sent_by_actor else [])
