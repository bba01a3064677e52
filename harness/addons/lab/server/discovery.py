"""Serve the discovery endpoints: the server version, the API resources and the OpenAPI documents.

Clients use the OpenAPI documents to validate and merge the objects that they apply, and ``kubectl explain`` uses them
to list fields.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable

from fake_kube import patches
from fake_kube.objects import Object
from fake_kube.resources import Resource
from harness.addons.lab.kube import schemas
from harness.addons.lab.kube.objects import Objects
from harness.addons.lab.kube.requests import APPLY, POINTERS

PARAMETERS = ("dryRun", "fieldManager", "fieldValidation", "force")
"""Query parameters that kubectl sends only if the OpenAPI document lists them."""
KIND = "x-kubernetes-group-version-kind"
_INFO = {"title": "Kubernetes", "version": "lab"}
GROUPS_OF_PARTS = {"Eviction": "policy", "Scale": "autoscaling", "TokenRequest": "authentication.k8s.io"}


def answer(objects: Objects, words: list[str]) -> Object | None:
    """Return the response for the path segments ``words``, or None if they are not a discovery endpoint."""
    known, (major, minor) = objects.resources, objects.release
    match words:
        case ["version"]:
            built = {"gitVersion": f"v{major}.{minor}.0", "gitCommit": "simulated", "gitTreeState": "clean"}
            built |= {"buildDate": "2026-01-01T00:00:00Z", "goVersion": "none", "compiler": "none"}
            return {"major": str(major), "minor": str(minor), **built, "platform": "linux/amd64"}
        case ["api"]:
            return {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []}
        case ["apis", *named] if len(named) < 2:
            groups: dict[str, Object] = {}
            for one in (one for one in known if one.group):
                told = {"groupVersion": one.api, "version": one.version}
                group = groups.setdefault(one.group, {"name": one.group, "versions": [], "preferredVersion": told})
                group["versions"] += [told] * (told not in group["versions"])
            if not named:
                return {"kind": "APIGroupList", "apiVersion": "v1", "groups": [*groups.values()]}
            return {"kind": "APIGroup", "apiVersion": "v1", **groups[named[0]]} if named[0] in groups else None
        case ["api", _] | ["apis", _, _] if found := [one for one in known if one.root.split("/")[1:] == words]:
            lines = list[Object]()
            for one in found:
                line = {"name": one.name, "singularName": one.kind.lower(), "namespaced": one.namespaced}
                more = {"shortNames": one.short, "categories": ("all",) * one.everywhere}
                lines.append(
                    {**line, "kind": one.kind, "verbs": one.verbs} | {key: more[key] for key in more if more[key]}
                )
                for part, (kind, verbs) in one.parts.items():
                    own = {"name": f"{one.name}/{part}", "singularName": "", "kind": kind or one.kind, "verbs": verbs}
                    lines.append(
                        line
                        | own
                        | ({"group": GROUPS_OF_PARTS[kind], "version": "v1"} if kind in GROUPS_OF_PARTS else {})
                    )
            lines.sort(key=lambda line: line["name"])
            return {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": found[0].api, "resources": lines}
        case ["openapi", "v2"]:
            return version_2(objects)
        case ["openapi", "v3"]:
            return {"paths": {one.root[1:]: {"serverRelativeURL": f"/openapi/v3{one.root}"} for one in known}}
        case ["openapi", "v3", *path]:
            return version_3(objects, "/".join(["", *path]))
    return None


def version_3(objects: Objects, root: str) -> Object | None:
    """Return the OpenAPI v3 document for the API group under ``root``, or None if the group does not exist."""
    found = [one for one in objects.resources if one.root == root]
    if not found:
        return None

    def patch(one: Resource) -> Object:
        kinds = [POINTERS, patches.MERGE, APPLY, *([] if objects.definition(one) else [patches.STRATEGIC])]
        words = [{"name": name, "in": "query", "schema": {"type": "string"}} for name in PARAMETERS]
        return {"parameters": words, "requestBody": {"content": {kind: {} for kind in kinds}}}

    types = {"schemas": _types(objects, found, older=False)}
    return {"openapi": "3.0.0", "info": _INFO, "paths": _paths(found, patch), "components": types}


def version_2(objects: Objects) -> Object:
    """Return the OpenAPI v2 document, which Helm and kubectl up to 1.26 request."""
    words = [{"name": name, "in": "query", "type": "string"} for name in PARAMETERS]
    paths = _paths(objects.resources, lambda _one: {"parameters": words})
    types = _types(objects, objects.resources, older=True)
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


def _types(objects: Objects, known: Iterable[Resource], *, older: bool) -> Object:
    """Return the schemas of the ``known`` resources and of all types that they reference.

    ``older`` converts them to OpenAPI v2, which has no union types and no open objects (apiextensions,
    pkg/controller/openapi/v2).
    """
    recorded, found = schemas.recorded(objects.release), dict[str, Object]()

    def written(schema: Object) -> Object:
        name = schema.get("$ref", "")
        if name and name not in found:
            found[name] = {}  # A placeholder stops the recursion for self-referencing types.
            found[name] = written(recorded["types"][name])
        new = {key: part for key, part in schema.items() if key != "default" or part != {}}
        if older and (schema.get("x-kubernetes-preserve-unknown-fields") or schema.get("nullable")):
            new = {}
        elif older:
            kept = ("type", "required", "items", "properties", "additionalProperties")
            new = {key: part for key, part in new.items() if key in kept or key.startswith("x-kubernetes-patch")}
            new |= {"type": "string"} if "oneOf" in schema and "type" not in schema else {}
        new |= {key: written(new[key]) for key in ("additionalProperties", "items") if isinstance(new.get(key), dict)}
        if "properties" in new:
            new["properties"] = {key: written(one) for key, one in new["properties"].items()}
        return new | ({"$ref": f"#/{'definitions' if older else 'components/schemas'}/{name}"} if name else {})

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


# -- OpenAPI v2 as protobuf (google/gnostic-models, openapiv2/OpenAPIv2.proto) ----------------------------------------


def packed(objects: Objects) -> bytes:
    """Encode the :func:`version_2` document as protobuf, which Go clients request."""
    document = version_2(objects)
    words = (_field(3, _field(2, "query") + _field(4, name)) for name in PARAMETERS)
    asked = b"".join(_field(8, _field(1, _field(2, one))) for one in words)
    patched = {path: one["patch"] for path, one in document["paths"].items() if "patch" in one}
    paths = _named_parts(2, {path: _field(8, asked + _extensions(13, one)) for path, one in patched.items()})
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
