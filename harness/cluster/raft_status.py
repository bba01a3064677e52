"""Convert between the output of ``ovs-appctl cluster/status`` and :class:`~harness.cluster.MemberStatus`.

:func:`render` produces the same text as ovsdb-server (ovsdb/raft.c). :func:`parse` also accepts text that was copied
from a terminal or a web page. It tolerates lost indentation and blank lines, CRLF, trailing spaces, a preceding prompt,
and the ``status: ok`` that ``kubectl ko`` appends. :data:`LINE_FORMATS` describes every line. OVS before 2.15 omits
elections, ``Disconnections:`` and ``last msg`` (ovsdb/raft.c of 2.14 and 2.15).

Future releases may print more lines. Above ``Servers:``, a line of the form ``Unknown label: value`` is skipped, and
:func:`render` does not reproduce it. Any other unknown line is an error, as is a missing, repeated or misplaced line. A
line with parentheses in its value is never skipped, because it may name a server with a pending change.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Any

from harness.cluster import MemberStatus, PeerConnection, PendingServer, ServerEntry
from harness.cluster.addresses import is_raft_address
from harness.util.terminal_text import plain_lines

KICK_ACCEPTED_PREFIXES = ("started removal", "sent removal request")
"""The prefixes of successful ``cluster/kick`` responses.

