"""Find each ``cluster/status`` output in a terminal log, and the errors that servers returned instead."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import NamedTuple

from harness.cluster import DATABASES, Database, MemberStatus
from harness.cluster.addresses import host_of
from harness.cluster.raft_status import (
    ErrorKind,
    StatusError,
    classify_error,
    is_line_start,
    is_prompt,
    is_whole_line,
    parse,
)
from harness.errors import BadInput
from harness.pasted.command_effects import mentioned_databases
from harness.pasted.transcript import (
    CommandSection,
    InputLocation,
    ParsedCommand,
    is_loop,
    parse_command,
    strip_line_prefixes,
    without_uncertain_origin,
)
from harness.procedures.steps.command_lines import query_all_statuses

PASTE_WHOLE_STATUS = "paste the complete status, from its first line to its last"
_NAME = re.compile(r"Name: [A-Za-z0-9_]+")
_NICKNAME = re.compile(r"[0-9a-f]{4}|[A-Za-z0-9_.-]{1,64}")
_SERVER_ID = re.compile(r"Server ID: ([0-9a-f]{4}) \(")
_PARTS = ("next_index=", "match_index=", "last msg", " ms ago", "(self)", " at tcp:", " at ssl:", " at unix:")
_HEADLESS = ("Cluster ID:", "Server ID:", "Servers:", "Election timer:")
_STORAGE = re.compile(r"status: (\S.*)")
_NAMED_STORAGE = re.compile(r"(?:pod/)?(?P<name>[A-Za-z0-9][\w.-]*) (?P<database>nb|sb) status: (?P<message>\S.*)")
"""A storage status with its pod name, as printed by the command from ``command_lines.query_storage_status``."""
_CHECKED_POD = re.compile(r"get dbstatus in pod (\S+)")
_CHECKED = re.compile(r"(?P<database>nb|sb) db status status: (?P<message>\S.*)")
"""A line of ``kubectl ko nb dbstatus``, which prints both databases below each pod name (dist/images/kubectl-ko)."""
_PLUGIN_HEADING = re.compile(r"Database storage on (\S+)")
"""The heading of the Go plugin's ``db health``, which is followed by the status of nb and then sb (pkg/ko)."""
_PLUGIN_ERROR = re.compile(r"(?P<name>[\w.-]+) (?P<database>nb|sb) storage is unhealthy: status: (?P<message>\S.*)")
_HEADING = re.compile(r"pod/(?P<name>[A-Za-z0-9][\w.-]*)(?: (?P<database>nb|sb))?")
"""Matches the ``pod/NAME`` heading above each server's response, in a shell loop that queries all servers.

``harness.procedures.steps.command_lines.query_all_statuses`` suggests such a loop.
"""
MAX_WRAPPED_ROWS = 6
"""The maximum number of terminal rows for one wrapped status line."""
MIN_TERMINAL_WIDTH = 54
"""The length of the ``Server ID:`` line, which every status has.

If all lines of a pasted status are shorter, a narrow terminal has wrapped it.
"""


class NumberedLine(NamedTuple):
    """A line of pasted output with its line number.

    ``is_widest`` is true if the line is as long as the longest line of the same command's output, or one character
    shorter. Such a line may have been wrapped by the terminal, and may have lost a trailing space at the wrap.
    """

    number: int
    text: str
    is_widest: bool


@dataclass(frozen=True, slots=True)
class StatusResponse:
    """One server's response to a status query.

    ``status`` is None if the server returned ``error``. ``pod`` and ``host`` identify where the query ran, and are ""
    if the command does not show that.
    """

    source: InputLocation
    database: Database
    status: MemberStatus | None
    error: str = ""
    pod: str = ""
    host: str = ""
    last: int = 0
    """The number of the response's last line."""


@dataclass(frozen=True, slots=True)
class StorageStatus:
    """A response to ``ovsdb-server/get-db-storage-status``.

    ``message`` is the reported status, which is "ok" or an error. ``of_anybody`` is true if it is unknown which server
    responded.
    """

    source: InputLocation
    database: Database
    message: str
    pod: str
    host: str
    of_anybody: bool = False

    @property
    def last(self) -> int:
        return self.source.line

    @property
    def is_bad(self) -> bool:
        return self.message != "ok"


