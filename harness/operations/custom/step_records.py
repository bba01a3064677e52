"""Keep the author's pending steps in the run record, so that a run is done only when its last step has run."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from harness.cluster import ClusterView
from harness.cluster.run_record import RunRecord, unfinished
from harness.procedures.custom.own_steps import list_commands
from harness.procedures.custom.pending_steps import PendingSteps, StepsNotRun, StepTracker
from harness.procedures.plan import Plan, is_python_procedure
from harness.procedures.request import PlanRequest
from harness.procedures.steps import RunCommand
from harness.runner import Progress
from harness.runner.runner import procedure_option
from harness.util.quoting import clean


def find_author(record: RunRecord) -> str:
    """Return the user's procedure whose steps the run may still have to do, or "" if there is none."""
    if record.pending_steps:
        return str(record.steps_from)
    return record.procedure if is_python_procedure(record.procedure) else ""


def with_pending_steps(request: PlanRequest, runs: Sequence[RunRecord], warn: Callable[[str], None]) -> PlanRequest:
    """Return ``request`` with the pending steps of the unfinished run. Only warn if that run is another change."""
    if (record := unfinished(runs)) is None or not find_author(record):
        return request
    pending = PendingSteps.from_record(record)
    if record.description == request.description:
        return replace(request, pending=pending)
    if pending.steps:
        warn(
            f"warning: this plan omits the pending steps of the run to {clean(record.description)}: "
            f"{pending.describe()}"
        )
    return request


def explain_pending_steps(record: RunRecord, why: str = "") -> StepsNotRun:
    """Return the error for a run whose members are final, but which cannot run its pending steps."""
    option = procedure_option(find_author(record))
    command = f"ovnswap resume{option}" if option else "ovnswap apply PLAN.json --allow-commands"
    return StepsNotRun(
        f"the members are final, but these steps were not run: {PendingSteps.from_record(record).describe()}",
        why=why,
        todo=f"to run them: {command}; or do them manually, and close the run: ovnswap abort --procedure guarded",
    )


class StepRecorder:
    """The record of a run, with its pending steps. ``save`` is called whenever one of them has finished.

    A rollback inherits the cleanup steps of the run that it undoes.
    """

    def __init__(
        self,
        record: RunRecord,
        plan: Plan,
        view: ClusterView,
        pending: PendingSteps | None,
        save: Callable[[RunRecord], None],
    ) -> None:
        earlier = view.unfinished_run
        if earlier is not None and earlier.back and pending is not None:
            record = replace(record, back=True)  # The operator continues the rollback with ``apply``.
        self._record, self._save = record, save
        self.has_run_command = False
        if record.back and earlier is not None:
            pending = PendingSteps.from_record(earlier).select_cleanup()
        self._author, self._is_cleaned_up = "", False
        if is_python_procedure(plan.procedure) or list_commands(plan):
            self._author = plan.procedure
        elif pending is not None and pending.steps:
            self._author = find_author(earlier) if earlier is not None else plan.procedure
            self._is_cleaned_up = pending.is_cleaned_up
        self._tracker = StepTracker(plan if self._author else replace(plan, steps=()), view, pending)

    def update(self, record: RunRecord) -> RunRecord:
        """Return ``record`` with the steps that are pending now."""
        pending = self._tracker.pending.serialize()
        return replace(
            record,
            back=self._record.back,
            steps_from=self._author,
            pending_steps=pending,
            is_cleaned_up=self._is_cleaned_up,
        )

    def watch(self, progress: Progress) -> None:
        self.has_run_command |= isinstance(progress.step, RunCommand)
        if progress.kind in ("done", "skipped"):
            self.finish(progress.number)

    def finish(self, number: int) -> None:
        if self._tracker.finish(number):
            self._save(self.update(self._record))

    def check_end(self, view: ClusterView) -> StepsNotRun | None:
        """Return the error for a plan that has run to its end, if steps are still pending."""
        error = self._tracker.check_end(view)
        return explain_pending_steps(self.update(self._record), error.why) if error is not None else None
