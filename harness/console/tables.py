"""What ``kubectl get`` prints: the API server makes the cells, kubectl only lines them up (kubernetes/kubernetes,
pkg/printers/internalversion, and apimachinery's util/duration for ages)."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from fake_kube import selectors
from harness.cluster.kube_objects import moment
from harness.cluster.kube_objects import reason as pod_reason
from harness.console.quick import jsonpath

Object = dict[str, Any]
NONE = "<none>"
ROLE = "node-role.kubernetes.io/"


class Column(NamedTuple):
    """``wide``: only with ``-o wide``."""

    name: str
    cell: Callable[[Object, float], object]
    wide: bool = False


def duration(seconds: float) -> str:
    """apimachinery's HumanDuration."""
    whole = int(seconds)
    minutes, hours, days = whole // 60, whole // 3600, whole // 86400
    if whole < 0:
        return "0s" if whole >= -1 else "<invalid>"
    if whole < 120:
        return f"{whole}s"
    if minutes < 10:
        return _two(minutes, "m", whole % 60, "s")
    if minutes < 180:
        return f"{minutes}m"
    if hours < 8:
        return _two(hours, "h", minutes % 60, "m")
    if hours < 48:
        return f"{hours}h"
    if days < 8:
        return _two(days, "d", hours % 24, "h")
    if days < 730:
        return f"{days}d"
    return _two(days // 365, "y", days % 365, "d") if days < 365 * 8 else f"{days // 365}y"


def _two(big: int, unit: str, small: int, other: str) -> str:
    return f"{big}{unit}{small}{other}" if small else f"{big}{unit}"


def _name(one: Object, _now: float) -> object:
    return one["metadata"]["name"]


def _since(text: str | None, now: float) -> str:
    at = moment(text)
    return duration(now - at) if at is not None else "<unknown>"


def _age(one: Object, now: float) -> object:
    return _since(one["metadata"].get("creationTimestamp"), now)


def _at(*path: str, otherwise: object = 0) -> Callable[[Object, float], object]:
    """What stands at ``path`` of the object."""

    def cell(one: Object, _now: float) -> object:
        found: Any = one
        for word in path:
            found = (found or {}).get(word)
        return found if found is not None else otherwise

    return cell


def _pairs(labels: Mapping[str, str] | None) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted((labels or {}).items())) or NONE


# -- pods -------------------------------------------------------------------------------------------------------------


def _pod_ready(one: Object, _now: float) -> object:
    states = one.get("status", {}).get("containerStatuses") or []
    ready = sum(bool(state.get("ready")) and "running" in state.get("state", {}) for state in states)
    return f"{ready}/{len(one['spec']['containers'])}"


def _pod_status(one: Object, _now: float) -> object:
    if one["metadata"].get("deletionTimestamp"):
        return "Terminating"
    return pod_reason(one) or "Running"


def _restarts(one: Object, now: float) -> object:
    states = one.get("status", {}).get("containerStatuses") or []
    count = sum(state.get("restartCount", 0) for state in states)
    ended = [(state.get("lastState") or {}).get("terminated", {}).get("finishedAt") for state in states]
    last = max(filter(None, ended), default=None)
    return f"{count} ({_since(last, now)} ago)" if count and last else str(count)


# -- nodes ------------------------------------------------------------------------------------------------------------


def _node_status(one: Object, _now: float) -> object:
    ready = next((c["status"] for c in one["status"].get("conditions", ()) if c["type"] == "Ready"), None)
    closed = one["spec"].get("unschedulable")
    return {"True": "Ready", None: "Unknown"}.get(ready, "NotReady") + (",SchedulingDisabled" if closed else "")


def _roles(one: Object, _now: float) -> object:
    labels = one["metadata"].get("labels") or {}
    return ",".join(sorted(key.removeprefix(ROLE) for key in labels if key.startswith(ROLE))) or NONE


def _internal(one: Object, _now: float) -> object:
    return next((a["address"] for a in one["status"].get("addresses", ()) if a["type"] == "InternalIP"), NONE)


# -- workloads --------------------------------------------------------------------------------------------------------


def _of_replicas(one: Object, _now: float) -> object:
    return f"{one['status'].get('readyReplicas', 0)}/{one['spec'].get('replicas', 1)}"


def _containers(field: str) -> Callable[[Object, float], object]:
    def cell(one: Object, _now: float) -> object:
        return ",".join(str(c.get(field, "")) for c in one["spec"]["template"]["spec"]["containers"])

    return cell


