"""Parse a Helm values file.

PyYAML parses the syntax, but its types differ from Helm's. For example, it reads the IPv6 address ``1:0:0:0:0:0:0:1``
as a number in base 60. This module therefore builds the values from the parser's events.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any

import yaml

from harness.emulator.helm.errors import RejectedByHelm, UnsupportedHelmInput

_MAX_VALUES, _MAX_DEPTH = 100_000, 50
"""The limits for a file after its aliases are expanded. The charts' default files have a few hundred values."""
_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
"""Helm's parser is a port of libyaml. The pure Python parser is stricter about tabs."""
_KEYWORDS: dict[str, bool | None] = {
    spelling: value
    for value, words in ((True, "y yes on true"), (False, "n no off false"), (None, "~ null"))
    for word in words.split()
    for spelling in (word, word.title(), word.upper())
}
_INTEGER = re.compile(r"[+-]?(?:0[xX][0-9a-fA-F]{1,16}|0[bB][01]{1,64}|0[oO][0-7]{1,22}|[1-9][0-9]{0,18})")
_OCTAL = re.compile(r"[+-]?0[0-7]{0,22}")
_FLOAT = re.compile(r"[+-]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][+-]?[0-9]+)?")


def merge_values(earlier: dict[str, Any], later: dict[str, Any]) -> dict[str, Any]:
    """Merge two sets of values. Maps are merged by key, and any other value in ``later`` replaces the earlier one."""
    merged = dict(earlier)
    for key, value in later.items():
        both_are_maps = isinstance(value, dict) and isinstance(merged.get(key), dict)
        merged[key] = merge_values(merged[key], value) if both_are_maps else value
    return merged


def parse_values_file(name: str, content: bytes) -> dict[str, Any]:
    """Return the values in the file ``name``. Raise :class:`HelmError` unless Helm 3 and 4 read the same values."""
    text = content.decode("utf-8-sig", errors="replace")
    # The built-in interpreter has already replaced the invalid bytes of a file, so check the text instead of the bytes.
    if "\ufffd" in text or "\0" in text:
        raise UnsupportedHelmInput(f"cannot read {name}", "it is not UTF-8, so Helm may reject it", "save it as UTF-8")
    try:
        documents = _Builder(name, yaml.parse(text, _LOADER)).build_documents()
    except yaml.YAMLError as error:
        raise RejectedByHelm(f"failed to parse {name}", " ".join(str(error).split()), "correct the YAML") from None
    first = documents[0] if documents else None
    if not isinstance(first, dict | None):
        raise RejectedByHelm(f"failed to parse {name}", "it is not a map", "write each value as key: value")
    if any(document not in (None, {}) for document in documents[1:]):
        cause = "Helm 3 reads only its first YAML document, but Helm 4 merges them all"
        raise UnsupportedHelmInput(f"cannot read {name}", cause, "pass each document as a separate file")
    return first or {}


def _convert_plain_scalar(text: str) -> object:
    if not text or text in _KEYWORDS:
        return _KEYWORDS.get(text)
    number = text if text.startswith("_") else text.replace("_", "")
    if _OCTAL.fullmatch(number):
        return int(number, 8)
    if _INTEGER.fullmatch(number):
        return int(number, 0)
    if not _FLOAT.fullmatch(number):
        return text
    return int(float(number)) if float(number).is_integer() else float(number)


class _Builder:
    """Builds values from the events of the YAML parser."""

    def __init__(self, name: str, events: Iterator[Any]) -> None:
        self._name, self._events, self._count = name, events, 0
        self._anchors: dict[str, object] = {}

    def build_documents(self) -> list[Any]:
        starts = (event for event in self._events if isinstance(event, yaml.DocumentStartEvent))
        return [self._build(next(self._events), depth=0) for _ in starts]

    def _refuse(self, cause: str) -> UnsupportedHelmInput:
        return UnsupportedHelmInput(f"cannot read {self._name}", cause, "simplify the file")

    def _check_limits(self, depth: int) -> None:
        self._count += 1
        if self._count > _MAX_VALUES or depth > _MAX_DEPTH:
            raise self._refuse("it is too large or nested too deeply")

    def _build(self, event: Any, depth: int) -> Any:
        self._check_limits(depth)
        if isinstance(event, yaml.AliasEvent):
            if event.anchor not in self._anchors:
                raise yaml.YAMLError(f"unknown anchor '{event.anchor}' referenced")
            return self._copy(self._anchors[event.anchor], depth)
        if event.tag not in (None, "tag:yaml.org,2002:str"):
            raise self._refuse(f"it uses the YAML tag {event.tag}")
        value: object
        if isinstance(event, yaml.ScalarEvent):
            value = event.value if event.style or event.tag else _convert_plain_scalar(event.value)
        elif isinstance(event, yaml.SequenceStartEvent):
            value = [self._build(item, depth + 1) for item in self._iterate_children()]
        else:
            value = self._build_map(depth + 1)
        if event.anchor:
            self._anchors[event.anchor] = value
        return value

    def _iterate_children(self) -> Iterator[Any]:
        """Yield the first event of each item or key in the current collection."""
        while not isinstance(event := next(self._events), yaml.CollectionEndEvent):
            yield event

    def _build_map(self, depth: int) -> dict[str, Any]:
        entries: dict[str, Any] = {}
        for event in self._iterate_children():
            key, value = self._build(event, depth), self._build(next(self._events), depth)
            if key is None or isinstance(key, dict | list):
                raise yaml.YAMLError("invalid map key")
            if key != "<<" or getattr(event, "style", None):
                entries[key if isinstance(key, str) else json.dumps(key)] = value
                continue
            # In Helm's parser, a merge key overrides the entries above it.
            for source in reversed(value) if isinstance(value, list) else [value]:
                if not isinstance(source, dict):
                    raise yaml.YAMLError("map merge requires map or sequence of maps as the value")
                entries |= source
        return entries

    def _copy(self, value: object, depth: int) -> object:
        """Copy an anchor's value, so that ``--set`` changes only one of the places that use it."""
        self._check_limits(depth)
        if isinstance(value, dict):
            return {key: self._copy(item, depth + 1) for key, item in value.items()}
        return [self._copy(item, depth + 1) for item in value] if isinstance(value, list) else value
