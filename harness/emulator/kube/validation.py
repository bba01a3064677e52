"""Cross-field defaulting and validation, and the formats of names.

``rules.toml`` holds the rules for single fields and lists the sources.

Each function in :data:`VALIDATORS_BY_TYPE` receives an object, which it may modify, and the previous object ({} on
creation). It yields errors in the form ``FIELD: message``.
"""

import base64
import json
import math
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from fake_kube.objects import Object
from harness.util.quantities import parse_quantity

_LABEL, _WORD = "[a-z0-9]([-a-z0-9]*[a-z0-9])?", "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
_DNS_SUBDOMAIN_PATTERN = rf"{_LABEL}(\.{_LABEL})*"
_ALPHANUMERIC_ENDS_MESSAGE = "and must start and end with an alphanumeric character"
_LOWER, _ANY = "must consist of lower case alphanumeric characters", "alphanumeric characters, '-', '_' or '.'"
_REGEX_HINT_MESSAGE = "regex used for validation is"
STRING_FORMATS: Mapping[str, tuple[str, str]] = {
    "label": (
        rf"(?=.{{,63}}$){_LABEL}",
        (
            f"a lowercase RFC 1123 label {_LOWER} or '-', {_ALPHANUMERIC_ENDS_MESSAGE} (e.g. "
            f"'my-name',  or '123-abc', {_REGEX_HINT_MESSAGE} '{_LABEL}')"
        ),
    ),
    "subdomain": (
        rf"(?=.{{,253}}$){_DNS_SUBDOMAIN_PATTERN}",
        (
            f"a lowercase RFC 1123 subdomain {_LOWER}, '-' or '.', {_ALPHANUMERIC_ENDS_MESSAGE} (e.g. "
            f"'example.com', {_REGEX_HINT_MESSAGE} '{_DNS_SUBDOMAIN_PATTERN}')"
        ),
    ),
    "qualified": (
        rf"({_DNS_SUBDOMAIN_PATTERN}/)?(?=.{{,63}}$){_WORD}",
        (
            f"name part must consist of {_ANY}, {_ALPHANUMERIC_ENDS_MESSAGE} (e.g. 'MyName', "
            f" or 'my.name',  or '123-abc', {_REGEX_HINT_MESSAGE} '{_WORD}')"
        ),
    ),
    "label value": (
        rf"(?=.{{,63}}$)({_WORD})?",
        (
            f"a valid label must be an empty string or consist of {_ANY}, {_ALPHANUMERIC_ENDS_MESSAGE} "
            f"(e.g. 'MyValue',  or 'my_value',  or '12345', {_REGEX_HINT_MESSAGE} '({_WORD})?')"
        ),
    ),
    "key": (
        "[-._a-zA-Z0-9]{1,253}",
        (
            f"a valid config key must consist of {_ANY} (e.g. 'key.name', "
            f" or 'KEY_NAME',  or 'key-name', {_REGEX_HINT_MESSAGE} "
            "'[-._a-zA-Z0-9]+')"
        ),
    ),
    "segment": ("[^/%]+", "may not contain '/' or '%'"),
    "port": (
        r"[1-9]\d{,3}|[1-5]\d{4}|6[0-4]\d{3}|65[0-4]\d\d|655[0-2]\d|6553[0-5]",
        "must be between 1 and 65535, inclusive",
    ),
    "share": (r"\d+|(100|\d\d?)%", "must not be greater than 100%"),
    "schedule": (r"@.+|\S+(\s+\S+){4}", "expected exactly 5 fields"),
}
"""For each string format, its pattern and the error message for a value that does not match."""


def format_value(value: Any) -> str:
    """Format a value for an error message."""
    return json.dumps(value, separators=(",", ":"))


def check_format(format_name: str, value: Any) -> str:
    """Check ``value`` against a format in :data:`STRING_FORMATS`. Return the error message, or "" if it is valid."""
    pattern, why = STRING_FORMATS[format_name]
    return "" if re.fullmatch(pattern, str(value)) else f"Invalid value: {format_value(value)}: {why}"


