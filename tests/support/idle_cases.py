"""Cases that inject a fault while no procedure runs, and the runs that they exempt."""

from dataclasses import replace

from harness.invariants.base import RunNote
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.procedures.steps import ListPods
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.verdict import Verdict

READ_ONLY_PLAN = Plan("control", "look", None, None, (ListPods(),), order="nothing is changed")


def idle_cluster_case(spec, fault_name, node, *, seed=None, move_leader=False):
    """Return a case that injects the fault ``fault_name`` on ``node`` while the operator only lists pods."""
    faults = (PlannedFault(1, Position.BEFORE, fault_name, node),)
    return Case(PlanRequest("control", "look", "", given=READ_ONLY_PLAN), spec, faults, seed=seed, moved=move_leader)


def exempt(run):
    return replace(run, verdict=Verdict.LAID, problems=(RunNote("caused by the fault"), *run.problems))
