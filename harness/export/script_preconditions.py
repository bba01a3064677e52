"""Add preconditions to the steps that an exported script runs as literal commands.

Each precondition is a shell function that corresponds to one of the step's guards.
"""

from __future__ import annotations

from harness.cluster import ClusterView
from harness.procedures import steps
from harness.procedures.steps import Step
from harness.procedures.steps.repair import find_allowed_leaders
from harness.util.quoting import word


def add_precondition(step: Step, view: ClusterView, call: str) -> str:
    """Return a call that runs ``call`` only if ``step`` is not blocked. ``view`` is the view before the step."""
    for guard in reversed(_find_guards(step, view)):
        call = f"{' '.join(map(word, guard))} -- {call}"
    return call


def _find_guards(step: Step, view: ClusterView) -> list[tuple[str, ...]]:
    guards: list[tuple[str, ...]] = []
    match step:
        case steps.RemoveStale():
            guards.append(("repair_kick", step.node, step.database.value, step.address, *step.down))
        case steps.RestartPod():
            guards.append(("repair_restart", step.node, " ".join(step.databases), step.address, *step.following))
        case steps.DrainNode() | steps.StopMachine():
            guards.append(("unless", "still_member", step.address))
        case steps.RemoveChassis():
            guards.append(("unless", "still_running", step.node))
        case steps.ForgetNode():
            guards.append(("unless", "still_running", step.node))
            guards.append(("unless", "still_member", step.address))
        case steps.FoundCluster():
            guards.append(("unless", "running_pods"))
        case steps.SetOldAside():
            guards.append(("unless", "running_pods", step.node))
            if not step.bootstraps and find_allowed_leaders(view, step.address) is not None:
                guards.append(("unless", "would_found", step.address, step.database.value))
        case steps.CompareBackup() | steps.RestoreBackup():
            guards.append(("unless", "no_leader", step.database.value))
    return guards
