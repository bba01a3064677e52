"""Convert Kubernetes JSON objects to the harness's types. These functions do not contact the API server."""

import ipaddress
import math
import re
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

from harness.cluster import Node, Pod, RolloutStatus, Workload, installers, rollouts, saved_fields, workload_fields
from harness.cluster.client_lists import omit_unused
from harness.cluster.evidence import find_pod_messages
from harness.cluster.kube_ovn_releases import release_of_image
from harness.cluster.rollout_order import BRAKE, HOLD_SECONDS
from harness.cluster.sizes import read_memory_limit
from harness.cluster.workload_fields import Object, read_helm_annotations, read_other_addresses


def parse_node(item: Object, listed: tuple[str, ...]) -> Node:
    """Convert a Kubernetes Node object. ``listed`` holds the addresses in NODE_IPS.

    If the node has several internal addresses, ``listed`` determines which of them Raft uses.
    """
    meta, status = item["metadata"], item.get("status", {})
    internal = [a["address"] for a in status.get("addresses") or [] if a.get("type") == "InternalIP"]
    # Prefer an address that is in NODE_IPS, written as it is there. Otherwise, use the node's first address in the IP
    # family of NODE_IPS, or else its first address.
    spelled = {canonical_address(address): address for address in listed}
    known = [spelled[canonical_address(address)] for address in internal if canonical_address(address) in spelled]
    family = [address for address in internal if listed and (":" in address) == (":" in listed[0])]
    return Node(
        name=meta["name"],
        address=next(iter(known or family or internal), ""),
        labels=dict(meta.get("labels") or {}),
        ready=(find_condition(item, "Ready") or {}).get("status") == "True",
        unschedulable=bool(item.get("spec", {}).get("unschedulable", False)),
        taints=tuple((t["key"], t.get("value", ""), t["effect"]) for t in item.get("spec", {}).get("taints") or []),
    )


def canonical_address(address: str) -> str:
    """Return the canonical notation of an address, because an IPv6 address can be written in many ways."""
    try:
        return str(ipaddress.ip_address(address.strip("[]")))
    except ValueError:
        return address


def parse_pod(item: Object, container: str, origin: float) -> Pod:
    """Convert a Pod. Times are relative to ``origin``, the zero point of the executor's clock.

    The environment comes from ``container``, or from the first container if none has that name.
    """
    meta, spec, status = item["metadata"], item["spec"], item.get("status", {})
    labels = dict(meta.get("labels") or {})
    ready = find_condition(item, "Ready") or {}
    changed = parse_timestamp(ready.get("lastTransitionTime"))
    since = changed if ready.get("status") == "True" else None
    created = parse_timestamp(meta.get("creationTimestamp"))
    owner = meta["name"].rpartition("-")[0]  # A DaemonSet's pod has the name of the DaemonSet and a random suffix.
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
        env=omit_unused(owner, container_environment(spec, container)),
        reason=pod_status_reason(item),
        created=created - origin if created is not None else None,
        messages=find_pod_messages(status, origin),
        memory_limit=read_memory_limit(container_named(spec, container)),
        release=_container_release(spec, container),
        unready_since=changed - origin if changed is not None and since is None else None,
        init_container=str(_find_failing_init_container(status).get("name", "")),
        deleted=_read_deletion_time(meta, origin),
        other_addresses=read_other_addresses(spec, container_named(spec, container)["name"]),
    )


def _read_deletion_time(meta: Object, origin: float) -> float | None:
    """Return the time of the deletion request. ``deletionTimestamp`` is the end of the grace period."""
    grace = meta.get("deletionGracePeriodSeconds")
    if not isinstance(grace, int) or (deadline := parse_timestamp(meta.get("deletionTimestamp"))) is None:
        return None
    return deadline - grace - origin


def _container_release(pod_spec: Object, container: str) -> str:
    return release_of_image(str(container_named(pod_spec, container).get("image", "")))


def _find_failing_init_container(status: Object) -> Object:
    """Return the status of the first init container that has failed or cannot start, or an empty mapping."""
    containers: list[Object] = status.get("initContainerStatuses") or []
    for container in containers:
        state = container.get("state") or {}
        has_failed = (state.get("terminated") or {}).get("exitCode", 0) != 0
        if has_failed or (state.get("waiting") or {}).get("reason", "PodInitializing") != "PodInitializing":
            return container
    return {}


