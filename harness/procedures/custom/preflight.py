"""Preflight checks for the plans of Python procedures.

The reference plan is the plan of ovnswap's own (guarded) procedure for the same request. Its checks of the cluster's
state also apply to the user's plan. The checks that depend on the order of the steps are run again on the user's
steps. Before a plan starts, :mod:`harness.operations` also forecasts its rollouts and simulates it.
"""

from collections.abc import Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.forecast import Forecast
from harness.cluster.preflight import OK, REFUSED, WARN, Advice, Check
from harness.errors import BadInput, OvnswapError, PlanStale
from harness.procedures.custom.command_effects import check_commands
from harness.procedures.custom.python_procedure import ProcedureError, PythonProcedure
from harness.procedures.diagnosis import plan_checks
from harness.procedures.diagnosis.conditions.non_members import is_possible_second_cluster
from harness.procedures.membership import PlanOptions
from harness.procedures.plan import Plan, forecast_steps
from harness.procedures.planning.change import find_joined_addresses
from harness.procedures.planning.validation import (
    FILES_KEPT,
    applies_to_other_steps,
    check_quorum_forecast,
    check_reserved_label,
    find_permanent_refusals,
)
from harness.procedures.steps import (
    AwaitInOrder,
    CheckDirectory,
    ClearFiles,
    Kick,
    Remove,
    RemoveDirectory,
    RemoveFile,
    RunCommand,
    SetEnv,
)

DECLINED_CHECK_ID = "PROCEDURE"
"""The ID of the check that blocks a plan because the procedure itself declined the request."""


def generate_plan(
    procedure: PythonProcedure, reference: Plan, view: ClusterView, nodes: tuple[str, ...], options: PlanOptions
) -> Plan:
    """Return the plan of ``procedure`` with all preflight checks. Raise :class:`ProcedureError` if it is broken."""
    cluster_checks = tuple(filter(applies_to_other_steps, reference.checks))
    empty = replace(reference, procedure=str(procedure), steps=(), order="", notes=(), tasks=(), checks=cluster_checks)
    try:
        plan = procedure.call(reference.verb, view, nodes, options)
    except ProcedureError:
        if not reference.refusals:
            raise
        return empty  # A procedure does not have to handle a cluster that the preflight checks reject.
    except OvnswapError as error:
        declined = Check(DECLINED_CHECK_ID, REFUSED, f"{procedure}: {error.seen}", error.why, error.todo)
        return replace(empty, checks=(*cluster_checks, _keep_authors_fix(declined, reference)))
    with procedure.report_validation_errors():
        if (plan.verb, plan.old, plan.new) != (reference.verb, reference.old, reference.new):
            raise BadInput(f"it describes {_describe_plan(plan)}, but the request is {_describe_plan(reference)}")
        if not options.accept_stall and any(getattr(step, "accept_stall", False) for step in plan.steps):
            raise BadInput("a step sets accept_stall, but --accept-stall was not given")
        # The procedure may have planned from the view alone. The reference plan has repeated this check with the files.
        own_checks = tuple(check for check in plan.checks if not is_possible_second_cluster(check))
        checked = add_preflight_checks(replace(plan, checks=own_checks), reference, view)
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
    step_checks = [*check_reserved_label(view, plan), *check_commands(plan, view)]
    for index, addresses in updates.items():
        joined = find_joined_addresses(plan.steps[:index])
        if addresses != view.node_ips and joined.isdisjoint(addresses[:1]):
            step_checks += plan_checks.check_first_address(view, addresses)
    step_checks += plan_checks.check_version(view, kicks_first)
    if not reference.refusals:
        # Refuse only a step that ends without quorum by itself. A rehearsal must be able to run the plan and show the
        # effect of its restarts, so those are checked before a real run instead.
        membership = replace(Forecast.from_view(view), rollout=None)
        step_checks += check_quorum_forecast(forecast_steps(plan.steps, membership), accept_stall=True)
    checks: dict[tuple[str, str, str], Check] = {}
    own_checks = [_keep_authors_fix(check, reference) for check in _inherit_checks(plan, plan)]
    for check in (*_inherit_checks(reference, plan), *step_checks, *own_checks):
        checks.setdefault((check.id, check.verdict, check.seen), check)
    blocking = {check.id for check in checks.values() if check.verdict == REFUSED}
    return replace(
        plan, checks=tuple(check for check in checks.values() if check.verdict != OK or check.id not in blocking)
    )


def _keep_authors_fix(check: Check, reference: Plan) -> Check:
    """Keep the search for remedies from adding a fix to a refusal that the procedure's author wrote without one.

    That search knows only ovnswap's own checks, which a procedure can also have copied from a guarded plan.
    """
    is_built_in = any(other.id == check.id for other in reference.checks)
    if check.verdict != REFUSED or check.todo or is_built_in:
        return check
    return check.with_todo("", Advice.NONE)


def _inherit_checks(source: Plan, plan: Plan) -> Iterator[Check]:
    """Yield the checks of ``source`` that are valid for the steps of ``plan``.

    This also filters the checks that a procedure returns, because it has usually copied them from a guarded plan.
    """
    for check in filter(applies_to_other_steps, source.checks):
        if (check.id, check.verdict) == ("FILES", WARN) and plan.new and not _clears_files(plan, plan.new.node):
            seen = f"{plan.new.node} has old database files, and no step removes them"
            yield Check(FILES_KEPT, WARN, seen, check.why, "add a ClearFiles step before the node is labeled")
        else:
            yield check


def _clears_files(plan: Plan, node: str) -> bool:
    clearing_steps = (ClearFiles, CheckDirectory, RemoveDirectory, RemoveFile)
    return any(isinstance(step, clearing_steps) and step.node == node for step in plan.steps)


def recheck_stored_plan(plan: Plan, reference: Plan, view: ClusterView) -> Plan:
    """Return a stored plan with up-to-date preflight checks, without calling its procedure.

    A plan that was blocked when it was saved stays blocked, because the procedure's own checks cannot be repeated.
    The forecast and the simulation are exceptions, because they need only the steps.
    """
    return add_preflight_checks(replace(plan, checks=find_permanent_refusals(plan)), reference, view)


def check_not_stale(plan: Plan, reference: Plan, view: ClusterView) -> None:
    """Raise :class:`PlanStale` if a stored plan assumes other members than the cluster has now."""
    if find_permanent_refusals(plan) or reference.refusals:
        return  # The refusal is the more useful error.
    todo = f"generate the plan again with {plan.author}"
    planned, expected = _find_final_node_ips(plan, view), _find_final_node_ips(reference, view)
    if planned != expected:
        seen = f"the plan leaves NODE_IPS as {','.join(planned)}, but this cluster needs {','.join(expected)}"
        raise PlanStale(seen, why="the members changed after the plan was saved, or the plan is wrong", todo=todo)
    for step in [step for step in plan.steps if not isinstance(step, RunCommand)][:1]:
        if isinstance(step, AwaitInOrder) and (problem := step.pending(view)):
            raise PlanStale(str(problem), why="the plan was saved while the cluster was in another state", todo=todo)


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