@dataclass(frozen=True, slots=True)
class OtherDatabase:
    """The status of a clustered database that ovn-central does not have, such as those of OVN-IC."""

    source: InputLocation
    name: str
    last: int

    def as_error(self) -> BadInput:
        """Return the error for input that contains this database instead of nb or sb."""
        todo = f"add the output of: {query_all_statuses(Database.NB, 'kube-system')}"
        return self.source.input_error(f"{self.name} is not a database of ovn-central", todo=todo)


def parse_responses(section: CommandSection) -> Iterator[StatusResponse | StorageStatus | OtherDatabase]:
    """Yield each server response in ``section``, including statuses of databases other than nb and sb.

    Raise :class:`harness.errors.BadInput` if a status is malformed or truncated.
    """
    named = [*_named_storage(section), *_plugin_storage(section)]
    yield from named
    if "pod/" in section.text:
        yield from _named_errors(section)
    if "Cluster ID:" not in section.text and "Servers:" not in section.text:
        if not named:
            yield from _without_status(section)
        return
    command = without_uncertain_origin(section, parse_command(section))
    raw = section.lines()
    widest = max(len(line) for _, line in raw)
    if widest < MIN_TERMINAL_WIDTH:
        todo = "widen the terminal, then rerun the command and paste its output"
        raise section.source().input_error("the status was wrapped by a terminal that is too narrow", todo=todo)
    lines = [
        NumberedLine(number, strip_line_prefixes(line, _is_known), len(line) >= widest - 1) for number, line in raw
    ]
    position, has_loop = 0, is_loop(section.command)
    hosts: set[str] = set()
    while position < len(lines):
        number, line, _ = lines[position]
        if has_loop and (heading := _HEADING.fullmatch(line)) is not None:
            command = replace(command, pod=heading["name"])
        after = next((following.text for following in lines[position + 1 : position + 4] if following.text), "")
        # Other objects also have a Name: line.
        if _NAME.fullmatch(line) and (after.startswith("Cluster ID:") or "OVN_" in line):
            end = _end(lines, position)
            first, block = _block(lines, position, end)
            response = _parse_response(section.source(first), block, command, lines[end - 1].number)
            if not has_loop and isinstance(response, StatusResponse) and response.status is not None:
                hosts.add(host_of(response.status.address))
                if len(hosts) > 1:  # This status was pasted without its own command, so only its address identifies it.
                    response = replace(response, pod="", host="")
            yield response
            command = replace(command, pod="") if has_loop else command
            position = end
            continue
        if line.startswith(_HEADLESS):
            why = f"{line!r} is part of a status whose first lines are missing"
            raise section.source(number).input_error(why, todo=PASTE_WHOLE_STATUS)
        position += 1


def _is_known(line: str) -> bool:
    return is_whole_line(line) or line.startswith(_HEADLESS)


def _end(lines: list[NumberedLine], position: int) -> int:
    """Return the index after the last line of the status whose ``Name:`` line is at ``position``."""
    servers = False
    for at in range(position + 1, len(lines)):
        line = lines[at].text
        if _NAME.fullmatch(line) is not None:
            above = next((n for n in range(at - 1, position, -1) if lines[n].text), at)
            return above if _NICKNAME.fullmatch(lines[above].text) else at
        if line.startswith("status:"):
            return at + 1
        if servers and line and not any(part in line for part in _PARTS):  # The line is not a server entry.
            before = lines[at - 1]
            # The status ends here, unless this line continues a server entry that the terminal wrapped.
            if is_line_start(line) or not (before.is_widest and is_whole_line(before.text + line)):
                return at
        servers = servers or line == "Servers:"
    return len(lines)


