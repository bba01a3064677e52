"""Read the annotations with which Helm and Kube-OVN's chart identify the release that owns a workload."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

_CHART_AND_VERSION = re.compile(r"(?P<chart>kube-?ovn)-(?P<version>v?\d+\.\d+\.\d+[\w.+-]*)", re.ASCII)
# Anyone who can edit a workload can set its annotations. Helm accepts only these names, and none looks like an option.
_DNS_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?")


@dataclass(frozen=True, slots=True)
class HelmAnnotations:
    """The Helm release of a workload. A field is "" if the annotations do not give it.

    Helm sets the name and the namespace on every object. Only chart v1 gives its name and version, on ovs-ovn.
    """

    release_name: str = ""
    release_namespace: str = ""
    chart: str = ""
    chart_version: str = ""


def read_helm_annotations(metadata: Mapping[str, Any]) -> HelmAnnotations:
    """Return the valid Helm annotations in an object's ``metadata``."""
    annotations = metadata.get("annotations") or {}
    match = _CHART_AND_VERSION.fullmatch(str(annotations.get("chart-version", "")))
    return HelmAnnotations(
        release_name=_read_name(annotations, "meta.helm.sh/release-name"),
        release_namespace=_read_name(annotations, "meta.helm.sh/release-namespace"),
        chart=match["chart"] if match else "",
        chart_version=match["version"] if match else "",
    )


def _read_name(annotations: Mapping[str, Any], key: str) -> str:
    name = str(annotations.get(key, ""))
    return name if _DNS_NAME.fullmatch(name) else ""
