"""Run the cases of the gate's stages, and count their results."""

import hashlib
import json
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from itertools import islice

from harness.gate.baselines.inheritance import BaseRuns, has_lost_writes
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.releases import OtherReleaseRun
from harness.gate.result import (
    FAULT_FREE_STAGES,
    FailureMode,
    GateResult,
    PullRequestResult,
    StageResult,
    compute_metrics,
    group_failures,
    is_failed_run,
)
from harness.gate.schedule import CaseSchedule
from harness.gate.settings import GateSettings
from harness.gate.stages import Combination, GateStage, StageCase
from harness.gate.stall_limit import has_only_stalled
from harness.gate.subject import Subject
from harness.rehearsal.case import Case
from harness.rehearsal.receipt import INTERRUPTED
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import failure_key
from harness.rehearsal.verdict import Verdict
from harness.rehearsal.worker_pool import WorkerKilled
from harness.util.phrases import count_noun
from harness.util.signals import Halted, allow_interruption
from harness.util.timeout import describe_timeout

type StageRun = tuple[str, ClusterVariant, RunSummary]
type RunCases = Callable[[Iterator[Case]], Iterable[RunSummary]]
type GateProgressCallback = Callable[[str, int, int], None]
"""A progress callback, called after each run with the stage name and the total numbers of runs and failures."""


