"""Detect collections that ``collect.sh`` did not finish, because the missing part could report a fault.

A collection is the output of one run of the script. Its first line announces its last line. There is no checksum,
because users edit these files.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import takewhile
from typing import NamedTuple

from harness.migrations import is_unmarked_collection_truncated
from harness.pasted.caveats import Unread
from harness.pasted.command_effects import changed_parts
from harness.pasted.node_files import HEADING
from harness.pasted.transcript import CommandSection, InputLocation, Text, split_sections
from harness.pasted.unwrap import END_MARKER, HEADER_START, UnwrappedText, unwrap

_SCRIPT_COMMAND = re.compile(r"date -u \+|kubectl (?:version|get|-n \S+ (?:exec|logs|get pod)) |kubectl version$")


class TrimmedInput(NamedTuple):
    """The inputs without the parts that an interruption made unreliable.

    Attributes:
        texts: The inputs to read, with their collections unwrapped. Their line numbers are unchanged.
        superseded: The cluster files in which every collection is truncated and replaced by a complete one.
        unread: The parts that were left out.
        truncated_at: The end of a truncated collection that no complete one replaces, or None.
    """

    texts: list[Text]
    superseded: list[Text]
    unread: list[Unread]
    truncated_at: InputLocation | None


@dataclass(frozen=True, slots=True)
class _Collection:
    """A collection and any text that was appended to it. ``line`` is the 1-based number of its header."""

    text: Text
    line: int
    lines: Sequence[str]
    time: str
    """The collection time in RFC 3339 format, or "" if it is missing."""
    is_truncated: bool

    def is_superseded_by(self, other: _Collection) -> bool:
        """Check whether ``other`` is complete and at least as new. Without times, only one file's order can tell."""
        if other.is_truncated:
            return False
        if self.time and other.time:
            return other.time >= self.time
        return other.text is not self.text or other.line > self.line


def trim_truncated(texts: Sequence[Text]) -> TrimmedInput:
    """Remove each truncated collection that a complete one replaces, and the last output of the other truncated ones.

    That output may end anywhere, so a member that it does not list may still exist.
    """
    unwrapped = [unwrap(text.content) for text in texts]
    found = [list(_find_collections(text, item)) if item else [] for text, item in zip(texts, unwrapped, strict=True)]
    collections = [collection for own in found for collection in own]
    kept, superseded, unread, truncated_at = list[Text](), list[Text](), list[Unread](), None
    for text, item, own in zip(texts, unwrapped, found, strict=True):
        if item is None:
            kept.append(text)
            continue
        truncated = [collection for collection in own if collection.is_truncated]
        if not truncated:
            kept.append(Text(text.name, item.content))
            continue
        lines, replaced = _split_lines(item), 0
        for collection in truncated:
            sections = list(takewhile(_is_from_script, _list_sections(collection.lines, collection.line)))
            end = _find_last_line(sections[-1]) if sections else collection.line
            if any(map(collection.is_superseded_by, collections)):
                start, replaced = collection.line, replaced + 1
                cause = "this collection is truncated, and a complete one replaces it"
                unread.append(Unread(text.name, collection.line, collection.time or "no time", cause))
            else:
                start = sections[-1].line - 2 if sections else end
                truncated_at = InputLocation(text.name, end)
                cause = "this output may be incomplete"
                unread += (Unread(text.name, last.line - 1, last.command, cause) for last in sections[-1:])
            lines[start:end] = [""] * (end - start)
        if replaced == len(own) and item.is_cluster_file:
            superseded.append(text)
        else:
            kept.append(Text(text.name, "\n".join(lines)))
    return TrimmedInput(kept, superseded, unread, truncated_at)


def _split_lines(text: UnwrappedText) -> list[str]:
    """Return the lines of ``text``, without the truncated lines that an appended output continues."""
    lines = list(text.lines)
    for index, line in enumerate(lines):
        for start in (HEADER_START, f"$ {HEADING}"):
            if start in line and not END_MARKER.search(line):
                lines[index] = line[line.rindex(start) :]
    return lines


def _find_collections(text: Text, unwrapped: UnwrappedText) -> Iterator[_Collection]:
    lines = _split_lines(unwrapped)
    for collection in unwrapped.collections:
        start, end = collection.start, collection.end
        own = lines[start:end]
        if len(unwrapped.collections) == 1 and not any(line.strip().strip("$") for line in own[1:]):
            return  # The script failed at its start, for which the reader has a more specific error.
        if collection.announces_end:
            # The end marker shares a line with the next header if an editor removed the final line break.
            is_truncated = not any(map(END_MARKER.search, lines[start + 1 : end + 1]))
        else:
            sections = _list_sections(own, start + 1)
            is_truncated = is_unmarked_collection_truncated([(section.command, section.text) for section in sections])
        yield _Collection(text, start + 1, own, collection.time, is_truncated=is_truncated)


def _list_sections(lines: Sequence[str], header_line: int) -> list[CommandSection]:
    """Return the sections after the header, which is the first of ``lines``."""
    return [
        replace(section, line=section.line + header_line)
        for section in split_sections(Text("", "\n".join(lines[1:])))
        if section.command
    ]


def _is_from_script(section: CommandSection) -> bool:
    """Check whether the script prints such a command. The last command can be truncated after any character."""
    program = section.command.split()[0]
    is_fragment = not section.text.strip() and any(name.startswith(program) for name in ("kubectl", "date"))
    return (is_fragment or _SCRIPT_COMMAND.match(section.command) is not None) and not changed_parts(section.command)


def _find_last_line(section: CommandSection) -> int:
    output = section.text.rstrip()
    return section.line + output.count("\n") if output else section.line - 1
