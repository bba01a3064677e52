"""Measure the write stall that a fault causes while no procedure runs, to show how much a change adds to it."""

from collections.abc import Callable
from dataclasses import replace

from harness.cluster.procedure_names import PlanVerb
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.control_run import READ_ONLY_PLAN, idle_cluster_case
from harness.rehearsal.faults import catalogue
from harness.rehearsal.statistics import Stall
from harness.rehearsal.verdict import Verdict

PERMANENT_FAULT_SECONDS = 180.0
"""The simulated seconds for which an idle cluster keeps a fault that does not end by itself.

A lost node can keep ovn-northd's lock for 120 s, and the cluster must have time to recover from that.
"""


def measure_idle_stall(case: Case, is_stopped: Callable[[], bool] = lambda: False) -> Stall | None:
    """Simulate the fault of ``case`` on each member of the cluster before the change, and return the worst stall.

    Return None if no comparison is possible, or if ``is_stopped`` returns true before all members were tried.
    """
    # A recovery starts without quorum, so its idle cluster accepts no writes even without the fault.
    if len(case.planned_faults) != 1 or case.request.verb == PlanVerb.RECOVER:
        return None
    fault = catalogue.get_fault(case.planned_faults[0].fault_name)
    if not fault.faults or fault in catalogue.MISCONFIGURATIONS:
        return Stall(0.0, case)  # An idle cluster has neither a run nor a new node that this fault could affect.
    if fault.operator_fault is catalogue.OperatorFault.NODE_DELETED:
        fault = catalogue.get_fault("node-loss")  # An idle cluster has no old node, so any member can be the lost one.
    # The lab ends all faults after the last step, so it would restore a lost node immediately. A pause between two
    # read-only steps keeps the node down.
    plan = replace(READ_ONLY_PLAN, steps=READ_ONLY_PLAN.steps * 2)
    pause = 0.0 if fault.duration else PERMANENT_FAULT_SECONDS
    stalls = []
    for node in case.spec.node_names()[: case.spec.members]:
        if is_stopped():
            return None
        idle = idle_cluster_case(case.spec, fault.name, node, seed=case.seed, move_leader=case.moved)
        idle = replace(idle, request=replace(idle.request, given=plan), pace=pause, core=case.core)
        summary = single_run.run(idle)
        if summary.verdict is not Verdict.VOID:
            stalls.append(Stall.from_summary(summary))
    return max(stalls, key=lambda stall: stall.rank, default=Stall(0.0, case))
