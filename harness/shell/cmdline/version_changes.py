"""Recognize and describe changes to the version of Kube-OVN, which the lab cannot simulate.

A lab runs the start script and the servers of one release from beginning to end, whatever its pods' images are.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES

_RELEASE = re.compile(r"(?<![\d.])1\.\d+\.\d+(?!\.?\d)")


def find_release(text: str) -> str:
    """Return the Kube-OVN release in a version, an image or a chart's file name, or "" if it has none."""
    match = _RELEASE.search(text)
    return f"v{match[0]}" if match else ""


def describe_chart_change(versions: Sequence[str], current_release: str) -> str:
    """Describe the first of ``versions`` that is not ``current_release``, or return "" if they all are."""
    for version in versions:
        release = find_release(version)
        if not release or release != current_release:
            advice = f". If your cluster already runs {release}, pass --kube-ovn {release}" if release else ""
            return describe_version_change("the Kube-OVN chart or its image", version) + advice
    return ""


def describe_version_change(target: str, version: str) -> str:
    """Explain that changing ``target`` to the image or chart version ``version`` is not simulated."""
    description = f"changing {target} to {version} is a version change, which is not simulated"
    release = find_release(version)
    if release in INTEGRITY_CHECK_RELEASES:
        return f"{description}. In {release}, a leader deletes its database if NODE_IPS lists more servers than it has"
    return description
