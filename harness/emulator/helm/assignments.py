"""Parse the ``key=value`` syntax of ``--set`` and its variants, which Helm defines in pkg/strvals."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from itertools import pairwise
from typing import Any, NoReturn

from harness.emulator.helm.errors import RejectedByHelm, UnsupportedHelmInput

_MAX_INDEX, _MAX_NESTING = 65536, 30
"""Helm's limits for a list index, and for the number of dots in a key."""
_MAX_LIST_INDEXES = 30
"""The number of indexes in one key that ovnswap accepts. Helm has no such limit."""
_KEYWORDS = {"true": True, "false": False, "null": None, "0": 0}
_COMMA_ADVICE = "write a backslash before each comma in a value, in quotes: 'MASTER_NODES=A\\,B'"

_Path = list[str | int]
"""The map keys and list indexes that lead to a value."""


def apply_assignments(values: dict[str, Any], option: str, text: str, read_text: Callable[[str], str]) -> None:
    """Update ``values`` with the argument ``text`` of ``option``, such as ``set`` or ``set-json``.

    ``read_text`` returns the content of a file, for ``--set-file``.
    """
    parser = _Parser(option, text, read_text)
    while not parser.is_at_end:
        parser.apply_next(values)


def _convert_scalar(text: str) -> object:
    """Convert a value of ``--set`` to a Boolean, null or a 64-bit integer. Any other value remains a string."""
    if text.lower() in _KEYWORDS:
        return _KEYWORDS[text.lower()]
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
