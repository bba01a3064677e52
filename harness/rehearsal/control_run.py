"""Decide whether the damage in a run is the fault's, a risk that the change adds, or the procedure's failure.

The control run injects the same faults on the same nodes of the cluster as it stands, while no procedure runs.

* A run that violates a rule for the procedure's own actions always fails.
* A failed run is exempt if the control run has the same damage or worse.
* Worse damage is added risk, and the run passes. It fails instead if the fault ends by itself, because every procedure
  must survive that, or if the guarded procedure avoids the damage (:mod:`harness.rehearsal.guarded_reference`).
"""

from collections.abc import Callable
from dataclasses import replace

from harness.cluster.faults import FAULT_PROPERTIES, FaultKind
from harness.cluster.problems import AVOIDABLE_DAMAGE
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.rejected_files import rejects_zero_tail
from harness.invariants.base import Reason, RunNote, ViolationKind, find_violation
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.procedures.steps import Sleep
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.damage import ControlResult, DamageLevel
from harness.rehearsal.faults import catalogue
from harness.rehearsal.guarded_reference import GuardedReference, is_built_in_guarded
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import violated_invariants
from harness.rehearsal.verdict import Verdict

_WAITING_PLAN = Plan("control", PlanVerb.LOOK, None, None, (Sleep(10.0), Sleep(180.0)), order="nothing is changed")
"""The client first writes rows that the fault can destroy. A lost node can then keep ovn-northd's lock for 120 s."""

_RULES_FOR_ACTIONS = ("P1", "P2", "P3", "P4", "P5", "P11", "P15", "S11")
"""The properties whose own checks decide that the procedure, and not a fault, is responsible for a violation."""


class Controls:
    """The checker of a procedure's runs. It makes the control runs on demand, in the simulator in this process.

    ``run`` runs one control case. Tests can replace it.
    """

    def __init__(
        self, run: Callable[[Case], RunSummary] = single_run.run, reference: GuardedReference | None = None
    ) -> None:
        self._run = run
        self._reference = reference or GuardedReference()
        self._results: dict[Case, ControlResult] = {}

    def judge(self, run: RunSummary) -> RunSummary:
        """Return ``run`` with its final verdict. If that differs, the first reason explains why."""
        if not needs_control(run):
            return run
        run = replace(run, control=(control := self._run_control(create_control_case(run))))
        if not (run.has_failed or run.damage.is_lasting):
            return run
        faults = " + ".join(fault.fault_name for fault in run.case.planned_faults)
        if self._is_explained_by(control, run):
            note = RunNote(f"{faults} does as much damage without the change")
            return replace(run, verdict=Verdict.LAID, problems=(note, *run.problems)) if run.has_failed else run
        damage = f"{faults} causes {run.damage.description if run.damage.is_lasting else 'an unhealthy cluster'}"
        if not self._is_procedure_at_fault(run):
            note = RunNote(f"{damage} during the change, and {control.damage.description} without it")
            return replace(run, verdict=Verdict.RISK, problems=(note, *run.problems))
        if run.has_failed:
            return run
        note = RunNote(f"{damage}, which the guarded procedure avoids", AVOIDABLE_DAMAGE)
        verdict = Verdict.STUCK if run.damage is DamageLevel.LASTING_STALL else Verdict.UNSAFE
        return replace(run, verdict=verdict, problems=(note, *run.problems))

    def _run_control(self, case: Case) -> ControlResult:
        if case not in self._results:
            summary = self._run(case)
            self._results[case] = ControlResult(
                summary.damage, max(summary.stalls), _list_violated(summary), summary.new_pod_wait
            )
        return self._results[case]

    def _is_explained_by(self, control: ControlResult, run: RunSummary) -> bool:
        if not run.damage.is_lasting:
            return _needs_cleanup(run.case) and _list_violated(run) <= control.violated
        if control.damage < run.damage:
            return False
        if not run.has_failed or _is_permanent(run.case):
            return True
        # A recovery starts without quorum. That must not exempt one that fails after a temporary fault.
        return control.damage > self._run_control(replace(create_control_case(run), planned_faults=())).damage

    def _is_procedure_at_fault(self, run: RunSummary) -> bool:
        """Return whether a run that is worse than its control run counts against the procedure."""
        case = run.case
        if run.has_failed and not _is_permanent(case):
            return True
        if not run.damage.is_lasting:
            if run.verdict is Verdict.STUCK and run.ends[-1:] == ("stopped",):
                return False  # The run has reported a problem that only an operator can fix.
            if not _needs_cleanup(case):
                return True
        if is_built_in_guarded(case):
            return False
        if len(case.planned_faults) > 1 or not self._reference.is_available(case):
            return run.has_failed
        return self._does_guarded_avoid(run)

    def _does_guarded_avoid(self, run: RunSummary) -> bool:
        unmatched = _list_violated(run)
        for guarded in self._reference.run_same_fault(run.case):
            unmatched -= _list_violated(guarded)
            is_as_bad = guarded.damage >= run.damage if run.damage.is_lasting else not unmatched
            if is_as_bad:
                return False
        return True


