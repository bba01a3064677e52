"""The decisions of ovn-central's start script (start-db.sh), separate from what carries them out.

:func:`start_script` yields requests and gets answers; the caller has the files, servers and time. Addresses are plain
IPs as in NODE_IPS, ``db`` is ``"nb"`` or ``"sb"``, times are seconds. For a request that is answered "at most N seconds
later" the caller waits. Sources: dist/images/start-db.sh of kubeovn/kube-ovn; ovn-ctl(8).
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Any, TypeAlias

from fake_kube.profile import KubeOvnProfile, ScriptGeneration
from fake_kube.runtime import Clock, Timer

QUERY_TIMEOUT = 10.0
CONNECT_TIMEOUT = 30.0
VERSION_COMPATIBILITY = "OVN_VERSION_COMPATIBILITY"


class FileKind(Enum):
    """What lies where the database file should be. GARBAGE is anything whose database name is not the right one."""

    MISSING = "missing"
    GARBAGE = "garbage"
    STANDALONE = "standalone"
    CLUSTERED = "clustered"


@dataclass(frozen=True, slots=True)
class Header:
    """A saved raft header (``.hdr``). An id is unusable when it is empty or all zeros."""

    cid: str
    sid: str


@dataclass(frozen=True, slots=True)
class DatabaseFile:
    """Answer to :class:`FileState`. All but ``kind`` and ``header`` speak of a clustered file.

    ``age`` is seconds since the inode was born (infinite where the file system keeps no birth time). ``healthy`` is
    what ``ovsdb-tool check-cluster`` says; a file with the note "left" is healthy to it. ``sid`` is "" if unreadable.
    """

    kind: FileKind
    joined: bool = True
    age: float = float("inf")
    healthy: bool = True
    left: bool = False
    sid: str = ""
    header: Header | None = None


class LeaderAnswer(Enum):
    """Answer to :class:`Leader`; REFUSED comes at once, TIMEOUT after the request's timeout."""

    LEADER = "leader"
    NOT_LEADER = "not leader"
    REFUSED = "refused"
    TIMEOUT = "timeout"


@dataclass(frozen=True, slots=True)
class FileState:
    """Look at the database file and the header. Answer: :class:`DatabaseFile`."""

    db: str


@dataclass(frozen=True, slots=True)
class Leader:
    """Ask the server at ``address`` whether it leads. Answer: :class:`LeaderAnswer`, at most ``timeout`` later."""

    address: str
    db: str
    timeout: float = QUERY_TIMEOUT


@dataclass(frozen=True, slots=True)
class LiveClusterId:
    """Ask servers for their cluster id. Answer: the distinct ids found (a tuple; none when nobody answered)."""

    db: str
    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class RemoveFile:
    """Remove the database file, or the header when ``header``. No answer."""

    db: str
    header: bool = False


@dataclass(frozen=True, slots=True)
class ArchiveFile:
    """Move the database file, or the header when ``header``, aside within the directory. No answer."""

    db: str
    header: bool = False


@dataclass(frozen=True, slots=True)
class FixCluster:
    """``ovsdb-tool fix-cluster``. Answer: whether the file is healthy now."""

    db: str


@dataclass(frozen=True, slots=True)
class CreateCluster:
    """Write a new cluster's first file. Answer: "" or an error text."""

    db: str


@dataclass(frozen=True, slots=True)
class CreateStandalone:
    """Write an empty standalone database if the file is missing (empty NODE_IPS). Answer: "" or an error text."""

    db: str


@dataclass(frozen=True, slots=True)
class JoinCluster:
    """Write a joining file, replacing what is there. ``sid`` keeps an old server id. Answer: "" or an error text.

    ``ovsdb-tool`` refuses a remote that is the local address.
    """

    db: str
    remotes: tuple[str, ...]
    cid: str | None = None
    sid: str | None = None


@dataclass(frozen=True, slots=True)
class Rejoin:
    """Write a file from the header: its cluster id, its server id, ``remotes``. Answer: "" or an error text."""

    db: str
    remotes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ConvertStandalone:
    """Make a standalone file a new cluster (keeping a backup). Answer: "" or an error text."""

    db: str


@dataclass(frozen=True, slots=True)
class StartServer:
    """Start ovsdb-server. ``bootstrap``: started without a remote. Answer: "" or the text with which it refused."""

    db: str
    bootstrap: bool = False


