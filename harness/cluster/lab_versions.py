"""Select the releases of a lab that stands for a real cluster."""

from __future__ import annotations

from harness.cluster import ClusterView, Fact, Versions
from harness.cluster.kube_ovn_releases import ovs_patch_release
from harness.cluster.running_releases import select_simulated_release
from harness.cluster.spec import TODAY


def select_lab_versions(view: ClusterView, defaults: Versions = TODAY) -> Versions:
    """Return the cluster's versions, and those of ``defaults`` where they are unknown."""
    versions = view.versions
    kubernetes = versions.kubernetes if view.knows(Fact.KUBERNETES) else defaults.kubernetes
    ovs = versions.ovs or ovs_patch_release(versions.kube_ovn) or defaults.ovs
    return Versions(kubernetes, select_simulated_release(view) or defaults.kube_ovn, ovs)
