"""Deployments, DaemonSets and their pod templates: what the API server fills in, and what controllers read."""

from __future__ import annotations

import json
from typing import Any

from fake_kube import selectors
from fake_kube.objects import HASH_LABEL, Object, ProbeSpec, Selector, Template, Tolerance, resolve


def checked(old: Object | None, spec: Object, how: str, limits: Object) -> Object:
    """The spec of a workload as a client has written it, with what the API server fills in: its strategy, which stands
    below ``how``, with the usual ``limits``. Raises ValueError."""
    for field in ("replicas", "minReadySeconds"):
        value = spec.get(field, 0)
        if not isinstance(value, int | float) or isinstance(value, bool) or value < 0:
            raise ValueError(f"spec.{field}: Invalid value: {value!r}: must be greater than or equal to 0")
    if old is None or spec["template"] is not old["spec"]["template"]:
        read(spec["template"])  # raises if it can't be read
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
    """A condition of an object whose status was ``before``. Its time is that of its last change."""
    old = next((one for one in before.get("conditions", ()) if one["type"] == kind), None)
    since = old["lastTransitionTime"] if old is not None and old["status"] == status else at
    return {"type": kind, "status": status, "lastTransitionTime": since, "reason": reason, "message": message}


def read(written: Object, first: Template | None = None) -> Template:
    """A pod template as somebody has written it; ``first`` is the one that its workload began with.

    What the model does not go by (an image, an annotation, limits) makes another template all the same.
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
    """All but the main container's own variables, and what says nothing."""
    meta = {name: value for name, value in written["metadata"].items() if value and name != "creationTimestamp"}
    meta["labels"] = {key: value for key, value in meta.get("labels", {}).items() if key != HASH_LABEL}
    main, *others = written["spec"]["containers"]
    references = [one for one in main.get("env") or () if "valueFrom" in one]
    return {"metadata": meta, "spec": {**written["spec"], "containers": [{**main, "env": references}, *others]}}


def _required(spec: Object, kind: str) -> Any:
    found = ((spec.get("affinity") or {}).get(kind) or {}).get("requiredDuringSchedulingIgnoredDuringExecution")
    return found or None


def _selector(spec: Object) -> Selector:
    """A node must match all terms; of several alternative ones of an affinity the first counts here."""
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