def _validate_container(container: Object, _old: Object) -> Iterator[str]:
    name, _, digest = container.get("image", "").rpartition("/")[2].partition("@")
    tag = name.partition(":")[2]
    container.setdefault("imagePullPolicy", "Always" if tag == "latest" or not (tag or digest) else "IfNotPresent")
    limits = container.get("resources", {}).get("limits", {})
    for name, requested in container.get("resources", {}).get("requests", {}).items():
        if name in limits and parse_quantity(requested) > parse_quantity(limits[name]):
            why = f"must be less than or equal to {name} limit of {limits[name]}"
            yield f'resources.requests: Invalid value: "{requested}": {why}'
    for number, variable in enumerate(container.get("env", ())):
        if variable.get("value") and "valueFrom" in variable:
            yield f'env[{number}].valueFrom: Invalid value: "": may not be specified when `value` is not empty'
    for name in ("livenessProbe", "readinessProbe", "startupProbe"):
        handlers = container.get(name, {}).keys() & {"exec", "grpc", "httpGet", "tcpSocket"}
        if name in container and len(handlers) != 1:
            why = "Forbidden: may not specify more than 1" if handlers else "Required value: must specify a"
            yield f"{name}: {why} handler type"


def _validate_mounts(spec: Object, claims: Iterable[Object], at: str) -> Iterator[str]:
    volumes = [volume.get("name") for volume in (*spec.get("volumes", ()), *(claim["metadata"] for claim in claims))]
    for number, container in enumerate(spec.get("containers", ())):
        for index, mount in enumerate(container.get("volumeMounts", ())):
            if mount["name"] not in volumes:
                yield f'{at}.containers[{number}].volumeMounts[{index}].name: Not found: "{mount["name"]}"'


def _validate_toleration(toleration: Object, _old: Object) -> Iterator[str]:
    if toleration.get("operator") == "Exists" and toleration.get("value"):
        yield (
            f"operator: Invalid value: {format_value(toleration['value'])}: "
            "value must be empty when `operator` is 'Exists'"
        )


def _validate_workload(spec: Object, _old: Object) -> Iterator[str]:
    yield from _validate_mounts(spec["template"].get("spec", {}), spec.get("volumeClaimTemplates", ()), "template.spec")
    policy = spec["template"].get("spec", {}).get("restartPolicy", "Always")
    if policy != "Always":
        yield f'template.spec.restartPolicy: Unsupported value: "{policy}": supported values: "Always"'
    if spec.get("progressDeadlineSeconds", math.inf) <= spec.get("minReadySeconds", 0):
        deadline = spec["progressDeadlineSeconds"]
        yield f"progressDeadlineSeconds: Invalid value: {deadline}: must be greater than minReadySeconds"
    if spec.get("strategy", {}).get("type") == "Recreate" and "rollingUpdate" in spec["strategy"]:
        yield "strategy.rollingUpdate: Forbidden: may not be specified when strategy `type` is 'Recreate'"


def _validate_job(job: Object, old: Object) -> Iterator[str]:
    defaults = {"backoffLimit": 6, "completionMode": "NonIndexed", "manualSelector": False, "suspend": False}
    defaults |= {"parallelism": 1, "podReplacementPolicy": "TerminatingOrFailed"}
    spec = job["spec"] = defaults | ({} if "parallelism" in job["spec"] else {"completions": 1}) | job["spec"]
    if spec["template"].get("spec", {}).get("restartPolicy") == "Always":
        yield 'spec.template.spec.restartPolicy: Required value: valid values: "OnFailure", "Never"'
    if old and spec["template"] != old["spec"]["template"]:
        yield f"spec.template: Invalid value: {format_value(spec['template'])}: field is immutable"


def _validate_config_data(item: Object, old: Object) -> Iterator[str]:
    """Merge ``stringData`` into ``data``, and validate a ConfigMap or Secret."""
    for key, text in item.pop("stringData", {}).items():
        item["data"] = {**item.get("data", {}), key: base64.b64encode(text.encode()).decode()}
    for name in ("immutable", "data", "binaryData") if old.get("immutable") else ():
        if item.get(name) != old.get(name):
            yield f"{name}: Forbidden: field is immutable when `immutable` is set"
    needed = {"kubernetes.io/tls": ("tls.crt", "tls.key"), "kubernetes.io/dockerconfigjson": (".dockerconfigjson",)}
    for key in needed.get(item.get("type", ""), ()):
        if key not in item.get("data", {}):
            yield f"data[{key}]: Required value"


def _validate_service(spec: Object, old: Object) -> Iterator[str]:
    if spec["type"] == "ExternalName":
        return
    if not spec.get("ports") and spec.get("clusterIP") != "None":
        yield "ports: Required value"
    for number, port in enumerate(ports := spec.get("ports", [])):
        ports[number] = {**port, "targetPort": port.get("targetPort") or port["port"]}
        if len(ports) > 1 and not port.get("name"):
            yield f"ports[{number}].name: Required value"
    if "clusterIP" in old and (spec.get("clusterIP") or old["clusterIP"]) != old["clusterIP"]:
        yield f'clusterIPs[0]: Invalid value: ["{spec["clusterIP"]}"]: may not change once set'


