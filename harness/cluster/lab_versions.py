"""Select the releases of a lab that stands for a real cluster."""

from __future__ import annotations

from harness.cluster import ClusterView, Fact, Versions
from harness.cluster.kube_ovn_releases import ovs_patch_release
from harness.cluster.running_releases import select_simulated_release
from harness.cluster.spec import EXAMPLE_VERSIONS


def select_lab_versions(view: ClusterView) -> Versions:
    """Return the cluster's versions, and those of the example cluster where they are unknown."""
    versions = view.versions
    kubernetes = versions.kubernetes if view.knows(Fact.KUBERNETES) else EXAMPLE_VERSIONS.kubernetes
    ovs = versions.ovs or ovs_patch_release(versions.kube_ovn) or EXAMPLE_VERSIONS.ovs
    return Versions(kubernetes, select_simulated_release(view) or EXAMPLE_VERSIONS.kube_ovn, ovs)
