"""Describe the releases whose source was not compared with ovnswap's model."""

from __future__ import annotations

from collections.abc import Iterable

from harness.cluster import Versions, kube_ovn_releases
from harness.util.phrases import join_names

_DEVELOPMENT_BRANCH = "master"
"""The simulator's profile of Kube-OVN's development branch. It is part of the model, and is not a release."""


def describe_unexamined(versions: Iterable[Versions]) -> str:
    """Return a sentence that names the unexamined releases in ``versions``, or "" if there are none.

    The sentence has no final period, so that it can follow ``warning:``.
    """
    unexamined = find_unexamined(versions)
    return f"ovnswap has not been checked against {join_names(unexamined)}" if unexamined else ""


def find_unexamined(versions: Iterable[Versions]) -> dict[str, str]:
    """Map the name of each unexamined release to the range of examined releases to compare it with.

    Kube-OVN releases come first. An unknown Kube-OVN release is skipped, because there is no release to name.
    """
    kube_ovn: dict[str, str] = {}
    kubernetes: dict[str, str] = {}
    for entry in versions:
        if entry.kube_ovn not in ("", _DEVELOPMENT_BRANCH) and not kube_ovn_releases.is_examined(entry.kube_ovn):
            kube_ovn[f"Kube-OVN {entry.kube_ovn}"] = f"Kube-OVN {kube_ovn_releases.describe_examined(entry.kube_ovn)}"
        if entry.kubernetes > kube_ovn_releases.NEWEST_KUBERNETES:
            examined = f"{_name_kubernetes(kube_ovn_releases.NEWEST_KUBERNETES)} and earlier"
            kubernetes[_name_kubernetes(entry.kubernetes)] = examined
    return kube_ovn | kubernetes


def _name_kubernetes(release: tuple[int, int]) -> str:
    return f"Kubernetes {release[0]}.{release[1]}"
