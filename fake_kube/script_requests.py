"""The requests that the model of the start script sends to a backend, and their results.

Addresses are plain IPs as in NODE_IPS, ``db`` is ``"nb"`` or ``"sb"``, and times are in seconds.
"""

from collections.abc import Generator
from dataclasses import dataclass
from enum import Enum
from typing import Any

DATABASE_NAMES = ("nb", "sb")
QUERY_TIMEOUT = 10.0
CONNECT_TIMEOUT = 30.0
NBCTL_CONNECT_TIMEOUT = 1.0
"""The seconds after which ``ovn-nbctl`` gives up on an address that drops its packets (lib/reconnect.c in OVS)."""
INCOMPLETE_HEADER = "ovsdb-tool: the saved Raft header lacks the cluster ID or the server ID"


def is_usable_id(identity: str) -> bool:
    """Return whether an ID is neither empty nor all zeros."""
    return bool(identity.strip("0-"))


class FileKind(Enum):
    """The kind of file at the database path. ``GARBAGE`` is a file that is not the expected OVSDB database."""

    MISSING = "missing"
    GARBAGE = "garbage"
    STANDALONE = "standalone"
    CLUSTERED = "clustered"


@dataclass(frozen=True, slots=True)
class RaftHeaderFile:
    """The content of a header file (``.hdr``), in which some Kube-OVN releases save a server's Raft identity.

    ``cid`` is the cluster ID and ``sid`` is the server ID. An ID is unusable if it is empty or all zeros.
    """

    cid: str
    sid: str

    @property
    def is_complete(self) -> bool:
        """Whether both IDs are usable, as ``ovsdb-tool rejoin-cluster`` requires."""
        return is_usable_id(self.cid) and is_usable_id(self.sid)


@dataclass(frozen=True, slots=True)
class FileInspection:
    """The result of :class:`InspectFile`. Except for ``kind`` and ``header``, the fields describe a clustered file.

    Attributes:
        joined: Whether the file's server has finished joining its cluster.
        age: The seconds since the inode was created, or infinity if the file system has no birth time.
        healthy: Whether ``ovsdb-tool check-cluster`` accepts the file. It does so even if the server has left.
        sid: The server ID, or "" if it is unreadable.
        header: The content of the header file (``.hdr``) next to the database, or None if there is none.
        has_zero_tail: Whether the file is unhealthy only because zeros follow its last record.
    """

    kind: FileKind
    joined: bool = True
    age: float = float("inf")
    healthy: bool = True
    sid: str = ""
    header: RaftHeaderFile | None = None
    has_zero_tail: bool = False

    def is_intact(self, *, accepts_zero_tail: bool) -> bool:
        """Return whether the file passes Kube-OVN's check, which fails for a server that has not joined."""
        if self.kind is not FileKind.CLUSTERED or not self.joined:
            return False
        return self.healthy or (accepts_zero_tail and self.has_zero_tail)


class LeaderQueryResult(Enum):
    """The result of :class:`QueryLeader`. REFUSED arrives immediately, and TIMEOUT after the request's timeout."""

    LEADER = "leader"
    NOT_LEADER = "not leader"
    REFUSED = "refused"
    TIMEOUT = "timeout"


@dataclass(frozen=True, slots=True)
class InspectFile:
    """A request to inspect a database file and its header file (``.hdr``). The result is a :class:`FileInspection`."""

    db: str


@dataclass(frozen=True, slots=True)
class QueryLeader:
    """A request to check whether the server at ``address`` is the leader.

    The result is a :class:`LeaderQueryResult`, within ``timeout`` seconds.
    """

    address: str
    db: str
    timeout: float = QUERY_TIMEOUT


@dataclass(frozen=True, slots=True)
class QueryClusterIds:
    """A request for the servers' cluster IDs. The result is a tuple with the ID of each server that reports one.

    The addresses are queried one after another. Each unresponsive one takes :data:`QUERY_TIMEOUT`.
    """

    db: str
    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class DeleteFile:
    """A request to delete the database file, or its header file (``.hdr``) if ``header`` is set. It has no result."""

    db: str
    header: bool = False


