"""The logic of ovn-central's start script (start-db.sh), without its side effects.

:func:`start_script` yields requests and receives their results. The caller owns the files, servers and clock, and does
the waiting for requests that have a timeout. Addresses are plain IPs as in NODE_IPS, ``db`` is ``"nb"`` or ``"sb"``,
and times are in seconds.

Sources: dist/images/start-db.sh in kubeovn/kube-ovn, and ovn-ctl(8). fake_kube/README.md describes the script of each
release.

These operations are not modeled:

- The kernel check. A new node's pod fails before it contacts a member, so the membership is unchanged.
- ``DB_CLUSTER_ADDR`` and names that end in ``.svc``. Only hosted control planes use them.
- The check of the TLS versions and ciphers, the schema conversion and the certificate watcher. No plan changes those
  settings, the image or the certificates.
- Standalone servers for an empty NODE_IPS (in ``sim``), and their health check. No plan empties NODE_IPS.
- ``ovsdb-tool fix-cluster`` (since v1.11.10), which needs Kube-OVN's OVS patch. The model treats it as failing. If it
  succeeds, the server returns with its ID and a shorter log, which the ``stale-disk`` fault rehearses.
- The copy of a damaged file, which is never read. In the model, a full disk also keeps the server down.
- The creation of ``*_local_config.db`` (since v1.12.0). If the script skips it, the previous start's file is used, and
  no plan removes that file.
- The ``ssl:`` addresses of a rebuilt file in v1.10 and v1.11 with TLS. That server cannot join, but the members are
  not affected, and ``repair`` renames the file.
- The missing brackets around IPv6 addresses in the second leader lookup of v1.10 and v1.11. The server then joins
  through the first address, which fails without affecting the members if that address is down or is its own.
- The restriction of file permissions, which fails if a file belongs to another user. An init container changes the
  owner whenever a pod is created.

After a failure to create a file, the model exits 30 s earlier than the script. The simulator requires a leader for the
write of OVN_VERSION_COMPATIBILITY, but does not append that write to the log.
"""

from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Any

from fake_kube.profile import KubeOvnProfile, ScriptGeneration
from fake_kube.runtime import Clock, Timer

QUERY_TIMEOUT = 10.0
CONNECT_TIMEOUT = 30.0
NBCTL_CONNECT_TIMEOUT = 1.0
"""The seconds after which ``ovn-nbctl`` gives up on an address that drops its packets (lib/reconnect.c in OVS)."""
VERSION_COMPATIBILITY = "OVN_VERSION_COMPATIBILITY"
NO_TLS_KEYS = "ovn-nbctl: database connection failed (Protocol not available)"
INCOMPLETE_HEADER = "ovsdb-tool: the saved Raft header lacks the cluster ID or the server ID"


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
        left: Whether the file records that its server has left the cluster.
        sid: The server ID, or "" if it is unreadable.
        header: The content of the header file (``.hdr``) next to the database, or None if there is none.
    """

    kind: FileKind
    joined: bool = True
    age: float = float("inf")
    healthy: bool = True
    left: bool = False
    sid: str = ""
    header: RaftHeaderFile | None = None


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
    """A request for the servers' cluster IDs. The result is a tuple of distinct IDs, empty if no server responds.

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
    """A request to create an empty standalone database if the file is missing, used when NODE_IPS is empty.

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


LOOKUP_ATTEMPTS = 7
LOOKUP_PAUSE = 10.0
DATABASE_NAMES = ("nb", "sb")


class _Exit(Exception):
    """The script's ``exit``. It carries no code, because the EXIT trap always changes the code to 0."""


def start_script(env: Mapping[str, str], profile: KubeOvnProfile) -> ScriptCoroutine:
    """Run the start script of the Kube-OVN release ``profile`` as a generator. Its exit code is always 0.

    ``env`` must have NODE_IPS, and POD_IP or DB_CLUSTER_ADDR. The script exits only if startup fails or the leader
    checker exits. It then stops everything that it started.
    """
    node_ips = env.get("NODE_IPS", "")
    own = env.get("DB_CLUSTER_ADDR") or env.get("POD_IP", "")
    if profile.gate_strips_spaces:
        node_ips = "".join(node_ips.split())
    try:
        if node_ips:
            yield from _start_clustered(node_ips, own, profile, env)
        else:
            # With an empty NODE_IPS, serve the existing file, or create a standalone database if there is none.
            for db in DATABASE_NAMES:
                yield CreateStandalone(db)
                yield StartServer(db)
            yield StartNorthd(())
        yield Serve()
    except _Exit:
        pass
    yield StopAll()
    return 0


