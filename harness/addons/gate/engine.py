"""Run the gate's test cases for one procedure within a time budget, and produce a verdict."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from concurrent.futures import Executor
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

from harness.addons.gate import stages as all_stages
from harness.addons.gate._baselines.compare import (
    add_baseline_runs,
    compare_steps_by_cluster,
    make_baseline_runner,
    merge_step_changes,
)
from harness.addons.gate._cases.other_releases import OtherReleaseRun
from harness.addons.gate._cases.schedule import CaseSchedule
from harness.addons.gate._cases.selection import ALL_CASES, CaseSelection
from harness.addons.gate._exemptions import ExemptionCheck, PlanExemptions, find_pair_exemption
from harness.addons.gate._export_versions import list_candidate_profiles, select_export_profiles
from harness.addons.gate._exposure import find_exposures
from harness.addons.gate._step_locations import add_step_locations, describe_for_python
from harness.addons.gate.cluster_matrix import VERSION_PROFILES, ClusterVariant
from harness.addons.gate.first_failure import add_first_failure
from harness.addons.gate.real_replay import replay_failure
from harness.addons.gate.result import (
    FAULT_FREE_STAGES,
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
from harness.addons.gate.stages import Combination, GateStage, StageCase
from harness.addons.gate.subject import Subject
from harness.addons.runbooks import reader as runbook
from harness.addons.runbooks.execution._exports.operators import UnsupportedExport
from harness.addons.runbooks.execution_method import INTERPRETER_METHOD
from harness.cluster import Versions
from harness.cluster._runs.explanation import Explanation, StepReference
from harness.cluster.event_tags import StepEvent
from harness.cluster.procedure_names import PlanVerb
from harness.invariants.base import find_violation_time
from harness.rehearsal import single_run, worker_pool
from harness.rehearsal._fault_free_rules import has_unaccepted_stall
from harness.rehearsal._ovs_bugs import explain_ovs_bug
from harness.rehearsal._waiver import find_waived_steps
from harness.rehearsal.case import Case
from harness.rehearsal.corpus import CorpusEntry
from harness.rehearsal.receipt import INTERRUPTED
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.runner._explain import remedies
from harness.util.phrases import count_noun
from harness.util.signals import Halted, allow_interruption
from harness.util.tagged_text import find_tag

StageRun = tuple[str, ClusterVariant, RunSummary]
GateProgressCallback = Callable[[str, int, int], None]
"""A progress callback, called after each run with the stage name and the total numbers of runs and failures."""


def _ignore_failure(_number: int, _run: RunSummary) -> None:
    """Do nothing. Unlike a lambda, this function can be pickled for the worker processes of ``gate --mutants``."""


@dataclass(frozen=True, slots=True)
class GateSettings:
    """Options of the gate.

    Attributes:
        budget: The time limit for all stages in seconds, or None for no limit.
        is_budget_strict: If false, a slow program gets a run on each release and in each stage despite the budget.
        runs: The limit on the number of runs. The first runs of all releases and hazards count as one.
        profiles: The releases that decide the verdict.
        other_profiles: The releases that get one fault-free run, whose failure is only a warning.
        strict: Whether lint findings, and a script that cannot resume after a fault, fail the gate.
        corpus: The known failures whose scenarios are tested.
        max_real_replays: The number of failures to replay on real servers afterwards, outside the budget.
        should_stop: A callback that returns true when the gate should stop.
        min_coverage: The coverage level that is required to pass (``--at-least``). Its cases run first.
        selection: The fault types and the share of the cases to run.
        pool: An executor, such as Dask's, that runs the cases instead of ``jobs`` local processes.
        on_first_failure: A callback that receives the number and the result of the first failed run.
        checks_against_bash: Whether the first run of an interpreted script is repeated in real bash.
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
    min_coverage: str | None = None
    selection: CaseSelection = ALL_CASES
    pool: Executor | None = None
    on_first_failure: Callable[[int, RunSummary], None] = _ignore_failure
    is_budget_strict: bool = True
    other_profiles: tuple[Versions, ...] = ()
    checks_against_bash: bool = True

    def is_expired(self, started_at: float, share: float = 1.0) -> bool:
        """Return whether the gate was told to stop, or has used up the fraction ``share`` of its time budget.

        The budget is counted from the time ``started_at``.
        """
        return self.should_stop() or (self.budget is not None and self.clock() - started_at >= self.budget * share)


