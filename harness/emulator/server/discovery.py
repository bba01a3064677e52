"""Serve the discovery endpoints: the server version, the API resources and the OpenAPI documents.

Clients use the OpenAPI documents to validate and merge the objects that they apply, and ``kubectl explain`` uses them
to list fields.
"""

import json
from collections.abc import Callable, Iterable

from fake_kube import patches
from fake_kube.objects import Object
from fake_kube.resources import Resource
from harness.emulator.kube import schemas
from harness.emulator.kube.objects import LabObjects
from harness.emulator.kube.requests import APPLY, JSON_PATCH

ADVERTISED_QUERY_PARAMETERS = ("dryRun", "fieldManager", "fieldValidation", "force")
"""Query parameters that kubectl sends only if the OpenAPI document lists them."""
GROUP_VERSION_KIND_EXTENSION = "x-kubernetes-group-version-kind"
_OPENAPI_INFO = {"title": "Kubernetes", "version": "lab"}
SUBRESOURCE_GROUPS = {"Eviction": "policy", "Scale": "autoscaling", "TokenRequest": "authentication.k8s.io"}


def discovery_response(objects: LabObjects, argv: list[str]) -> Object | None:
    """Return the response for the path segments ``argv``, or None if they are not a discovery endpoint."""
    served, (major, minor) = objects.resources, objects.release
    match argv:
        case ["version"]:
            built = {"gitVersion": f"v{major}.{minor}.0", "gitCommit": "simulated", "gitTreeState": "clean"}
            built |= {"buildDate": "2026-01-01T00:00:00Z", "goVersion": "none", "compiler": "none"}
            return {"major": str(major), "minor": str(minor), **built, "platform": "linux/amd64"}
        case ["api"]:
            return {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []}
        case ["apis", *named] if len(named) < 2:
            groups: dict[str, Object] = {}
            for resource in (resource for resource in served if resource.group):
                entry = {"groupVersion": resource.api_version, "version": resource.version}
                group = groups.setdefault(
                    resource.group, {"name": resource.group, "versions": [], "preferredVersion": entry}
                )
                group["versions"] += [entry] * (entry not in group["versions"])
            if not named:
                return {"kind": "APIGroupList", "apiVersion": "v1", "groups": [*groups.values()]}
            return {"kind": "APIGroup", "apiVersion": "v1", **groups[named[0]]} if named[0] in groups else None
        case ["api", _] | ["apis", _, _] if matching := [
            resource for resource in served if resource.url_prefix.split("/")[1:] == argv
        ]:
            lines = list[Object]()
            for resource in matching:
                line = {"name": resource.name, "singularName": resource.kind.lower(), "namespaced": resource.namespaced}
                optional = {"shortNames": resource.short, "categories": ("all",) * resource.everywhere}
                lines.append(
                    {**line, "kind": resource.kind, "verbs": resource.verbs}
                    | {key: optional[key] for key in optional if optional[key]}
                )
                for part, (kind, verbs) in resource.parts.items():
                    subresource = {
                        "name": f"{resource.name}/{part}",
                        "singularName": "",
                        "kind": kind or resource.kind,
                        "verbs": verbs,
                    }
                    lines.append(
                        line
                        | subresource
                        | ({"group": SUBRESOURCE_GROUPS[kind], "version": "v1"} if kind in SUBRESOURCE_GROUPS else {})
                    )
            lines.sort(key=lambda line: line["name"])
            return {
                "kind": "APIResourceList",
                "apiVersion": "v1",
                "groupVersion": matching[0].api_version,
                "resources": lines,
            }
        case ["openapi", "v2"]:
            return openapi_v2(objects)
        case ["openapi", "v3"]:
            return {
                "paths": {
                    resource.url_prefix[1:]: {"serverRelativeURL": f"/openapi/v3{resource.url_prefix}"}
                    for resource in served
                }
            }
        case ["openapi", "v3", *path]:
            return openapi_v3(objects, "/".join(["", *path]))
    return None


def openapi_v3(objects: LabObjects, root: str) -> Object | None:
    """Return the OpenAPI v3 document for the API group under ``root``, or None if the group does not exist."""
    matching = [resource for resource in objects.resources if resource.url_prefix == root]
    if not matching:
        return None

    def patch(resource: Resource) -> Object:
        kinds = [
            JSON_PATCH,
            patches.MERGE_PATCH_TYPE,
            APPLY,
            *([] if objects.find_crd_version(resource) else [patches.STRATEGIC_MERGE_PATCH_TYPE]),
        ]
        parameters = [
            {"name": name, "in": "query", "schema": {"type": "string"}} for name in ADVERTISED_QUERY_PARAMETERS
        ]
        return {"parameters": parameters, "requestBody": {"content": {kind: {} for kind in kinds}}}

    types = {"schemas": _openapi_schemas(objects, matching, is_v2=False)}
    return {"openapi": "3.0.0", "info": _OPENAPI_INFO, "paths": _openapi_paths(matching, patch), "components": types}


def openapi_v2(objects: LabObjects) -> Object:
    """Return the OpenAPI v2 document, which Helm and kubectl up to 1.26 request."""
    parameters = [{"name": name, "in": "query", "type": "string"} for name in ADVERTISED_QUERY_PARAMETERS]
    paths = _openapi_paths(objects.resources, lambda _one: {"parameters": parameters})
    types = _openapi_schemas(objects, objects.resources, is_v2=True)
    return {"swagger": "2.0", "info": _OPENAPI_INFO, "paths": paths, "definitions": types}


def _group_version_kind(resource: Resource) -> Object:
    return {"group": resource.group, "kind": resource.kind, "version": resource.version}


