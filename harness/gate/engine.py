"""Run the gate on one subject. A :class:`Driver` supplies the parts that depend on the kind of subject."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Protocol

from harness.cluster.problems import AVOIDABLE_DAMAGE
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.runs.explanation import Explanation
from harness.errors import BadInput
from harness.gate.baselines.compare import compare_steps_by_cluster
from harness.gate.baselines.inheritance import BaseRuns
from harness.gate.baselines.runner import BaseRunner, PlanBaseline
from harness.gate.baselines.step_changes import StepChanges
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.exemptions import GateJudge
from harness.gate.exports import list_candidate_profiles, select_export_profiles
from harness.gate.exposure import find_exposures
from harness.gate.locations import RunbookNames, add_first_failure, add_step_locations, describe_for_python
from harness.gate.real_replay import replay_failure
from harness.gate.result import MAX_DETAILED_FAILURES, FailureMode, GateResult
from harness.gate.settings import GateSettings
from harness.gate.stage_runner import GateProgressCallback, StageRunner, build_empty_result, mark_if_stopped
from harness.gate.stages import (
    GateStage,
    build_plan_stages,
    select_applicable_clusters,
    select_other_releases,
)
from harness.gate.stall_limit import add_stall_limit
from harness.gate.subject import Subject
from harness.invariants.base import find_violation_time
from harness.procedures.custom.own_steps import list_commands
from harness.rehearsal import single_run, worker_pool
from harness.rehearsal.case import Case
from harness.rehearsal.exposure import Exposure, measure_exposure
from harness.rehearsal.ovs_bugs import explain_ovs_bug
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.waiver import find_waived_steps
from harness.runbooks import reader
from harness.runbooks.execution.exports.operators import UnsupportedExport
from harness.runbooks.runbook import INTERPRETER_METHOD
from harness.util.progress import Notify, discard
from harness.util.signals import Halted, allow_interruption
lazy from harness.gate.baselines.script import RunbookBaseline
lazy from harness.gate.script_driver import DocumentDriver, ProgramDriver


class Driver(Protocol):
    """The cases of a plan, a document or a program, and the way to run them and to explain a failure."""

    subject: Subject
    settings: GateSettings
    digest: str
    stages: Sequence[GateStage]
    other_release_cases: Sequence[Case]
    judge: GateJudge

    def prepare_baseline(self, baseline: Subject) -> tuple[BaseRunner, StepChanges]:
        """Return the runner for ``baseline``, and the difference between its steps and the subject's."""

    def run_cases(self, cases: Iterator[Case]) -> Iterable[RunSummary]:
        """Run ``cases`` on the workers, and yield the results in order. Omit the runs that were aborted."""

    def run_case(self, case: Case) -> RunSummary:
        """Return the result that the replay command of ``case`` has."""

    def measure_exposure(self, case: Case) -> Exposure | None:
        """Return the exposure of the fault-free ``case``, which has run."""

    def explain(self, failure: FailureMode) -> FailureMode:
        """Return ``failure`` with its cause and its location in the user's code."""

    def find_real_case(self, failure: FailureMode) -> Case | None:
        """Return the case that repeats ``failure`` on real servers, or None if they cannot run the subject."""

    def complete(self, result: GateResult) -> GateResult:
        """Return ``result`` with the lint findings, and the facts that only this kind of subject has."""


def run_gate(
    subject: Subject,
    settings: GateSettings,
    on_progress: GateProgressCallback = lambda stage, runs, bad: None,
    baseline: Subject | None = None,
    *,
    notify: Notify = discard,
) -> GateResult:
    """Lint ``subject``, run it on simulated clusters with and without faults, and compare it with ``baseline``.

    Raise :class:`BadInput` if either one cannot run here or changes nothing. If the lab cannot execute the text of an
    export, only its steps are tested, and it cannot pass.
    """
    started_at = settings.clock()
    if baseline is not None:
        settings = settings.for_comparison()
    if settings.should_stop():
        return build_empty_result(subject, settings, started_at)
    if subject.is_plan:
        try:
            return _run_driver(PlanDriver(subject, settings), on_progress, baseline, started_at)
        except UnsupportedExport as error:
            result = run_gate(subject.without_export(), settings, on_progress, baseline and baseline.without_export())
            return replace(result, unexecuted_export=f"{error.seen}: {error.why}")
    if subject.verb == PlanVerb.RECOVER and subject.procedure != ProcedureName.SCRIPT:
        subject, baseline = _to_recovery_script(subject), baseline and _to_recovery_script(baseline)
    make_driver = ProgramDriver if subject.procedure == ProcedureName.SCRIPT else DocumentDriver
    return _run_driver(make_driver(subject, settings, notify), on_progress, baseline, started_at)


