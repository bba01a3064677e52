"""Embeds a plan as data in an exported runbook or script, so that ovnswap can read the export back and detect edits."""

import hashlib
import json
import re
from collections.abc import Mapping, Sequence

from harness.procedures.plan import Plan
from harness.procedures.steps import Step

STEP_CALL = re.compile(r"step (?P<number>\d+) (?P<arguments>.*)")


def plan_marker(plan: Plan) -> str:
    """Return the hidden Markdown comment that describes the plan."""
    return (
        f"<!-- ovnswap plan {_to_json({**_identify_plan(plan), 'steps': [step.as_dict() for step in plan.steps]})} -->"
    )


def _identify_plan(plan: Plan) -> dict[str, object]:
    """Return the fields that identify the plan and its releases, without its steps."""
    data = plan.as_dict()
    return {key: data[key] for key in ("procedure", "verb", "old", "new", "order", "lab")}


def step_marker(step: Step, commands: tuple[str, ...]) -> str:
    """Return the hidden Markdown comment that stores ``step`` as JSON.

    Its ``seal`` key is a checksum of the step and ``commands``, which reveals later edits to the runbook.
    """
    data = step.as_dict()
    return f"<!-- ovnswap step {_to_json({**data, 'seal': compute_step_checksum(data, commands)})} -->"


def script_data(plan: Plan, commands: Sequence[str], text: str) -> list[str]:
    """Return the comment lines to append to the exported script ``text``, which store the plan as JSON.

    ``commands`` holds each step's shell command. To reveal later edits, each step has a checksum (``seal``) that covers
    its command. The ``rest`` key is a checksum of all other commands in the script.
    """
    steps = [step.as_dict() for step in plan.steps]
    sealed = [{**step, "seal": compute_step_checksum(step, [call])} for step, call in zip(steps, commands, strict=True)]
    data = json.dumps(
        {**_identify_plan(plan), "steps": sealed, "rest": hash_helpers(script_commands(text))}, separators=(",", ":")
    )
    data = data.replace(" ", "\\u0020")  # Editors strip trailing spaces, so escape all spaces.
    lines = [data[offset : offset + 76] for offset in range(0, len(data), 76)]
    return [
        "# Machine-readable plan for ovnswap lint, gate and rehearse. Do not edit.",
        *(f"#= {line}" for line in lines),
    ]


def script_commands(text: str) -> list[tuple[int, str]]:
    """Return the line number and text of each command. Join continuation lines and skip comments."""
    commands: list[tuple[int, str]] = []
    is_continuation = False
    for number, line in enumerate(text.splitlines(), 1):
        if not is_continuation and (not line.strip() or line.startswith("#")):
            continue
        piece = line.removesuffix("\\").strip()
        if is_continuation:
            commands[-1] = commands[-1][0], f"{commands[-1][1]} {piece}"
        else:
            commands.append((number, piece))
        is_continuation = line.endswith("\\")
    return commands


def hash_helpers(commands: Sequence[tuple[int, str]]) -> str:
    """Return a checksum of an exported script's commands other than its ``step`` calls, such as helper functions."""
    text = "\n".join(line for _, line in commands if STEP_CALL.fullmatch(line) is None)
    return hashlib.blake2b(text.encode(), digest_size=6).hexdigest()


def compute_step_checksum(step: Mapping[str, object], commands: Sequence[str]) -> str:
    """Return a checksum of a step and its commands, which detects an edit to either."""
    return hashlib.blake2b(_to_json([step, *commands]).encode(), digest_size=6).hexdigest()


def _to_json(data: object) -> str:
    return json.dumps(data, sort_keys=True, ensure_ascii=True).replace(">", "\\u003e")
