"""Preflight checks for the plans of Python procedures.

The reference plan is the plan of ovnswap's own (guarded) procedure for the same request. Its checks of the cluster's
state also apply to the user's plan. The checks that depend on the order of the steps are run again on the user's
steps.
"""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.preflight import OK, REFUSED, Check
from harness.errors import BadInput, OvnswapError, PlanStale
from harness.procedures.diagnosis import plan_checks
from harness.procedures.membership import PlanOptions
from harness.procedures.plan import Plan
from harness.procedures.planning.validation import check_quorum_forecast, check_reserved_label
from harness.procedures.python_procedure import ProcedureError, PythonProcedure
from harness.procedures.steps import AwaitInOrder, Kick, Remove, SetEnv

DECLINED_CHECK_ID = "PROCEDURE"
"""The ID of the check that blocks a plan because the procedure itself declined the request."""


def generate_plan(
    procedure: PythonProcedure, reference: Plan, view: ClusterView, nodes: tuple[str, ...], options: PlanOptions
) -> Plan:
    """Return the plan of ``procedure`` with all preflight checks. Raise :class:`ProcedureError` if it is broken."""
    empty = replace(reference, procedure=str(procedure), steps=(), order="", notes=())
    try:
        plan = procedure.call(reference.verb, view, nodes, options)
    except ProcedureError:
        if not reference.refusals:
            raise
        return empty  # A procedure does not have to handle a cluster that the preflight checks reject.
    except OvnswapError as error:
        declined = Check(
            DECLINED_CHECK_ID, REFUSED, f"{procedure}: {error.seen}", error.why, error.todo or "fix the procedure"
        )
        return replace(empty, checks=(*reference.checks, declined))
    with procedure.report_validation_errors():
        if (plan.verb, plan.old, plan.new) != (reference.verb, reference.old, reference.new):
            raise BadInput(f"it describes {_describe_plan(plan)}, but the request is {_describe_plan(reference)}")
        if not options.accept_stall and any(getattr(step, "accept_stall", False) for step in plan.steps):
            raise BadInput("a step sets accept_stall, but --accept-stall was not given")
        checked = add_preflight_checks(plan, reference, view)
        if not checked.steps and not checked.refusals:
            raise BadInput("it has no steps")
        return checked


def add_preflight_checks(plan: Plan, reference: Plan, view: ClusterView) -> Plan:
    """Return ``plan`` with its existing checks, checks of its steps, and the cluster checks of ``reference``.

    ``reference`` is the plan of ovnswap's own procedure for the same request.
    """
    updates = _find_node_ips_updates(plan)
    kicks = [index for index, step in enumerate(plan.steps) if isinstance(step, Kick | Remove)]
    kicks_first = bool(kicks) and (not updates or kicks[0] < min(updates))
    step_checks = [*check_reserved_label(view, plan)]
    for addresses in updates.values():
        step_checks += plan_checks.check_first_address(view, addresses) if addresses != view.node_ips else []
    step_checks += plan_checks.check_version(view, kicks_first)
    if not reference.refusals:
        step_checks += check_quorum_forecast(plan.forecast(view))
    checks: dict[tuple[str, str, str], Check] = {}
    for check in (*reference.checks, *(check for check in step_checks if check.verdict != OK), *plan.checks):
        checks.setdefault((check.id, check.verdict, check.seen), check)
    blocking = {check.id for check in checks.values() if check.verdict == REFUSED}
    return replace(
        plan, checks=tuple(check for check in checks.values() if check.verdict != OK or check.id not in blocking)
    )


def recheck_stored_plan(plan: Plan, reference: Plan, view: ClusterView) -> Plan:
    """Return a stored plan with up-to-date preflight checks, without calling its procedure.

    A plan that was blocked when it was saved stays blocked, because the procedure's own checks cannot be repeated.
    """
    return add_preflight_checks(replace(plan, checks=plan.refusals), reference, view)


def check_not_stale(plan: Plan, reference: Plan, view: ClusterView) -> None:
    """Raise :class:`PlanStale` if a stored plan assumes other members than the cluster has now."""
    if plan.refusals or reference.refusals:
        return  # The refusal is the more useful error.
    todo = f"generate the plan again with {plan.procedure}"
    planned, expected = _find_final_node_ips(plan, view), _find_final_node_ips(reference, view)
    if planned != expected:
        seen = f"the plan leaves NODE_IPS as {','.join(planned)}, but this cluster needs {','.join(expected)}"
        raise PlanStale(seen, why="the members changed after the plan was saved, or the plan is wrong", todo=todo)
    for step in plan.steps[:1]:
        if isinstance(step, AwaitInOrder) and (problem := step.pending(view)):
            raise PlanStale(problem, why="the plan was saved while the cluster was in another state", todo=todo)


def _find_node_ips_updates(plan: Plan) -> dict[int, tuple[str, ...]]:
    """Return each value that the plan assigns to NODE_IPS, by step index."""
    return {
        index: step.addresses
        for index, step in enumerate(plan.steps)
        if isinstance(step, SetEnv) and (step.workload, step.variable) == (CENTRAL, "NODE_IPS")
    }


def _find_final_node_ips(plan: Plan, view: ClusterView) -> list[str]:
    return sorted([view.node_ips, *_find_node_ips_updates(plan).values()][-1])


def _describe_plan(plan: Plan) -> str:
    nodes = (f"{target.node} ({target.address})" for target in (plan.old, plan.new) if target is not None)
    return f"{plan.verb} {' with '.join(nodes)}"
