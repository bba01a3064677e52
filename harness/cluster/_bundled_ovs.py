"""The OVS patch level in the image of each Kube-OVN release (see docs/internals/facts.md)."""

from __future__ import annotations

from harness.cluster.kube_ovn_releases import parse_release

_OVS_PATCH_RELEASES = (
    ((10, 0), "2.17"),
    ((11, 17), "2.17.10"),
    ((12, 0), "3.1"),
    ((12, 12), "3.1.5"),
    ((13, 0), "3.3.1"),
    ((13, 8), "3.3.5"),
    ((14, 21), "3.3.8"),
    ((14, 31), "3.3.9"),
    ((15, 0), "3.5.3"),
    ((15, 5), "3.5.4"),
)
"""The first Kube-OVN release with each set of Raft fixes, as (minor, patch), and the first OVS release with that set.

Kube-OVN builds the tip of an OVS branch, so its image has the fixes that were committed before its tag. v1.14.21 to
v1.14.26 have the pre-vote fix of OVS 3.3.8, but may lack the two other Raft fixes of that release.
"""


def ovs_patch_release(kube_ovn: str) -> str:
    """Return the OVS release with the same Raft fixes as a Kube-OVN release, or "" if the release is unknown."""
    release = parse_release(kube_ovn)
    return next((ovs for first, ovs in reversed(_OVS_PATCH_RELEASES) if release >= first), "")
