"""Decide whether an upgrade overwrites the fields that kubectl or ovnswap has changed, as the lab always does.

Helm 3 overwrites them. Helm 4 does too for a release that Helm 3 installed, but uses server-side apply for a release
of its own, and then fails with a conflict. The lab knows neither who installed the release nor who owns a field.

Source: ``pkg/kube/client.go`` in Helm 4.2.
"""

from __future__ import annotations

from enum import Enum

from harness.emulator.helm.command import HelmCommand
from harness.emulator.helm.errors import UnsupportedHelmInput


class FieldConflicts(Enum):
    OVERWRITTEN = "overwritten"
    """Helm overwrites the fields of every release."""
    OVERWRITTEN_OR_REJECTED = "overwritten or rejected"
    """Helm overwrites the fields if the release uses server-side apply. Otherwise, it rejects the command."""
    POSSIBLE = "possible"
    """Helm fails if the release uses server-side apply, and the upgrade changes a field of another manager."""


def read_field_conflicts(command: HelmCommand) -> FieldConflicts:
    """Return how ``command`` handles conflicts. Raise :class:`UnsupportedHelmInput` if it differs from the lab."""
    is_forced = command.is_enabled("force-conflicts")
    modes = command.get_all("server-side")
    if not modes:
        return FieldConflicts.OVERWRITTEN_OR_REJECTED if is_forced else FieldConflicts.POSSIBLE
    mode = modes[-1]
    if mode == "false" and not is_forced:
        return FieldConflicts.OVERWRITTEN
    if mode == "true" and is_forced:
        return FieldConflicts.OVERWRITTEN
    if mode == "false":
        cause, fix = "Helm 4 cannot force conflicts without server-side apply", "remove --force-conflicts"
        raise UnsupportedHelmInput("--server-side=false with --force-conflicts is not simulated", cause, fix)
    cause = "the result depends on who owns each field"
    fix = "remove the option, or test this upgrade on a real cluster"
    raise UnsupportedHelmInput(f"--server-side={mode} is not simulated", cause, fix)
