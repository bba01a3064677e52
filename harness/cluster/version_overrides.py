"""Apply the versions that the user specified."""

from __future__ import annotations

import re
from dataclasses import replace

from harness.cluster import Versions
from harness.cluster.kube_ovn_releases import ovs_patch_release
from harness.errors import BadInput


def override_versions(
    base_versions: Versions, kubernetes: str | None, kube_ovn: str | None, ovs: str | None, *, known_ovs: str = ""
) -> Versions:
    """Return ``base_versions``, overridden by each version that is not None.

    The OVS release is the first of these that is available: ``ovs``, ``known_ovs``, the release that ``kube_ovn``
    ships, and the one in ``base_versions``. ``known_ovs`` is the release that the input shows or records.

    Raise :class:`BadInput` if ``kubernetes`` is malformed. The other two versions are not validated.
    """
    if kubernetes is not None:
        match = re.fullmatch(r"v?([0-9]{1,2})\.([0-9]{1,3})(?:\..*)?", kubernetes)
        if match is None:
            raise BadInput(
                f"invalid Kubernetes version {kubernetes!r}", todo="use MAJOR.MINOR, for example --kubernetes 1.20"
            )
        base_versions = replace(base_versions, kubernetes=(int(match[1]), int(match[2])))
    if kube_ovn is not None:
        base_versions = replace(base_versions, kube_ovn=kube_ovn)
    if ovs is None:
        ovs = known_ovs or ovs_patch_release(kube_ovn or "") or base_versions.ovs
    return replace(base_versions, ovs=ovs)
