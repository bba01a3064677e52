"""A waiting run shows the reason that applies now, in its events and on the terminal."""

import io
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from types import SimpleNamespace

import pytest
from rich.console import Console

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness.cluster import ClusterView, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.problems import Symptom
from harness.cluster.runs.quorum import QuorumLog, QuorumSample
from harness.cluster.spec import ClusterSpec
from harness.executor import Executor
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import guarded
from harness.procedures.plan import Plan
from harness.procedures.steps import Problem, RollNextPod, Step
from harness.procedures.steps.waits import sleep_for
from harness.report.run_live import LiveReporter, PlainReporter
from harness.runner import Pace, Progress, run
from harness.runner.session import MonitoredExecutor
from harness.tape import Tape
from tests.support.stub_executor import StubExecutor
from tests.support.views import healthy

START = healthy(3).at
NO_LEADER = "nb has no leader"
SB_NO_LEADER = "sb has no leader"
CONDITION = "the new pod"


def describe_lag(entries: int, host: str = "10.0.0.1") -> str:
    return f"{host} is {entries} entries behind"


def find_symptom(reason: str) -> Symptom | None:
    """Return the symptom that a health check would report together with ``reason``."""
    if reason.endswith("entries behind"):
        return Symptom.on("lagging", reason.split(maxsplit=1)[0])
    return Symptom("no leader") if reason in (NO_LEADER, SB_NO_LEADER) else None


@dataclass(frozen=True)
class Slow(Step):
    """A step that is blocked by each of ``reasons`` for 10 s. Its action sleeps, waits and sleeps for 10 s each."""

    reasons: tuple[str, ...]
    heading = "slow step"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return ()

    def blocked(self, view: ClusterView) -> Problem | None:
        index = int(view.at - START) // 10
        if index >= len(self.reasons):
            return None
        return Problem(self.reasons[index], symptom=find_symptom(self.reasons[index]))

    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.sleep(10)
        end = executor.now() + 10
        executor.wait(lambda: executor.now() >= end, 60, CONDITION)
        executor.sleep(10)


def build_plan(*reasons: str) -> Plan:
    return Plan("guarded", "remove", None, None, (Slow(reasons),))


def read_heartbeat(reporter: PlainReporter, lines: list[str]) -> str:
    """Return the reason in the line that the heartbeat would print now."""
    reporter._repeat_step(20.0)
    return lines.pop().partition(": ")[2]


def run_with_plain_output(*reasons: str) -> tuple[list[str], list[str]]:
    """Return the reasons that are printed immediately, and the heartbeat's reason in the middle of each 10 s."""
    executor, lines, repeated = StubExecutor(healthy(3), still=True), [], []
    reporter = PlainReporter(lines.append)
    for index in range(len(reasons) + 3):
        executor.at(10 * index + 5, lambda: repeated.append(read_heartbeat(reporter, lines)))
    run(executor, build_plan(*reasons), watch=reporter, watch_action=reporter)
    return [line.partition(": ")[2] for line in lines if " waiting " in line], repeated


def test_each_new_reason_is_printed_once() -> None:
    reasons = (NO_LEADER, NO_LEADER, "pod a is not Ready", describe_lag(200), describe_lag(200, "10.0.0.2"))
    printed, repeated = run_with_plain_output(*reasons)
    assert printed == list(reasons[1:])
    assert repeated[: len(reasons)] == list(reasons)


def test_changing_counter_updates_heartbeat_without_further_lines() -> None:
    reasons = tuple(map(describe_lag, (900, 700, 500, 300)))
    printed, repeated = run_with_plain_output(*reasons)
    assert printed == [reasons[0]]
    assert repeated[: len(reasons)] == list(reasons)


def test_missing_leader_of_other_database_is_printed() -> None:
    reasons = (NO_LEADER, SB_NO_LEADER)
    assert run_with_plain_output(*reasons)[0] == list(reasons)


@pytest.mark.parametrize("reasons", [(), (NO_LEADER,)], ids=["never blocked", "blocked first"])
def test_heartbeat_shows_only_current_wait_of_action(reasons: tuple[str, ...]) -> None:
    assert run_with_plain_output(*reasons) == (list(reasons), [*reasons, "", CONDITION, ""])


def test_heartbeat_time_continues_across_events_that_print_nothing() -> None:
    lines: list[str] = []
    reporter, step = PlainReporter(lines.append), Slow(())
    reporter(Progress("started", 1, 1, step, at=5.0))
    reporter(Progress("acting", 1, 1, step, at=20.0, text=CONDITION))
    reporter._repeat_step(20.0)
    assert [line.split()[1] for line in lines] == ["5.0", "25.0"]


def test_watch_is_not_called_during_action() -> None:
    """Scenarios check the cluster in this callback, and an action leaves it in intermediate states."""
    events: list[Progress] = []
    run(StubExecutor(healthy(3), still=True), build_plan(), watch=events.append)
    assert [event.kind for event in events] == ["started", "done"]


def test_live_display_shows_current_reason() -> None:
    executor, plan = StubExecutor(healthy(3), still=True), build_plan(NO_LEADER, "pod a is not Ready")
    status = SimpleNamespace(writes="", members_summary=str, stop_status=str)
    reporter, shown = LiveReporter(Console(file=io.StringIO()), plan, status, (), ("its goal",), ""), []
    for seconds in range(5, 50, 10):
        executor.at(seconds, lambda: shown.append(dict(reporter._footer())["waiting"]))
    run(executor, plan, watch=reporter, watch_action=reporter)
    assert shown == [NO_LEADER, "pod a is not Ready", "its goal", CONDITION, "its goal"]


