"""The condition for an installer that has reapplied its old configuration after a finished change."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import ClusterView
from harness.cluster.addresses import join_list
from harness.cluster.preflight import Check
from harness.procedures.diagnosis._reverted_change import find_reverted_change
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.util.phrases import join_names

OLD_CONFIGURATION = "old-configuration"


@condition(OLD_CONFIGURATION, has_plan_check=True)
def detect_old_configuration(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report a NODE_IPS that undoes a finished change. Other conditions report the damage, and block the plans."""
    change = find_reverted_change(view)
    if change is None:
        return
    differences = []
    if change.removed:
        differences.append(f"lists {join_names(map(view.name_at, change.removed))} again")
    if change.added:
        differences.append(f"lacks {join_names(map(view.name_at, change.added))}")
    yield Observation(
        f"the old configuration was reapplied after a finished change: NODE_IPS {' and '.join(differences)}",
        "an installer restores its own list on every run. An unlisted member cannot start, and a removed node can "
        "bootstrap a second, empty cluster",
        f"correct the node list in the installer that manages Kube-OVN to {join_list(change.expected)}",
        evidence=(
            f"NODE_IPS: {join_list(view.node_ips)}",
            *(f"finished run {run.run_id}: {run.description}" for run in change.runs),
        ),
        hosts=(*change.removed, *change.added),
    )
