"""The tools that write Kube-OVN's objects from values or files: Helm, Argo CD and Flux. They put back what is changed
by hand: Helm with the next upgrade, the others within minutes, also in the middle of a run."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.cluster.view import Workload

ARGO, FLUX, HELM = "Argo CD", "Flux", "Helm"

_MARKS = {"argocd.argoproj.io/": ARGO, "helm.toolkit.fluxcd.io/": FLUX, "kustomize.toolkit.fluxcd.io/": FLUX}
"""Beginnings of the labels and annotations on their objects (Argo CD, "Resource Tracking"; Flux, "Kustomization" and
"Helm Releases")."""
_WRITERS = {"argocd": ARGO, "kustomize-controller": FLUX, "helm-controller": FLUX}
"""Beginnings of their names in ``managedFields``."""
_INSTANCE = "app.kubernetes.io/instance"
"""Argo CD's mark before its release 3. Kube-OVN's charts do not set that label."""

_STOPPED = {
    ARGO: "switch off its automatic sync (argocd app set APP --sync-policy none), also in what writes that Application",
    FLUX: "suspend it (flux suspend helmrelease NAME -n NAMESPACE, or kustomization)",
}


def manager(metadata: Mapping[str, Any]) -> str:
    """The tool that writes an object, by its metadata; "" if nothing tells."""
    labels: Mapping[str, str] = metadata.get("labels") or {}
    marks = (*labels, *(metadata.get("annotations") or {}))
    writers = [str(one.get("manager", "")) for one in metadata.get("managedFields") or []]
    for known, found in ((_MARKS, marks), (_WRITERS, writers)):
        for begin, name in known.items():
            if any(one.startswith(begin) for one in found):
                return name
    by = str(labels.get("app.kubernetes.io/managed-by", ""))
    return ARGO if _INSTANCE in labels and by != HELM else by


def changed(workload: Workload | None) -> str:
    """What has changed ``workload`` during a run, for the end of a sentence, and how to stop it."""
    by = workload.managed_by if workload is not None else ""
    return f"{by} puts it back: {_STOPPED[by]}, then go on" if by in _STOPPED else "somebody has changed it"


def way_out(metadata: Mapping[str, Any]) -> str:
    """What to do about an object that was changed during a run."""
    return f"{_STOPPED.get(manager(metadata), 'find out who changes it')}, then run the same command again"


def advice(workload: Workload, addresses: str) -> str:
    """What to do so that the tool that writes ovn-central's object does not undo a change that ends with ``addresses``;
    "" if there is none.

    Each render of the chart writes NODE_IPS, OVN_DB_IPS and the replicas anew (``kubeovn.ovnCentralNodeIPs``,
    ``nodeCount``). ``helm template``, as Argo CD has it, sees no nodes: without a list it makes one replica without
    addresses.
    """
    by = workload.managed_by
    values = f"set MASTER_NODES in the values of Kube-OVN's chart (masterNodes in chart v2) to {addresses}"
    if by in _STOPPED:
        return f"{by} would undo this change half-way: first {_STOPPED[by]}; at the end {values}, and start it again"
    if by != HELM:
        return ""
    return (
        f"Helm manages Kube-OVN: {values}; with the old list the next upgrade puts the old addresses and replicas "
        "back. Helm 4 stops at what kubectl has changed: give that upgrade --force-conflicts"
    )
