"""Evaluate the shell's integer arithmetic with the expression evaluator, which otherwise follows awk's rules."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, MutableMapping
from typing import Protocol

from harness.shell.errors import Unknown
from harness.shell.expressions import Evaluator, Parser, to_number

_NUMBER = re.compile(r"(?<![\w#.])\d[\w#.]*")
_MAX_EXACT_INTEGER = 1 << 53
"""The evaluator computes with floats, which cannot represent every larger integer."""
_AWK_ONLY_SYNTAX = re.compile(r"""["~$]|[\w)]\s+[\w(]|[=!]=[^&|?]*[<>]""")
"""Strings, matches, fields and concatenation, and ``a == b < c``, in which bash evaluates ``<`` first."""


class _Scope(Protocol):
    """The part of a shell that arithmetic needs."""

    variables: dict[str, str]
    arrays: dict[str, dict[str, str]]
    associative_arrays: frozenset[str]

    def values(self, name: str) -> Mapping[str, str]: ...
    def missing(self, name: str) -> str: ...
    def check_size_limits(self, size: int, length: int = 0) -> None: ...


def evaluate_integer(text: str, shell: _Scope) -> int:
    """Evaluate the expanded arithmetic expression ``text``. Raise :class:`Unknown` if it is not supported."""
    unsupported = Unknown(f"{text[:80]}: not supported by the built-in shell")
    if _AWK_ONLY_SYNTAX.search(text):
        raise unsupported
    parser = Parser(_NUMBER.sub(lambda number: str(_parse_integer(number[0])), text).strip() or "0")
    tree = parser.parse_expression()
    if parser.next:
        raise unsupported
    result = int(to_number(Evaluator(_Variables(shell), shell.check_size_limits, whole=True).evaluate(tree)))
    if abs(result) >= _MAX_EXACT_INTEGER:
        raise unsupported
    return result


def _parse_integer(text: str) -> int:
    """Convert an integer constant, in which a leading zero selects octal. Raise :class:`Unknown` for other text."""
    for pattern, base in ((r"([-+]?0[0-7]*)", 8), (r"([-+]?[1-9]\d*)", 10), (r"10#(\d+)", 10), (r"0x([\da-f]+)", 16)):
        if match := re.fullmatch(pattern, text.strip(), re.IGNORECASE):
            return int(match[1], base)
    raise Unknown(f"{text[:80]} as an integer: not supported by the built-in shell")


class _Variables(MutableMapping[str, str]):
    """The shell's variables as decimal numbers. The key of an array element is ``NAME[INDEX]``."""

    def __init__(self, shell: _Scope) -> None:
        self._shell = shell

    def _split_key(self, key: str) -> tuple[str, str]:
        name, _, index = key.removesuffix("]").partition("[")
        if index and (name in self._shell.associative_arrays or not index.isdecimal()):
            raise Unknown(f"this index of {name} in arithmetic: not supported by the built-in shell")
        return name, index

    def __getitem__(self, key: str) -> str:
        name, index = self._split_key(key)
        values = self._shell.values(name)
        is_declared = values or (index and name in self._shell.arrays)
        value = (values.get(index or "0", "") if is_declared else self._shell.missing(name)).strip()
        if value.isidentifier():  # In arithmetic, a value can name another variable.
            return self[value]
        return str(_parse_integer(value)) if value else "0"

    def __setitem__(self, key: str, value: str) -> None:
        name, index = self._split_key(key)
        if index or name in self._shell.arrays:
            self._shell.arrays.setdefault(name, {})[index or "0"] = value
        else:
            self._shell.variables[name] = value

    def __delitem__(self, key: str) -> None:
        del self._shell.variables[key]

    def __iter__(self) -> Iterator[str]:
        return iter(self._shell.variables)

    def __len__(self) -> int:
        return len(self._shell.variables)
