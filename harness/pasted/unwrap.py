"""Find the collections in a text, and remove the wrapping that a terminal, a ticket or a CI system added.

A collection is the output of one run of ``collect.sh``. Only this module decides whether a text has one, so that a
file's age, its file checks and its truncation never depend on different rules.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import lru_cache
from itertools import pairwise

from harness.util.terminal_text import plain_lines

HEADER_START = "# ovnswap cluster file, version"

# The patterns are not anchored at the start. A paste can add a prefix, and ``>>`` continues a truncated line.
# A single quote follows the header and the end marker in the source of collect.sh.
_HEADER = re.compile(
    r"ovnswap\s+cluster\s+file,\s+version\s+(?P<version>\d{1,9})(?P<announcement>,\s+with\s+end\s+marker)?+"
    r"(?![^']{0,200}')"
)
END_MARKER = re.compile(r"end\s+of\s+ovnswap\s+cluster\s+file(?!')")
_DATE_COMMAND = re.compile(r"(?P<prefix>.{0,300}?)\$ date -u[^|`]*")
_TIME = re.compile(r"\$ date .{0,80}\n\s*+.{0,300}?(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ)[ \t|`]*$", re.MULTILINE)
_DATA = re.compile(r'"kind":\s*"List"|^error: |-c ovn-central -- ovn-appctl -T ')
"""A line that shows that the script has queried the cluster."""
_SCRIPT_COMMAND = re.compile(r"\$ (?:date -u \+|kubectl (?:version|get|-n \S+ (?:exec|logs|get)) )")
_FENCE = re.compile(r"(?:^|\s)(?:`{3,9}|~{3,9})[\w-]{0,20}\s*$")
TRAILER = re.compile(
    r"(?:^|\s)(?:`{3,9}|~{3,9}|collect: done\. .{0,80}|(?:Shared c|C)onnection to \S+ closed\."
    r"|[\w.-]+@\S{1,200}[$#])\s*$"
)
"""A line that can only follow the script's output: a closing fence, the script's or SSH's last message, or a prompt."""
_INSTRUCTION = re.compile(
    r"^#!|(?<![\w.-])(?:kubectl|helm|ov[ns]-appctl|ovsdb-tool|ovnswap (?:apply|plan|check)|systemctl|reboot|mv|rm)"
    r"(?!\S)"
)
_VARYING_PART = re.compile(r"( *\d+|\b(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)\b)")
_MAX_LINES_TO_TIME = 30
"""The number of lines after a header that are searched for the time. kubectl's warnings may come first."""


@dataclass(frozen=True, slots=True)
class Collection:
    """A collection, and the text that follows it up to the next one.

    Attributes:
        start: The index of the header's line.
        output_end: The index of the first line after the script's output.
        end: The index of the next header, or the number of lines.
        time: The collection time in RFC 3339 format, or "" if it is missing.
        has_data: Whether the script got far enough to query the cluster.
    """

    start: int
    output_end: int
    end: int
    version: int
    time: str
    announces_end: bool
    has_data: bool


@dataclass(frozen=True, slots=True)
class UnwrappedText:
    """The normalized lines of a text, with unchanged line numbers, and its collections."""

    lines: Sequence[str]
    collections: Sequence[Collection]
    has_instructions: bool
    """Whether the text around the collections has commands or further code blocks, as a runbook does."""

    @property
    def content(self) -> str:
        return "\n".join(self.lines)

    @property
    def times(self) -> list[datetime]:
        """The known collection times, in input order."""
        return [datetime.fromisoformat(collection.time) for collection in self.collections if collection.time]

    @property
    def is_cluster_file(self) -> bool:
        """Whether the text is a cluster file, as opposed to a runbook that quotes some or all of one."""
        has_data = any(collection.has_data for collection in self.collections)
        if not any(has_text(line) for line in self.lines[: self.collections[0].start]):
            return has_data or not self.has_instructions
        return has_data and not self.has_instructions


@lru_cache(maxsize=1)  # Each stage of the reader asks for the same text, which can have many megabytes.
def unwrap(text: str) -> UnwrappedText | None:
    """Return ``text`` with its collections as the script printed them, or None if it has no collection.

    The surrounding text is kept, because it may show a change or a fault.
    """
    if "ovnswap" not in text:
        return None
    lines = plain_lines(text)
    headers = {index: match for index, line in enumerate(lines) if (match := _find_header(line))}
    if not headers:
        return None
    fences = sum(1 for line in lines if ("```" in line or "~~~" in line) and _FENCE.search(line))
    collections: list[Collection] = []
    for start, end in pairwise([*headers, len(lines)]):
        if (prefix := _find_prefix(lines[start:end])) is not None:
            _remove_prefix(lines, prefix, range(start, end), earliest=start if collections else 0)
        has_data = any(map(_DATA.search, lines[start:end]))
        output_end = _close_output(lines, start, end, has_data=has_data)
        collections.append(
            Collection(
                start,
                output_end,
                end,
                version=int(headers[start]["version"]),
                time=_find_time(lines[start:end]),
                announces_end=bool(headers[start]["announcement"]),
                has_data=has_data,
            )
        )
    has_commands = any(_INSTRUCTION.search(lines[index]) for index in _list_surrounding_indexes(collections))
    has_instructions = has_commands or fences > 2 * len(collections)
    is_quoted = not lines[0].startswith(HEADER_START) and not any(item.has_data for item in collections)
    if is_quoted and has_instructions:
        return None
    return UnwrappedText(tuple(lines), tuple(collections), has_instructions=has_instructions)