def _block(lines: list[NumberedLine], name: int, end: int) -> tuple[int, list[NumberedLine]]:
    """Return the number of the first line of one ``cluster/status`` output, and all of its lines.

    ``name`` is the index of its ``Name:`` line in ``lines``, and ``end`` is the index after its last line. A status
    starts with the server's short name, above ``Name:``. Users often omit that line when copying, so it is restored
    from the first four digits of the server ID. The two are equal unless the server has a ``unix:`` address.
    """
    block = [line for line in lines[name:end] if line.text]
    above = next((lines[n] for n in range(name - 1, -1, -1) if lines[n].text), NumberedLine(0, "", False))
    own = next((match[1] for line in block if (match := _SERVER_ID.match(line.text)) is not None), "")
    first = above if _NICKNAME.fullmatch(above.text) is not None else block[0]
    if own and not any(line.text.startswith("Address: unix:") for line in block):
        return first.number, [NumberedLine(first.number, own, False), *block]
    return first.number, [above, *block] if first is above else block


def _parse_response(
    source: InputLocation, block: list[NumberedLine], command: ParsedCommand, last: int
) -> StatusResponse | OtherDatabase:
    lines = _unwrap(block)
    text = "\n".join(line for _, line in lines) + "\n"
    try:
        status = parse(text)
    except StatusError as error:
        number = lines[max(error.line_number, 1) - 1][0]
        seen = error.reason + (f", found {error.line[:80]!r}" if error.line else "")
        raise replace(source, line=number).input_error(seen, todo=PASTE_WHOLE_STATUS) from None
    status = replace(status, servers=tuple(dict.fromkeys(status.servers)))
    if missing := find_missing_part(status):
        why = "its fields are inconsistent, so part of it was probably not copied"
        raise source.input_error(f"the status is incomplete: {missing}", why=why, todo=PASTE_WHOLE_STATUS)
    database = next((db for db in DATABASES if db.schema == status.database), None)
    if database is None:
        return OtherDatabase(source, status.database, last)
    return StatusResponse(source, database, status, pod=command.pod, host=command.host, last=last)


def _unwrap(block: list[NumberedLine]) -> list[tuple[int, str]]:
    """Undo terminal wrapping by joining each row that cannot start a status line to the previous row.

    Rows that do not form a valid line are left for the status parser to reject.
    """
    groups: list[tuple[int, list[str]]] = []
    for position, (number, line, _) in enumerate(block):
        if position > 1 and block[position - 1].is_widest and not is_line_start(line):
            groups[-1][1].append(line)
        else:
            groups.append((number, [line]))
    return [(number, _join_rows(rows)) for number, rows in groups]


def _join_rows(rows: list[str]) -> str:
    """Join wrapped rows into one line, restoring any space that was lost at the end of a row."""
    line = rows[0]
    for taken, row in enumerate(rows[1 : MAX_WRAPPED_ROWS + 1], 2):
        candidates = (line + row, f"{line} {row}")
        line = next(
            (candidate for candidate in candidates if is_whole_line(candidate)),
            candidates[0] if taken < len(rows) else line,
        )
    return line


# Sections without a status.


_FILTERED_OUTPUT = re.compile(r"[|]|(?<!2)>")


def _without_status(section: CommandSection) -> Iterator[StatusResponse | StorageStatus]:
    command = without_uncertain_origin(section, parse_command(section))
    storage = any("storage-status" in word or word == "dbstatus" for word in command.words)
    if command.database is None and "status: ovsdb error" not in section.text:
        return
    lines = [(section.source(number), line.strip()) for number, line in section.lines()]
    storage_lines = [(source, match[1]) for source, line in lines if (match := _STORAGE.fullmatch(line)) is not None]
    checks_both = re.search(r"\bdb health\b", section.command) is not None  # It is translated to "nb dbstatus".
    if storage and command.database is not None and storage_lines and not checks_both:
        source, worst = min(storage_lines, key=lambda pair: pair[1] == "ok")
        yield StorageStatus(
            source, command.database, worst, command.pod, command.host, of_anybody=len(storage_lines) > 1
        )
        return
    for source, message in storage_lines:
        # The server is unknown, because the output comes from a loop or its command was not pasted.
        if message.startswith("ovsdb error"):
            names = mentioned_databases("" if checks_both else section.command)
            yield from (
                StorageStatus(source, db, message, "", "", of_anybody=True) for db in DATABASES if db.value in names
            )
    if command.database is not None and (storage or "status" in command.words or "cluster/status" in command.words):
        for source, line in lines:
            if (error := classify_error(line)) is not None and error.kind is not ErrorKind.OTHER:
                yield StatusResponse(source, command.database, None, line, command.pod, command.host)
                return
        # The query has failed, unless a filter or a redirection has removed the status from its output.
        if command.pod and "cluster/status" in command.words and not _FILTERED_OUTPUT.search(section.command):
            source, error_text = _find_cause(lines) or (section.source(), "the query printed nothing")
            yield StatusResponse(source, command.database, None, error_text, command.pod, command.host)


