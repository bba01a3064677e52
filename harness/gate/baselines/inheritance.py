"""Decide which failed runs and gaps a pull request inherits from its base.

The base repeats the procedure's failed cases. A failure is inherited if the base fails the same case about as badly.
Two versions rarely have the same timing, so their durations may differ within a margin. Their problems may not differ,
because a failure of the base would otherwise hide every new bug in that case.

A gap is inherited if the base has it too, and the untested code is unchanged.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from harness.cluster.runs.events import EventKind
from harness.cluster.runs.explanation import Explanation
from harness.gate.baselines.compare import MAX_STALL_INCREASE, MAX_ZERO_TOLERANCE_INCREASE, BaselineRunner
from harness.gate.baselines.read_files import find_shared_change, has_same_code
from harness.gate.result import GateResult
from harness.gate.settings import GateSettings, PullRequest
from harness.gate.subject import Subject
from harness.invariants import CATALOGUE
from harness.invariants.base import Reason
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import classify_problem, failure_key, normalize_reason
from harness.rehearsal.verdict import Verdict
from harness.runbooks.formats.source_file import is_program

MAX_DURATION_FACTOR = 1.25
"""The factor by which an inherited outage may grow, in addition to a fixed margin."""
_LOST_WRITE_PROPERTIES = frozenset(invariant.id for invariant in CATALOGUE if invariant.reports_lost_writes)
"""The properties that report a lost committed entry or row, or a second cluster, whose writes cannot be merged."""
_SUCCESSFUL_ENDS = ("done", "0")
"""The outcome of a plan that finished, and the exit code of a script that did."""

OTHER_SEEDS = range(101, 109)
"""The seeds of the schedules with which the base repeats a case before its failure counts as new.

