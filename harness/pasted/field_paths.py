"""Find the full path of a missing field in a Kubernetes object."""

from __future__ import annotations

from typing import Any, NoReturn


class MissingField(KeyError):
    """A required field is missing. The argument is its path, such as ``spec.template.metadata``."""


class _Fields(dict[str, Any]):
    """A mapping that knows its own path within the object."""

    prefix = ""

    def __missing__(self, key: str) -> NoReturn:
        raise MissingField(f"{self.prefix}{key}")


def with_paths(value: Any, path: str = "") -> Any:
    """Return a copy of ``value`` in which reading a missing key raises :class:`MissingField`."""
    if isinstance(value, list):
        return [with_paths(item, f"{path}[{index}]") for index, item in enumerate(value)]
    if not isinstance(value, dict):
        return value
    prefix = f"{path}." if path else ""
    fields = _Fields({key: with_paths(item, f"{prefix}{key}") for key, item in value.items()})
    fields.prefix = prefix
    return fields