def needs_control(run: RunSummary) -> bool:
    """Return whether a fault may be responsible for a failure or for damage in ``run``."""
    if not run.case.planned_faults or run.verdict is Verdict.VOID:
        return False
    if run.has_failed:
        return not any(map(_is_violation_by_procedure, run.problems))
    return run.damage is not DamageLevel.NONE


def create_control_case(run: RunSummary) -> Case:
    """Return the case that injects the faults of ``run`` into its cluster, while no procedure runs."""
    case, faults = run.case, []
    # A script's run does not record where its faults hit, but their targets are node names.
    targets = [context.node for context in run.moments] or [planned.node for planned in case.planned_faults]
    for planned, node in zip(case.planned_faults, targets, strict=False):
        fault = catalogue.get_fault(planned.fault_name)
        if fault.operator_fault is catalogue.OperatorFault.NODE_DELETED:
            faults.append(PlannedFault(2, Position.BEFORE, "node-loss", case.old_node))
        elif node or fault.interference.is_independent:  # The other faults affect only a running procedure.
            faults.append(PlannedFault(2, Position.BEFORE, fault.name, node))
    request = PlanRequest(_WAITING_PLAN.procedure, _WAITING_PLAN.verb, "", given=_WAITING_PLAN)
    return Case(request, case.spec, tuple(faults), moved=case.moved, core=case.core)


def _list_violated(run: RunSummary) -> frozenset[str]:
    return frozenset(violated_invariants(run) if run.has_failed else ())


def _is_violation_by_procedure(problem: Reason) -> bool:
    violation = find_violation(problem)
    if violation is None or violation.kind is ViolationKind.KICK_BY_AUTOMATION:
        return False
    is_rule_broken = violation.invariant in _RULES_FOR_ACTIONS and violation.at is not None
    return is_rule_broken or violation.kind is ViolationKind.LAST_COPY_DESTROYED


def _needs_cleanup(case: Case) -> bool:
    """Return whether a fault of ``case`` destroys files or changes the configuration, which does not undo itself."""
    faults = [catalogue.get_fault(planned.fault_name) for planned in case.planned_faults]
    kinds = frozenset[FaultKind]().union(*(fault.kinds for fault in faults))
    if FaultKind.ZERO_TAIL in kinds and rejects_zero_tail(case.spec.versions.kube_ovn):
        return True
    loses_data = any(FAULT_PROPERTIES[kind].loses_acknowledged_data for kind in kinds)
    return loses_data or any(fault.interference.is_independent for fault in faults)


def _is_permanent(case: Case) -> bool:
    return _needs_cleanup(case) or any(map(single_run.is_permanent, case.planned_faults))