def _find_cause(lines: list[tuple[InputLocation, str]]) -> tuple[InputLocation, str] | None:
    """Return the first line of a failed query's output, skipping kubectl's note about the default container."""
    return next(((source, line) for source, line in lines if line and not line.startswith("Default")), None)


def _named_storage(section: CommandSection) -> Iterator[StorageStatus]:
    forms = (_NAMED_STORAGE, _CHECKED_POD, _CHECKED)
    pods: dict[str, str] = {}
    has_storage_status = "b status: " in section.text or "b db status status: " in section.text
    for number, raw in section.lines() if has_storage_status else ():
        line = (
            strip_line_prefixes(raw, lambda candidate: any(form.fullmatch(candidate) for form in forms))
            if "status" in raw
            else ""
        )
        if (heading := _CHECKED_POD.fullmatch(line)) is not None:
            # A heading covers one status per database. Further statuses belong to a pod whose heading was lost.
            pods = {database.value: heading[1] for database in DATABASES}
        elif (match := _NAMED_STORAGE.fullmatch(line) or _CHECKED.fullmatch(line)) is not None:
            name = match["name"] if match.re is _NAMED_STORAGE else pods.pop(match["database"], "")
            yield StorageStatus(
                section.source(number), Database(match["database"]), match["message"], name, name, not name
            )


def _plugin_storage(section: CommandSection) -> Iterator[StorageStatus]:
    """Yield the storage statuses in the output of the Go plugin's ``db health``."""
    if "Database storage on " not in section.text and "storage is unhealthy" not in section.text:
        return
    blocks: list[tuple[str, list[tuple[InputLocation, str]]]] = []
    errors = []
    for number, line in section.lines():
        if (heading := _PLUGIN_HEADING.search(line)) is not None:
            blocks.append((heading[1], []))
        elif (error := _PLUGIN_ERROR.search(line)) is not None:
            errors.append(
                StorageStatus(section.source(number), Database(error["database"]), error["message"], error[1], "")
            )
        elif blocks and (status := _STORAGE.search(line)) is not None:
            blocks[-1][1].append((section.source(number), status[1].strip()))
    for pod, statuses in blocks:
        if len(statuses) == len(DATABASES):
            pairs = zip(DATABASES, statuses, strict=True)
            yield from (StorageStatus(source, database, message, pod, "") for database, (source, message) in pairs)
        elif all(error.pod != pod for error in errors):
            # A query failed or a heading was lost, so the position does not identify the server.
            damaged = [(source, message) for source, message in statuses if message != "ok"]
            yield from (
                StorageStatus(source, db, message, "", "", of_anybody=True)
                for source, message in damaged
                for db in DATABASES
            )
    yield from errors


