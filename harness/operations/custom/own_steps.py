"""Keep the author's pending steps in the run record, and run the procedure's cleanup commands.

A run is done only when its last step has run. The cleanup commands run when the change is aborted or rolled back.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Protocol

from harness.cluster import ClusterView
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, PlanVerb
from harness.cluster.run_record import ABORTED, DONE, STOPPED, RunRecord, unfinished, utc_now
from harness.errors import OvnswapError
from harness.procedures.custom.own_steps import PendingSteps, StepsNotRun, StepTracker, list_commands
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.membership import PlanOptions
from harness.procedures.plan import Plan, is_python_procedure
from harness.procedures.planning import lookup
from harness.procedures.request import PlanRequest
from harness.procedures.steps import Backup, RunCommand, Step
from harness.runner import Progress
from harness.runner.runner import procedure_option
from harness.util.quoting import clean

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor
    from harness.executors.kube.lease import LeaseLock

_OPPOSITE_VERBS = {"remove": "add", "add": "remove"}


def find_author(record: RunRecord) -> str:
    """Return the user's procedure whose steps the run may still have to do, or "" if there is none."""
    if record.pending_steps:
        return str(record.steps_from)
    return record.procedure if is_python_procedure(record.procedure) else ""


def with_pending_steps(request: PlanRequest, runs: Sequence[RunRecord], warn: Callable[[str], None]) -> PlanRequest:
    """Return ``request`` with the pending steps of the unfinished run. Only warn if that run is another change."""
    if (record := unfinished(runs)) is None or not (find_author(record) or record.steps_from):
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
    """The record of a run, with its pending steps, checkpoint and backups. ``save`` is called if they change.

    A rollback inherits the cleanup steps of the run that it undoes.
    """

    def __init__(
        self,
        record: RunRecord,
        plan: Plan,
        view: ClusterView,
        pending: PendingSteps | None,
        save: Callable[[RunRecord], None],
        get_view: Callable[[], ClusterView | None] = lambda: None,
    ) -> None:
        earlier = view.unfinished_run
        if earlier is not None and earlier.back and pending is not None:
            record = replace(record, back=True)  # The operator continues the rollback with ``apply``.
        self._record, self._save, self._get_view = record, save, get_view
        self.has_run_command = False
        if record.back and earlier is not None:
            pending = PendingSteps.from_record(earlier).select_cleanup()
        self._author, self._is_cleaned_up = "", False
        if is_python_procedure(plan.author) or list_commands(plan.reviewed or plan):
            self._author = plan.author
        elif pending is not None and pending.steps:
            self._author = find_author(earlier) if earlier is not None else plan.procedure
            self._is_cleaned_up = pending.is_cleaned_up
        self._tracker = StepTracker(plan if self._author else replace(plan, steps=()), view, pending)

    def update(self, record: RunRecord) -> RunRecord:
        """Return ``record`` with the steps that are pending now."""
        pending = self._tracker.pending
        return replace(
            record,
            back=self._record.back,
            steps_from=self._author,
            pending_steps=pending.serialize(),
            checkpoint=pending.checkpoint.serialize() if pending.checkpoint is not None else "",
            is_cleaned_up=self._is_cleaned_up,
        )

    def watch(self, progress: Progress) -> None:
        self.has_run_command |= isinstance(progress.step, RunCommand)
        before = self.update(self._record)
        self._tracker.record_event(progress.kind, progress.number, self._get_view())
        # A killed run cannot list its backups at its end. A restore has another recorder, whose progress must stay.
        is_backup = progress.kind == "done" and isinstance(progress.step, Backup) and progress.text
        if is_backup and self._record.verb in MEMBERSHIP_VERBS:
            self._record = replace(self._record, backups=(*self._record.backups, progress.text))
        if (after := self.update(self._record)) != before:
            self._save(after)

    def finish(self, number: int) -> None:
        """Record a step that the operator has done manually. Its end state is unknown, so the checkpoint is dropped."""
        before = self._tracker.pending.steps
        self._tracker.record_event("done", number, None)
        if self._tracker.pending.steps != before:
            self._save(self.update(self._record))

    def check_end(self, view: ClusterView) -> StepsNotRun | None:
        """Return the error for a plan that has run to its end, if steps are still pending."""
        error = self._tracker.check_end(view)
        return explain_pending_steps(self.update(self._record), error.why) if error is not None else None


