"""Parse the values of a Helm command, and merge them in Helm's order of precedence.

PyYAML parses the syntax of a values file, but its types differ from Helm's. For example, it reads the IPv6 address
``1:0:0:0:0:0:0:1`` as a number in base 60. This module therefore builds the values from the parser's events.

Helm defines the ``key=value`` syntax of ``--set`` and its variants in pkg/strvals.
"""

import json
import re
from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import Any, NoReturn

import yaml

from harness.emulator.helm.command import HelmCommand, RejectedByHelm, UnsupportedHelmInput
from harness.emulator.helm.options import SET_OPTIONS
from harness.util.decoding import UndecodableFile, decode_utf8

SHOWN_VALUES_VARIABLE = "OVNSWAP_SHOWN_VALUES"
"""The shell variable that passes the values in a runbook's YAML blocks to its Helm command, as JSON."""

type FileReader = Callable[[str], bytes | None]
"""Returns the content of a file, or None if it is not available. The name ``-`` stands for standard input."""

_MAX_VALUES, _MAX_DEPTH = 100_000, 50
"""The limits for a file after its aliases are expanded. The charts' default files have a few hundred values."""
_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
"""Helm's parser is a port of libyaml. The pure Python parser is stricter about tabs."""
_YAML_KEYWORDS: dict[str, bool | None] = {
    spelling: value
    for value, words in ((True, "y yes on true"), (False, "n no off false"), (None, "~ null"))
    for word in words.split()
    for spelling in (word, word.title(), word.upper())
}
_INTEGER = re.compile(r"[+-]?(?:0[xX][0-9a-fA-F]{1,16}|0[bB][01]{1,64}|0[oO][0-7]{1,22}|[1-9][0-9]{0,18})")
_OCTAL = re.compile(r"[+-]?0[0-7]{0,22}")
_FLOAT = re.compile(r"[+-]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][+-]?[0-9]+)?")

_MAX_INDEX, _MAX_NESTING = 65536, 30
"""Helm's limits for a list index, and for the number of dots in a key."""
_MAX_LIST_INDEXES = 30
"""The number of indexes in one key that ovnswap accepts. Helm has no such limit."""
_ASSIGNMENT_KEYWORDS = {"true": True, "false": False, "null": None, "0": 0}
_COMMA_ADVICE = "write a backslash before each comma in a value, in quotes: 'MASTER_NODES=A\\,B'"

type _Path = list[str | int]
"""The map keys and list indexes that lead to a value."""


def read_values(command: HelmCommand, read_file: FileReader, shown_values: str = "") -> dict[str, Any]:
    """Return the values that ``command`` passes to the chart. Raise :class:`HelmError` if they cannot be read.

    A null remains in the result as None, because it deletes the chart's default. ``shown_values`` holds the values that
    a runbook shows. They override the files, and stand in for the command's only file if that is not available. They
    do not apply to a command without a file that the operator could edit.
    """
    if not _has_editable_file(command):
        shown_values = ""

    def require(name: str) -> bytes:
        content = read_file(name)
        if content is None:
            fix = "put it next to the script or runbook, and pass its relative path"
            raise UnsupportedHelmInput(f"cannot read the Helm values in '{name}'", "file not found in the lab", fix)
        return content

    values: dict[str, Any] = {}
    names = command.list_values_files()
    for name in names:
        content = (read_file(name) or b"") if shown_values and len(names) == 1 else require(name)
        values = merge_values(values, parse_values_file(name, content))
    if shown_values:
        values = merge_values(values, _parse_json_object(shown_values))
    for option in SET_OPTIONS:
        for text in command.get_all(option):
            if option == "set-json" and text.lstrip().startswith("{"):  # Only Helm 4 accepts this form.
                values = merge_values(values, _parse_json_object(text))
            else:
                _apply_assignments(values, option, text, lambda name: _decode_file(name, require(name)))
    return values


def _has_editable_file(command: HelmCommand) -> bool:
    """Return whether ``command`` reads values from a file, other than standard input or a pipe."""
    names = command.list_values_files()
    return any(name != "-" and not name.startswith("/dev/") for name in names) if names else command.has_chart_path


