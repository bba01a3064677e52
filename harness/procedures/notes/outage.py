"""The notes about the outage of a plan that stops ovn-central, and about the settings that the restart can revert."""

from __future__ import annotations

import math
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView, Database, northd_probe
from harness.procedures.notes.installer import add_installer_notes
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import StopCentral
from harness.util.phrases import count_noun

_RESTART_SECONDS = 80.0
"""The outage with small databases, in which the pods stop, start and elect leaders."""
_SECONDS_PER_MIB = 1.0
"""The time to convert, load and replicate each MiB of the backup. See "Restores" in bench/results.md."""


def describe_outage(database: Database, backup_bytes: int) -> str:
    """Return the note about the outage of an offline restore."""
    minutes = math.ceil((_RESTART_SECONDS + _SECONDS_PER_MIB * backup_bytes / 2**20) / 60)
    return (
        f"nb and sb are unavailable for about {count_noun(minutes, 'minute')} (estimated from the backup's size). "
        f"Running pods keep their flows, but new pods get no network until {CENTRAL} is back. The old files stay on "
        f"each node as {database.file}.aside-TIME"
    )


def add_stop_notes(view: ClusterView, plan: Plan) -> Plan:
    """Return ``plan`` with warnings about other tools and about the probe interval, if it stops ovn-central."""
    if not any(isinstance(step, StopCentral) for step in plan.steps):
        return plan
    central = lookup.require_central(view)
    notes = []
    configured = northd_probe.parse_interval(central.env.get("OVN_NORTHD_PROBE_INTERVAL", ""))
    if configured is None:
        configured = northd_probe.DEFAULT_INTERVAL_MS
    if view.northd_probe_ms != configured:
        current = "MILLISECONDS" if view.northd_probe_ms is None else view.northd_probe_ms
        condition = "If you have changed it, set" if view.northd_probe_ms is None else "Set"
        notes.append(
            f"the restart resets ovn-northd's probe interval to {configured} ms, which can be too short for a large "
            f"database. {condition} it again afterwards: kubectl ko nbctl set {northd_probe.OPTION}={current}"
        )
    return add_installer_notes(view, replace(plan, notes=(*plan.notes, *notes)))
