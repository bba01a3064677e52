"""Decide which failed runs and gaps a procedure inherits from its base, and in which metrics it is worse.

The base repeats the procedure's failed cases and its ``calm`` stage, and ``compare.py`` compares the runs. A failure is
inherited if the base fails the same case about as badly.

A gap is inherited if the base has it too, and the untested code is unchanged.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace

from harness.cluster.runs.explanation import Explanation
from harness.gate.baselines.compare import (
    Regression,
    explain_new_failure,
    find_new_problem,
    find_same_problem,
    has_finished,
    list_regressions,
)
from harness.gate.baselines.read_files import find_shared_change, has_same_code
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.result import BaseFailure, GateResult, compute_metrics, is_failed_run
from harness.gate.settings import GateSettings, PullRequest
from harness.gate.subject import Subject
from harness.invariants import CATALOGUE
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import failure_key
from harness.rehearsal.verdict import Verdict
from harness.runbooks.formats.source_file import is_program

type _Run = tuple[str, ClusterVariant, RunSummary]
type RunBase = Callable[[Sequence[Case], int, Callable[[], bool]], Iterable[tuple[Case, RunSummary]]]
"""A function that runs the base on a procedure's cases, like :class:`harness.gate.baselines.runner.BaseRunner`."""

_LOST_WRITE_PROPERTIES = frozenset(invariant.id for invariant in CATALOGUE if invariant.reports_lost_writes)
"""The properties that report a lost committed entry or row, or a second cluster, whose writes cannot be merged."""

_UNTESTED_CHANGE = "no run reaches the end of the procedure, so the changed code may be untested"

OTHER_SEEDS = range(101, 109)
"""The seeds of the schedules with which the base repeats a case before its failure counts as new.

Even a harmless edit shifts the probes and elections, so an old bug can appear in other cases than before.
"""


def has_lost_writes(run: RunSummary) -> bool:
    return any(violation.invariant in _LOST_WRITE_PROPERTIES for violation in run.violations)


class BaseRuns:
    """The runs of ``baseline`` on the cases of ``subject``. The function ``run`` gets each case only once."""

    def __init__(self, subject: Subject, baseline: Subject, run: RunBase, settings: GateSettings) -> None:
        self.baseline = baseline
        self._subject, self._run, self._settings = subject, run, settings
        self._results: dict[Case, list[RunSummary]] = {}
        self._failures: dict[Case, BaseFailure] = {}
        """The base's own failure for each case whose failure is inherited."""

    def add_comparison(self, result: GateResult, runs: Sequence[_Run]) -> None:
        """Run the base on the ``calm`` cases of ``runs``, and record the comparison in ``result``."""
        fault_free = [run for run in runs if run[0] == "calm"]
        self._run_missing([run.case for _, _, run in fault_free], self._settings.jobs, self._settings.should_stop)
        base_runs = [
            (stage, variant, base)
            for stage, variant, run in fault_free
            for base in self._results.get(run.case, ())
            if base.verdict is not Verdict.VOID
        ]
        result.regressions, result.compared_runs = tuple(self._describe_regressions(fault_free)), len(base_runs)
        result.baseline_name, result.baseline_metrics = self.baseline.label, compute_metrics(base_runs)
        result.inherited_failures = tuple(
            replace(failure, base_failure=self._failures[failure.shortest_run.case])
            for failure in result.inherited_failures
        )

    def _describe_regressions(self, fault_free: Sequence[_Run]) -> Iterator[str]:
        """Describe the largest regression of each metric in the runs that passed. A failed run is reported anyway."""
        # Use the same keys as the metrics, so that a regression and the base's metrics give the same value.
        passed: dict[str, dict[Case, RunSummary]] = {}
        for _, variant, run in fault_free:
            for base in self._results.get(run.case, ()):
                # A run that failed may have ended early, so its durations are not a standard to meet.
                if not is_failed_run(base, variant) and base.verdict is not Verdict.VOID:
                    passed.setdefault(str(variant), {})[run.case] = base
        by_metric: dict[str, list[tuple[Regression, ClusterVariant]]] = {}
        for _, variant, run in fault_free:
            if run.case in passed.get(str(variant), ()) and not is_failed_run(run, variant):
                # An edit shifts the elections, so the base's runs with another pace or schedule count too.
                for regression in list_regressions(run, list(passed[str(variant)].values())):
                    by_metric.setdefault(regression.metric, []).append((regression, variant))
        for found in by_metric.values():
            regression, variant = max(found, key=lambda pair: abs(pair[0].now - pair[0].before))
            yield f"{regression} on {variant.description}"

    def classify_failures(
        self, failed: Sequence[RunSummary], all_runs: Sequence[RunSummary], should_stop: Callable[[], bool]
    ) -> dict[Case, str]:
        """Return for each of the ``failed`` runs why it is new, or "" if it is inherited.

        A run is omitted if ``should_stop`` ended the comparison.
        """
        if obstacle := self._find_obstacle():
            return {run.case: obstacle for run in failed}
        may_hide_change = not any(map(has_finished, all_runs)) and not has_same_code(self._subject, self.baseline)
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
            if may_hide_change:
                reason = reason or _UNTESTED_CHANGE
            elif reason and failure_key(run) not in confirmed:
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
        reasons = []
        for base in self._results.get(case, ()):
            if reason := explain_new_failure(run, base):
                reasons.append(reason)
            else:
                problem = find_same_problem(run, base) or base.outcome
                self._failures[run.case] = BaseFailure(base.case, str(problem))
                return ""
        return reasons[0] if reasons else "the base cannot run this case, or its run is exempt"

    def _find_obstacle(self) -> str:
        """Return why a failure of the base would not show that the change is harmless, or ""."""
        pull_request = self._settings.pull_request
        assert pull_request is not None, "only a pull request inherits failures"
        if pull_request.base_directory and (name := find_shared_change(self.baseline, pull_request.base_directory)):
            return f"the base reads the changed {name} too, so no failure is inherited; use a relative import or path"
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
