"""Detect whether Helm, Argo CD or Flux manages Kube-OVN's objects.

These tools revert manual changes. Helm does so at the next upgrade. Argo CD and Flux do so within minutes, even during
a run.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.cluster.addresses import split_list
from harness.cluster.helm_upgrade import CONTEXT_OPTION, InstalledChart, format_upgrade
from harness.cluster.view import Workload

ARGO, FLUX, HELM = "Argo CD", "Flux", "Helm"

_TOOLS_BY_KEY_PREFIX = {
    "argocd.argoproj.io/": ARGO,
    "helm.toolkit.fluxcd.io/": FLUX,
    "kustomize.toolkit.fluxcd.io/": FLUX,
}
"""The label and annotation prefixes that identify each tool.

See "Resource Tracking" in the Argo CD documentation, and "Kustomization" and "Helm Releases" in that of Flux.
"""
_TOOLS_BY_FIELD_MANAGER = {"argocd": ARGO, "kustomize-controller": FLUX, "helm-controller": FLUX}
"""The prefixes of each tool's manager name in ``managedFields``."""
_INSTANCE_LABEL = "app.kubernetes.io/instance"
"""The tracking label of Argo CD before version 3. Kube-OVN's charts do not set it."""

_SUSPEND_ADVICE = {
    ARGO: "disable automatic sync of the Argo CD application, also in any parent application or ApplicationSet",
    FLUX: "set spec.suspend to true in the Flux HelmRelease or Kustomization, also in any parent Kustomization",
}


def find_managing_tool(metadata: Mapping[str, Any]) -> str:
    """Return the tool that manages an object, or "" if the metadata does not identify one."""
    labels: Mapping[str, str] = metadata.get("labels") or {}
    marks = (*labels, *(metadata.get("annotations") or {}))
    writers = [str(entry.get("manager", "")) for entry in metadata.get("managedFields") or []]
    for known, keys in ((_TOOLS_BY_KEY_PREFIX, marks), (_TOOLS_BY_FIELD_MANAGER, writers)):
        for prefix, name in known.items():
            if any(key.startswith(prefix) for key in keys):
                return name
    by = str(labels.get("app.kubernetes.io/managed-by", ""))
    return ARGO if _INSTANCE_LABEL in labels and by != HELM else by


def describe_external_change(workload: Workload | None) -> str:
    """Return a clause that explains a change to ``workload`` during a run. For Argo CD and Flux, include the fix."""
    by = workload.managed_by if workload is not None else ""
    return (
        f"{by} reverted the change; {_SUSPEND_ADVICE[by]}, then resume the run"
        if by in _SUSPEND_ADVICE
        else "another client or an earlier step has changed it"
    )


def conflict_remediation(metadata: Mapping[str, Any]) -> str:
    """Return the suggested fix for an object that was modified during a run."""
    return (
        f"{_SUSPEND_ADVICE.get(find_managing_tool(metadata), 'find out which user or tool changed it')}, "
        "then rerun this command"
    )


def describe_suspension(workload: Workload) -> str:
    """Return the instruction to suspend the tool that would restore the replica count of ``workload``."""
    unknown = "suspend any tool that restores its replica count, such as Argo CD or Flux"
    return _SUSPEND_ADVICE.get(workload.managed_by, unknown)


def revert_prevention_advice(workload: Workload, addresses: str) -> str:
    """Explain how to keep the managing tool from reverting a change to ``addresses``. Return "" for no known tool.

    Every rendering of the chart regenerates NODE_IPS, OVN_DB_IPS and the replica count (``kubeovn.ovnCentralNodeIPs``,
    ``nodeCount``). Argo CD uses ``helm template``, which cannot look up nodes. Without an explicit list, it renders one
    replica and no addresses.
    """
    by = workload.managed_by
    if by in _SUSPEND_ADVICE:
        return (
            f"{by} would revert this change during the run. Before the run, {_SUSPEND_ADVICE[by]}. Afterwards, set "
            f"MASTER_NODES (masterNodes in chart v2) to {addresses} in the values of Kube-OVN's chart, "
            f"then re-enable {by}"
        )
    if by != HELM:
        return ""
    installed = InstalledChart(workload.helm.release_name, workload.helm.release_namespace, version=workload.release)
    return f"right after the change, run: {format_upgrade(installed, split_list(addresses))} {CONTEXT_OPTION}"
