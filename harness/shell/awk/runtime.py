"""The values, variables and built-in functions of a running awk program."""

import re
from collections.abc import Callable, Mapping
from typing import Any

from harness.shell.errors import Unknown
from harness.shell.expressions import Value, to_text
from harness.shell.regex import compile_regex, find_matches, replace_matches

_NUMBER_PATTERN = re.compile(r"\s*[-+]?(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?\s*", re.ASCII)
_HEXADECIMAL_PATTERN = re.compile(r"\s*[-+]?0[xX][0-9a-fA-F]")
_FIELD_PATTERN = re.compile(r"[^ \t\n]+")
_FORMAT_PATTERN = re.compile(r"%%|%-?\d{0,3}(?:\.\d{1,3})?[sdif]|(?P<unknown>%.?)")
_MAX_INTEGER = 2**31 - 1
"""The largest number that mawk and gawk print in the same way."""
PURE_FUNCTIONS = ("length", "index", "substr", "int", "tolower", "toupper", "sprintf")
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
        self.variables |= {"NF": 0.0, "NR": 0.0}
        self.variables |= {name: InputText(value) for name, value in variables.items()}
        self.parameters: dict[str, Any] = {}
        self.spend = spend
        self.line = ""
        self._fields: list[Any] = [self.line]
        """The values of ``$0``, ``$1`` and so on. A field keeps the type of the value that was assigned to it."""
        self.printed: list[str] = []
        self.result: Value = UNSET
        """The value of the last ``return`` statement."""

    def set_line(self, line: str) -> None:
        self.line = line
        self._fields = [*map(InputText, [line, *split_text(line, as_text(self.variables["FS"]))])]
        self.variables["NF"] = float(len(self._fields) - 1)

    def get_field(self, index: int) -> Any:
        if index < 0:
            raise Unknown("a negative field number in awk: not supported by the lab")
        return self._fields[index] if index < len(self._fields) else ""

    def set_field(self, index: int, value: Value) -> None:
        if index < 0:
            raise Unknown("a negative field number in awk: not supported by the lab")
        if not index:
            self.set_line(as_text(value))
            self._fields[0] = value
            return
        self.spend(index)
        self._fields += [""] * (index + 1 - len(self._fields))
        self._fields[index] = value
        self._fields[0] = self.line = as_text(self.variables["OFS"]).join(map(as_text, self._fields[1:]))
        self.variables["NF"] = float(len(self._fields) - 1)

    def write(self, text: str) -> None:
        self.spend(len(text))
        self.printed.append(text)


def as_number(value: Value) -> float:
    if type(value) is float:
        return value
    text = as_text(value)
    if _HEXADECIMAL_PATTERN.match(text):  # mawk converts such a string, but gawk does not.
        raise Unknown(f"the number {text[:80]} in awk: not supported by the lab")
    match = _NUMBER_PATTERN.match(text)
    return float(match[0]) if match else 0.0


def as_text(value: Any) -> str:
    if isinstance(value, str):
        return value
    if isinstance(value, dict):
        raise Unknown("an awk array as a value: not supported by the lab")
    return to_text(_check_range(value))


def _check_range(number: float) -> float:
    if abs(number) > _MAX_INTEGER:
        raise Unknown(f"the number {number:g} as an awk string: not supported by the lab")
    return number


def is_numeric(value: Value) -> bool:
    if type(value) is InputText:
        return value is UNSET or _NUMBER_PATTERN.fullmatch(value) is not None
    return type(value) is float


def is_true(value: Value) -> bool:
    if type(value) is float:  # Every comparison and match yields a number, so this is by far the most frequent case.
        return value != 0
    return bool(as_number(value) if is_numeric(value) else as_text(value))


def split_text(text: str, separator: str) -> list[str]:
    if separator == " " or not text:
        return _FIELD_PATTERN.findall(text)
    if len(separator) == 1:
        return text.split(separator)
    regex = compile_regex(separator, "awk")
    parts, position = [], 0
    for match in find_matches(regex, text):
        if not match[0]:
            raise Unknown(f"the awk separator {separator!r}, which matches an empty string: not supported by the lab")
        parts.append(text[position : match.start()])
        position = match.end()
    return [*parts, text[position:]]


def format_values(template: Value, *values: Value) -> str:
    """Implement ``printf`` and ``sprintf``."""
    remaining = list(values)

    def format_value(spec: re.Match[str]) -> str:
        if spec[0] == "%%":
            return "%"
        if spec["unknown"] or not remaining:
            raise Unknown(f"awk's printf {as_text(template)[:80]}: not supported by the lab")
        value = remaining.pop(0)
        return spec[0] % (as_text(value) if spec[0].endswith("s") else _check_range(as_number(value)))

    return _FORMAT_PATTERN.sub(format_value, as_text(template))


def call_built_in(state: AwkState, name: str, values: list[Value]) -> Value:
    """Call one of the :data:`PURE_FUNCTIONS`. Decline the arguments on which mawk and gawk disagree."""
    match name, values:
        case "length", [] | [_]:
            return float(len(as_text(values[0]) if values else state.line))
        case "index", [text, part] if as_text(part) or as_text(text):
            return float(as_text(text).find(as_text(part)) + 1)
        case "substr", [text, _] | [text, _, _]:
            start, *length = numbers = [as_number(value) for value in values[1:]]
            if all(number.is_integer() for number in numbers) and (start >= 1 or not length):
                rest = as_text(text)[max(0, int(start) - 1) :]
                return rest[: max(0, int(length[0]))] if length else rest
        case "int", [value]:
            return float(int(as_number(value)))
        case "tolower" | "toupper", [text]:
            return as_text(text).lower() if name == "tolower" else as_text(text).upper()
        case "sprintf", [_, *_]:
            state.spend(len(result := format_values(*values)))
            return result
    raise Unknown(f"this call of awk's {name}(): not supported by the lab")


def substitute(state: AwkState, pattern: str, new: str, target: Value, *, is_global: bool) -> tuple[str, int]:
    """Implement ``sub`` and ``gsub``. Return the text and the number of matches."""
    if "\\\\" in new or "\\&" in new:
        raise Unknown(f"the awk replacement {new[:80]}: not supported by the lab")
    text = as_text(target)
    state.spend(len(new) * len(text))
    regex = compile_regex(pattern, "awk")
    return replace_matches(regex, lambda match: new.replace("&", match[0]), text, is_global=is_global)