def _selector(one: Object, _now: float) -> object:
    return selectors.written(one["spec"]["selector"])


def _node_selector(one: Object, _now: float) -> object:
    return _pairs(one["spec"]["template"]["spec"].get("nodeSelector"))


IMAGES = (
    Column("Containers", _containers("name"), True),
    Column("Images", _containers("image"), True),
    Column("Selector", _selector, True),
)


# -- others -----------------------------------------------------------------------------------------------------------


def _last_seen(one: Object, now: float) -> object:
    return _since(one.get("lastTimestamp") or one.get("eventTime"), now)


def _about(one: Object, _now: float) -> object:
    return f"{one['involvedObject']['kind'].lower()}/{one['involvedObject']['name']}"


def _ports(one: Object, _now: float) -> object:
    forms = ((port, "{port}:{nodePort}" if "nodePort" in port else "{port}") for port in one["spec"].get("ports", ()))
    return ",".join(f"{form}/{{protocol}}".format(**port) for port, form in forms) or NONE


def _ends(one: Object, _now: float) -> object:
    return ",".join(address for end in one.get("endpoints") or [] for address in end["addresses"]) or "<unset>"


def _old_ends(one: Object, _now: float) -> object:
    parts = one.get("subsets") or []
    found = [
        f"{a['ip']}:{port['port']}"
        for part in parts
        for a in part.get("addresses", ())
        for port in part.get("ports", ())
    ]
    return ",".join(found) or NONE


def _count(field: str) -> Callable[[Object, float], object]:
    return lambda one, _now: len(one.get(field) or {})


def _path(name: str, path: str, otherwise: str = "", *, wide: bool = False, is_date: bool = False) -> Column:
    """A column with what kubectl's jsonpath finds."""

    def cell(one: Object, now: float) -> object:
        try:
            found = jsonpath.find(path, one)
        except (LookupError, TypeError):
            found = ""
        return _since(found, now) if found and is_date else found or otherwise

    return Column(name, cell, wide)


