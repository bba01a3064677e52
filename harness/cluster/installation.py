"""Read an installation's node label, database directory, container and release from the ovn-central Deployment.

Unsupported modes, such as a single server on a volume or a hosted control plane, are refused with the setting that
identifies them. These functions are pure, so the object can come from an API server or a file.
"""

from collections.abc import Collection
from dataclasses import dataclass

from harness.cluster import CENTRAL, placement
from harness.cluster.addresses import split_list
from harness.cluster.kube_objects import container_environment, container_named
from harness.cluster.kube_ovn_releases import release_of_image
from harness.cluster.workload_fields import Object
from harness.errors import Refused

CONTAINER_DIRECTORY = "/etc/ovn"
"""The database directory inside the container. It is the same in every release."""

_DATABASE_CONTAINERS = ("ovn-nb", "ovn-sb")
"""The containers that Kube-OVN's master branch adds to ovn-central, together with ovn-northd."""

SUPPORTED_MODE = "plans need a Raft cluster with a fixed list of node addresses and its data on the nodes' disks"


@dataclass(frozen=True, slots=True)
class Installation:
    """An installation of Kube-OVN.

    ``directory`` is the database directory on the node. ``release`` is "" if the image tag has no version. ``uid`` is
    the UID of the kube-system namespace.
    """

    namespace: str
    label: tuple[str, str]
    directory: str
    container: str
    image: str
    release: str
    uid: str


def parse_installation(item: Object, nodes: list[Object], uid: str) -> Installation:
    """Describe the installation from its Deployment. Raise :class:`Refused` if its mode is unsupported."""
    if item.get("kind") == "StatefulSet":
        raise hosted_control_plane_error(item["metadata"].get("namespace", ""))
    template = item["spec"]["template"]["spec"]
    container = container_named(template, CENTRAL)
    _check_containers([each["name"] for each in template["containers"]])
    _check_mode(item, container)
    image = str(container.get("image", ""))
    return Installation(
        namespace=item["metadata"].get("namespace", ""),
        label=_find_node_label(template, nodes),
        directory=_find_database_directory(template, container),
        container=container["name"],
        image=image,
        release=release_of_image(image),
        uid=uid,
    )


def hosted_control_plane_error(namespace: str) -> Refused:
    """Return the error for a hosted control plane (``hcp`` in the chart), whose members are pods instead of nodes."""
    seen = f"{CENTRAL} is a StatefulSet in {namespace}, which indicates a hosted control plane"
    todo = (
        "no membership change is needed to replace a node, because the pods keep their names and volumes when they move"
    )
    return Refused(seen, why=SUPPORTED_MODE, todo=todo)


def has_database_containers(names: Collection[str]) -> bool:
    """Check whether ``names``, the containers of ovn-central, include one for each database."""
    return all(name in names for name in _DATABASE_CONTAINERS)


def _check_containers(names: Collection[str]) -> None:
    if has_database_containers(names):
        raise Refused(
            f"deployment/{CENTRAL} runs its databases in the separate containers {' and '.join(_DATABASE_CONTAINERS)}",
            why="ovnswap supports only the single container of Kube-OVN v1.17 and earlier, and would update NODE_IPS "
            "only there",
            todo="upgrade ovnswap, or change the membership manually and set NODE_IPS in every container",
        )


