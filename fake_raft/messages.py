"""The RPC messages between servers (raft-rpc.c). A message without a ``term`` never changes the receiver's term."""

from typing import NamedTuple

type Servers = dict[str, str]
"""A configuration: server ID -> address, oldest member first. It is never modified in place."""


class Entry(NamedTuple):
    """A log entry with client data and its ID, a configuration, or an election timer. A no-op has none of them."""

    term: int
    data: str | None = None
    servers: Servers | None = None
    timer: int | None = None
    eid: str | None = None


class Hello(NamedTuple):
    """The first message on a connection, from the server that opened it."""

    address: str


class AppendRequest(NamedTuple):
    term: int
    prev_index: int
    prev_term: int
    commit: int
    entries: tuple[Entry, ...]


class AppendReply(NamedTuple):
    """The reply to an append request. ``log_end`` is the end of the sender's log when it replied."""

    term: int
    log_end: int
    prev_index: int
    n_entries: int
    ok: bool


class VoteRequest(NamedTuple):
    term: int
    last_index: int
    last_term: int
    transfer: bool
    pre_vote: bool


class VoteReply(NamedTuple):
    """The reply to a vote request. ``vote`` is the sender's choice, so a rejection names another server."""

    term: int
    vote: str
    pre_vote: bool


class InstallSnapshot(NamedTuple):
    term: int
    last_index: int
    last_term: int
    servers: Servers
    data: tuple[str, ...]
    timer: int
    eid: str | None


class InstallSnapshotReply(NamedTuple):
    term: int
    last_index: int
    last_term: int


class BecomeLeader(NamedTuple):
    term: int


class AddServer(NamedTuple):
    address: str


class AddServerReply(NamedTuple):
    success: bool
    comment: str
    remotes: tuple[str, ...]


class RemoveServer(NamedTuple):
    sid: str


class RemoveServerReply(NamedTuple):
    """The reply to a removal request. ``target`` is None if the receiver is the server being removed."""

    success: bool
    comment: str
    target: str | None


class Execute(NamedTuple):
    """A forwarded client command. ``prereq`` is the last command that the forwarding server had applied."""

    data: str
    eid: str
    prereq: str | None


class ExecuteReply(NamedTuple):
    eid: str
    status: str


type Message = (
    Hello
    | AppendRequest
    | AppendReply
    | VoteRequest
    | VoteReply
    | InstallSnapshot
    | InstallSnapshotReply
    | BecomeLeader
    | AddServer
    | AddServerReply
    | RemoveServer
    | RemoveServerReply
    | Execute
    | ExecuteReply
)


class Envelope(NamedTuple):
    """The fields common to all RPCs: cluster ID, sender and recipient. Unknown values are None."""

    cid: str | None
    source: str
    target: str | None