class StageRunner:
    """Runs the gate's stages for one procedure. A stage is a group of test cases, such as all runs with one fault.

    ``tell`` is called after each run to report progress. The duration is counted from the time ``began``.
    ``judge`` is called for each run with a fault as it arrives, so that the timeout covers its control run.
    For a pull request, ``base`` repeats the failed runs.
    """

    def __init__(
        self,
        stages: Sequence[GateStage],
        settings: GateSettings,
        tell: GateProgressCallback,
        began: float,
        judge: Callable[[str, RunSummary], RunSummary] = lambda _stage, run: run,
        *,
        base: BaseRuns | None = None,
    ) -> None:
        self._stages, self._settings, self._report_progress, self._started_at = stages, settings, tell, began
        self._judge, self._base = judge, base
        self._schedule = CaseSchedule(stages, settings)
        self._pending: deque[StageCase] = deque()
        self._lost: list[StageCase] = []
        """The cases that were started, but have no result."""
        self._covered: set[Combination] = set()
        """The combinations in which a fault has had an effect."""
        self._failed_count = 0
        self._runs: list[StageRun] = []
        self._exemptions: dict[tuple[str, Case], str] = {}
        """The reason for each exempt run, by its stage and case."""
        self._other_releases: tuple[OtherReleaseRun, ...] = ()
        self._unrepeatable_count = 0
        self._has_fault_free_failure = False
        self._compared_failures: set[tuple[Verdict, str]] = set()
        self._base_differences: dict[Case, str] = {}
        """The reason why each failed run of a pull request is new, or "" if it is inherited."""

    @property
    def all_runs(self) -> Sequence[StageRun]:
        return self._runs

    @property
    def counted_runs(self) -> list[StageRun]:
        """The runs that are not exempt."""
        return [run for run in self._runs if not self._get_exemption(run)]

    @property
    def _deciding_runs(self) -> list[StageRun]:
        """The runs that are neither exempt nor inherited."""
        return [run for run in self.counted_runs if not self._is_inherited(run)]

    def run_cases(self, run: RunCases, other_releases: Sequence[Case] = ()) -> None:
        """Execute all test cases with the function ``run``, and collect the results.

        ``run`` must yield the results in the order of the cases. It may omit the result of a run that was aborted.
        The cases ``other_releases`` follow the fault-free phase, and cannot fail the gate.
        """
        for index, phase in enumerate(self._schedule.generate_phases(self._covered)):
            if not self._run_phase(run, phase, has_faults=index > 0):
                return
            if self._is_decided():
                self._run_phase(run, self._schedule.generate_fault_free_corpus(), has_faults=False)
                return
            if index == 0 and other_releases:
                self._other_releases = tuple(map(OtherReleaseRun, _end_if_killed(run, iter(other_releases))))

    def _run_phase(self, run: RunCases, phase: Iterator[StageCase], *, has_faults: bool) -> bool:
        """Run the cases of ``phase``, and return whether all of them have a result."""
        with closing(_end_if_killed(run, map(self._submit, phase))) as summaries:  # Closing stops the workers.
            for result in summaries:
                summary = self._add_result(result)
                if self._is_decided() and not self._needs_longest_stall():
                    return False
                # Compare the first failure of each kind immediately, so that a later timeout does not hide it.
                if has_faults and summary.has_failed and failure_key(summary) not in self._compared_failures:
                    self._compared_failures.add(failure_key(summary))
                    self._compare_with_base()
        self._lost += [*self._pending, *islice(phase, 1)]  # After a timeout, `run` takes no further cases.
        self._pending.clear()
        self._compare_with_base()
        return not self._lost

    def _needs_longest_stall(self) -> bool:
        """Return whether a higher stall limit would accept all failures. The report then states that limit."""
        failed = _select_failed(self._runs)
        return self._settings.measures_longest_stall and all(has_only_stalled(summary) for _, _, summary in failed)

    def _is_decided(self) -> bool:
        """Return whether a fault-free failure makes the cases with faults pointless.

        The opening always finishes, because it shows which releases and hazards are affected. So does the whole list
        of a pull request, because the reviewer must see all failures that an approval would accept.
        """
        is_opening_done = len(self._runs) >= self._schedule.opening_count
        return self._has_fault_free_failure and is_opening_done and self._settings.pull_request is None

    def _compare_with_base(self) -> None:
        failed = [run for run in _select_failed(self.counted_runs) if run[2].case not in self._base_differences]
        if self._base is None or not failed:
            return
        with suppress(WorkerKilled):
            self._base_differences |= self._base.classify_failures(
                [summary for _, _, summary in failed],
                [summary for _, _, summary in self._runs],
                self._settings.is_expired,
            )
        for stage, variant, summary in failed:
            # Without the base's run, a slow runner would block a failure that a fast runner inherits.
            if summary.case not in self._base_differences:
                self._runs.remove((stage, variant, summary))
                self._lost.append(StageCase(stage, variant, summary.case))

    def _is_inherited(self, run: StageRun) -> bool:
        return self._base_differences.get(run[2].case) == ""

    def _submit(self, stage_case: StageCase) -> Case:
        self._pending.append(stage_case)
        return stage_case.case

    def _add_result(self, summary: RunSummary) -> RunSummary:
        """Count the run, and return it with its final verdict."""
        stage_case = self._pending.popleft()
        while stage_case.case != summary.case:
            self._lost.append(stage_case)
            stage_case = self._pending.popleft()
        try:
            summary = self._judge_run(stage_case.stage, summary)
        except Halted:  # Without its control run, the run is neither a failure nor exempt.
            self._lost.append(stage_case)
            return summary
        stage_run = stage_case.stage, stage_case.variant, summary
        self._runs.append(stage_run)
        if stage_case.stage == "faults" and summary.verdict is not Verdict.VOID:
            self._covered.add(stage_case.combination)
        has_failed = is_failed_run(summary, stage_case.variant) and not self._get_exemption(stage_run)
        if has_failed and not self._failed_count:
            self._settings.on_first_failure(len(self._runs), summary)
        self._failed_count += has_failed
        self._report_progress(stage_case.stage, len(self._runs), self._failed_count)
        self._has_fault_free_failure |= has_failed and stage_case.stage in FAULT_FREE_STAGES
        return summary

    def _is_complete(self, stage: GateStage) -> bool:
        return self._schedule.is_complete(stage.name) and all(lost.stage != stage.name for lost in self._lost)

    def _describe_limit(self) -> str:
        """Return why the gate ran less than the standard or the full list, unless a failure has ended it."""
        settings = self._settings
        if self._lost and settings.has_timed_out():
            return describe_timeout(settings.budget)
        if self._lost:
            return f"{count_noun(len(self._lost), 'run')} had no result, because a worker was lost"
        if self._is_decided() or not self._schedule.is_at_run_limit:
            return ""
        return (
            f"--runs {settings.runs} was reached" if settings.run_limit == settings.runs else "--depth quick has ended"
        )

    def confirm_failures(self, run: Callable[[Case], RunSummary]) -> None:
        """Repeat the run that represents each failure with the function ``run``, and keep the new result.

        A run with faults may have been forked from another run, whereas its replay command starts in a new lab.
        """
        repeated: set[Case] = set()
        with suppress(Halted):
            while not self._settings.should_stop():
                reported = (failure.shortest_run for failure in group_failures(self._deciding_runs))
                forked = next(
                    (item for item in reported if item.case.planned_faults and item.case not in repeated), None
                )
                if forked is None:
                    return
                with allow_interruption():
                    fresh = run(forked.case)
                repeated.add(forked.case)
                verdicts = set()
                for index, (stage, variant, summary) in enumerate(self._runs):
                    if summary.case == forked.case:
                        self._runs[index] = stage, variant, self._judge_run(stage, fresh)
                        verdicts.add(self._runs[index][2].verdict)
                self._unrepeatable_count += forked.verdict not in verdicts

    def _judge_run(self, stage: str, summary: RunSummary) -> RunSummary:
        """Return the run with its final verdict. An exempt run keeps its own, and its reason is recorded."""
        if not (summary.case.planned_faults and (summary.has_failed or summary.damage.is_lasting)):
            return summary
        with allow_interruption():
            judged = self._judge(stage, summary)
        if self._settings.should_stop():  # The control run may be incomplete.
            raise Halted
        is_exempt = judged.verdict is Verdict.LAID
        self._exemptions[stage, summary.case] = judged.reasons[0] if is_exempt else ""
        return summary if is_exempt else judged

    def _get_exemption(self, run: StageRun) -> str:
        stage, _, summary = run
        return self._exemptions.get((stage, summary.case), "") if summary.has_failed else ""

    def _summarize_stage(self, stage: GateStage) -> StageResult:
        runs = [run for run in self._runs if run[0] == stage.name]
        exempt = sum(bool(self._get_exemption(run)) for run in runs)
        failed = sum(is_failed_run(summary, variant) for _, variant, summary in runs) - exempt
        void = sum(summary.verdict is Verdict.VOID for _, _, summary in runs)
        is_complete = self._is_complete(stage)
        cpu = sum(summary.cpu for _, _, summary in runs)
        inherited = sum(self._is_inherited(run) and is_failed_run(run[2], run[1]) for run in runs)
        return StageResult(stage.name, stage.description, len(runs), failed, void, is_complete, cpu, exempt, inherited)

    def _group_failures(self, runs: Iterable[StageRun]) -> tuple[FailureMode, ...]:
        return tuple(
            replace(failure, base_difference=self._base_differences.get(failure.shortest_run.case, ""))
            for failure in group_failures(list(runs))
        )

    def _put_new_problem_first(self, run: StageRun) -> StageRun:
        stage, variant, summary = run
        if self._base is None or not self._base_differences.get(summary.case):
            return run
        return stage, variant, self._base.put_new_problem_first(summary)

    def _summarize_pull_request(self) -> PullRequestResult | None:
        if self._settings.pull_request is None:
            return None
        cases = [
            (stage, str(variant), [*map(str, run.case.planned_faults)], run.case.seed, run.case.pace)
            for stage, variant, run in self._runs
        ]
        return PullRequestResult(
            cases_digest=hashlib.sha256(json.dumps(cases).encode()).hexdigest()[:16],
            has_lost_writes=any(has_lost_writes(summary) for _, _, summary in self.counted_runs),
        )

    def _group_exempt_runs(self) -> Iterator[FailureMode]:
        """Yield the exempt runs, grouped by failure and by reason. Runs that end without quorum come first."""
        groups: dict[tuple[bool, str], list[StageRun]] = {}
        for run in self._runs:
            if reason := self._get_exemption(run):
                groups.setdefault((not run[2].ends_without_quorum, reason), []).append(run)
        for (_, reason), runs in sorted(groups.items(), key=lambda group: group[0]):
            yield from (replace(failure, exemption_reason=reason) for failure in group_failures(runs))

    def result(self, subject: Subject, digest: str) -> GateResult:
        """Summarize the runs as a :class:`GateResult`. The caller adds the lint findings."""
        runs, counted, deciding = self._runs, self.counted_runs, self._deciding_runs
        takeovers = [summary.skipped_steps for _, _, summary in runs if summary.skipped_steps is not None]
        tested = [*(shape.versions for _, shape, _ in runs), *(run.versions for run in self._other_releases)]
        counts = self._schedule.combination_counts.values()
        combinations = sum(counts) - len(self._schedule.ineffective_combinations) if all(counts) else 0
        result = GateResult(
            subject=subject,
            digest=digest,
            findings=(),
            variants=tuple(dict.fromkeys(shape for _, shape, _ in runs)),
            tested_variant_count=len({shape for _, shape, _ in runs}),
            tested_releases=tuple(dict.fromkeys(versions.kube_ovn for versions in tested)),
            tested_variants=tuple(dict.fromkeys(shape for _, shape, _ in runs if not shape.known_failure)),
            other_releases=self._other_releases,
            skipped_variants=(),
            stages=tuple(map(self._summarize_stage, self._stages)),
            failures=self._group_failures(map(self._put_new_problem_first, deciding)),
            inherited_failures=self._group_failures(filter(self._is_inherited, runs)),
            pull_request=self._summarize_pull_request(),
            tolerated_failures=tuple(self._group_exempt_runs()),
            added_risks=tuple(summary for _, _, summary in runs if summary.verdict is Verdict.RISK),
            metrics=compute_metrics(counted),
            seconds=self._settings.clock() - self._started_at,
            incomplete_reason=self._describe_limit(),
            has_missing_runs=bool(self._lost),
            has_lost_worker=bool(self._lost) and not self._settings.is_expired(),
            strict=self._settings.strict,
            depth=self._settings.depth,
            unrepeatable_runs=self._unrepeatable_count,
            coverage=(len(self._covered), combinations),
            selection=self._settings.selection,
            has_run_limit=self._settings.runs is not None,
            takeover_runs=len(takeovers),
            skipped_steps=tuple(dict.fromkeys(step for skipped in takeovers for step in skipped)),
        )
        if self._base is not None:
            try:
                self._base.add_comparison(result, counted)
            except WorkerKilled:
                result.has_missing_runs = result.has_lost_worker = True
                result.incomplete_reason = "a worker was lost during the runs of the base"
        return result


def _end_if_killed(run: RunCases, cases: Iterator[Case]) -> Generator[RunSummary]:
    """Yield the results of ``run``. A killed worker leaves cases undecided, but must not discard the other results."""
    with suppress(WorkerKilled):
        yield from run(cases)


def build_empty_result(subject: Subject, settings: GateSettings, started_at: float) -> GateResult:
    """Return the result for a subject that has no case to run."""
    return mark_if_stopped(StageRunner((), settings, lambda *_: None, started_at).result(subject, ""), settings)


def mark_if_stopped(result: GateResult, settings: GateSettings) -> GateResult:
    """Return ``result``, which cannot pass if the gate was told to stop, because any check may have been skipped."""
    if not settings.should_stop():
        return result
    if settings.has_timed_out():
        return replace(result, has_missing_runs=True, incomplete_reason=describe_timeout(settings.budget))
    return replace(result, is_interrupted=True, incomplete_reason=INTERRUPTED)


def _select_failed(runs: Iterable[StageRun]) -> list[StageRun]:
    return [run for run in runs if is_failed_run(run[2], run[1])]
