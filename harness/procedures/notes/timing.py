"""The tags of the notes that ask for work which a run does not do, and their form in a saved plan."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from enum import Enum

from harness.util.tagged_text import has_tag, tag

TIMINGS_KEY = "installerNotes"


class NoteTiming(Enum):
    """The time, relative to the run, at which the operator must act on a note."""

    BEFORE = "before"
    AFTER = "after"


def select_notes(notes: Iterable[str], *timings: NoteTiming) -> list[str]:
    """Return the notes that have one of ``timings``."""
    return [note for note in notes if has_tag(note, *timings)]


def serialize_timings(notes: Sequence[str]) -> dict[str, dict[str, list[str]]]:
    """Return the JSON field that groups the tagged notes by their timing, or no field if there are none."""
    groups = {timing.value: [str(note) for note in select_notes(notes, timing)] for timing in NoteTiming}
    return {TIMINGS_KEY: groups} if any(groups.values()) else {}


def restore_timings(notes: Iterable[str], groups: Mapping[str, Sequence[str]]) -> tuple[str, ...]:
    """Return the notes of a saved plan with the tags that :func:`serialize_timings` has stored in ``groups``."""
    timings = {note: timing for timing in NoteTiming for note in groups.get(timing.value, ())}
    return tuple(tag(note, timings[note]) if note in timings else note for note in notes)
