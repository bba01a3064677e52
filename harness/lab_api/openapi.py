"""The OpenAPI documents of a lab: the types of its kinds, and the parameters of patches. By them clients check and
merge what they apply, and ``kubectl explain`` names fields."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable
from typing import Any

from fake_kube import patches
from fake_kube.resources import Resource
from harness.console import schemas
from harness.console.objects import Objects
from harness.console.requests import APPLY, POINTERS

Object = dict[str, Any]

PARAMETERS = ("dryRun", "fieldManager", "fieldValidation", "force")
"""kubectl looks for them before it sends them."""
KIND = "x-kubernetes-group-version-kind"
_INFO = {"title": "Kubernetes", "version": "lab"}


def index(objects: Objects) -> Object:
    """``/openapi/v3``: where the document of each group is."""
    roots = dict.fromkeys(one.root for one in objects.resources)
    return {"paths": {root[1:]: {"serverRelativeURL": f"/openapi/v3{root}"} for root in roots}}


def version_3(objects: Objects, root: str) -> Object | None:
    """The document of the group whose URLs begin with ``root``; None if there is no such group."""
    found = [one for one in objects.resources if one.root == root]
    if not found:
        return None

    def patch(one: Resource) -> Object:
        kinds = [POINTERS, patches.MERGE, APPLY, *([] if objects.definition(one) else [patches.STRATEGIC])]
        words = [{"name": name, "in": "query", "schema": {"type": "string"}} for name in PARAMETERS]
        return {"parameters": words, "requestBody": {"content": {kind: {} for kind in kinds}}}

    types = {"schemas": _types(objects, found, "#/components/schemas/", lambda schema: schema)}
    return {"openapi": "3.0.0", "info": _INFO, "paths": _paths(found, patch), "components": types}


def version_2(objects: Objects) -> Object:
    """The one document that kubectl asks for up to 1.26, and Helm."""
    words = [{"name": name, "in": "query", "type": "string"} for name in PARAMETERS]
    paths = _paths(objects.resources, lambda _one: {"parameters": words})
    types = _types(objects, objects.resources, "#/definitions/", _older)
    return {"swagger": "2.0", "info": _INFO, "paths": paths, "definitions": types}


def _named(one: Resource) -> Object:
    return {"group": one.group, "kind": one.kind, "version": one.version}


def _paths(known: Iterable[Resource], patch: Callable[[Resource], Object]) -> Object:
    return {
        f"{one.root}{'/namespaces/{namespace}' * one.namespaced}/{one.name}/{{name}}": {
            "patch" if "patch" in one.verbs else "get": {**patch(one), "responses": {}, KIND: _named(one)}
        }
        for one in known
    }


def _types(objects: Objects, known: Iterable[Resource], prefix: str, changed: Callable[[Object], Object]) -> Object:
    """The types of these resources and all that they refer to, each part ``changed``."""
    recorded, found = schemas.recorded(), dict[str, Object]()

    def written(schema: Object) -> Object:
        name = schema.get("$ref", "")
        if name and name not in found:
            found[name] = {}  # it may refer to itself
            found[name] = written(recorded["types"][name])
        new = {key: part for key, part in changed(schema).items() if key != "default" or part != {}}
        new |= {key: written(new[key]) for key in ("additionalProperties", "items") if isinstance(new.get(key), dict)}
        if "properties" in new:
            new["properties"] = {key: written(one) for key, one in new["properties"].items()}
        return new | ({"$ref": prefix + name} if name else {})

    for one in known:
        version = objects.definition(one)
        if version is None:
            name = recorded["kinds"][f"{one.api}/{one.kind}"]
            written({"$ref": name})
        else:
            name, schema = (
                ".".join([*one.group.split(".")[::-1], one.version, one.kind]),
                version["schema"]["openAPIV3Schema"],
            )
            head = {"apiVersion": {"type": "string"}, "kind": {"type": "string"}, "metadata": {"$ref": schemas.META}}
            found[name] = written(schema | {"properties": schema.get("properties", {}) | head})
        found[name][KIND] = [_named(one)]
    return found


def _older(schema: Object) -> Object:
    """OpenAPI 2 has no choice of types and no open objects (apiextensions, pkg/controller/openapi/v2)."""
    if schema.get("x-kubernetes-preserve-unknown-fields") or schema.get("nullable"):
        return {}
    kept = ("type", "required", "items", "properties", "additionalProperties")
    found = {key: part for key, part in schema.items() if key in kept or key.startswith("x-kubernetes-patch")}
    return found | ({"type": "string"} if "oneOf" in schema and "type" not in schema else {})


# -- version 2 as protocol buffers (google/gnostic-models, openapiv2/OpenAPIv2.proto) ----------------------------------


def packed(document: Object) -> bytes:
    """What :func:`version_2` gives, as clients in Go ask for it."""
    paths = _named_parts(
        2, {path: _field(8, _operation(one["patch"])) for path, one in document["paths"].items() if "patch" in one}
    )
    types = _named_parts(1, {name: _schema(one) for name, one in document["definitions"].items()})
    return _field(1, "2.0") + _field(2, _field(1, _INFO["title"])) + _field(8, paths) + _field(9, types)


def _field(number: int, value: str | bytes) -> bytes:
    data, head = value.encode() if isinstance(value, str) else value, bytearray()
    for whole in (number << 3 | 2, len(data)):
        shifts = range(0, whole.bit_length() or 1, 7)
        head += bytes(whole >> shift & 127 | 128 * (shift != shifts[-1]) for shift in shifts)
    return bytes(head) + data


def _named_parts(number: int, parts: dict[str, bytes]) -> bytes:
    return b"".join(_field(number, _field(1, name) + _field(2, part)) for name, part in parts.items())


def _extensions(number: int, item: Object) -> bytes:
    return _named_parts(
        number, {key: _field(2, json.dumps(part)) for key, part in item.items() if key.startswith("x-")}
    )


def _operation(operation: Object) -> bytes:
    words = (_field(3, _field(2, "query") + _field(4, one["name"])) for one in operation["parameters"])
    return b"".join(_field(8, _field(1, _field(2, one))) for one in words) + _extensions(13, operation)


def _schema(schema: Object) -> bytes:
    found = [_field(1, schema["$ref"])] if "$ref" in schema else []
    found += [_field(19, name) for name in schema.get("required", ())]
    if isinstance(schema.get("additionalProperties"), dict):
        found.append(_field(21, _field(1, _schema(schema["additionalProperties"]))))
    if "type" in schema:
        found.append(_field(22, _field(1, schema["type"])))
    if "items" in schema:
        found.append(_field(23, _field(1, _schema(schema["items"]))))
    if "properties" in schema:
        found.append(_field(25, _named_parts(1, {key: _schema(one) for key, one in schema["properties"].items()})))
    return b"".join(found) + _extensions(31, schema)
