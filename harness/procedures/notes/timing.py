"""The notes that ask for work which a run does not do, and their form in a saved plan."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum

TIMINGS_KEY = "installerNotes"


class NoteTiming(Enum):
    """The time, relative to the run, at which the operator must act on a note."""

    BEFORE = "before"
    AFTER = "after"


@dataclass(frozen=True, slots=True)
class Task:
    """A note that the operator must act on before or after the run."""

    text: str
    timing: NoteTiming


def select_tasks(tasks: Iterable[Task], timing: NoteTiming) -> list[str]:
    """Return the text of each task that has ``timing``."""
    return [task.text for task in tasks if task.timing is timing]


def serialize_tasks(tasks: Sequence[Task]) -> dict[str, dict[str, list[str]]]:
    """Return the JSON field that groups ``tasks`` by their timing, or no field if there are none."""
    return {TIMINGS_KEY: {timing.value: select_tasks(tasks, timing) for timing in NoteTiming}} if tasks else {}


def parse_tasks(notes: Iterable[str], groups: Mapping[str, Sequence[str]]) -> tuple[Task, ...]:
    """Return the ``notes`` of a saved plan that :func:`serialize_tasks` has also stored in ``groups``."""
    timings = {note: timing for timing in NoteTiming for note in groups.get(timing.value, ())}
    return tuple(Task(note, timings[note]) for note in notes if note in timings)