def in_node_ips(node_ips: str, own: str, *, exact: bool) -> bool:
    """Return whether the pod's address ``own`` is in NODE_IPS.

    If ``exact`` is true, it must equal one of the comma-separated items, without surrounding spaces. Otherwise, any
    substring matches.
    """
    return own in node_ips.split(",") if exact else own in node_ips


def _start_clustered(
    node_ips: str, own_address: str, profile: KubeOvnProfile, env: Mapping[str, str]
) -> Generator[Request, Any]:
    if not in_node_ips(node_ips, own_address, exact=profile.gate_exact):
        yield Print(f"ERROR! host ip {own_address} not in env NODE_IPS {node_ips}")
        raise _Exit
    peers = tuple(node_ips.replace(",", " ").split())
    yield StopAll()
    for db in DATABASE_NAMES:
        yield from _pre_start(db, tuple(ip for ip in peers if ip != own_address), profile)
    uses_tls = (env.get("ENABLE_SSL") or "false") != "false"
    reachable = peers if profile.passes_tls_keys or not uses_tls else ()
    remotes = yield from _choose_remotes(own_address, peers[0], reachable)
    may_bootstrap = remotes["nb"] is None
    has_started = yield from _start_servers(remotes)
    compatibility = env.get(VERSION_COMPATIBILITY, "") if profile.sets_version_compatibility else ""
    # With TLS, the branch of the script that may bootstrap a cluster does not set the option.
    if compatibility and not (may_bootstrap and uses_tls):
        yield from _exit_on_error((yield SetVersionCompatibility(peers, compatibility)) if reachable else NO_TLS_KEYS)
    yield StartNorthd(peers)
    if may_bootstrap:
        databases = profile.bootstrap_writes_with_tls if uses_tls else profile.bootstrap_writes
        yield from _exit_on_error((yield WriteGlobal(databases)))
    if not has_started:
        raise _Exit


def _exit_on_error(error: str) -> Generator[Request, Any]:
    if error:
        yield Print(error)
        raise _Exit


def _choose_remotes(
    own_address: str, first: str, reachable: tuple[str, ...]
) -> Generator[Request, Any, dict[str, str | None]]:
    """Return, for each database, the address through which to join, or None if this node may bootstrap a cluster.

    The script assumes that no cluster exists if it finds no leader of nb, regardless of sb. In that case, the node with
    the ``first`` address of NODE_IPS bootstraps both databases, and the others join through it.
    """
    if (yield from _find_leader("nb", reachable)) is None:
        return dict.fromkeys(DATABASE_NAMES, None if first == own_address else first)
    remotes: dict[str, str | None] = {}
    for db in DATABASE_NAMES:
        remotes[db] = (yield from _find_leader(db, reachable)) or first
    return remotes


def _find_leader(db: str, peers: tuple[str, ...]) -> Generator[Request, Any, str | None]:
    """Return the first address whose server reports being the leader, or None."""
    for address in peers:
        if (yield QueryLeader(address, db)) is LeaderQueryResult.LEADER:
            return address
    return None


def _start_servers(remotes: Mapping[str, str | None]) -> Generator[Request, Any, bool]:
    """Start both servers as ovn-ctl does, which continues after a failure. Return whether both started."""
    failed = False
    for db in DATABASE_NAMES:
        remote = remotes[db]
        error: str = yield from _prepare_database_file(db, remote)
        if error:
            failed = True
            yield Print(error)
            continue
        start_error: str = yield StartServer(db, bootstrap=remote is None)
        if start_error:
            failed = True
            yield Print(start_error)
        yield AwaitConnected(db)
    return not failed