def pod_status_reason(item: Object) -> str:
    """Return the STATUS that ``kubectl get pod`` shows (printPod() in kubectl), or "" if running or terminating."""
    status = item.get("status", {})
    if item["metadata"].get("deletionTimestamp"):
        return ""
    shown = str(status.get("reason") or status.get("phase", "Unknown"))
    init_container = _find_failing_init_container(status)
    for container in [init_container] if init_container else reversed(status.get("containerStatuses") or []):
        state = container.get("state") or {}
        for how in ("waiting", "terminated"):
            if how in state:
                shown = str(state[how].get("reason") or f"ExitCode:{state[how].get('exitCode', '?')}")
    if init_container:
        return f"Init:{shown}"
    return "" if shown == "Running" else shown


def is_container_running(item: Object, container: str) -> bool:
    """Check whether the container is running, so that commands can be executed in it."""
    states = (c for c in item.get("status", {}).get("containerStatuses") or [] if c.get("name") == container)
    return any("running" in (c.get("state") or {}) for c in states)


def parse_workload(kind: str, item: Object, container: str) -> Workload:
    """Convert a Deployment or a DaemonSet."""
    spec, status = item["spec"], item.get("status", {})
    daemon = kind == "DaemonSet"
    replicas = status.get("desiredNumberScheduled", 0) if daemon else spec.get("replicas", 1)
    how = spec.get("updateStrategy" if daemon else "strategy") or {}
    # Convert percentages to pod counts. maxSurge rounds up, maxUnavailable rounds down, and they cannot both be 0.
    rolling = how.get("rollingUpdate") or {}
    surge = _resolve_pod_count(rolling.get("maxSurge", 0 if daemon else "25%"), replicas, math.ceil)
    unavailable = _resolve_pod_count(rolling.get("maxUnavailable", 1 if daemon else "25%"), replicas, math.floor)
    names = (
        ("updatedNumberScheduled", "numberReady", "numberAvailable", "currentNumberScheduled")
        if daemon
        else ("updatedReplicas", "readyReplicas", "availableReplicas", "replicas")
    )
    updated, ready, available, current = (status.get(name, 0) for name in names)
    main = container_named(spec["template"]["spec"], container)
    saved, min_ready_seconds = saved_fields.read_trusted(item), spec.get("minReadySeconds", 0)
    # Plans and advice treat a rollout that minReadySeconds delays like a paused one, because neither finishes.
    is_delayed = not daemon and rollouts.is_delayed(spec)
    if is_delayed:
        min_ready_seconds = saved.get(saved_fields.TEMPORARY_MIN_READY_SECONDS, BRAKE)
    return Workload(
        kind=kind,
        name=item["metadata"]["name"],
        app=(spec["template"]["metadata"].get("labels") or {}).get("app", ""),
        replicas=replicas,
        env=omit_unused(item["metadata"]["name"], container_environment(spec["template"]["spec"], container)),
        updated=updated,
        ready=ready,
        available=available,
        current=current,
        paused=is_delayed or bool(spec.get("paused", False)),
        min_ready_seconds=min_ready_seconds,
        strategy=how.get("type", "RollingUpdate"),
        max_surge=surge,
        max_unavailable=unavailable if surge or unavailable else 1,
        managed_by=installers.find_managing_tool(item["metadata"]),
        sets_version_compatibility=sets_version_compatibility(main),
        placing=_read_placement(spec),
        saved=saved,
        settings=workload_fields.read_workload_settings(item, main),
        release=_container_release(spec["template"]["spec"], container),
        container=str(main["name"]),
        other_addresses=read_other_addresses(spec["template"]["spec"], main["name"]),
        is_status_current=status.get("observedGeneration", -1) >= item["metadata"].get("generation", 0),
        helm=read_helm_annotations(item["metadata"]),
        is_held=is_delayed,
    )


def _read_placement(spec: Object) -> dict[str, Any]:
    """Return the fields that select a workload's nodes. A missing key means that the field is unknown."""
    pod = spec["template"]["spec"]
    placement = {key: pod[key] for key in ("nodeSelector", "affinity", "tolerations") if key in pod}
    # The API server omits an empty list. It sets progressDeadlineSeconds, which shows that the object is complete.
    if "progressDeadlineSeconds" in spec:
        placement.setdefault("tolerations", [])
    return placement


def container_named(pod_spec: Object, name: str) -> Object:
    """Return the container called ``name``, or the first container if there is no such container."""
    containers: list[Object] = pod_spec["containers"]
    return next((c for c in containers if c["name"] == name), containers[0])


def container_environment(pod_spec: Object, container: str) -> dict[str, str]:
    """Return the container's environment variables, except those that use ``valueFrom``."""
    variables = container_named(pod_spec, container).get("env") or []
    return {item["name"]: item.get("value", "") for item in variables if "valueFrom" not in item}


