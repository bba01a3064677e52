"""Reads what a client has written as a real API server does, by the schemas of Kubernetes or of a
CustomResourceDefinition: types are checked, unknown fields refused or left out, defaults filled in.

``schemas.json`` has what Kubernetes 1.34.0 serves at /openapi/v3, without descriptions (``ci/kubernetes.sh`` gets that
server, and ``python tests/lab/real_kubernetes.py`` writes the file anew).
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from importlib.resources import files
from typing import Any

from fake_kube import answers, resources
from fake_kube.resources import Resource

Object = dict[str, Any]

_ABSENT = object()
_LABEL = re.compile(r"([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$")
_LABEL_RULE = (
    "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric "
    "character"
)
_NAMES: tuple[tuple[type, str], ...] = (
    (bool, "boolean"),
    (int, "integer"),
    (float, "number"),
    (str, "string"),
    (list, "array"),
    (dict, "object"),
)
_GO = {"boolean": "bool", "integer": "number", "array": "array", "object": "object"}
"""How Go's reader of JSON names what it has found."""


@cache
def _recorded() -> Mapping[str, Mapping[str, Any]]:
    found: Mapping[str, Mapping[str, Any]] = json.loads(
        files(__package__).joinpath("schemas.json").read_text(encoding="utf-8")
    )
    return found


@cache
def served() -> list[Resource]:
    """The resources of a real server."""
    known = {"scale": resources.SCALE, "status": resources.STATUS, "token": ("TokenRequest", resources.CREATE)}
    found = []
    for named, one in _recorded()["resources"].items():
        group, version, kind = ["", *named.split("/")][-3:]
        parts = {name: known[name] for name in one["parts"] if name in known}
        how = tuple(one.get("shortNames", ())), one["namespaced"], tuple(one["verbs"]), parts
        found.append(Resource(one["name"], kind, group, version, *how, everywhere="all" in one.get("categories", ())))
    return found


def first_objects() -> Iterable[Object]:
    """The roles, bindings and priority classes of a new cluster that manifests refer to."""
    return _recorded()["objects"].values()


def read(
    resource: Resource, item: Object, *, strict: bool, patched: bool = False, definition: Object | None = None
) -> Object:
    """``item`` as the server keeps it; ``patched``: a client has sent a patch, and not the whole object. ``definition``
    is the CustomResourceDefinition of its kind, if it has one.

    Raises :class:`fake_kube.answers.Refusal` for wrong types and missing fields; if ``strict``, for unknown ones, too.
    """
    if definition is not None:
        version = next(one for one in definition["spec"]["versions"] if one["name"] == resource.version)
        schema = (version.get("schema") or {}).get("openAPIV3Schema") or {}
        reader = _Reader(defined=True)
        known = {key: part for key, part in item.items() if key in ("apiVersion", "kind", "metadata")}
        parts = schema.get("properties") or {}
        if schema.get("x-kubernetes-preserve-unknown-fields") or not parts:
            return item
        rest = {key: part for key, part in item.items() if key not in known}
        new = {**known, **reader.fields({**schema, "properties": parts}, rest, "")}
    else:
        name = _recorded()["kinds"].get(f"{resource.api}/{resource.kind}")
        if name is None:
            return item
        reader = _Reader()
        new = reader.value({"$ref": name}, item, "")
    why = f"json: cannot unmarshal {reader.misread[0]}" if reader.misread else ""
    if strict and reader.unknown:
        why = why or f'strict decoding error: unknown field "{reader.unknown[0]}"'
    if why and patched:
        raise answers.invalid(resource, "", f"patch: Invalid value: {why}")
    if why:
        handled = f'{resource.kind} in version "{resource.version}" cannot be handled as a {resource.kind}'
        raise answers.bad(f"{handled}: {why}")
    labels = (item.get("metadata") or {}).get("labels") or {}
    wrong = [f'metadata.labels: Invalid value: "{key}": {_LABEL_RULE}' for key in labels if not _LABEL.match(key)]
    if resource is resources.DEFINITIONS:
        wrong += _of_definition(new)
    if wrong := [*reader.wrong, *wrong]:
        raise answers.invalid(resource, (item.get("metadata") or {}).get("name", ""), wrong[0])
    return new


