"""Export a plan as JSON, with the commands, the rollback and the forecast of each step."""

from collections.abc import Sequence
from typing import Any

from harness.cluster import ClusterView
from harness.export.commands import build_step_commands, find_step_location
from harness.export.rollback import find_rollbacks, format_standalone
from harness.procedures.plan import Plan, StepForecast
from harness.procedures.steps import Step
from harness.procedures.switch_forecast import forecast_switch_restarts
from harness.rehearsal.rollback import NOT_REHEARSED, RollbackRehearsal
from harness.report.switch_text import serialize_restarts


def plan_data(
    plan: Plan,
    rows: tuple[StepForecast, ...],
    view: ClusterView,
    source: str,
    assumptions: Sequence[str],
    *,
    rehearsal: RollbackRehearsal = NOT_REHEARSED,
) -> dict[str, Any]:
    """Serialize a plan for :func:`harness.procedures.plan.load`, with an informational ``forecast`` of each step."""
    commands, undo = (
        build_step_commands(plan.steps, view),
        [format_standalone(plan, rollback) or Step.undone for rollback in find_rollbacks(plan, view, rehearsal)],
    )
    forecast = [
        {
            "number": number,
            "title": row.step.title,
            "commands": [str(command) for command in commands[number - 1]],
            "typedOn": find_step_location(row.step, commands[number - 1]) or None,
            "manual": row.step.manual.describe() if row.step.manual else None,
            "doneWhen": row.step.done_when(view),
            "deadlineSeconds": row.step.deadline,
            "undo": undo[number - 1],
            "safePoint": row.is_safe_point,
            "toleratesDuring": dict(row.during),
            "toleratesAfter": dict(row.after),
        }
        for number, row in enumerate(rows, start=1)
    ]
    extra_fields = {"source": source, "assumptions": list(assumptions), "forecast": forecast}
    restarts = forecast_switch_restarts(plan.steps, view).restarts
    return {**plan.as_dict(), **extra_fields, "switchRestarts": serialize_restarts(restarts)}
