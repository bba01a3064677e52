"""Detect collections that ``collect.sh`` did not finish, because the missing part could report a fault.

A collection is the output of one run of the script. Its first line announces its last line. There is no checksum,
because users edit these files. ovnswap 0.5 and earlier wrote no last line, so their files are checked by content.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise, takewhile
from typing import NamedTuple

from harness.addons.pasted.collect import is_cluster_file
from harness.addons.pasted.command_effects import changed_parts
from harness.addons.pasted.merge import Unread
from harness.addons.pasted.node_files import HEADING
from harness.addons.pasted.transcript import CommandSection, InputLocation, Text, split_sections
from harness.cluster import CENTRAL
from harness.util.terminal_text import plain_lines

# The patterns are not anchored at the start. A paste can add a prefix, and ``>>`` continues a truncated line.
_HEADER = re.compile(r"ovnswap\s+cluster\s+file,\s+version\s+\d+(?P<announcement>,\s+with\s+end\s+marker)?[^']*$")
_END = re.compile(r"end\s+of\s+ovnswap\s+cluster\s+file(?!')")
_TIME = re.compile(r"\$ date .*\n\s*.*?(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ)\s*$", re.MULTILINE)
_SCRIPT_COMMAND = re.compile(r"date -u \+|kubectl (?:version|get|-n \S+ (?:exec|logs|get pod)) |kubectl version$")
_EXEC = re.compile(r"kubectl -n \S+ exec (?P<pod>\S+) -c \S+ -- (?P<command>.*)")
_POD = re.compile(r'\},"name":"(?P<name>[^"]*)","namespace".*"nodeName":"(?P<node>[^"]*)"')


class TrimmedInput(NamedTuple):
    """The inputs without the parts that an interruption made unreliable.

    Attributes:
        texts: The inputs to read. Their line numbers are unchanged.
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
    found = [list(_find_collections(text)) for text in texts]
    collections = [collection for own in found for collection in own]
    kept, superseded, unread, truncated_at = list[Text](), list[Text](), list[Unread](), None
    for text, own in zip(texts, found, strict=True):
        truncated = [collection for collection in own if collection.is_truncated]
        if not truncated:
            kept.append(text)
            continue
        lines, replaced = _split_lines(text), 0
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
        if replaced == len(own) and is_cluster_file(text.content):
            superseded.append(text)
        else:
            kept.append(Text(text.name, "\n".join(lines)))
    return TrimmedInput(kept, superseded, unread, truncated_at)


def _split_lines(text: Text) -> list[str]:
    """Return the lines of ``text``, without the truncated lines that an appended output continues."""
    lines = plain_lines(text.content)
    for index, line in enumerate(lines):
        for start in ("# ovnswap cluster file, version", f"$ {HEADING}"):
            if start in line and not _END.search(line):
                lines[index] = line[line.rindex(start) :]
    return lines


def _find_collections(text: Text) -> Iterator[_Collection]:
    if "ovnswap" not in text.content:
        return
    lines = _split_lines(text)
    headers = {index: match for index, line in enumerate(lines) if (match := _HEADER.search(line))}
    for start, end in pairwise([*headers, len(lines)]):
        own = lines[start:end]
        if len(headers) == 1 and not any(map(str.strip, own[1:])):
            return  # The script failed at its start, for which the reader has a more specific error.
        if headers[start]["announcement"]:
            # The end marker shares a line with the next header if an editor removed the final line break.
            is_truncated = not any(map(_END.search, lines[start + 1 : end + 1]))
        else:
            is_truncated = _lacks_last_queries(_list_sections(own, start + 1))
        time = _TIME.search("\n".join(own[:10]))
        yield _Collection(text, start + 1, own, time[1] if time else "", is_truncated=is_truncated)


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


def _lacks_last_queries(sections: Sequence[CommandSection]) -> bool:
    """Check whether a collection without an end marker stops before the queries of its last pod are complete.

    Every release lists the pods, and then queries the running ovn-central pods in the order of their nodes. A gap
    before the last pod is an edit, not an interruption.
    """
    listing = next((section for section in sections if " pod -l 'app in (" in section.command), None)
    if listing is None:
        commands = [section.command for section in sections]
        return "kubectl version -o json" in commands and not any(map(_EXEC.fullmatch, commands))
    running = [
        (pod["node"], pod["name"])
        for line in listing.text.split("\n")
        if f'"app":"{CENTRAL}"' in line and '"phase":"Running"' in line and (pod := _POD.search(line))
    ]
    if not running:
        return False
    queries = [match for section in sections if (match := _EXEC.fullmatch(section.command))]
    # ovnswap 0.1 did not check the files.
    has_file_checks = any("check-cluster" in query["command"] for query in queries)
    final = "check-cluster /etc/ovn/ovnsb_db.db" if has_file_checks else "ovsdb-server --version"
    _, last_pod = max(running)
    # The script prints the command "sh" if the pod did not respond, and then skips the pod.
    return not any(
        query["pod"] == last_pod and (query["command"] == "sh" or query["command"].endswith(final)) for query in queries
    )
