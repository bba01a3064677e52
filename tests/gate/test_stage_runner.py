"""Tests of how the gate counts, confirms and orders its runs. The runs themselves are scripted."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import takewhile
from xml.etree import ElementTree

import pytest

from harness.cluster.problems import WRITE_STALL
from harness.gate.baselines.inheritance import BaseRuns
from harness.gate.exemptions import GateJudge
from harness.gate.report.github import format_job_summary
from harness.gate.report.json_data import gate_data
from harness.gate.report.junit import format_junit
from harness.gate.report.page import gate_page
from harness.gate.report.text import verdict_line
from harness.gate.result import FAILED, INCONCLUSIVE, PASSED, GateResult
from harness.gate.settings import CaseSelection, GateSettings
from harness.gate.stage_runner import StageRunner
from harness.gate.stages import StageCase, build_stages
from harness.gate.stall_limit import add_stall_limit
from harness.gate.subject import built_in_subjects
from harness.invariants import Violation
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.control_run import Controls
from harness.rehearsal.depth import QUICK_GATE_RUNS, Depth
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.worker_pool import WorkerKilled
from harness.util.signals import Halted
from tests.support.gate import succeed
from tests.support.messages import build_reasons, numbers_in

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

(SUBJECT,) = built_in_subjects("guarded:remove")
SMALL, LARGE = ({variant.members: variant for variant in SUBJECT.select_clusters()}[size] for size in (3, 5))
REQUEST = PlanRequest("guarded", "remove", "old")
STEPS = 10
NO_LIMIT = GateSettings(depth=Depth.FULL)
Simulator = Callable[[Case], RunSummary]


def build_fault(step: int, node: str = "a") -> PlannedFault:
    return PlannedFault(step, Position.BEFORE, "crash", node)


def generate_seeds(stage: str, seeds: range) -> Iterator[StageCase]:
    return (StageCase(stage, SMALL, Case(REQUEST, seed=seed)) for seed in seeds)


def generate_faults() -> Iterator[StageCase]:
    """Yield each step's fault on two nodes in a row, so that half of the cases add no coverage."""
    for variant in (SMALL, LARGE):
        for step in range(1, STEPS + 1):
            for node in "ab":
                yield StageCase("faults", variant, Case(REQUEST, variant.spec, (build_fault(step, node),)), STEPS)


def generate_pairs() -> Iterator[StageCase]:
    for step in (2, 3):
        yield StageCase("pairs", SMALL, Case(REQUEST, planned_faults=(build_fault(1), build_fault(step))))


STAGES = build_stages(
    lambda: generate_seeds("calm", range(2)),
    lambda: iter(()),
    lambda: generate_seeds("schedules", range(2, 30)),
    generate_faults,
    generate_pairs,
    (),
)
ALL_RUNS = 2 + 28 + 4 * STEPS + 2
STANDARD_RUNS = 2 + 16 + 2 * STEPS


def get_stuck(case: Case) -> RunSummary:
    return replace(succeed(case), verdict=Verdict.STUCK, problems=build_reasons("P8: a member is missing"))


def stall_at_first_steps(case: Case) -> RunSummary:
    return get_stuck(case) if len(case.planned_faults) == 1 and case.planned_faults[0].step == 1 else succeed(case)


def run_gate(
    simulate: Simulator,
    settings: GateSettings = NO_LIMIT,
    find_exemption: Callable[[str, RunSummary], str] | None = None,
    repeat: Simulator | None = None,
) -> GateResult:
    def judge(stage: str, run: RunSummary) -> RunSummary:
        if find_exemption is None:
            return GateJudge(Controls(succeed))(stage, run)
        reason = find_exemption(stage, run)
        return replace(run, verdict=Verdict.LAID, problems=build_reasons(reason)) if reason else run

    runner = StageRunner(STAGES, settings, lambda *_: None, settings.clock(), judge)
    runner.run_cases(lambda cases: map(simulate, cases))
    runner.confirm_failures(repeat or simulate)
    return runner.result(SUBJECT, "")


def test_exempt_run_does_not_exempt_runs_with_same_failure() -> None:
    result = run_gate(
        stall_at_first_steps, find_exemption=lambda _, run: "why" * (run.case.planned_faults[0].node == "a")
    )
    (failure,), (tolerated,) = result.failures, result.tolerated_failures
    assert (result.verdict, failure.count, tolerated.count) == (FAILED, 2, 2)
    assert failure.shortest_run.case.planned_faults[0].node == "b"
    assert result.metrics.pass_percent == pytest.approx(100 * (ALL_RUNS - 4) / (ALL_RUNS - 2))


def test_reports_count_exempt_runs_separately() -> None:
    result = run_gate(stall_at_first_steps, find_exemption=lambda *_: "why")
    assert (result.verdict, result.metrics.pass_percent) == (PASSED, 100.0)
    assert numbers_in(verdict_line(result))[:2] == [ALL_RUNS - 4, 4]
    (data,) = gate_data([result])["subjects"]
    assert (data["exemptRuns"], sum(stage["bad"] for stage in data["stages"])) == (4, 0)
    junit = "".join(ElementTree.fromstring(format_junit([result])).itertext())
    assert all("4 exempt" in text for text in (junit, format_job_summary([result]), gate_page([result]).summary))


