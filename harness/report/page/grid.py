"""The content model of the grid that shows a rehearsal's results by step and fault type."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class GridCell:
    """A cell of the grid, or an entry of its legend.

    Attributes:
        style: The CSS class.
        mark: The text in the cell. It must identify the result without color.
        result: A short description of the result.
        details: The lines that appear when the cell is selected.
        replay: The command that repeats the cell's worst run, or "" if the cell has no runs.
    """

    style: str
    mark: str
    result: str
    details: tuple[str, ...] = ()
    replay: str = ""


@dataclass(frozen=True, slots=True)
class GridRow:
    """A step with one cell for each fault type. ``worst`` is the cell with the step's worst run, if it has any runs."""

    number: int
    title: str
    cells: tuple[GridCell, ...]
    worst: GridCell | None


@dataclass(frozen=True, slots=True)
class Grid:
    """A grid of steps and fault types. ``groups`` has the heading and the fault names of each group of columns."""

    groups: tuple[tuple[str, tuple[str, ...]], ...]
    rows: tuple[GridRow, ...]
    legend: tuple[GridCell, ...]
    note: str

    @property
    def columns(self) -> list[str]:
        return [name for _, names in self.groups for name in names]
