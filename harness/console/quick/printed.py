"""Objects as ``kubectl get`` prints them (kubernetes/cli-runtime, pkg/printers)."""

from __future__ import annotations

import json
from collections.abc import Sequence

from fake_kube.objects import Object
from fake_kube.resources import Resource
from harness.console.quick.jsonpath import find
from harness.console.quick.words import Unsure

WIDTH, GAP = 6, 3
"""The least width of a column, and what is left free behind its longest cell."""


def lines(table: Object, *, wide: bool, heads: bool, spaces: bool) -> str:
    """A Table of the API server, lined up; ``spaces``: with a column of namespaces."""
    columns = [number for number, one in enumerate(table["columnDefinitions"]) if wide or not one["priority"]]
    rows = [[str(row["cells"][number]) for number in columns] for row in table["rows"]]
    if not all(cell.isprintable() for row in rows for cell in row):
        raise Unsure
    if heads:
        rows.insert(0, [table["columnDefinitions"][number]["name"].upper() for number in columns])
    if spaces:
        names = [row["object"]["metadata"].get("namespace", "") for row in table["rows"]]
        rows = [[name, *row] for name, row in zip((["NAMESPACE"] if heads else []) + names, rows, strict=True)]
    widths = [max(WIDTH, GAP + max(map(len, column))) for column in zip(*rows, strict=True)]
    padded = ([*map(str.ljust, row[:-1], widths), row[-1]] for row in rows)
    return "".join(f"{''.join(row)}\n" for row in padded)


def full_name(resource: Resource, name: str) -> str:
    """``deployment.apps/NAME``."""
    return f"{resource.kind.lower()}{'.' * bool(resource.group)}{resource.group}/{name}"


def written(form: str, items: Sequence[Object], *, single: bool) -> str:
    """In one of the forms that programs read. Raises :class:`Unsure` for others."""
    plain = [{**one, "metadata": {k: v for k, v in one["metadata"].items() if k != "managedFields"}} for one in items]
    many = {"apiVersion": "v1", "items": plain, "kind": "List", "metadata": {"resourceVersion": ""}}
    data = plain[0] if single else many
    if form == "json":
        text = json.dumps(data, indent=4, sort_keys=True, ensure_ascii=False)
        return "".join(f"\\u{ord(sign):04x}" if sign in "<>&\u2028\u2029" else sign for sign in text) + "\n"
    if form.startswith("jsonpath={"):
        try:
            return find(form.removeprefix("jsonpath="), data)
        except (LookupError, TypeError, ValueError, AttributeError):
            raise Unsure from None
    raise Unsure