NAME, AGE = Column("Name", _name), Column("Age", _age)
BINDING = (
    NAME,
    _path("Role", "{.roleRef.kind}/{.roleRef.name}"),
    AGE,
    _path("Users", "{.subjects[?(@.kind=='User')].name}", wide=True),
    _path("Groups", "{.subjects[?(@.kind=='Group')].name}", wide=True),
    _path("ServiceAccounts", "{range .subjects[?(@.kind=='ServiceAccount')]}{.namespace}/{.name} {end}", wide=True),
)
COLUMNS: Mapping[str, Sequence[Column]] = {
    "Pod": (
        NAME,
        Column("Ready", _pod_ready),
        Column("Status", _pod_status),
        Column("Restarts", _restarts),
        AGE,
        Column("IP", _at("status", "podIP", otherwise=NONE), True),
        Column("Node", _at("spec", "nodeName", otherwise=NONE), True),
        Column("Nominated Node", _at("status", "nominatedNodeName", otherwise=NONE), True),
        Column("Readiness Gates", lambda _one, _now: NONE, True),
    ),
    "Node": (
        NAME,
        Column("Status", _node_status),
        Column("Roles", _roles),
        AGE,
        Column("Version", _at("status", "nodeInfo", "kubeletVersion", otherwise="")),
        Column("Internal-IP", _internal, True),
        Column("External-IP", lambda _one, _now: NONE, True),
        Column("OS-Image", _at("status", "nodeInfo", "osImage"), True),
        Column("Kernel-Version", _at("status", "nodeInfo", "kernelVersion"), True),
        Column("Container-Runtime", _at("status", "nodeInfo", "containerRuntimeVersion"), True),
    ),
    "Deployment": (
        NAME,
        Column("Ready", _of_replicas),
        Column("Up-to-date", _at("status", "updatedReplicas")),
        Column("Available", _at("status", "availableReplicas")),
        AGE,
        *IMAGES,
    ),
    "DaemonSet": (
        NAME,
        Column("Desired", _at("status", "desiredNumberScheduled")),
        Column("Current", _at("status", "currentNumberScheduled")),
        Column("Ready", _at("status", "numberReady")),
        Column("Up-to-date", _at("status", "updatedNumberScheduled")),
        Column("Available", _at("status", "numberAvailable")),
        Column("Node Selector", _node_selector),
        AGE,
        *IMAGES,
    ),
    "ReplicaSet": (
        NAME,
        Column("Desired", _at("spec", "replicas")),
        Column("Current", _at("status", "replicas")),
        Column("Ready", _at("status", "readyReplicas")),
        AGE,
        *IMAGES,
    ),
    "Event": (
        Column("Last Seen", _last_seen),
        Column("Type", _at("type")),
        Column("Reason", _at("reason")),
        Column("Object", _about),
        Column("Message", _at("message")),
    ),
    "Service": (
        NAME,
        Column("Type", _at("spec", "type", otherwise="ClusterIP")),
        Column("Cluster-IP", _at("spec", "clusterIP", otherwise=NONE)),
        Column("External-IP", lambda _one, _now: NONE),
        Column("Port(s)", _ports),
        AGE,
        Column("Selector", lambda one, _now: _pairs(one["spec"].get("selector")), True),
    ),
    "EndpointSlice": (
        NAME,
        Column("AddressType", _at("addressType")),
        Column("Ports", lambda one, _now: ",".join(str(port["port"]) for port in one.get("ports") or [])),
        Column("Endpoints", _ends),
        AGE,
    ),
    "Endpoints": (NAME, Column("Endpoints", _old_ends), AGE),
    "Namespace": (NAME, Column("Status", _at("status", "phase", otherwise="Active")), AGE),
    "ConfigMap": (NAME, Column("Data", _count("data")), AGE),
    "Secret": (NAME, Column("Type", _at("type", otherwise="Opaque")), Column("Data", _count("data")), AGE),
    "Lease": (NAME, Column("Holder", _at("spec", "holderIdentity", otherwise="")), AGE),
    **dict.fromkeys(("RoleBinding", "ClusterRoleBinding"), BINDING),
    **dict.fromkeys(
        ("Role", "ClusterRole", "CustomResourceDefinition"),
        (NAME, _path("Created At", "{.metadata.creationTimestamp}")),
    ),
    "ServiceAccount": (NAME, Column("Secrets", _count("secrets")), AGE),
    "StatefulSet": (NAME, Column("Ready", _of_replicas), AGE, *IMAGES[:2]),
    "CronJob": (
        NAME,
        _path("Schedule", "{.spec.schedule}"),
        _path("Timezone", "{.spec.timeZone}", NONE),
        Column("Suspend", lambda one, _now: str(one["spec"]["suspend"])),
        Column("Active", lambda one, _now: len(one["status"].get("active", ()))),
        _path("Last Schedule", "{.status.lastScheduleTime}", NONE, is_date=True),
        AGE,
    ),
    "ComponentStatus": (
        NAME,
        _path("Status", "{.conditions[0].type}"),
        _path("Message", "{.conditions[0].message}"),
        _path("Error", ""),
    ),
    "PodDisruptionBudget": (
        NAME,
        _path("Min Available", "{.spec.minAvailable}", "N/A"),
        _path("Max Unavailable", "{.spec.maxUnavailable}", "N/A"),
        _path("Allowed Disruptions", "{.status.disruptionsAllowed}"),
        AGE,
    ),
    "ControllerRevision": (
        NAME,
        Column(
            "Controller",
            lambda one, _now: (
                "{kind}/{name}".format(**one["metadata"]["ownerReferences"][0]).lower().replace("/", ".apps/")
            ),
        ),
        Column("Revision", _at("revision")),
        AGE,
    ),
}


def columns(kind: str, version: Object | None = None) -> Sequence[Column]:
    """``version``: of the CustomResourceDefinition of that kind."""
    own = [
        _path(one["name"], f"{{{one['jsonPath']}}}", wide=one.get("priority", 0) > 0, is_date=one["type"] == "date")
        for one in (version or {}).get("additionalPrinterColumns", ())
    ]
    return (NAME, *own) if own else COLUMNS.get(kind, (NAME, AGE))


def metadata(item: Object) -> Object:
    return {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": item["metadata"]}


def table(columns: Sequence[Column], objects: Sequence[Object], now: float, *, version: str, whole: bool) -> Object:
    """A Table of ``objects``; with ``whole`` each row has all of its object, not only its metadata. ``now``: seconds
    since 1970."""
    described = [
        {"name": one.name, "type": "string", "format": "name" if one.name == "Name" else "", "priority": int(one.wide)}
        for one in columns
    ]
    rows = [
        {"cells": [column.cell(one, now) for column in columns], "object": one if whole else metadata(one)}
        for one in objects
    ]
    return {
        "kind": "Table",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": {"resourceVersion": version},
        "columnDefinitions": described,
        "rows": rows,
    }
