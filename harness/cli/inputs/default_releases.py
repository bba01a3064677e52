"""Select the Kubernetes, Kube-OVN and OVS releases of a lab for which the user has not specified them."""

from __future__ import annotations

from dataclasses import replace

from harness.cli.inputs.cluster_source import ClusterSource
from harness.cli.options.values import selected_versions
from harness.cli.output import print_message
from harness.cluster import Versions
from harness.cluster.kube_ovn_releases import ovs_release
from harness.cluster.spec import EXAMPLE_VERSIONS, TODAY


def with_current_releases(source: ClusterSource) -> ClusterSource:
    """Return ``source`` with the newest examined releases as its defaults."""
    return replace(source, releases=TODAY)


def with_recorded_releases(source: ClusterSource, recorded: Versions) -> ClusterSource:
    """Return ``source`` with the releases of a saved plan as its defaults, unless input files describe the cluster."""
    if source.files:
        return source
    # The recorded OVS belongs to the recorded Kube-OVN release.
    is_same_release = source.options.kube_ovn in (None, recorded.kube_ovn)
    return replace(source, releases=recorded, pinned_ovs=recorded.ovs if is_same_release else "")


def with_replayed_ovs(source: ClusterSource) -> ClusterSource:
    """Return ``source`` with the OVS release that a replay command without ``--ovs`` refers to.

    ovnswap 0.1 and 0.2 omitted ``--ovs 3.1`` from replay commands, even next to ``--kube-ovn``. Another OVS release
    would produce a different run. Later versions print ``--ovs``.
    """
    if not source.files:
        return replace(source, pinned_ovs=source.releases.ovs)
    # With input files, OVS already followed Kube-OVN, but only to the branch and not to the patch release.
    if ovs_release(source.options.kube_ovn or "") == EXAMPLE_VERSIONS.ovs:
        return replace(source, pinned_ovs=EXAMPLE_VERSIONS.ovs)
    return source


def report_older_releases(source: ClusterSource, cause: str) -> None:
    """Print that ``cause``, such as ``--seed``, selects the older default releases, and how to select the newer ones.

    Print nothing if input files or options determine every release.
    """
    if source.files:
        return
    is_simulated = source.backend == "sim"
    selected = source.select_versions().options(ovs=is_simulated)
    current = selected_versions(source.options, TODAY).options(ovs=is_simulated)
    missing = [f"{option} {release}" for option, release in current.items() if release != selected[option]]
    if missing:
        print_message(
            f"note: {cause} selects the older default releases, so that earlier runs stay reproducible; "
            f"for the newest examined releases, add {' '.join(missing)}"
        )
