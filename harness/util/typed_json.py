"""Convert dataclasses to JSON data and back. Only the declared types decide which classes are instantiated."""

import dataclasses
import math
from collections.abc import Callable, Collection, Mapping
from enum import Enum
from pathlib import Path
from types import UnionType
from typing import Any, NamedTuple, get_args, get_origin, get_type_hints


class Conversion(NamedTuple):
    """The functions that convert a type with a stored form of its own."""

    encode: Callable[[Any], Any]
    decode: Callable[[Any], Any]


@dataclasses.dataclass(frozen=True, slots=True)
class TypedJson:
    """A converter. The fields that ``omitted`` lists for a class are never stored or read, and keep their defaults."""

    conversions: Mapping[type, Conversion]
    omitted: Mapping[type, Collection[str]]

    def encode(self, value: Any) -> Any:
        if type(value) in self.conversions:
            return self.conversions[type(value)].encode(value)
        if isinstance(value, Enum):
            return value.value
        if isinstance(value, Path):
            return str(value)
        if isinstance(value, tuple | list):
            return [self.encode(item) for item in value]
        if dataclasses.is_dataclass(value):
            return {name: self.encode(getattr(value, name)) for name in self._list_fields(type(value))}
        return value

    def decode(self, kind: Any, data: Any) -> Any:
        """Return the value of type ``kind`` that ``data`` describes. Raise ValueError or TypeError if it is invalid."""
        if kind in self.conversions:
            return self.conversions[kind].decode(data)
        if get_origin(kind) is UnionType:
            return self._decode_union(get_args(kind), data)
        if get_origin(kind) is tuple:
            items, kinds = _require(list, data), get_args(kind)
            if kinds[-1] is Ellipsis:
                kinds = kinds[:1] * len(items)
            return tuple(self.decode(*pair) for pair in zip(kinds, items, strict=True))
        if issubclass(kind, Enum | Path):
            return kind(_require(str, data))
        if dataclasses.is_dataclass(kind):
            return self._decode_dataclass(kind, data)
        if kind is float and type(data) in (int, float) and math.isfinite(data):
            return data
        if kind is float:
            raise ValueError("expected a finite number")
        return _require(kind, data)

    def _list_fields(self, kind: Any) -> list[str]:
        return [field.name for field in dataclasses.fields(kind) if field.name not in self.omitted.get(kind, ())]

    def _decode_dataclass(self, kind: Any, data: Any) -> Any:
        if unknown := sorted(set(_require(dict, data)).difference(self._list_fields(kind))):
            raise ValueError(f"unknown field {unknown[0]!r}")
        hints = get_type_hints(kind)
        return kind(**{name: self.decode(hints[name], value) for name, value in data.items()})

    def _decode_union(self, kinds: tuple[Any, ...], data: Any) -> Any:
        if type(data) in kinds and (data is None or isinstance(data, bool)):
            return data
        return self.decode(next((kind for kind in kinds if kind not in (bool, type(None))), bool), data)


def _require(kind: type, data: Any) -> Any:
    if type(data) is not kind:
        raise ValueError(f"expected {kind.__name__}, found {type(data).__name__}")
    return data
