"""Decide whether a plan may start, based on the forecast and a fault-free simulation of its own steps.

The simulation runs on a copy of the plan's cluster, and reports whether clients would be affected.

These checks are not part of ``build_plan``, because a rehearsal must be able to run an unsafe plan.
"""

import math
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView
from harness.cluster.database_copy import FileInspector
from harness.cluster.preflight import OK, REFUSED, SIMULATION, WARN, Acceptance, Check, SimulationLimit
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, ProcedureName
from harness.cluster.sizes import database_sizes
from harness.errors import Interrupted, WaitTimeout
from harness.executor import LabExecutor
from harness.invariants.liveness import MAX_STALL_SECONDS, WriteOutage
from harness.procedures.custom.preflight import add_preflight_checks
from harness.procedures.plan import Plan, is_python_procedure
from harness.procedures.planning.validation import (
    FILES_KEPT,
    QUORUM_FORECAST,
    STALL,
    STEP_ADDRESS,
    check_quorum_forecast,
)
from harness.procedures.request import PlanRequest, build_plan, build_reference_plan
from harness.rehearsal.cluster_copy import CannotSimulate, open_cluster_copy, select_steps
from harness.runner import Pace, Progress
from harness.runner.end_check import check_end_state, wait_until_settled
from harness.runner.evaluation import StallLimit, await_service
from harness.runner.session import MonitoredExecutor

_OUTAGE = "without quorum, a database accepts no writes"

AFTERMATH_SECONDS = 60.0
"""The simulated seconds for which the cluster is watched after the last step, because probes react with a delay."""
ROLLOUT_TIMEOUT = 600.0
"""The simulated seconds allowed for a rollout of ovn-central that the plan leaves running."""


def add_start_checks(
    request: PlanRequest,
    plan: Plan,
    view: ClusterView,
    inspect_files: FileInspector,
    *,
    pace: Pace = Pace(),  # noqa: B008
    max_stall: float | None = None,
    has_started: bool = False,
) -> Plan:
    """Return ``plan`` with the checks of its own steps.

    Args:
        pace: The pause between the steps of the run.
        max_stall: The longest write stall that the operator accepts, in seconds, or None for the default limit.
        has_started: Whether the plan continues or rolls back an earlier run. It is then not simulated, and problems are
            only warnings, because an incomplete change must not be left in place.
    """
    if not is_python_procedure(plan.author):
        unsaved = replace(request, saved=None)
        is_edited = request.saved is not None and plan.digest != build_plan(unsaved, view, inspect_files).digest
        if plan.verb not in MEMBERSHIP_VERBS:
            if not is_edited:
                return plan
            reason = f"the simulation cannot reproduce the damage that {plan.verb} starts from"
            check = _check_not_simulated(CannotSimulate(SimulationLimit.CLUSTER_STATE, reason), view)
            return replace(plan, checks=(*plan.checks, _downgrade_to_warning(check) if has_started else check))
        if plan.procedure == ProcedureName.GUARDED:
            if not is_edited:
                return plan if has_started else _add_stall_check(plan, view, pace, max_stall)
            plan = _recheck_saved_steps(plan, build_reference_plan(request, view, inspect_files), view)
    if plan.refusals:
        return plan
    # build_plan only warns about old files, and the simulation cannot detect them because its new node has none.
    checks = [replace(check, verdict=REFUSED) if check.id == FILES_KEPT else check for check in plan.checks]
    checks += [*_check_addresses(plan, view), *_check_forecast(request, plan, view)]
    if request.accept_stall:  # The simulation and the runner read the acceptance from the plan.
        checks.append(Check(STALL, WARN, "--accept-stall allows this plan to lose quorum temporarily", _OUTAGE))
    if has_started:
        return replace(plan, checks=tuple(map(_downgrade_to_warning, checks)))
    if not all(_is_decided_by_simulation(request, check) for check in checks if check.verdict == REFUSED):
        return replace(plan, checks=tuple(checks))
    allowed = replace(plan, checks=tuple(map(_downgrade_to_warning, checks)))
    try:
        result = simulate_plan(allowed, view, pace, max_stall)
    except CannotSimulate as error:
        return replace(plan, checks=(*checks, _check_not_simulated(error, view)))
    return replace(plan, checks=(*allowed.checks, _check_simulation(request, result)))


def _add_stall_check(plan: Plan, view: ClusterView, pace: Pace, max_stall: float | None) -> Plan:
    """Refuse the planner's own steps if they would stall writes for too long, for example with a large database.

    The planner has already checked everything else against the real cluster, which is more exact than its copy.
    """
    if plan.refusals:
        return plan
    try:
        result = simulate_plan(plan, view, pace, max_stall)
    except CannotSimulate as error:
        # Such a plan finishes a partially applied change, as a resumed run does. Only a large database could stall it.
        if error.limit is SimulationLimit.CLUSTER_STATE and database_sizes(view) is None:
            return plan
        return replace(plan, checks=(*plan.checks, _check_not_simulated(error, view)))
    if result.outage is not None and result.outage.lost_quorum_at is None:
        return replace(plan, checks=(*plan.checks, _refuse_stall(result.outage, result.longest_stall)))
    return plan


