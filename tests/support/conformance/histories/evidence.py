"""The events of a recorded run. Each server ID has ordered lists of file events, replies and log lines."""

from dataclasses import dataclass, field
from typing import NamedTuple

from fake_raft.disk import Header, Record
from harness.cluster import MemberStatus


class Opened(NamedTuple):
    """A process started with this file. ``refusal`` is its error message if it rejected the file."""

    header: Header
    records: tuple[Record, ...]
    refusal: str = ""


class Written(NamedTuple):
    """A record was appended to the file."""

    record: Record


class Rewritten(NamedTuple):
    """The file was replaced by a snapshot, followed by ``records``.

    Records written between the previous read of the file and its replacement are unknown.
    """

    header: Header
    records: tuple[Record, ...]


class CommandEvent(NamedTuple):
    """A control command and its reply.

    ``life`` is the number of process starts on this file so far. ``after`` is the number of file events known to
    precede the command.
    """

    life: int
    after: int
    command: str
    words: tuple[str, ...]
    code: int
    text: str


class StatusEvent(NamedTuple):
    """The output of ``cluster/status``. ``life`` and ``after`` are the same as for a control command."""

    life: int
    after: int
    status: MemberStatus


class LogEvent(NamedTuple):
    """A line of the server's log, without its timestamp."""

    text: str


type FileEvent = Opened | Written | Rewritten
type ReplyEvent = CommandEvent | StatusEvent
type Event = FileEvent | ReplyEvent | LogEvent


@dataclass(slots=True)
class ServerHistory:
    """The events of one server ID."""

    sid: str
    name: str
    file: list[FileEvent] = field(default_factory=list)
    replies: list[ReplyEvent] = field(default_factory=list)
    log: list[LogEvent] = field(default_factory=list)

    @property
    def size(self) -> int:
        return len(self.file) + len(self.replies) + len(self.log)


@dataclass(slots=True)
class History:
    """The events of a run by server ID, in order of server creation."""

    trails: dict[str, ServerHistory] = field(default_factory=dict)

    @property
    def size(self) -> int:
        """The total number of events."""
        return sum(trail.size for trail in self.trails.values())