def _run_driver(
    driver: Driver, on_progress: GateProgressCallback, baseline: Subject | None, started_at: float
) -> GateResult:
    subject, settings = driver.subject, driver.settings
    base, difference = None, StepChanges()
    if baseline is not None:
        run_baseline, difference = driver.prepare_baseline(baseline)
        base = BaseRuns(subject, baseline, run_baseline, settings)
    runs = StageRunner(driver.stages, settings, on_progress, started_at, driver.judge, base=base)
    runs.run_cases(driver.run_cases, driver.other_release_cases)
    runs.confirm_failures(driver.run_case)
    result = runs.result(subject, driver.digest)
    result.step_changes, result.findings = difference.lines, difference.findings
    failures = [*map(driver.explain, _name_ovs_bugs(result.failures, driver.run_case, settings.should_stop))]
    summaries = [summary for _, _, summary in runs.all_runs]
    failures = [add_stall_limit(failure, summaries) for failure in failures]
    replayed = [_replay_on_real_servers(driver, failure) for failure in failures[: settings.max_real_replays]]
    result.failures = (*replayed, *failures[len(replayed) :])
    result.inherited_failures = tuple(map(driver.explain, result.inherited_failures))
    result.exposures = find_exposures(runs.all_runs, driver.measure_exposure)
    return mark_if_stopped(driver.complete(result), settings)


def _to_recovery_script(subject: Subject) -> Subject:
    """Return a recovery runbook as a script, because no plan step can express the rebuilding of a database."""
    part = reader.extract_procedure(subject.data, subject.file, subject.verb)
    return replace(subject, procedure=ProcedureName.SCRIPT, data=part, first_untestable_line=0)


def _name_ovs_bugs(
    failures: Sequence[FailureMode], run: Callable[[Case], RunSummary], should_stop: Callable[[], bool]
) -> list[FailureMode]:
    """Return ``failures``, and add the known OVS bug that causes it to each failure that reports show in full."""
    named = list(failures)
    with suppress(Halted), allow_interruption():
        for index, failure in enumerate(failures[:MAX_DETAILED_FAILURES]):
            if not should_stop():
                named[index] = replace(failure, ovs_bug=explain_ovs_bug(failure.shortest_run, run))
    return named


def _replay_on_real_servers(driver: Driver, failure: FailureMode) -> FailureMode:
    settings = driver.settings
    # One replay cannot confirm a failure that comes from the comparison with the guarded procedure.
    is_comparison = any(problem.symptom == AVOIDABLE_DAMAGE for problem in failure.shortest_run.problems)
    if is_comparison or (case := driver.find_real_case(failure)) is None:
        return failure
    if settings.has_timed_out():
        return replace(failure, replay_skip_reason="not run on real servers: the time budget ran out")
    return replay_failure(failure, case, settings.time_scale, settings.should_stop)


