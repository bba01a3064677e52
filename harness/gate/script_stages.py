"""Run the gate on handwritten runbooks and scripts, in the built-in shell or in the lab's sandbox."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import chain, cycle, islice
from math import inf
from pathlib import Path

from harness.cluster import Versions
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube.requests import RecordedRequest
from harness.errors import BadInput
from harness.gate import corpus_stage
from harness.gate.baselines.compare import compare_steps_by_cluster, merge_step_changes
from harness.gate.baselines.inheritance import BaseRuns
from harness.gate.baselines.runner import BaseRunner, PlanBaseline
from harness.gate.baselines.script import ProgramBaseline, RunbookBaseline, ScriptBaseline
from harness.gate.baselines.step_changes import StepChanges
from harness.gate.branches import check_branches
from harness.gate.cluster_matrix import ClusterVariant, explain_untested_hazards, list_observed_hazards
from harness.gate.engine import name_ovs_bugs, replay_on_real_servers
from harness.gate.exposure import find_exposures
from harness.gate.fault_order import describe_script_sites, order_faults
from harness.gate.lint_findings import drop_executed_lines
from harness.gate.result import FAILED, FailureMode, GateResult
from harness.gate.script_evaluation import (
    explain_script_failure,
    find_lowest_tolerance_faults,
    measure_script_exposure,
    summarize_script_run,
)
from harness.gate.script_exemptions import ScriptExemptions
from harness.gate.script_lint import check_missing_timeout, lint_idle_program, lint_script_run, runbook_from_run
from harness.gate.scripts import (
    FAULTS,
    SCRIPT_REQUEST,
    Script,
    enumerate_script_faults,
    find_causing_change,
    infer_program_lab,
    require_changes,
    require_lab_dependencies,
    summarize_run,
)
from harness.gate.settings import GateSettings
from harness.gate.stage_runner import GateProgressCallback, StageRunner
from harness.gate.stages import (
    SEEDS_PER_CLUSTER,
    GateStage,
    StageCase,
    build_stages,
    partition_clusters,
    select_applicable_clusters,
)
from harness.gate.subject import KUBECTL_SECONDS, Subject
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.search.fault_plans import AllPairs
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.worker_pool import campaign
from harness.runbooks.execution.result import INTERPRETED, ScriptRun, build_recording
from harness.runbooks.player import READING_SECONDS
from harness.runbooks.runbook import format_execution_method
from harness.runbooks.stub_rules import suggest_stubs
from harness.util.phrases import count_noun
from harness.util.progress import Notify, discard

BASELINE_CLUSTERS = 5
"""The minimum number of a program's fault-free runs without a known hazard. All but the first use random delays."""


def gate_program(
    subject: Subject,
    settings: GateSettings,
    on_progress: GateProgressCallback = lambda stage, runs, bad: None,
    notify: Notify = discard,
    baseline: Subject | None = None,
) -> GateResult:
    """Run a program without faults on several clusters, then with a fault at each change that it makes.

    ``baseline`` is a program to compare with. Raise :class:`BadInput` if either one cannot run here or changes nothing.
    """
    if baseline is not None:
        settings = settings.for_comparison()
    case = subject.first_case or Case(SCRIPT_REQUEST, infer_program_lab(subject, notify), max_stall=subject.max_stall)
    first, *further = _generate_fault_free_cases(case, settings.profiles)
    first_case, inferred, script = first.case, case.spec, Script.from_program(subject)
    runner = _ScriptRunner(subject, script, first_case, settings, notify)
    script = runner.script
    require_lab_dependencies(subject, runner.first)
    hazards = list(_generate_hazard_cases(subject, runner.first, first))
    fault_free = [first, *hazards, *further]
    other_releases = [replace(first_case, spec=replace(inferred, versions=other)) for other in settings.other_profiles]
    base, difference = None, StepChanges()
    if baseline is not None:
        base = ProgramBaseline(baseline, inferred, find_run=runner.find_run, execution_method=script.execution_method)
        difference = base.compare_changes([first_case], script.path, settings.should_stop)
    runner.base = base
    faults = partial(runner.generate_fault_cases, [first])
    result = runner.run_stages(
        on_progress,
        other_releases,
        GateStage("calm", "without faults", lambda: iter(fault_free)),
        GateStage("faults", "with one fault at a change", faults),
    )
    if settings.should_stop():
        return result
    if not hazards:
        result.untested_hazards_reason = explain_untested_hazards(first.variant)
    _add_difference(result, difference)
    result.has_changed_addresses = base is not None and base.has_other_addresses
    lint_findings = lint_script_run(
        subject, first_case.spec, runner.first, script.make_rerun_callback(first_case, settings.should_stop)
    )
    result.findings = tuple(dict.fromkeys([*result.rate_findings(lint_findings), *result.findings]))
    runner.add_branch_findings(result, None if script.home else first_case.spec)
    return result