def _refuse_stall(outage: WriteOutage, longest_stall: float) -> Check:
    seen = f"in the simulation, {outage.violation.text}"
    # Unlike the default limit, a stated one includes ovn-northd's back-off, so it may have to exceed the outage.
    option = f"--max-stall {math.ceil(longest_stall)}"
    todo = f"if your applications tolerate a longer stall, pass at least {option}, or set max-stall in ovnswap.toml"
    return Check(SIMULATION, REFUSED, seen, "L2: new pods get no network while writes stall", todo)


def _recheck_saved_steps(plan: Plan, reference: Plan, view: ClusterView) -> Plan:
    """Replace the checks of a saved guarded plan, which were computed for the steps of ``reference``.

    The forecast is left to :func:`_check_forecast`.
    """
    checks = add_preflight_checks(replace(plan, checks=()), reference, view).checks
    return replace(plan, checks=tuple(c for c in checks if c.id != QUORUM_FORECAST or c in reference.checks))


def _is_decided_by_simulation(request: PlanRequest, refusal: Check) -> bool:
    """Return whether a successful simulation overrides ``refusal``.

    With ``--accept-stall``, a step may end without quorum if the simulation shows that quorum returns.
    """
    return request.accept_stall and refusal.id == QUORUM_FORECAST


def _downgrade_to_warning(check: Check) -> Check:
    return replace(check.with_todo(""), verdict=WARN) if check.verdict == REFUSED else check


def _check_addresses(plan: Plan, view: ClusterView) -> Iterator[Check]:
    """Refuse a step whose address is not that of its node.

    Such a step acts on the node, but its forecast and its precondition use the address.
    """
    for number, step in enumerate(plan.steps, 1):
        node, address = view.node(getattr(step, "node", "")), getattr(step, "address", "")
        if node is not None and hasattr(step, "address") and address != node.address:
            seen = f"step {number} ({step.title}) has the address {address!r}, but {node.name} has {node.address}"
            yield Check(STEP_ADDRESS, REFUSED, seen, "the step would check one host and change another", "fix the step")


def _check_forecast(request: PlanRequest, plan: Plan, view: ClusterView) -> Iterator[Check]:
    rows = plan.forecast(view)
    for refusal in check_quorum_forecast(rows, accept_stall=request.accept_stall):
        is_temporary = not check_quorum_forecast(rows, accept_stall=True)
        yield replace(refusal, todo=refusal.todo or _suggest_fix(request, is_temporary=is_temporary))
    if all(margin >= 0 for row in rows for margin in (*row.during.values(), *row.after.values())):
        yield Check(QUORUM_FORECAST, OK, "nb and sb are forecast to keep quorum at every step")


def _check_simulation(request: PlanRequest, result: SimulationResult) -> Check:
    if result.failure:
        why = result.quorum_loss or "no fault was injected, so a real run would probably fail too"
        return Check(SIMULATION, REFUSED, f"the simulation failed {result.failure}", why, _suggest_fix(request))
    seen = f"in the simulation, {result.quorum_loss}"
    if result.outage is None:
        if result.quorum_loss:
            return Check(STALL, WARN, seen, _OUTAGE)
        stall = f", but writes stalled for {result.longest_stall:.0f} s"
        is_long = result.longest_stall > MAX_STALL_SECONDS
        return Check(SIMULATION, OK, f"a simulation without faults completed and kept quorum{stall if is_long else ''}")
    if result.outage.lost_quorum_at is not None:
        return Check(SIMULATION, REFUSED, seen, _OUTAGE, _suggest_fix(request, is_temporary=True))
    refusal = _refuse_stall(result.outage, result.longest_stall)
    return replace(refusal, todo=f"{_suggest_fix(request)}; {refusal.todo}")


def _check_not_simulated(error: CannotSimulate, view: ClusterView) -> Check:
    """Refuse steps that could not be simulated, unless the operator has accepted the reason."""
    acceptance = Acceptance(SIMULATION, error.limit.value)
    if acceptance in view.accepted:
        return Check(SIMULATION, WARN, f"the steps were not simulated (accepted with {acceptance.option})", str(error))
    why = f"{error}, so the steps may fail or stall writes for an unknown time"
    todo = f"review the steps and choose a maintenance window, then add {acceptance.option}"
    return Check(SIMULATION, REFUSED, "the steps were not simulated", why, todo)


