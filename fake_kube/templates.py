"""Validate and default the specs of Deployments and DaemonSets, and parse their pod templates."""

from __future__ import annotations

import json
from typing import Any

from fake_kube import selectors
from fake_kube.objects import HASH_LABEL, Object, ProbeSpec, Selector, Template, Tolerance, resolve


def checked(old: Object | None, spec: Object, how: str, limits: Object) -> Object:
    """Validate a workload's spec and return it with a default update strategy. Raise ValueError if it is invalid.

    ``how`` is the name of the strategy field, and ``limits`` holds the defaults for a rolling update.
    """
    for field in ("replicas", "minReadySeconds"):
        value = spec.get(field, 0)
        if not isinstance(value, int | float) or isinstance(value, bool) or value < 0:
            raise ValueError(f"spec.{field}: Invalid value: {value!r}: must be greater than or equal to 0")
    if old is None or spec["template"] is not old["spec"]["template"]:
        read(spec["template"])  # This raises if the template is malformed.
    if not selectors.chooses(spec.get("selector") or None, spec["template"]):
        labels = json.dumps(spec["template"]["metadata"].get("labels"), separators=(",", ":"))
        why = "`selector` does not match template `labels`"
        raise ValueError(f"spec.template.metadata.labels: Invalid value: {labels}: {why}")
    strategy = spec.get(how) or {}
    kind: str = strategy.get("type", "RollingUpdate")
    if kind != "RollingUpdate":
        return {**spec, how: {"type": kind}}
    rolling = limits | (strategy.get("rollingUpdate") or {})
    if not any(resolve(rolling[name], 100, up=True) for name in limits):
        field = f"spec.{how}.rollingUpdate.maxUnavailable"
        raise ValueError(f"{field}: Invalid value: 0: may not be 0 when `maxSurge` is 0")
    return {**spec, how: {"type": kind, "rollingUpdate": rolling}}


def condition(before: Object, kind: str, status: str, at: str, reason: str, message: str) -> Object:
    """Build a status condition. Keep its transition time from the status ``before`` if its value is unchanged."""
    old = next((one for one in before.get("conditions", ()) if one["type"] == kind), None)
    since = old["lastTransitionTime"] if old is not None and old["status"] == status else at
    return {"type": kind, "status": status, "lastTransitionTime": since, "reason": reason, "message": message}


def read(written: Object, first: Template | None = None) -> Template:
    """Parse a pod template. ``first`` is the template that its workload was created with.

    Changes to fields that the model ignores, such as images, annotations and limits, still change the digest.
    """
    labels, spec = written["metadata"].get("labels") or {}, written["spec"]
    main = spec["containers"][0]
    literal = {one["name"]: str(one.get("value", "")) for one in main.get("env") or () if "valueFrom" not in one}
    rest = _rest(written)
    return Template(
        app=str(labels.get("app") or main["name"]),
        env=tuple(literal.items()),
        selector=_selector(spec),
        spread_hosts=bool(_required(spec, "podAntiAffinity")),
        tolerance=_tolerance(spec.get("tolerations") or []),
        readiness=_probe_read(main.get("readinessProbe")),
        liveness=_probe_read(main.get("livenessProbe")),
        item=written,
        more="" if first is None or rest == _rest(first.item) else json.dumps(rest, sort_keys=True),
    )


def _rest(written: Object) -> Object:
    """Return the template without the main container's literal variables, the hash label and empty metadata."""
    meta = {name: value for name, value in written["metadata"].items() if value and name != "creationTimestamp"}
    meta["labels"] = {key: value for key, value in meta.get("labels", {}).items() if key != HASH_LABEL}
    main, *others = written["spec"]["containers"]
    references = [one for one in main.get("env") or () if "valueFrom" in one]
    return {"metadata": meta, "spec": {**written["spec"], "containers": [{**main, "env": references}, *others]}}


def _required(spec: Object, kind: str) -> Any:
    found = ((spec.get("affinity") or {}).get(kind) or {}).get("requiredDuringSchedulingIgnoredDuringExecution")
    return found or None


def _selector(spec: Object) -> Selector:
    """Combine the nodeSelector and required node affinity. Only the first ``nodeSelectorTerms`` entry is used."""
    terms = [(key, (str(value),)) for key, value in (spec.get("nodeSelector") or {}).items()]
    alternatives = (_required(spec, "nodeAffinity") or {}).get("nodeSelectorTerms") or []
    for one in alternatives[0].get("matchExpressions") or [] if alternatives else []:
        if one["operator"] in ("In", "Exists"):
            terms.append((one["key"], tuple(one.get("values") or ())))
    return Selector(tuple(terms), bool(alternatives))


def _tolerance(written: list[Object]) -> Tolerance:
    effects = {one.get("effect") for one in written if one.get("operator") == "Exists" and not one.get("key")}
    if None in effects or {"NoSchedule", "NoExecute"} <= effects:
        return Tolerance.EVERYTHING
    return Tolerance.NO_SCHEDULE if "NoSchedule" in effects else Tolerance.NOTHING


def _probe_read(written: Object | None) -> ProbeSpec | None:
    if not written:
        return None
    return ProbeSpec(
        period=written.get("periodSeconds", 10),
        failures=written.get("failureThreshold", 3),
        initial_delay=written.get("initialDelaySeconds", 0),
        timeout=written.get("timeoutSeconds", 1),
    )
