"""Decide for each failed run of a plan whether it is exempt from failing the gate.

A control run injects the same faults into an idle cluster. A run that ends without quorum is never exempt unless its
control run does too.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import cache

from harness.cluster.procedure_names import PlanVerb
from harness.invariants.base import (
    ViolationKind,
    find_violation_kind,
)
from harness.procedures.request import PlanRequest
from harness.procedures.steps import Sleep
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.control_run import READ_ONLY_PLAN, Controls, comparable_size
from harness.rehearsal.faults import catalogue
from harness.rehearsal.faults.catalogue import OUT, OperatorFault
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict

type ExemptionCheck = Callable[[str, RunSummary], str]
"""A function that takes a stage name and a failed run. It returns why the run is exempt, or "" if it is not."""

PAIR_NEEDS_REPAIR = "a run with two faults is allowed to need manual repair"
PAIR_LOSES_QUORUM = "the same two faults also leave an idle cluster without quorum"
CANNOT_RESUME = "the script stopped with quorum and all rows after a member failed, but it cannot resume"
_WAITING_PLAN = replace(READ_ONLY_PLAN, steps=(*READ_ONLY_PLAN.steps, Sleep(single_run.RETRY_DELAY)))
"""The plan of a control run with two faults. It waits, so that a crashed server is not mistaken for a lost one."""


def find_pair_exemption(run: RunSummary, controls: Iterable[RunSummary]) -> str:
    """Return why a run that two faults left stuck is exempt, or "". ``controls`` is read only if it has no quorum."""
    if not run.ends_without_quorum:
        return PAIR_NEEDS_REPAIR
    return PAIR_LOSES_QUORUM if any(control.ends_without_quorum for control in controls) else ""


def is_stuck_pair(stage: str, run: RunSummary) -> bool:
    return stage == "pairs" and run.verdict is Verdict.STUCK


class PlanExemptions:
    """The :data:`ExemptionCheck` for plans that perform the operation ``verb``. It caches its control runs."""

    def __init__(self, verb: str) -> None:
        self._verb = verb
        self._run_control = cache(single_run.run)
        self._controls = Controls()

    def __call__(self, stage: str, run: RunSummary) -> str:
        if is_stuck_pair(stage, run):
            return find_pair_exemption(run, map(self._run_control, _generate_pair_controls(run)))
        return find_single_fault_exemption(run, self._verb, self._controls)


def find_single_fault_exemption(run: RunSummary, verb: str, controls: Controls) -> str:
    """Return why the failed ``run`` is exempt, or "" if it is not. Only a run with exactly one fault can be exempt."""
    if len(run.case.planned_faults) != 1:
        return ""
    reason = _explain_stop(run, verb)
    if reason and not (run.ends_without_quorum and controls.has_unexplained_quorum_loss(run)):
        return reason
    return controls.attribution_reason(run)


def _explain_stop(run: RunSummary, verb: str) -> str:
    """Return why the procedure could not finish after the run's only fault, or "" if it should have finished."""
    if run.verdict is not Verdict.STUCK:
        return ""
    (fault,) = run.case.planned_faults
    is_lost, is_target = fault.fault_name == "node-loss", fault.node == run.case.request.node
    # A plan that was supplied as a fixed list of steps cannot adapt to the fault, so stopping can be correct.
    if run.case.request.given is not None and run.ends[-1:] == ("stopped",):
        if catalogue.get_fault(fault.fault_name).operator_fault is OperatorFault.KICKS:
            return (
                "the plan stops because other automation kicks a member, and an operator must stop that "
                "automation first"
            )
        if is_lost and not is_target:
            return "the plan stops because another node is permanently down, and that node must be replaced first"
    # A repair cannot replace the pod of a dead node. Kubernetes keeps that pod until its kubelet responds (Kubernetes
    # documentation, Pod Lifecycle).
    is_only_incomplete = all(find_violation_kind(problem) is ViolationKind.INCOMPLETE_RUN for problem in run.problems)
    if verb == PlanVerb.REPAIR and is_lost and is_target and is_only_incomplete:
        return "the repair cannot finish because its node is permanently down, and the run caused no other problem"
    return ""


def _generate_pair_controls(run: RunSummary) -> Iterator[Case]:
    """Yield the control runs for a run with two faults: one for each placement of the leader.

    Faults on different nodes are injected on different members of the idle cluster. A fault is left out if the run did
    not reach it, or if its node was neither a member nor joining.
    """
    case = run.case
    injected = list(zip(case.planned_faults, run.moments, strict=False))
    planned_faults = [fault for fault, context in injected if context.role != OUT or fault.node == case.new_node]
    if not planned_faults:
        return
    members = min(comparable_size(case, context) for _, context in injected)
    spec = replace(case.spec, members=members, spares=0, nodes=(), ids=(), down=(), files=(), begin=(), leaders=())
    targets = dict.fromkeys(fault.node for fault in planned_faults if fault.node)
    nodes = {target: spec.node_names()[index % members] for index, target in enumerate(targets)}
    faults = tuple(
        PlannedFault(1, Position.BEFORE, fault.fault_name, nodes.get(fault.node, "")) for fault in planned_faults
    )
    request = PlanRequest(_WAITING_PLAN.procedure, _WAITING_PLAN.verb, "", given=_WAITING_PLAN)
    for move_leader in (False, True)[:members]:
        yield Case(request, spec, faults, moved=move_leader)