def _generate_fault_free_cases(first: Case, profiles: Sequence[Versions]) -> Iterator[StageCase]:
    """Yield ``first`` on each profile. Repeat the profiles with other seeds to reach :data:`BASELINE_CLUSTERS`."""
    lab = first.spec
    for number in range(max(BASELINE_CLUSTERS, len(profiles))):
        versions = profiles[number % len(profiles)]
        has_moved_leader = first.moved if number % 2 == 0 else not first.moved
        seed = first.seed if number == 0 else (first.seed or 0) + number
        variant = ClusterVariant(
            lab.members, "run as it is", has_moved_leader=has_moved_leader, versions=versions, base=lab
        )
        case = replace(first, spec=replace(lab, versions=versions), seed=seed, moved=has_moved_leader)
        yield StageCase("calm", variant, case)


def _generate_hazard_cases(subject: Subject, first: ScriptRun, stage_case: StageCase) -> Iterator[StageCase]:
    """Yield ``stage_case`` with each known hazard of the membership change that the run ``first`` made, if any."""
    if (observed := runbook_from_run(subject, first)) is None:
        return
    if observed.verb == PlanVerb.ADD:
        old_node, new_node = "", observed.node.name
    else:
        old_node, new_node = observed.node.name, observed.newcomer.name if observed.newcomer else ""
    for variant in list_observed_hazards(
        stage_case.variant, old_node, new_node, [stop.node for stop in first.pod_stops]
    ):
        leaders = variant.spec.leaders if variant.sb_leader else stage_case.case.spec.leaders
        spec = replace(stage_case.case.spec, begin=variant.spec.begin, leaders=leaders)
        yield StageCase("calm", variant, replace(stage_case.case, spec=spec))


def gate_idle_program(subject: Subject, settings: GateSettings) -> GateResult | None:
    """Evaluate a program that changes nothing on a healthy cluster. The verdict is failed or inconclusive.

    Return None if the program does change a healthy cluster, or if it cannot be evaluated on a broken one either.
    """
    started_at, path = settings.clock(), Path(subject.file)
    case = Case(SCRIPT_REQUEST, infer_program_lab(subject))
    script, baseline, bash_check = Script(path, subject.arguments, subject.data).run_checked(case, settings.should_stop)
    if baseline.changes:
        return None
    idle = lint_idle_program(
        subject, case.spec, baseline, settings.should_stop, execution_method=script.execution_method
    )
    if idle is None:
        return None
    no_runs = report_untested_program(subject, settings, baseline, started_at)
    return replace(
        no_runs, findings=tuple(idle[1]), execution_method=idle[0].execution_method, bash_check=bash_check, is_idle=True
    )


def report_untested_program(subject: Subject, settings: GateSettings, run: ScriptRun, started_at: float) -> GateResult:
    """Return the result for a program whose fault-free ``run`` made no change at which to inject a fault."""
    no_runs = StageRunner((), settings, lambda *_: None, started_at).result(subject, "")
    return replace(
        no_runs,
        refused=run.refused,
        stub_advice=suggest_stubs(run.missing_programs),
        execution_method=run.execution_method,
    )