def _openapi_paths(served: Iterable[Resource], patch: Callable[[Resource], Object]) -> Object:
    return {
        f"{resource.url_prefix}{'/namespaces/{namespace}' * resource.namespaced}/{resource.name}/{{name}}": {
            "patch" if "patch" in resource.verbs else "get": {
                **patch(resource),
                "responses": {},
                GROUP_VERSION_KIND_EXTENSION: _group_version_kind(resource),
            }
        }
        for resource in served
    }


def _openapi_schemas(objects: LabObjects, served: Iterable[Resource], *, is_v2: bool) -> Object:
    """Return the schemas of the ``served`` resources and of all types that they reference.

    ``is_v2`` converts them to OpenAPI v2, which has no union types and no open objects (apiextensions,
    pkg/controller/openapi/v2).
    """
    recorded, definitions = schemas.load_schemas(objects.release), dict[str, Object]()

    def convert(schema: Object) -> Object:
        name = schema.get("$ref", "")
        if name and name not in definitions:
            definitions[name] = {}  # A placeholder stops the recursion for self-referencing types.
            definitions[name] = convert(recorded["types"][name])
        new = {key: part for key, part in schema.items() if key != "default" or part != {}}
        if is_v2 and (schema.get("x-kubernetes-preserve-unknown-fields") or schema.get("nullable")):
            new = {}
        elif is_v2:
            kept_keys = ("type", "required", "items", "properties", "additionalProperties")
            new = {key: part for key, part in new.items() if key in kept_keys or key.startswith("x-kubernetes-patch")}
            new |= {"type": "string"} if "oneOf" in schema and "type" not in schema else {}
        new |= {key: convert(new[key]) for key in ("additionalProperties", "items") if isinstance(new.get(key), dict)}
        if "properties" in new:
            new["properties"] = {key: convert(field) for key, field in new["properties"].items()}
        return new | ({"$ref": f"#/{'definitions' if is_v2 else 'components/schemas'}/{name}"} if name else {})

    for resource in served:
        version = objects.find_crd_version(resource)
        if version is None:
            name = recorded["kinds"][f"{resource.api_version}/{resource.kind}"]
            convert({"$ref": name})
        else:
            name, schema = (
                ".".join([*resource.group.split(".")[::-1], resource.version, resource.kind]),
                version["schema"]["openAPIV3Schema"],
            )
            head = {
                "apiVersion": {"type": "string"},
                "kind": {"type": "string"},
                "metadata": {"$ref": schemas.OBJECT_META_TYPE},
            }
            definitions[name] = convert(schema | {"properties": schema.get("properties", {}) | head})
        definitions[name][GROUP_VERSION_KIND_EXTENSION] = [_group_version_kind(resource)]
    return definitions


# -- OpenAPI v2 as protobuf (google/gnostic-models, openapiv2/OpenAPIv2.proto) ----------------------------------------


def openapi_v2_protobuf(objects: LabObjects) -> bytes:
    """Encode the :func:`openapi_v2` document as protobuf, which Go clients request."""
    document = openapi_v2(objects)
    encoded = (
        _encode_field(3, _encode_field(2, "query") + _encode_field(4, name)) for name in ADVERTISED_QUERY_PARAMETERS
    )
    parameters = b"".join(_encode_field(8, _encode_field(1, _encode_field(2, entry))) for entry in encoded)
    patched = {path: entry["patch"] for path, entry in document["paths"].items() if "patch" in entry}
    paths = _encode_named_parts(
        2, {path: _encode_field(8, parameters + _encode_extensions(13, entry)) for path, entry in patched.items()}
    )
    types = _encode_named_parts(1, {name: _encode_schema(entry) for name, entry in document["definitions"].items()})
    return (
        _encode_field(1, "2.0")
        + _encode_field(2, _encode_field(1, _OPENAPI_INFO["title"]))
        + _encode_field(8, paths)
        + _encode_field(9, types)
    )


def _encode_field(number: int, value: str | bytes) -> bytes:
    data, head = value.encode() if isinstance(value, str) else value, bytearray()
    for varint in (number << 3 | 2, len(data)):
        shifts = range(0, varint.bit_length() or 1, 7)
        head += bytes(varint >> shift & 127 | 128 * (shift != shifts[-1]) for shift in shifts)
    return bytes(head) + data


def _encode_named_parts(number: int, parts: dict[str, bytes]) -> bytes:
    return b"".join(
        _encode_field(number, _encode_field(1, name) + _encode_field(2, part)) for name, part in parts.items()
    )


def _encode_extensions(number: int, item: Object) -> bytes:
    return _encode_named_parts(
        number, {key: _encode_field(2, json.dumps(part)) for key, part in item.items() if key.startswith("x-")}
    )


def _encode_schema(schema: Object) -> bytes:
    fields = [_encode_field(1, schema["$ref"])] if "$ref" in schema else []
    fields += [_encode_field(19, name) for name in schema.get("required", ())]
    if isinstance(schema.get("additionalProperties"), dict):
        fields.append(_encode_field(21, _encode_field(1, _encode_schema(schema["additionalProperties"]))))
    if "type" in schema:
        fields.append(_encode_field(22, _encode_field(1, schema["type"])))
    if "items" in schema:
        fields.append(_encode_field(23, _encode_field(1, _encode_schema(schema["items"]))))
    if "properties" in schema:
        fields.append(
            _encode_field(
                25, _encode_named_parts(1, {key: _encode_schema(child) for key, child in schema["properties"].items()})
            )
        )
    return b"".join(fields) + _encode_extensions(31, schema)
