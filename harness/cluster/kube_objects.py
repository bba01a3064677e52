"""Kubernetes' JSON as the harness's values. Pure: whatever asks the API server is elsewhere."""

from __future__ import annotations

import ipaddress
import math
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

from harness.cluster import Node, Pod, RolloutStatus, Workload, saved_fields, workload_settings
from harness.cluster import gitops as managers
from harness.cluster.rollout_order import BRAKE

Object = Mapping[str, Any]


def node(item: Object, listed: tuple[str, ...]) -> Node:
    """A node; ``listed`` (NODE_IPS) decides which of several internal addresses is the one that raft uses."""
    meta, status = item["metadata"], item.get("status", {})
    internal = [a["address"] for a in status.get("addresses") or [] if a.get("type") == "InternalIP"]
    # The address that is in NODE_IPS, as it is written there; otherwise the first of the same family, or the first one.
    spelled = {same(address): address for address in listed}
    known = [spelled[same(address)] for address in internal if same(address) in spelled]
    family = [address for address in internal if listed and (":" in address) == (":" in listed[0])]
    return Node(
        name=meta["name"],
        address=next(iter(known or family or internal), ""),
        labels=dict(meta.get("labels") or {}),
        ready=(condition(item, "Ready") or {}).get("status") == "True",
        unschedulable=bool(item.get("spec", {}).get("unschedulable", False)),
        taints=tuple((t["key"], t.get("value", ""), t["effect"]) for t in item.get("spec", {}).get("taints") or []),
    )


def same(address: str) -> str:
    """A canonical spelling, as an IPv6 address has many."""
    try:
        return str(ipaddress.ip_address(address.strip("[]")))
    except ValueError:
        return address


def pod(item: Object, container: str, origin: float) -> Pod:
    """A pod; ``container`` is whose environment counts (the first one if there is none of that name), ``origin`` the
    moment that the executor calls zero."""
    meta, spec, status = item["metadata"], item["spec"], item.get("status", {})
    labels = dict(meta.get("labels") or {})
    ready = condition(item, "Ready") or {}
    since = moment(ready.get("lastTransitionTime")) if ready.get("status") == "True" else None
    created = moment(meta.get("creationTimestamp"))
    return Pod(
        name=meta["name"],
        app=labels.get("app", ""),
        node=spec.get("nodeName") or None,
        address=status.get("podIP") or status.get("hostIP") or None,
        phase=status.get("phase", "Unknown"),
        ready=since is not None,
        ready_since=since - origin if since is not None else None,
        restarts=sum(c.get("restartCount", 0) for c in status.get("containerStatuses") or []),
        terminating=meta.get("deletionTimestamp") is not None,
        template=labels.get("pod-template-hash") or labels.get("controller-revision-hash", ""),
        labels=labels,
        annotations=dict(meta.get("annotations") or {}),
        env=environment(spec, container),
        reason=reason(item),
        created=created - origin if created is not None else None,
    )


def reason(item: Object) -> str:
    """Why a pod does not run, in the words that ``kubectl get pod`` has below STATUS (printPod() of kubectl); "" if it
    does, or is being deleted."""
    status = item.get("status", {})
    if item["metadata"].get("deletionTimestamp"):
        return ""
    found = str(status.get("reason") or status.get("phase", "Unknown"))
    for container in reversed(status.get("containerStatuses") or []):
        state = container.get("state") or {}
        for how in ("waiting", "terminated"):
            if how in state:
                found = str(state[how].get("reason") or f"ExitCode:{state[how].get('exitCode', '?')}")
    return "" if found == "Running" else found


def running(item: Object, container: str) -> bool:
    """Whether that container runs now, so that commands can be run in it."""
    states = (c for c in item.get("status", {}).get("containerStatuses") or [] if c.get("name") == container)
    return any("running" in (c.get("state") or {}) for c in states)