@pytest.mark.slow
@pytest.mark.parametrize("database", list(Database))
def test_run_names_stopped_node_after_election(database: Database) -> None:
    with closing(SimulatedExecutor(ClusterSpec(members=5, spares=1, versions=V1_13_OVS_3_1), Tape(seed=11))) as lab:
        plan = guarded.add(lab.view(), lab.spec.node_names()[-1])
        roll = [number for number, step in enumerate(plan.steps, 1) if isinstance(step, RollNextPod)][2]
        lines, samples = [], []
        reporter = PlainReporter(lines.append)

        def sample(address: str) -> None:
            samples.append((address, lines[-1], read_heartbeat(reporter, lines), health.all_problems(lab.view())))

        def watch(progress: Progress) -> None:
            reporter(progress)
            if progress.kind == "done" and progress.number == roll - 1:
                node = lab.view().node(lab.view().leader(database)[0])
                lab.inject(Fault(FaultKind.NODE_DOWN, (node.name,)))
                lab.kube.clock.call_later(30, lambda: sample(node.address))
                lab.kube.clock.call_later(45, lambda: lab.inject(Fault(FaultKind.NODE_UP, (node.name,))))

        run(lab, plan, watch=watch, watch_action=reporter)
    ((address, last_line, repeated, problems),) = samples
    assert address in last_line
    assert address in repeated
    assert repeated in map(str, problems)


@pytest.mark.slow
def test_replacement_shows_reason_whenever_time_passes(monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(SimulatedExecutor(ClusterSpec(spares=1, versions=V1_16_2))) as lab:
        first, *_, spare = lab.spec.node_names()
        lines: list[str] = []
        reporter, reasons, check_file = PlainReporter(lines.append), [], lab.file_damage

        def sample() -> None:
            lines.append("")  # The heartbeat may print nothing.
            reasons.append(read_heartbeat(reporter, lines))
            lab.kube.clock.call_later(0.5, sample)

        def check_file_slowly(database: Database, node: str) -> str | None:
            lab.sleep(1)
            return check_file(database, node)

        monkeypatch.setattr(lab, "file_damage", check_file_slowly)
        plan = guarded.replace(lab.view(), first, spare)
        lab.kube.clock.call_later(0.25, sample)
        run(lab, plan, watch=reporter, watch_action=reporter, pace=Pace(1))
    assert all(reasons)
    for subject in ("minReadySeconds", "leader checker", f"sb file on {first}"):
        assert any(subject in reason for reason in reasons), subject


def test_reason_of_outer_wait_returns_after_inner_wait() -> None:
    @dataclass(frozen=True)
    class _Nested(Slow):
        def act(self, executor: Executor, view: ClusterView) -> None:
            sleeps, end = iter([10]), executor.now() + 20

            def is_done() -> bool:
                for seconds in sleeps:
                    sleep_for(executor, seconds, "the inner condition")
                return executor.now() >= end

            executor.wait(is_done, 60, CONDITION)

    executor, lines, repeated = StubExecutor(healthy(3), still=True), [], []
    reporter = PlainReporter(lines.append)
    for seconds in (5, 15):
        executor.at(seconds, lambda: repeated.append(read_heartbeat(reporter, lines)))
    run(executor, Plan("guarded", "remove", None, None, (_Nested(()),)), watch=reporter, watch_action=reporter)
    assert repeated == ["the inner condition", CONDITION]


def test_heartbeat_says_waiting_only_with_reason() -> None:
    lines: list[str] = []
    reporter, step = PlainReporter(lines.append), Slow(())
    kinds = [("started", ""), ("acting", CONDITION), ("done", ""), ("acting", CONDITION), ("acting", "")]
    for kind, text in kinds:
        reporter(Progress(kind, 1, 1, step, at=5.0, text=text))
        reporter._repeat_step(20.0)
    assert [line.split()[4] for line in lines] == ["started", "running", "waiting", "done", "waiting"]


@pytest.mark.parametrize(("age", "expected"), [(2, "[nb 1 sb 1]"), (45, "[nb 1 sb 1, 45 s ago]")])
def test_old_fault_tolerance_is_shown_with_its_age(age: int, expected: str) -> None:
    lines, now = [], [100.0]
    reporter = PlainReporter(lines.append, clock=lambda: now[0])
    reporter.margins({"nb": 1, "sb": 1})
    now[0] += age
    reporter(Progress("done", 1, 1, Slow(()), at=5.0))
    assert lines[0].endswith(expected)


def test_fault_tolerance_is_unknown_while_no_server_can_be_queried(monkeypatch: pytest.MonkeyPatch) -> None:
    executor, lines = StubExecutor(healthy(3), still=True), []
    reporter, view, log = PlainReporter(lines.append), executor.view(), QuorumLog()
    monkeypatch.setattr(executor, "watch_quorum", partial(log.open_reader, view.at))
    session = MonitoredExecutor(executor, reporter.margins)
    for is_observed in (True, False, True):
        for database in Database:
            log.add(QuorumSample(view.at, database, view.node_ips, frozenset(view.node_ips), is_observed=is_observed))
        session.view()
        reporter(Progress("done", 1, 1, Slow(()), at=5.0))
    assert [line.rpartition("[")[2] for line in lines] == ["nb 1 sb 1]", "nb unknown sb unknown]", "nb 1 sb 1]"]