@dataclass(frozen=True, slots=True)
class AwaitConnected:
    """Wait until the local server says connected. Answer: bool, at most ``timeout`` later."""

    db: str
    timeout: float = CONNECT_TIMEOUT


@dataclass(frozen=True, slots=True)
class WriteGlobal:
    """``ovn-nbctl set NB_Global``: no timeout. Answer (anything) once a write to nb and sb has succeeded."""


@dataclass(frozen=True, slots=True)
class SetVersionCompatibility:
    """A leader-only ``ovn-nbctl`` call that sets the NB_Global option ``version_compatibility`` to ``value``.

    The script reads the option and then writes it. Each call tries every address once and does not wait for an
    election. Answer: "" on success, or an error message if none of ``addresses`` is the leader of nb.
    """

    addresses: tuple[str, ...]
    value: str


@dataclass(frozen=True, slots=True)
class StartNorthd:
    """Start ovn-northd with connections to ``addresses`` (empty: the local sockets). No answer needed."""

    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class StopAll:
    """``ovn-ctl stop_northd``: stop northd and both servers. No answer needed."""


@dataclass(frozen=True, slots=True)
class Print:
    text: str


@dataclass(frozen=True, slots=True)
class Sleep:
    seconds: float


@dataclass(frozen=True, slots=True)
class Serve:
    """The leader checker runs in the foreground. Answer only if it ends; then the script ends too."""


Request: TypeAlias = (
    FileState
    | Leader
    | LiveClusterId
    | RemoveFile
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
    | Sleep
    | Serve
)
Script: TypeAlias = Generator[Request, Any, int]


LOOKUP_ATTEMPTS = 7
LOOKUP_PAUSE = 10.0
BOTH = ("nb", "sb")


class _Exit(Exception):
    """The script's ``exit``, whatever the code: the EXIT trap makes it 0."""


def start_script(env: Mapping[str, str], profile: KubeOvnProfile) -> Script:
    """The script of ``profile`` with ``env`` (NODE_IPS, and POD_IP or DB_CLUSTER_ADDR). Returns the exit code: 0.

    It ends by itself only when it has nothing to serve or the leader checker ended; what it started is stopped then.
    """
    node_ips = env.get("NODE_IPS", "")
    own = env.get("DB_CLUSTER_ADDR") or env.get("POD_IP", "")
    if profile.gate_strips_spaces:
        node_ips = "".join(node_ips.split())
    try:
        if node_ips:
            yield from _clustered(node_ips, own, profile, env)
        else:
            # Empty NODE_IPS: serve whatever file is there, without raft if there is none.
            for db in BOTH:
                yield CreateStandalone(db)
                yield StartServer(db)
            yield StartNorthd(())
        yield Serve()
    except _Exit:
        pass
    yield StopAll()
    return 0


def in_node_ips(node_ips: str, own: str, *, exact: bool) -> bool:
    """The gate. Blanks around an item spoil the exact match; a substring is enough for the inexact one."""
    return own in node_ips.split(",") if exact else own in node_ips


def _clustered(
    node_ips: str, own: str, profile: KubeOvnProfile, env: Mapping[str, str]
) -> Generator[Request, Any, None]:
    if not in_node_ips(node_ips, own, exact=profile.gate_exact):
        yield Print(f"ERROR! host ip {own} not in env NODE_IPS {node_ips}")
        raise _Exit
    peers = tuple(node_ips.replace(",", " ").split())
    yield StopAll()
    for db in BOTH:
        yield from _pre_start(db, tuple(ip for ip in peers if ip != own), profile)
    nb_leader = yield from _find_leader("nb", peers)
    first = peers[0]
    remotes: dict[str, str | None] = dict.fromkeys(BOTH, first)
    if nb_leader is not None:
        for db in BOTH:
            remotes[db] = (yield from _find_leader(db, peers)) or first
    elif first == own:
        remotes = dict.fromkeys(BOTH)
    # With TLS, the branch of the script that may bootstrap a cluster does not set the option.
    skipped = remotes["nb"] is None and env.get("ENABLE_SSL", "false") != "false"
    compatibility = env.get(VERSION_COMPATIBILITY, "") if profile.sets_version_compatibility and not skipped else ""
    yield from _start_all(remotes, peers, compatibility)


