"""Record the rehearsed plan and its run without faults, which the reports compare all other runs with."""

from contextlib import closing
from dataclasses import dataclass, replace

from harness.cluster import ClusterView
from harness.cluster.database_copy import FileInspector
from harness.cluster.runs.recording import Recording
from harness.errors import BadInput, Refused
from harness.procedures.custom.python_procedure import ProcedureError
from harness.procedures.plan import Plan
from harness.procedures.request import build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.durations import UNKNOWN_DURATIONS, Durations, estimate_durations
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.rollback import NOT_REHEARSED, RollbackRehearsal, rehearse_rollback_of_case
from harness.rehearsal.single_run import RunSummary


@dataclass(frozen=True, slots=True)
class Baseline:
    """A plan, the lab before its first step, and the result and the timeline of its simulated run without faults.

    ``estimate`` has the durations that ``ovnswap plan`` prints for the cluster that the lab was modeled on, and
    ``original`` is that cluster, if there is one.
    """

    plan: Plan
    view: ClusterView
    run: RunSummary
    recording: Recording
    estimate: Durations = UNKNOWN_DURATIONS
    original: ClusterView | None = None
    rollback: RollbackRehearsal = NOT_REHEARSED

    @property
    def automatic_seconds(self) -> float:
        """The total of :attr:`step_seconds` without the manual steps, which only a lab performs that quickly."""
        return sum(seconds for number, seconds in self.step_seconds.items() if not self.plan.steps[number - 1].manual)

    @property
    def step_seconds(self) -> dict[int, float]:
        """The duration of each step that succeeded in the first attempt, by step number."""
        return {
            step.number: step.ended - step.started
            for attempt in self.recording.attempts[:1]
            for step in attempt.steps
            if step.ended is not None and step.outcome in ("done", "skipped")
        }


def record_baseline(case: Case, original: ClusterView | None = None, *, with_rollback: bool = True) -> Baseline:
    """Run ``case`` and its rollback without faults. ``original`` is the cluster that its lab was modeled on, if any."""
    with closing(open_lab(case)) as lab:
        view = lab.view()
        plan = build_plan(case.request, view, lab.files)
        estimate = estimate_durations(plan, view) if original is None else _estimate_original(case, original, lab.files)
    rollback = rehearse_rollback_of_case(case, plan, view) if with_rollback else NOT_REHEARSED
    return Baseline(plan, view, *single_run.run_recorded(case), estimate=estimate, original=original, rollback=rollback)


def _estimate_original(case: Case, original: ClusterView, inspect_files: FileInspector) -> Durations:
    # The lab's releases include the overrides from the command line, which can change the order of the steps.
    view = replace(original, versions=case.spec.versions)
    try:
        # Plan again, because the number of pods that restart concurrently depends on the size of the cluster.
        plan = build_plan(case.request, view, inspect_files)
    except BadInput, ProcedureError, Refused:  # For example, only the lab has the new node.
        return UNKNOWN_DURATIONS
    return estimate_durations(plan, view)