def workload(kind: str, item: Object, container: str) -> Workload:
    """A Deployment or DaemonSet."""
    spec, status = item["spec"], item.get("status", {})
    daemon = kind == "DaemonSet"
    replicas = status.get("desiredNumberScheduled", 0) if daemon else spec.get("replicas", 1)
    how = spec.get("updateStrategy" if daemon else "strategy") or {}
    # As numbers of pods: percentages are rounded up for maxSurge and down for maxUnavailable, but not both to 0.
    rolling = how.get("rollingUpdate") or {}
    surge = _pods(rolling.get("maxSurge", 0 if daemon else "25%"), replicas, math.ceil)
    unavailable = _pods(rolling.get("maxUnavailable", 1 if daemon else "25%"), replicas, math.floor)
    names = (
        ("updatedNumberScheduled", "numberReady", "numberAvailable", "currentNumberScheduled")
        if daemon
        else ("updatedReplicas", "readyReplicas", "availableReplicas", "replicas")
    )
    updated, ready, available, current = (status.get(name, 0) for name in names)
    return Workload(
        kind=kind,
        name=item["metadata"]["name"],
        app=(spec["template"]["metadata"].get("labels") or {}).get("app", ""),
        replicas=replicas,
        env=environment(spec["template"]["spec"], container),
        updated=updated,
        ready=ready,
        available=available,
        current=current,
        paused=bool(spec.get("paused", False)),
        min_ready_seconds=spec.get("minReadySeconds", 0),
        strategy=how.get("type", "RollingUpdate"),
        max_surge=surge,
        max_unavailable=unavailable if surge or unavailable else 1,
        managed_by=managers.manager(item["metadata"]),
        sets_version_compatibility=sets_version_compatibility(container_named(spec["template"]["spec"], container)),
        placing={key: spec["template"]["spec"][key] for key in _PLACING if key in spec["template"]["spec"]},
        saved=saved_fields.read(item["metadata"]),
        settings=workload_settings.read(item, container_named(spec["template"]["spec"], container)),
    )


_PLACING = ("nodeSelector", "affinity", "tolerations")


def container_named(pod_spec: Object, name: str) -> Object:
    """That container of a pod; its first one if there is none of that name."""
    containers: list[Object] = pod_spec["containers"]
    return next((c for c in containers if c["name"] == name), containers[0])


def environment(pod_spec: Object, container: str) -> dict[str, str]:
    """The variables with a literal value; variables that refer to something are left out."""
    found = container_named(pod_spec, container).get("env") or []
    return {item["name"]: item.get("value", "") for item in found if "valueFrom" not in item}


def sets_version_compatibility(container: Object) -> bool | None:
    """Return whether OVN_VERSION_COMPATIBILITY has a value in ``container``, or None if the object does not show it.

    The value may come from a ConfigMap or a Secret. Older cluster files also list only a few variables. Every
    installation defines POD_IP, which those files omit, so its presence shows that the variable was not filtered out.
    """
    variables = {item["name"]: item for item in container.get("env") or []}
    if (variable := variables.get("OVN_VERSION_COMPATIBILITY")) is not None:
        return None if variable.get("valueFrom") is not None else bool(variable.get("value"))
    return False if "POD_IP" in variables and not container.get("envFrom") else None


def container_with(pod_spec: Object, variable: str) -> str:
    """The name of the container that has ``variable``; the first one's if none has."""
    containers: list[Object] = pod_spec["containers"]
    having = (c["name"] for c in containers if any(e["name"] == variable for e in c.get("env") or []))
    return str(next(having, containers[0]["name"]))


def condition(item: Object, kind: str) -> Object | None:
    """That condition of an object's status."""
    return next((c for c in item.get("status", {}).get("conditions") or [] if c.get("type") == kind), None)


def moment(text: str | None) -> float | None:
    """An RFC 3339 time as seconds since 1970."""
    return datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp() if text else None


def _pods(value: Any, replicas: int, rounding: Any) -> int:
    if isinstance(value, str) and value.endswith("%"):
        return int(rounding(int(value[:-1]) * replicas / 100))
    return int(value)


def rollout_status(kind: str, item: Object) -> RolloutStatus:
    """What ``kubectl rollout status`` prints at this instant (kubectl's rollout_status.go).

    Raises ValueError with kubectl's text where it ends with an error: OnDelete, or progress deadline exceeded.
    """
    meta, spec, status = item["metadata"], item["spec"], item.get("status", {})
    name = meta["name"]
    seen = meta.get("generation", 0) <= status.get("observedGeneration", 0)
    if kind == "DaemonSet":
        return _daemonset_status(name, spec, status, seen)
    if not seen:
        return RolloutStatus(False, "Waiting for deployment spec update to be observed...")
    progressing = condition(item, "Progressing")
    if progressing is not None and progressing.get("reason") == "ProgressDeadlineExceeded":
        raise ValueError(f'deployment "{name}" exceeded its progress deadline')
    wanted, updated = spec.get("replicas", 1), status.get("updatedReplicas", 0)
    total, available = status.get("replicas", 0), status.get("availableReplicas", 0)
    waiting = f'Waiting for deployment "{name}" rollout to finish: '
    if updated < wanted:
        return RolloutStatus(False, f"{waiting}{updated} out of {wanted} new replicas have been updated...")
    if total > updated:
        return RolloutStatus(False, f"{waiting}{total - updated} old replicas are pending termination...")
    if available < updated:
        return RolloutStatus(False, f"{waiting}{available} of {updated} updated replicas are available...")
    return RolloutStatus(True, f'deployment "{name}" successfully rolled out')