def _find_leader(db: str, peers: tuple[str, ...]) -> Generator[Request, Any, str | None]:
    """The first address whose server says that it leads."""
    for address in peers:
        if (yield Leader(address, db)) is LeaderAnswer.LEADER:
            return address
    return None


def _start_all(
    remotes: Mapping[str, str | None], peers: tuple[str, ...], compatibility: str
) -> Generator[Request, Any, None]:
    """Start both servers and northd, as ovn-ctl does. A server that failed to start ends the script afterwards.

    If ``compatibility`` is not empty, the script exits before it starts northd unless one of ``peers`` leads nb.
    """
    failed = False
    for db in BOTH:
        remote = remotes[db]
        error: str = yield from _prepare(db, remote)
        if error:
            failed = True
            yield Print(error)
            continue
        refused: str = yield StartServer(db, bootstrap=remote is None)
        if refused:
            failed = True
            yield Print(refused)
        yield AwaitConnected(db)
    if compatibility and (error := (yield SetVersionCompatibility(peers, compatibility))):
        yield Print(error)
        raise _Exit
    yield StartNorthd(peers)
    if remotes["nb"] is None:
        yield WriteGlobal()
    if failed:
        raise _Exit


def _prepare(db: str, remote: str | None) -> Generator[Request, Any, str]:
    """ovs-lib's create_cluster or join_cluster: only a missing or a standalone file is touched."""
    state: DatabaseFile = yield FileState(db)
    if state.kind is FileKind.CLUSTERED:
        return ""
    if remote is None:
        created: str = yield CreateCluster(db) if state.kind is FileKind.MISSING else ConvertStandalone(db)
        return created
    if state.kind is not FileKind.MISSING:
        yield ArchiveFile(db)
    joined: str = yield JoinCluster(db, (remote,))
    return joined


# -- pre_start: what happens to a lost or bad file before anything is started ---------------------------------------


def _pre_start(db: str, others: tuple[str, ...], profile: KubeOvnProfile) -> Generator[Request, Any, None]:
    state: DatabaseFile = yield FileState(db)
    missing = state.kind is FileKind.MISSING
    if state.kind is FileKind.GARBAGE:
        yield Print(f"ovn db file /etc/ovn/ovn{db}_db.db is corrupted")
        yield ArchiveFile(db)
        missing = True
    if missing:
        if state.header is not None and profile.writes_header:
            yield from _from_header(db, state.header, others, profile)
        return
    if state.kind is not FileKind.CLUSTERED:
        return
    if not state.joined:
        yield from _purge(db, state, profile)
    elif not state.healthy:
        yield from _repair(db, state, others, profile)


def _purge(db: str, state: DatabaseFile, profile: KubeOvnProfile) -> Generator[Request, Any, None]:
    """Remove a file that has not joined within the release's time limit. Older scripts keep the header, and with it the
    old server id."""
    if profile.purge_unjoined is None or state.age < profile.purge_unjoined:
        return
    if profile.generation is not ScriptGeneration.LIVE_CID:
        yield Print(f"ovn db file /etc/ovn/ovn{db}_db.db exists for more than 120s, remove it.")
        yield RemoveFile(db)
        return
    yield Print(f"ovn db file /etc/ovn/ovn{db}_db.db exists for more than 120s, archive it.")
    yield ArchiveFile(db)
    if state.header is not None:
        yield ArchiveFile(db, header=True)


def _repair(
    db: str, state: DatabaseFile, others: tuple[str, ...], profile: KubeOvnProfile
) -> Generator[Request, Any, None]:
    """check-cluster failed: repair the file, or make a new one under the old server id."""
    if profile.fix_cluster and (yield FixCluster(db)):
        return
    if profile.generation is ScriptGeneration.HEADER and state.header is not None:
        yield RemoveFile(db)
        if not (yield Rejoin(db, others)):
            return
    if not profile.rebuild_cluster:
        return
    if not usable(state.sid):
        yield Print(f"failed to get sid from db file /etc/ovn/ovn{db}_db.db")
        raise _Exit
    cid: str | None = None
    if profile.generation is ScriptGeneration.LIVE_CID:
        found: tuple[str, ...] = yield LiveClusterId(db, others)
        if len(found) != 1:
            yield Print(f"failed to get live cluster ID for {db}")
            raise _Exit
        cid = found[0]
    if not others:
        return
    if (yield JoinCluster(db, others, cid, state.sid)):
        raise _Exit
    if profile.generation is ScriptGeneration.LIVE_CID and state.header is not None:
        yield ArchiveFile(db, header=True)


