"""Convert a rehearsal receipt of format 2, which ovnswap 0.1.0 to 0.9.0 wrote, to format 3.

In format 2, ``verdict`` was also ``passed`` after only some of the runs or fault types. It was ``nothing`` if no fault
had an effect, or if the user interrupted the first round. Early releases did not write ``defaultFaults``, ``outcome``
or ``tried``.
"""

from __future__ import annotations

from typing import Any

_FAULTS_OF_0_1 = (
    *("crash", "stop", "restart", "node-loss", "partition", "one-way", "nb-only", "sb-only", "bridge", "delay", "loss"),
    *("reorder", "pause", "slow-start", "says-ready", "says-unready", "wipe", "stale-disk", "lost-fsync", "disk-full"),
    *("slow-disk", "operator-dies", "operator-pauses", "lost-answer", "lost-exec", "stale-view", "second-operator"),
    *("other-operator", "auto-kick", "reset", "helm", "reinstall"),
)
_FAULTS_SINCE_0_2 = ("template", "foreign-pause", "foreign-resume", "lost-lock", "slow-answers", "clock")
"""The default faults of the releases whose receipts do not list them."""


def migrate_receipt(data: dict[str, Any]) -> dict[str, Any]:
    """Return the receipt ``data`` in format 3. Leave malformed fields unchanged, so that the reader reports them."""
    if data.get("format") != 2:
        return data
    data = {**data, "format": 3, "defaultFaults": _list_default_faults(data), "tried": _classify_coverage(data)}
    if data.get("verdict") == "nothing" or (data.get("verdict") == "passed" and not _is_complete(data)):
        data["verdict"] = "incomplete"
    return {**data, "outcome": data.get("verdict")}


def _list_default_faults(data: dict[str, Any]) -> Any:
    if data.get("defaultFaults") is not None:
        return data["defaultFaults"]
    if data.get("ovnswap") == "0.1.0":
        return [*_FAULTS_OF_0_1]
    return [*_FAULTS_OF_0_1, *_FAULTS_SINCE_0_2]


def _classify_coverage(data: dict[str, Any]) -> str:
    if data.get("verdict") == "nothing":
        return "less"
    if not data.get("partial"):
        return "all"
    match data.get("coverage"):
        case {"cellsTried": int(tried), "cells": int(cells)} if 0 < cells <= tried:
            return "first-round"
    return "less"


def _is_complete(data: dict[str, Any]) -> bool:
    """Check whether the rehearsal did every run with every default fault type of its release."""
    faults, default_faults = data.get("faults"), data["defaultFaults"]
    if not isinstance(faults, list) or not isinstance(default_faults, list):
        return False
    if data.get("partial") or data.get("faultPlans") == "covering pairs":
        return False
    return all(name in faults for name in default_faults)
