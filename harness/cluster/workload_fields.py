"""The fields of a Deployment or DaemonSet that a view keeps besides its main container and its pod counts.

These are the settings that plans rely on but do not change, the annotations that identify the owning Helm release, and
the address variables in containers that do not use them.

Since kubectl 1.22, ``kubectl set env`` without ``-c`` also sets a variable in each init container. The Kube-OVN
documentation and the exports of ovnswap before 0.8.0 use that form. The copy has no effect on the servers, but a
rollout replaces every pod in which it differs from the template.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from harness.cluster.liveness_probe import LivenessProbe, read_liveness_probe, shows_probe_settings

type Object = Mapping[str, Any]

ADDRESS_VARIABLES = ("NODE_IPS", "OVN_DB_IPS")

type OtherAddresses = Mapping[str, Mapping[str, str]]
"""The address variables of each container and init container except the main one, by the container's name."""

_CHART_AND_VERSION = re.compile(r"(?P<chart>kube-?ovn)-(?P<version>v?\d+\.\d+\.\d+[\w.+-]*)", re.ASCII)
_CHART_V2_AND_VERSION = re.compile(r"(?P<chart>kube-ovn-v2)-(?P<version>v?\d+\.\d+\.\d+[\w.-]*)", re.ASCII)
# Anyone who can edit a workload can set its annotations. Helm accepts only these names, and none looks like an option.
_DNS_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?")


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
    shows_probes: bool = field(default=False, repr=False, compare=False)
    liveness_probe: LivenessProbe | None = field(default=None, repr=False, compare=False)
    """The probe that limits a container's start. None means that there is none only if ``shows_probes`` is true."""


def read_workload_settings(item: Object, container: Object) -> WorkloadSettings:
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
        shows_probes=shows_probe_settings(container),
        liveness_probe=read_liveness_probe(container),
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


def read_node_affinity_terms(placement: Object) -> list[Object] | None:
    """Return the terms of the required node affinity, or None if the pod has no such affinity."""
    affinity = (placement.get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution")
    return list(required.get("nodeSelectorTerms") or []) if required else None


def read_other_addresses(pod_spec: Mapping[str, Any], main: str) -> OtherAddresses:
    """Return the address variables of the containers in ``pod_spec`` that are not named ``main``."""
    return {
        container["name"]: {
            variable["name"]: variable.get("value", "")
            for variable in container.get("env") or ()
            if variable["name"] in ADDRESS_VARIABLES
        }
        for container in (*(pod_spec.get("initContainers") or ()), *pod_spec["containers"])
        if container["name"] != main
    }


def have_same_addresses(pod: OtherAddresses | None, template: OtherAddresses | None) -> bool:
    """Check whether a pod has its template's addresses. Containers that a webhook has added to the pod are ignored."""
    if pod is None or template is None:
        return True
    return all(pod.get(name, {}) == variables for name, variables in template.items())


def with_variable(containers: OtherAddresses | None, variable: str, value: str) -> OtherAddresses | None:
    """Return the result of setting ``variable`` in each of the ``containers``."""
    if containers is None or variable not in ADDRESS_VARIABLES:
        return containers
    return {name: {**variables, variable: value} for name, variables in containers.items()}


@dataclass(frozen=True, slots=True)
class HelmAnnotations:
    """The Helm release of a workload. A field is "" if the metadata does not give it.

    Helm sets the name and the namespace on every object. Only ovs-ovn has the chart's name and version, which chart v1
    puts in an annotation and chart v2 in a label.
    """

    release_name: str = ""
    release_namespace: str = ""
    chart: str = ""
    chart_version: str = ""


def read_helm_annotations(metadata: Mapping[str, Any]) -> HelmAnnotations:
    """Return the valid Helm annotations in an object's ``metadata``."""
    annotations = metadata.get("annotations") or {}
    labels = metadata.get("labels") or {}
    match = _CHART_AND_VERSION.fullmatch(str(annotations.get("chart-version", "")))
    if match is None:
        match = _CHART_V2_AND_VERSION.fullmatch(str(labels.get("helm.sh/chart", "")))
    return HelmAnnotations(
        release_name=_read_name(annotations, "meta.helm.sh/release-name"),
        release_namespace=_read_name(annotations, "meta.helm.sh/release-namespace"),
        chart=match["chart"] if match else "",
        chart_version=match["version"] if match else "",
    )


def _read_name(annotations: Mapping[str, Any], key: str) -> str:
    name = str(annotations.get(key, ""))
    return name if _DNS_NAME.fullmatch(name) else ""
