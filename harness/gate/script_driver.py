"""The gate's drivers for handwritten runbooks and scripts. Faults are injected at the changes that they make."""

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import cycle, islice
from math import inf
from pathlib import Path

from harness.cluster import Versions
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube.requests import RecordedRequest
from harness.errors import BadInput
from harness.gate import corpus_stage
from harness.gate.baselines.compare import compare_steps_by_cluster
from harness.gate.baselines.runner import BaseRunner, PlanBaseline
from harness.gate.baselines.script import ProgramBaseline, RunbookBaseline, ScriptBaseline
from harness.gate.baselines.step_changes import StepChanges
from harness.gate.branches import check_branches
from harness.gate.cluster_matrix import ClusterVariant, explain_untested_hazards, list_observed_hazards
from harness.gate.exemptions import GateJudge
from harness.gate.fault_order import describe_script_sites, order_faults
from harness.gate.lint_findings import drop_executed_lines
from harness.gate.result import FAILED, FailureMode, GateResult
from harness.gate.script_change import create_script_controls
from harness.gate.script_evaluation import (
    explain_script_failure,
    find_lowest_tolerance_faults,
    measure_script_exposure,
)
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
from harness.gate.stage_runner import build_empty_result
from harness.gate.stages import (
    SEEDS_PER_CLUSTER,
    GateStage,
    StageCase,
    build_stages,
    select_applicable_clusters,
    select_other_releases,
)
from harness.gate.subject import KUBECTL_SECONDS, Subject
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.exposure import Exposure
from harness.rehearsal.search.fault_plans import AllPairs
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.worker_pool import run_programs
from harness.runbooks.execution.result import INTERPRETED, ScriptRun, build_recording
from harness.runbooks.lint import LintFinding
from harness.runbooks.player import READING_SECONDS
from harness.runbooks.runbook import format_execution_method
from harness.runbooks.stub_rules import suggest_stubs
from harness.util.phrases import count_noun
from harness.util.progress import Notify

BASELINE_CLUSTERS = 5
"""The minimum number of a program's fault-free runs without a known hazard. All but the first use random delays."""


class _ScriptDriver:
    """The part of a :class:`harness.gate.engine.Driver` that documents and programs share.

    The constructor runs the fault-free ``case``, which must be the first case of the stages. That run, ``first``,
    reveals the changes at which faults are injected. It is also checked against real bash, and ``script`` has the
    execution method that this check selected.
    """

    def __init__(self, subject: Subject, script: Script, case: Case, settings: GateSettings, notify: Notify) -> None:
        self.subject, self.settings, self._first_case = subject, settings, case
        if settings.checks_against_bash:
            self.script, self.first, self._bash_check = script.run_checked(case, settings.should_stop)
        else:
            self.script, self.first, self._bash_check = script, script.run(case, settings.should_stop), None
        if not settings.should_stop():
            require_changes(script.path, self.first)
        notify(f"fault-free run: {summarize_run(self.first)}")
        self.digest = hashlib.sha256(subject.data).hexdigest()[:16]
        self.judge = GateJudge(create_script_controls(self.find_run), self._may_leave_incomplete)
        self._results: dict[Case, ScriptRun] = {}
        self._uncounted_results = {case: self.first}
        self._base: ScriptBaseline | None = None

    def find_run(self, case: Case) -> ScriptRun:
        """Return the run of ``case``. Run it now if it is not one of the cases of this gate."""
        if case in self._results:
            return self._results[case]
        if case not in self._uncounted_results:
            self._uncounted_results[case] = self.script.run(case, self.settings.should_stop)
        return self._uncounted_results[case]

    def _generate_fault_cases(self, fault_free_cases: Sequence[StageCase]) -> Iterator[StageCase]:
        """Yield a test case for each combination of fault, cluster change made by the script, and cluster size.

        The clusters are taken from ``fault_free_cases``. If several have the same size, the cases rotate among them.
        """
        changes = len(self.first.changes)
        sizes = dict.fromkeys(stage_case.variant.members for stage_case in fault_free_cases)
        turns = [
            cycle([stage_case for stage_case in fault_free_cases if stage_case.variant.members == size])
            for size in sizes
        ]
        largest = max((stage_case.case.spec for stage_case in fault_free_cases), key=lambda spec: spec.members)
        at_lowest = find_lowest_tolerance_faults(self.first, FAULTS)
        all_faults = enumerate_script_faults(largest, changes, at_lowest)
        planned_faults = [*filter(self.settings.selection.includes, all_faults)]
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

    def _add_branch_findings(self, result: GateResult, spec: ClusterSpec | None) -> None:
        """Check the script's commands that no run executed, and add the findings to ``result`` if it can still pass.

        To reach these commands, the script is run on broken variants of the cluster ``spec``. Pass None if the file
        cannot be run as written.
        """
        subject, runs = self.subject, [self.first, *self._results.values()]
        can_be_approved = result.pull_request is not None
        if (
            (result.verdict != FAILED or can_be_approved)
            and self.first.misled == inf
            and not self.settings.should_stop()
        ):
            script, should_stop = self.script, self.settings.should_stop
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
                if self._base is not None:
                    result.base_unreached_commands = self._base.list_unreached_commands(self._first_case, should_stop)

    def _add_run_facts(self, result: GateResult, lint_findings: Iterable[LintFinding]) -> GateResult:
        subject, outcomes = self.subject, self._results.values()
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
            findings=tuple(
                dict.fromkeys([*result.rate_findings(lint_findings), *filter(None, waits), *result.findings])
            ),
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
        return self._results[case].code != 0 and not self.settings.strict

    def run_case(self, case: Case) -> RunSummary:
        return self.find_run(case).summary(case)  # A script's runs are not forked, so a replay has the same result.

    def measure_exposure(self, case: Case) -> Exposure | None:
        return measure_script_exposure(self._results[case])

    def run_cases(self, cases: Iterator[Case]) -> Iterator[RunSummary]:
        settings = self.settings
        if not self._results:
            case = next(cases)
            if not self.first.stopped:
                self._results[case] = self.first
                yield self.first.summary(case)
        runs = run_programs(self.script.run, cases, settings.jobs, settings.is_expired, executor=settings.pool)
        for case, result in runs:
            self._results[case] = result
            yield result.summary(case)

    def explain(self, failure: FailureMode) -> FailureMode:
        case = failure.shortest_run.case
        result, rerun = self._results[case], self.script.make_rerun_callback(case, self.settings.should_stop)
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


