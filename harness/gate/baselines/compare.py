"""Compare a procedure with its baseline (``--against``): first their steps, then their runs of the same cases.

The baseline does not go through the gate's stages. The metrics come from fault-free runs, so the baseline only repeats
the procedure's ``calm`` stage and the failures that the report shows. For a pull request, ``inheritance.py`` also
repeats every other failed run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import replace

from harness.cluster.procedure_names import ProcedureName
from harness.emulator.stubs import use_stubs
from harness.errors import BadInput
from harness.gate.baselines.case_mapping import group_cases, map_faults
from harness.gate.baselines.step_changes import StepChanges, compare_steps
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.exemptions import PlanExemptions
from harness.gate.result import MAX_DETAILED_FAILURES, GateMetrics, GateResult, compute_metrics, is_failed_run
from harness.gate.stages import READING_SECONDS
from harness.gate.subject import Subject, UnusableBaseline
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

MAX_PASS_RATE_DROP = 1.0
"""The allowed drop in the pass rate, in percentage points."""
MAX_STALL_INCREASE = 12.0
"""The allowed increase of the longest write stall over the baseline's, in simulated seconds.

It equals one worst-case election, which takes twice the election timer of 5 s, plus 2 s.
"""
MAX_ZERO_TOLERANCE_INCREASE = 60.0
"""The allowed extra time without fault tolerance, in simulated seconds: about one pod restart, including its probes."""
MAX_QUORUM_LOSS_INCREASE = 0.0
"""The allowed extra time without quorum, in simulated seconds."""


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
    from harness.gate.script_campaign import infer_program_lab  # Most gates do not need the interpreter.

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


def compare_with_baseline(new: GateResult, old: GateResult) -> GateResult:
    """Return the result ``new`` with a list of the metrics in which it is worse than the baseline result ``old``.

    Durations and restarts are compared only for clusters on which both procedures ran.
    """
    new.baseline_name, new.baseline_metrics = old.subject.label, old.metrics
    new.compared_runs = min(new.runs, old.runs)
    current, baseline, regressions = new.metrics, old.metrics, list[str]()
    if current.pass_percent < baseline.pass_percent - MAX_PASS_RATE_DROP:
        rates = f"from {baseline.pass_percent:.1f} % to {current.pass_percent:.1f} %"
        regressions.append(f"the pass rate fell {rates} in the compared cases")
    descriptions = {str(variant): variant.description for variant in new.variants}
    for label, now, before, allowed in (
        ("the longest write stall", current.stall_seconds, baseline.stall_seconds, MAX_STALL_INCREASE),
        (
            "the time without fault tolerance",
            _zero_tolerance_seconds(current),
            _zero_tolerance_seconds(baseline),
            MAX_ZERO_TOLERANCE_INCREASE,
        ),
        (
            "the time without quorum",
            current.quorum_loss_seconds,
            baseline.quorum_loss_seconds,
            MAX_QUORUM_LOSS_INCREASE,
        ),
    ):
        worst = max(
            (shape for shape in now if shape in before),
            key=lambda variant: now[variant] - before[variant],
            default=None,
        )
        if worst is not None and now[worst] > before[worst] + allowed:
            cluster = descriptions.get(worst, worst)
            regressions.append(f"{label} rose from {before[worst]:.0f} s to {now[worst]:.0f} s on {cluster}")
    for variant, restarts in current.switch_restarts.items():
        previous = baseline.switch_restarts.get(variant)
        if restarts is not None and previous is not None and restarts.without_handover > previous.without_handover:
            counts = f"from {previous.without_handover} to {restarts.without_handover}"
            cluster = descriptions.get(variant, variant)
            regressions.append(f"the ovs-ovn restarts without flow handover rose {counts} on {cluster}")
            break
    new.regressions = tuple(regressions)
    return new


def _zero_tolerance_seconds(metrics: GateMetrics) -> dict[str, float]:
    """Return, for each tested cluster, the seconds during which it had no quorum or could not tolerate a failure.

    Both are counted together. Otherwise, a procedure that barely keeps quorum would look worse than one that loses it.
    """
    return {
        shape: seconds + metrics.quorum_loss_seconds[shape] for shape, seconds in metrics.zero_tolerance_seconds.items()
    }
