"""Rehearse the rollback: kill a simulated run in each phase of its plan, and roll it back without a fault.

Every report takes its statements about the rollback from the resulting :class:`RollbackRehearsal`. The trials share one
run of the plan, which is forked at each stop.
"""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass, replace
from functools import partial

from harness.cluster import ClusterView
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.run_record import RunRecord
from harness.errors import Interrupted, OvnswapError, WaitTimeout
from harness.executor import LabExecutor
from harness.procedures.custom.own_steps import RETIREMENT_STEPS, StepTracker
from harness.procedures.phases import group_by_phase, list_phases
from harness.procedures.plan import Plan, is_python_procedure
from harness.procedures.request import PlanRequest, record_fields_for_plan
from harness.procedures.steps import Kick, PlanPhase, Remove
from harness.rehearsal.rollback_trial import KilledRun, RollbackOutcome, RollbackTrial, try_rollback
from harness.runner import Pace, Progress, run
from harness.runner.runner import is_change
lazy from harness.rehearsal.case import Case
lazy from harness.rehearsal.cluster_copy import CannotSimulate, open_cluster_copy, select_steps
lazy from harness.rehearsal.lab_setup import open_lab, select_lab_spec
lazy from harness.rehearsal.workers import has_many_workers
lazy from harness.util.forking import call_in_child

type _Stops = Mapping[int, PlanPhase]
"""The numbers of the steps after which a run is killed, in ascending order, with their phases."""


@dataclass(frozen=True, slots=True)
class RollbackRehearsal:
    """The simulated rollbacks of a plan, in the order of its steps. Without trials, ``skip_reason`` may say why."""

    trials: tuple[RollbackTrial, ...] = ()
    skip_reason: str = ""

    def find_trial(self, number: int) -> RollbackTrial | None:
        return next((trial for trial in self.trials if trial.number == number), None)

    def has_passed_after(self, number: int) -> bool:
        """Check whether a rollback after the step ``number`` was simulated, and restored the members."""
        return (trial := self.find_trial(number)) is not None and trial.has_passed

    @property
    def point_of_no_return(self) -> int | None:
        """The step before which the rollback worked, and from which on it never did, or None if none is known."""
        last = max((trial.number for trial in self.trials if trial.has_passed), default=0)
        later = [trial for trial in self.trials if trial.number > last]
        if not last or not later or any(trial.outcome is RollbackOutcome.NOT_SIMULATED for trial in later):
            return None
        return last + 1 if later[0].number == last + 1 else None


NOT_REHEARSED = RollbackRehearsal()


def rehearse_rollback_on_copy(
    request: PlanRequest, plan: Plan, view: ClusterView, *, pace: float = 0.0
) -> RollbackRehearsal:
    """Rehearse the rollback of ``plan`` on a simulated copy of the cluster in ``view``."""
    try:
        return _Rehearsal(request, plan, view, partial(open_cluster_copy, plan, view), Pace(pace)).execute()
    except CannotSimulate as error:
        return RollbackRehearsal(skip_reason=str(error))


def rehearse_rollback_of_case(case: Case, plan: Plan, view: ClusterView) -> RollbackRehearsal:
    """Rehearse the rollback of ``plan`` in the lab of ``case``. ``view`` shows that lab before the first step."""
    if is_rollback_in_file(case):
        return NOT_REHEARSED
    if case.mutation:
        return RollbackRehearsal(skip_reason="the rehearsed steps have an injected bug")
    if has_many_workers(select_lab_spec(case)):
        # The lab keeps all workers for the plan's steps. The rollback needs none, but would restart all their pods.
        return rehearse_rollback_on_copy(case.request, plan, view, pace=case.pace)
    return _Rehearsal(case.request, plan, view, lambda: closing(open_lab(case)), Pace(case.pace)).execute()


def is_rollback_in_file(case: Case) -> bool:
    """Check whether ``case`` runs a script or a runbook, whose own rollback no rehearsal executes."""
    return case.export is not None or case.request.procedure in (ProcedureName.RUNBOOK, ProcedureName.SCRIPT)


def list_retiring_steps(plan: Plan) -> list[int]:
    """Return the numbers of the steps that retire a node, which may then be unable to rejoin."""
    return [number for number, step in enumerate(plan.steps, 1) if isinstance(step, RETIREMENT_STEPS)]


