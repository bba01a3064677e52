"""Compare a procedure with its baseline (``--against``): first their steps, then their runs of the same cases.

The baseline does not go through the gate's stages. The metrics come from fault-free runs, so the baseline only repeats
the procedure's ``calm`` stage and the failures that the report shows. For a pull request, ``base_runs.py`` also repeats
every other failed run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import replace

from harness.cluster.procedure_names import ProcedureName
from harness.emulator.stubs import use_stubs
from harness.errors import BadInput
from harness.gate._exemptions import PlanExemptions
from harness.gate.baselines.error import UnusableBaseline
from harness.gate.baselines.fault_mapping import group_cases, map_faults
from harness.gate.baselines.step_changes import StepChanges, compare_steps
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.comparison import compare_with_baseline
from harness.gate.result import MAX_DETAILED_FAILURES, GateMetrics, GateResult, compute_metrics, is_failed_run
from harness.gate.stages import READING_SECONDS
from harness.gate.subject import Subject
from harness.procedures.mutations import make_step_keys
from harness.procedures.request import build_plan
from harness.rehearsal import worker_pool
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict
from harness.runbooks.lint import LintFinding
from harness.util.signals import Halted, allow_interruption

_Run = tuple[str, ClusterVariant, RunSummary]
BaselineRunner = Callable[[Sequence[Case], int, Callable[[], bool]], Iterable[tuple[Case, RunSummary]]]
"""A function that runs the baseline on a procedure's cases, given the number of processes and a stop condition.

