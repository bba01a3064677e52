"""Select the Kubernetes, Kube-OVN and OVS releases of a lab for which the user has not specified them."""

from __future__ import annotations

from dataclasses import replace

from harness.cli.inputs.cluster_source import ClusterSource
from harness.cli.output import print_message
from harness.cluster.kube_ovn_releases import ovs_patch_release
from harness.cluster.spec import TODAY


def with_current_releases(source: ClusterSource) -> ClusterSource:
    """Return ``source`` with the current releases as its defaults. The default OVS follows ``--kube-ovn``."""
    ovs = ovs_patch_release(source.options.kube_ovn or TODAY.kube_ovn)
    return replace(source, releases=replace(TODAY, ovs=ovs or TODAY.ovs))


def report_older_releases(source: ClusterSource, cause: str) -> None:
    """Print that ``cause``, such as ``--seed``, selects the older default releases, and how to select the current ones.

    Print nothing if input files or options determine every release.
    """
    if source.files:
        return
    options, is_simulated = source.options, source.backend == "sim"
    specified = {"--kubernetes": options.kubernetes, "--kube-ovn": options.kube_ovn, "--ovs": options.ovs}
    current = with_current_releases(source).releases.options(ovs=is_simulated)
    missing = [f"{option} {release}" for option, release in current.items() if not specified[option]]
    if missing:
        print_message(
            f"note: {cause} selects the older default releases, so that earlier runs stay reproducible; "
            f"for the current releases, add {' '.join(missing)}"
        )
