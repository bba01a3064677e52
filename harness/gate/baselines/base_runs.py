"""Repeat a procedure's cases on its base, and sort its failed runs into inherited and new ones."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from harness.cluster.runs.explanation import Explanation
from harness.gate.baselines.compare import BaselineRunner
from harness.gate.baselines.inheritance import explain_new_failure, find_new_problem, has_finished, has_lost_writes
from harness.gate.baselines.read_files import find_shared_change, has_same_code
from harness.gate.settings import GateSettings
from harness.gate.subject import Subject
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import failure_key

OTHER_SEEDS = range(101, 109)
"""The seeds of the schedules with which the base repeats a case before its failure counts as new.

Even a harmless edit shifts the probes and elections, so an old bug can appear in other cases than before.
"""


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
