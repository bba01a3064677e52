"""Run a procedure with faults, and resume it whenever it stops, for :func:`harness.scenario.swap_with_faults`."""

import math
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from harness.cluster import ClusterView
from harness.cluster.faults import CLEARING_FAULTS, FAULT_PROPERTIES, Fault, FaultKind, FaultPlan
from harness.cluster.procedure_names import MEMBERSHIP_VERBS
from harness.errors import NothingToDo, WaitTimeout
from harness.executor import LabExecutor
from harness.procedures.custom.continuation import CannotContinue, continue_reviewed_plan
from harness.procedures.custom.own_steps import StepTracker
from harness.procedures.custom.takeover import drop_finished_steps, plan_final_steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_reference_plan
from harness.runner import Progress
from harness.runner.session import AttemptResult
from harness.scenario.session import HEALTHY_TIMEOUT, ScenarioExecutor, has_recovered


class FaultyRun:
    """A run of the plan from ``create_plan``, whose ``faults`` are timed from the start of step ``from_step``."""

    def __init__(
        self,
        executor: LabExecutor,
        create_plan: Callable[[ClusterView], Plan],
        faults: FaultPlan,
        *,
        from_step: int,
        max_resumes: int,
        resume_delay: float,
    ) -> None:
        self._executor = executor
        self._create_plan = create_plan
        self._faults = faults
        self._injected = [timed.fault for timed in faults.faults]
        self._from_step = from_step
        self._max_resumes = max_resumes
        self._resume_delay = resume_delay
        self._initial_view = executor.view()
        self.plan = create_plan(self._initial_view)
        length = len(self.plan.steps)
        if not 1 <= from_step <= length:
            raise ValueError(f"from_step must be between 1 and {length}, the length of the plan, not {from_step}")
        tracked = self.plan if self.plan.verb in MEMBERSHIP_VERBS else replace(self.plan, steps=())
        self._tracker = StepTracker(tracked, self._initial_view, None)
        self._last_fault_at: float | None = None
        """The time of the last fault. It is None until the faults are scheduled."""

    def run(self, session: ScenarioExecutor) -> AttemptResult:
        """Run and resume the plan, and return the last attempt."""
        executor, watch = self._executor, partial(self._watch, session)
        attempt = session.attempt(self.plan, watch=watch)
        last_fault_at = self._last_fault_at
        if last_fault_at is None:  # The run stopped before any fault, so resuming it would hide a bug.
            return attempt
        for number in range(1, self._max_resumes + 1):
            if attempt.error is None:
                break
            session.ended(attempt.outcome, attempt.reason)
            session.sleep(max(self._resume_delay, last_fault_at - executor.now()))
            if number == self._max_resumes:
                self._end_faults(session, self._injected)
            remaining = self._plan_resumption()
            if self.plan.verb in MEMBERSHIP_VERBS:
                self._tracker = StepTracker(remaining, executor.view(), self._tracker.pending)
            attempt = session.attempt(remaining, watch=watch)
        if attempt.error is not None:
            return attempt
        if (error := self._tracker.check_end(executor.view())) is not None:
            session.trace.record_planning_error(executor.now(), error)
            raise error
        # A fault may be due after the plan has finished, so wait for the last fault and for the recovery from it.
        session.sleep(last_fault_at + executor.timing.poll - executor.now())
        members = {node.name for node in executor.view().labelled()}
        self._end_faults(session, (fault for fault in self._injected if members.intersection(fault.nodes)))
        session.wait(lambda: has_recovered(session.view()), HEALTHY_TIMEOUT, "the cluster to recover from the faults")
        return attempt

    def _watch(self, session: ScenarioExecutor, progress: Progress) -> None:
        session.note_progress(progress)
        self._tracker.record_event(progress.kind, progress.number, session.observer.last)
        if self._last_fault_at is None and progress.number == self._from_step:
            self._schedule_faults(session)

    def _schedule_faults(self, session: ScenarioExecutor) -> None:
        self._last_fault_at = self._executor.now() + max((timed.after for timed in self._faults.faults), default=0.0)
        faulty = {name for fault in self._injected for name in fault.nodes}
        context = session.monitor.context
        context.forgiven |= {node.address for node in self._initial_view.nodes if node.name in faulty}
        if _has_lasting_fault(self._injected):
            context.faults_end_at = math.inf
        self._executor.arm(self._faults)

    def _plan_resumption(self) -> Plan:
        """Return the plan that ``ovnswap resume`` would run now."""
        view, files, pending = self._executor.view(), self._executor.files, self._tracker.pending

        def build_guarded_plan(current: ClusterView) -> Plan:
            return build_reference_plan(PlanRequest.from_plan(self.plan), current, files)

        with suppress(CannotContinue):
            return continue_reviewed_plan(view, pending, build_guarded_plan, self._create_plan)
        try:
            if pending.steps:
                build_guarded_plan(view)  # A plain list of steps does not notice that the members are final.
            return drop_finished_steps(self._create_plan(view), view, pending)
        except NothingToDo:
            if pending.steps and (
                final := plan_final_steps(view, pending, build_guarded_plan, self._create_plan, files)
            ):
                return final
            return replace(self.plan, steps=())

    def _end_faults(self, session: ScenarioExecutor, faults: Iterable[Fault]) -> None:
        """End those ``faults`` that are still active, and give the cluster time to recover from them."""
        endings = [(FAULT_PROPERTIES[fault.kind].ended_by, fault.nodes) for fault in faults]
        was_active = False
        for kind in CLEARING_FAULTS:
            for ending, nodes in endings:
                if ending is kind:
                    was_active |= session.inject(Fault(kind, () if kind is FaultKind.HEAL else nodes))
        context = session.monitor.context
        context.faults_end_at = min(context.faults_end_at, session.now())
        if was_active:
            session.sleep(self._resume_delay)
            with suppress(WaitTimeout):  # An incomplete change can keep the cluster unhealthy.
                session.wait(lambda: has_recovered(session.view()), HEALTHY_TIMEOUT, "the end of the faults")


def _has_lasting_fault(faults: Sequence[Fault]) -> bool:
    """Return whether one of ``faults`` lasts until it is ended, and no later one ends it."""
    for index, fault in enumerate(faults):
        ending = FAULT_PROPERTIES[fault.kind].ended_by
        endings = (later for later in faults[index + 1 :] if later.kind is ending)
        if ending is not None and not any(later.nodes in ((), fault.nodes) for later in endings):
            return True
    return False
