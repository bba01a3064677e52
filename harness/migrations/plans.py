"""Upgrade a saved plan, and the plan that an exported runbook or script embeds."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from harness.migrations.releases import UNRECORDED_RELEASES

_UNTAGGED_ADVICE = ("Helm manages Kube-OVN", "Argo CD would revert this change", "Flux would revert this change")
"""The first words of notes that plans from before 0.8.0 do not list in ``installerNotes``. The Helm advice is harmful.

Every command derives the current advice from the plan's steps.
"""


def upgrade_plan(plan: Mapping[str, Any]) -> dict[str, Any]:
    """Return a saved plan in the current format, in which ``lab`` is null if the releases are unknown.

    Its fields must have the right types.
    """
    upgraded = {"lab": dict(UNRECORDED_RELEASES), **plan, "steps": upgrade_steps(plan["procedure"], plan["steps"])}
    if "installerNotes" not in plan:
        upgraded["notes"] = [note for note in plan["notes"] if not note.startswith(_UNTAGGED_ADVICE)]
    return upgraded


def upgrade_steps(procedure: str, steps: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the steps of a plan or an export. Before 0.8.0, the documented procedure stored no ``all_containers``."""
    upgraded = [dict(step) for step in steps]
    for step in upgraded:
        if procedure == "documented" and step.get("step") == "SetEnv":
            step["all_containers"] = True
    return upgraded


def upgrade_export(plan: Mapping[str, Any], *, sets_deletion_cost: bool) -> dict[str, Any]:
    """Return the plan of an export in the current format. The first scripts embed none, so ``plan`` may be empty.

    Exports of 0.9.0 and earlier record no releases. If their commands set a deletion cost, they do not work on
    Kubernetes 1.20, so their releases are unknown.
    """
    return {"lab": None if sets_deletion_cost else dict(UNRECORDED_RELEASES), **plan}


def is_old_surplus_test(test: str, namespace: str, replicas: int) -> bool:
    """Check whether ``test`` is the one before a scale-down in exports before 0.8.0, which only counts Ready pods."""
    query = f"kubectl get deployment ovn-central -n {namespace} -o 'jsonpath={{.status.readyReplicas}}'"
    return test == f'[ "$({query})" = {replicas} ]'
