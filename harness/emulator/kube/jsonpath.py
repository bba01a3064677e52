"""The subset of kubectl's JSONPath that users and ovnswap need: ``{.items[*].a.b}``, filters, ranges and literals."""

import json
import re
from functools import lru_cache, partial
from typing import Any

_TEMPLATE_BLOCK_PATTERN = re.compile(r"\{([^{}]*)\}")
_PATH_STEP_PATTERN = re.compile(
    r"""\.(?P<name>(?:\\.|[\w/-])+)|\[(?P<index>-?\d+)\]|\[(?P<all>\*)\]|\['(?P<key>[^']*)'\]
    |\[\?\(@\.(?P<field>[\w.]+)\s*==\s*["'](?P<value>[^"']*)["']\)\]""",
    re.VERBOSE,
)


def find(template: str, data: Any) -> str:
    """Render a template with ``data``. Raise LookupError for an out-of-range index or an unsupported expression."""
    out, offset = [], 0
    while match := _TEMPLATE_BLOCK_PATTERN.search(template, offset):
        out.append(template[offset : match.start()])
        inner, offset = match[1].strip(), match.end()
        if inner.startswith("range "):
            end = template.index("{end}", offset)
            if "{range " in template[offset:end]:
                raise LookupError("nested ranges are not supported")
            out += [
                find(template[offset:end], item) for item in _select_values(inner.removeprefix("range ").strip(), data)
            ]
            offset = end + len("{end}")
        elif inner[:1] in "\"'":
            out.append(inner[1:-1].encode().decode("unicode_escape"))
        else:
            to_json = partial(json.dumps, separators=(",", ":"), sort_keys=True, ensure_ascii=False)
            out.append(
                " ".join(
                    to_json(value) if isinstance(value, bool | dict | list) else str(value)
                    for value in _select_values(inner, data)
                )
            )
    return "".join([*out, template[offset:]])


def _select_values(path: str, data: Any) -> list[Any]:
    values = [data]
    for name, step in _parse_path(path):
        if name is not None:
            values = [value[name] for value in values if isinstance(value, dict) and name in value]
        else:
            values = [value for parent in values for value in _select_items(step, parent)]
    return values


@lru_cache(maxsize=1024)
def _parse_path(path: str) -> tuple[tuple[str | None, re.Match[str]], ...]:
    """Return the steps of ``path``, each with the field that it names, or with None if it selects list items."""
    path = path.removeprefix("$").removeprefix("@")
    steps, offset = [], 0
    while path != "." and offset < len(path):
        step = _PATH_STEP_PATTERN.match(path, offset)
        if step is None:
            raise LookupError(f"unsupported JSONPath expression: {path}")
        offset, name = step.end(), step["name"] or step["key"]
        steps.append((None if name is None else re.sub(r"\\(.)", r"\1", name), step))
    return tuple(steps)


def _select_items(step: re.Match[str], value: Any) -> list[Any]:
    items = list(value.values()) if isinstance(value, dict) else value
    if step["all"]:
        return list(items)
    if step["index"]:
        if not -len(items) <= int(step["index"]) < len(items):
            raise LookupError(f"array index out of bounds: index {step['index']}, length {len(items)}")
        return [items[int(step["index"])]]
    return [item for item in items if _select_values(f".{step['field']}", item) == [step["value"]]]
