"""What a scenario needs: choose a node by its role, run a plan while a client writes, and judge the end.

``ovnswap init`` writes a first scenario that uses it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TypeVar

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.client_history import History
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor
from harness.invariants import CATALOGUE, EndState, Monitor, Property, Violation
from harness.procedures.plan import Plan
from harness.runner import Pace, RunResult
from harness.runner.session import JudgedSession

FORMS_WITHIN = 300.0
"""Cluster seconds that a cluster gets to be in order again after a scenario has prepared it or injected a fault."""

NORTHD_WITHIN = 900.0
"""Cluster seconds until rows get from nb to sb again after leaderships have moved: ovn-northd tries one server after
another, with pauses of up to eight real seconds, which no scale shortens."""

CAREFUL = Pace(between=15.0)
"""Pace of a careful reader: 15 s between steps are enough for Kubernetes to notice the kicked pod before the
scale-down."""

Maker = Callable[..., LabExecutor]
T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Outcome:
    """A finished run: the runner's reports, the client's history, the end state, and what was observed during the
    run."""

    result: RunResult
    history: History
    end: EndState
    worst_margin: int
    monitor: Monitor

    def stall(self, database: Database = Database.NB) -> float:
        return self.history.longest_stall(database)


class Session(JudgedSession):
    """Looks at the cluster also while the operator reads, and expects nothing of nodes that are down already."""

    def __init__(self, executor: LabExecutor, plan: Plan, own: Sequence[type[Property]] = ()) -> None:
        super().__init__(executor, self._note, plan, own=own)
        self.worst = 99
        self.begin(before := executor.view())
        self.monitor.world.excused_until = -1.0  # margins are judged here
        self.monitor.world.forgiven = frozenset(node.address for node in before.nodes if not node.ready)

    def _note(self, margins: Mapping[str, int]) -> None:
        self.worst = min([self.worst, *margins.values()])

    def sleep(self, seconds: float) -> None:
        until = self.now() + seconds
        while (left := until - self.now()) > 0:
            super().sleep(min(left, self.timing.poll))
            self.view()


def swap(
    executor: LabExecutor,
    plan: Plan,
    *,
    pace: Pace = Pace(),  # noqa: B008
    settle: bool = True,
    own: Sequence[type[Property]] = (),
) -> Outcome:
    """Run ``plan`` while a client writes, let the cluster settle, and look at the end state. ``own`` are properties
    that :func:`assert_end` is to judge besides ovnswap's.

    The plan begins when the client has seen a row arrive in sb. Errors of the runner are raised after the client was
    stopped.
    """
    session = Session(executor, plan, own)
    client = executor.client()
    client.start()
    try:
        executor.wait(lambda: client.history().acknowledged(Database.SB), NORTHD_WITHIN, "a row of northd's in sb")
        attempt = session.attempt(plan, pace=pace)
        if attempt.error is not None:
            raise attempt.error
        assert attempt.result is not None
        session.ended(attempt.how)
        if settle:
            in_order(executor)
    finally:
        history = client.stop()
    end = replace(look(executor, plan, history), before=session.before)
    session.observer.look(end.view)
    return Outcome(attempt.result, history, end, session.worst, session.monitor)


def look(executor: LabExecutor, plan: Plan, history: History | None) -> EndState:
    """The end state for :func:`assert_end`."""
    view = executor.view()
    expected = expected_addresses(view, plan)
    rows = {
        (database, node.name): executor.rows(database, node.name)
        for database in DATABASES
        for node in view.nodes
        if node.address in expected
    }
    retired = (plan.old.node,) if plan.old is not None and view.node(plan.old.node) is not None else ()
    files = {name: executor.files(name) for name in retired}
    return EndState(view, expected, retired, history, rows, files)


def expected_addresses(view: ClusterView, plan: Plan) -> frozenset[str]:
    """Addresses that should be members after ``plan``: the ones in NODE_IPS, which the plan has set."""
    central = view.workload("ovn-central")
    assert central is not None, "the cluster has an ovn-central"
    listed = frozenset(central.env["NODE_IPS"].split(","))
    if plan.old is not None:
        assert plan.old.address not in listed, "the leaver is still listed"
    if plan.new is not None:
        assert plan.new.address in listed, "the newcomer is not listed"
    return listed


def broken(outcome: Outcome) -> list[Violation]:
    """Every property that the run broke. Of ovnswap's, the documented procedure is only held to raft's own and to its
    end state."""
    found = outcome.monitor.at_end(outcome.end)
    page = outcome.result.plan.procedure == "documented"
    forgiven = {one.id for one in CATALOGUE if not one.id.startswith("S")} if page else set()
    return found + [v for v in outcome.monitor.violations if v.invariant not in forgiven]


def assert_end(outcome: Outcome) -> None:
    """Assert that no property is broken and that the run changed something."""
    found = broken(outcome)
    assert not found, "\n".join(str(violation) for violation in found)
    assert len(outcome.history.acknowledged(Database.NB)) > 10, "the client wrote too little to judge anything"
    assert outcome.history.acknowledged(Database.SB), "nothing that northd made was seen in sb"


def in_order(executor: LabExecutor, down: tuple[str, ...] = ()) -> None:
    """Wait until both databases are in order on every member (hosts in ``down`` excepted)."""
    reason = "both databases to be in order on every member"
    executor.wait(lambda: not health.all_problems(executor.view(), ignore=down), FORMS_WITHIN, reason)


ROLES = ("leads-nb", "leads-sb", "leads-both", "leads-neither", "first", "dead")


def target(executor: LabExecutor, role: str) -> str:
    """Arrange that some member has ``role``; returns its node's name."""
    first, *_, last = labelled(executor)
    given_up = {"leads-nb": (Database.SB,), "leads-sb": (Database.NB,), "leads-both": (), "first": DATABASES}
    if role == "leads-both":
        assert all(leader(executor, database) == first for database in DATABASES), "the first node bootstrapped both"
    if role in given_up:
        for database in given_up[role]:
            move_away(executor, database, first)
        return first
    leading = {leader(executor, database) for database in DATABASES}
    idle = last if last not in leading else next(name for name in labelled(executor) if name not in leading)
    if role == "dead":
        lose(executor, idle)
    return idle


