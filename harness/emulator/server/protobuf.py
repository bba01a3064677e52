"""Decode the protobuf request bodies that Go clients send for built-in kinds."""

import base64
import json
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import cache
from importlib import resources
from typing import Any

from fake_kube.objects import Object

type FieldsByNumber = dict[int, tuple[str, str]]

PROTOBUF_MAGIC = b"k8s\0"
"""The prefix of a protobuf body. A runtime.Unknown follows (k8s.io/apimachinery, pkg/runtime/generated.proto)."""


@cache
def load_message_definitions() -> dict[str, FieldsByNumber]:
    """Load ``messages.txt``, which maps the field numbers of each protobuf message to their names and types."""
    by_name = {}
    text = resources.files("harness.emulator.server").joinpath("messages.txt").read_text(encoding="utf-8")
    for line in text.splitlines():
        name, _, fields = line.partition(": ")
        if not name.startswith("#"):
            parts = [field.split(" ") for field in fields.split(", ") if field]
            by_name[name] = {int(number): (field, kind) for number, field, kind in parts}
    return by_name


def read(body: bytes) -> Object:
    """Decode a request body. Raise ValueError if it is malformed or its kind is not in ``messages.txt``."""
    outer = dict(_decode_fields(body.removeprefix(PROTOBUF_MAGIC)))
    type_meta = {
        number: str(value, "utf-8") for number, value in _decode_fields(outer.get(1, b"")) if isinstance(value, bytes)
    }
    api, kind = type_meta.get(1, ""), type_meta.get(2, "")
    group = api.partition("/")[0].partition(".")[0] if "/" in api else "core"
    name = next((candidate for candidate in (f"{group}.{kind}", kind) if candidate in load_message_definitions()), None)
    if name is None:
        raise ValueError(f"unsupported kind {kind!r} in {api}")
    return {"apiVersion": api, "kind": kind, **_decode_message(name, outer.get(2, b""))}


def _decode_fields(data: Any) -> Iterator[tuple[int, Any]]:
    """Yield the number and value of each field. A value is an integer or bytes."""
    if not isinstance(data, bytes):
        raise ValueError("expected a message, got a number")
    offset = 0

    def integer() -> int:
        nonlocal offset
        value = shift = 0
        while True:
            if offset >= len(data):
                raise ValueError("truncated message")
            value |= (data[offset] & 127) << shift
            offset, shift = offset + 1, shift + 7
            if data[offset - 1] < 128:
                return value

    while offset < len(data):
        number, wire_type = divmod(integer(), 8)
        if wire_type == 0:
            yield number, integer()
            continue
        length = {1: 8, 5: 4}.get(wire_type) or integer()
        if wire_type not in (1, 2, 5) or offset + length > len(data):
            raise ValueError("truncated message")
        offset += length
        yield number, data[offset - length : offset]


def _decode_message(name: str, data: bytes) -> Object:
    fields, result = load_message_definitions()[name], dict[str, Any]()
    for number, value in _decode_fields(data):
        field, kind = fields.get(number, ("", ""))
        base_type = kind.strip("[]{}?")
        if field == "-":
            result |= _decode_message(base_type, value)
        elif kind.startswith("[]"):
            result.setdefault(field, []).append(_decode_value(base_type, value))
        elif kind.startswith("{}"):
            entry = dict(_decode_fields(value))
            result.setdefault(field, {})[entry.get(1, b"").decode()] = _decode_value(base_type, entry.get(2, b""))
        elif field:
            decoded = _decode_value(base_type, value)
            if decoded or not kind.endswith("?"):
                result[field] = decoded
    return result


def _decode_value(kind: str, value: Any) -> Any:
    match kind:
        case "string":
            return value.decode()
        case "int":
            return value - 2**64 if value >= 2**63 else value
        case "bool":
            return bool(value)
        case "bytes":
            return base64.b64encode(value).decode()
        case "quantity":
            return dict(_decode_fields(value)).get(1, b"").decode()
        case "raw":
            return json.loads(dict(_decode_fields(value)).get(1, b"null"))
        case "either":  # IntOrString
            parts = dict(_decode_fields(value))
            return parts.get(3, b"").decode() if parts.get(1) else parts.get(2, 0)
        case "time" | "micro":
            parts = dict(_decode_fields(value))
            if not parts:
                return None
            when = datetime.fromtimestamp(parts.get(1, 0), UTC).replace(microsecond=parts.get(2, 0) // 1000)
            return when.strftime("%Y-%m-%dT%H:%M:%SZ" if kind == "time" else "%Y-%m-%dT%H:%M:%S.%fZ")
    return _decode_message(kind, value)
