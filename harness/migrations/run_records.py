"""Upgrade the run records in a Lease, and the events of a journal."""

# dialect: skip-file

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping, Sequence
from typing import Any

_REWORDED_TITLES = {
    r"await (\S+) on live nodes": r"wait for the \1 pods",
    r"await NotReady on ([^\s:]+)": r"wait for the pod on \1 to be NotReady",
    r"await a pod on ([^\s:]+)": r"wait for a pod on \1",
    r"see whether (\S+) comes back by itself": r"wait for \1 to recover by itself",
    r"await (\S+)'s vote in nb and sb": r"wait for \1 to become a voter",
    r"compare the backup with (nb|sb) as it is": r"compare the backup with the running \1",
    r"await rollout of ([^\s:]+)": r"wait for the rollout of \1",
    r"replace (nb|sb)'s rows by the backup": r"restore \1 from the backup",
}
"""The step titles of 0.1.0 that decide how a run resumes, as regular expressions, each with today's title.

A record identifies the wait that timed out, and the progress of a restore, only by a title. Add an entry when you
reword the title of such a step.
"""


def upgrade_run_record(record: Mapping[str, Any]) -> dict[str, Any]:
    """Return a run record in the current format."""
    upgraded = dict(record)
    for key in ("step", "said"):
        if isinstance(record.get(key), str):
            upgraded[key] = _reword_titles(record[key])
    # A member whose Node was deleted is named by its address, which older records have only as the node's name.
    if not record.get("node_address") and _is_address(record.get("node")):
        upgraded["node_address"] = record["node"]
    # Up to 0.9.0, every guarded change used the order with the fewest restarts.
    if record.get("verb") in ("add", "remove", "replace") and record.get("procedure") != "documented":
        upgraded.setdefault("fewest_restarts", True)
    return upgraded


def _reword_titles(text: str) -> str:
    for old, current in _REWORDED_TITLES.items():
        text = re.sub(old, current, text)
    return text


def _is_address(name: object) -> bool:
    try:
        ipaddress.ip_address(str(name))
    except ValueError:
        return False
    return True


def upgrade_journal(events: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the events of a journal in the current format. In 0.1.0, a ``run`` event did not name its operation."""
    upgraded = [dict(event) for event in events]
    starts = [index for index, event in enumerate(events) if event["event"] == "run"]
    for start, end in zip(starts, [*starts[1:], len(events)], strict=False):
        if "verb" not in events[start]:
            upgraded[start] |= _infer_operation(events[start:end])
    return upgraded


def _infer_operation(events: Sequence[Mapping[str, Any]]) -> dict[str, str]:
    """Infer the operation and its nodes from the steps that change labels."""
    steps = [event["step"] for event in events if event["event"] == "step" and isinstance(event.get("step"), dict)]
    old = next((str(step.get("node", "")) for step in steps if step.get("step") == "Unlabel"), "")
    new = next((str(step.get("node", "")) for step in steps if step.get("step") == "Label"), "")
    if old and new:
        return {"verb": "replace", "node": old, "spare": new}
    if old or new:
        return {"verb": "remove" if old else "add", "node": old or new}
    return {}
