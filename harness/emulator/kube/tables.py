"""Build the Table responses that ``kubectl get`` prints.

The API server computes the cells, and kubectl only aligns them. The columns follow pkg/printers/internalversion in
kubernetes/kubernetes, and ages follow util/duration in apimachinery.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from itertools import product
from typing import Any, NamedTuple

from fake_kube import selectors
from fake_kube.objects import Object
from harness.cluster.kube_objects import parse_timestamp, pod_status_reason
from harness.emulator.kube import jsonpath

EMPTY_CELL = "<none>"
ROLE_LABEL_PREFIX = "node-role.kubernetes.io/"
_SECONDS_PER_UNIT = {"s": 1, "m": 60, "h": 3600, "d": 86400, "y": 365 * 86400}
_AGE_FORMATS = (
    *((120, "s"), (600, "ms"), (3 * 3600, "m"), (8 * 3600, "hm"), (48 * 3600, "h"), (8 * 86400, "dh")),
    *((2 * _SECONDS_PER_UNIT["y"], "d"), (8 * _SECONDS_PER_UNIT["y"], "yd"), (math.inf, "y")),
)
"""Pairs of an exclusive upper limit in seconds and the units used for ages below that limit."""


class Column(NamedTuple):
    """A table column. If ``wide`` is set, it appears only with ``-o wide``."""

    name: str
    cell: Callable[[Object, float], object]
    wide: bool = False


def format_duration(seconds: float) -> str:
    """Format a duration like apimachinery's HumanDuration."""
    whole = int(seconds)
    if whole < 0:
        return "0s" if whole >= -1 else "<invalid>"
    units = next(units for limit, units in _AGE_FORMATS if whole < limit)
    big, rest = divmod(whole, _SECONDS_PER_UNIT[units[0]])
    small = rest // _SECONDS_PER_UNIT[units[-1]]
    return f"{big}{units[0]}" + f"{small}{units[-1]}" * bool(small)


def _format_age(text: str | None, now: float) -> str:
    timestamp = parse_timestamp(text)
    return format_duration(now - timestamp) if timestamp is not None else "<unknown>"


def _field_cell(*path: str, otherwise: object = 0) -> Callable[[Object, float], object]:
    """Return a cell function that reads the field at ``path``, with ``otherwise`` as the default."""

    def cell(item: Object, _now: float) -> object:
        value: Any = item
        for key in path:
            value = (value or {}).get(key)
        return value if value is not None else otherwise

    return cell


def _format_labels(labels: Mapping[str, str] | None) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted((labels or {}).items())) or EMPTY_CELL


def _pod_ready(item: Object, _now: float) -> object:
    states = item.get("status", {}).get("containerStatuses") or []
    ready = sum(bool(state.get("ready")) and "running" in state.get("state", {}) for state in states)
    return f"{ready}/{len(item['spec']['containers'])}"


def _restarts_cell(item: Object, now: float) -> object:
    states = item.get("status", {}).get("containerStatuses") or []
    count = sum(state.get("restartCount", 0) for state in states)
    ended = [(state.get("lastState") or {}).get("terminated", {}).get("finishedAt") for state in states]
    last = max(filter(None, ended), default=None)
    return f"{count} ({_format_age(last, now)} ago)" if count and last else str(count)


def _node_status(item: Object, _now: float) -> object:
    ready = next((c["status"] for c in item["status"].get("conditions", ()) if c["type"] == "Ready"), None)
    is_cordoned = item["spec"].get("unschedulable")
    return {"True": "Ready", None: "Unknown"}.get(ready, "NotReady") + (",SchedulingDisabled" if is_cordoned else "")


def _roles_cell(item: Object, _now: float) -> object:
    labels = item["metadata"].get("labels") or {}
    return (
        ",".join(sorted(key.removeprefix(ROLE_LABEL_PREFIX) for key in labels if key.startswith(ROLE_LABEL_PREFIX)))
        or EMPTY_CELL
    )


def _ports_cell(item: Object, _now: float) -> object:
    forms = ((port, "{port}:{nodePort}" if "nodePort" in port else "{port}") for port in item["spec"].get("ports", ()))
    return ",".join(f"{form}/{{protocol}}".format(**port) for port, form in forms) or EMPTY_CELL


def _legacy_endpoints(item: Object, _now: float) -> object:
    parts = (product(part.get("addresses", ()), part.get("ports", ())) for part in item.get("subsets") or ())
    return ",".join(f"{address['ip']}:{port['port']}" for part in parts for address, port in part) or EMPTY_CELL


