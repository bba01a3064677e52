"""Track field ownership, which determines what a server-side apply rejects, takes over and removes.

See "Server-Side Apply" in the Kubernetes documentation. ``fieldsV1`` uses the format of structured-merge-diff.
"""

import json
from collections.abc import Collection, Mapping
from typing import Any

from fake_kube.api_errors import Refusal
from fake_kube.objects import Object
from fake_kube.patches import MERGE_KEYS, apply_strategic_merge_patch

type FieldPath = tuple[str, ...]
"""A field path in ``fieldsV1`` notation, with elements such as ``f:spec`` and ``k:{"name":"a"}``."""

UNOWNED_FIELDS = ("f:apiVersion", "f:kind", "f:status")
SERVER_METADATA_FIELDS = (
    "name",
    "namespace",
    "managedFields",
    "resourceVersion",
    "uid",
    "creationTimestamp",
    "generation",
)
_SERVER_METADATA_PATHS = frozenset(("f:metadata", f"f:{name}") for name in SERVER_METADATA_FIELDS)
_encode_compactly = json.JSONEncoder(separators=(",", ":")).encode


def leaf_fields(item: Object, other: Any = ...) -> dict[FieldPath, Any]:
    """Return the leaf fields of ``item``, an object or apply configuration, as a map from field path to value.

    ``other`` is an optional second version of the same object. Subtrees that both versions share are unchanged, so they
    are skipped. After a typical update, that is most of the object.
    """
    leaves: dict[FieldPath, Any] = {}
    _collect_leaf_fields("", item, (), leaves, other)
    return {
        path: value
        for path, value in leaves.items()
        if path and path[0] not in UNOWNED_FIELDS and path[:2] not in _SERVER_METADATA_PATHS
    }


def _collect_leaf_fields(name: str, part: Any, at: FieldPath, leaves: dict[FieldPath, Any], other: Any = ...) -> None:
    if isinstance(part, dict) and part:
        others = other if isinstance(other, dict) else {}
        for key, value in part.items():
            if value is not (counterpart := others.get(key, ...)):
                _collect_leaf_fields(key, value, (*at, f"f:{key}"), leaves, counterpart)
    elif isinstance(part, list) and part and all(keys := [_list_item_key(name, element) for element in part]):
        for key, element in zip(keys, part, strict=True):
            element_path = (*at, key)
            leaves[*element_path, "."] = None
            _collect_leaf_fields("", element, element_path, leaves)
    else:
        leaves[at] = part


def _list_item_key(name: str, element: Any) -> str:
    """Return the ``fieldsV1`` path element that identifies ``element`` in the list ``name``.

    An example is ``k:{"name":"a"}``. Return "" if the list has no merge key, or if the element lacks it.
    """
    for key in MERGE_KEYS.get(name, ()) if isinstance(element, dict) else ():
        if key in element:
            return f'k:{{"{key}":{_encode_compactly(element[key])}}}'
    return ""


def changed_fields(old: Object, new: Object) -> frozenset[FieldPath]:
    """Return the fields that ``new`` adds or changes relative to ``old``."""
    before = leaf_fields(old, new)
    return frozenset(
        path for path, value in leaf_fields(new, old).items() if path not in before or before[path] != value
    )


def serialize_fields(paths: Collection[FieldPath]) -> Object:
    """Serialize field paths as ``fieldsV1``."""
    tree: Object = {}
    for path in sorted(paths):
        part = tree
        for segment in path:
            part = part.setdefault(segment, {})
    return tree


def parse_fields(entry: Mapping[str, Any]) -> frozenset[FieldPath]:
    """Return the field paths of a ``managedFields`` entry."""
    paths: set[FieldPath] = set()
    stack: list[tuple[FieldPath, Any]] = [((), entry.get("fieldsV1") or {})]
    while stack:
        path, part = stack.pop()
        for segment, children in part.items():
            if children:
                stack.append(((*path, segment), children))
            else:
                paths.add((*path, segment))
    return frozenset(paths)


def owns_field(entry: Mapping[str, Any], path: FieldPath) -> bool:
    """Return whether the ``managedFields`` entry owns the field ``path``, without parsing the whole entry."""
    part = entry.get("fieldsV1")
    for segment in path:
        if not part or segment not in part:
            return False
        part = part[segment]
    return not part


def server_side_apply(old: Object, config: Object, manager: str, *, force: bool) -> Object:
    """Apply ``config`` to ``old`` as ``manager``, and return the result.

    Fields that only this manager owned and now omits are removed. Unless ``force`` is set, raise :class:`Refusal` if a
    field owned by another manager would change.
    """
    requested, current, others, before = leaf_fields(config), leaf_fields(old), set[FieldPath](), frozenset[FieldPath]()
    conflicts: dict[str, list[str]] = {}
    for entry in old["metadata"].get("managedFields", ()):
        owned = parse_fields(entry)
        if (entry["manager"], entry["operation"]) == (manager, "Apply"):
            before = owned
            continue
        others |= owned
        owner = f'"{entry["manager"]}"' + f" using {entry['apiVersion']}" * (entry["operation"] == "Update")
        for path in sorted(owned & requested.keys()):
            if path in current and current[path] != requested[path]:
                segments = (
                    f".{segment[2:]}" if segment[0] == "f" else f"[{segment[4:-1]}]".replace('":', "=", 1)
                    for segment in path
                )
                conflicts.setdefault(owner, []).append("".join(segments))
    if conflicts and not force:
        causes = [
            {"reason": "FieldManagerConflict", "message": f"conflict with {owner}", "field": field}
            for owner, field_names in conflicts.items()
            for field in field_names
        ]
        lists = "\n".join(
            "\n- ".join([f"conflicts with {owner}:", *field_names]) for owner, field_names in conflicts.items()
        )
        summary = (
            f"{len(causes)} conflicts: {lists}" if causes[1:] else "1 conflict: {message}: {field}".format(**causes[0])
        )
        raise Refusal(409, "Conflict", f"Apply failed with {summary}", causes=causes)
    result: Object = apply_strategic_merge_patch(old, config)
    for path in sorted(before - requested.keys() - others):
        result = _without_field(result, path, "")
    return result


def _without_field(part: Any, path: FieldPath, name: str) -> Any:
    segment, rest = path[0], path[1:]
    if isinstance(part, list):
        if rest == (".",):
            return [element for element in part if _list_item_key(name, element) != segment]
        return [
            _without_field(element, rest, "") if _list_item_key(name, element) == segment else element
            for element in part
        ]
    key = segment[2:]
    if not isinstance(part, dict) or key not in part:
        return part
    remaining = {name: value for name, value in part.items() if name != key}
    return {**remaining, key: _without_field(part[key], rest, key)} if rest else remaining