def test_gate_is_inconclusive_if_every_run_with_fault_is_exempt() -> None:
    result = run_gate(
        lambda case: get_stuck(case) if case.planned_faults else succeed(case), find_exemption=lambda *_: "why"
    )
    assert result.verdict == INCONCLUSIVE


def test_stuck_pair_is_tolerated_only_if_it_ends_with_quorum() -> None:
    def simulate(case: Case) -> RunSummary:
        if len(case.planned_faults) < 2:
            return succeed(case)
        return replace(get_stuck(case), ends_without_quorum=case.planned_faults[1].step == 3)

    result = run_gate(simulate)
    assert [failure.shortest_run.ends_without_quorum for failure in result.failures] == [True]
    assert (result.exempt_runs, result.exempt_runs_without_quorum) == (1, 0)


def test_run_is_not_counted_if_its_control_run_is_interrupted() -> None:
    def interrupt(_stage: str, _run: RunSummary) -> str:
        raise Halted

    result = run_gate(stall_at_first_steps, find_exemption=interrupt)
    assert (result.runs, result.exempt_runs, result.failures) == (ALL_RUNS - 4, 0, ())
    assert result.verdict == INCONCLUSIVE


def test_failure_is_reported_with_run_that_also_fails_in_new_lab() -> None:
    def repeat(case: Case) -> RunSummary:
        return get_stuck(case) if case.planned_faults[0].node == "b" else succeed(case)

    (failure,) = run_gate(stall_at_first_steps, repeat=repeat).failures
    assert repeat(failure.shortest_run.case).has_failed


def test_gate_is_inconclusive_if_no_failure_recurs_in_new_lab() -> None:
    result = run_gate(stall_at_first_steps, repeat=succeed)
    assert (result.verdict, result.failures, result.unrepeatable_runs) == (INCONCLUSIVE, (), 4)


def list_cases(settings: GateSettings, seconds_per_run: float = 1.0) -> tuple[list[Case], GateResult]:
    cases: list[Case] = []
    settings = replace(settings, started_at=0.0, clock=lambda: len(cases) * seconds_per_run)

    def run(waiting: Iterator[Case]) -> Iterator[RunSummary]:
        for case in takewhile(lambda _: not settings.is_expired(), waiting):
            cases.append(case)
            yield succeed(case)

    runner = StageRunner(STAGES, settings, lambda *_: None, 0.0)
    runner.run_cases(run)
    return cases, runner.result(SUBJECT, "")


def test_default_is_standard_list_at_any_speed() -> None:
    cases, result = list_cases(GateSettings(), seconds_per_run=3600.0)
    assert cases == list_cases(GateSettings(depth=Depth.STANDARD, budget=1e6))[0]
    assert (len(cases), result.verdict, result.has_first_round) == (STANDARD_RUNS, PASSED, True)


def test_each_depth_includes_previous_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.gate.settings.QUICK_GATE_RUNS", 9)
    quick, standard, full = (list_cases(GateSettings(depth=depth))[0] for depth in Depth)
    assert set(quick) < set(standard) < set(full)
    assert (len(quick), len(full), len(set(full))) == (1 + 9, ALL_RUNS, ALL_RUNS)


def test_runs_cannot_extend_quick_list() -> None:
    assert [GateSettings(depth=Depth.QUICK, runs=runs).run_limit for runs in (5, 5000)] == [5, QUICK_GATE_RUNS]


@pytest.mark.parametrize(("runs", "faults"), [(1, 1), (2, 1), (3, 2), (12, 8), (STANDARD_RUNS - 1, 2 * STEPS)])
def test_run_limit_selects_from_list_and_reaches_faults(runs: int, faults: int) -> None:
    cases, result = list_cases(GateSettings(runs=runs))
    assert cases == [case for case in list_cases(GateSettings())[0] if case in cases]
    assert (len(cases), sum(bool(case.planned_faults) for case in cases)) == (1 + runs, faults)
    assert result.verdict == PASSED


def test_timeout_without_baseline_is_inconclusive_at_any_run() -> None:
    verdicts = {list_cases(GateSettings(budget=seconds))[1].verdict for seconds in range(1, STANDARD_RUNS)}
    assert verdicts == {INCONCLUSIVE}
    assert list_cases(GateSettings(budget=STANDARD_RUNS + 1))[1].verdict == PASSED


def test_gate_stops_after_failure_without_fault() -> None:
    result = run_gate(lambda case: get_stuck(case) if case.seed == 1 else succeed(case))
    assert (result.verdict, result.runs, result.incomplete_reason) == (FAILED, 2, "")