def _prepare_database_file(db: str, remote: str | None) -> Generator[Request, Any, str]:
    """Create the database file if needed, as the shell functions create_cluster and join_cluster in ovs-lib do.

    Only a missing or standalone file is replaced. The new file joins through ``remote``, or starts a new cluster if
    ``remote`` is None. Return the error message, or "" on success.
    """
    state: FileInspection = yield InspectFile(db)
    if state.kind in (FileKind.CLUSTERED, FileKind.GARBAGE):
        return ""
    if remote is None:
        create_error: str = yield CreateCluster(db) if state.kind is FileKind.MISSING else ConvertStandalone(db)
        return create_error
    if state.kind is not FileKind.MISSING:
        yield ArchiveFile(db)
    join_error: str = yield JoinCluster(db, (remote,))
    return join_error


# -- pre_start: handle a missing or damaged file before any server starts -------------------------------------------


def _pre_start(db: str, others: tuple[str, ...], profile: KubeOvnProfile) -> Generator[Request, Any]:
    state: FileInspection = yield InspectFile(db)
    missing = state.kind is FileKind.MISSING
    if profile.rejects_unclustered_file and state.kind in (FileKind.GARBAGE, FileKind.STANDALONE):
        yield from _exit_on_error(f"failed to get sid from db file /etc/ovn/ovn{db}_db.db")
    if state.kind is FileKind.GARBAGE and profile.replaces_unreadable_file:
        yield Print(f"ovn db file /etc/ovn/ovn{db}_db.db is corrupted")
        yield ArchiveFile(db)
        missing = True
    if missing:
        if state.header is not None and profile.writes_header:
            yield from _restore_from_header(db, state.header, others, profile)
        return
    if state.kind is not FileKind.CLUSTERED:
        return
    if not state.joined and profile.purge_unjoined is not None:
        yield from _purge_unjoined_file(db, state, profile)
    elif not (state.joined and state.healthy):
        # `ovsdb-tool check-cluster` also fails if the server has not finished joining.
        yield from _repair_database_file(db, state, others, profile)


def _purge_unjoined_file(db: str, state: FileInspection, profile: KubeOvnProfile) -> Generator[Request, Any]:
    """Remove the database file of a server that has not finished joining the cluster within the release's time limit.

    The server then joins again with a new server ID. The old ID may also be saved in a header file (``.hdr``). Newer
    scripts archive that file too. Older scripts leave it, but do not read it until a later start.
    """
    if profile.purge_unjoined is None or state.age < profile.purge_unjoined:
        return
    if profile.generation is not ScriptGeneration.LIVE_CID:
        yield Print(f"ovn db file /etc/ovn/ovn{db}_db.db exists for more than 120s, remove it.")
        yield DeleteFile(db)
        return
    yield Print(f"ovn db file /etc/ovn/ovn{db}_db.db exists for more than 120s, archive it.")
    yield ArchiveFile(db)
    if state.header is not None:
        yield ArchiveFile(db, header=True)


def _repair_database_file(
    db: str, state: FileInspection, others: tuple[str, ...], profile: KubeOvnProfile
) -> Generator[Request, Any]:
    """Repair a database file that failed ``ovsdb-tool check-cluster``.

    If that is not possible, replace it with an empty file that rejoins the cluster with the same server ID.
    """
    if profile.fix_cluster and (yield FixCluster(db)):
        return
    if profile.generation is ScriptGeneration.HEADER:
        if not others:
            return
        if state.header is not None and state.header.is_complete and not (yield Rejoin(db, others)):
            return
    if not profile.rebuild_cluster:
        return
    if not is_usable_id(state.sid):
        yield Print(f"failed to get sid from db file /etc/ovn/ovn{db}_db.db")
        raise _Exit
    cid: str | None = None
    if profile.generation is ScriptGeneration.LIVE_CID:
        cluster_ids: tuple[str, ...] = yield QueryClusterIds(db, others)
        if len(cluster_ids) != 1:
            yield Print(f"failed to get live cluster ID for {db}")
            raise _Exit
        cid = cluster_ids[0]
    if not others:
        return
    if (yield JoinCluster(db, others, cid, state.sid)):
        raise _Exit
    if profile.generation is ScriptGeneration.LIVE_CID and state.header is not None:
        yield ArchiveFile(db, header=True)


