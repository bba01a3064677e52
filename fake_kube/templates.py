"""Validate and default the specs of Deployments and DaemonSets, and parse their pod templates."""

import json
from typing import Any

from fake_kube import selectors
from fake_kube.objects import HASH_LABEL, Object, ProbeSpec, Selector, Template, Tolerance, resolve_int_or_percent


def validate_workload_spec(old: Object | None, spec: Object, how: str, limits: Object) -> Object:
    """Validate a workload's spec and return it with a default update strategy. Raise ValueError if it is invalid.

    ``how`` is the name of the strategy field, and ``limits`` holds the defaults for a rolling update.
    """
    for field in ("replicas", "minReadySeconds"):
        value = spec.get(field, 0)
        if not isinstance(value, int | float) or isinstance(value, bool) or value < 0:
            raise ValueError(f"spec.{field}: Invalid value: {value!r}: must be greater than or equal to 0")
    if old is None or spec["template"] is not old["spec"]["template"]:
        parse_template(spec["template"])  # This raises if the template is malformed.
    if not selectors.selector_matches(spec.get("selector") or None, spec["template"]):
        labels = json.dumps(spec["template"]["metadata"].get("labels"), separators=(",", ":"))
        message = "`selector` does not match template `labels`"
        raise ValueError(f"spec.template.metadata.labels: Invalid value: {labels}: {message}")
    strategy = spec.get(how) or {}
    kind: str = strategy.get("type", "RollingUpdate")
    if kind != "RollingUpdate":
        return {**spec, how: {"type": kind}}
    rolling = limits | (strategy.get("rollingUpdate") or {})
    if not any(resolve_int_or_percent(rolling[name], 100, up=True) for name in limits):
        field = f"spec.{how}.rollingUpdate.maxUnavailable"
        raise ValueError(f"{field}: Invalid value: 0: may not be 0 when `maxSurge` is 0")
    return {**spec, how: {"type": kind, "rollingUpdate": rolling}}


def build_condition(before: Object, kind: str, status: str, at: str, reason: str, message: str) -> Object:
    """Build a status condition of type ``kind``.

    Its lastTransitionTime is ``at``, unless the previous status ``before`` has this condition with the same value.
    """
    old = next((existing for existing in before.get("conditions", ()) if existing["type"] == kind), None)
    since = old["lastTransitionTime"] if old is not None and old["status"] == status else at
    return {"type": kind, "status": status, "lastTransitionTime": since, "reason": reason, "message": message}


def parse_template(written: Object, first: Template | None = None) -> Template:
    """Parse the pod template ``written``. ``first`` is the template that its workload was created with, if different.

    The model ignores fields such as images, annotations and limits. They are compared with ``first``, so that changing
    them still changes the template's hash and starts a rollout.
    """
    labels, spec = written["metadata"].get("labels") or {}, written["spec"]
    main = spec["containers"][0]
    literal = {
        variable["name"]: str(variable.get("value", ""))
        for variable in main.get("env") or ()
        if "valueFrom" not in variable
    }
    rest = _unmodelled_fields(written)
    return Template(
        app=str(labels.get("app") or main["name"]),
        env=tuple(literal.items()),
        selector=_parse_node_selector(spec),
        spread_hosts=bool(_required_affinity(spec, "podAntiAffinity")),
        tolerance=_parse_tolerations(spec.get("tolerations") or []),
        readiness=_parse_probe(main.get("readinessProbe")),
        liveness=_parse_probe(main.get("livenessProbe")),
        item=written,
        more="" if first is None or rest == _unmodelled_fields(first.item) else json.dumps(rest, sort_keys=True),
        init_containers=json.dumps(spec.get("initContainers") or [], sort_keys=True),
    )


def _unmodelled_fields(template: Object) -> Object:
    """Return the parts of a pod template that are compared as raw JSON to detect a change.

    This omits the main container's environment variables with literal values, the init containers, the
    pod-template-hash label and empty metadata.
    """
    meta = {name: value for name, value in template["metadata"].items() if value and name != "creationTimestamp"}
    meta["labels"] = {key: value for key, value in meta.get("labels", {}).items() if key != HASH_LABEL}
    main, *others = template["spec"]["containers"]
    references = [variable for variable in main.get("env") or () if "valueFrom" in variable]
    spec = {name: value for name, value in template["spec"].items() if name != "initContainers"}
    return {"metadata": meta, "spec": {**spec, "containers": [{**main, "env": references}, *others]}}


def _required_affinity(spec: Object, kind: str) -> Any:
    terms = ((spec.get("affinity") or {}).get(kind) or {}).get("requiredDuringSchedulingIgnoredDuringExecution")
    return terms or None


def _parse_node_selector(spec: Object) -> Selector:
    """Combine the nodeSelector and required node affinity. Only the first ``nodeSelectorTerms`` entry is used."""
    terms = [(key, (str(value),)) for key, value in (spec.get("nodeSelector") or {}).items()]
    alternatives = (_required_affinity(spec, "nodeAffinity") or {}).get("nodeSelectorTerms") or []
    for expression in alternatives[0].get("matchExpressions") or [] if alternatives else []:
        if expression["operator"] in ("In", "Exists"):
            terms.append((expression["key"], tuple(expression.get("values") or ())))
    return Selector(tuple(terms), bool(alternatives))


def _parse_tolerations(tolerations: list[Object]) -> Tolerance:
    effects = {
        toleration.get("effect")
        for toleration in tolerations
        if toleration.get("operator") == "Exists" and not toleration.get("key")
    }
    if None in effects or {"NoSchedule", "NoExecute"} <= effects:
        return Tolerance.EVERYTHING
    return Tolerance.NO_SCHEDULE if "NoSchedule" in effects else Tolerance.NOTHING


def _parse_probe(probe: Object | None) -> ProbeSpec | None:
    if not probe:
        return None
    return ProbeSpec(
        period=probe.get("periodSeconds", 10),
        failures=probe.get("failureThreshold", 3),
        initial_delay=probe.get("initialDelaySeconds", 0),
        timeout=probe.get("timeoutSeconds", 1),
    )