def gate_runbook(
    subject: Subject,
    settings: GateSettings,
    on_progress: GateProgressCallback = lambda stage, runs, bad: None,
    notify: Notify = discard,
    baseline: Subject | None = None,
) -> GateResult:
    """Run the gate on a runbook that lint has parsed, by executing its commands in the built-in interpreter.

    The runbook is tested with and without faults on every test cluster that it applies to. ``baseline`` is a plan
    or a parsed runbook to compare with. Raise :class:`BadInput` if the runbook changes nothing.
    """
    if baseline is not None:
        settings = settings.for_comparison()
    shapes, skipped = select_applicable_clusters(subject, settings.profiles)
    script = Script.from_procedure(Path(subject.file), subject.data, subject.verb)
    # Start with one cluster for each combination of versions, so that the first faults cover all of them.
    firsts = {variant.versions: variant for variant in reversed(shapes)}.values()
    shapes.sort(key=lambda variant: variant not in firsts)
    fault_free = [StageCase("calm", shape, _to_script_case(subject.case(shape))) for shape in shapes]
    runner = _ScriptRunner(subject, script, fault_free[0].case, settings, notify)
    lines = [written.line for written in subject.to_runbook(shapes[0])[0].steps]
    difference = StepChanges()
    if baseline is not None and baseline.is_plan:  # A plan has no commands to compare, only steps.
        runner.base = PlanBaseline(baseline)
        difference = merge_step_changes(compare_steps_by_cluster(subject, baseline, shapes).values())
    elif baseline is not None:
        runner.base = RunbookBaseline(baseline, runner.find_run)
        cases = [stage_case.case for stage_case in fault_free]
        difference = runner.base.compare_changes(cases, script.path, settings.should_stop)

    def corpus() -> Iterator[StageCase]:
        scenarios = corpus_stage.known_scenarios(settings.corpus, subject.verb)
        for shape, case in corpus_stage.generate_corpus_cases(subject, scenarios, settings.profiles):
            if case.planned_faults and all(fault.fault_name in FAULTS for fault in case.planned_faults):
                planned_faults = tuple(
                    replace(fault, step=runner.change_at(fault, lines)) for fault in case.planned_faults
                )
                yield StageCase("corpus", shape, replace(_to_script_case(case), planned_faults=planned_faults))

    def schedules() -> Iterator[StageCase]:
        for seed in range(1, SEEDS_PER_CLUSTER + 1):
            for stage_case in fault_free:
                yield StageCase(
                    "schedules",
                    stage_case.variant,
                    replace(stage_case.case, seed=seed, pace=KUBECTL_SECONDS * (seed % 2)),
                )

    def pairs() -> Iterator[StageCase]:
        case = fault_free[0].case
        planned_faults = sorted(
            enumerate_script_faults(case.spec, len(runner.first.changes), None),
            key=lambda fault: fault.step,
        )
        return (
            StageCase("pairs", shapes[0], pair_case)
            for pair_case in islice(AllPairs(case, planned_faults, [case.source]), len(planned_faults))
        )

    without_pauses = [
        replace(stage_case, case=replace(stage_case.case, pace=KUBECTL_SECONDS)) for stage_case in fault_free
    ]
    stages = build_stages(
        # An operator's pauses can hide a missing wait, so a short list must also reach the runs without them.
        lambda: chain.from_iterable(zip(fault_free, without_pauses, strict=True)),
        corpus,
        schedules,
        lambda: runner.generate_fault_cases(fault_free),
        pairs,
        settings.corpus,
    )
    on_others, skipped_releases = partition_clusters(
        subject, [replace(shapes[0], versions=other) for other in settings.other_profiles]
    )
    result = runner.run_stages(on_progress, [_to_script_case(subject.case(shape)) for shape in on_others], *stages)
    result.findings = (*result.rate_findings(subject.findings(shapes[0])), *result.findings)
    result.skipped_variants = (*skipped_releases, *skipped)
    _add_difference(result, difference)
    if runner.first.code == 0 and not runner.first.refused:
        with suppress(BadInput):  # A command for an object that the lab lacks had no effect, so it is still untested.
            require_lab_dependencies(subject, runner.first)
            result.findings = tuple(drop_executed_lines(result.findings, subject.to_runbook(shapes[0])[0]))
    runner.add_branch_findings(result, None)
    worst = [runner.replay_failure(failure, lines) for failure in result.failures[: settings.max_real_replays]]
    result.failures = (*worst, *result.failures[len(worst) :])
    return result


def _add_difference(result: GateResult, difference: StepChanges) -> None:
    result.step_changes = difference.lines
    result.findings = tuple(dict.fromkeys([*result.findings, *difference.findings]))


def _to_script_case(steps: Case) -> Case:
    """Convert ``steps``, the test case of a plan, to a test case for a script with the same cluster and target node."""
    request = replace(SCRIPT_REQUEST, node=steps.request.node)
    return Case(request, steps.spec, moved=steps.moved, max_stall=steps.max_stall)


