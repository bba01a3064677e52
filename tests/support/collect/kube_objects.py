"""Kubernetes objects of a simulated cluster, with a secret in fields that collect.sh must not copy."""

import json
import re
from typing import Any

Object = dict[str, Any]

SECRET = "hunter2-of-the-customer"
"""A marker value that must never appear in a cluster file."""


def list_objects_with_secrets(lab: Any) -> list[Object]:
    """Return the nodes, workloads and pods of ``lab``, with ``SECRET`` added to each."""
    kinds = ("Node", "Deployment", "DaemonSet", "Pod")
    text = json.dumps([item for kind in kinds for item in lab.kube.store.list(kind)])
    objects: list[Object] = json.loads(
        re.sub(r"\.\d{6}Z", "Z", text)
    )  # A real API server reports timestamps in whole seconds.
    for item in objects:
        _add_secrets(item)
    return objects


def _add_secrets(item: Object) -> None:
    meta = item["metadata"]
    applied = {"kubectl.kubernetes.io/last-applied-configuration": f'{{"password":"{SECRET}"}}'}
    meta["annotations"] = {**meta.get("annotations", {}), **applied}
    meta["managedFields"] = [{"manager": SECRET, "operation": "Update"}]
    if item["kind"] == "Node":
        meta["labels"]["customer.example/name"] = SECRET
        item["status"] |= {"images": [{"names": [SECRET]}]}
        item["status"]["nodeInfo"]["machineID"] = SECRET
        return
    spec = item["spec"]["template"]["spec"] if "template" in item["spec"] else item["spec"]
    for container in spec["containers"]:
        container["command"] = ["bash", SECRET]
        container.setdefault("env", []).append({"name": "PASSWORD", "value": SECRET})
