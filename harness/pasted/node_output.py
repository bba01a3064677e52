"""Check that the output of ``node-files.sh`` is complete, because a lost line could hide the only copy of the data."""

import hashlib
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

END = re.compile(r"^[ \t]*end of node files(?P<suffix>.*)$", re.MULTILINE)
"""The last line of the output. Its suffix has the checksum, or is empty."""
_REPORT = re.compile(r"^(\$ ovnswap-node-files\s*?\n)((?:(?!\$ ).*\n)*?)end of node files(,.*)$", re.MULTILINE)
_SERVER = r'[0-9a-f]{4}\("[^"]+"\)'
_FIELDS = {
    "server_id": r"server_id: [0-9a-f]{4}",
    **{key: rf"{key}: [0-9]{{1,20}}" for key in ("prev_term", "prev_index", "term", "index", "commit_index")},
    **{key: rf"{key}: {_SERVER}(?:, {_SERVER})*" for key in ("prev_servers", "servers")},
    "note": r'note: "left"',
    "date": r"[0-9]{4}-[0-9: -]{14}",
}
"""The patterns of the lines from ``ovsdb-tool show-log``, which indents them by one space."""
_PATTERNS = {
    **_FIELDS,
    "host": r"hostname:.*|inet6? [0-9a-f.:]+",
    "directory": r"directory: .+",
    "file": r"== ovn[ns]b_db\S*",
    "cluster_id": r"[0-9a-f-]{36}",
    "exit": r"exit [0-9]{1,3}",
    "log": r"log:.*",
    "error": r"error:.*",
}
_LINE = re.compile("|".join(f"(?P<{kind}>{pattern})" for kind, pattern in _PATTERNS.items()))
_REQUIRED_WITH = {
    "term": "index",
    "index": "term",
    "prev_term": "prev_index",
    "prev_index": "prev_term",
    "server_id": "cluster_id",
}
"""The kind of line that the script always prints together with another kind."""


class OutputLine(NamedTuple):
    """A line with its original indentation restored. ``kind`` is "" if the line was not recognized."""

    number: int
    kind: str
    text: str


def classify_lines(text: str, first: int = 1) -> list[OutputLine]:
    """Return the lines of ``text`` that are not blank, numbered from ``first``."""
    lines: list[OutputLine] = []
    for number, original in enumerate(text.split("\n"), first):
        line = " ".join(original.split())
        match = _LINE.fullmatch(line)
        kind = str(match.lastgroup) if match is not None else ""
        if line:
            lines.append(OutputLine(number, kind, f" {line}" if kind in _FIELDS else line))
    return lines


def format_checksum(lines: Iterable[OutputLine]) -> str:
    """Return the suffix that the script appends to its last line.

    The checksum omits the text of error messages, which can quote bytes that do not survive a paste. A file whose
    message is lost counts as unread.
    """
    digest, is_message = hashlib.sha256(), False
    for line in lines:
        if line.kind:  # An unrecognized line continues a message that a terminal has wrapped.
            is_message = line.kind in ("log", "error")
        if line.kind == "error":
            digest.update(b"error\n")
        elif not is_message:
            digest.update(line.text.strip().encode(errors="replace") + b"\n")
    return f", checksum {digest.hexdigest()[:16]}"


def has_checksum(lines: Iterable[OutputLine], suffix: str) -> bool:
    """Check whether the ``suffix`` of the last line has the checksum of ``lines``."""
    return suffix.split() == format_checksum(lines).split()


def update_checksums(original: str, redacted: str) -> str:
    """Return ``redacted`` with new checksums. Output that was damaged in ``original`` stays invalid."""
    validity = (has_checksum(classify_lines(match[2]), match[3]) for match in _REPORT.finditer(original))

    def update(match: re.Match[str]) -> str:
        suffix = format_checksum(classify_lines(match[2])) if next(validity, False) else ", checksum invalid"
        return f"{match[1]}{match[2]}end of node files{suffix}"

    return _REPORT.sub(update, redacted)


def find_inconsistent_line(lines: Sequence[OutputLine]) -> OutputLine | None:
    """Return a line that is damaged, or that starts an incomplete description. This needs no checksum."""
    for heading, *body in _split_descriptions(lines):
        is_database = heading.kind == "file" and "_db.db" in heading.text
        seen: dict[str, str] = {}
        for line in body:
            if line.kind == ("log" if is_database else "error"):
                seen["message"] = line.text
            elif is_database and line.kind and line.kind not in seen:
                seen[line.kind] = line.text.rpartition(" ")[2]
            elif line.kind or "message" not in seen:
                return line
        if is_database and not _is_consistent(seen):
            return heading
    return None


def _split_descriptions(lines: Sequence[OutputLine]) -> Iterator[Sequence[OutputLine]]:
    """Yield the lines about the directory, and then those about each file."""
    starts = [position for position, line in enumerate(lines) if line.kind in ("directory", "file")]
    for start, end in zip(starts, [*starts[1:], len(lines)], strict=False):
        yield lines[start:end]


def _is_consistent(values: dict[str, str]) -> bool:
    """Check that the script could have printed these ``values`` for one file."""
    if any(kind in values and other not in values for kind, other in _REQUIRED_WITH.items()):
        return False
    has_fields = not values.keys().isdisjoint(_FIELDS)
    if (has_fields or values.get("exit") == "0") and "server_id" not in values:
        return False
    last_index = int(values.get("index", values.get("prev_index", "0")))
    has_members = "servers" in values or "prev_servers" in values
    return has_members == bool(last_index) and int(values.get("commit_index", "0")) <= last_index