def list_overridden_files(command: HelmCommand, read_file: FileReader, shown_values: str) -> list[str]:
    """Return the available values files in which ``shown_values`` replaces a different value."""
    if not shown_values or not _has_editable_file(command):
        return []
    shown, overridden = _parse_json_object(shown_values), []
    for name in command.list_values_files() or [f"{command.chart}/values.yaml"]:
        if _has_conflict(parse_values_file(name, read_file(name) or b""), shown):
            overridden.append(name)
    return overridden


def _has_conflict(first: object, second: object) -> bool:
    if isinstance(first, dict) and isinstance(second, dict):
        return any(_has_conflict(first[key], second[key]) for key in first.keys() & second.keys())
    return first != second


def _parse_json_object(text: str) -> dict[str, Any]:
    try:
        return dict(JSON_DECODER.decode(text))
    except (ValueError, TypeError, RecursionError) as error:
        raise RejectedByHelm("failed parsing --set-json data", f"invalid JSON: {error}", "correct the option") from None


def merge_values(earlier: dict[str, Any], later: dict[str, Any]) -> dict[str, Any]:
    """Merge two sets of values. Maps are merged by key, and any other value in ``later`` replaces the earlier one."""
    merged = dict(earlier)
    for key, value in later.items():
        both_are_maps = isinstance(value, dict) and isinstance(merged.get(key), dict)
        merged[key] = merge_values(merged[key], value) if both_are_maps else value
    return merged


def _decode_file(name: str, content: bytes) -> str:
    try:
        return decode_utf8(content, name)
    except UndecodableFile as error:
        raise UnsupportedHelmInput(f"cannot read {error.seen}", error.why, error.todo) from None


def parse_values_file(name: str, content: bytes) -> dict[str, Any]:
    """Return the values in the file ``name``. Raise :class:`HelmError` unless Helm 3 and 4 read the same values."""
    text = _decode_file(name, content).removeprefix("\ufeff")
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
    if not text or text in _YAML_KEYWORDS:
        return _YAML_KEYWORDS.get(text)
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
        if self._count > _MAX_VALUES:
            raise self._refuse(f"it is too large: the limit is {_MAX_VALUES:,} values")
        if depth > _MAX_DEPTH:
            raise self._refuse(f"it is nested too deeply: the limit is {_MAX_DEPTH} levels")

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


def _apply_assignments(values: dict[str, Any], option: str, text: str, read_text: Callable[[str], str]) -> None:
    """Update ``values`` with the argument ``text`` of ``option``, such as ``set`` or ``set-json``.

    ``read_text`` returns the content of a file, for ``--set-file``.
    """
    parser = _Parser(option, text, read_text)
    while not parser.is_at_end:
        parser.apply_next(values)


def _convert_scalar(text: str) -> object:
    """Convert a value of ``--set`` to a Boolean, null or a 64-bit integer. Any other value remains a string."""
    if text.lower() in _ASSIGNMENT_KEYWORDS:
        return _ASSIGNMENT_KEYWORDS[text.lower()]
    if re.fullmatch(r"(?!0)[+-]?[0-9]{1,99}", text) and -(2**63) <= int(text) < 2**63:
        return int(text)
    return text


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not valid JSON")


JSON_DECODER = json.JSONDecoder(parse_constant=_reject_constant)
"""A decoder that rejects NaN and Infinity, as Helm does."""


