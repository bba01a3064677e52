"""Decide whether a run is worse than the base's run of the same case.

Two versions rarely have the same timing, so their durations may differ within a margin. Their problems may not differ,
because a failure of the base would otherwise hide every new bug in that case.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass

from harness.cluster.procedure_names import ProcedureName
from harness.cluster.runs.events import EventKind
from harness.emulator.stubs import use_stubs
from harness.errors import BadInput
from harness.gate.baselines.step_changes import StepChanges, compare_steps
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.subject import Subject, UnusableBaseline
from harness.invariants.base import Reason
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import classify_problem, normalize_reason
from harness.rehearsal.verdict import Verdict
from harness.runbooks.lint import LintFinding
lazy from harness.gate.scripts import infer_program_lab

MAX_STALL_INCREASE = 12.0
"""The allowed increase of the longest write stall over the baseline's, in simulated seconds.

It equals one worst-case election, which takes twice the election timer of 5 s, plus 2 s.
"""
MAX_ZERO_TOLERANCE_INCREASE = 60.0
"""The allowed extra time without fault tolerance, in simulated seconds: about one pod restart, including its probes."""
MAX_DURATION_FACTOR = 1.25
"""The factor by which the outage of a failed run may grow, in addition to a fixed margin."""
_SUCCESSFUL_ENDS = ("done", "0")
"""The outcome of a plan that finished, and the exit code of a script that did."""

type _Duration = tuple[str, Callable[[RunSummary], float], float]
"""The name of a duration, the function that measures it in a run, and its fixed margin in seconds."""


@dataclass(frozen=True, slots=True)
class Regression:
    """A metric that has the value ``before`` in the base, and the worse value ``now`` in the procedure."""

    metric: str
    before: float
    now: float
    unit: str = ""

    def __str__(self) -> str:
        direction = "rose" if self.now > self.before else "fell"
        return f"{self.metric} {direction} from {self.before:.0f}{self.unit} to {self.now:.0f}{self.unit}"


def list_regressions(run: RunSummary, bases: Sequence[RunSummary]) -> Iterator[Regression]:
    """Yield each metric in which ``run`` is worse than every one of the base's runs ``bases``."""
    lowest = min(base.lowest for base in bases)
    if lowest >= 0 and run.lowest < lowest:  # Without quorum, a further stopped member changes nothing.
        yield Regression("the lowest fault tolerance", lowest, run.lowest)
    factor = MAX_DURATION_FACTOR if run.has_failed else 1.0
    for metric, measure, margin in _select_durations(run):
        before = max(map(measure, bases))
        if measure(run) > before * factor + margin:
            yield Regression(metric, before, measure(run), " s")
    restarts = [base.switch_restarts.without_handover for base in bases if base.switch_restarts is not None]
    if run.case.planned_faults or run.switch_restarts is None or not restarts:
        return
    if run.switch_restarts.without_handover > max(restarts):
        metric = "the ovs-ovn restarts without flow handover"
        yield Regression(metric, max(restarts), run.switch_restarts.without_handover)


def _select_durations(run: RunSummary) -> Iterator[_Duration]:
    yield "the time without quorum", lambda other: other.without, MAX_STALL_INCREASE if run.has_failed else 0.0
    if run.has_failed:  # A long stall of sb must not hide a shorter new stall of nb.
        yield "the write stall of nb", lambda other: other.stalls[0], MAX_STALL_INCREASE
    if run.has_failed and (run.case.max_stall is None or run.case.planned_faults):
        yield "the write stall", lambda other: other.stall_without_backoff, MAX_STALL_INCREASE
    else:
        yield "the longest write stall", lambda other: max(other.stalls), MAX_STALL_INCREASE
    if not run.case.planned_faults:
        # Count the time without quorum too. Otherwise, barely keeping quorum would look worse than losing it.
        yield (
            "the time without fault tolerance",
            lambda other: other.at_zero + other.without,
            MAX_ZERO_TOLERANCE_INCREASE,
        )


def has_finished(run: RunSummary) -> bool:
    """Return whether the procedure ran to its end and reported success, whatever happened to the cluster."""
    return bool(run.ends) and run.ends[-1] in _SUCCESSFUL_ENDS


def explain_new_failure(run: RunSummary, base: RunSummary) -> str:
    """Return how the failed ``run`` is worse than the base's run of the same case, or "" if it is inherited."""
    is_refused_too = run.verdict is base.verdict is Verdict.REFUSED
    if not (base.has_failed or is_refused_too):
        return "the base passes this case"
    difference = next(_list_differences(run, base), "")
    return difference and f"the base also fails this case, but {difference}"


def find_new_problem(run: RunSummary, base: RunSummary) -> Reason | None:
    """Return the first problem of ``run`` that ``base`` does not have, or has less often. Otherwise return None."""
    unmatched = Counter(_identify_problem(problem, base) for problem in (*base.problems, *base.leftovers))
    for problem in (*run.problems, *run.leftovers):
        identity = _identify_problem(problem, run)
        if not unmatched[identity]:
            return problem
        unmatched[identity] -= 1
    return None


def find_same_problem(run: RunSummary, base: RunSummary) -> Reason | None:
    """Return the problem of ``base`` that corresponds to the worst problem of ``run``, if there is one."""
    worst = [_identify_problem(problem, run) for problem in run.problems[:1]]
    problems = (*base.problems, *base.leftovers)
    return next((problem for problem in problems if _identify_problem(problem, base) in worst), None)


def _list_differences(run: RunSummary, base: RunSummary) -> Iterator[str]:
    if problem := find_new_problem(run, base):
        yield f"this problem is new: {problem}"
    # A run reports equal violations only once, so count the losses too. With a fault, their number depends on whether
    # they happen to overlap the fault's own outage.
    if not run.case.planned_faults and _count_quorum_losses(run) > _count_quorum_losses(base):
        yield f"the number of quorum losses rose from {_count_quorum_losses(base)} to {_count_quorum_losses(run)}"
    if run.ends_without_quorum and not base.ends_without_quorum:
        yield "it ends with quorum"
    if run.verdict is Verdict.STUCK and has_finished(run) and not has_finished(base):
        yield "it does not report success"
    yield from map(str, list_regressions(run, [base]))


def _count_quorum_losses(run: RunSummary) -> int:
    return sum(event.kind is EventKind.NO_QUORUM for event in run.story)


def _identify_problem(problem: Reason, run: RunSummary) -> tuple[str, str]:
    """Return the property and the symptom of ``problem``. Unlike its text, they contain no times or line numbers."""
    return classify_problem(problem) or ("", normalize_reason(str(problem), run.case.spec.node_names()))


def compare_steps_by_cluster(subject: Subject, baseline: Subject, variants: Sequence[ClusterVariant]) -> StepChanges:
    """Compare the steps on each cluster in ``variants`` that the baseline applies to.

    Raise :class:`UnusableBaseline` if there is no such cluster.
    """
    changes, errors = list[StepChanges](), list[str]()
    for variant in variants:
        try:
            changes.append(compare_steps(subject, baseline, variant))
        except BadInput as error:
            errors.append(f"on {variant.description}: {error.seen}")
    if errors and not changes:
        raise UnusableBaseline.because(baseline, errors[0])
    return _merge_step_changes(changes)


def _merge_step_changes(changes: Iterable[StepChanges]) -> StepChanges:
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
    with suppress(BadInput), use_stubs(subject.stubs):  # The gate reports the problem if it runs the program.
        return (infer_program_lab(subject).members,)
    return ()