def _jsonpath_column(name: str, path: str, otherwise: str = "", *, wide: bool = False, is_date: bool = False) -> Column:
    """Return a column that evaluates a JSONPath template and strips a trailing comma from the result."""

    def cell(item: Object, now: float) -> object:
        try:
            value = jsonpath.find(path, item).removesuffix(",")
        except LookupError, TypeError:
            value = ""
        return _format_age(value, now) if value and is_date else value or otherwise

    return Column(name, cell, wide)


NAME, AGE = (
    Column("Name", _field_cell("metadata", "name")),
    _jsonpath_column("Age", "{.metadata.creationTimestamp}", "<unknown>", is_date=True),
)
READY_COLUMN = Column(
    "Ready", lambda item, _: f"{item['status'].get('readyReplicas', 0)}/{item['spec'].get('replicas', 1)}"
)
DATA_COLUMN = Column("Data", lambda item, _: len(item.get("data") or {}))
IMAGE_COLUMNS = (
    _jsonpath_column("Containers", "{range .spec.template.spec.containers[*]}{.name},{end}", wide=True),
    _jsonpath_column("Images", "{range .spec.template.spec.containers[*]}{.image},{end}", wide=True),
    Column("Selector", lambda item, _: selectors.format_selector(item["spec"]["selector"]), True),
)
ROLE_BINDING_COLUMNS = (
    NAME,
    _jsonpath_column("Role", "{.roleRef.kind}/{.roleRef.name}"),
    AGE,
    _jsonpath_column("Users", "{.subjects[?(@.kind=='User')].name}", wide=True),
    _jsonpath_column("Groups", "{.subjects[?(@.kind=='Group')].name}", wide=True),
    _jsonpath_column(
        "ServiceAccounts", "{range .subjects[?(@.kind=='ServiceAccount')]}{.namespace}/{.name} {end}", wide=True
    ),
)
COLUMNS_BY_KIND: Mapping[str, Sequence[Column]] = {
    "Pod": (
        NAME,
        Column("Ready", _pod_ready),
        Column(
            "Status",
            lambda item, _: (
                "Terminating" if item["metadata"].get("deletionTimestamp") else pod_status_reason(item) or "Running"
            ),
        ),
        Column("Restarts", _restarts_cell),
        AGE,
        Column("IP", _field_cell("status", "podIP", otherwise=EMPTY_CELL), True),
        Column("Node", _field_cell("spec", "nodeName", otherwise=EMPTY_CELL), True),
        Column("Nominated Node", _field_cell("status", "nominatedNodeName", otherwise=EMPTY_CELL), True),
        Column("Readiness Gates", lambda *_: EMPTY_CELL, True),
    ),
    "Node": (
        NAME,
        Column("Status", _node_status),
        Column("Roles", _roles_cell),
        AGE,
        Column("Version", _field_cell("status", "nodeInfo", "kubeletVersion", otherwise="")),
        _jsonpath_column("Internal-IP", "{.status.addresses[?(@.type=='InternalIP')].address}", EMPTY_CELL, wide=True),
        Column("External-IP", lambda *_: EMPTY_CELL, True),
        Column("OS-Image", _field_cell("status", "nodeInfo", "osImage"), True),
        Column("Kernel-Version", _field_cell("status", "nodeInfo", "kernelVersion"), True),
        Column("Container-Runtime", _field_cell("status", "nodeInfo", "containerRuntimeVersion"), True),
    ),
    "Deployment": (
        NAME,
        READY_COLUMN,
        Column("Up-to-date", _field_cell("status", "updatedReplicas")),
        Column("Available", _field_cell("status", "availableReplicas")),
        AGE,
        *IMAGE_COLUMNS,
    ),
    "DaemonSet": (
        NAME,
        Column("Desired", _field_cell("status", "desiredNumberScheduled")),
        Column("Current", _field_cell("status", "currentNumberScheduled")),
        Column("Ready", _field_cell("status", "numberReady")),
        Column("Up-to-date", _field_cell("status", "updatedNumberScheduled")),
        Column("Available", _field_cell("status", "numberAvailable")),
        Column("Node Selector", lambda item, _: _format_labels(item["spec"]["template"]["spec"].get("nodeSelector"))),
        AGE,
        *IMAGE_COLUMNS,
    ),
    "ReplicaSet": (
        NAME,
        Column("Desired", _field_cell("spec", "replicas")),
        Column("Current", _field_cell("status", "replicas")),
        Column("Ready", _field_cell("status", "readyReplicas")),
        AGE,
        *IMAGE_COLUMNS,
    ),
    "Event": (
        Column("Last Seen", lambda item, now: _format_age(item.get("lastTimestamp") or item.get("eventTime"), now)),
        Column("Type", _field_cell("type")),
        Column("Reason", _field_cell("reason")),
        Column("Object", lambda item, _: f"{item['involvedObject']['kind'].lower()}/{item['involvedObject']['name']}"),
        Column("Message", _field_cell("message")),
    ),
    "Service": (
        NAME,
        Column("Type", _field_cell("spec", "type", otherwise="ClusterIP")),
        Column("Cluster-IP", _field_cell("spec", "clusterIP", otherwise=EMPTY_CELL)),
        Column("External-IP", lambda *_: EMPTY_CELL),
        Column("Port(s)", _ports_cell),
        AGE,
        Column("Selector", lambda item, _: _format_labels(item["spec"].get("selector")), True),
    ),
    "EndpointSlice": (
        NAME,
        Column("AddressType", _field_cell("addressType")),
        _jsonpath_column("Ports", "{range .ports[*]}{.port},{end}"),
        _jsonpath_column("Endpoints", "{range .endpoints[*].addresses[*]}{@},{end}", "<unset>"),
        AGE,
    ),
    "Endpoints": (NAME, Column("Endpoints", _legacy_endpoints), AGE),
    "Namespace": (NAME, Column("Status", _field_cell("status", "phase", otherwise="Active")), AGE),
    "ConfigMap": (NAME, DATA_COLUMN, AGE),
    "Secret": (NAME, Column("Type", _field_cell("type", otherwise="Opaque")), DATA_COLUMN, AGE),
    "Lease": (NAME, Column("Holder", _field_cell("spec", "holderIdentity", otherwise="")), AGE),
    **dict.fromkeys(("RoleBinding", "ClusterRoleBinding"), ROLE_BINDING_COLUMNS),
    **dict.fromkeys(
        ("Role", "ClusterRole", "CustomResourceDefinition"),
        (NAME, _jsonpath_column("Created At", "{.metadata.creationTimestamp}")),
    ),
    "ServiceAccount": (NAME, Column("Secrets", lambda item, _: len(item.get("secrets") or ())), AGE),
    "StatefulSet": (NAME, READY_COLUMN, AGE, *IMAGE_COLUMNS[:2]),
    "CronJob": (
        NAME,
        _jsonpath_column("Schedule", "{.spec.schedule}"),
        _jsonpath_column("Timezone", "{.spec.timeZone}", EMPTY_CELL),
        Column("Suspend", lambda item, _: str(item["spec"]["suspend"])),
        Column("Active", lambda item, _: len(item["status"].get("active", ()))),
        _jsonpath_column("Last Schedule", "{.status.lastScheduleTime}", EMPTY_CELL, is_date=True),
        AGE,
    ),
    "ComponentStatus": (
        NAME,
        _jsonpath_column("Status", "{.conditions[0].type}"),
        _jsonpath_column("Message", "{.conditions[0].message}"),
        _jsonpath_column("Error", ""),
    ),
    "PodDisruptionBudget": (
        NAME,
        _jsonpath_column("Min Available", "{.spec.minAvailable}", "N/A"),
        _jsonpath_column("Max Unavailable", "{.spec.maxUnavailable}", "N/A"),
        _jsonpath_column("Allowed Disruptions", "{.status.disruptionsAllowed}"),
        AGE,
    ),
    "ControllerRevision": (
        NAME,
        _jsonpath_column("Controller", "daemonset.apps/{.metadata.ownerReferences[0].name}"),
        Column("Revision", _field_cell("revision")),
        AGE,
    ),
}


