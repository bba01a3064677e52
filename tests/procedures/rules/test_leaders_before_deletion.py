"""Tests that no route deletes a pod while a leadership transfer is outstanding that could later cost quorum.

With chart v2, a new pod starts only if it lists the leader of nb. The old node must therefore not be the leader when
the first pod is deleted.
"""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from fake_kube import leader_checker
from fake_raft.status import CommandReply
from harness.cluster import CENTRAL, DATABASES, Database, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, ClusterSpec
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.rules.catalogue import Route
from harness.procedures.steps import Remove, RollNextPod, rollout
from harness.runner import Runner
from harness.tape import Tape
from tests.support.safety_rules import routes
from tests.support.safety_rules.routes import OPERATORS, Task
from tests.support.truth import terminal
from tests.support.truth.lab import Lab

pytestmark = pytest.mark.slow

AFFECTED = ClusterSpec(
    versions=Versions((1, 35), "v1.16.1", "3.5.4"), version_compatibility=CHART_V2_VERSION_COMPATIBILITY
)
UNAFFECTED = ClusterSpec(versions=Versions((1, 35), "v1.16.3", "3.5.4"))
OLD = AFFECTED.node_names()[0]
ROUTES = pytest.mark.parametrize("route", [Route.APPLY, Route.SCRIPT, Route.COMMANDS], ids=lambda route: route.name)


def create_task(spec: ClusterSpec, seed: int, directory: Path) -> Task:
    """Run the removal of the old node up to its first restart."""
    lab = Lab(spec, Tape(seed=seed))
    lab.sleep(30.0)
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "remove", OLD), view, lab.files)
    number = next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, RollNextPod))
    Runner(lab, replace(plan, steps=plan.steps[: number - 1])).run()
    return Task(lab, plan, view, range(number, number + 1), 3600.0, directory)


def repeat(task: Task, route: Route) -> bool:
    (directory := task.directory / "again").mkdir()
    return OPERATORS[route](replace(task, directory=directory))


def find_leader(lab: Lab, database: Database = Database.NB):
    return next(((machine, server) for machine, server in lab.machines.servers(database) if server.is_leader), None)


def elect(lab: Lab, node: str, database: Database = Database.NB) -> None:
    machine, server = find_leader(lab, database)
    if machine.name != node:
        server.transfer_leadership(preferred=lab.machines.require_machine(node).server(database).disk.sid)
        lab.sleep(2.0)
    assert find_leader(lab, database)[0].name == node


def record_leader_at_deletion(lab: Lab) -> list[str]:
    """Return a list that receives the last leader of nb before the next pod deletion."""
    leaders: list[str] = []

    def sample(previous: str) -> None:
        if any("deletionTimestamp" in pod.item["metadata"] for pod in lab.kube.pods_of(CENTRAL)):
            leaders.append(previous)
        else:
            current = leader[0].name if (leader := find_leader(lab)) else ""
            lab.kube.clock.call_later(0.1, lambda: sample(current))

    sample("")
    return leaders


def after_transfers(task: Task, route: Route, act: Callable[[], None], monkeypatch: pytest.MonkeyPatch) -> list[None]:
    """Call ``act`` once, between the route's transfers and its last health check. Return a list of the calls."""
    # Each transfer also checks the files, so a query of ovsdb-tool does not mark this moment.
    owner, name, trigger = {
        Route.APPLY: (rollout, "require_intact_files", ""),
        Route.SCRIPT: (terminal, "run_command", "get node -l"),
        Route.COMMANDS: (routes, "run_command", "pods=$("),
    }[route]
    original, calls = getattr(owner, name), list[None]()

    def intercept(*arguments):
        if not calls and trigger in str(arguments[1]):
            calls.append(None)
            act()
        return original(*arguments)

    monkeypatch.setattr(owner, name, intercept)
    return calls


@ROUTES
@pytest.mark.parametrize("seed", [5, 6])
def test_leaders_move_again_if_old_node_wins_election_during_wait(
    route: Route, seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    task = create_task(AFFECTED, seed, tmp_path)
    lab = task.lab

    def crash_leader() -> None:
        lab.inject(Fault(FaultKind.CRASH, (find_leader(lab)[0].name,)))
        lab.wait(lambda: all(len([*lab.machines.servers(db)]) == 3 for db in DATABASES), 60.0, "the restart")
        lab.wait(lambda: find_leader(lab), 60.0, "an election")
        lab.sleep(2.0)
        elect(lab, OLD)

    calls, leaders = after_transfers(task, route, crash_leader, monkeypatch), record_leader_at_deletion(lab)
    has_finished = OPERATORS[route](task)
    assert calls
    if route is Route.COMMANDS:  # They print STOP, with the advice to repeat the step.
        assert (has_finished, leaders) == (False, [])
        has_finished = repeat(task, route)
    assert has_finished
    assert leaders in ([name] for name in AFFECTED.node_names() if name != OLD)


def break_transfers(lab: Lab, patch: pytest.MonkeyPatch) -> None:
    patch.setattr(type(find_leader(lab)[1]), "transfer_leadership", lambda *_: CommandReply(2, "connection reset"))


@ROUTES
def test_route_stops_until_required_transfer_succeeds(route: Route, tmp_path: Path) -> None:
    task = create_task(AFFECTED, 5, tmp_path)
    elect(task.lab, OLD)
    leaders = record_leader_at_deletion(task.lab)
    with pytest.MonkeyPatch.context() as patch:
        break_transfers(task.lab, patch)
        started = task.lab.now()
        assert not OPERATORS[route](task)
    assert task.lab.now() - started < task.timeout, "the route must stop by itself"
    assert leaders == []
    assert repeat(task, route)


@ROUTES
def test_route_continues_if_failed_transfer_only_costs_election(
    route: Route, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # With this seed, the old node does not win the election. Otherwise a transfer would be required.
    task = create_task(UNAFFECTED, 6, tmp_path)
    for database, node in zip(DATABASES, UNAFFECTED.node_names()[1:], strict=True):
        elect(task.lab, node, database)  # Whichever pod restarts first runs a leader.
    break_transfers(task.lab, monkeypatch)
    assert OPERATORS[route](task)


@pytest.mark.parametrize("route", Route, ids=lambda route: route.name)
def test_kick_of_one_of_two_members_keeps_sb_if_checker_ends_former_leader(
    route: Route, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The container of a server that has left nb cannot restart, so it must not exit before the kick from sb."""
    lab = Lab(ClusterSpec(members=2, versions=Versions((1, 35), "v1.15.21", "3.5.4")), Tape(seed=3))
    lab.sleep(30.0)
    for database in DATABASES:
        elect(lab, OLD, database)
    lab.sleep(60.0)
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "remove", OLD, accept_stall=True), view, lab.files)
    number = next(number for number, step in enumerate(plan.steps, 1) if isinstance(step, Remove))
    Runner(lab, replace(plan, steps=plan.steps[: number - 1])).run()
    assert find_leader(lab)[0].name == OLD
    monkeypatch.setattr(leader_checker, "_STALE_FLAG_SECONDS", (0.1,))  # Every transfer falls into a poll.
    assert OPERATORS[route](Task(lab, plan, view, range(number, number + 2), 900.0, tmp_path))
    lab.sleep(30.0)
    machine, server = find_leader(lab, Database.SB)
    assert (machine.name, len(server.disk.configuration())) == (AFFECTED.node_names()[1], 1)