class _ScriptRunner:
    """Runs the gate's test cases for one script or runbook.

    The constructor runs the fault-free test case ``case`` and stores the result in ``first``. That run reveals the
    changes that the script makes to the cluster, which are the points at which faults are injected. It is also
    checked against real bash, and ``script`` has the execution method that this check selected.
    """

    def __init__(self, subject: Subject, script: Script, case: Case, settings: GateSettings, notify: Notify) -> None:
        self._subject, self._settings, self._started_at = subject, settings, settings.clock()
        if settings.checks_against_bash:
            self.script, self.first, self._bash_check = script.run_checked(case, settings.should_stop)
        else:
            self.script, self.first, self._bash_check = script, script.run(case, settings.should_stop), None
        if not settings.should_stop():
            require_changes(script.path, self.first)
        notify(f"fault-free run: {summarize_run(self.first)}")
        self._results: dict[Case, ScriptRun] = {}
        self._uncounted_results = {case: self.first}
        self.base: BaseRunner | None = None

    def find_run(self, case: Case) -> ScriptRun:
        """Return the run of ``case``. Run it now if it is not one of the cases of this gate."""
        if case in self._results:
            return self._results[case]
        if case not in self._uncounted_results:
            self._uncounted_results[case] = self.script.run(case, self._settings.should_stop)
        return self._uncounted_results[case]

    def generate_fault_cases(self, fault_free_cases: Sequence[StageCase]) -> Iterator[StageCase]:
        """Yield a test case for each combination of fault, cluster change made by the script, and cluster size.

        The clusters are taken from ``fault_free_cases``. If several have the same size, the cases rotate among them.
        """
        changes, sizes = (
            len(self.first.changes),
            dict.fromkeys(stage_case.variant.members for stage_case in fault_free_cases),
        )
        turns = [
            cycle([stage_case for stage_case in fault_free_cases if stage_case.variant.members == size])
            for size in sizes
        ]
        largest = max((stage_case.case.spec for stage_case in fault_free_cases), key=lambda spec: spec.members)
        at_lowest = find_lowest_tolerance_faults(self.first, FAULTS)
        planned_faults = [
            *filter(
                self._settings.selection.includes,
                enumerate_script_faults(largest, changes, None, at_lowest),
            )
        ]
        count, first = len({(fault.step, fault.fault_name) for fault in planned_faults}), fault_free_cases[0]
        ordered = order_faults(describe_script_sites(planned_faults, at_lowest))
        # A member that is already down exposes a script without health checks, so even the shortest list tries that.
        opening = [fault for fault in planned_faults[:2] if not fault.step and fault.fault_name == "node-loss"]
        for fault in dict.fromkeys([*opening, *ordered]):
            for stage_case in map(next, turns):
                variant, case = stage_case.variant, stage_case.case
                if not fault.node:
                    case = replace(case, planned_faults=(fault,))
                elif fault.position is not Position.TOLERANCE:
                    node = case.spec.node_names()[largest.node_names().index(fault.node) % variant.members]
                    case = replace(case, planned_faults=(replace(fault, node=node),))
                elif variant.members == first.variant.members:
                    # The lowest tolerance and the running members are known only for the cluster of the first run.
                    variant, case = first.variant, replace(first.case, planned_faults=(fault,))
                else:
                    node = case.spec.node_names()[first.case.spec.node_names().index(fault.node) % variant.members]
                    case = replace(
                        case, planned_faults=(PlannedFault(fault.step, Position.DURING, fault.fault_name, node),)
                    )
                yield StageCase("faults", variant, case, count, is_revealing=ordered[fault])

    def add_branch_findings(self, result: GateResult, spec: ClusterSpec | None) -> None:
        """Check the script's commands that no run executed, and add the findings to ``result`` if it can still pass.

        To reach these commands, the script is run on broken variants of the cluster ``spec``. Pass None if the file
        cannot be run as written.
        """
        subject, runs = self._subject, [self.first, *self._results.values()]
        can_be_approved = result.pull_request is not None
        if (
            (result.verdict != FAILED or can_be_approved)
            and self.first.misled == inf
            and not self._settings.should_stop()
        ):
            script, should_stop = self.script, self._settings.should_stop
            report = check_branches(
                script.path,
                subject.data,
                script.arguments,
                runs,
                spec,
                should_stop,
                execution_method=script.execution_method,
            )
            result.findings += report.findings
            if result.pull_request is not None and report.findings:
                result.findings += report.calls  # A new call of an unreached function is a new branch too.
                if isinstance(self.base, ScriptBaseline):
                    first_case = next(iter(self._results))
                    result.base_unreached_commands = self.base.list_unreached_commands(first_case, should_stop)

    def change_at(self, planned_fault: PlannedFault, lines: Sequence[int]) -> int:
        """Translate the step number of ``planned_fault`` to the number of the script's corresponding cluster change.

        Faults are injected into a plan by step, but into a script by change. ``lines`` gives the source line of each
        step. Return 0 for a fault before the first step.
        """
        if (planned_fault.step, planned_fault.position) == (1, Position.BEFORE):
            return 0
        later = (
            change.number
            for change in self.first.changes
            if change.line >= lines[min(planned_fault.step, len(lines)) - 1]
        )
        return next(later, len(self.first.changes))

    def replay_failure(self, failure: FailureMode, lines: Sequence[int]) -> FailureMode:
        """Return ``failure`` with the result of a replay on real servers, or unchanged if it cannot be replayed.

        The built-in interpreter runs only in simulated time. The replay therefore executes the plan steps that lint
        parsed from the script. ``lines`` gives the source line of each step.
        """
        case, planned_faults = failure.shortest_run.case, list[PlannedFault]()
        for fault in case.planned_faults:
            line = self.first.changes[fault.step - 1].line if fault.step else 0
            planned_faults.append(
                replace(fault, step=min(len(lines), 1 + sum(step_line < line for step_line in lines)))
            )
        if not self._subject.first_untestable_line and not failure.variant.known_failure:
            with suppress(BadInput):
                steps = replace(
                    self._subject.case(failure.variant, pace=case.pace or READING_SECONDS),
                    planned_faults=tuple(planned_faults),
                )
                return replay_on_real_servers(failure, self._settings, steps)
        return failure

    def run_stages(
        self, on_progress: GateProgressCallback, other_releases: Sequence[Case], *stages: GateStage
    ) -> GateResult:
        """Run the test cases of ``stages`` and return the result. The caller adds the lint findings for the source.

        The first test case must be the one that the constructor ran, because its result is reused.
        """
        subject, exemptions = self._subject, ScriptExemptions(self._settings.should_stop, self._may_leave_incomplete)
        base = None if self.base is None else BaseRuns(subject, self.base.baseline, self.base, self._settings)
        runs = StageRunner(stages, self._settings, on_progress, self._started_at, exemptions, base=base)
        runs.run_cases(self._summaries, other_releases)
        result, outcomes = runs.result(subject, hashlib.sha256(subject.data).hexdigest()[:16]), self._results.values()
        waits = (
            check_missing_timeout(subject, outcome.last_call)
            for outcome in outcomes
            if outcome.has_injected_fault and outcome.last_call and outcome.waiting_line
        )
        others = [
            outcome.execution_method
            for outcome in outcomes
            if outcome.execution_method != self.first.execution_method == INTERPRETED
        ]
        return replace(
            result,
            findings=tuple(dict.fromkeys(filter(None, waits))),
            exposures=find_exposures(runs.all_runs, lambda case: measure_script_exposure(self._results[case])),
            failures=tuple(
                map(self._with_cause, name_ovs_bugs(result.failures, self._run, self._settings.should_stop))
            ),
            inherited_failures=tuple(map(self._with_cause, result.inherited_failures)),
            stub_advice=suggest_stubs(name for outcome in outcomes for name in outcome.missing_programs),
            helm_assumptions=tuple(dict.fromkeys(item for outcome in outcomes for item in outcome.helm_assumptions)),
            refused=tuple(dict.fromkeys(command for outcome in outcomes for command in outcome.refused)),
            execution_method=f"{INTERPRETED}, except for {count_noun(len(others), 'run')}: "
            f"{format_execution_method(others[0])}"
            if others
            else self.first.execution_method,
            bash_check=self._bash_check,
            unmatched_hosts=self.first.unmatched_hosts,
            overlapping_shutdowns=self.first.overlapping_shutdowns,
        )

    def _may_leave_incomplete(self, case: Case) -> bool:
        return self._results[case].code != 0 and not self._settings.strict

    def _run(self, case: Case) -> RunSummary:
        return summarize_script_run(case, self.script.run(case, self._settings.should_stop))

    def _summaries(self, cases: Iterator[Case]) -> Iterator[RunSummary]:
        settings = self._settings
        if not self._results:
            case = next(cases)
            if not self.first.stopped:
                self._results[case] = self.first
                yield summarize_script_run(case, self.first)
        pool = settings.pool
        for case, result in campaign(self.script.run, cases, settings.jobs, settings.is_expired, executor=pool):
            if result is not None and not result.stopped:
                self._results[case] = result
                yield summarize_script_run(case, result)

    def _with_cause(self, failure: FailureMode) -> FailureMode:
        case = failure.shortest_run.case
        result, rerun = self._results[case], self.script.make_rerun_callback(case, self._settings.should_stop)
        if (reported := failure.shortest_run.problems[0]) in result.problems[1:]:
            result = replace(result, selected_failure=reported)  # The base has the run's first failure too.
        change = (
            result.suspect_change
            if case.planned_faults or result.selected_failure
            else find_causing_change(case.spec, result, rerun)
        ) or RecordedRequest(0.0, "", "")
        summary = replace(failure.shortest_run, explanation=explain_script_failure(result))
        recording = replace(build_recording(result, summary, change), explanation=summary.explanation)
        return replace(failure, shortest_run=summary, line=change.line, file=change.file, simulated_recording=recording)
