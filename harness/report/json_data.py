"""Serialization for ``-o json``. Keys are stable, and ``apiVersion`` and ``kind`` come first."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Any

from harness.cluster import ClusterView, DatabaseCopy
from harness.procedures.plan import API_VERSION, Plan, StepForecast
from harness.procedures.steps import Step
from harness.procedures.switch_forecast import forecast_switch_restarts
from harness.report.exports.rollback import find_rollbacks, format_standalone
from harness.report.plan_commands import find_step_location, step_command_lines
from harness.report.status import DatabaseRow, NodeStatusRow, StatusReport
from harness.report.switch_text import serialize_restarts
from harness.report.wording import compute_safe_points


def dump(data: Mapping[str, Any]) -> str:
    """Serialize ``data`` as indented JSON with a trailing newline."""
    return json.dumps(data, indent=2, ensure_ascii=False) + "\n"


def status_data(report: StatusReport, source: str, assumptions: Sequence[str]) -> dict[str, Any]:
    """Serialize the result of ``ovnswap status``. A negative ``tolerates`` means that quorum is lost."""
    return {
        "apiVersion": API_VERSION,
        "kind": "Status",
        "source": source,
        "inOrder": report.is_safe_to_change,
        "change": report.change and asdict(report.change),
        "databases": [_to_camel_case(row) for row in report.databases],
        "nodes": [_to_camel_case(row) for row in report.nodes],
        "copies": [{**_to_camel_case(copy), "database": copy.database.value} for copy in report.copies],
        "findings": [check.as_dict() for check in report.findings],
        "deferredDaemonSets": list(report.deferred),
        "assumptions": list(assumptions),
    }


def _to_camel_case(row: DatabaseRow | NodeStatusRow | DatabaseCopy) -> dict[str, Any]:
    """Return the fields of ``row`` with camelCase keys. Empty strings become None, which means unknown."""
    renamed = ((re.sub("_(.)", lambda match: match[1].upper(), name), value) for name, value in asdict(row).items())
    return {name: None if value == "" else value for name, value in renamed}


def plan_data(
    plan: Plan, rows: tuple[StepForecast, ...], view: ClusterView, source: str, assumptions: Sequence[str]
) -> dict[str, Any]:
    """Serialize a plan for :func:`harness.procedures.plan.load`, with an informational ``forecast`` of each step.

    The ``define`` key is always None, and is kept only because JSON keys are stable.
    """
    safe, commands, undo = (
        compute_safe_points(plan.steps),
        step_command_lines(plan.steps, view),
        [format_standalone(plan, rollback) or Step.undone for rollback in find_rollbacks(plan, view)],
    )
    forecast = [
        {
            "number": number,
            "title": row.step.title,
            "commands": list(commands[number - 1]),
            "typedOn": find_step_location(row.step, commands[number - 1]) or None,
            "doneWhen": row.step.done_when(view),
            "deadlineSeconds": row.step.deadline,
            "undo": undo[number - 1],
            "safePoint": safe[number - 1],
            "toleratesDuring": dict(row.during),
            "toleratesAfter": dict(row.after),
        }
        for number, row in enumerate(rows, start=1)
    ]
    extra_fields = {"source": source, "assumptions": list(assumptions), "define": None, "forecast": forecast}
    restarts = forecast_switch_restarts(plan.steps, view).restarts
    return {**plan.as_dict(), **extra_fields, "switchRestarts": serialize_restarts(restarts)}
