"""Handle a script's commands for workloads that the lab does not model: other versions and other applications."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from fake_kube.cluster import Cluster
from fake_kube.objects import Object
from fake_kube.store import WatchEvent
from harness.shell.cmdline.other_workloads import find_other_workloads
from harness.shell.cmdline.version_changes import describe_version_change

_WORKLOAD_KINDS = ("Deployment", "DaemonSet")


def watch_image_changes(kube: Cluster, report: Callable[[str], None]) -> None:
    """Call ``report`` with a description whenever a client gives a Kube-OVN workload or pod another image.

    Watching the store covers every command and client library, and also a workload that is deleted and created again.
    Call this before the first client connects, while the cluster has only Kube-OVN's workloads.
    """
    workloads = [item for kind in _WORKLOAD_KINDS for item in kube.store.list(kind, kube.namespace)]
    installed = {item["metadata"]["name"]: _list_images(item) for item in workloads}
    installed_images = {image for images in installed.values() for image in images}

    def check(event: WatchEvent) -> None:
        item, before = event.item, event.before
        if event.kind == "DELETED" or item["kind"] not in (*_WORKLOAD_KINDS, "Pod"):
            return
        name = item["metadata"]["name"]
        if item["kind"] == "Pod":
            # A new pod has the image of its workload, whose change is already reported.
            if before is None or not installed_images.intersection(_list_images(before)):
                return
        elif name not in installed or item["metadata"].get("namespace") != kube.namespace:
            return
        known_images = _list_images(before) if before is not None else installed[name]
        for image in _list_images(item):
            if image not in known_images:
                report(describe_version_change(f"the image of {item['kind'].lower()}/{name}", image))

    kube.store.watchers.append(check)


def _list_images(item: Object) -> list[str]:
    pod = item["spec"] if item["kind"] == "Pod" else item["spec"]["template"]["spec"]
    return [container.get("image", "") for key in ("containers", "initContainers") for container in pod.get(key) or ()]


def targets_absent_application(kube: Cluster, arguments: Sequence[str]) -> bool:
    """Return whether a kubectl command is for another application, which exists in a real cluster but not in the lab.

    The caller lets such a command succeed, because NotFound would stop a correct script. A workload that the script
    has created exists in the lab, so its commands run normally.
    """
    targets = find_other_workloads(arguments)
    if targets is None:
        return False
    existing = set(kube.nodes)  # A script that passes a node's name instead of a pod's must still fail.
    for kind in (*_WORKLOAD_KINDS, "StatefulSet", "Pod"):
        for item in kube.store.list(kind, targets.namespace) if kind in kube.store.resources else ():
            existing |= {item["metadata"]["name"], *(item["metadata"].get("labels") or {}).values()}
    return existing.isdisjoint(targets.names)