class PlanDriver:
    """The :class:`Driver` for a plan. The constructor rejects a plan that fits no test cluster."""

    def __init__(self, subject: Subject, settings: GateSettings) -> None:
        if subject.verb == PlanVerb.RESTORE:
            raise BadInput("the gate cannot evaluate a restore", todo=f"run ovnswap rehearse {subject.file} instead")
        candidates = list_candidate_profiles(settings.all_profiles)
        deciding = select_export_profiles(subject, settings.profiles, candidates)
        others = select_export_profiles(subject, settings.other_profiles, candidates)
        others = tuple(profile for profile in others if profile not in deciding)
        self.subject, self.settings = subject, replace(settings, profiles=deciding, other_profiles=others)
        self._variants, self._skipped = select_applicable_clusters(subject, deciding)
        self._plan = subject.plan(self._variants[0])[0]
        self.digest, self.judge = self._plan.digest, GateJudge()
        self.stages: Sequence[GateStage] = ()
        self.other_release_cases: Sequence[Case] = ()
        if subject.verb != PlanVerb.RECOVER:
            self.stages = build_plan_stages(subject, self._variants, settings.corpus, deciding, settings.selection)
            self.other_release_cases, skipped = select_other_releases(subject, self._variants[0], others)
            self._skipped = [*skipped, *self._skipped]  # The text report shows only the first few.

    def prepare_baseline(self, baseline: Subject) -> tuple[BaseRunner, StepChanges]:
        runner: BaseRunner = PlanBaseline(baseline) if baseline.is_plan else RunbookBaseline(baseline)
        return runner, compare_steps_by_cluster(self.subject, baseline, self._variants)

    def run_cases(self, cases: Iterator[Case]) -> Iterator[RunSummary]:
        settings = self.settings
        return worker_pool.run(cases, jobs=settings.jobs, should_stop=settings.is_expired, executor=settings.pool)

    def run_case(self, case: Case) -> RunSummary:
        return single_run.run(case)

    def measure_exposure(self, case: Case) -> Exposure | None:
        return measure_exposure(case)

    def explain(self, failure: FailureMode) -> FailureMode:
        if not self.settings.should_stop():
            failure = add_first_failure(failure)
        return add_step_locations(self.subject, replace(failure, line=_find_cause_line(self.subject, failure)))

    def find_real_case(self, failure: FailureMode) -> Case | None:
        return failure.shortest_run.case

    def complete(self, result: GateResult) -> GateResult:
        subject, first = self.subject, self._variants[0]
        own, compared = subject.findings(first), list(result.findings)
        if subject.function is not None:
            own = [describe_for_python(finding, self._plan.steps) for finding in own]
            compared = [describe_for_python(finding, ()) for finding in compared]  # They may be from another cluster.
        names, findings = _runbook_names(subject, first), dict.fromkeys([*result.rate_findings(own), *compared])
        failures = tuple(
            _rename_nodes(subject, failure, record=at < MAX_DETAILED_FAILURES and not self.settings.should_stop())
            for at, failure in enumerate(result.failures)
        )
        return replace(
            result,
            findings=tuple(map(names.rename_in_finding, findings)),
            step_changes=tuple(map(names.rename_in_text, result.step_changes)),
            variants=tuple(self._variants),
            skipped_variants=tuple(self._skipped),
            failures=failures,
            inherited_failures=tuple(_rename_nodes(subject, item, record=False) for item in result.inherited_failures),
            waived_steps=_find_waived_steps(subject, self._variants),
            command_step_count=len(list_commands(self._plan)),
            execution_method=INTERPRETER_METHOD if subject.runs_export and result.runs else "",
        )


def _find_waived_steps(subject: Subject, variants: Sequence[ClusterVariant]) -> tuple[int, ...]:
    """Return the steps in which the runs may lose quorum, on the first cluster that has such steps."""
    for variant in variants:
        if subject.case(variant).request.accept_stall and (
            numbers := find_waived_steps(subject.plan(variant)[0].steps)
        ):
            return numbers
    return ()


def _runbook_names(subject: Subject, variant: ClusterVariant) -> RunbookNames:
    saved = subject.saved_plan or (reader.read_saved_plan(subject.data, subject.file) if subject.file else None)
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


def _find_cause_line(subject: Subject, failure: FailureMode) -> int:
    """Return the line of the plan file to which ``failure`` is attributed, or 0 if the plan has no file.

    This is the step that the explanation names as the cause, or else the last change among its events. The default is
    the last change before the failure. A wait is blamed only if the plan had changed nothing.
    """
    if not subject.file:
        return 0
    run, written_steps = failure.shortest_run, subject.to_runbook(failure.variant)[0].steps
    explanation = run.explanation or Explanation()
    changes = (event.step for event in reversed(explanation.events))
    for step in filter(None, (explanation.causing_step, *changes)):
        # A rerun may use the steps of the built-in procedure, which the file does not have.
        if step.number <= len(written_steps) and written_steps[step.number - 1].step.title == step.title:
            return written_steps[step.number - 1].line
    when = round(find_violation_time(run.problems[0]), 0)  # Reports show the time in whole seconds.
    logged = (event.step for event in run.story if event.at <= when)
    started = [written_steps[step.number - 1] for step in logged if step and step.number <= len(written_steps)]
    candidates = [written for written in started if not written.step.read_only] or started
    return candidates[-1].line if candidates else subject.line
