"""Validate and default objects like a real API server, using built-in or CustomResourceDefinition schemas.

This module checks types and values, rejects or prunes unknown fields, and fills in defaults.

``schemas.json`` holds the schemas that Kubernetes 1.34.0 serves at /openapi/v3, without descriptions.
``older_schemas.json`` holds a merge patch from each recorded release to the previous one. To regenerate both files,
download the servers with ``ci/kubernetes.sh all`` and run ``python -m tests.support.lab.real_kubernetes``.
``rules.toml`` and ``validation.py`` add the defaults and checks that the OpenAPI documents omit.
"""

import json
import operator
import re
import tomllib
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from importlib.resources import files
from typing import Any

from fake_kube import api_errors, patches, resources
from fake_kube.objects import Object
from fake_kube.resources import Resource
from fake_kube.store import FINALIZERS_BY_DELETION_POLICY
from harness.emulator.kube import validation
from harness.util import quantities

type Release = tuple[int, int]

NEWEST_RELEASE = (1, 34)
OBJECT_META_TYPE = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"
_ABSENT = sentinel("_ABSENT")
_JSON_TYPE_NAMES = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array", dict: "object"}
_GO_TYPE_NAMES = {"boolean": "bool", "integer": "number"}
"""The type names that Go's JSON decoder uses in error messages."""
_DAY, _ZONE = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d", r"(Z|[+-]\d\d:\d\d)"
_STRING_FORMATS = {
    "byte": (r"[A-Za-z0-9+/\r\n]*={,2}\s*", "illegal base64 data"),
    "date-time": (rf"{_DAY}(\.\d+)?{_ZONE}", 'cannot parse it as "2006-01-02T15:04:05Z07:00"'),
    "meta.v1.MicroTime": (rf"{_DAY}\.\d{{6}}{_ZONE}", 'cannot parse it as "2006-01-02T15:04:05.000000Z07:00"'),
}
"""For each format or type, the pattern of valid strings and the error message for invalid ones."""
_LIMIT_CHECKS: Mapping[str, tuple[type | tuple[type, ...], Callable[[Any, Any], object], str]] = {
    "minimum": ((int, float), operator.ge, "be greater than or equal to {}"),
    "maximum": ((int, float), operator.le, "be less than or equal to {}"),
    "minLength": (str, lambda text, limit: len(text) >= limit, "be at least {} chars long"),
    "maxLength": (str, lambda text, limit: len(text) <= limit, "be at most {} chars long"),
    "minItems": (list, lambda items, limit: len(items) >= limit, "have at least {} items"),
    "maxItems": (list, lambda items, limit: len(items) <= limit, "have at most {} items"),
    "pattern": (str, lambda text, pattern: re.search(pattern, text), "match '{}'"),
}
"""For each schema keyword, the value types that it applies to, its check, and the requirement for the error message."""
_NAME_FORMATS_BY_KIND = {
    "Namespace": "label",
    "Service": "label",
    "Event": "segment",
    "APIService": "segment",
    "IPAddress": "segment",
}
"""The name format of each kind whose names are not DNS subdomains."""


@cache
def load_schemas(release: Release = NEWEST_RELEASE) -> Mapping[str, Mapping[str, Any]]:
    """Return the schemas of the Kubernetes release ``release``.

    If the package has no schemas for that release, use those of the next newer release, or else the newest ones.
    """
    schemas: Object = json.loads(files(__package__).joinpath("schemas.json").read_bytes())
    older = (
        json.loads(files(__package__).joinpath("older_schemas.json").read_bytes()) if release < NEWEST_RELEASE else {}
    )
    for name, patch in older.items():
        if tuple(map(int, name.split("."))) >= release:
            schemas = patches.apply_merge_patch(schemas, patch)
    return schemas


@cache
def _field_rules() -> Object:
    return tomllib.loads(files(__package__).joinpath("rules.toml").read_text(encoding="utf-8"))


@cache
def _type_schema(name: str, release: Release) -> Object:
    """Return the schema of a type, with its short ``name`` and the field rules from ``rules.toml``."""
    schema, short = load_schemas(release)["types"][name], ".".join(name.split(".")[-3:])
    added = _field_rules().get(short, {})
    fields = {key: field_schema | added.get(key, {}) for key, field_schema in schema.get("properties", {}).items()}
    return {**schema, "name": short, "properties": fields}


@cache
def served_resources(release: Release) -> list[Resource]:
    """Return the resources that a real API server of this release serves."""
    subresources = {
        "scale": resources.SCALE_SUBRESOURCE,
        "status": resources.STATUS_SUBRESOURCE,
        "token": ("TokenRequest", resources.CREATE_VERBS),
    }
    result = []
    for key, entry in load_schemas(release)["resources"].items():
        group, version, kind = ["", *key.split("/")][-3:]
        parts = {name: subresources[name] for name in entry["parts"] if name in subresources}
        attributes = tuple(entry.get("shortNames", ())), entry["namespaced"], tuple(entry["verbs"]), parts
        result.append(
            Resource(entry["name"], kind, group, version, *attributes, everywhere="all" in entry.get("categories", ()))
        )
    return result