def _select_stops(plan: Plan) -> _Stops:
    """Return the end of each phase, and the steps within a phase that can decide whether a rollback works.

    These are the first kick, after which nb and sb have different members, and both sides of each retiring step.
    """
    numbers = {indexes[-1] + 1 for _, indexes in group_by_phase(plan)}
    numbers.update([number for number, step in enumerate(plan.steps, 1) if isinstance(step, Kick | Remove)][:1])
    for number in list_retiring_steps(plan):
        numbers.update((number - 1, number))
    phases = list_phases(plan)
    return {number: phases[number - 1] for number in sorted(numbers) if number}


class _LastStopReached(BaseException):
    """Ends the shared run. It is a BaseException, so that the runner does not react as it does to a failed step."""

    def __init__(self, roll_back: Callable[[], RollbackTrial]) -> None:
        self.roll_back = roll_back


@dataclass(frozen=True, slots=True)
class _Rehearsal:
    request: PlanRequest
    plan: Plan
    view: ClusterView
    open_lab: Callable[[], AbstractContextManager[LabExecutor]]
    pace: Pace

    def execute(self) -> RollbackRehearsal:
        if not self.plan.has_rollback:
            return NOT_REHEARSED
        if self.plan.refusals:
            return RollbackRehearsal(skip_reason="the plan is refused")
        stops, trials = _select_stops(self.plan), list[RollbackTrial]()
        for number, result in self._run_to_stops(stops).items():
            # A child has no result if it raised an exception. The same trial without a fork raises it here.
            trial = result or self._run_to_stops({number: stops[number]})[number]
            assert trial is not None, "the last stop of a run is not forked"
            trials.append(trial)
        return RollbackRehearsal(tuple(trials))

    def _run_to_stops(self, stops: _Stops) -> dict[int, RollbackTrial | None]:
        """Run the plan once, and return the trial at each stop, or None if its process has failed."""
        trials: dict[int, RollbackTrial | None] = {}
        with self.open_lab() as lab:
            before = lab.view()
            numbers, steps = zip(*select_steps(self.plan, self.view, before), strict=True)
            plan = replace(self.plan, steps=steps)
            tracker, client = StepTracker(plan, before, None), lab.client()
            record = RunRecord("rehearsal", **record_fields_for_plan(plan))
            has_changed = False

            def watch(progress: Progress) -> None:
                nonlocal has_changed
                if progress.kind not in ("done", "skipped"):
                    return
                tracker.record_event(progress.kind, progress.number, lab.view())
                has_changed |= progress.kind == "done" and is_change(progress.step)
                # The lab omits the steps for clients that it lacks, so a stop can precede the next simulated step.
                next_number = numbers[progress.number] if progress.number < len(numbers) else len(self.plan.steps) + 1
                for number in (number for number in stops if number < next_number and number not in trials):
                    killed = KilledRun(lab, client, plan, before, record, self._build_continuation(record, tracker))
                    roll_back = partial(try_rollback, killed, number, stops[number])
                    if not has_changed:
                        trials[number] = RollbackTrial(number, stops[number], RollbackOutcome.NOT_NEEDED)
                    elif number == max(stops):
                        raise _LastStopReached(roll_back)
                    else:
                        trials[number] = call_in_child(roll_back)

            client.start(skips_idle_writes=True)
            try:
                run(lab, plan, watch=watch, pace=self.pace)
            except _LastStopReached as stop:  # No later trial needs this lab, so the last one does not fork.
                trials[max(stops)] = stop.roll_back()
            except Interrupted:  # The real user pressed Ctrl-C.
                raise KeyboardInterrupt from None
            except OvnswapError, WaitTimeout, ValueError:
                reason = "the change itself failed earlier"
                for number, phase in stops.items():
                    trials.setdefault(number, RollbackTrial(number, phase, RollbackOutcome.NOT_SIMULATED, reason))
        return trials

    def _build_continuation(self, record: RunRecord, tracker: StepTracker) -> PlanRequest:
        """Return the request with which ``abort`` would continue the run."""
        request = PlanRequest.from_record(record)
        if not is_python_procedure(self.plan.author):
            return request
        if self.request.function is None:  # The steps of a saved plan stand for the code that the operator would name.
            request = replace(request, saved=self.plan)
        return replace(request, function=self.request.function, pending=tracker.pending)
