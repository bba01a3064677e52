"""A backend wrapper that records a history while a script runs."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from fake_raft.disk import Header, Record
from harness.cluster import MemberStatus
from tests.support.conformance.backends.fake import FakeRaftBackend
from tests.support.conformance.backends.protocol import NAME, CommandReply
from tests.support.conformance.backends.real import RealRaftBackend
from tests.support.conformance.histories import files
from tests.support.conformance.histories.evidence import (
    CommandEvent,
    History,
    LogEvent,
    Opened,
    Rewritten,
    ServerHistory,
    StatusEvent,
    Written,
)

Content = tuple[Header, list[Record]]
LINE = re.compile(r"\d{4}-\d\d-\d\dT\S+\|\d+\|raft\|\w+\|(.*)")


class Recorder:
    """Forwards calls to a backend and records the resulting events.

    ``read`` returns a server's file, or None if it has none. ``log`` returns the server's log lines, oldest first.
    """

    def __init__(self, backend: Any, read: Callable[[int], Content | None], log: Callable[[int], list[str]]) -> None:
        self.backend = backend
        self._read = read
        self._log = log
        self._trails: dict[int, ServerHistory] = {}
        self._known: dict[int, Content] = {}
        self._stale: dict[int, list[Record]] = {}
        self._lines: dict[int, int] = {}
        self._history = History()

    def __getattr__(self, name: str) -> Any:
        return getattr(self.backend, name)

    def history(self) -> History:
        """Return everything recorded so far."""
        for number in self._trails:
            self.poll(number)
        return self._history

    # -- files --------------------------------------------------------------------------------------------------------

    def create(self, number: int, timer: int | None = None) -> None:
        self._flush(number)
        self.backend.create(number, timer)
        content = self._read(number)
        assert content is not None, "create-cluster did not create a file"
        self._new(number, content[0], content[1][: 0 if timer is None else 1])

    def join(self, number: int, *via: int, cid: str = "", database: str = NAME) -> None:
        self._flush(number)
        self.backend.join(number, *via, cid=cid, database=database)
        # Build the header here, because the server may already have replaced the join file.
        address, remotes = self.backend.address(number), tuple(self.backend.address(other) for other in via)
        header = Header(database or NAME, address, self.backend.sid(number), cid or None, joining=True, remotes=remotes)
        self._new(number, header, [])

    def _flush(self, number: int) -> None:
        """Record the latest changes before the file is replaced or deleted."""
        if number in self._trails:
            self.poll(number)

    def _new(self, number: int, header: Header, records: list[Record]) -> None:
        """Start the history of a new server ID with the file as it was before the process started."""
        life = self.backend.lives(number)
        trail = ServerHistory(header.sid, f"s{number}" + (f".{life}" if life > 1 else ""))
        self._history.trails[header.sid] = self._trails[number] = trail
        self._record_start(number, header, records, "")
        self.poll(number)

    def _record_start(self, number: int, header: Header, records: list[Record], refusal: str) -> None:
        self._trails[number].file.append(Opened(header, tuple(records), refusal))
        self._stale[number] = records if header.joining else []
        self._known[number] = (header, [] if header.joining else records)

    def poll(self, number: int) -> None:
        """Record new lines of the server's file and log."""
        trail = self._trails[number]
        lines = self._log(number)
        for line in lines[self._lines.get(number, 0) :]:
            match = LINE.match(line)
            if match:
                trail.log.append(LogEvent(match[1]))
        self._lines[number] = len(lines)
        content = self._read(number)
        if content is None or content[0].sid != trail.sid:
            return
        header, records = content
        old, known = self._known[number]
        if header.joining and old.joining:
            old = header  # Ignore differences in the order of the remotes.
        if header == old and header.joining and records == self._stale[number] != []:
            return
        if header == old and records[: len(known)] == known:
            trail.file += [Written(record) for record in records[len(known) :]]
        else:
            trail.file.append(Rewritten(header, tuple(records)))
        self._stale[number] = []
        self._known[number] = (header, records)

    # -- processes ----------------------------------------------------------------------------------------------------

    def remove_file(self, number: int) -> None:
        self._flush(number)
        self.backend.remove_file(number)

    def restore(self, number: int, *, pristine: bool) -> None:
        self._flush(number)
        self.backend.restore(number, pristine=pristine)

    def start(self, number: int) -> str:
        content = self._read(number)
        trail = self._trails[number]
        refusal: str = self.backend.start(number)
        if content is not None and content[0].sid == trail.sid:
            self._record_start(number, *content, refusal)
        return refusal

    def kill(self, number: int) -> None:
        self.backend.kill(number)
        self._flush(number)

    def stop(self, number: int) -> None:
        self.backend.stop(number)
        self._flush(number)

    # -- control commands ---------------------------------------------------------------------------------------------

    def _position(self, number: int) -> tuple[int, int]:
        file = self._trails[number].file
        return sum(isinstance(event, Opened) for event in file), len(file)

    def _add_reply(self, number: int, event: CommandEvent | StatusEvent) -> None:
        replies = self._trails[number].replies
        if not replies or not is_repeat(replies[-1], event):
            replies.append(event)

    def appctl(self, number: int, command: str, *args: str) -> CommandReply:
        self.poll(number)
        position = self._position(number)
        code, text = self.backend.appctl(number, command, *args)
        if (command, *args) not in (("cluster/failure-test", "clear"), ("cluster/failure-test", "delay-election")):
            self._add_reply(number, CommandEvent(*position, command, args, code, text))
        self.poll(number)
        return code, text

    def status(self, number: int) -> MemberStatus | None:
        self.poll(number)
        position = self._position(number)
        status: MemberStatus | None = self.backend.status(number)
        if status is not None:
            self._add_reply(number, StatusEvent(*position, status))
        return status


def is_repeat(last: CommandEvent | StatusEvent, event: CommandEvent | StatusEvent) -> bool:
    """Return whether a status repeats the previous one."""
    if isinstance(last, CommandEvent) and isinstance(event, CommandEvent) and event.command == "cluster/status":
        return (last.life, last.command, last.text) == (event.life, event.command, event.text)
    if not (isinstance(last, StatusEvent) and isinstance(event, StatusEvent)) or last.life != event.life:
        return False
    return raft_state(last.status) == raft_state(event.status)


def raft_state(status: MemberStatus) -> dict[str, object]:
    """Return the Raft state in a status, without timings, connections or replication progress."""
    return {
        "status": status.status,
        "role": status.role,
        "term": status.term,
        "leader": status.leader,
        "vote": status.vote,
        "election timer": status.election_timer,
        "log": (status.log_start, status.log_end),
        "uncommitted": status.uncommitted,
        "servers": sorted((entry.sid4, entry.address) for entry in status.servers),
    }


def record_real(backend: RealRaftBackend) -> Recorder:
    directory: Path = backend.directory

    def log(number: int) -> list[str]:
        path = backend.log(number)
        return path.read_text(encoding="utf-8", errors="replace").splitlines() if path.exists() else []

    def read(number: int) -> Content | None:
        path = directory / f"s{number}.db"
        return files.read(path) if path.exists() else None

    return Recorder(backend, read, log)


def record_simulated(backend: FakeRaftBackend) -> Recorder:
    """Return a recorder for the simulator, which has disks instead of files and writes no log."""

    def read(number: int) -> Content | None:
        disk = backend.disk(number)
        return (disk.header, list(disk.records)) if disk is not None else None

    return Recorder(backend, read, lambda _number: [])
