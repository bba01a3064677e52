"""Apply merge patches and strategic merge patches as the API server does. JSON Patch (RFC 6902) is not covered.

Strategic merge is specific to Kubernetes. The ``patchStrategy`` and ``patchMergeKey`` tags on its Go types (k8s.io/api)
define which lists are merged and by which key. The result shares unpatched subtrees with the original.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from fake_kube.objects import Object

MERGE_KEYS: Mapping[str, tuple[str, ...]] = {
    "addresses": ("type",),
    "conditions": ("type",),
    "containers": ("name",),
    "env": ("name",),
    "ephemeralContainers": ("name",),
    "hostAliases": ("ip",),
    "imagePullSecrets": ("name",),
    "initContainers": ("name",),
    "ownerReferences": ("uid",),
    "ports": ("containerPort", "port"),
    "secrets": ("name",),
    "topologySpreadConstraints": ("topologyKey",),
    "volumeDevices": ("devicePath",),
    "volumeMounts": ("mountPath",),
    "volumes": ("name",),
}
"""The merge keys by list name. The first key that an item has identifies it. Unlisted lists are replaced."""

MERGE = "application/merge-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
SETS = ("finalizers",)
"""The lists of strings that a strategic merge treats as sets."""


class BadPatch(ValueError):
    """A patch that is malformed or cannot be applied to the object."""


def merged(item: Any, patch: Any) -> Any:
    """Apply an ``application/merge-patch+json`` patch (RFC 7386)."""
    if not isinstance(patch, dict):
        return patch
    found = dict(item) if isinstance(item, dict) else {}
    for key, value in patch.items():
        if value is None:
            found.pop(key, None)
        else:
            found[key] = merged(found.get(key), value)
    return found


def strategic(item: Any, patch: Any) -> Any:
    """Apply an ``application/strategic-merge-patch+json`` patch. Raise :class:`BadPatch` if it is invalid."""
    if not isinstance(patch, dict):
        return patch
    directive = patch.get("$patch")
    if directive == "replace":
        return {key: value for key, value in patch.items() if key != "$patch"}
    if directive == "delete":
        return {}
    found = dict(item) if isinstance(item, dict) else {}
    kept = patch.get("$retainKeys")
    if kept is not None:
        found = {key: value for key, value in found.items() if key in kept}
    for key, value in patch.items():
        if key.startswith("$setElementOrder/") or key in ("$retainKeys", "$patch"):
            continue
        if key.startswith("$deleteFromPrimitiveList/"):
            name = key.partition("/")[2]
            found[name] = [word for word in found.get(name) or [] if word not in value]
        elif value is None:
            found.pop(key, None)
        elif isinstance(value, list):
            found[key] = _list(key, found.get(key) or [], value)
        else:
            found[key] = strategic(found.get(key), value)
    for key, order in patch.items():
        if key.startswith("$setElementOrder/"):
            _sort(found, key.partition("/")[2], order)
    return found


def _list(name: str, mine: list[Any], theirs: list[Any]) -> list[Any]:
    if name in SETS:
        return [*mine, *(word for word in theirs if word not in mine)]
    keys = MERGE_KEYS.get(name)
    if keys is None or not all(isinstance(one, dict) for one in (*mine, *theirs)):
        return theirs
    if any(one.get("$patch") == "replace" for one in theirs):
        return [one for one in theirs if "$patch" not in one]
    found = list(mine)
    for one in theirs:
        key = next((key for key in keys if key in one), None)
        if key is None:
            raise BadPatch(f"map: {one} does not contain declared merge key: {keys[0]}")
        at = next((number for number, old in enumerate(found) if old.get(key) == one[key]), None)
        if one.get("$patch") == "delete":
            if at is not None:
                del found[at]
        elif at is None:
            found.append(strategic({}, one))
        else:
            found[at] = strategic(found[at], one)
    return found


def _sort(found: Object, name: str, order: list[Any]) -> None:
    """Sort a list by ``order``. An item that is not in ``order`` stays after its current predecessor."""
    items = found.get(name)
    if not isinstance(items, list):
        return
    places = {_identity(name, one): number for number, one in enumerate(order)}
    ranks, last = [], -1
    for one in items:
        last = places.get(_identity(name, one), last)
        ranks.append(last)
    found[name] = [one for _, _, one in sorted(zip(ranks, range(len(items)), items, strict=True), key=lambda t: t[:2])]


def _identity(name: str, one: Any) -> Any:
    if not isinstance(one, dict):
        return one
    return next((one[key] for key in MERGE_KEYS.get(name, ()) if key in one), None)


KINDS: Mapping[str, Callable[[Any, Any], Any]] = {MERGE: merged, STRATEGIC: strategic}
"""The patch function for each content type."""
