"""The settings of a Deployment or DaemonSet that plans rely on but do not change."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

Object = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class WorkloadSettings:
    """Settings read from a workload's object. None means that the input does not show the setting."""

    max_surge: str
    max_unavailable: str
    """``max_surge`` and ``max_unavailable`` as they appear in a Deployment's strategy, such as ``1`` or ``25%``.

    Percentages are not converted to pod counts, because a plan changes the replica count.
    """
    progress_deadline: int | None
    has_readiness_probe: bool | None
    has_one_pod_per_node: bool | None
    """Whether pod anti-affinity or a host port keeps two of its pods off the same node."""
    controller: str
    """The owner that reconciles the object, as ``Kind/name``, or "" if there is none."""
    is_being_deleted: bool
    referenced_variables: tuple[str, ...]
    """Environment variables that get their value from ``valueFrom``."""


def read(item: Object, container: Object) -> WorkloadSettings:
    """Return the settings of the workload ``item``, whose main container is ``container``."""
    metadata, spec = item["metadata"], item["spec"]
    rolling = (spec.get("strategy") or {}).get("rollingUpdate") or {}
    # The API server sets progressDeadlineSeconds in every Deployment. If it is missing, the object comes from an older
    # cluster file, which also omits the probes and the affinity.
    is_complete = "progressDeadlineSeconds" in spec
    owners = (owner for owner in metadata.get("ownerReferences") or [] if owner.get("controller"))
    return WorkloadSettings(
        max_surge=str(rolling.get("maxSurge", "25%")),
        max_unavailable=str(rolling.get("maxUnavailable", "25%")),
        progress_deadline=int(spec["progressDeadlineSeconds"]) if is_complete else None,
        has_readiness_probe=container.get("readinessProbe") is not None if is_complete else None,
        has_one_pod_per_node=_has_one_pod_per_node(spec["template"]) if is_complete else None,
        controller=next((f"{owner.get('kind')}/{owner.get('name')}" for owner in owners), ""),
        is_being_deleted=bool(metadata.get("deletionTimestamp")),
        referenced_variables=tuple(entry["name"] for entry in container.get("env") or [] if "valueFrom" in entry),
    )


def _has_one_pod_per_node(template: Object) -> bool:
    pod, labels = template["spec"], template["metadata"].get("labels") or {}
    anti_affinity = (pod.get("affinity") or {}).get("podAntiAffinity") or {}
    terms = anti_affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or []
    # Cluster files omit the terms' selectors, so a term without matchLabels is taken to select these pods.
    selectors = ((term.get("labelSelector") or {}).get("matchLabels") or {} for term in terms)
    if any(selector.items() <= labels.items() for selector in selectors):
        return True
    # On the host network, Kubernetes treats every containerPort as a hostPort.
    ports = (port for container in pod["containers"] for port in container.get("ports") or [])
    return any(pod.get("hostNetwork") or port.get("hostPort") for port in ports)