def sets_version_compatibility(container: Object) -> bool | None:
    """Return whether OVN_VERSION_COMPATIBILITY has a value in ``container``, or None if the object does not show it.

    The value may come from a ConfigMap or a Secret. A cluster file may also omit most variables,
    including POD_IP, which every installation defines. If POD_IP is present, the list is complete, and a missing
    variable is really unset.
    """
    variables = {item["name"]: item for item in container.get("env") or []}
    if (variable := variables.get("OVN_VERSION_COMPATIBILITY")) is not None:
        return None if variable.get("valueFrom") is not None else bool(variable.get("value"))
    return False if "POD_IP" in variables and not container.get("envFrom") else None


def container_with_variable(pod_spec: Object, variable: str) -> str:
    """Return the name of the container that defines ``variable``, or of the first container if none does."""
    containers: list[Object] = pod_spec["containers"]
    having = (c["name"] for c in containers if any(e["name"] == variable for e in c.get("env") or []))
    return str(next(having, containers[0]["name"]))


def find_condition(item: Object, kind: str) -> Object | None:
    """Return the status condition of type ``kind``, or None."""
    return next((c for c in item.get("status", {}).get("conditions") or [] if c.get("type") == kind), None)


def parse_timestamp(text: str | None) -> float | None:
    """Convert an RFC 3339 timestamp to Unix time."""
    return datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp() if text else None


def _resolve_pod_count(value: Any, replicas: int, rounding: Any) -> int:
    if isinstance(value, str) and value.endswith("%"):
        return int(rounding(int(value[:-1]) * replicas / 100))
    return int(value)


def rollout_status(kind: str, item: Object) -> RolloutStatus:
    """Return the current output of ``kubectl rollout status`` (see rollout_status.go in kubectl).

    Raise ValueError with kubectl's message if the strategy is OnDelete or the progress deadline was exceeded.
    """
    meta, spec, status = item["metadata"], item["spec"], item.get("status", {})
    name = meta["name"]
    is_observed = meta.get("generation", 0) <= status.get("observedGeneration", 0)
    if kind == "DaemonSet":
        return _daemonset_status(name, spec, status, is_observed)
    if not is_observed:
        return RolloutStatus(False, "Waiting for deployment spec update to be observed...")
    progressing = find_condition(item, "Progressing")
    if progressing is not None and progressing.get("reason") == "ProgressDeadlineExceeded":
        raise ValueError(f'deployment "{name}" exceeded its progress deadline')
    desired, updated = spec.get("replicas", 1), status.get("updatedReplicas", 0)
    total, available = status.get("replicas", 0), status.get("availableReplicas", 0)
    waiting = f'Waiting for deployment "{name}" rollout to finish: '
    if updated < desired:
        return RolloutStatus(False, f"{waiting}{updated} out of {desired} new replicas have been updated...")
    if total > updated:
        return RolloutStatus(False, f"{waiting}{total - updated} old replicas are pending termination...")
    if available < updated:
        return RolloutStatus(False, f"{waiting}{available} of {updated} updated replicas are available...")
    return RolloutStatus(True, f'deployment "{name}" successfully rolled out')


def is_rolled_out(item: Object) -> bool:
    """Check whether a DaemonSet's status shows that every pod is up to date and Ready."""
    status = item.get("status", {})
    counts = {status.get(name, 0) for name in ("desiredNumberScheduled", "updatedNumberScheduled", "numberReady")}
    return len(counts) == 1 and item["metadata"].get("generation", 0) <= status.get("observedGeneration", 0)


def _daemonset_status(name: str, spec: Object, status: Object, is_observed: bool) -> RolloutStatus:
    if (spec.get("updateStrategy") or {}).get("type") != "RollingUpdate":
        raise ValueError("rollout status is only available for RollingUpdate strategy type")
    if not is_observed:
        return RolloutStatus(False, "Waiting for daemon set spec update to be observed...")
    desired, updated = status.get("desiredNumberScheduled", 0), status.get("updatedNumberScheduled", 0)
    available = status.get("numberAvailable", 0)
    waiting = f'Waiting for daemon set "{name}" rollout to finish: '
    if updated < desired:
        return RolloutStatus(False, f"{waiting}{updated} out of {desired} new pods have been updated...")
    if available < desired:
        return RolloutStatus(False, f"{waiting}{available} of {desired} updated pods are available...")
    return RolloutStatus(True, f'daemon set "{name}" successfully rolled out')


