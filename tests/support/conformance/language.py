"""The operations of a conformance script, its outcome, and their JSON form.

Scripts are independent of the backend. They refer to servers by number, starting at 1, or by a name assigned with
:class:`Call`. The names of the operations and their fields are stored in recordings, so do not rename them.
"""

import dataclasses
from dataclasses import dataclass
from typing import Any, ClassVar, get_args

type Server = int | str


@dataclass(frozen=True, slots=True)
class Create:
    """Replace the file using ``ovsdb-tool create-cluster`` and start the server.

    ``timer`` is the election timer in ms.
    """

    server: Server
    timer: int | None = None


@dataclass(frozen=True, slots=True)
class Join:
    """Replace the file using ``ovsdb-tool join-cluster`` and start the server, which gets a new ID.

    Set ``cid`` or ``database`` to put a wrong cluster ID or database name in the file.
    """

    server: Server
    via: tuple[Server, ...]
    cid: str = ""
    database: str = ""


@dataclass(frozen=True, slots=True)
class Start:
    """Start the server on its existing file. The reply is the error if the server rejects the file."""

    server: Server


@dataclass(frozen=True, slots=True)
class Stop:
    """Send SIGTERM and wait for the process to exit."""

    server: Server


@dataclass(frozen=True, slots=True)
class Exit:
    """Run ``ovs-appctl exit`` and wait for the process to exit. Unlike SIGTERM, this transfers leadership."""

    server: Server


@dataclass(frozen=True, slots=True)
class Kill:
    """Send SIGKILL."""

    server: Server


@dataclass(frozen=True, slots=True)
class Pause:
    """Send SIGSTOP."""

    server: Server


@dataclass(frozen=True, slots=True)
class Resume:
    """Send SIGCONT."""

    server: Server


@dataclass(frozen=True, slots=True)
class Kick:
    """Run ``cluster/kick`` on server ``at`` to remove ``target``.

    ``by`` selects the argument: ``id``, ``prefix`` (8 digits), ``ID`` (upper case), ``garbage`` (a prefix with invalid
    characters appended), ``address``, or ``text`` (the ``text`` field). ``life`` selects one of the IDs that the target
    has had, and defaults to the latest.
    """

    at: Server
    target: Server
    by: str = "id"
    life: int = -1
    text: str = ""


@dataclass(frozen=True, slots=True)
class Leave:
    """Run ``cluster/leave``."""

    server: Server


@dataclass(frozen=True, slots=True)
class ChangeTimer:
    """Run ``cluster/change-election-timer``."""

    server: Server
    milliseconds: int


@dataclass(frozen=True, slots=True)
class Compact:
    """Run ``ovsdb-server/compact``."""

    server: Server


@dataclass(frozen=True, slots=True)
class Write:
    """Insert ``row`` as a client. The client gives up after ``seconds``, but the row may still be committed."""

    server: Server
    row: str
    seconds: float = 5.0


@dataclass(frozen=True, slots=True)
class Read:
    """Read all rows from this server as a client."""

    server: Server
    seconds: float = 5.0


@dataclass(frozen=True, slots=True)
class FailureTest:
    """Run ``cluster/failure-test`` with ``transfer-leadership``, ``delay-election`` or ``clear``."""

    server: Server
    scenario: str


@dataclass(frozen=True, slots=True)
class Partition:
    """Drop all packets between the groups. A server that is in no group stays connected to all servers."""

    groups: tuple[tuple[Server, ...], ...]


@dataclass(frozen=True, slots=True)
class OneWay:
    """Drop all packets from ``source`` to ``target``."""

    source: Server
    target: Server


@dataclass(frozen=True, slots=True)
class Bridge:
    """Drop all packets between ``left`` and ``right``. The other servers can still reach both sides."""

    left: tuple[Server, ...]
    right: tuple[Server, ...]


@dataclass(frozen=True, slots=True)
class CutAt:
    """Block a stream from ``source`` to ``target`` at the first message that contains ``word``.

    ``word`` is a message type such as ``append_request``, ``servers`` for a configuration entry, or the name of an
    inserted row.
    """

    source: Server
    target: Server
    word: str


@dataclass(frozen=True, slots=True)
class Heal:
    """Undo every Partition, OneWay, Bridge and CutAt, or only those between the given servers."""

    between: tuple[Server, ...] = ()


@dataclass(frozen=True, slots=True)
class Wipe:
    """Kill the server if it is running, and delete its file."""

    server: Server


@dataclass(frozen=True, slots=True)
class Copy:
    """Save a copy of the server's file, whether or not the server is running."""

    server: Server


@dataclass(frozen=True, slots=True)
class Restore:
    """Kill the server if it is running, and restore the saved copy of its file."""

    server: Server


@dataclass(frozen=True, slots=True)
class RestoreJoinFile:
    """Kill the server if it is running, and restore the file of its latest Join. The server ID stays the same."""

    server: Server


@dataclass(frozen=True, slots=True)
class Run:
    """Wait for a fixed time."""

    seconds: float


@dataclass(frozen=True, slots=True)
class Wait:
    """Wait until no server view has changed for ``quiet`` seconds. Reply "quiet", or "restless" after ``limit``."""

    quiet: float = 3.0
    limit: float = 30.0


