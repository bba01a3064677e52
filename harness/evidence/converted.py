"""Turns Kubernetes objects into the rows that tables give, so that both are combined in the same way."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.cluster import CENTRAL, Workload, kube_objects
from harness.cluster.addresses import is_ip
from harness.cluster.object_names import is_label, is_object_name
from harness.errors import BadInput
from harness.evidence.objects import Found
from harness.evidence.source import Source
from harness.evidence.tables import NodeRow, PodRow
from harness.steps.base import MONITOR


def pod(found: Found) -> PodRow | None:
    """The pod, with times in seconds since 1970; None if it has nothing to do with ovn-central.

    Raises :class:`BadInput` for an object that lacks what every pod has.
    """
    item = found.item
    try:
        name, spec = str(item["metadata"]["name"]), item["spec"]
        variables = (e.get("name") for c in spec["containers"] for e in c.get("env") or [])
        is_ours = (item["metadata"].get("labels") or {}).get("app") in (CENTRAL, MONITOR)
        if not is_ours and not any(one in ("NODE_IPS", "OVN_DB_IPS") for one in variables):
            return None
        container = CENTRAL if name.startswith(f"{CENTRAL}-") else kube_objects.container_with(spec, "OVN_DB_IPS")
        one = kube_objects.pod(item, container, 0.0)
    except (LookupError, TypeError, AttributeError, ValueError) as error:
        raise _incomplete(found, error) from None
    _check_names(found.source, {"pod": one.name or None, "node": one.node or ""}, one.address)
    return PodRow(found.source, str(item["metadata"].get("namespace", "")), one, None, since_1970=True)


def node(found: Found) -> NodeRow:
    """The node, with all its internal addresses."""
    item = found.item
    try:
        one = kube_objects.node(item, ())
        internal = [a["address"] for a in item["status"].get("addresses") or [] if a["type"] == "InternalIP"]
        version = str(item["status"]["nodeInfo"]["kubeletVersion"]).removeprefix("v").split(".")
        release = int(version[0]), int(version[1])
        if kube_objects.condition(item, "Ready") is None:
            raise KeyError("Ready")
    except (LookupError, TypeError, AttributeError, ValueError) as error:
        raise _incomplete(found, error) from None
    for address in internal or [None]:
        _check_names(found.source, {"node": one.name or None}, address)
    wrong = next((f"{key}={value}" for key, value in one.labels.items() if not is_label(key, str(value))), None)
    if wrong is not None:
        raise found.source.refused(f"{wrong!r} is no label", todo=_SAVE)
    return NodeRow(found.source, one, True, release, None, tuple(internal))


def workload(found: Found) -> Workload | None:
    """The workload, if it is ovn-central, connects to it or watches it."""
    item = found.item
    try:
        template = item["spec"]["template"]["spec"]
        name = str(item["metadata"]["name"])
        has_addresses = any(e["name"] == "OVN_DB_IPS" for c in template["containers"] for e in c.get("env") or [])
        if name not in (CENTRAL, MONITOR) and not has_addresses:
            return None
        container = CENTRAL if name == CENTRAL else kube_objects.container_with(template, "OVN_DB_IPS")
        one = kube_objects.workload(str(item["kind"]), item, container)
    except (LookupError, TypeError, AttributeError, ValueError) as error:
        raise _incomplete(found, error) from None
    _check_names(found.source, {"workload": one.name or None}, None)
    for variable in ("NODE_IPS", "OVN_DB_IPS"):
        wrong = [part for part in one.env.get(variable, "").split(",") if part.strip() and not is_ip(part.strip())]
        if wrong and one.kind != "StatefulSet":
            raise found.source.refused(f"{variable} has {wrong[0]!r}, which is no IP address", todo=_SAVE)
    return one


_SAVE = "save what kubectl prints into a file: kubectl get ... -o json >FILE"


def _incomplete(found: Found, error: Exception) -> BadInput:
    """``error``: what came of reading the object."""
    kind = found.item["kind"]
    if isinstance(error, KeyError):
        return found.source.refused(f"this {kind} has no {error.args[0]!r}, as each has", todo=_SAVE)
    seen = f"this {kind} has a value of another type than kubectl writes, such as text for a number"
    return found.source.refused(seen, todo=_SAVE)


def _check_names(source: Source, names: Mapping[str, Any], address: str | None) -> None:
    """Raises BadInput for names that must not get into a command. A pod that is not scheduled has "" as its node."""
    for kind, name in names.items():
        if name != "" and not (isinstance(name, str) and is_object_name(name)):
            raise source.refused(f"{name!r} is no {kind} name", todo=_SAVE)
    if address is not None and not is_ip(address):
        raise source.refused(f"{address!r} is no IP address", todo=_SAVE)
