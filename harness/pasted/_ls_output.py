"""Read the names and sizes in the output of GNU or BusyBox ``ls``.

Dates are never parsed, because their form depends on the locale and on ``--time-style``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.cluster import DATABASES
from harness.pasted.transcript import CommandSection, InputLocation

_MAX_FILE_BYTES = 10**11
"""The limit of a file's size. No server could load a larger file, and simulating it would take too long."""
_DATABASE_FILES = tuple(database.file for database in DATABASES)
_LONG = re.compile(r"(?:[0-9]\S*\s+){0,2}(?P<type>[-dlbcps])[-rwxsStT]{9}[.+@]?\s+[0-9]+\s+(?P<columns>\S+\s.+)")
_TOTAL = re.compile(r"[^\s0-9.]+(?: [^\s0-9.]+)? [0-9][0-9.,'\s]*[A-Za-z]{0,3}")
_NAME = re.compile(r"[\w.~+-][\w.~+:-]*(?<!:)")
_ABSENT = re.compile(r"ls: .*No such file or directory")
_BYTES = re.compile(r"([0-9]{1,3}(?:[.,'\s][0-9]{3}){1,3}|[0-9]{1,11})\s")
_ROUNDED = re.compile(r"([0-9]{1,9}(?:[.,][0-9])?)([kKMG])(i?B)?\s")
_OTHER_UNIT = re.compile(r"""(?:--block-size|BLOCK_SIZE)[= ](?!["'\\]*1["']*(?:\s|$))""")


class SkippedLine(NamedTuple):
    """A line of a listing that was not read completely."""

    source: InputLocation
    text: str
    cause: str


@dataclass(slots=True)
class ListedFiles:
    """The names in a listing, the sizes in bytes, and the lines that were not read."""

    names: set[str] = field(default_factory=set)
    sizes: dict[str, int] = field(default_factory=dict)
    skipped: list[SkippedLine] = field(default_factory=list)


def read_listing(section: CommandSection) -> ListedFiles:
    """Return the files that the ``ls`` command of ``section`` has printed."""
    lines = [(number, line.strip()) for number, line in section.lines() if line.strip()]
    is_long = any(_LONG.fullmatch(line) for _, line in lines)
    files = ListedFiles()
    for number, line in lines:
        if _TOTAL.fullmatch(line) or _ABSENT.match(line):
            continue
        names = [_strip_decoration(word) for word in line.split()]
        if (entry := _LONG.fullmatch(line)) is not None:
            cause = _add_entry(files, entry, section.command)
        elif not is_long and all(map(_NAME.fullmatch, names)):
            files.names.update(names)
            continue
        else:
            files.names.update(name for name in names if name in _DATABASE_FILES)
            cause = "not recognized as an entry of the directory listing"
        if cause:
            files.skipped.append(SkippedLine(section.source(number), line, cause))
    files.names -= {".", ".."}
    return files


def find_unused_entries(section: CommandSection) -> Iterator[SkippedLine]:
    """Yield the ``ls -l`` entries of database files in ``section``, whose command is not a supported listing."""
    for number, line in section.lines() if "b_db.db" in section.text else ():
        if _strip_decoration(line.strip()).endswith(_DATABASE_FILES) and _LONG.fullmatch(line.strip()):
            cause = "this entry does not follow a command such as ssh NODE ls -l DIRECTORY"
            yield SkippedLine(section.source(number), line.strip(), cause)


def _strip_decoration(word: str) -> str:
    """Remove the quotes and the type indicator that options such as ``-Q`` and ``-F`` add to a name."""
    return word.rstrip("*/@=|,").strip("'\"")


def _add_entry(files: ListedFiles, entry: re.Match[str], command: str) -> str:
    """Add an entry of a long listing to ``files``. Return the reason if a part of it was not read, or else ""."""
    columns = entry["columns"].partition(" -> ")[0].split()
    name = _strip_decoration(columns[-1])
    if name not in (".", "..") and not any(map(str.isalpha, name)):
        return "file name not found"
    is_repeated = name in files.names  # Names with spaces can have the same last word.
    files.names.add(name)
    size = _parse_size(" ".join(columns[_count_owner_columns(command) :]), command)
    if entry["type"] == "-" and size is not None and size < _MAX_FILE_BYTES and not is_repeated:
        files.sizes[name] = size
        return ""
    files.sizes.pop(name, None)
    return f"the size of {name} was not read, so size warnings may be missing" if name in _DATABASE_FILES else ""


def _count_owner_columns(command: str) -> int:
    """Return the number of columns between the link count and the size."""
    options = re.split(r"\bl[sl](?= )", command, maxsplit=1)[-1]
    letters = "".join(re.findall(r" -(\w+)", options))
    has_group = "o" not in letters and "G" not in letters and "--no-group" not in options
    return sum(("g" not in letters, has_group, "--author" in options))


def _parse_size(text: str, command: str) -> int | None:
    """Return the size in bytes with which ``text`` starts, or None if it has no size with a known unit."""
    if (rounded := _ROUNDED.match(text)) is not None:
        base = 1000 if rounded[3] == "B" or re.search(r"--si\b", command) else 1024
        exponent = "KMG".index(rounded[2].upper()) + 1
        return int(float(rounded[1].replace(",", ".")) * base**exponent)
    exact = _BYTES.match(text)
    if exact is None or _OTHER_UNIT.search(command):
        return None
    return int(re.sub(r"\D", "", exact[1]))