class _Parser:
    """The position in the argument of one option."""

    def __init__(self, option: str, text: str, read_text: Callable[[str], str]) -> None:
        self._option, self._text, self._at = option, text, 0
        self._is_literal = option == "set-literal"
        converters: dict[str, Callable[[str], object]] = {"set": _convert_scalar, "set-file": read_text}
        self._convert = converters.get(option, str)

    @property
    def is_at_end(self) -> bool:
        return self._at >= len(self._text)

    def apply_next(self, values: dict[str, Any]) -> None:
        """Read one assignment, and apply it to ``values``."""
        path = self._read_path()
        has_map_in_list = isinstance(path[-1], str) and any(isinstance(step, int) for step in path)
        if self.is_at_end and has_map_in_list and self._option not in ("set-json", "set-literal"):
            self._refuse("Helm may drop an empty value at the end, if it is inside a list")
        container: Any = values
        for step, next_step in pairwise(path):
            container = self._descend(container, step, list if isinstance(next_step, int) else dict)
        _store(container, path[-1], self._read_value())

    def _reject(self, cause: str, fix: str = "correct the option") -> NoReturn:
        raise RejectedByHelm(f"failed parsing --{self._option} data", cause, fix)

    def _refuse(self, cause: str) -> NoReturn:
        raise UnsupportedHelmInput(f"cannot read the argument of --{self._option}", cause, "use a values file")

    def _read_until(self, delimiters: str) -> tuple[str, str]:
        """Return the unescaped text before the next delimiter, and that delimiter, which is "" at the end."""
        characters = list[str]()
        while not self.is_at_end:
            character = self._text[self._at]
            self._at += 1
            if character in delimiters:
                return "".join(characters), character
            if character == "\\" and not self._is_literal:
                character = self._text[self._at : self._at + 1]
                self._at += 1
            characters.append(character)
        return "".join(characters), ""

    def _skip(self, pattern: str) -> bool:
        """Consume ``pattern`` if it matches at the current position, and return whether it did."""
        match = re.compile(pattern).match(self._text, self._at)
        if match:
            self._at = match.end()
        return match is not None

    def _read_path(self) -> _Path:
        """Read a key such as ``a.b[0].c``, and the ``=`` after it."""
        path: _Path = []
        delimiter = "."
        while delimiter != "=":
            if delimiter == ".":
                name, delimiter = self._read_name()
                path.append(name)
            else:
                index, delimiter = self._read_index()
                path.append(index)
        index_count = sum(isinstance(step, int) for step in path)
        if index_count > _MAX_LIST_INDEXES or len(path) - index_count > _MAX_NESTING:
            self._refuse("the key is nested too deeply")
        return path

    def _read_name(self) -> tuple[str, str]:
        name, delimiter = self._read_until("=[." if self._is_literal else "=[.,")
        if delimiter == "," or (name and not delimiter):
            self._reject(f'key "{name}" has no value', _COMMA_ADVICE)
        if not name:
            self._refuse("a key is empty")
        return name, delimiter

    def _read_index(self) -> tuple[int, str]:
        digits, bracket = self._read_until("]")
        if not bracket:
            self._refuse("an index has no closing bracket")
        if not re.fullmatch(r"[+-]?[0-9]{1,99}", digits) or not 0 <= int(digits) <= _MAX_INDEX:
            self._reject(f'invalid list index "{digits}"')
        extra, delimiter = self._read_until("=[.")
        if extra:
            self._reject(f'unexpected data at end of array index: "{extra}"')
        if not delimiter:
            self._refuse("a list item has no value")
        return int(digits), delimiter

    def _read_value(self) -> object:
        if self._option == "set-json":
            return self._read_json()
        if self._is_literal:
            return self._read_until("")[0]
        if self.is_at_end:
            return ""
        if not self._skip(r"\{"):
            return self._convert(self._read_until(",")[0])
        items, delimiter = list[object](), ","
        while delimiter == ",":
            item, delimiter = self._read_until(",}")
            if not delimiter:
                self._reject("list must terminate with '}'")
            items.append(self._convert(item))
        self._skip(",")
        return items

    def _read_json(self) -> object:
        if self._skip(r"\s*(?:,|\Z)"):
            return None
        self._skip(r"\s*")
        try:
            value, self._at = JSON_DECODER.raw_decode(self._text, self._at)
        except (ValueError, RecursionError) as error:
            self._reject(f"invalid JSON: {error}")
        self._skip(r"\s*,?")
        return value

    def _descend(self, container: Any, step: str | int, kind: type) -> Any:
        """Return the map or list at ``step`` in ``container``, and create it if it is missing."""
        is_present = step < len(container) if isinstance(step, int) else step in container
        if is_present and isinstance(container[step], kind):
            return container[step]
        # In a list, Helm replaces null with a list, and any item with a map. In a map, it replaces nothing.
        if is_present and (isinstance(step, str) or (kind is list and container[step] is not None)):
            self._reject(f'unable to parse key: "{step}" already has a value of another type')
        _store(container, step, kind())
        return container[step]


def _store(container: Any, step: str | int, value: object) -> None:
    if isinstance(step, int):
        container.extend([None] * (step + 1 - len(container)))
    container[step] = value