def _check_mode(item: Object, container: Object) -> None:
    """Raise :class:`Refused` if the Deployment is not a Raft cluster with a fixed list of node addresses."""
    env = container_environment({"containers": [container]}, container["name"])
    refers = [e["name"] for e in container.get("env") or [] if "valueFrom" in e]
    template = item["spec"]["template"]["spec"]
    listed = split_list(env.get("NODE_IPS", ""))
    is_single = env.get("OVN_CENTRAL_MODE") == "single" or "persistentVolumeClaim" in _find_database_volume(
        template, container
    )
    todo = "change the membership manually, using the addresses that cluster/status shows"
    if is_single or (item["spec"].get("strategy") or {}).get("type") == "Recreate":
        complaint = "runs a single replica with its data on a volume, without Raft"
        todo = "drain the node: the pod moves to another labeled node, provided that its volume can be attached there"
    elif env.get("DYNAMIC_PEERS", "").lower() == "true":
        complaint = "adds and kicks members automatically (DYNAMIC_PEERS)"
        todo = "add or remove the node label and let Kube-OVN update the membership, or disable DYNAMIC_PEERS first"
    elif "DB_CLUSTER_ADDR" in env or "DB_CLUSTER_ADDR" in refers:
        complaint = "sets DB_CLUSTER_ADDR, so Raft does not use the node addresses"
    elif "NODE_IPS" in refers:
        complaint = "sets NODE_IPS with valueFrom"
    elif not listed:
        complaint = "has an empty NODE_IPS, so each server starts its own standalone database"
        todo = "set MASTER_NODES (masterNodes in chart v2) to the members' addresses in the values of Kube-OVN's chart"
    elif not template.get("hostNetwork", False):
        complaint = "does not use the host network"
    else:
        return
    raise Refused(f"deployment/{CENTRAL} {complaint}", why=SUPPORTED_MODE, todo=todo)


def _find_database_volume(template: Object, container: Object) -> Object:
    """Return the volume that holds the databases, or an empty mapping."""
    mounts = container.get("volumeMounts") or []
    name = next((m["name"] for m in mounts if m.get("mountPath", "").rstrip("/") == CONTAINER_DIRECTORY), None)
    return next((v for v in template.get("volumes") or [] if v["name"] == name), {})


def _find_database_directory(template: Object, container: Object) -> str:
    volume = _find_database_volume(template, container)
    path = (volume.get("hostPath") or {}).get("path", "").rstrip("/")
    if not path:
        volume_type = ", ".join(key for key in volume if key != "name") or "none"
        seen = f"deployment/{CENTRAL} does not mount {CONTAINER_DIRECTORY} from a hostPath (volume type: {volume_type})"
        raise Refused(seen, why=SUPPORTED_MODE, todo="change the membership manually")
    mounts = (
        mount for mount in container["volumeMounts"] if mount.get("mountPath", "").rstrip("/") == CONTAINER_DIRECTORY
    )
    if any(mount.get("subPath") or mount.get("subPathExpr") for mount in mounts):
        seen = f"deployment/{CENTRAL} mounts {CONTAINER_DIRECTORY} with a subPath"
        todo = "put the full directory in the volume's hostPath, and remove the subPath"
        raise Refused(seen, why=f"ovnswap would look for the database files in {path}", todo=todo)
    return str(path)


def _find_node_label(template: Object, nodes: list[Object]) -> tuple[str, str]:
    """Return the label by which ovn-central selects its nodes (MASTER_NODES_LABEL in the chart's values)."""
    needed = placement.labels_needed(template)
    own = [key for key in needed if not placement.is_reserved(key)] or list(needed)
    if len(own) != 1:
        shown = ", ".join(f"{key}={value}" if value else key for key, value in sorted(needed.items()))
        seen = f"deployment/{CENTRAL} does not select its nodes by exactly one label" + f": it requires {shown}" * bool(
            shown
        )
        todo = "set a single label in MASTER_NODES_LABEL (chart v2: masterNodesLabels, without central.nodeAffinity)"
        raise Refused(seen, why="a plan moves one label from the old node to the new node", todo=todo)
    key = own[0]
    if needed[key]:
        return key, needed[key]
    # The Deployment only requires the label to exist, so take its value from the nodes.
    values = {str(value) for node in nodes if (value := (node["metadata"].get("labels") or {}).get(key)) is not None}
    if len(values) > 1:
        seen = (
            "the ovn-central label has different values on different nodes: "
            f"{', '.join(f'{key}={value}' for value in sorted(values))}"
        )
        raise Refused(
            seen,
            why="a plan identifies the ovn-central nodes by one label value",
            todo="set the same value on all of these nodes",
        )
    return key, next(iter(values), "")