def is_rolled_out(item: Object) -> bool:
    """Whether the status of a DaemonSet says that each pod is made from its present template, and Ready."""
    status = item.get("status", {})
    counts = {status.get(name, 0) for name in ("desiredNumberScheduled", "updatedNumberScheduled", "numberReady")}
    return len(counts) == 1 and item["metadata"].get("generation", 0) <= status.get("observedGeneration", 0)


def _daemonset_status(name: str, spec: Object, status: Object, seen: bool) -> RolloutStatus:
    if (spec.get("updateStrategy") or {}).get("type") != "RollingUpdate":
        raise ValueError("rollout status is only available for RollingUpdate strategy type")
    if not seen:
        return RolloutStatus(False, "Waiting for daemon set spec update to be observed...")
    wanted, updated = status.get("desiredNumberScheduled", 0), status.get("updatedNumberScheduled", 0)
    available = status.get("numberAvailable", 0)
    waiting = f'Waiting for daemon set "{name}" rollout to finish: '
    if updated < wanted:
        return RolloutStatus(False, f"{waiting}{updated} out of {wanted} new pods have been updated...")
    if available < wanted:
        return RolloutStatus(False, f"{waiting}{available} of {wanted} updated pods are available...")
    return RolloutStatus(True, f'daemon set "{name}" successfully rolled out')


def unlike(wanted: Any, found: Any, where: str = "") -> list[str]:
    """The names of fields that ``found`` lacks, or has with another value than ``wanted``. What it has besides does not
    count: the API server and admission add to a pod's spec."""
    if wanted == found:
        return []
    if isinstance(wanted, Mapping) and isinstance(found, Mapping):
        pairs = ((f"{where}.{key}".strip("."), value, found.get(key)) for key, value in wanted.items())
        return [one for at, value, other in pairs for one in unlike(value, other, at)]
    if isinstance(wanted, list) and isinstance(found, list) and all(isinstance(one, Mapping) for one in wanted):
        names, others = ({one["name"]: one for one in items if "name" in one} for items in (wanted, found))
        if len(names) == len(wanted):
            return unlike(names, others, where)
        return [] if all(one in found for one in wanted) else [where]
    return [where]


def held_back(item: Object, pods: Iterable[Object], ours: str) -> tuple[str, ...]:
    """What :attr:`Workload.unsupported` says of a paused Deployment if its pods lack a change of the template, which
    they would get when the rollout is resumed. NODE_IPS does not count, nor a rollout that ovnswap has paused."""
    spec = item["spec"]
    if not spec.get("paused") or spec.get("minReadySeconds") == BRAKE:
        return ()
    name = item["metadata"]["name"]
    late = [field for pod in pods if not pod["metadata"].get("deletionTimestamp") for field in lacks(pod, item)]
    if not late:
        return ()
    at = f"deployment/{name} -n {item['metadata']['namespace']}"
    seen = f"the rollout of {name} is paused, and its pods lack a change of {late[0]}{changers(item, ours)}"
    todo = f"take that change back, or let it be rolled out first: kubectl rollout resume {at}"
    return seen, "this plan would give it to them", todo, "ROLLOUT"


def lacks(pod: Object, item: Object) -> list[str]:
    """The fields of the template of the Deployment ``item`` that ``pod`` has otherwise, but for NODE_IPS."""
    template, made = item["spec"]["template"]["spec"], pod["spec"]
    return [field for field in unlike(template, made) if not _is_known(field, template, made)]


def _is_known(field: str, template: Object, made: Object) -> bool:
    """Whether ``field`` may differ in a pod though nobody has changed the template: admission may take an image from
    another registry, or by its digest, and pull it always."""
    if not field.endswith(".image"):
        return field.endswith((".env.NODE_IPS.value", ".imagePullPolicy"))
    there, wanted = (container_named(one, field.split(".")[1])["image"].rpartition("/")[2] for one in (made, template))
    return "@" in there or there == wanted


def changers(item: Object, but: str, before: Object | None = None) -> str:
    """The last other manager of the object's fields since it was as ``before``, as `` by NAME``; "" if there is none:
    taking a field away leaves no mark in ``managedFields``."""
    known = {
        (f.get("manager"), f.get("time")) for f in (before["metadata"].get("managedFields") or [] if before else [])
    }
    fields = [f for f in item["metadata"].get("managedFields") or [] if (f.get("manager"), f.get("time")) not in known]
    others = [f for f in fields if f.get("manager") != but and "kube-controller-manager" not in f.get("manager", "")]
    last = max(others, key=lambda f: f.get("time") or "", default=None)
    return f" by {last['manager']} at {last.get('time', 'an unknown time')}" if last is not None else ""
