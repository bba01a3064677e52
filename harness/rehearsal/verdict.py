"""Check one rehearsal run against all properties in :mod:`harness.invariants`, and determine its verdict."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, fields, replace
from enum import Enum

from harness.cluster import DATABASES, ClusterView
from harness.cluster.client_history import History
from harness.cluster.faults import FaultKind
from harness.cluster.forecast import Forecast
from harness.cluster.problems import QUORUM_LOST, QUOTED_ERROR, WRITE_STALL, HealthProblem, Symptom
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, PlanVerb, ProcedureName
from harness.cluster.runs.recording import STALL_OUTCOME
from harness.errors import BadInput, NothingToDo, WaitTimeout
from harness.executor import Capability, LabExecutor
from harness.invariants import CATALOGUE, EndState, Grade, Invariant, Monitor, RunContext, Violation, rate_damage
from harness.invariants.base import (
    Reason,
    RunNote,
    find_violation,
)
from harness.invariants.liveness import WriteOutage
from harness.procedures.plan import Plan, is_guarded, is_python_procedure
from harness.procedures.request import PlanRequest
from harness.procedures.steps import Step
from harness.rehearsal.case import Case
from harness.rehearsal.faults import partial_heal
from harness.rehearsal.faults.initial import faulty_nodes
from harness.runner.evaluation import NO_STALL_LIMIT, Evaluation, StallLimit, evaluate_run
from harness.runner.session import Observer, check_files, end_state, last_copies

CONVERGENCE_TIMEOUT = 600.0
"""The simulated seconds within which the cluster must become healthy after all faults have ended."""

INEFFECTIVE_RUN_REASONS = (RunNote("the fault had no effect"),)
"""The reasons reported for a void run, which is one that tested nothing because no fault had an effect."""


class Verdict(Enum):
    """The outcome of a rehearsal run.

    - ``DONE`` passes: the procedure finished, and all invariants held.
    - ``REFUSED`` passes: the procedure declined to start or continue, and did not violate a safety invariant.
    - ``UNSAFE`` fails: a safety invariant was violated.
    - ``STUCK`` fails: the run was safe, but did not reach the expected final state, or stalled writes for too long.
    - ``VOID`` proves nothing, because the fault had no effect.
    - ``LAID`` is neither a pass nor a failure: the fault does as much damage without the procedure.
    - ``RISK`` passes: the fault does more damage than without the change, and the procedure cannot avoid that.

    :mod:`harness.rehearsal.control_run` assigns the last two after the run.
    """

    DONE = "done"
    REFUSED = "refused"
    VOID = "void"
    LAID = "laid"
    RISK = "risk"
    STUCK = "stuck"
    UNSAFE = "unsafe"

    @property
    def label(self) -> str:
        """The word for this verdict in human-readable output. JSON uses the value."""
        return {Verdict.VOID: "no effect", Verdict.LAID: "exempt", Verdict.RISK: "added risk"}.get(self, self.value)


FAILING_VERDICTS = (Verdict.UNSAFE, Verdict.STUCK)
VERDICTS_OF_FAULT = (Verdict.LAID, Verdict.RISK)
"""The verdicts of the runs that need a repair because of their fault. The first reason of such a run explains that."""


@dataclass(frozen=True, slots=True)
class RunFindings:
    """What happened in one run, regardless of whether the procedure was a plan, a script or a runbook.

    Attributes:
        unsafe: The violations of safety properties, in chronological order.
        leftovers: The problems in the final state, except those that an acceptable stop leaves behind.
        stop: The reasons why the procedure gave up, or None if it did not.
        is_void: Whether faults were injected, but none of them had an effect.
    """

    unsafe: Sequence[Reason] = ()
    leftovers: Sequence[Reason] = ()
    stop: Sequence[Reason] | None = None
    is_void: bool = False

    @classmethod
    def from_problems(cls, problems: Sequence[Reason], stop: Sequence[Reason] | None = None) -> RunFindings:
        """Sort ``problems`` by their grade."""
        unsafe = [problem for problem in problems if is_safety_violation(problem)]
        return cls(unsafe, [problem for problem in problems if not is_safety_violation(problem)], stop)


def is_safety_violation(problem: Reason) -> bool:
    """Return whether ``problem`` is a violation with the grade ``Grade.SAFETY``."""
    violation = find_violation(problem)
    if violation is None:
        return False
    # A property that the user added is not in the catalogue, and has the default grade.
    invariant = next((known for known in CATALOGUE if known.id == violation.invariant), Invariant)
    is_in_end_state = violation.at is None
    return ((invariant.end_grade if is_in_end_state else None) or invariant.grade) is Grade.SAFETY


def give_verdict(findings: RunFindings) -> tuple[Verdict, tuple[Reason, ...]]:
    """Return the verdict of a run and its reasons. Every form of procedure gets its verdict from this function.

    The worst damage comes first. A procedure's own error precedes the work that it therefore left undone.
    """
    if findings.is_void:
        return Verdict.VOID, INEFFECTIVE_RUN_REASONS
    reasons = (*sorted(findings.unsafe, key=rate_damage), *(findings.stop or ()), *findings.leftovers)
    if findings.unsafe:
        return Verdict.UNSAFE, reasons
    if findings.leftovers:
        return Verdict.STUCK, reasons
    return (Verdict.DONE if findings.stop is None else Verdict.REFUSED), reasons


def name_outcome(verdict: Verdict, problems: Sequence[Reason]) -> str:
    """Return the outcome of a run for human-readable output.

    A write stall alone gives the verdict ``STUCK``, but that word would mislead, because the run has finished.
    """
    symptoms = {problem.symptom for problem in problems}
    if verdict is Verdict.STUCK and symptoms and symptoms <= {WRITE_STALL, QUORUM_LOST}:
        return STALL_OUTCOME
    return verdict.label


class Oracle:
    """The checker that monitors ``lab`` while ``case`` runs, and gives the run's verdict.

    Call :meth:`record_outcome` after each attempt, then call :meth:`verdict`. ``unhealed_nodes`` lists the nodes that
    were deliberately left broken, which are not checked. If they explain all remaining problems, the verdict is
    ``REFUSED`` instead of a failure.

    The checker does not keep the case, because a forked run gets its faults after it has started. :meth:`verdict`
    receives them instead, and sets ``ends_without_quorum``. For an unsafe run, it also sets ``leftovers``.
    """

    def __init__(self, case: Case, lab: LabExecutor) -> None:
        self._request = case.request
        self._new_node = case.new_node
        self._lab = lab
        self.before = view = lab.view()
        self._departing, self._joining = departing_and_joining_nodes(case.request)
        self._members = frozenset(node.address for node in view.labelled())
        self.context = RunContext(
            leaves="".join(_addresses(view, self._departing)) if case.request.verb != PlanVerb.RECOVER else "",
            comes="".join(_addresses(view, self._joining)),
            gated=is_guarded(case.request.procedure),
            waived=case.request.accepts_outage,
            forgiven=frozenset(_addresses(view, (*case.spec.down, *faulty_nodes(case.spec)))),
        )
        is_repair = case.request.verb == PlanVerb.REPAIR and view.node(case.request.node) is not None
        self.context.record_initial_state(view, lab.files(case.request.node) if is_repair else None)
        self.context.set_aside = lab.rows_aside
        self.context.last_copies = last_copies(lab, view)
        self.context.copies = lab.copies if Capability.SIMULATED_SERVERS in lab.capabilities else None
        self.monitor = Monitor(CATALOGUE, self.context)
        self.observer = Observer(lab, self.monitor)
        self._last = self.reason = ""
        # A repair or a recovery starts from a fault, which may already have stopped the writes.
        repairs_fault = case.request.verb not in MEMBERSHIP_VERBS and bool(self.context.forgiven)
        self._limit = NO_STALL_LIMIT if repairs_fault else StallLimit(case.max_stall)
        self.outage: WriteOutage | None = None
        """The write outage that fails the run, if nothing else does."""
        self._changed = False
        self.unhealed_nodes: tuple[str, ...] = ()
        self.ends_without_quorum = False
        self.unserved: tuple[Violation, ...] = ()
        """The reasons why new pods get no network in the final state."""
        self.leftovers: tuple[Violation, ...] = ()
        self.interim_violations: list[Violation] = []
        """The problems in the state that an attempt left, which a later attempt or the end of a fault may hide."""

    def record_outcome(self, how: str, reason: str, acts: int) -> None:
        """Record how one attempt to run the plan ended.

        ``how`` is the outcome, such as ``done`` or ``refused``. ``acts`` is the number of changes that the attempt
        made.
        """
        self._last, self.reason = how, reason
        self._changed |= acts > 0
        self.observer.ended(how, reason, acts)

    def verdict(
        self, fault_effects: Sequence[bool], history: History | None, plan: Callable[[], Plan]
    ) -> tuple[Verdict, tuple[Reason, ...]]:
        """Return the verdict and its reasons.

        The run is void if no injected fault had an effect. Otherwise, a safety violation takes precedence, regardless
        of how the procedure ended.

        ``fault_effects`` indicates whether each fault had an effect. ``plan`` creates the plan again, or raises
        :class:`NothingToDo`.
        """
        return give_verdict(self._collect_findings(fault_effects, history, plan))

    def _collect_findings(
        self, fault_effects: Sequence[bool], history: History | None, plan: Callable[[], Plan]
    ) -> RunFindings:
        self.context.fault_effects = list(fault_effects)
        end = replace(self._read_end_state(history), tool=check_files(self._lab))
        self.observer.look(end.view)
        has_leaders = all(end.view.leader(database) is not None for database in DATABASES)
        tolerance = Forecast.from_view(end.view).worst_margin if has_leaders else -1
        self.ends_without_quorum = tolerance < 0
        evaluation = self._evaluate(end, history)
        if any(violation.invariant == "M2" for violation in evaluation.invalid):
            return RunFindings(is_void=True)
        if evaluation.unsafe:
            self.leftovers = tuple(found for found in evaluation.incomplete if found.at is None)
            return RunFindings(unsafe=evaluation.unsafe)
        if self.interim_violations:
            return RunFindings(leftovers=self.interim_violations)
        # must_finish collects the situations in which a refusal is not an acceptable outcome. First, if some nodes were
        # left broken, the other nodes must still become healthy, unless a disk lost data.
        must_finish = (
            bool(self.unhealed_nodes)
            and not self.context.forgetful
            and bool(partial_heal.problems(end.view, self.unhealed_nodes))
        )
        # Second, a partially applied change must be completed if a new plan for it passes the preflight checks.
        with suppress(BadInput):
            must_finish |= self._changed and self._request.given is None and not plan().refusals
        # Third, a user's Python procedure must not give up after a change if no fault was injected.
        must_finish |= self._changed and not fault_effects and is_python_procedure(self._request.procedure)
        # In any other situation, a refused command passes as long as the cluster still works. The error message tells
        # the operator what to fix.
        if self._last == "refused" and tolerance >= 0 and not must_finish:
            return self._check_refusal(evaluation, tolerance)
        return self._check_final_state(end, evaluation, history, plan)

    def _check_refusal(self, evaluation: Evaluation, tolerance: int) -> RunFindings:
        """Return the findings of a safe run that was allowed to end with a refusal."""
        if evaluation.unserved and self._must_leave_service:
            return RunFindings(leftovers=evaluation.unserved)
        reason = self.reason
        if self._changed:
            reason += f" (partially applied; both databases have quorum; fault tolerance: {tolerance})"
        return RunFindings(stop=(RunNote(reason),))

    @property
    def _must_leave_service(self) -> bool:
        """Whether the procedure is responsible if new pods get no network after its refusal."""
        if self.unhealed_nodes:
            return False  # The faults have not ended.
        # The observer does not see every change of a user's step, such as a pause of ovn-northd.
        is_only_suspect = is_python_procedure(self._request.procedure) and not self.context.forgiven
        return self._changed or is_only_suspect

    def _check_final_state(
        self, end: EndState, evaluation: Evaluation, history: History | None, plan: Callable[[], Plan]
    ) -> RunFindings:
        """Return the findings of a safe run that had to finish."""
        problems: Sequence[Violation | HealthProblem] = partial_heal.problems(end.view, self.unhealed_nodes)
        if not problems:
            problems = self._end_state_violations(evaluation, history)
        if not problems:
            problems = [*evaluation.invalid, *self._check_idempotence(plan)]
        if not problems and evaluation.outages:
            self.outage = evaluation.outages[0]
            problems = [self.outage.violation]
        if explained := partial_heal.explain_problems(end.view, self.unhealed_nodes, self._new_node, problems):
            return RunFindings(stop=explained)
        return RunFindings(leftovers=problems)

    def _evaluate(self, end: EndState, history: History | None) -> Evaluation:
        limit = NO_STALL_LIMIT if self.context.fault_effects else self._limit
        evaluation = evaluate_run(self.observer, end, history, limit)
        self.unserved = evaluation.unserved
        return evaluation

    def _end_state_violations(self, evaluation: Evaluation, history: History | None) -> Sequence[Violation]:
        """Return the violations of the expected end state. An attempt that stopped or was killed can be one of them."""

        def has_end_state() -> bool:
            return not self.monitor.at_end(self._read_end_state(history), (Grade.ORDER,))

        if self._last != "done" or not evaluation.incomplete:
            return evaluation.incomplete
        with suppress(WaitTimeout):  # A pod that a liveness probe killed may still be restarting.
            self._lab.wait(has_end_state, CONVERGENCE_TIMEOUT, "the expected end state")
        return self._evaluate(self._read_end_state(history), history).incomplete

    def _check_idempotence(self, plan: Callable[[], Plan]) -> list[Violation]:
        """Check that planning a finished procedure again finds nothing to do.

        Runbooks and restores are exempt because they are not idempotent. A runbook always kicks and deletes files, and
        a restore always applies the backup.
        """
        if self._request.procedure == ProcedureName.RUNBOOK or self._request.verb == PlanVerb.RESTORE:
            return []
        try:
            steps = plan().steps
        except NothingToDo:
            return []
        except BadInput as error:
            return [Violation("P10", f"rerunning the completed command fails: {error}", symptom=QUOTED_ERROR)]
        if (step := self._first_lasting_change(steps, self._lab.view())) is None:
            return []
        arguments = (getattr(step, field.name) for field in fields(step))
        nodes = [argument for argument in arguments if isinstance(argument, str)]
        text = f"rerunning the completed command would repeat a step: {step.title}"
        return [Violation("P10", text, symptom=Symptom.on(f"repeats {type(step).__name__}", *nodes))]

    def _first_lasting_change(self, steps: Sequence[Step], view: ClusterView) -> Step | None:
        """Return the first step that would make a lasting change, or None.

        A plan with fixed steps cannot adapt to the cluster. It makes no lasting change if it refuses to start, and
        steps that later steps undo are ignored.
        """
        has_started, is_fixed_plan = False, self._request.given is not None
        for number, step in enumerate(steps, 1):
            if step.idle(view, self._lab.files):
                continue
            if is_fixed_plan and not has_started and step.blocked(view) is not None:
                return None
            has_started = True
            if not (is_fixed_plan and any(step.undo(view) in later.commands(view) for later in steps[number:])):
                return step
        return None

    def _read_end_state(self, history: History | None) -> EndState:
        view = self._lab.view()
        deleted = [name for name in self._departing if view.node(name) is None]
        removed = {*_addresses(view, self._departing), *_addresses(self.before, deleted), *self.context.taken_out}
        # If a recovery is rerun while a node is powered off, it drops that node, so do not expect it as a member.
        if self._request.verb == PlanVerb.RECOVER:
            powered_off = {
                name for _, fault, _ in self._lab.fired() if fault.kind is FaultKind.NODE_DOWN for name in fault.nodes
            }
            removed |= {*_addresses(view, [*powered_off])} - {*view.node_ips}
        expected = (self._members | {*_addresses(view, self._joining)}) - removed
        end = end_state(self._lab, history, frozenset(expected), self._departing, self.before)
        end = replace(end, defers_ovs_restart=self._request.defer_ovs_restart)
        rows = {key: rows for key, rows in end.rows.items() if key[1] not in self.unhealed_nodes}
        return replace(end, view=partial_heal.without_broken_nodes(end.view, self.unhealed_nodes), rows=rows)


def _addresses(view: ClusterView, names: Sequence[str]) -> list[str]:
    return [node.address for name in names if (node := view.node(name)) is not None]


def departing_and_joining_nodes(request: PlanRequest) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the names of the departing nodes and of the joining nodes."""
    match request.verb:
        case PlanVerb.REMOVE:
            return (request.node,), ()
        case PlanVerb.ADD | PlanVerb.READDRESS:
            return (), (request.node,)
        case PlanVerb.RECOVER:
            return request.gone, ()
        case PlanVerb.LOOK | PlanVerb.REPAIR:
            return (), ()
    return (request.node,), (request.spare,)