class ProgramDriver(_ScriptDriver):
    """The driver for a file that runs as written: without faults on several clusters, then with one fault per run."""

    def __init__(self, subject: Subject, settings: GateSettings, notify: Notify) -> None:
        case = subject.first_case
        if case is None:
            case = Case(SCRIPT_REQUEST, infer_program_lab(subject, notify), max_stall=subject.max_stall)
        first, *further = _generate_fault_free_cases(case, settings.profiles)
        super().__init__(subject, Script.from_program(subject), first.case, settings, notify)
        require_lab_dependencies(subject, self.first)
        hazards = list(_generate_hazard_cases(subject, self.first, first))
        self._untested_hazards_reason = "" if hazards else explain_untested_hazards(first.variant)
        self.stages: Sequence[GateStage] = (
            GateStage("calm", "without faults", lambda: iter([first, *hazards, *further])),
            GateStage("faults", "with one fault at a change", lambda: self._generate_fault_cases([first])),
        )
        self.other_release_cases: Sequence[Case] = [
            replace(case, spec=replace(case.spec, versions=other)) for other in settings.other_profiles
        ]

    def prepare_baseline(self, baseline: Subject) -> tuple[BaseRunner, StepChanges]:
        case, method = self._first_case, self.script.execution_method
        self._base = ProgramBaseline(baseline, case.spec, find_run=self.find_run, execution_method=method)
        return self._base, self._base.compare_changes([case], self.script.path, self.settings.should_stop)

    def find_real_case(self, failure: FailureMode) -> Case | None:
        return None

    def complete(self, result: GateResult) -> GateResult:
        spec, should_stop = self._first_case.spec, self.settings.should_stop
        if should_stop():
            return self._add_run_facts(result, ())
        rerun = self.script.make_rerun_callback(self._first_case, should_stop)
        result = self._add_run_facts(result, lint_script_run(self.subject, spec, self.first, rerun))
        result.untested_hazards_reason = self._untested_hazards_reason
        result.has_changed_addresses = isinstance(self._base, ProgramBaseline) and self._base.has_other_addresses
        self._add_branch_findings(result, None if self.script.home else spec)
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
    started_at = settings.clock()
    case = Case(SCRIPT_REQUEST, infer_program_lab(subject))
    script, baseline, bash_check = Script.from_program(subject).run_checked(case, settings.should_stop)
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
    no_runs = build_empty_result(subject, settings, started_at)
    return replace(
        no_runs,
        refused=run.refused,
        stub_advice=suggest_stubs(run.missing_programs),
        execution_method=run.execution_method,
    )