@dataclass(frozen=True, slots=True)
class Until:
    """Wait up to ``seconds`` until ``condition`` holds for all ``servers``, and reply "yes" or "no".

    * ``member``: the server reports "cluster member" and knows a leader.
    * ``formed``: exactly these servers form a cluster with a leader, and everything is committed.
    * ``leads``, ``campaigns``: the server is the leader, or a candidate.
    * ``follows``: the server knows a leader and is in the same term as the others.
    * ``no leader``: the server knows no leader.
    * ``disconnected``, ``joining``: the server reports this status.
    * ``gone``: the server has dropped the database.
    * ``dead``: the process has crashed.
    * ``serves``, ``lacks``: the row ``value`` is present, or absent.
    * ``size``: the configuration has ``value`` servers.
    * ``committed``, ``stalled``: all entries are committed and applied, or some are uncommitted.
    * ``adding``, ``removing``, ``idle``: an addition is pending, a removal is pending, or neither is.
    * ``caught up``: all servers that are being added have caught up.
    * ``timer``: the election timer is ``value`` ms.
    * ``term``: the term is at least ``value``.
    * ``remotes``: the joining server knows ``value`` remotes.
    """

    condition: str
    servers: tuple[Server, ...]
    value: str | int = ""
    seconds: float = 20.0


@dataclass(frozen=True, slots=True)
class Look:
    """Query the server's status and reply with ``fields``. Each is an attribute of MemberStatus or one of these:

    * ``members``, ``configuration``: the servers in the configuration, with or without their phases.
    * ``order``: the same servers in the printed order.
    * ``voted``: the vote of each server.
    * ``indexes``: the next index and match index of each server.
    * ``connected``: the column that clients read in the ``_Server`` database.
    """

    server: Server
    fields: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class CheckCluster:
    """Run ``ovsdb-tool check-cluster`` on the servers' files, and reply "consistent" or "inconsistent"."""

    servers: tuple[Server, ...]


@dataclass(frozen=True, slots=True)
class Call:
    """Assign a name to one of the servers in ``among``.

    With the role ``leader``, wait for a leader that has committed everything, or for any leader if ``now`` is set.
    After ``seconds``, reply "no leader" and name the first server instead. With the role ``other``, name the first
    server that has no name yet.
    """

    name: str
    role: str
    among: tuple[Server, ...]
    now: bool = False
    seconds: float = 20.0


type Operation = (
    Create
    | Join
    | Start
    | Stop
    | Exit
    | Kill
    | Pause
    | Resume
    | Kick
    | Leave
    | ChangeTimer
    | Compact
    | Write
    | Read
    | FailureTest
    | Partition
    | OneWay
    | Bridge
    | CutAt
    | Heal
    | Wipe
    | Copy
    | Restore
    | RestoreJoinFile
    | Run
    | Wait
    | Until
    | Look
    | CheckCluster
    | Call
)
type Script = tuple[Operation, ...]
KINDS: dict[str, type[Any]] = {kind.__name__: kind for kind in get_args(Operation.__value__)}


@dataclass(frozen=True, slots=True)
class View:
    """The observable state of one server.

    ``process`` is, for example, ``up``, ``stopped``, ``paused``, ``refused: REASON`` or ``died: LAST LOG MESSAGE``. The
    other fields are empty unless the server is up. If it has dropped its database, ``status`` holds the error.

    ``role`` is ``leader``, ``follower`` (of ``leader``) or ``leaderless``. The last includes candidates, because a
    server without a leader keeps switching roles. ``members`` is the configuration with phases. ``rows`` is None if the
    server does not serve reads.
    """

    process: str
    status: str = ""
    role: str = ""
    leader: str = ""
    members: tuple[str, ...] = ()
    pending: tuple[str, ...] = ()
    rows: tuple[str, ...] | None = None

    SHORT: ClassVar[tuple[str, ...]] = ("process", "status", "role", "leader", "members")


type Views = tuple[tuple[str, View], ...]
"""The view of each server, with its name."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The reply to each operation (empty if it has none) and the final view of each server.

    ``settled`` holds the script index and the server views of each Wait that replied "quiet".
    """

    replies: tuple[str, ...]
    servers: Views
    settled: tuple[tuple[int, Views], ...] = ()


def to_json(value: Any) -> Any:
    """Convert an operation, script, view or outcome to JSON-compatible values."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        fields = {f.name: to_json(getattr(value, f.name)) for f in dataclasses.fields(value)}
        return {"op": type(value).__name__, **fields} if type(value).__name__ in KINDS else fields
    if isinstance(value, tuple | list):
        return [to_json(item) for item in value]
    if isinstance(value, dict):
        return {str(key): to_json(item) for key, item in value.items()}
    return value


def parse_operation(value: dict[str, Any]) -> Operation:
    """Parse an operation from JSON. Raise KeyError for an unknown operation and TypeError for an invalid field."""
    fields = {name: _tuples(item) for name, item in value.items() if name != "op"}
    parsed: Operation = KINDS[value["op"]](**fields)
    return parsed


def script(values: list[dict[str, Any]]) -> Script:
    return tuple(parse_operation(value) for value in values)


def _tuples(value: Any) -> Any:
    return tuple(_tuples(item) for item in value) if isinstance(value, list) else value


def server_numbers(steps: Script) -> tuple[int, ...]:
    """Return the numbers of all servers that a script creates."""
    numbers = {step.server for step in steps if isinstance(step, Create | Join) and isinstance(step.server, int)}
    return tuple(sorted(numbers))
