"""The values, variables and built-in functions of a running awk program."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any

from harness.addons.lab.shell.expressions import Unknown, Value, apply_printf, to_number, to_text, translate_posix_regex

_NUMBER_PATTERN = re.compile(r"\s*[-+]?(?:\d+\.?\d*|\.\d+)\s*")
SUBSCRIPT_SEPARATOR = "\x1c"


class InputText(str):
    """A string from the input, which awk compares as a number if it looks like one. It is a "numeric string"."""

    __slots__ = ()


UNSET = InputText("")
"""The value of a variable that was never assigned. It equals both 0 and ""."""


class AwkState:
    """The state of one run. ``spend`` is called with the size of new values, and raises an error at the limit."""

    def __init__(self, variables: Mapping[str, str], spend: Callable[[int], None]) -> None:
        self.variables: dict[str, Any] = {"FS": " ", "OFS": " ", "ORS": "\n", "SUBSEP": SUBSCRIPT_SEPARATOR}
        self.variables |= {name: InputText(value) for name, value in variables.items()}
        self.parameters: dict[str, Any] = {}
        self.spend = spend
        self.fields = [""]
        self.printed: list[str] = []
        self.result: Value = UNSET
        """The value of the last ``return`` statement."""

    def set_line(self, line: str) -> None:
        self.fields = [line, *split_text(line, self.variables["FS"])]
        self.variables["NF"] = float(len(self.fields) - 1)

    def get_field(self, index: int) -> Value:
        return InputText(self.fields[index]) if index < len(self.fields) else ""

    def set_field(self, index: int, text: str) -> None:
        if not index:
            self.set_line(text)
            return
        self.spend(index)
        self.fields += [""] * (index + 1 - len(self.fields))
        self.fields[index] = text
        self.fields[0] = self.variables["OFS"].join(self.fields[1:])
        self.variables["NF"] = float(len(self.fields) - 1)

    def write(self, text: str) -> None:
        self.spend(len(text))
        self.printed.append(text)


def as_number(value: Value) -> float:
    return value if type(value) is float else to_number(value)


def is_numeric(value: Value) -> bool:
    if type(value) is InputText:
        return value is UNSET or _NUMBER_PATTERN.fullmatch(value) is not None
    return type(value) is float


def is_true(value: Value) -> bool:
    return bool(to_number(value) if type(value) is InputText and is_numeric(value) else value)


@lru_cache(maxsize=256)
def compile_regex(text: str) -> re.Pattern[str]:
    return re.compile(translate_posix_regex(text))


def split_text(text: str, separator: str) -> list[str]:
    if separator == " " or not text:
        return text.split()
    return text.split(separator) if len(separator) == 1 else compile_regex(separator).split(text)


def call_built_in(state: AwkState, name: str, texts: list[str]) -> Value:
    """Call a built-in function that does not change its arguments."""
    match name, texts:
        case "length", _:
            return float(len((texts or state.fields)[0]))
        case "index", [text, part]:
            return float(text.find(part) + 1)
        case "substr", [text, start, *length]:
            first = int(to_number(start)) - 1
            return text[max(0, first) : max(0, first + int(to_number(length[0]))) if length else None]
        case "int", [text]:
            return float(int(to_number(text)))
        case "tolower" | "toupper", [text]:
            return text.lower() if name == "tolower" else text.upper()
        case "sprintf", [template, *values]:
            state.spend(len(result := apply_printf(template, values)))
            return result
    raise Unknown(f"awk's {name}(): not supported by the lab")


def substitute(state: AwkState, pattern: str, new: str, target: Value, count: int) -> tuple[str, int]:
    """Implement ``sub`` (``count`` is 1) and ``gsub`` (``count`` is 0). Return the text and the number of matches."""
    text = to_text(target)
    state.spend(len(new) * len(text))
    return compile_regex(pattern).subn(lambda match: new.replace("&", match[0]), text, count=count)
