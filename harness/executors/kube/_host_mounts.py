"""Find the containers that mount a directory of their node."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from harness.cluster.kube_objects import is_container_running
from harness.executors.backend import Object
from harness.executors.kube.pod_exec import ContainerRef


def list_host_mounts(spec: Object) -> Iterator[tuple[str, str, str]]:
    """Yield (container, path in the container, path on the node) for each hostPath mount in a pod's ``spec``."""
    volumes = {volume["name"]: (volume.get("hostPath") or {}).get("path") for volume in spec.get("volumes") or []}
    for container in spec["containers"]:
        for mount in container.get("volumeMounts") or []:
            if (host_path := volumes.get(mount["name"])) and not mount.get("subPath"):
                yield container["name"], mount["mountPath"], host_path.rstrip("/")


def find_mount(pods: Iterable[Object], host_path: str) -> tuple[ContainerRef, str] | None:
    """Return a running container that mounts ``host_path``, and the path in that container."""
    for pod in pods:
        metadata = pod["metadata"]
        for container, path, mounted in list_host_mounts(pod["spec"]):
            if mounted == host_path and is_container_running(pod, container) and not metadata.get("deletionTimestamp"):
                return ContainerRef(metadata["namespace"], metadata["name"], container), path
    return None
