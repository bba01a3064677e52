"""Run the gate's test cases for one procedure within a time budget, and produce a verdict."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial

from harness.addons.gate import stages as all_stages
from harness.addons.gate.cluster_matrix import VERSION_PROFILES, ClusterVariant
from harness.addons.gate.excuses import find_exemption
from harness.addons.gate.first_failure import add_first_failure
from harness.addons.gate.real_replay import replay_failure
from harness.addons.gate.result import (
    MAX_DETAILED_FAILURES,
    FailureMode,
    GateResult,
    StageResult,
    compute_metrics,
    describe_long_stall,
    find_long_stall,
    group_failures,
    is_failed_run,
)
from harness.addons.gate.runbook_names import RunbookNames
from harness.addons.gate.stages import GateStage, StageCase
from harness.addons.gate.subject import Subject
from harness.addons.runbooks import reader as runbook
from harness.addons.runbooks.lint import ROOT_CAUSE_RULES, lint
from harness.cluster import Versions
from harness.cluster.event_tags import StepEvent
from harness.cluster.procedure_names import PlanVerb
from harness.invariants.base import find_violation_time
from harness.rehearsal import single_run, worker_pool
from harness.rehearsal.case import Case
from harness.rehearsal.control_run import Controls
from harness.rehearsal.corpus import CorpusEntry
from harness.rehearsal.receipt import INTERRUPTED
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import fault_step_combinations
from harness.util.signals import Halted, allow_interruption
from harness.util.tagged_text import find_tag

StageRun = tuple[str, ClusterVariant, RunSummary]
GateProgressCallback = Callable[[str, int, int], None]
"""A progress callback, called after each run with the stage name and the total numbers of runs and failures."""


@dataclass(frozen=True, slots=True)
class GateSettings:
    """Options of the gate.

    Attributes:
        budget: The time limit for all stages in seconds, or None for no limit.
        runs: The limit on the number of runs.
        corpus: The known failures whose scenarios are tested.
        max_real_replays: The number of failures to replay on real servers afterwards, outside the budget.
        should_stop: A callback that returns true when the gate should stop.
    """

    budget: float | None = 60.0
    runs: int | None = None
    jobs: int = 1
    profiles: tuple[Versions, ...] = VERSION_PROFILES
    corpus: tuple[CorpusEntry, ...] = ()
    max_real_replays: int = 1
    time_scale: float = 0.1
    strict: bool = False
    clock: Callable[[], float] = time.monotonic
    should_stop: Callable[[], bool] = lambda: False

    def is_expired(self, started_at: float, share: float = 1.0) -> bool:
        """Return whether the gate was told to stop, or has used up the fraction ``share`` of its time budget.

        The budget is counted from the time ``started_at``.
        """
        return self.should_stop() or (self.budget is not None and self.clock() - started_at >= self.budget * share)


def gate_plan(
    subject: Subject,
    settings: GateSettings = GateSettings(),
    on_progress: GateProgressCallback = lambda stage, runs, bad: None,
) -> GateResult:
    """Lint the plan ``subject``, run it on simulated clusters with and without faults, and return the result.

    Raise :class:`OvnswapError` if the plan applies to none of the test clusters.
    """
    started_at = settings.clock()
    applicable, skipped = all_stages.select_applicable_clusters(subject, settings.profiles)
    findings = tuple(map(_runbook_names(subject, applicable[0]).rename_in_finding, subject.findings(applicable[0])))
    runs = StageRunner(
        all_stages.build_plan_stages(subject, applicable, settings.corpus, settings.profiles),
        settings,
        on_progress,
        started_at,
    )
    if subject.verb != PlanVerb.RECOVER:
        runs.run_cases(
            partial(worker_pool.run, jobs=settings.jobs, should_stop=partial(settings.is_expired, started_at))
        )
    result = runs.result(subject, subject.plan(applicable[0])[0].digest)
    counted, controls = list[FailureMode](), Controls()
    for failure in result.failures:
        try:
            with allow_interruption():
                exemption = find_exemption(failure, subject.verb, controls)
        except Halted:
            exemption = "the gate was interrupted before it could check whether the fault alone causes this failure"
        if exemption:
            result.tolerated_failures += (replace(failure, exemption_reason=exemption),)
        else:
            explained = failure if settings.should_stop() else add_first_failure(failure)
            counted.append(replace(explained, line=_find_cause_line(subject, explained)))
    counted[: settings.max_real_replays] = [
        replay_on_real_servers(worst, settings, worst.shortest_run.case)
        for worst in counted[: settings.max_real_replays]
    ]
    failures = tuple(
        _rename_nodes(subject, failure, record=at < MAX_DETAILED_FAILURES and not settings.should_stop())
        for at, failure in enumerate(counted)
    )
    return replace(
        result, findings=findings, variants=tuple(applicable), skipped_variants=tuple(skipped), failures=failures
    )


def _runbook_names(subject: Subject, variant: ClusterVariant) -> RunbookNames:
    saved = subject.saved_plan or (runbook.read_saved_plan(subject.data, subject.file) if subject.file else None)
    return RunbookNames.from_plans(saved[0], *subject.plan(variant)) if saved else RunbookNames({})


def _rename_nodes(subject: Subject, failure: FailureMode, *, record: bool) -> FailureMode:
    """Return ``failure`` with the simulated node names replaced by the names in the user's plan file.

    If ``record`` is set and the failure has no timeline yet, rerun it to record one, and rename the nodes there too. A
    timeline that a report recorded later would show the simulated names.
    """
    names = _runbook_names(subject, failure.variant)
    if not names.names:
        return failure
    return names.rename_in_failure(
        failure,
        failure.simulated_recording or (single_run.run_recorded(failure.shortest_run.case)[1] if record else None),
    )


class StageRunner:
    """Runs the gate's stages for one procedure. A stage is a group of test cases, such as all runs with one fault.

    ``tell`` is called after each run to report progress. The time budget is counted from the time ``began``.
    """

    def __init__(
        self, stages: Sequence[GateStage], settings: GateSettings, tell: GateProgressCallback, began: float
    ) -> None:
        self._stages, self._settings, self._report_progress, self._started_at = stages, settings, tell, began
        self._is_complete: dict[str, bool] = {}
        self._pending: deque[StageCase] = deque()
        self._cells: dict[int, int] = {}
        """The number of (fault kind, step) combinations for each cluster size, or 0 if it is not known yet."""
        self._runs: list[StageRun] = []
        self._stop_reason = ""

    def run_cases(self, run: Callable[[Iterator[Case]], Iterable[RunSummary]]) -> None:
        """Execute all test cases with the function ``run``, and collect the results.

        ``run`` must yield the results in the order of the cases. It may omit the result of a run that was aborted.
        """
        failed = 0
        for summary in run(self._cases()):
            stage_case = self._pending.popleft()
            while stage_case.case != summary.case:  # Skip the cases whose runs were aborted and have no result.
                stage_case = self._pending.popleft()
            self._runs.append((stage_case.stage, stage_case.variant, summary))
            if not stage_case.variant.known_failure:
                self._cells[stage_case.variant.members] = max(
                    stage_case.fault_step_combinations, self._cells.get(stage_case.variant.members, 0)
                )
            failed += is_failed_run(summary, stage_case.variant)
            self._report_progress(stage_case.stage, len(self._runs), failed)
        if self._settings.should_stop():
            self._stop_reason = INTERRUPTED
        elif self._pending or len(self._is_complete) < len(self._stages) or not all(self._is_complete.values()):
            budget, runs = self._settings.budget, self._settings.runs
            spent = budget is not None and (runs is None or self._settings.is_expired(self._started_at))
            self._stop_reason = f"the time budget of {budget:g} s ran out" if spent else f"--runs {runs} was reached"

    def _cases(self) -> Iterator[Case]:
        """Yield the cases of each stage in order, until the stage has used its share of the budget.

        Unused budget carries over to the next stage. The first case of a stage is always yielded.
        """
        share, started, runs = 0.0, 0, self._settings.runs
        for stage in self._stages:
            share += stage.budget_share
            self._is_complete[stage.name] = False
            for number, stage_case in enumerate(stage.cases()):
                enough = runs is not None and started >= runs * share
                if number and (enough or self._settings.is_expired(self._started_at, share)):
                    break
                self._pending.append(stage_case)
                started += 1
                yield stage_case.case
            else:
                self._is_complete[stage.name] = True

    def result(self, subject: Subject, digest: str) -> GateResult:
        """Summarize the runs as a :class:`GateResult`. The caller adds the lint findings.

        Two faults in one run can leave a cluster that needs manual repair. Such a run therefore does not fail the gate
        if it only gets stuck. It still fails the gate if data is lost, or if the procedure itself causes quorum loss.
        """
        stages, runs = list[StageResult](), self._runs
        for stage in self._stages:
            stage_runs = [(summary, shape) for name, shape, summary in runs if name == stage.name]
            failed, void = (
                sum(is_failed_run(*pair) for pair in stage_runs),
                sum(summary.verdict is Verdict.VOID for summary, _ in stage_runs),
            )
            is_complete = self._is_complete.get(stage.name, False) and all(
                tried.stage != stage.name for tried in self._pending
            )
            cpu = sum(summary.cpu for summary, _ in stage_runs)
            stages.append(StageResult(stage.name, stage.words, len(stage_runs), failed, void, is_complete, cpu))
        tried = {
            (shape.members, cell)
            for name, shape, run_summary in runs
            if name == "faults"
            for cell in fault_step_combinations([run_summary.case])
        }
        return GateResult(
            subject=subject,
            digest=digest,
            findings=(),
            variants=tuple(dict.fromkeys(shape for _, shape, _ in runs)),
            skipped_variants=(),
            stages=tuple(stages),
            failures=tuple(
                group_failures([run for run in runs if run[0] != "pairs" or run[2].verdict is Verdict.UNSAFE])
            ),
            tolerated_failures=tuple(
                group_failures([run for run in runs if run[0] == "pairs" and run[2].verdict is Verdict.STUCK])
            ),
            metrics=compute_metrics(runs),
            seconds=self._settings.clock() - self._started_at,
            incomplete_reason=self._stop_reason,
            strict=self._settings.strict,
            long_stall_description=describe_long_stall(runs),
            long_stall_case=longest[1].case if (longest := find_long_stall(runs)) else None,
            coverage=(len(tried), sum(self._cells.values()) if all(self._cells.values()) else 0),
        )


def _find_cause_line(subject: Subject, failure: FailureMode) -> int:
    """Return the line of the plan file to which ``failure`` is attributed, or 0 if the plan has no file.

    If a run got stuck after a fault, this is the line of the last step that ran. Otherwise, the steps before the
    failure are considered. In a fault-free run, the first one that lint identifies as a root cause is preferred. The
    default is the last one that changed the cluster.
    """
    if not subject.file:
        return 0
    when = find_violation_time(failure.shortest_run.reasons[0])
    events = (find_tag(message, StepEvent) for at, message in failure.shortest_run.story if when is None or at <= when)
    procedure, view = subject.to_runbook(failure.variant)
    steps = [
        procedure.steps[event.number - 1]
        for event in events
        if event is not None and event.number <= len(procedure.steps)
    ]
    if failure.shortest_run.case.hits and failure.verdict is not Verdict.UNSAFE:
        return steps[-1].line if steps else subject.line  # The step at which the run got stuck.
    causes = [
        finding.line
        for finding in lint(procedure, view)
        if finding.rule in ROOT_CAUSE_RULES and not failure.shortest_run.case.hits
    ]
    changes = [written.line for written in steps if not written.step.read_only]
    return next((written.line for written in steps if written.line in causes), changes[-1] if changes else subject.line)


def replay_on_real_servers(failure: FailureMode, settings: GateSettings, case: Case) -> FailureMode:
    """Replay ``case`` on real servers. See :func:`harness.addons.gate.real_replay.replay_failure`."""
    return replay_failure(failure, case, settings.time_scale, settings.budget, settings.should_stop)