class _LockedCluster(Protocol):
    executor: KubernetesExecutor
    lock: LeaseLock

    def run_cleanup(self, plan: Plan) -> Iterator[tuple[Step, str]]: ...


class Cleanup:
    """The cleanup of the unfinished run ``record``. Its commands come from ``plan``, and never from the record."""

    def __init__(self, locked: _LockedCluster, record: RunRecord, plan: Plan | None = None) -> None:
        self._locked, self._record, self._plan = locked, record, plan
        self._obstacle = "the procedure does not return them"
        self._is_guarded = False

    def load(self, procedure: str | None) -> None:
        """Get the commands from the procedure that the operator named on the command line."""
        if procedure is None or not is_python_procedure(procedure):
            self._obstacle = "ovnswap takes commands only from a procedure that you name"
            self._is_guarded = procedure is not None
        else:
            try:
                self._plan = _call_procedure(procedure, self._record, self._locked.executor.view())
            except OvnswapError as error:
                self._obstacle = error.seen

    def run(self, *, is_final: bool = False, is_rolled_back: bool = False) -> bool:
        """Run the cleanup commands, and return whether the run is closed.

        ``is_final`` means that the members need no further change. The run is then closed if it has no other step left,
        or if the operator gives up those steps by naming the guarded procedure.

        Raise :class:`StepsNotRun` if a command fails or is not available.
        """
        lock = self._locked.lock
        record = next((run for run in lock.runs if run.run_id == lock.run_id), self._record)
        pending = PendingSteps.from_record(record)
        if not record.is_open and not is_rolled_back:
            return True
        left = self._run_commands(record, pending.select_cleanup())
        is_done = not left.steps and (is_rolled_back or pending == pending.select_cleanup())
        is_closed = is_final and (is_done or self._is_guarded)
        if is_closed and record.run_id and record.is_open:
            state = DONE if is_done else ABORTED
            lock.save_record(replace(record, state=state, ended=utc_now(), safe=True, stop_reason="", pending_steps=()))
        if left.steps:
            command = f"ovnswap abort{' --rollback' * is_rolled_back}{procedure_option(find_author(self._record))}"
            todo = "do them manually; the run is now closed" if is_closed else f"to run them: {command}"
            raise StepsNotRun(f"these cleanup steps were not done: {left.describe()}", why=self._obstacle, todo=todo)
        return is_closed

    def _run_commands(self, record: RunRecord, pending: PendingSteps) -> PendingSteps:
        """Run every cleanup command, even after a failure. Return those that failed or are missing."""
        commands = _list_cleanup_commands(self._plan) if self._plan else ()
        if self._plan is None or not commands:
            return pending
        plan = replace(self._plan, steps=commands)
        old_name = record.spare if record.back else record.node
        left = list(pending.match(plan, self._locked.executor.view(), old_name)[1])
        if record.is_open:
            self._locked.lock.save_record(replace(record, state=STOPPED, is_cleaned_up=True))
        for step, problem in self._locked.run_cleanup(plan):
            left.append(step)
            self._obstacle = problem
        return PendingSteps(tuple(left))


def _list_cleanup_commands(plan: Plan) -> tuple[RunCommand, ...]:
    return tuple(step for step in list_commands(plan) if step.cleanup)


def _call_procedure(procedure: str, record: RunRecord, view: ClusterView) -> Plan:
    """Return the procedure's plan for the original change. Its preflight checks do not apply to a cleanup."""
    verb, nodes = record.verb, [(record.node, record.node_address)]
    if verb == PlanVerb.REPLACE:
        nodes.append((record.spare, record.spare_address))
    if record.back:
        verb, nodes = _OPPOSITE_VERBS.get(verb, verb), nodes[::-1]
    # The names can end up in a command, so accept only a node's name or an address from the record.
    names = [name if view.node(name) else lookup.find_old_node(view, address or name).name for name, address in nodes]
    options = PlanOptions(record.accept_stall, advised=False)
    function = PythonProcedure.from_argument(procedure)
    return function.call(function.resolve_verb(verb), replace(view, has_final_steps=True), tuple(names), options)
