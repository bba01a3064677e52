"""Serialization for ``-o json``. Keys are stable, and ``apiVersion`` and ``kind`` come first."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Any

from harness.cluster import ClusterView, DatabaseCopy
from harness.procedures.plan import API_VERSION, Plan, StepForecast
from harness.report.plan_commands import typed_lines, undone
from harness.report.status import DatabaseRow, NodeRow, StatusReport
from harness.report.wording import safe_points, typed_on


def dump(data: Mapping[str, Any]) -> str:
    """Serialize ``data`` as indented JSON with a trailing newline."""
    return json.dumps(data, indent=2, ensure_ascii=False) + "\n"


def status(found: StatusReport, source: str, assumptions: Sequence[str]) -> dict[str, Any]:
    """Serialize the result of ``ovnswap status``. A negative ``tolerates`` means that quorum is lost."""
    return {
        "apiVersion": API_VERSION,
        "kind": "Status",
        "source": source,
        "inOrder": found.in_order,
        "change": found.change and asdict(found.change),
        "databases": [_camel(row) for row in found.databases],
        "nodes": [_camel(row) for row in found.nodes],
        "copies": [{**_camel(copy), "database": copy.database.value} for copy in found.copies],
        "findings": [check.as_dict() for check in found.findings],
        "assumptions": list(assumptions),
    }


def _camel(row: DatabaseRow | NodeRow | DatabaseCopy) -> dict[str, Any]:
    """Return the fields of ``row`` with camelCase keys. Empty strings become None, which means unknown."""
    named = ((re.sub("_(.)", lambda found: found[1].upper(), name), value) for name, value in asdict(row).items())
    return {name: None if value == "" else value for name, value in named}


def plan(
    one: Plan, rows: tuple[StepForecast, ...], view: ClusterView, source: str, assumptions: Sequence[str]
) -> dict[str, Any]:
    """Serialize a plan in the format that :func:`harness.procedures.plan.load` reads, plus an informational
    ``forecast``.

    The ``define`` key is for a shell function that the commands require. It is always None, because they require none.
    """
    safe, typed, undo = safe_points(one.steps), typed_lines(one.steps, view), undone(one.steps, view)
    forecast = [
        {
            "number": number,
            "title": row.step.title,
            "commands": list(typed[number - 1]),
            "typedOn": typed_on(row.step, next(iter(typed[number - 1]), "")) or None,
            "doneWhen": row.step.done_when(view),
            "deadlineSeconds": row.step.deadline,
            "undo": undo[number - 1],
            "safePoint": safe[number - 1],
            "toleratesDuring": dict(row.during),
            "toleratesAfter": dict(row.after),
        }
        for number, row in enumerate(rows, start=1)
    ]
    told = {"source": source, "assumptions": list(assumptions), "define": None, "forecast": forecast}
    return {**one.as_dict(), **told}
