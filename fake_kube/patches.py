"""Apply merge patches and strategic merge patches as the API server does. JSON Patch (RFC 6902) is not covered.

Strategic merge is specific to Kubernetes. The ``patchStrategy`` and ``patchMergeKey`` tags on its Go types (k8s.io/api)
define which lists are merged and by which key. The result shares unpatched subtrees with the original.
"""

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
"""The merge keys of each list, by the list's field name. Lists that do not appear here are replaced as a whole.

If a list has several possible keys, an item is identified by the first one that it has.
"""

MERGE_PATCH_TYPE = "application/merge-patch+json"
STRATEGIC_MERGE_PATCH_TYPE = "application/strategic-merge-patch+json"
SET_LISTS = ("finalizers",)
"""The lists of strings that a strategic merge treats as sets."""


class BadPatch(ValueError):
    """A patch that is malformed or cannot be applied to the object."""


def apply_merge_patch(item: Any, patch: Any) -> Any:
    """Apply an ``application/merge-patch+json`` patch (RFC 7386)."""
    if not isinstance(patch, dict):
        return patch
    result = dict(item) if isinstance(item, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = apply_merge_patch(result.get(key), value)
    return result


def apply_strategic_merge_patch(item: Any, patch: Any) -> Any:
    """Apply an ``application/strategic-merge-patch+json`` patch. Raise :class:`BadPatch` if it is invalid."""
    if not isinstance(patch, dict):
        return patch
    directive = patch.get("$patch")
    if directive == "replace":
        return {key: value for key, value in patch.items() if key != "$patch"}
    if directive == "delete":
        return {}
    result = dict(item) if isinstance(item, dict) else {}
    kept = patch.get("$retainKeys")
    if kept is not None:
        result = {key: value for key, value in result.items() if key in kept}
    for key, value in patch.items():
        if key.startswith("$setElementOrder/") or key in ("$retainKeys", "$patch"):
            continue
        if key.startswith("$deleteFromPrimitiveList/"):
            name = key.partition("/")[2]
            result[name] = [element for element in result.get(name) or [] if element not in value]
        elif value is None:
            result.pop(key, None)
        elif isinstance(value, list):
            result[key] = _merge_list(key, result.get(key) or [], value)
        else:
            result[key] = apply_strategic_merge_patch(result.get(key), value)
    for key, order in patch.items():
        if key.startswith("$setElementOrder/"):
            _apply_element_order(result, key.partition("/")[2], order)
    return result


def _merge_list(name: str, current: list[Any], patch: list[Any]) -> list[Any]:
    if name in SET_LISTS:
        return [*current, *(element for element in patch if element not in current)]
    keys = MERGE_KEYS.get(name)
    if keys is None or not all(isinstance(element, dict) for element in (*current, *patch)):
        return patch
    if any(element.get("$patch") == "replace" for element in patch):
        return [element for element in patch if "$patch" not in element]
    result = list(current)
    for element in patch:
        key = next((key for key in keys if key in element), None)
        if key is None:
            raise BadPatch(f"map: {element} does not contain declared merge key: {keys[0]}")
        index = next((number for number, old in enumerate(result) if old.get(key) == element[key]), None)
        if element.get("$patch") == "delete":
            if index is not None:
                del result[index]
        elif index is None:
            result.append(apply_strategic_merge_patch({}, element))
        else:
            result[index] = apply_strategic_merge_patch(result[index], element)
    return result


def _apply_element_order(parent: Object, name: str, order: list[Any]) -> None:
    """Sort the list ``parent[name]`` in place, as the ``$setElementOrder`` directive ``order`` specifies.

    An item that is not in ``order`` stays after its current predecessor.
    """
    items = parent.get(name)
    if not isinstance(items, list):
        return
    positions = {_merge_key_value(name, element): number for number, element in enumerate(order)}
    ranks, last = [], -1
    for element in items:
        last = positions.get(_merge_key_value(name, element), last)
        ranks.append(last)
    parent[name] = [
        element for _, _, element in sorted(zip(ranks, range(len(items)), items, strict=True), key=lambda t: t[:2])
    ]


def _merge_key_value(name: str, element: Any) -> Any:
    if not isinstance(element, dict):
        return element
    return next((element[key] for key in MERGE_KEYS.get(name, ()) if key in element), None)


PATCH_FUNCTIONS: Mapping[str, Callable[[Any, Any], Any]] = {
    MERGE_PATCH_TYPE: apply_merge_patch,
    STRATEGIC_MERGE_PATCH_TYPE: apply_strategic_merge_patch,
}
"""The patch function for each content type."""