A leader that is asked to kick itself returns an empty response and leaves the cluster (ovsdb/raft.c).
"""


class StatusError(ValueError):
    """The text is not a valid status.

    ``line_number`` counts from 1, and is 0 for empty input. ``line`` is the offending line, and ``reason`` describes
    what was expected.
    """

    def __init__(self, line_number: int, line: str, reason: str) -> None:
        super().__init__(f"line {line_number}: {reason}" + (f", found {line!r}" if line else ""))
        self.line_number = line_number
        self.line = line
        self.reason = reason


class Empty(StatusError):
    """The text contains only whitespace and prompts."""


class Truncated(StatusError):
    """The text ends prematurely. ``line`` is its last line."""


class Malformed(StatusError):
    """A line does not have the format that is expected at its position."""


class ErrorKind(Enum):
    """The categories of errors that ovsdb-server and ovs-appctl print (ovsdb/raft.c)."""

    UNKNOWN_CLUSTER = "unknown cluster"
    UNKNOWN_SERVER = "unknown server"
    NOT_SENT = "failed to send removal request"
    REFUSED = "refused"
    UNREACHABLE = "unreachable"
    OTHER = "other"


class ServerError(StatusError):
    """The server or the client tool returned an error. ``text`` is the full message, and ``kind`` its category."""

    def __init__(self, text: str, kind: ErrorKind, line_number: int = 1, line: str = "") -> None:
        super().__init__(line_number, line or text, f"expected a status, but got an error ({kind.value})")
        self.text = text
        self.kind = kind


_MESSAGE_END_PATTERN = (
    # If ovs-appctl is older than the server, its own error follows the server's message without a newline.
    r"(\b|\S*appctl: )"
)
_NO_CLUSTER_COMMAND = '"cluster/status" is not a valid command'
"""The server only registers this command once it has opened a clustered file."""
_ERROR_PATTERNS = (
    (rf"unknown cluster{_MESSAGE_END_PATTERN}", ErrorKind.UNKNOWN_CLUSTER),
    (_NO_CLUSTER_COMMAND, ErrorKind.UNKNOWN_CLUSTER),
    (rf"unknown server{_MESSAGE_END_PATTERN}", ErrorKind.UNKNOWN_SERVER),
    (rf"failed to send removal request{_MESSAGE_END_PATTERN}", ErrorKind.NOT_SENT),
    (r"request via unixctl to (remove|add) .* failed\b", ErrorKind.REFUSED),
    (r"already in progress leaving cluster|can't leave (while join in progress|after failure)", ErrorKind.REFUSED),
    (r"\S*appctl: cannot (connect to|read pidfile) ", ErrorKind.UNREACHABLE),
    (r"\S*appctl: .*(connection refused|no such file or directory|connection reset)", ErrorKind.UNREACHABLE),
    (
        r"(error from server|unable to connect to the server|error: unable to upgrade connection)\b",
        ErrorKind.UNREACHABLE,
    ),
    (r"(error: |the connection to the server .* was refused)", ErrorKind.UNREACHABLE),
    (r"(nb|sb|northd) leader not exists|(nb|sb) has no leader$", ErrorKind.UNREACHABLE),
    (r".*connection refused\b", ErrorKind.UNREACHABLE),
    (r'"\S+" is not a valid command|.*server returned an error$|\S*appctl: ', ErrorKind.OTHER),
    (r"command terminated with exit code", ErrorKind.OTHER),
)
_ERROR_TABLE = tuple((re.compile(pattern, re.IGNORECASE | re.ASCII), kind) for pattern, kind in _ERROR_PATTERNS)
_PROMPT_PATTERN = re.compile(
    r"[#$%>]$|[#$] |```|(\S*[#$%>] *)?(sudo )?(kubectl|ovs-appctl|ovn-appctl|docker|crictl) |\S+@\S+[#$%>]"
    r"|Default(ed|ing) container |[0-9]{4}-[0-9]{2}-[0-9]{2}T\S+Z\||[^:]*[#$] (kubectl|ovs-appctl|ovn-appctl) "
)


def is_prompt(line: str) -> bool:
    """Check whether ``line`` is a shell prompt, a command or a code fence, which often surround a pasted status."""
    return _PROMPT_PATTERN.match(line.strip()[:400]) is not None


def classify_error(text: str) -> ServerError | None:
    """Return the error in the output of an ovs-appctl ``cluster/*`` command, or None if no line is a known error."""
    for number, line in _content_lines(text):
        for pattern, kind in _ERROR_TABLE:
            if pattern.match(line):
                return ServerError(text.strip(), kind, number, line)
    return None


def has_no_cluster(error: str) -> bool:
    """Check whether ``error`` means that the server has no clustered database."""
    classified = classify_error(error)
    return classified is not None and classified.kind is ErrorKind.UNKNOWN_CLUSTER


def is_standalone_error(error: str) -> bool:
    """Check whether ``error`` comes from a server that never had a clustered database, unlike one that was kicked."""
    return _NO_CLUSTER_COMMAND in error


# -- line formats ---------------------------------------------------------------------------------------------------

type Fields = Mapping[str, Any]
type FieldBuilder = Callable[["re.Match[str]"], Fields]


class Occurrence(Enum):
    """The number of times that a line may appear."""

    ONCE = "once"
    MAYBE = "maybe"
    ANY = "any number"


@dataclass(frozen=True, slots=True)
class LineFormat:
    """The format of one kind of line.

    ``label`` is its prefix, ``pattern`` matches the whole line, and ``build`` extracts the fields. Tuple fields from
    repeated lines are concatenated.
    """

    label: str
    pattern: re.Pattern[str]
    build: FieldBuilder
    occurrence: Occurrence = Occurrence.ONCE

    def matches_label(self, line: str) -> bool:
        return line.startswith(self.label)

    @property
    def expectation(self) -> str:
        return f"expected {self.label!r}" if self.label else "expected the server's nickname"


_NUMBER_PATTERN = "[0-9]{1,20}"
_NICKNAME_PATTERN = r"[-A-Za-z0-9_.]{1,64}"
_SERVER_ADDRESS_PATTERN = rf"(?P<nick>{_NICKNAME_PATTERN}) \((?P<sid>[0-9a-f]{{4}}) at (?P<address>\S+)\)"
_PHASE_PATTERN = r"(?P<phase>adding: [a-z ]+|removing)"
_SERVER_ENTRY_PATTERN = re.compile(
    rf"{_SERVER_ADDRESS_PATTERN}(?P<self> \(self\))?(?: \({_PHASE_PATTERN}\))?(?: "
    rf"\(voted for (?P<vote>{_NICKNAME_PATTERN})\))?"
    r"(?: next_index=(?P<next>[0-9]{1,20}) match_index=(?P<match>[0-9]{1,20}))?"
    r"(?: last msg (?P<ago>[0-9]{1,20}) ms ago)?",
    re.ASCII,
)
_CONNECTION_PATTERN = re.compile(rf"(\()?(->|<-)({_NICKNAME_PATTERN})(?(1)\))", re.ASCII)


def _validate_address(text: str) -> str:
    """Return ``text`` if it is a valid address, or raise ValueError. The value is later used in commands."""
    if not is_raft_address(text):
        raise ValueError(f"{text!r} is not a valid address")
    return text


def _pending_server_builder(name: str) -> FieldBuilder:
    return lambda match: {
        name: (PendingServer(match["nick"], match["sid"], _validate_address(match["address"]), match["phase"]),)
    }


def _parse_connections(line: str) -> tuple[PeerConnection, ...]:
    items = []
    for text in line.split():
        item = _CONNECTION_PATTERN.fullmatch(text)
        if item is None:
            raise ValueError(f"{text} is not a valid connection")
        items.append(PeerConnection(item[3], item[2] == "->", item[1] is None))
    return tuple(items)


def _parse_server_entry(match: re.Match[str]) -> Fields:
    entry = ServerEntry(
        nickname=match["nick"],
        sid4=match["sid"],
        address=_validate_address(match["address"]),
        is_self=match["self"] is not None,
        phase=match["phase"],
        voted_for=match["vote"],
        next_index=_optional_int(match["next"]),
        match_index=_optional_int(match["match"]),
        last_msg_ms=_optional_int(match["ago"]),
    )
    return {"servers": (entry,)}


def _optional_int(digits: str | None) -> int | None:
    return None if digits is None else int(digits)


_FIELD_CONVERTERS: Mapping[str, Callable[[str], Any]] = {
    "address": _validate_address,
    "remotes": lambda given: tuple(map(_validate_address, given.split())),
    "connections": _parse_connections,
    **dict.fromkeys(("term", "log_start", "log_end", "uncommitted", "unapplied", "disconnections"), int),
    **dict.fromkeys(("election_started_ms", "election_won_ms", "election_timer", "election_timer_new"), int),
}
"""The converters for fields that need parsing or validation."""


def _convert_groups(match: re.Match[str]) -> Fields:
    """Convert each named group to the field with the same name."""
    given = match.groupdict()
    return {name: None if text is None else _FIELD_CONVERTERS.get(name, str)(text) for name, text in given.items()}


def _line_format(
    label: str, rest: str, occurrence: Occurrence = Occurrence.ONCE, build: FieldBuilder = _convert_groups
) -> LineFormat:
    return LineFormat(label, re.compile(re.escape(label) + rest, re.ASCII), build, occurrence)


def _id_pattern(name: str) -> str:
    """Return the pattern for a server or cluster ID: four digits, followed by the full UUID in parentheses."""
    return rf"([0-9a-f]{{4}}) \((?P<{name}>\1[0-9a-f]{{4}}(?:-[0-9a-f]{{4}}){{3}}-[0-9a-f]{{12}})\)"


_STORAGE_LABEL = "status:"
_UNKNOWN_FIELD_PATTERN = re.compile(r"[A-Z][A-Za-z-]*(?: [A-Za-z-]+)*: [^()]+", re.ASCII)
_SERVER_LINE = LineFormat("", _SERVER_ENTRY_PATTERN, _parse_server_entry, Occurrence.ANY)
LINE_FORMATS = (
    _line_format("", rf"(?P<nickname>{_NICKNAME_PATTERN})"),
    _line_format("Name:", r" (?P<database>[A-Za-z0-9_]+)"),
    _line_format("Cluster ID:", rf" (?:not yet known|{_id_pattern('cluster_id')})"),
    _line_format("Server ID:", f" {_id_pattern('server_id')}"),
    _line_format("Address:", r" (?P<address>\S+)"),
    _line_format("Status:", r" (?P<status>\S.*)"),
    _line_format("Remotes for joining:", r"(?P<remotes>(?: \S+)*)", Occurrence.MAYBE),
    _line_format(
        "Adding server",
        rf" {_SERVER_ADDRESS_PATTERN} \({_PHASE_PATTERN}\)",
        Occurrence.ANY,
        _pending_server_builder("adding"),
    ),
    _line_format(
        "Removing server",
        rf" {_SERVER_ADDRESS_PATTERN} \({_PHASE_PATTERN}\)",
        Occurrence.ANY,
        _pending_server_builder("removing"),
    ),
    _line_format("Role:", " (?P<role>leader|candidate|follower)"),
    _line_format("Term:", rf" (?P<term>{_NUMBER_PATTERN})"),
    _line_format("Leader:", rf" (?P<leader>{_NICKNAME_PATTERN})"),
    _line_format("Vote:", rf" (?P<vote>{_NICKNAME_PATTERN})"),
    _line_format(
        "Last Election started",
        rf" (?P<election_started_ms>{_NUMBER_PATTERN}) ms ago, reason: (?P<election_reason>\S+)",
        Occurrence.MAYBE,
    ),
    _line_format("Last Election won:", rf" (?P<election_won_ms>{_NUMBER_PATTERN}) ms ago", Occurrence.MAYBE),
    _line_format(
        "Election timer:",
        rf" (?P<election_timer>{_NUMBER_PATTERN})(?: \(changing to (?P<election_timer_new>{_NUMBER_PATTERN})\))?",
    ),
    _line_format("Log:", rf" \[(?P<log_start>{_NUMBER_PATTERN}), (?P<log_end>{_NUMBER_PATTERN})\]"),
    _line_format("Entries not yet committed:", rf" (?P<uncommitted>{_NUMBER_PATTERN})"),
    _line_format("Entries not yet applied:", rf" (?P<unapplied>{_NUMBER_PATTERN})"),
    _line_format("Connections:", r"(?P<connections>(?: \S+)*)"),
    _line_format("Disconnections:", rf" (?P<disconnections>{_NUMBER_PATTERN})", Occurrence.MAYBE),
    _line_format("Servers:", ""),
    _SERVER_LINE,
    _line_format(_STORAGE_LABEL, r" (?P<storage>\S.*)", Occurrence.MAYBE),
)
"""All kinds of lines, in the order in which they appear."""


# -- reading --------------------------------------------------------------------------------------------------------


def parse(text: str) -> MemberStatus:
    """Parse a status. Raise a :class:`StatusError` (Empty, Truncated, Malformed or ServerError) that names the line."""
    lines = list(_content_lines(text))
    if not lines:
        raise Empty(0, "", "no status found: the input is empty")
    fields: dict[str, Any] = {}
    position = 0
    for kind in LINE_FORMATS:
        taken = 0
        while (index := _find_next_line(kind, taken, lines, position)) is not None:
            for name, value in _parse_line(kind, text, lines, index, fields.get("role")).items():
                fields[name] = fields[name] + value if name in fields else value
            position, taken = index + 1, taken + 1
        if not taken and kind.occurrence is Occurrence.ONCE:
            if position < len(lines):
                raise _parse_error(kind.expectation, text, lines, position)
            raise classify_error(text) or Truncated(
                *lines[-1], f"{kind.expectation} after this line, but the input ends"
            )
    if position < len(lines):
        raise _parse_error("expected the end of the status", text, lines, position)
    fields.setdefault("disconnections", None)
    return MemberStatus(**fields)


_SERVER_BEGINS = re.compile(rf"{_NICKNAME_PATTERN} \([0-9a-f]{{1,4}}(?:$| )")


def is_line_start(line: str) -> bool:
    """Check whether the stripped ``line`` starts like a status line other than the first."""
    return (
        any(kind.label and kind.matches_label(line) for kind in LINE_FORMATS) or _SERVER_BEGINS.match(line) is not None
    )


def is_whole_line(line: str) -> bool:
    """Check whether the stripped ``line`` is a complete status line other than the first."""
    kind = next((kind for kind in LINE_FORMATS if kind.label and kind.matches_label(line)), _SERVER_LINE)
    match = kind.pattern.fullmatch(line)
    try:
        return match is not None and bool(kind.build(match) or True)
    except ValueError:
        return False


def _content_lines(text: str) -> Iterator[tuple[int, str]]:
    """Return (line number, stripped line) pairs, omitting blank lines and leading and trailing prompts."""
    lines = [(n, line.strip()) for n, line in enumerate(plain_lines(text), 1)]
    lines = [(number, line) for number, line in lines if line]
    while lines and is_prompt(lines[0][1]):
        lines.pop(0)
    while lines and is_prompt(lines[-1][1]):
        lines.pop()
    return iter(lines)


def _find_next_line(kind: LineFormat, taken: int, lines: list[tuple[int, str]], position: int) -> int | None:
    """Return the index of the next line if it has the format ``kind``, or None.

    The search starts at ``position``, and skips unknown lines that future OVS releases may print. ``taken`` is the
    number of lines of this format that were already parsed.
    """
    if taken and kind.occurrence is not Occurrence.ANY:
        return None
    while kind.label not in ("", _STORAGE_LABEL) and position < len(lines) and _is_unknown_field(lines[position][1]):
        position += 1
    if position == len(lines):
        return None
    line = lines[position][1]
    if kind is _SERVER_LINE:
        return position if " (" in line and not line.startswith(_STORAGE_LABEL) else None
    return position if (kind.matches_label(line) if kind.label else kind.pattern.fullmatch(line)) else None


def _is_unknown_field(line: str) -> bool:
    known = any(kind.label and kind.matches_label(line) for kind in LINE_FORMATS)
    return not known and _UNKNOWN_FIELD_PATTERN.fullmatch(line) is not None and classify_error(line) is None


def _parse_line(kind: LineFormat, text: str, lines: list[tuple[int, str]], position: int, role: str | None) -> Fields:
    match = kind.pattern.fullmatch(lines[position][1])
    if match is None:
        description = f"{kind.label!r} line" if kind.label else "server entry"
        raise _parse_error(f"invalid {description}", text, lines, position)
    if kind is _SERVER_LINE and (role == "leader") != (match["next"] is not None):
        raise _parse_error(
            f"a server entry in a {role}'s status {'must' if role == 'leader' else 'must not'} have next_index",
            text,
            lines,
            position,
        )
    try:
        return kind.build(match)
    except ValueError as error:
        raise _parse_error(str(error), text, lines, position) from None


def _parse_error(reason: str, text: str, lines: list[tuple[int, str]], position: int) -> StatusError:
    number, line = lines[position]
    error = classify_error("\n" * (number - 1) + line) if position else classify_error(text)
    if error is not None:
        return ServerError(text.strip(), error.kind, error.line_number, error.line)
    cut = position == len(lines) - 1 and not text.endswith("\n")
    return (Truncated if cut else Malformed)(number, line, reason)


# -- writing --------------------------------------------------------------------------------------------------------


def render(status: MemberStatus) -> str:
    """Format ``status`` exactly like ``ovs-appctl cluster/status``. Append the storage status if it is known."""
    return "\n".join(_status_lines(status)) + "\n"


def _status_lines(s: MemberStatus) -> Iterator[str]:
    yield s.nickname
    yield f"Name: {s.database}"
    yield "Cluster ID: " + ("not yet known" if s.cluster_id is None else f"{s.cluster_id[:4]} ({s.cluster_id})")
    yield f"Server ID: {s.server_id[:4]} ({s.server_id})"
    yield f"Address: {s.address}"
    yield f"Status: {s.status}"
    if s.remotes or s.status == "joining cluster":
        yield " ".join(["Remotes for joining:", *s.remotes])
    for word, servers in (("Adding", s.adding), ("Removing", s.removing)):
        for server in servers:
            yield f"{word} server {server.nickname} ({server.sid4} at {server.address}) ({server.phase})"
    yield f"Role: {s.role}"
    yield f"Term: {s.term}"
    yield f"Leader: {s.leader}"
    yield f"Vote: {s.vote}"
    yield ""
    if s.election_started_ms is not None:
        yield f"Last Election started {s.election_started_ms} ms ago, reason: {s.election_reason or 'timeout'}"
    if s.election_won_ms is not None:
        yield f"Last Election won: {s.election_won_ms} ms ago"
    changing = "" if s.election_timer_new is None else f" (changing to {s.election_timer_new})"
    yield f"Election timer: {s.election_timer}{changing}"
    yield f"Log: [{s.log_start}, {s.log_end}]"
    yield f"Entries not yet committed: {s.uncommitted}"
    yield f"Entries not yet applied: {s.unapplied}"
    arrows = (
        (f"{'->' if connection.outgoing else '<-'}{connection.nickname}", connection.connected)
        for connection in s.connections
    )
    yield " ".join(["Connections:", *(text if connected else f"({text})" for text, connected in arrows)])
    if s.disconnections is not None:
        yield f"Disconnections: {s.disconnections}"
    yield "Servers:"
    yield from map(_server_text, s.servers)
    if s.storage is not None:
        yield f"status: {s.storage}"


def _server_text(entry: ServerEntry) -> str:
    parts = [
        f"    {entry.nickname} ({entry.sid4} at {entry.address})",
        "(self)" if entry.is_self else None,
        f"({entry.phase})" if entry.phase else None,
        f"(voted for {entry.voted_for})" if entry.voted_for else None,
        f"next_index={entry.next_index} match_index={entry.match_index}" if entry.next_index is not None else None,
        f"last msg {entry.last_msg_ms} ms ago" if entry.last_msg_ms is not None else None,
    ]
    return " ".join(part for part in parts if part)