def gate_plan(
    subject: Subject,
    settings: GateSettings = GateSettings(),
    on_progress: GateProgressCallback = lambda stage, runs, bad: None,
    baseline: Subject | None = None,
) -> GateResult:
    """Lint the plan ``subject``, run it on simulated clusters with and without faults, and return the result.

    ``baseline`` is a plan or a parsed runbook to compare with. Raise :class:`OvnswapError` if the plan applies to none
    of the test clusters, or if the baseline applies to none of the plan's.

    The text of an export is executed. If the lab cannot do that, only its steps are tested, and it cannot pass.
    """
    try:
        result = _gate_plan(subject, settings, on_progress, baseline)
    except UnsupportedExport as error:
        result = _gate_plan(subject.without_export(), settings, on_progress, baseline and baseline.without_export())
        return replace(result, unexecuted_export=f"{error.seen}: {error.why}")
    return replace(result, way=INTERPRETER_METHOD) if subject.runs_export and result.runs else result


def _gate_plan(
    subject: Subject, settings: GateSettings, on_progress: GateProgressCallback, baseline: Subject | None
) -> GateResult:
    started_at = settings.clock()
    candidates = list_candidate_profiles((*settings.profiles, *settings.other_profiles))
    deciding = select_export_profiles(subject, settings.profiles, candidates)
    others = select_export_profiles(subject, settings.other_profiles, candidates)
    others = tuple(profile for profile in others if profile not in deciding)
    settings = replace(settings, profiles=deciding, other_profiles=others)
    applicable, skipped = all_stages.select_applicable_clusters(subject, settings.profiles)
    changes = compare_steps_by_cluster(subject, baseline, applicable) if baseline is not None else {}
    changed_steps = {variant: change.changed_steps for variant, change in changes.items()}
    stages = all_stages.build_plan_stages(
        subject, applicable, settings.corpus, settings.profiles, changed_steps, settings.selection
    )
    runs = StageRunner(stages, settings, on_progress, started_at, PlanExemptions(subject.verb))
    if subject.verb != PlanVerb.RECOVER:
        should_stop, pool = partial(settings.is_expired, started_at), settings.pool
        on_others = [replace(applicable[0], versions=versions) for versions in others]
        on_others, skipped_releases = all_stages.partition_clusters(subject, on_others)
        skipped = [*skipped_releases, *skipped]  # The text report shows only the first few.
        other_cases = [subject.case(variant) for variant in on_others]
        runs.run_cases(
            partial(worker_pool.run, jobs=settings.jobs, should_stop=should_stop, executor=pool), other_cases
        )
        runs.confirm_failures(single_run.run)
    result = runs.result(subject, subject.plan(applicable[0])[0].digest)
    if baseline is not None:
        run_baseline = make_baseline_runner(baseline)
        add_baseline_runs(result, runs.counted_runs, baseline, run_baseline, settings.jobs, settings.should_stop)
    counted = []
    for failure in name_ovs_bugs(result.failures, single_run.run, settings.should_stop):
        explained = failure if settings.should_stop() else add_first_failure(failure)
        counted.append(add_step_locations(subject, replace(explained, line=_find_cause_line(subject, explained))))
    counted[: settings.max_real_replays] = [
        replay_on_real_servers(worst, settings, worst.shortest_run.case)
        for worst in counted[: settings.max_real_replays]
    ]
    failures = tuple(
        _rename_nodes(subject, failure, record=at < MAX_DETAILED_FAILURES and not settings.should_stop())
        for at, failure in enumerate(counted)
    )
    names, difference = _runbook_names(subject, applicable[0]), merge_step_changes(changes.values())
    own, compared = subject.findings(applicable[0]), list(difference.findings)
    if subject.function is not None:
        steps = subject.plan(applicable[0])[0].steps
        own = [describe_for_python(finding, steps) for finding in own]
        compared = [describe_for_python(finding, ()) for finding in compared]  # They may be from another cluster.
    findings = dict.fromkeys([*result.rate_findings(own), *compared])
    return replace(
        result,
        findings=tuple(map(names.rename_in_finding, findings)),
        step_changes=tuple(map(names.rename_in_text, difference.lines)),
        variants=tuple(applicable),
        skipped_variants=tuple(skipped),
        failures=failures,
        exposures=find_exposures(runs.all_runs),
        waived_steps=_find_waived_steps(subject, applicable),
        long_stall_explanation=_explain_long_stall(subject, runs.all_runs),
    )


