"""Upgrade a saved plan, and the plan that an exported runbook or script embeds."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.migrations.releases import UNRECORDED_RELEASES


def upgrade_plan(plan: Mapping[str, Any]) -> dict[str, Any]:
    """Return a saved plan in the current format, in which ``lab`` is null if the releases are unknown."""
    return {"lab": dict(UNRECORDED_RELEASES), **plan}


def upgrade_export(plan: Mapping[str, Any], *, sets_deletion_cost: bool) -> dict[str, Any]:
    """Return the plan of an export in the current format. The first scripts embed none, so ``plan`` may be empty.

    Exports of 0.9.0 and earlier record no releases. If their commands set a deletion cost, they do not work on
    Kubernetes 1.20, so their releases are unknown.
    """
    return {"lab": None if sets_deletion_cost else dict(UNRECORDED_RELEASES), **plan}