It yields each case with the baseline's run. It omits the cases that the baseline cannot run, and its exempt runs.
A case has several runs if its fault has no exact position in the baseline.
"""


def compare_steps_by_cluster(
    subject: Subject, baseline: Subject, variants: Sequence[ClusterVariant]
) -> dict[ClusterVariant, StepChanges]:
    """Compare the steps on each cluster in ``variants`` that the baseline applies to.

    Raise :class:`UnusableBaseline` if there is no such cluster.
    """
    changes, errors = dict[ClusterVariant, StepChanges](), list[str]()
    for variant in variants:
        try:
            changes[variant] = compare_steps(subject, baseline, variant)
        except BadInput as error:
            errors.append(f"on {variant.description}: {error.seen}")
    if errors and not changes:
        raise UnusableBaseline.because(baseline, errors[0])
    return changes


def merge_step_changes(changes: Iterable[StepChanges]) -> StepChanges:
    """Return the first difference in ``changes``, and each lint rule's findings from the first cluster that has any.

    Most edits appear on every cluster, with other node names and step numbers, and are to be reported only once.
    """
    lines: tuple[str, ...] = ()
    findings: list[LintFinding] = []
    for change in changes:
        lines = lines or change.lines
        reported = {(finding.rule, finding.level) for finding in findings}
        findings += [finding for finding in change.findings if (finding.rule, finding.level) not in reported]
    return StepChanges(lines, tuple(findings))


def list_tested_sizes(subject: Subject) -> tuple[int, ...]:
    """Return the sizes of the clusters on which the gate tests ``subject``."""
    if subject.procedure != ProcedureName.SCRIPT:
        return tuple(variant.members for variant in subject.select_clusters())
    from harness.gate._scripts.program_lab import infer_program_lab  # Most gates do not need the interpreter.

    with suppress(BadInput), use_stubs(subject.stubs):  # The gate reports the problem if it runs the program.
        return (infer_program_lab(subject).members,)
    return ()


def make_baseline_runner(baseline: Subject) -> BaselineRunner:
    """Return the runner for a baseline that is a plan or a parsed runbook."""
    if not baseline.is_plan:
        from harness.gate.baselines.script import RunbookBaseline  # Most gates do not need the interpreter.

        return RunbookBaseline(baseline)

    def run(cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]) -> Iterator[tuple[Case, RunSummary]]:
        originals = group_cases(_translate_cases(baseline, cases))
        find_exemption = PlanExemptions(baseline.verb)
        for summary in worker_pool.run(originals, jobs, should_stop=should_stop):
            with suppress(Halted), allow_interruption():
                if summary.has_failed and find_exemption("faults", summary):
                    continue
            yield from ((case, summary) for case in originals[summary.case])

    return run


def _translate_cases(baseline: Subject, cases: Sequence[Case]) -> Iterator[tuple[Case, Case]]:
    """Yield (baseline's case, original case) for each of ``cases`` that the plan ``baseline`` can run."""
    for case in cases:
        is_script = case.request.procedure == ProcedureName.SCRIPT
        if is_script and case.planned_faults:
            continue  # A script's faults are placed at its changes, which do not correspond to the steps of a plan.
        own = baseline.to_own_cluster(case)
        try:
            with closing(open_lab(replace(own, planned_faults=()))) as lab:
                view = lab.view()
                request = baseline.bind(view, case.request.node)
                export = baseline.bind_export(view, case.request.node, own)
                plan = build_plan(request, view, lab.files)
            steps = _list_step_keys(case) if case.planned_faults else ()
        except BadInput:
            continue
        pace = READING_SECONDS if is_script and not case.pace else case.pace
        for planned_faults in map_faults(case.planned_faults, steps, make_step_keys(plan), first_step=1):
            yield replace(own, request=request, planned_faults=planned_faults, pace=pace, export=export), case


def _list_step_keys(case: Case) -> Sequence[str]:
    with closing(open_lab(replace(case, planned_faults=()))) as lab:
        return make_step_keys(build_plan(case.request, lab.view(), lab.files))


def add_baseline_runs(
    result: GateResult,
    runs: Sequence[_Run],
    baseline: Subject,
    run_baseline: BaselineRunner,
    jobs: int,
    should_stop: Callable[[], bool],
) -> None:
    """Run ``baseline`` on cases from the procedure's ``runs``, and record the comparison in ``result``."""
    shown = {failure.shortest_run.case for failure in result.failures[:MAX_DETAILED_FAILURES]}
    if result.pull_request is not None:
        shown = set()  # Each failure has its own comparison with the base.
    selected = {run[2].case: run for run in runs if run[0] == "calm" or run[2].case in shown}
    pairs: list[tuple[_Run, _Run]] = []
    for case, summary in run_baseline(list(selected), jobs, should_stop):
        stage, variant, _ = selected[case]
        if summary.verdict is not Verdict.VOID:
            pairs.append((selected[case], (stage, variant, summary)))
    # A baseline run that failed may have ended early, so its durations are not a standard to meet.
    timed = [(new, old) for new, old in pairs if not is_failed_run(old[2], old[1])]

    def measure(side: int) -> GateMetrics:
        pass_percent = compute_metrics([pair[side] for pair in pairs]).pass_percent
        return replace(compute_metrics([pair[side] for pair in timed]), pass_percent=pass_percent)

    compared = compare_with_baseline(replace(result, metrics=measure(0)), replace(result, metrics=measure(1)))
    result.regressions, result.compared_runs = compared.regressions, len(pairs)
    if result.pull_request is not None:
        result.regressions += tuple(_compare_tolerance(timed))
    result.baseline_name, result.baseline_metrics = baseline.label, compute_metrics([old for _, old in pairs])


def _compare_tolerance(pairs: Sequence[tuple[_Run, _Run]]) -> Iterator[str]:
    """Describe each cluster size on which the fault-free runs reach a lower fault tolerance than the baseline's.

    The sizes are compared separately, because three members reach 0 in any restart.
    """
    by_size: dict[int, list[tuple[int, int]]] = {}
    for (stage, variant, new), (_, _, old) in pairs:
        if stage == "calm":
            by_size.setdefault(variant.members, []).append((new.lowest, old.lowest))
    for members, tolerances in by_size.items():
        now, before = map(min, zip(*tolerances, strict=True))
        if now < before:
            yield f"the lowest fault tolerance fell from {before} to {now} on a {members}-member cluster"