def _find_waived_steps(subject: Subject, variants: Sequence[ClusterVariant]) -> tuple[int, ...]:
    """Return the steps in which the runs may lose quorum, on the first cluster that has such steps."""
    for variant in variants:
        if subject.case(variant).wanted.accept_stall and (numbers := find_waived_steps(subject.plan(variant)[0].steps)):
            return numbers
    return ()


def _explain_long_stall(subject: Subject, runs: Sequence[StageRun]) -> Explanation | None:
    """Return the explanation of the longest stall above the limit, with the lines and node names of the user's file."""
    if (longest := find_long_stall(runs)) is None:
        return None
    variant, summary = longest
    explanation = summary.stall_explanation
    if explanation is not None and not explanation.fix:
        explanation = replace(explanation, fix=remedies.SHORTEN_STALL.text)
    stall = FailureMode(summary.verdict, "", 1, (), 1, variant, replace(summary, explanation=explanation))
    return _rename_nodes(subject, add_step_locations(subject, stall), record=False).shortest_run.explanation


def name_ovs_bugs(
    failures: Sequence[FailureMode], run: Callable[[Case], RunSummary], should_stop: Callable[[], bool]
) -> list[FailureMode]:
    """Return ``failures``, and add the known OVS bug that causes it to each failure that reports show in full."""
    named = list(failures)
    with suppress(Halted), allow_interruption():
        for index, failure in enumerate(failures[:MAX_DETAILED_FAILURES]):
            if not should_stop():
                named[index] = replace(failure, ovs_bug=explain_ovs_bug(failure.shortest_run, run))
    return named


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
    ``find_exemption`` is called for each failed run as it arrives, so that its control runs count toward the budget.
    """

    def __init__(
        self,
        stages: Sequence[GateStage],
        settings: GateSettings,
        tell: GateProgressCallback,
        began: float,
        find_exemption: ExemptionCheck = find_pair_exemption,
    ) -> None:
        self._stages, self._settings, self._report_progress, self._started_at = stages, settings, tell, began
        self._find_exemption = find_exemption
        self._schedule = CaseSchedule(stages, settings.selection, settings.min_coverage, self._measure_used_budget)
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
        self._stop_reason = ""

    @property
    def all_runs(self) -> Sequence[StageRun]:
        return self._runs

    @property
    def counted_runs(self) -> list[StageRun]:
        """The runs that are not exempt."""
        return [run for run in self._runs if not self._get_exemption(run)]

    @property
    def is_healthy_without_faults(self) -> bool:
        """Whether there were fault-free runs, and none of them failed or stalled writes for too long."""
        runs = [(variant, summary) for _, variant, summary in self._runs if not summary.case.hits]
        has_failure = any(is_failed_run(summary, variant) for variant, summary in runs)
        return bool(runs) and not has_failure and find_long_stall(self._runs) is None

    def run_cases(
        self, run: Callable[[Iterator[Case]], Iterable[RunSummary]], other_releases: Sequence[Case] = ()
    ) -> None:
        """Execute all test cases with the function ``run``, and collect the results.

        ``run`` must yield the results in the order of the cases. It may omit the result of a run that was aborted.
        A run that fails without a fault decides the verdict, so no further results are collected after it. Only
        the first phase always finishes, because it shows which releases and hazards are affected. If it passes, the
        cases ``other_releases`` follow, which cannot fail the gate.
        """
        for index, phase in enumerate(self._schedule.generate_phases(self._covered)):
            summaries = iter(run(map(self._submit, phase)))
            decisions = map(self._add_result, summaries)
            is_decided = any(list(decisions) if index == 0 else decisions)
            if isinstance(summaries, Generator):
                summaries.close()  # Stop the workers.
            self._lost += self._pending
            self._pending.clear()
            if is_decided:
                return
            if self._lost:
                break
            if index == 0 and other_releases:
                self._other_releases = tuple(map(OtherReleaseRun, run(iter(other_releases))))
        if not all(self._is_complete(stage) for stage in self._stages):
            self._stop_reason = self._describe_limit()

    def _submit(self, stage_case: StageCase) -> Case:
        self._pending.append(stage_case)
        return stage_case.case

    def _add_result(self, summary: RunSummary) -> bool:
        """Record ``summary``, and return whether it is a failure of a fault-free run on a healthy cluster."""
        stage_case = self._pending.popleft()
        while stage_case.case != summary.case:
            self._lost.append(stage_case)
            stage_case = self._pending.popleft()
        stage_run = stage_case.stage, stage_case.variant, summary
        try:
            self._decide_exemption(stage_run)
        except Halted:  # Without its control run, the run is neither a failure nor exempt.
            self._lost.append(stage_case)
            return False
        self._runs.append(stage_run)
        if stage_case.stage == "faults" and summary.verdict is not Verdict.VOID:
            self._covered.add(stage_case.combination)
        has_failed = is_failed_run(summary, stage_case.variant) and not self._get_exemption(stage_run)
        if has_failed and not self._failed_count:
            self._settings.on_first_failure(len(self._runs), summary)
        self._failed_count += has_failed
        self._report_progress(stage_case.stage, len(self._runs), self._failed_count)
        return stage_case.stage in FAULT_FREE_STAGES and (has_failed or has_unaccepted_stall(summary))

    def _is_complete(self, stage: GateStage) -> bool:
        return self._schedule.is_complete(stage.name) and all(lost.stage != stage.name for lost in self._lost)

    def _describe_limit(self) -> str:
        budget, runs = self._settings.budget, self._settings.runs
        if self._lost and not self._settings.is_expired(self._started_at):
            return f"{count_noun(len(self._lost), 'run')} had no result, because a worker was lost"
        if budget is not None and (runs is None or self._settings.is_expired(self._started_at)):
            return f"the time budget of {budget:g} s ran out"
        if runs is not None and len(self._runs) > runs:
            return f"--runs {runs} was reached, but each stage, release and hazard gets at least one run"
        return f"--runs {runs} was reached"

    def confirm_failures(self, run: Callable[[Case], RunSummary]) -> None:
        """Repeat the run that represents each failure with the function ``run``, and keep the new result.

        A run with faults may have been forked from another run, whereas its replay command starts in a new lab.
        """
        repeated: set[Case] = set()
        with suppress(Halted):
            while not self._settings.should_stop():
                reported = (failure.shortest_run for failure in group_failures(self.counted_runs))
                forked = next((item for item in reported if item.case.hits and item.case not in repeated), None)
                if forked is None:
                    return
                with allow_interruption():
                    fresh = run(forked.case)
                repeated.add(forked.case)
                self._unrepeatable_count += fresh.verdict is not forked.verdict
                for index, (stage, variant, summary) in enumerate(self._runs):
                    if summary.case == forked.case:
                        self._decide_exemption((stage, variant, fresh))
                        self._runs[index] = stage, variant, fresh

    def _decide_exemption(self, run: StageRun) -> None:
        stage, _, summary = run
        if summary.has_failed and summary.case.hits:
            with allow_interruption():
                self._exemptions[stage, summary.case] = self._find_exemption(stage, summary)

    def _get_exemption(self, run: StageRun) -> str:
        stage, _, summary = run
        return self._exemptions.get((stage, summary.case), "") if summary.has_failed else ""

    def _measure_used_budget(self, started_runs: int) -> float:
        """Return the used fraction of the time budget or of the run limit, whichever is larger."""
        if self._settings.should_stop():
            return 1.0
        budget, runs = self._settings.budget, self._settings.runs
        used_time = (self._settings.clock() - self._started_at) / budget if budget else 0.0
        return max(used_time, started_runs / runs if runs else 0.0)

    def _summarize_stage(self, stage: GateStage) -> StageResult:
        runs = [run for run in self._runs if run[0] == stage.name]
        exempt = sum(bool(self._get_exemption(run)) for run in runs)
        failed = sum(is_failed_run(summary, variant) for _, variant, summary in runs) - exempt
        void = sum(summary.verdict is Verdict.VOID for _, _, summary in runs)
        is_complete = self._is_complete(stage)
        cpu = sum(summary.cpu for _, _, summary in runs)
        return StageResult(stage.name, stage.words, len(runs), failed, void, is_complete, cpu, exempt)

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
        runs, counted = self._runs, self.counted_runs
        handovers = [summary.skipped_steps for _, _, summary in runs if summary.skipped_steps is not None]
        tested = [*(shape.versions for _, shape, _ in runs), *(run.versions for run in self._other_releases)]
        counts = self._schedule.combination_counts.values()
        combinations = sum(counts) - len(self._schedule.ineffective_combinations) if all(counts) else 0
        return GateResult(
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
            failures=tuple(group_failures(counted)),
            tolerated_failures=tuple(self._group_exempt_runs()),
            metrics=compute_metrics(counted),
            seconds=self._settings.clock() - self._started_at,
            incomplete_reason=INTERRUPTED if self._settings.should_stop() else self._stop_reason,
            strict=self._settings.strict,
            long_stall_description=describe_long_stall(runs),
            long_stall_case=longest[1].case if (longest := find_long_stall(runs)) else None,
            min_coverage=self._settings.min_coverage,
            unrepeatable_runs=self._unrepeatable_count,
            coverage=(len(self._covered), combinations),
            selection=self._settings.selection,
            handover_runs=len(handovers),
            skipped_steps=tuple(dict.fromkeys(step for skipped in handovers for step in skipped)),
        )


def _find_cause_line(subject: Subject, failure: FailureMode) -> int:
    """Return the line of the plan file to which ``failure`` is attributed, or 0 if the plan has no file.

    This is the step that the explanation names as the cause, or else the last change among its events. The default is
    the last change before the failure. A wait is blamed only if the plan had changed nothing.
    """
    if not subject.file:
        return 0
    run, written_steps = failure.shortest_run, subject.to_runbook(failure.variant)[0].steps
    explanation = run.explanation or Explanation()
    changes = (find_tag(message, StepReference) for _, message in reversed(explanation.events))
    for step in filter(None, (explanation.causing_step, *changes)):
        # A rerun may use the steps of the built-in procedure, which the file does not have.
        if step.number <= len(written_steps) and written_steps[step.number - 1].step.title == step.title:
            return written_steps[step.number - 1].line
    when = find_violation_time(run.reasons[0])
    events = (find_tag(message, StepEvent) for at, message in run.story if when is None or at <= when)
    started = [written_steps[event.number - 1] for event in events if event and event.number <= len(written_steps)]
    candidates = [written for written in started if not written.step.read_only] or started
    return candidates[-1].line if candidates else subject.line


def replay_on_real_servers(failure: FailureMode, settings: GateSettings, case: Case) -> FailureMode:
    """Replay ``case`` on real servers. See :func:`harness.addons.gate.real_replay.replay_failure`."""
    return replay_failure(failure, case, settings.time_scale, settings.budget, settings.should_stop)