def real_discovery_entry(resource: Resource) -> Object:
    """Return a real server's discovery data for a resource (``verbs`` and ``parts``), or {} if it is not served."""
    return dict(load_schemas()["resources"].get(f"{resource.api_version}/{resource.kind}", {}))


def validate_object(
    release: Release,
    resource: Resource,
    item: Object,
    old: Object | None = None,
    *,
    version: Object | None = None,
    unknown: Callable[[str], None] | None = None,
    patched: bool = False,
) -> Object:
    """Validate ``item`` and return it with defaults applied, as the server would store it.

    Raise :class:`fake_kube.api_errors.Refusal` if the object is invalid.

    Args:
        old: The previous object. Values that are unchanged are not validated again.
        version: The CustomResourceDefinition's version entry, for a custom resource.
        unknown: A callback for each unknown field. Without a callback, unknown fields are rejected.
        patched: Whether the client sent a patch instead of the whole object.
    """
    validator = _Validator(release, is_custom=version is not None)
    if version is None:
        schema = {"$ref": load_schemas(release)["kinds"][f"{resource.api_version}/{resource.kind}"]}
    else:
        schema = {"type": "object", **version["schema"]["openAPIV3Schema"], "x-kubernetes-embedded-resource": True}
    new: Object = validator.validate_value(schema, item, "", old)
    warnings = [f'unknown field "{path}"' for path in validator.unknown_fields]
    why = next(
        iter(validator.decode_errors),
        f"strict decoding error: {', '.join(warnings)}" if warnings and unknown is None else "",
    )
    if why and patched:
        raise api_errors.invalid(Resource("", ""), "", f"patch: Invalid value: {why}")
    if why:
        handled = f'{resource.kind} in version "{resource.version}" cannot be handled as a {resource.kind}'
        raise api_errors.bad_request(f"{handled}: {why}")
    meta = new.get("metadata", {})
    name = meta.get("name", "")
    form = "segment" if resource.group.startswith("rbac.") else _NAME_FORMATS_BY_KIND.get(resource.kind, "subdomain")
    if old is None and name and (why := validation.check_format(form, name)):
        validator.invalid_values.insert(0, f"metadata.name: {why}")
    for number, entry in enumerate(meta.get("finalizers", ()) if version is None else ()):
        if "/" not in entry and entry not in ("kubernetes", *FINALIZERS_BY_DELETION_POLICY.values()):
            why = "name is neither a standard finalizer name nor is it fully qualified"
            validator.invalid_values.append(f'metadata.finalizers[{number}]: Invalid value: "{entry}": {why}')
    if validator.invalid_values:
        raise api_errors.invalid(resource, name, *validator.invalid_values)
    if unknown is not None:
        for entry in warnings:
            unknown(entry)
    return new


