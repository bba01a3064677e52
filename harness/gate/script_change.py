"""Find the guarded procedure that makes the same change as a script. A script does not declare its change."""

from collections.abc import Callable
from dataclasses import replace
from functools import cache

from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case
from harness.rehearsal.control_run import Controls
from harness.rehearsal.guarded_reference import GuardedReference
from harness.runbooks.execution.result import ScriptRun


def create_script_controls(run_script: Callable[[Case], ScriptRun]) -> Controls:
    """Return the checker of a script's runs. ``run_script`` runs a case, and is called only without faults."""
    find_change = cache(lambda case: _infer_change(run_script(case)))
    return Controls(reference=GuardedReference(lambda case: find_change(replace(case, planned_faults=()))))


def _infer_change(fault_free: ScriptRun) -> PlanRequest | None:
    """Return the request for the change of NODE_IPS in ``fault_free``, or None unless it is one membership change."""
    if fault_free.leaderless_databases:
        return None
    before, after = set(fault_free.first.node_ips), set(fault_free.final_node_ips)
    old, new = ([*map(fault_free.first.name_at, addresses)] for addresses in (before - after, after - before))
    verb = {(1, 0): PlanVerb.REMOVE, (0, 1): PlanVerb.ADD, (1, 1): PlanVerb.REPLACE}.get((len(old), len(new)))
    if verb is None:
        return None
    node, *spare = *old, *new
    return PlanRequest(ProcedureName.GUARDED, verb, node, "".join(spare), accept_stall=True)
