"""Extract the facts about a workload that the lab and the plans rely on, from a chart's object or from the lab's."""

from collections.abc import Iterable
from typing import Any

from fake_kube.start_script import VERSION_COMPATIBILITY
from harness.cluster import CENTRAL
from harness.cluster.installation import CONTAINER_DIRECTORY, parse_installation
from harness.cluster.kube_objects import container_environment, parse_workload
from harness.cluster.workload_fields import ADDRESS_VARIABLES, Object, read_node_affinity_terms
from harness.errors import Refused

type Facts = dict[str, Any]
"""The facts about one workload, by name. Each value is valid JSON."""

REFUSAL_PREFIX = "refused: "
"""The start of the fact ``readByOvnswap`` if ovnswap does not support the installation."""
_PROBE_DEFAULTS = {
    "initialDelaySeconds": 0,
    "periodSeconds": 10,
    "timeoutSeconds": 1,
    "failureThreshold": 3,
    "successThreshold": 1,
}
"""The values that the API server gives to the fields that a chart omits."""
_VERSION_LABELS = ("helm.sh/chart", "app.kubernetes.io/version", "app.kubernetes.io/managed-by")
"""Helm's own labels. No selector uses them, and they differ in every release."""


def extract_facts(item: Object) -> Facts:
    """Return the facts about the Deployment or DaemonSet ``item``."""
    spec, pod = item["spec"], item["spec"]["template"]["spec"]
    main, labels = pod["containers"][0], spec["template"]["metadata"]["labels"]
    variables = container_environment(pod, main["name"])
    facts = {
        "kind": item["kind"],
        "namespace": item["metadata"]["namespace"],
        "replicas": spec.get("replicas"),
        "strategy": _describe_strategy(item),
        "minReadySeconds": spec.get("minReadySeconds", 0),
        "selector": _format_labels(spec["selector"]["matchLabels"].items()),
        "labels": _format_labels(pair for pair in labels.items() if pair[0] not in _VERSION_LABELS),
        "nodeSelector": _format_labels(pod.get("nodeSelector", {}).items()),
        "nodeAffinity": [_describe_term(term) for term in read_node_affinity_terms(pod) or ()],
        "onePodPerNode": _has_anti_affinity(pod, labels),
        "tolerations": sorted(map(_describe_toleration, pod.get("tolerations") or ())),
        "hostNetwork": pod.get("hostNetwork", False),
        "terminationGracePeriodSeconds": pod.get("terminationGracePeriodSeconds", 30),
        "containers": [container["name"] for container in pod["containers"]],
        "initContainers": [container["name"] for container in pod.get("initContainers") or ()],
        "databaseDirectory": _find_mounted_directory(pod, main),
        **{name: _describe_probe(main.get(name)) for name in ("startupProbe", "readinessProbe", "livenessProbe")},
        **{name: variables.get(name) for name in (*ADDRESS_VARIABLES, VERSION_COMPATIBILITY, "ENABLE_SSL")},
    }
    if item["metadata"]["name"] == CENTRAL:
        facts["command"] = " ".join(main.get("command", ()))
        facts |= {name: variables.get(name) for name in ("ENABLE_COMPACT", "OVN_LEADER_PROBE_INTERVAL")}
        facts["readByOvnswap"] = _describe_installation(item)
    return facts


def _describe_installation(central: Object) -> str:
    """Return the settings that ovnswap's own parsers read from ``central``, or the reason for their refusal."""
    try:
        installation = parse_installation(central, [], uid="")
    except Refused as refusal:
        return f"{REFUSAL_PREFIX}{refusal.seen}"
    workload = parse_workload(central["kind"], central, installation.container)
    settings = (installation.namespace, "=".join(installation.label), installation.directory, installation.container)
    return " ".join((*settings, workload.app, workload.env["NODE_IPS"]))


def _describe_strategy(item: Object) -> str:
    is_daemonset = item["kind"] == "DaemonSet"
    strategy = item["spec"].get("updateStrategy" if is_daemonset else "strategy") or {}
    if (name := strategy.get("type", "RollingUpdate")) != "RollingUpdate":
        return str(name)
    surge, unavailable = (0, 1) if is_daemonset else ("25%", "25%")
    limits = strategy.get("rollingUpdate") or {}
    return f"maxSurge={limits.get('maxSurge', surge)} maxUnavailable={limits.get('maxUnavailable', unavailable)}"


def _format_labels(labels: Iterable[tuple[str, str]]) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted(labels))


def _describe_term(term: Object) -> str:
    expressions = term["matchExpressions"]
    return " and ".join(f"{each['key']} {each['operator']} {each.get('values', [])}" for each in expressions)


def _has_anti_affinity(pod: Object, labels: Object) -> bool:
    anti_affinity = (pod.get("affinity") or {}).get("podAntiAffinity") or {}
    return any(
        term["topologyKey"] == "kubernetes.io/hostname"
        and term["labelSelector"]["matchLabels"].items() <= labels.items()
        for term in anti_affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or ()
    )


def _describe_toleration(toleration: Object) -> str:
    """Return ``KEY=VALUE:EFFECT:SECONDS``, with ``*`` for each part that does not limit the toleration."""
    key, value, effect, seconds = (
        toleration.get(name, "*") for name in ("key", "value", "effect", "tolerationSeconds")
    )
    return f"{key}={value}:{effect}:{seconds}"


def _describe_probe(probe: Object | None) -> str | None:
    if probe is None:
        return None
    action = " ".join(probe["exec"]["command"]) if "exec" in probe else "network"
    return " ".join([action, *(f"{name}={probe.get(name, default)}" for name, default in _PROBE_DEFAULTS.items())])


def _find_mounted_directory(pod: Object, container: Object) -> str | None:
    """Return the node's directory that ``container`` has as its database directory, or None."""
    names = [mount["name"] for mount in container.get("volumeMounts", ()) if mount["mountPath"] == CONTAINER_DIRECTORY]
    volumes = (volume for volume in pod.get("volumes", ()) if volume["name"] in names)
    return next((volume["hostPath"]["path"] for volume in volumes if "hostPath" in volume), None)