def _restore_from_header(
    db: str, header: RaftHeaderFile, others: tuple[str, ...], profile: KubeOvnProfile
) -> Generator[Request, Any]:
    """Try to re-create a missing database file with the cluster ID and server ID from its header file (``.hdr``)."""
    if profile.generation is ScriptGeneration.HEADER:
        if others:  # If NODE_IPS has no other address, the script ignores the header and bootstraps an empty cluster.
            yield from _exit_on_error((yield Rejoin(db, others)) if header.is_complete else INCOMPLETE_HEADER)
        return
    if not others or not is_usable_id(header.sid):
        yield ArchiveFile(db, header=True)
        return
    live = yield from _live_cluster_id(db, others)
    if is_usable_id(header.cid) and live in (None, header.cid):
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
    """Query the peers for the cluster ID up to seven times, ten seconds apart. Exit if their IDs conflict."""
    for attempt in range(LOOKUP_ATTEMPTS):
        if attempt:
            yield SleepFor(LOOKUP_PAUSE)
        cluster_ids: tuple[str, ...] = yield QueryClusterIds(db, others)
        if len(cluster_ids) > 1:
            yield Print(f"conflicting live cluster IDs {cluster_ids[0]} and {cluster_ids[1]} for {db}")
            raise _Exit
        if cluster_ids:
            return cluster_ids[0]
    return None


def is_usable_id(identity: str) -> bool:
    """Return whether an ID is neither empty nor all zeros."""
    return bool(identity.strip("0-"))


class ScriptRunner:
    """Runs a start script generator, by executing each request that it yields and sending back the result.

    ``perform(request, on_result)`` executes one request and calls ``on_result``, synchronously or later. It receives
    every request except :class:`SleepFor`, including :class:`Print` and :class:`Serve`. ``exited`` receives the exit
    code, and is never called from within the constructor.
    """

    def __init__(
        self,
        clock: Clock,
        script: ScriptCoroutine,
        perform: Callable[[Request, Callable[[object], None]], None],
        exited: Callable[[int], None],
    ) -> None:
        self._clock = clock
        self._script: ScriptCoroutine | None = script
        self._perform = perform
        self._exited = exited
        self._request_serial = 0
        self._results: list[object] = [None]
        self._advancing = False
        self._timer: Timer | None = clock.call_later(0, self._advance)

    @property
    def running(self) -> bool:
        return self._script is not None

    def stop(self) -> None:
        """Kill the script. Late results are ignored, and ``exited`` is not called."""
        self._script = None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _advance(self) -> None:
        """Run the script while results are available. A loop avoids recursion when ``perform`` is synchronous."""
        if self._advancing:
            return
        self._advancing = True
        try:
            while self._script is not None and self._results:
                result = self._results.pop()
                try:
                    request = self._script.send(result)
                except StopIteration as end:
                    self._script = None
                    self._exited(end.value)
                    return
                self._dispatch(request)
        finally:
            self._advancing = False

    def _dispatch(self, request: Request) -> None:
        self._request_serial += 1
        serial = self._request_serial

        def on_result(value: object) -> None:
            if self._script is not None and serial == self._request_serial:
                self._request_serial += 1
                self._results.append(value)
                self._advance()

        if isinstance(request, SleepFor):
            self._timer = self._clock.call_later(request.seconds, lambda: on_result(None))
        else:
            self._perform(request, on_result)


@dataclass(frozen=True, slots=True)
class HealthFacts:
    """The ``Status:`` and ``Role:`` lines of one server's ``cluster/status``, as printed."""

    status: str
    role: str


def is_central_healthy(
    statuses: Mapping[str, HealthFacts | None], profile: KubeOvnProfile, *, processes_run: bool = True
) -> bool:
    """Return whether the health probe passes, given the statuses of ``nb`` and ``sb``.

    ``processes_run`` is whether northd and both servers are running. The start script starts northd last. A status of
    None represents an error, such as ``unknown cluster``. Before Kube-OVN 1.17 (the development branch), a joining
    server passes, so a Ready pod is not necessarily a member.
    """
    if not (processes_run and profile.health_checks_status):
        return processes_run
    return all(_is_server_healthy(statuses.get(db), profile) for db in ("nb", "sb"))


def _is_server_healthy(facts: HealthFacts | None, profile: KubeOvnProfile) -> bool:
    if facts is None or "failed" in facts.status:
        return False
    if "disconnected" in facts.status and facts.role == "candidate":
        return False
    return profile.joining_is_healthy or "joining" not in facts.status