def test_fault_without_effect_is_retried_on_other_node_and_is_not_coverage() -> None:
    def simulate(case: Case) -> RunSummary:
        has_no_effect = len(case.planned_faults) == 1 and (
            case.planned_faults[0].node == "a" or case.planned_faults[0].step == 2
        )
        return replace(succeed(case), verdict=Verdict.VOID) if has_no_effect else succeed(case)

    only_first_tries = run_gate(simulate, GateSettings(runs=STANDARD_RUNS - 1))
    assert (only_first_tries.verdict, only_first_tries.coverage[0]) == (INCONCLUSIVE, 0)
    result = run_gate(simulate, GateSettings())
    assert (result.verdict, result.coverage) == (PASSED, (2 * (STEPS - 1), 2 * (STEPS - 1)))


def test_gate_is_inconclusive_if_worker_loses_run() -> None:
    runner = StageRunner(STAGES, GateSettings(), lambda *_: None, 0.0)
    runner.run_cases(lambda cases: (succeed(case) for case in cases if case.planned_faults[:1] != (build_fault(4),)))
    result = runner.result(SUBJECT, "")
    assert result.verdict == INCONCLUSIVE
    assert "worker was lost" in result.incomplete_reason


@pytest.mark.parametrize(
    ("settings", "is_sample"),
    [
        (GateSettings(budget=None, runs=12), True),
        (GateSettings(budget=None, selection=CaseSelection(faults=("crash",))), True),
        (GateSettings(), False),
        (NO_LIMIT, False),
    ],
)
def test_sample_is_named_in_verdict_and_banner(settings: GateSettings, is_sample: bool) -> None:
    result = run_gate(succeed, settings)
    page = gate_page([result])
    assert gate_data([result])["verdict"] == PASSED
    assert verdict_line(result).startswith("verdict: passed: ")
    assert ("sample" in verdict_line(result), "sample" in page.verdict, page.mark[0] != "good") == (is_sample,) * 3


@pytest.mark.parametrize(("simulate", "verdict"), [(succeed, INCONCLUSIVE), (stall_at_first_steps, FAILED)])
def test_killed_worker_keeps_finished_runs(simulate: Simulator, verdict: str) -> None:
    def run(cases: Iterator[Case]) -> Iterator[RunSummary]:
        for case in cases:
            if case.planned_faults[:1] == (build_fault(4),):
                raise WorkerKilled("killed")
            yield simulate(case)

    runner = StageRunner(STAGES, GateSettings(), lambda *_: None, 0.0)
    runner.run_cases(run)
    result = runner.result(SUBJECT, "")
    assert (result.verdict, result.has_lost_worker) == (verdict, True)


@pytest.mark.parametrize("simulate", [succeed, stall_at_first_steps])
def test_gate_is_inconclusive_if_worker_of_base_is_killed(simulate: Simulator) -> None:
    def run_base(*_: object) -> Iterator[tuple[Case, RunSummary]]:
        raise WorkerKilled("killed")

    settings = GateSettings().for_comparison()
    runner = StageRunner(STAGES, settings, lambda *_: None, 0.0, base=BaseRuns(SUBJECT, SUBJECT, run_base, settings))
    runner.run_cases(lambda cases: map(simulate, cases))
    result = runner.result(SUBJECT, "")
    assert (result.verdict, result.has_lost_worker) == (INCONCLUSIVE, True)


@pytest.mark.parametrize(("seed", "has_failed"), [(17, True), (17, False), (99, True)])
def test_suggested_stall_limit_covers_every_fault_free_case(seed: int, has_failed: bool) -> None:
    """The default limit excludes ovn-northd's back-off, so a run that passes can have the longest stall."""

    def simulate(case: Case) -> RunSummary:
        run = replace(succeed(case), stalls=(1.0, 57.2 if case.seed == seed else 28.0))
        if case.seed == 0 or (case.seed == seed and has_failed):
            return replace(run, verdict=Verdict.STUCK, problems=(Violation("L2", "stall", symptom=WRITE_STALL),))
        return run

    corpus = replace(next(stage for stage in STAGES if stage.name == "corpus"), cases=generate_corpus)
    stages = [corpus if stage.name == "corpus" else stage for stage in STAGES]
    runner = StageRunner(stages, GateSettings(), lambda *_: None, 0.0)
    runner.run_cases(lambda cases: map(simulate, cases))
    runs = [run for _, _, run in runner.all_runs]
    (failure,) = runner.result(SUBJECT, "").failures
    assert numbers_in(add_stall_limit(failure, runs).shortest_run.explanation.fix)[-1] == 58
    assert not any(run.case.planned_faults for run in runs)


def generate_corpus() -> Iterator[StageCase]:
    yield StageCase("corpus", SMALL, Case(REQUEST, planned_faults=(build_fault(1),)))
    yield from generate_seeds("corpus", range(99, 100))


def test_added_risk_passes_and_is_reported() -> None:
    def lose_quorum(case: Case) -> RunSummary:
        return replace(succeed(case), ends_without_quorum=bool(case.planned_faults))

    result = run_gate(lose_quorum)
    assert (result.verdict, result.exempt_runs) == (PASSED, 0)
    (data,) = gate_data([result])["subjects"]
    assert {risk["damage"] for risk in data["addedRisks"]} == {"lasting-quorum-loss"}
    assert "added risk" in format_job_summary([result])
    assert not gate_data([run_gate(succeed)])["subjects"][0]["addedRisks"]
