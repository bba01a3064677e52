"""Detect whether a verdict depends on the values that Helm has stored, which the gate cannot read."""

from __future__ import annotations

import re

from harness.emulator.helm.chart_keys import CHART_V1, CHART_V2
from harness.emulator.helm.command import parse_helm_command
from harness.emulator.helm.errors import HelmError
from harness.emulator.helm.options import SET_OPTIONS
from harness.util.terminal_text import decode_lenient

STORED_VALUES_ASSUMPTION = "assumes that Helm's stored values have no member list"
_UPGRADE = re.compile(r"\bhelm ([^\n|;&`]*\bupgrade [^\n|;&`]*)")


def relies_on_stored_values(source: bytes) -> bool:
    """Return whether a script or runbook has a ``helm upgrade`` that may take the member list from stored values."""
    text = re.sub(r"\\\r?\n", " ", decode_lenient(source))
    return any(map(_may_reuse_member_list, _UPGRADE.findall(text)))


def _may_reuse_member_list(arguments: str) -> bool:
    if any(f"{keys.members}=" in arguments for keys in (CHART_V1, CHART_V2)):
        return False
    try:
        command = parse_helm_command(arguments.split())
    except HelmError:
        return False
    # A variable may hold the name of the chart, or further options.
    may_be_kube_ovn = command.upgrades_kube_ovn or "$" in arguments
    has_values = any(map(command.get_all, ("values", *SET_OPTIONS)))
    return may_be_kube_ovn and not command.is_read_only and command.reuses_stored_values(has_values=has_values)