@dataclass(frozen=True, slots=True)
class ArchiveFile:
    """A request to rename the database file to a backup name. It has no result.

    If ``header`` is set, the header file (``.hdr``) is renamed instead.
    """

    db: str
    header: bool = False


@dataclass(frozen=True, slots=True)
class FixCluster:
    """A request to run ``ovsdb-tool fix-cluster``. The result is whether the file is now healthy."""

    db: str


@dataclass(frozen=True, slots=True)
class CreateCluster:
    """A request to create the first file of a new cluster. The result is an error message, empty on success."""

    db: str


@dataclass(frozen=True, slots=True)
class CreateStandalone:
    """A request to create an empty standalone database if the file is missing.

    The result is an error message, empty on success.
    """

    db: str


@dataclass(frozen=True, slots=True)
class JoinCluster:
    """A request to replace the database file with an empty one that joins the cluster through ``remotes``.

    If ``sid`` is given, the server keeps that ID. The result is an error message, empty on success. ``ovsdb-tool``
    rejects the local address as a remote.
    """

    db: str
    remotes: tuple[str, ...]
    cid: str | None = None
    sid: str | None = None


@dataclass(frozen=True, slots=True)
class Rejoin:
    """A request to re-create the database file with the cluster ID and server ID from its header file (``.hdr``).

    The server then rejoins the cluster through ``remotes``. The result is an error message, empty on success.
    """

    db: str
    remotes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ConvertStandalone:
    """A request to back up a standalone database and convert it to a new cluster.

    The result is an error message, empty on success.
    """

    db: str


@dataclass(frozen=True, slots=True)
class StartServer:
    """A request to start ovsdb-server. ``bootstrap`` means that it is not given a remote address to join through.

    The result is the server's error message, empty on success.
    """

    db: str
    bootstrap: bool = False


@dataclass(frozen=True, slots=True)
class AwaitConnected:
    """A request to wait up to ``timeout`` seconds for the local server to connect. The result is whether it did."""

    db: str
    timeout: float = CONNECT_TIMEOUT


@dataclass(frozen=True, slots=True)
class WriteGlobal:
    """A request to set options in NB_Global or SB_Global, for each of ``databases``, through the local server.

    The result is an error message, empty on success. On the ``sim`` backend, the call fails immediately if that server
    is down or disconnected from its cluster. On the ``ovsdb`` backend, it can block indefinitely without quorum.
    """

    databases: tuple[str, ...] = ("nb", "sb")


@dataclass(frozen=True, slots=True)
class SetVersionCompatibility:
    """The leader-only ``ovn-nbctl`` calls that set the NB_Global option ``version_compatibility`` to ``value``.

    The script first reads the option, and writes it if that fails or the option is missing. Otherwise, see
    :attr:`KubeOvnProfile.rewrites_version_compatibility`. Each call tries every address once, in random order, and does
    not wait for an election. The result is empty on success, or an error message if a call other than the first finds
    no leader of nb among ``addresses``.
    """

    addresses: tuple[str, ...]
    value: str


@dataclass(frozen=True, slots=True)
class StartNorthd:
    """A request to start ovn-northd for ``addresses``, or for the local sockets if empty. The result is ignored."""

    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class StopAll:
    """A request to stop northd and both servers with ``ovn-ctl stop_northd``. The result is ignored."""


@dataclass(frozen=True, slots=True)
class Print:
    text: str


@dataclass(frozen=True, slots=True)
class SleepFor:
    seconds: float


@dataclass(frozen=True, slots=True)
class Serve:
    """A request to run the leader checker in the foreground. It completes, ending the script, if the checker exits."""


type Request = (
    InspectFile
    | QueryLeader
    | QueryClusterIds
    | DeleteFile
    | ArchiveFile
    | FixCluster
    | CreateCluster
    | CreateStandalone
    | JoinCluster
    | Rejoin
    | ConvertStandalone
    | StartServer
    | AwaitConnected
    | WriteGlobal
    | SetVersionCompatibility
    | StartNorthd
    | StopAll
    | Print
    | SleepFor
    | Serve
)
type ScriptCoroutine = Generator[Request, Any, int]