def columns(kind: str, version: Object | None = None) -> Sequence[Column]:
    """Return the columns for a kind. ``version`` is the CustomResourceDefinition's version entry, if any."""
    custom = [
        _jsonpath_column(
            column["name"],
            f"{{{column['jsonPath']}}}",
            wide=column.get("priority", 0) > 0,
            is_date=column["type"] == "date",
        )
        for column in (version or {}).get("additionalPrinterColumns", ())
    ]
    return (NAME, *custom) if custom else COLUMNS_BY_KIND.get(kind, (NAME, AGE))


def metadata(item: Object) -> Object:
    return {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": item["metadata"]}


def build_table(
    columns: Sequence[Column], objects: Sequence[Object], now: float, *, version: str, whole: bool
) -> Object:
    """Build a Table of ``objects``.

    If ``whole`` is set, each row includes the full object instead of only its metadata. ``now`` is in seconds since the
    epoch.
    """
    definitions = [
        {
            "name": definition.name,
            "type": "string",
            "format": "name" if definition.name == "Name" else "",
            "priority": int(definition.wide),
        }
        for definition in columns
    ]
    rows = [
        {"cells": [column.cell(item, now) for column in columns], "object": item if whole else metadata(item)}
        for item in objects
    ]
    return {
        "kind": "Table",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": {"resourceVersion": version},
        "columnDefinitions": definitions,
        "rows": rows,
    }