def _named_errors(section: CommandSection) -> Iterator[StatusResponse]:
    """Yield a response for each failed status query whose error message follows a ``pod/NAME`` heading.

    The heading identifies the server, which the error message alone does not. Unrecognized errors are skipped.
    """
    heading, queried = None, mentioned_databases(section.command)
    # A `pod/NAME` heading may omit the database only in a loop that queries the status of a single database.
    default = min(queried) if is_loop(section.command) and "/status" in section.command and len(queried) == 1 else ""
    for number, raw in section.lines():
        line = strip_line_prefixes(raw, lambda candidate: _HEADING.fullmatch(candidate) is not None)
        if (match := _HEADING.fullmatch(line)) is not None:
            heading = match if match["database"] or default else None
        # Skip the warning that ovn-appctl logs before its error, and kubectl's note about the default container.
        elif heading is not None and line and not is_prompt(line):
            error = classify_error(line)
            # An uncategorized error may belong to another query, unless the loop queries cluster/status.
            if error is not None and (error.kind is not ErrorKind.OTHER or "cluster/status" in section.command):
                source = section.source(number)
                yield StatusResponse(source, Database(heading["database"] or default), None, line, heading["name"])
            heading = None


# Checking that a status was copied completely.

STATES = (
    *("cluster member", "joining cluster", "leaving cluster", "left cluster", "failed"),
    "disconnected from the cluster (election timeout)",
)
_SHORT_NAME = re.compile(r"[0-9a-f]{4}|self|unknown")


def find_missing_part(status: MemberStatus) -> str:
    """Describe the first missing part of ``status``, or return "" if it is complete.

    The fields of a status refer to each other, which reveals missing or truncated lines. The checks follow the way
    ovsdb-server prints a status. Function names in the comments refer to ovsdb/raft.c.
    """
    return next(_missing_parts(status), "")


def _missing_parts(status: MemberStatus) -> Iterator[str]:
    if cut := next((state for state in STATES if state.startswith(status.status) and state != status.status), ""):
        yield f"Status: {status.status!r} looks like a truncated {cut!r}"
    if not status.address.startswith("unix:"):
        for name, value in (("Leader", status.leader), ("Vote", status.vote)):
            if _SHORT_NAME.fullmatch(value) is None:
                yield f"{name}: {value!r} is not a valid server ID"
    if status.is_leader and status.leader != "self":
        yield f"it has Role: leader, but Leader: {status.leader}"
    if missing := _unlisted(status):
        yield f"Servers: lacks {', '.join(missing)}"
    # A server lists an outgoing connection, possibly a broken one, to every other member (raft_open_conn()). A missing
    # connection therefore means a truncated line. A connection that was used to join may still be named 0000, so each
    # of those can stand for any one member.
    out = [item.nickname for item in status.connections if item.outgoing]
    reached = {status.address, *(entry.address for entry in status.servers if entry.nickname in out)}
    addresses = {entry.nickname: entry.address for entry in status.servers if entry.address not in reached}
    if len(set(addresses.values())) > out.count("0000"):
        yield f"Connections: lacks {', '.join(addresses)}"
    if own := next((entry for entry in status.servers if entry.is_self and entry.address != status.address), None):
        yield f"Address: is {status.address}, but Servers: lists this server at {own.address}"
    # If a leader knows a server's match index, it also knows the time of its last message (raft_handle_append_reply()).
    # An entry that has only the index was therefore truncated.
    truncated = [
        server.nickname
        for server in status.servers
        if not server.is_self and server.match_index and server.last_msg_ms is None
    ]
    if status.is_leader and status.disconnections is not None and truncated:
        yield f"the Servers: entry is truncated for {', '.join(truncated)}"
    if status.storage == "o":
        yield "the last line is truncated to 'status: o'"


def _unlisted(status: MemberStatus) -> tuple[str, ...]:
    """Return the servers that must be members but are missing from the ``Servers:`` list, which was then truncated.

    A server opens connections only to members, and to servers that are being added or removed. Any other target of an
    outgoing connection is therefore missing. Incoming connections prove nothing, because any server may connect
    (raft_conn_should_stay_open()). Return ``("self",)`` if a leader does not list itself.
    """
    known = {entry.nickname for entry in status.servers}
    known |= {server.nickname for server in (*status.adding, *status.removing)}
    if not any(entry.is_self for entry in status.servers):
        return ("self",) if status.is_leader else ()
    named = (item.nickname for item in status.connections if item.outgoing and item.nickname != "0000")
    return tuple(dict.fromkeys(name for name in named if name not in known))