def _of_definition(item: Object) -> Iterator[str]:
    """What is wrong with a CustomResourceDefinition beside types (apiextensions, pkg/apis/apiextensions/validation)."""
    spec = item.get("spec") or {}
    if item["metadata"].get("name") != f"{spec.get('names', {}).get('plural')}.{spec.get('group')}":
        yield 'metadata.name: Invalid value: must be spec.names.plural+"."+spec.group'
    for number, version in enumerate(spec.get("versions") or ()):
        if not (version.get("schema") or {}).get("openAPIV3Schema"):
            yield f"spec.versions[{number}].schema.openAPIV3Schema: Required value"


@dataclass
class _Reader:
    """``defined``: by a definition of a user: values are checked, too (apiextensions, pkg/apiserver/validation)."""

    defined: bool = False
    unknown: list[str] = field(default_factory=list)
    misread: list[str] = field(default_factory=list)
    wrong: list[str] = field(default_factory=list)

    def value(self, schema: Mapping[str, Any], value: Any, at: str) -> Any:
        if "$ref" in schema:
            schema = _recorded()["types"][schema["$ref"]]
        types = schema.get("types") or ([schema["type"]] if "type" in schema else [])
        if schema.get("x-kubernetes-int-or-string"):
            types = ["integer", "string"]
        name = next(name for kind, name in _NAMES if isinstance(value, kind))
        if types and name not in types and not (name == "integer" and "number" in types):
            if self.defined:
                self.wrong.append(f'{at}: Invalid value: "{name}": {at} in body must be of type {types[0]}: "{name}"')
            else:
                self.misread.append(f"{_GO.get(name, name)} into Go struct field {at} of type {types[0]}")
            return value
        if isinstance(value, dict):
            return self.fields(schema, value, at)
        if isinstance(value, list) and "items" in schema:
            return [self.value(schema["items"], one, f"{at}[{number}]") for number, one in enumerate(value)]
        if self.defined:
            self.wrong += [f"{at}: {why}" for why in _complaints(schema, value, at)]
        return value

    def fields(self, schema: Mapping[str, Any], value: Object, at: str) -> Object:
        known, others = schema.get("properties") or {}, schema.get("additionalProperties")
        if not known and not isinstance(others, dict):
            return value
        found: Object = {}
        for key, part in value.items():
            place = f"{at}.{key}" if at else key
            if part is None:
                continue  # as if it was not written
            if key in known:
                found[key] = self.value(known[key], part, place)
            elif isinstance(others, dict):
                found[key] = self.value(others, part, place)
            elif others or schema.get("x-kubernetes-preserve-unknown-fields"):
                found[key] = part
            else:
                self.unknown.append(place)
        for key, one in known.items():
            if key not in found and (default := one.get("default", _ABSENT)) is not _ABSENT:
                found[key] = self.value(one, default, f"{at}.{key}" if at else key)
        missing = (key for key in schema.get("required") or () if key not in found)
        self.wrong += [f"{at}.{key}: Required value" if at else f"{key}: Required value" for key in missing]
        return found


def _complaints(schema: Mapping[str, Any], value: Any, at: str) -> Iterable[str]:
    """What is wrong with a value of the right type."""
    shown = json.dumps(value)
    if "enum" in schema and value not in schema["enum"]:
        yield f"Unsupported value: {shown}: supported values: {', '.join(map(json.dumps, schema['enum']))}"
    if "minimum" in schema and value < schema["minimum"]:
        yield f"Invalid value: {shown}: {at} in body should be greater than or equal to {schema['minimum']}"
    if "maximum" in schema and value > schema["maximum"]:
        yield f"Invalid value: {shown}: {at} in body should be less than or equal to {schema['maximum']}"
    if len(str(value)) < schema.get("minLength", 0):
        yield f"Invalid value: {shown}: {at} in body should be at least {schema['minLength']} chars long"
    if "pattern" in schema and re.search(schema["pattern"], str(value)) is None:
        yield f"Invalid value: {shown}: {at} in body should match '{schema['pattern']}'"