def _find_header(line: str) -> re.Match[str] | None:
    """Return the header in ``line``, unless a sentence only mentions it in inline code."""
    match = _HEADER.search(line)
    if match is None:
        return None
    before = line[: match.start()]
    is_mention = before.endswith((" `# ", " `")) and any(map(str.isalpha, before))
    return None if is_mention else match


def has_text(line: str) -> bool:
    """Return whether ``line`` is more than a blank line, an empty prompt or a code fence."""
    return line.strip() not in ("", "$") and not _FENCE.match(line.strip())


def _list_surrounding_indexes(collections: Sequence[Collection]) -> list[int]:
    after = (index for collection in collections for index in range(collection.output_end, collection.end))
    return [*range(collections[0].start), *after]


def _find_time(lines: Sequence[str]) -> str:
    """Return the time that the script printed before its first query. A later ``date`` may have been appended."""
    match = _TIME.search("\n".join(lines[:_MAX_LINES_TO_TIME]).partition("$ kubectl")[0])
    return match[1] if match is not None else ""


def _find_prefix(lines: Sequence[str]) -> re.Pattern[str] | None:
    """Return a pattern for the text that was added before each line of a collection, or None.

    The script's first command is known, so any text before it is the prefix. Its numbers and months may vary.
    """
    command = next(filter(None, map(_DATE_COMMAND.fullmatch, lines[1:_MAX_LINES_TO_TIME])), None)
    if command is None or not command["prefix"]:
        return None
    visible = command["prefix"].rstrip()
    pattern = ""
    for part in _VARYING_PART.split(visible):
        if not _VARYING_PART.fullmatch(part):
            pattern += re.escape(part)
        elif part.isalpha():
            pattern += "[A-Z][a-z]{2}"
        else:
            pattern += r" *+\d++"
    # An empty line may have lost the whitespace at the end of its prefix.
    separator = re.escape(command["prefix"].removeprefix(visible))
    prefix = re.compile(rf"{pattern}(?:{separator}|\s*$)")
    # If the header lacks the prefix, then it is a prompt, or the selection started in the middle of the header's line.
    return prefix if separator or prefix.match(lines[0]) else None


def _remove_prefix(lines: list[str], prefix: re.Pattern[str], own: range, *, earliest: int) -> None:
    """Remove ``prefix`` from the collection in the lines ``own``, and from the surrounding lines that share it.

    The surrounding text may have its own indentation or bullets, as YAML does. Such a prefix is removed only up to the
    first line that lacks it. A prefix with a number, such as a timestamp, is not ambiguous.
    """
    matches = {index: prefix.match(lines[index]) for index in range(earliest, own.stop)}
    stripped = {index: lines[index][match.end() :] for index, match in matches.items() if match is not None}
    last_command = max((index for index in own if stripped.get(index, "").startswith("$ ")), default=own.start)
    is_ambiguous = r"\d" not in prefix.pattern
    for indexes in (own, reversed(range(earliest, own.start))):
        for index in indexes:
            if index in stripped:
                lines[index] = stripped[index]
            elif is_ambiguous and lines[index].strip() and not own.start <= index <= last_command:
                break


def _close_output(lines: list[str], start: int, end: int, *, has_data: bool) -> int:
    """Return the index of the first line after the script's output, and separate the following text from it.

    Without an end marker, that text would be read as output of the last command, which is usually a file check.
    """
    last_command = start
    for index in range(start + 1, end):
        if END_MARKER.search(lines[index]):
            return index + 1
        if not has_data and not has_text(lines[index]):
            break  # A runbook's own commands may follow a quoted header.
        if _SCRIPT_COMMAND.match(lines[index]):
            last_command = index
    for index in range(last_command + 1, end):
        if TRAILER.search(lines[index]):
            lines[index] = "$"  # An empty prompt starts a new section.
        if lines[index].startswith("$") or (not has_data and _INSTRUCTION.search(lines[index])):
            return index
    return end