class DocumentDriver(_ScriptDriver):
    """The driver for a runbook that lint has parsed. The interpreter runs it on every cluster that it applies to."""

    def __init__(self, subject: Subject, settings: GateSettings, notify: Notify) -> None:
        variants, skipped = select_applicable_clusters(subject, settings.profiles)
        script = Script.from_procedure(Path(subject.file), subject.data, subject.verb)
        # Start with one cluster for each combination of versions, so that the first faults cover all of them.
        firsts = {variant.versions: variant for variant in reversed(variants)}.values()
        variants.sort(key=lambda variant: variant not in firsts)
        self._variants = variants
        self._fault_free = [StageCase("calm", variant, _to_script_case(subject.case(variant))) for variant in variants]
        super().__init__(subject, script, self._fault_free[0].case, settings, notify)
        self._runbook = subject.to_runbook(variants[0])[0]
        self._lines = [written.line for written in self._runbook.steps]
        self.stages: Sequence[GateStage] = build_stages(
            self._generate_calm_cases,
            self._generate_corpus_cases,
            self._generate_schedule_cases,
            lambda: self._generate_fault_cases(self._fault_free),
            self._generate_pair_cases,
            settings.corpus,
        )
        cases, skipped_releases = select_other_releases(subject, variants[0], settings.other_profiles)
        self.other_release_cases: Sequence[Case] = [*map(_to_script_case, cases)]
        self._skipped = (*skipped_releases, *skipped)

    def _generate_calm_cases(self) -> Iterator[StageCase]:
        for stage_case in self._fault_free:
            yield stage_case
            # An operator's pauses can hide a missing wait, so a short list must also reach the runs without them.
            yield replace(stage_case, case=replace(stage_case.case, pace=KUBECTL_SECONDS))

    def _generate_corpus_cases(self) -> Iterator[StageCase]:
        scenarios = corpus_stage.known_scenarios(self.settings.corpus, self.subject.verb)
        for variant, case in corpus_stage.generate_corpus_cases(self.subject, scenarios, self.settings.profiles):
            if case.planned_faults and all(fault.fault_name in FAULTS for fault in case.planned_faults):
                faults = tuple(replace(fault, step=self._find_change(fault)) for fault in case.planned_faults)
                yield StageCase("corpus", variant, replace(_to_script_case(case), planned_faults=faults))

    def _generate_schedule_cases(self) -> Iterator[StageCase]:
        for seed in range(1, SEEDS_PER_CLUSTER + 1):
            for stage_case in self._fault_free:
                case = replace(stage_case.case, seed=seed, pace=KUBECTL_SECONDS * (seed % 2))
                yield StageCase("schedules", stage_case.variant, case)

    def _generate_pair_cases(self) -> Iterator[StageCase]:
        case = self._first_case
        faults = sorted(enumerate_script_faults(case.spec, len(self.first.changes)), key=lambda fault: fault.step)
        for pair_case in islice(AllPairs(case, faults, [case.source]), len(faults)):
            yield StageCase("pairs", self._variants[0], pair_case)

    def _find_change(self, planned_fault: PlannedFault) -> int:
        """Translate the step number of ``planned_fault`` to the number of the script's corresponding cluster change.

        Faults are injected into a plan by step, but into a script by change. A fault before the first step gets 0.
        """
        if (planned_fault.step, planned_fault.position) == (1, Position.BEFORE):
            return 0
        later = (
            change.number
            for change in self.first.changes
            if change.line >= self._lines[min(planned_fault.step, len(self._lines)) - 1]
        )
        return next(later, len(self.first.changes))

    def prepare_baseline(self, baseline: Subject) -> tuple[BaseRunner, StepChanges]:
        if baseline.is_plan:  # A plan has no commands to compare, only steps.
            return PlanBaseline(baseline), compare_steps_by_cluster(self.subject, baseline, self._variants)
        self._base = RunbookBaseline(baseline, self.find_run)
        cases = [stage_case.case for stage_case in self._fault_free]
        return self._base, self._base.compare_changes(cases, self.script.path, self.settings.should_stop)

    def find_real_case(self, failure: FailureMode) -> Case | None:
        """Return a case of the steps that lint has parsed, because the interpreter runs only in simulated time."""
        if self.subject.first_untestable_line or failure.variant.known_failure:
            return None
        case, faults = failure.shortest_run.case, list[PlannedFault]()
        for fault in case.planned_faults:
            line = self.first.changes[fault.step - 1].line if fault.step else 0
            step = 1 + sum(step_line < line for step_line in self._lines)
            faults.append(replace(fault, step=min(len(self._lines), step)))
        with suppress(BadInput):
            steps = self.subject.case(failure.variant, pace=case.pace or READING_SECONDS)
            return replace(steps, planned_faults=tuple(faults))
        return None

    def complete(self, result: GateResult) -> GateResult:
        result = self._add_run_facts(result, self.subject.findings(self._variants[0]))
        result.skipped_variants = self._skipped
        if self.first.code == 0 and not self.first.refused:
            with suppress(BadInput):  # A command for an object that the lab lacks had no effect, so it is untested.
                require_lab_dependencies(self.subject, self.first)
                result.findings = tuple(drop_executed_lines(result.findings, self._runbook))
        self._add_branch_findings(result, None)
        return result


def _to_script_case(steps: Case) -> Case:
    """Convert ``steps``, the test case of a plan, to a test case for a script with the same cluster and target node."""
    request = replace(SCRIPT_REQUEST, node=steps.request.node)
    return Case(request, steps.spec, moved=steps.moved, max_stall=steps.max_stall)
