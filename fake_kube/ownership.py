"""Track field ownership, which determines what a server-side apply rejects, takes over and removes.

See "Server-Side Apply" in the Kubernetes documentation. ``fieldsV1`` uses the format of structured-merge-diff.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from typing import Any

from fake_kube.api_errors import Refusal
from fake_kube.objects import Object
from fake_kube.patches import MERGE_KEYS, strategic

Path = tuple[str, ...]
"""A field path in ``fieldsV1`` notation, with elements such as ``f:spec`` and ``k:{"name":"a"}``."""

NOBODYS = ("f:apiVersion", "f:kind", "f:status")
OF_THE_SERVER = ("name", "namespace", "managedFields", "resourceVersion", "uid", "creationTimestamp", "generation")


def fields(item: Object, other: Any = ...) -> dict[Path, Any]:
    """Return the leaf fields of an object or apply configuration, with their values.

    Subtrees that ``item`` shares with ``other`` are skipped. After a typical update, that is most of the object.
    """
    found: dict[Path, Any] = {}
    _collect("", item, (), found, other)
    served = [("f:metadata", f"f:{name}") for name in OF_THE_SERVER]
    return {path: value for path, value in found.items() if path and path[0] not in NOBODYS and path[:2] not in served}


def _collect(name: str, part: Any, at: Path, found: dict[Path, Any], other: Any = ...) -> None:
    if part is other:
        return
    if isinstance(part, dict) and part:
        others = other if isinstance(other, dict) else {}
        for key, value in part.items():
            _collect(key, value, (*at, f"f:{key}"), found, others.get(key, ...))
    elif isinstance(part, list) and part and all(_key(name, one) for one in part):
        for one in part:
            where = (*at, _key(name, one))
            found[*where, "."] = None
            _collect("", one, where, found)
    else:
        found[at] = part


def _key(name: str, one: Any) -> str:
    """Return the path element for an item in a list with a merge key, or an empty string for other lists."""
    key = next((key for key in MERGE_KEYS.get(name, ()) if isinstance(one, dict) and key in one), None)
    return f"k:{json.dumps({key: one[key]}, separators=(',', ':'))}" if key is not None else ""


def changed(old: Object, new: Object) -> frozenset[Path]:
    """Return the fields that ``new`` adds or changes relative to ``old``."""
    before = fields(old, new)
    return frozenset(path for path, value in fields(new, old).items() if path not in before or before[path] != value)


def written(paths: Collection[Path]) -> Object:
    """Serialize field paths as ``fieldsV1``."""
    found: Object = {}
    for path in sorted(paths):
        part = found
        for word in path:
            part = part.setdefault(word, {})
    return found


def read(entry: Mapping[str, Any]) -> frozenset[Path]:
    """Return the field paths of a ``managedFields`` entry."""
    found, left = set[Path](), [(Path(), entry.get("fieldsV1") or {})]
    while left:
        path, part = left.pop()
        left += [((*path, word), more) for word, more in part.items() if more]
        found |= {(*path, word) for word, more in part.items() if not more}
    return frozenset(found)


def owns(entry: Mapping[str, Any], path: Path) -> bool:
    """Return whether ``path`` is in :func:`read`'s result, without the cost of parsing the whole entry."""
    part = entry.get("fieldsV1")
    for word in path:
        if not part or word not in part:
            return False
        part = part[word]
    return not part


def applied(old: Object, config: Object, manager: str, *, force: bool) -> Object:
    """Apply ``config`` to ``old`` as ``manager``, and return the result.

    Fields that only this manager owned and now omits are removed. Unless ``force`` is set, raise :class:`Refusal` if a
    field owned by another manager would change.
    """
    mine, now, others, before = fields(config), fields(old), set[Path](), frozenset[Path]()
    conflicts: dict[str, list[str]] = {}
    for entry in old["metadata"].get("managedFields", ()):
        theirs = read(entry)
        if (entry["manager"], entry["operation"]) == (manager, "Apply"):
            before = theirs
            continue
        others |= theirs
        who = f'"{entry["manager"]}"' + f" using {entry['apiVersion']}" * (entry["operation"] == "Update")
        for path in sorted(theirs & mine.keys()):
            if path in now and now[path] != mine[path]:
                words = (f".{word[2:]}" if word[0] == "f" else f"[{word[4:-1]}]".replace('":', "=", 1) for word in path)
                conflicts.setdefault(who, []).append("".join(words))
    if conflicts and not force:
        causes = [
            {"reason": "FieldManagerConflict", "message": f"conflict with {who}", "field": where}
            for who, places in conflicts.items()
            for where in places
        ]
        lists = "\n".join("\n- ".join([f"conflicts with {who}:", *places]) for who, places in conflicts.items())
        said = (
            f"{len(causes)} conflicts: {lists}" if causes[1:] else "1 conflict: {message}: {field}".format(**causes[0])
        )
        raise Refusal(409, "Conflict", f"Apply failed with {said}", causes=causes)
    found: Object = strategic(old, config)
    for path in sorted(before - mine.keys() - others):
        found = _without(found, path, "")
    return found


def _without(part: Any, path: Path, name: str) -> Any:
    word, rest = path[0], path[1:]
    if isinstance(part, list):
        if rest == (".",):
            return [one for one in part if _key(name, one) != word]
        return [_without(one, rest, "") if _key(name, one) == word else one for one in part]
    key = word[2:]
    if not isinstance(part, dict) or key not in part:
        return part
    left = {name: value for name, value in part.items() if name != key}
    return {**left, key: _without(part[key], rest, key)} if rest else left