Even a harmless edit shifts the probes and elections, so an old bug can appear in other cases than before.
"""


def has_lost_writes(run: RunSummary) -> bool:
    return any(violation.invariant in _LOST_WRITE_PROPERTIES for violation in run.violations)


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
    if base.lowest >= 0 and run.lowest < base.lowest:  # Without quorum, a further stopped member changes nothing.
        yield f"the lowest fault tolerance fell from {base.lowest} to {run.lowest}"
    for label, now, before, margin in _list_durations(run, base):
        if now > before * MAX_DURATION_FACTOR + margin:
            yield f"{label} rose from {before:.0f} s to {now:.0f} s"
    if run.case.planned_faults or run.switch_restarts is None or base.switch_restarts is None:
        return
    if run.switch_restarts.without_handover > base.switch_restarts.without_handover:
        yield "it has fewer ovs-ovn restarts without flow handover"


def _count_quorum_losses(run: RunSummary) -> int:
    return sum(event.kind is EventKind.NO_QUORUM for event in run.story)


def _list_durations(run: RunSummary, base: RunSummary) -> Iterator[tuple[str, float, float, float]]:
    """Yield the label of each duration, its value in both runs, and its fixed margin."""
    yield "the time without quorum", run.without, base.without, MAX_STALL_INCREASE
    # A long stall of sb must not hide a shorter new stall of nb.
    yield "the write stall of nb", run.stalls[0], base.stalls[0], MAX_STALL_INCREASE
    if run.case.max_stall is None or run.case.planned_faults:
        yield "the write stall", run.stall_without_backoff, base.stall_without_backoff, MAX_STALL_INCREASE
    else:
        yield "the write stall", max(run.stalls), max(base.stalls), MAX_STALL_INCREASE
    if not run.case.planned_faults:
        now, before = run.at_zero + run.without, base.at_zero + base.without
        yield "the time without fault tolerance", now, before, MAX_ZERO_TOLERANCE_INCREASE


def _identify_problem(problem: Reason, run: RunSummary) -> tuple[str, str]:
    """Return the property and the symptom of ``problem``. Unlike its text, they contain no times or line numbers."""
    return classify_problem(problem) or ("", normalize_reason(str(problem), run.case.spec.node_names()))


class BaseRuns:
    """A :data:`BaselineRunner` for ``baseline`` that runs each of the cases of ``subject`` only once."""

    def __init__(self, subject: Subject, baseline: Subject, run: BaselineRunner, settings: GateSettings) -> None:
        self.baseline = baseline
        self._subject, self._run, self._settings = subject, run, settings
        self._results: dict[Case, list[RunSummary]] = {}

    def __call__(
        self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]
    ) -> Iterator[tuple[Case, RunSummary]]:
        self._run_missing(cases, jobs, should_stop)
        return ((case, self._results[case][0]) for case in cases if self._results.get(case))

    def classify_failures(
        self, failed: Sequence[RunSummary], all_runs: Sequence[RunSummary], should_stop: Callable[[], bool]
    ) -> dict[Case, str]:
        """Return for each of the ``failed`` runs why it is new, or "" if it is inherited.

        A run is omitted if ``should_stop`` ended the comparison.
        """
        if obstacle := self._find_obstacle(all_runs):
            return {run.case: obstacle for run in failed}
        reasons = {run.case: reason for run in failed if (reason := self._explain_without_run(run))}
        others = [run for run in failed if run.case not in reasons]
        self._run_missing([run.case for run in others], self._settings.jobs, should_stop)
        confirmed = set()
        # Once a run is new, other schedules for the same kind of failure cannot change the verdict. Start with the
        # simplest runs, because reports show those.
        for run in sorted(
            others, key=lambda run: (len(run.case.planned_faults), run.case.seed is not None, len(run.story))
        ):
            reason = self._explain(run, run.case)
            if reason and failure_key(run) not in confirmed:
                if self._fails_with_other_schedule(run, should_stop):
                    reason = ""
                else:
                    confirmed.add(failure_key(run))
            if should_stop():
                break
            reasons[run.case] = reason
        return reasons

    def put_new_problem_first(self, run: RunSummary) -> RunSummary:
        """Return ``run`` for a report, which must not explain the base's old bug instead of the new one."""
        bases = self._results.get(run.case)
        problem = find_new_problem(run, bases[0]) if bases else None
        if problem is None or problem == run.problems[0]:
            return run
        problems = tuple(dict.fromkeys([problem, *run.problems]))
        return replace(run, problems=problems, explanation=Explanation(str(problem)))

    def _explain_without_run(self, run: RunSummary) -> str:
        """Return why ``run`` is new whatever the base does in its case, or ""."""
        if has_lost_writes(run):
            return "a lost write blocks even if the base has it too"
        change = self.baseline.cluster_change
        if change is not None and (mismatch := change.explain_mismatch(run.case)):
            return f"{mismatch}, so the cases cannot be matched and old failures count as new"
        return ""

    def _fails_with_other_schedule(self, run: RunSummary, should_stop: Callable[[], bool]) -> bool:
        is_normal_run = not run.case.planned_faults and run.case.seed is None
        if is_normal_run and not any(base.has_failed for base in self._results.get(run.case, ())):
            return False  # A failure that needed bad luck in the base is worse if it now occurs with the usual timing.
        for seed in OTHER_SEEDS:
            case = replace(run.case, seed=seed)
            self._run_missing([case], 1, should_stop)
            if not self._explain(run, case):
                return True
        return False

    def _explain(self, run: RunSummary, case: Case) -> str:
        """Return how ``run`` is worse than the base's runs of ``case``, or "" if one of them fails as badly."""
        reasons = [explain_new_failure(run, base) for base in self._results.get(case, ())]
        if not reasons:
            return "the base cannot run this case, or its run is exempt"
        return reasons[0] if all(reasons) else ""

    def _find_obstacle(self, all_runs: Sequence[RunSummary]) -> str:
        """Return why a failure of the base would not show that the change is harmless, or ""."""
        pull_request = self._settings.pull_request
        assert pull_request is not None, "only a pull request inherits failures"
        if pull_request.base_directory and (name := find_shared_change(self.baseline, pull_request.base_directory)):
            return f"the base reads the changed {name} too, so no failure is inherited; use a relative import or path"
        if not any(map(has_finished, all_runs)) and not has_same_code(self._subject, self.baseline):
            return "no run reaches the end of the procedure, so the changed code may be untested"
        return ""

    def _run_missing(self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]) -> None:
        results = {case: list[RunSummary]() for case in cases if case not in self._results}
        if not results or should_stop():
            return
        for case, summary in self._run(list(results), jobs, should_stop):
            results[case].append(summary)
        if not should_stop():  # Otherwise, a missing run would look like a case that the base cannot run.
            self._results |= results


def inherit_gaps(result: GateResult, baseline: Subject, pull_request: PullRequest) -> GateResult:
    """Return ``result`` with the gaps that it inherits from ``baseline``."""
    if not result.gaps:
        return result
    if pull_request.base_directory and find_shared_change(baseline, pull_request.base_directory):
        return result  # The base reads the new code, so it would seem to have every new gap.
    if _is_unchanged(result.subject, baseline):
        return replace(result, inherited_gaps=result.gaps)
    # After a command that was not simulated, the checks would miss a new bug. Only unreached commands remain.
    unmatched, inherited = Counter(result.base_unreached_commands), []
    for gap in result.gaps:
        if gap.unreached_command and unmatched[gap.unreached_command]:
            unmatched[gap.unreached_command] -= 1
            inherited.append(gap)
    return replace(result, inherited_gaps=tuple(inherited))


def _is_unchanged(subject: Subject, baseline: Subject) -> bool:
    if baseline.cluster_change is not None:
        return False
    if (subject.arguments, subject.stubs, subject.new_nodes) != (
        baseline.arguments,
        baseline.stubs,
        baseline.new_nodes,
    ):
        return False
    if subject.file and not is_program(subject.file):
        # In a document, a line that starts with "#" may be a command after a root prompt.
        return subject.data.splitlines() == baseline.data.splitlines()
    return has_same_code(subject, baseline)
