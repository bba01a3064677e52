"""Select the input files in a directory that was passed instead of a file."""

from __future__ import annotations

import re
from pathlib import Path

MAX_DEPTH = 3
"""The maximum number of subdirectory levels to search."""

_DATE_PATTERN = re.compile(r"(?<!\d)20\d\d([-_.]?)[01]\d\1[0-3]\d(?:[-_T.:]?\d\d){0,3}")


def list_input_files(directory: Path, depth: int = MAX_DEPTH) -> list[Path]:
    """Return the non-hidden files of ``directory``, or an empty list if it is not a readable directory.

    If subdirectories have dates in their names, also include the files of the newest one. The others describe an older
    state of the cluster. Subdirectories without dates are searched only if the directory has neither files nor dated
    subdirectories.
    """
    try:
        entries = sorted(entry for entry in directory.iterdir() if not entry.name.startswith("."))
        files = [entry for entry in entries if entry.is_file()]
        subdirectories = [entry for entry in entries if depth and entry.is_dir()]
    except OSError:
        return []
    dates = {
        entry: re.sub(r"\D", "", match[0]) for entry in subdirectories if (match := _DATE_PATTERN.search(entry.name))
    }
    if dates:
        newest = max(dates.values())
        subdirectories = [entry for entry, date in dates.items() if date == newest]
    elif files:
        return files
    return [*files, *(file for entry in subdirectories for file in list_input_files(entry, depth - 1))]
