"""Check that kind's default node image is new enough for Kube-OVN's chart.

Helm rejects an old Kubernetes release too, but only after the cluster has been created.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from harness.cluster.kube_ovn_releases import parse_release
from harness.errors import BadInput


class _Requirement(NamedTuple):
    kube_ovn: str
    kubernetes: str
    """The ``kubeVersion`` in the charts of this and later Kube-OVN releases."""
    kind: tuple[int, int]
    """The first release of kind whose default node image has that Kubernetes release."""


_REQUIREMENTS = (
    _Requirement(kube_ovn="v1.14.0", kubernetes="1.29", kind=(0, 21)),
    _Requirement(kube_ovn="v1.12.12", kubernetes="1.23", kind=(0, 12)),
)


def check_kind_version(kind: Path, chart_version: str, report: Callable[[str], None]) -> None:
    """Raise :class:`BadInput` if ``kind`` would create a cluster in which the chart cannot be installed."""
    release = parse_release(chart_version)
    required = next((entry for entry in _REQUIREMENTS if release >= parse_release(entry.kube_ovn)), None)
    if required is None:
        return
    requirement = f"the chart of Kube-OVN {chart_version} requires Kubernetes {required.kubernetes} or later"
    output = subprocess.run([kind, "version"], capture_output=True, text=True, check=False).stdout
    version = re.match(r"kind v(\d+)\.(\d+)\S*", output)
    if version is None:
        report(f"warning: cannot read the version of {kind}; {requirement}")
    elif (int(version[1]), int(version[2])) < required.kind:
        major, minor = required.kind
        raise BadInput(
            f"{version[0]} is too old",
            why=requirement,
            todo=f"upgrade to kind v{major}.{minor} or later, or select a newer node image with LAB_NODE_IMAGE",
        )