def _validate_node(spec: Object, old: Object) -> Iterator[str]:
    for name, field in (("podCIDR", "podCIDRs"), ("providerID", "providerID")):
        if old.get(name) not in (None, spec.get(name)):
            yield f'{field}: Forbidden: node updates may not change {name} except from "" to valid'
    taints = [(taint["key"], taint["effect"]) for taint in spec.get("taints", ())]
    if len(set(taints)) < len(taints):
        yield "taints: Duplicate value: taints must be unique by key and effect pair"


def _validate_namespace(item: Object, old: Object) -> Iterable[str]:
    meta = item["metadata"]
    labels = {"kubernetes.io/metadata.name": meta["name"]} if "name" in meta else {}
    item |= {"metadata": meta | {"labels": meta.get("labels", {}) | labels}, "spec": {"finalizers": ["kubernetes"]}}
    item["status"] = old.get("status", {"phase": "Active"})
    return ()


def _validate_disruption_budget(spec: Object, _old: Object) -> Iterator[str]:
    if "minAvailable" in spec and "maxUnavailable" in spec:
        yield "maxUnavailable: Invalid value: minAvailable and maxUnavailable cannot be both set"


def _validate_policy_rule(rule: Object, _old: Object) -> Iterator[str]:
    for name, noun in (("apiGroups", "api group"), ("resources", "resource")):
        if name not in rule and "nonResourceURLs" not in rule:
            yield f"{name}: Required value: resource rules must supply at least one {noun}"


def _validate_role_binding(item: Object, _old: Object) -> Iterator[str]:
    for number, subject in enumerate(item.get("subjects", ())):
        if subject["kind"] != "ServiceAccount":
            subject.setdefault("apiGroup", "rbac.authorization.k8s.io")
        elif item.get("kind") == "ClusterRoleBinding" and not subject.get("namespace"):
            yield f"subjects[{number}].namespace: Required value"


def _validate_crd(item: Object, _old: Object) -> Iterator[str]:
    spec, name = item["spec"], item["metadata"].get("name")
    kind = spec["names"]["kind"]
    item["spec"] = {**spec, "names": {"singular": kind.lower(), "listKind": f"{kind}List", **spec["names"]}}
    if name != f"{spec['names']['plural']}.{spec['group']}":
        yield f'metadata.name: Invalid value: "{name}": must be spec.names.plural+"."+spec.group'
    if sum(entry["storage"] for entry in spec["versions"]) != 1:
        yield "spec.versions: Invalid value: must have exactly one version marked as storage version"
    for number, version in enumerate(spec["versions"]):
        schema, path = (
            version.get("schema", {}).get("openAPIV3Schema"),
            f"spec.versions[{number}].schema.openAPIV3Schema",
        )
        if schema is None:
            yield f"{path}: Required value"
        elif "type" not in schema and not schema.get("x-kubernetes-preserve-unknown-fields"):
            yield f"{path}.type: Required value: must not be empty at the root"


VALIDATORS_BY_TYPE: Mapping[str, Callable[[Object, Object], Iterable[str]]] = {
    "apiextensions.v1.CustomResourceDefinition": _validate_crd,
    "apps.v1.DaemonSetSpec": _validate_workload,
    "apps.v1.DeploymentSpec": _validate_workload,
    "apps.v1.StatefulSetSpec": _validate_workload,
    "batch.v1.Job": _validate_job,
    "core.v1.ConfigMap": _validate_config_data,
    "core.v1.Container": _validate_container,
    "core.v1.Namespace": _validate_namespace,
    "core.v1.NodeSpec": _validate_node,
    "core.v1.Pod": lambda pod, _old: _validate_mounts(pod["spec"], (), "spec"),
    "core.v1.Secret": _validate_config_data,
    "core.v1.ServiceSpec": _validate_service,
    "core.v1.Toleration": _validate_toleration,
    "policy.v1.PodDisruptionBudgetSpec": _validate_disruption_budget,
    "rbac.v1.ClusterRoleBinding": _validate_role_binding,
    "rbac.v1.PolicyRule": _validate_policy_rule,
    "rbac.v1.RoleBinding": _validate_role_binding,
}