def _suggest_fix(request: PlanRequest, *, is_temporary: bool = False) -> str:
    """Return advice for an unsafe plan. ``is_temporary`` means that ``--accept-stall`` would allow the problem."""
    is_saved = request.function is None and (request.saved is not None or request.given is not None)
    subject = "PLAN.json" if is_saved else request.quoted_arguments
    fix = "use the guarded procedure" if request.procedure == ProcedureName.DOCUMENTED else "fix the steps"
    advice = f"{fix}; to see the event log: ovnswap rehearse {subject} --no-faults"
    if not is_temporary:
        return advice
    advice += f"; to accept the outage, {'create the plan again with' if is_saved else 'add'} --accept-stall"
    # The documented procedure has no waits of its own, so it does not finish without an operator's pauses.
    return f"{advice}, and apply it with --pace 15" if request.procedure == ProcedureName.DOCUMENTED else advice


@dataclass(frozen=True, slots=True)
class SimulationResult:
    """The problems of a simulated run. A text is "" if that problem did not occur.

    Attributes:
        failure: Where and why the run failed, as in "at step 6 (...): ...".
        quorum_loss: The databases that lost quorum first, and the step at which they did.
        outage: The worst write outage that the operator has not accepted, or None.
        longest_stall: The longest write stall in seconds, whether or not the operator has accepted it.
    """

    failure: str
    quorum_loss: str
    outage: WriteOutage | None = None
    longest_stall: float = 0.0


def simulate_plan(plan: Plan, view: ClusterView, pace: Pace, max_stall: float | None = None) -> SimulationResult:
    """Run ``plan`` as ``ovnswap apply`` would, on a simulated copy of the cluster in ``view``.

    Raise :class:`CannotSimulate` if the simulator cannot reproduce the cluster's size, releases or state.
    """
    with open_cluster_copy(plan, view) as lab:
        return _SimulatedRun(plan, lab, view).run(pace, StallLimit(max_stall))


class _SimulatedRun:
    """One run of ``plan`` in ``lab``, which is a copy of the cluster in ``view``."""

    def __init__(self, plan: Plan, lab: LabExecutor, view: ClusterView) -> None:
        self._lab = lab
        numbered = list(select_steps(plan, view, lab.view()))
        self._numbers = [number for number, _ in numbered]
        self._plan = replace(plan, steps=tuple(step for _, step in numbered))
        self._session = MonitoredExecutor(lab, plan=self._plan)
        self._position = "before step 1"
        self._quorum_loss = ""

    def run(self, pace: Pace, limit: StallLimit) -> SimulationResult:
        client = self._lab.client()
        client.start(skips_idle_writes=True)
        try:
            failure = self._run_steps(pace)
            if not failure:
                await_service(self._session, client, self._session.before)
        finally:
            history = client.stop()
        self._note_quorum_loss()
        if failure:
            return SimulationResult(failure, self._quorum_loss)
        end = check_end_state(self._session, self._plan, history, limit, finished=True)
        problems = (*end.lost, *end.violations, *end.problems)
        failure = f"in its final check: {problems[0]}" if problems else ""
        longest_stall = max(map(history.longest_stall, DATABASES))
        return SimulationResult(failure, self._quorum_loss, next(iter(end.outages), None), longest_stall)

    def _run_steps(self, pace: Pace) -> str:
        """Run the steps and wait for their delayed effects. Return the reason why a step failed, or ""."""
        attempt = self._session.attempt(self._plan, watch=self._watch, pace=pace)
        self._session.view()
        self._note_quorum_loss()
        if attempt.error is not None:
            if isinstance(attempt.error, Interrupted):  # The real user pressed Ctrl-C.
                raise KeyboardInterrupt
            return f"{self._position}: {attempt.error.seen}"
        self._position = "after the last step"
        self._session.ended("done")
        self._session.sleep(AFTERMATH_SECONDS)
        with suppress(WaitTimeout):  # The check of the final state reports a rollout that is stuck.
            self._session.wait(self._has_rollout_ended, ROLLOUT_TIMEOUT, f"the rollout of {CENTRAL} to finish")
        wait_until_settled(self._session)
        return ""

    def _has_rollout_ended(self) -> bool:
        central = self._session.view().workload(CENTRAL)
        return central is None or central.paused or central.updated == central.ready == central.replicas

    def _watch(self, progress: Progress) -> None:
        if progress.kind == "started":
            self._note_quorum_loss()
            self._position = f"at step {self._numbers[progress.number - 1]} ({progress.step.title})"

    def _note_quorum_loss(self) -> None:
        databases = [name for name, margin in self._session.lowest_tolerance.items() if margin < 0]
        if databases and not self._quorum_loss:
            self._quorum_loss = f"{' and '.join(databases)} lost quorum {self._position}"