def labelled(executor: LabExecutor) -> tuple[str, ...]:
    return tuple(node.name for node in executor.view().labelled())


def leader(executor: LabExecutor, database: Database) -> str:
    """The node that leads ``database`` now (waits for one)."""

    def led() -> str | None:
        pair = executor.view().leader(database)
        return pair[0] if pair is not None else None

    return executor.wait(led, FORMS_WITHIN, f"a {database} leader")


def move_away(executor: LabExecutor, database: Database, node: str) -> None:
    """Move the leadership of ``database`` away from ``node``."""
    if leader(executor, database) == node:
        assert executor.move_leadership(database, node).ok, "a leader hands over when it is told to"
        executor.wait(
            lambda: leader(executor, database) != node, FORMS_WITHIN, f"{database} leadership to leave {node}"
        )
    in_order(executor)


def lose(executor: LabExecutor, name: str) -> None:
    """Take the node's power and wait until Kubernetes and raft have noticed."""
    node = executor.view().node(name)
    assert node is not None, f"there is a node {name}"
    assert executor.inject(Fault(FaultKind.NODE_DOWN, (name,))), "the node was up"

    def noticed() -> bool:
        lost = executor.view().node(name)
        return lost is not None and not lost.ready

    executor.wait(noticed, FORMS_WITHIN, f"node {name} to be NotReady")
    in_order(executor, down=(node.address,))


def cluster(make: Maker, members: int, spares: int = 0, **options: object) -> LabExecutor:
    """A lab cluster of ``members`` ovn-central nodes."""
    return make(ClusterSpec(members=members, spares=spares, **options))  # type: ignore[arg-type]