def differing_fields(expected: Any, actual: Any, field_path: str = "") -> list[str]:
    """Return the paths of the fields in ``expected`` that are missing or different in ``actual``.

    Additional fields are ignored, because the API server and admission controllers add to a pod's spec.
    """
    if expected == actual:
        return []
    if isinstance(expected, Mapping) and isinstance(actual, Mapping):
        paths = {key: f"{field_path}.{key}".strip(".") for key, value in expected.items() if value != actual.get(key)}
        return [found for key, at in paths.items() for found in differing_fields(expected[key], actual.get(key), at)]
    if (
        isinstance(expected, list)
        and isinstance(actual, list)
        and all(isinstance(element, Mapping) for element in expected)
    ):
        names, others = (
            {element["name"]: element for element in items if "name" in element} for items in (expected, actual)
        )
        if len(names) == len(expected):
            return differing_fields(names, others, field_path)
        return [] if all(element in actual for element in expected) else [field_path]
    return [field_path]


def pending_template_change(item: Object, pods: Iterable[Object], own_variable: str) -> tuple[str, ...]:
    """Return the finding for a paused Deployment ``item`` whose template has a change that ``pods`` lack, or ().

    Resuming the rollout would apply that change to the pods. The result has the format of
    :attr:`Workload.unsupported`. Changes to NODE_IPS are ignored, as are rollouts that ovnswap has paused.
    ``own_variable`` is ovnswap's field manager name, which is never reported as the author of the change.
    """
    spec = item["spec"]
    temporary = saved_fields.read_trusted(item).get(saved_fields.TEMPORARY_MIN_READY_SECONDS, BRAKE)
    if not spec.get("paused") or spec.get("minReadySeconds") in (BRAKE, HOLD_SECONDS, temporary):
        return ()
    name = item["metadata"]["name"]
    late = [
        field
        for pod in pods
        if not pod["metadata"].get("deletionTimestamp")
        for field in missing_template_fields(pod, item)
    ]
    if not late:
        return ()
    at = f"deployment/{name} -n {item['metadata']['namespace']}"
    seen = (
        f"the rollout of {name} is paused with a pending change to {late[0]}{describe_last_manager(item, own_variable)}"
    )
    todo = f"revert that change, or roll it out first: kubectl rollout resume {at}"
    return seen, "a plan would also roll out that change", todo, "ROLLOUT"


def missing_template_fields(pod: Object, item: Object) -> list[str]:
    """Return the template fields of the Deployment ``item`` that differ in ``pod``, except expected differences."""
    template, pod_spec = _without_node_ips(item["spec"]["template"]["spec"]), _without_node_ips(pod["spec"])
    fields = [
        field
        for field in differing_fields(template, pod_spec)
        if not _is_expected_difference(field, template, pod_spec)
    ]
    for key in ("labels", "annotations"):  # kubectl rollout restart only changes an annotation.
        expected, actual = (owner["metadata"].get(key) or {} for owner in (item["spec"]["template"], pod))
        fields += differing_fields(expected, actual, f"metadata.{key}")
    return fields


def _without_node_ips(pod_spec: Object) -> Object:
    """Return ``pod_spec`` without NODE_IPS in any container, because a plan compares that variable by itself."""

    def strip(container: Object) -> Object:
        return {**container, "env": [entry for entry in container.get("env") or () if entry["name"] != "NODE_IPS"]}

    return {**pod_spec, **{key: [*map(strip, pod_spec.get(key) or ())] for key in ("containers", "initContainers")}}


def _is_expected_difference(field: str, template: Object, pod_spec: Object) -> bool:
    """Check whether a difference between a pod and its template is expected.

    Admission controllers may change an image's registry, pin its digest or set its pull policy.
    """
    if not re.fullmatch(r"(?:containers|initContainers)\.[^.]+\.image", field):
        return field.endswith(".imagePullPolicy")
    key, name = field.split(".")[:2]
    images = (container_named({"containers": spec[key]}, name)["image"] for spec in (pod_spec, template))
    actual, desired = (image.rpartition("/")[2] for image in images)
    return "@" in actual or actual == desired


def describe_last_manager(item: Object, but: str, before: Object | None = None) -> str:
    """Return the text `` by NAME at TIME`` for the field manager that last changed ``item``, or "" if there is none.

    The manager named ``but`` and kube-controller-manager are ignored. If ``before`` holds an earlier version of the
    object, only later changes count. A client that only removed a field is not found, because that leaves no entry in
    ``managedFields``.
    """
    known = {
        (f.get("manager"), f.get("time")) for f in (before["metadata"].get("managedFields") or [] if before else [])
    }
    fields = [f for f in item["metadata"].get("managedFields") or [] if (f.get("manager"), f.get("time")) not in known]
    others = [f for f in fields if f.get("manager") != but and "kube-controller-manager" not in f.get("manager", "")]
    last = max(others, key=lambda f: f.get("time") or "", default=None)
    return f" by {last['manager']} at {last.get('time', 'an unknown time')}" if last is not None else ""
