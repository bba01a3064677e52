"""Tests for the source transformation that bench/compile.py applies before compiling."""

import runpy
from annotationlib import Format
from types import CodeType
from typing import Final

from tests.support.paths import ROOT

COMPILE = runpy.run_path(str(ROOT / "bench" / "compile.py"))

SOURCE = '''"""A module."""

from dataclasses import dataclass

PERIOD = 0.5
NAMES: tuple[str, ...] = (
    "a",
    "b",
)


@dataclass(frozen=True, slots=True)
class Point:
    x: int
    FAR = 3


def moved(point: Point) -> Point:
    FARTHER = point.FAR
    return Point(point.x + FARTHER)
'''


def lines_of(code: CodeType) -> set[int]:
    lines = {line for _, _, line in code.co_lines() if line is not None}
    return lines.union(*(lines_of(constant) for constant in code.co_consts if isinstance(constant, CodeType)))


def test_compiler_hints_make_constants_final_and_drop_runtime_freezing() -> None:
    transformed = COMPILE["add_compiler_hints"](SOURCE)
    names: dict[str, object] = {}
    exec(transformed, names)
    assert names["__annotate__"](Format.VALUE) == {"PERIOD": Final, "NAMES": Final[tuple[str, ...]]}
    point = names["moved"](names["Point"](1))  # type: ignore[operator]
    assert (point, hash(point)) == (names["Point"](4), hash((4,)))  # type: ignore[operator]
    point.x = 5


def test_compiler_hints_keep_hash_by_identity() -> None:
    names: dict[str, object] = {}
    exec(COMPILE["add_compiler_hints"](SOURCE.replace("slots=True", "slots=True, eq=False")), names)
    point = names["Point"]({"unhashable": "field"})  # type: ignore[operator]
    assert hash(point) == object.__hash__(point)


def test_compiler_hints_preserve_line_numbers() -> None:
    transformed = COMPILE["add_compiler_hints"](SOURCE)
    assert lines_of(compile(transformed, "", "exec")) == lines_of(compile(SOURCE, "", "exec"))