def _from_header(
    db: str, header: Header, others: tuple[str, ...], profile: KubeOvnProfile
) -> Generator[Request, Any, None]:
    """The file is missing and a saved header is there."""
    if profile.generation is ScriptGeneration.HEADER:
        error: str = yield Rejoin(db, others)
        if error:
            yield Print(error)
            raise _Exit
        return
    if not others or not usable(header.sid):
        yield ArchiveFile(db, header=True)
        return
    live = yield from _live_cluster_id(db, others)
    if usable(header.cid) and live in (None, header.cid):
        if not (yield Rejoin(db, others)):
            return
        yield ArchiveFile(db)
    if live is None:
        yield Print(f"no reachable {db} cluster found; continue with clean bootstrap")
        yield ArchiveFile(db, header=True)
        return
    if (yield JoinCluster(db, others, live, header.sid)):
        raise _Exit
    yield ArchiveFile(db, header=True)


def _live_cluster_id(db: str, others: tuple[str, ...]) -> Generator[Request, Any, str | None]:
    """Seven tries, ten seconds apart. Two different ids end the script."""
    for attempt in range(LOOKUP_ATTEMPTS):
        if attempt:
            yield Sleep(LOOKUP_PAUSE)
        found: tuple[str, ...] = yield LiveClusterId(db, others)
        if len(found) > 1:
            yield Print(f"conflicting live cluster IDs {found[0]} and {found[1]} for {db}")
            raise _Exit
        if found:
            return found[0]
    return None


def usable(identity: str) -> bool:
    """Whether an id is there and not all zeros."""
    return bool(identity.strip("0-"))


class ScriptRunner:
    """Drive a script: ``perform(request, answer)`` does one thing and answers now or later, ``exited`` gets the code.

    Sleeping is done here; everything else, :class:`Print` and :class:`Serve` included, goes to ``perform``. ``exited``
    is never called from within the constructor.
    """

    def __init__(
        self,
        clock: Clock,
        script: Script,
        perform: Callable[[Request, Callable[[object], None]], None],
        exited: Callable[[int], None],
    ) -> None:
        self._clock = clock
        self._script: Script | None = script
        self._perform = perform
        self._exited = exited
        self._asked = 0
        self._answers: list[object] = [None]
        self._advancing = False
        self._timer: Timer | None = clock.call_later(0, self._advance)

    @property
    def running(self) -> bool:
        return self._script is not None

    def stop(self) -> None:
        """The script was killed: ignore late answers, and do not call ``exited``."""
        self._script = None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _advance(self) -> None:
        """Go on as long as answers are there, in a loop, as an answer may come within ``perform``."""
        if self._advancing:
            return
        self._advancing = True
        try:
            while self._script is not None and self._answers:
                answer = self._answers.pop()
                try:
                    request = self._script.send(answer)
                except StopIteration as end:
                    self._script = None
                    self._exited(end.value)
                    return
                self._ask(request)
        finally:
            self._advancing = False

    def _ask(self, request: Request) -> None:
        self._asked += 1
        asked = self._asked

        def answer(value: object) -> None:
            if self._script is not None and asked == self._asked:
                self._asked += 1
                self._answers.append(value)
                self._advance()

        if isinstance(request, Sleep):
            self._timer = self._clock.call_later(request.seconds, lambda: answer(None))
        else:
            self._perform(request, answer)


@dataclass(frozen=True, slots=True)
class HealthFacts:
    """The ``Status:`` and ``Role:`` lines of one server's ``cluster/status``, as printed."""

    status: str
    role: str


def central_healthy(statuses: Mapping[str, HealthFacts | None], profile: KubeOvnProfile) -> bool:
    """Whether the probe succeeds, given ``nb`` and ``sb``; None stands for an error (``unknown cluster``, no process).

    A server that still joins passes except on the development branch: a Ready pod need not be a member.
    """
    return all(_server_healthy(statuses.get(db), profile) for db in ("nb", "sb"))


def _server_healthy(facts: HealthFacts | None, profile: KubeOvnProfile) -> bool:
    if facts is None or "failed" in facts.status:
        return False
    if "disconnected" in facts.status and facts.role == "candidate":
        return False
    return profile.joining_is_healthy or "joining" not in facts.status