@dataclass
class _Validator:
    """A schema validator that collects unknown fields, decoding errors and invalid values.

    ``is_custom`` selects the rules for custom resources (apiextensions, pkg/apiserver/validation) instead of those
    for built-in Go types.
    """

    release: Release
    is_custom: bool = False
    unknown_fields: list[str] = field(default_factory=list)
    decode_errors: list[str] = field(default_factory=list)
    invalid_values: list[str] = field(default_factory=list)

    def validate_value(self, schema: Object, value: Any, at: str, old: Any) -> Any:
        if value == old and type(value) is type(old):
            return value
        if "$ref" in schema:
            schema = _type_schema(schema["$ref"], self.release) | schema
        is_go = "name" in schema or not self.is_custom
        types = [variant["type"] for variant in (schema, *schema.get("oneOf", ())) if "type" in variant]
        types = ["integer", "string"] if schema.get("x-kubernetes-int-or-string") else types
        actual = _JSON_TYPE_NAMES.get(type(value), "null")
        if types and actual not in types and not (actual == "integer" and "number" in types):
            if is_go:
                detail = f"{_GO_TYPE_NAMES.get(actual, actual)} into Go struct field {at} of type {types[0]}"
                self.decode_errors.append(f"json: cannot unmarshal {detail}")
            else:
                self.invalid_values.append(
                    f'{at}: Invalid value: "{actual}": {at} in body must be of type {types[0]}: "{actual}"'
                )
            return value
        if is_go:  # Check the Go types that are serialized as strings, such as timestamps and quantities.
            pattern, why = _STRING_FORMATS.get(schema.get("name", "")) or _STRING_FORMATS.get(
                schema.get("format", ""), ("", "")
            )
            if pattern and not re.fullmatch(pattern, value):
                self.decode_errors.append(f"{at}: {why}")
            try:
                value = quantities.canonical_quantity(value) if schema.get("name") == "api.resource.Quantity" else value
            except ValueError as error:
                self.decode_errors.append(str(error))
        if not is_go or not at.startswith("status"):  # Most status fields of built-in types are not validated.
            self.invalid_values += [f"{at}: {why}" for why in self._value_errors(schema, value, at)]
        if isinstance(value, dict):
            return self._validate_object(schema, value, at, old if isinstance(old, dict) else {})
        if isinstance(value, list) and "items" in schema:
            before = dict(enumerate(old if isinstance(old, list) else ()))
            value = [
                self.validate_value(schema["items"], item, f"{at}[{n}]", before.get(n, _ABSENT))
                for n, item in enumerate(value)
            ]
            keys = (
                [item.get(schema["unique"]) for item in value] if "unique" in schema and not self.decode_errors else []
            )
            duplicates = (n for n, key in enumerate(keys) if key and key in keys[:n])
            self.invalid_values += [f'{at}[{n}].{schema["unique"]}: Duplicate value: "{keys[n]}"' for n in duplicates]
        return value

    def _validate_object(self, schema: Object, value: Object, at: str, old: Object) -> Object:
        properties, others = schema.get("properties") or {}, schema.get("additionalProperties")
        if schema.get("x-kubernetes-embedded-resource"):
            properties = properties | {"apiVersion": {}, "kind": {}, "metadata": {"$ref": OBJECT_META_TYPE}}
        is_open = schema.get("x-kubernetes-preserve-unknown-fields") or ("name" in schema and not properties)
        is_open = is_open or others is True or not (schema or properties)
        was_custom, self.is_custom = self.is_custom, self.is_custom and "name" not in schema
        result: Object = {}
        prefix, error_count = f"{at}." if at else "", len(self.invalid_values)
        for key, part in value.items():
            field_schema = properties.get(key, others if isinstance(others, dict) else {} if is_open else None)
            if field_schema is None:
                self.unknown_fields.append(prefix + key)
            elif part is None and (field_schema.get("nullable") or not field_schema):
                result[key] = None
            elif part is not None:
                empty = ("enum", "default") if part == "" else ("items", "additionalProperties") * (part in ([], {}))
                # Drop an empty value of a built-in type where Go treats it as unset, so that the default applies.
                if self.is_custom or key not in properties or field_schema.keys().isdisjoint(empty):
                    result[key] = self.validate_value(field_schema, part, prefix + key, old.get(key, _ABSENT))
        for key, field_schema in properties.items():
            if key not in result and "default" in field_schema:
                result[key] = self.validate_value(
                    field_schema, field_schema["default"], prefix + key, old.get(key, _ABSENT)
                )
            is_needed = field_schema.get("needed") or key in schema.get("required", ())
            if is_needed and (key not in result or (result[key] == "" and not self.is_custom)):
                if (key in old or not old) and (self.is_custom or not at.startswith("status")):
                    self.invalid_values.append(f"{prefix}{key}: Required value")
            elif field_schema.get("fixed") and key in old and result.get(key) != old[key]:
                self.invalid_values.append(
                    f"{prefix}{key}: Invalid value: {validation.format_value(result.get(key))}: field is immutable"
                )
        self.is_custom = was_custom
        if (
            schema.get("name") in validation.VALIDATORS_BY_TYPE
            and not self.decode_errors
            and len(self.invalid_values) == error_count
        ):
            self.invalid_values += [prefix + why for why in validation.VALIDATORS_BY_TYPE[schema["name"]](result, old)]
        return result

    def _value_errors(self, schema: Object, value: Any, at: str) -> Iterator[str]:
        """Yield the validation errors for a value that has the correct type."""
        if "enum" in schema and value not in schema["enum"]:
            supported = ", ".join(map(json.dumps, schema["enum"]))
            yield f"Unsupported value: {validation.format_value(value)}: supported values: {supported}"
        for keyword in _LIMIT_CHECKS.keys() & schema.keys():
            kind, check, requirement = _LIMIT_CHECKS[keyword]
            # Skip a pattern that Python cannot compile, because Go supports more character classes.
            with suppress(re.error):
                if isinstance(value, kind) and not check(value, schema[keyword]):
                    subject = f"{at} in body should" if self.is_custom else "must"
                    shown = validation.format_value(value)
                    yield f"Invalid value: {shown}: {subject} {requirement.format(schema[keyword])}"
        texts = [(schema["text"], value)] if "text" in schema and value != "" else []
        if "keys" in schema:
            texts += [(schema["keys"], key) for key in value]
            texts += [
                (schema["values"], entry) for entry in value.values() if "values" in schema and isinstance(entry, str)
            ]
        yield from filter(None, (validation.check_format(form, text) for form, text in texts))
