"""The logic of ovn-central's start script (start-db.sh), without its side effects.

:func:`start_script` yields requests and receives their results. The caller owns the files, servers and clock, and does
the waiting for requests that have a timeout. :mod:`fake_kube.script_requests` defines the requests.

Sources: dist/images/start-db.sh in kubeovn/kube-ovn, and ovn-ctl(8). fake_kube/README.md describes the script of each
release.

These operations are not modeled:

- The kernel check. A new node's pod fails before it contacts a member, so the membership is unchanged.
- ``DB_CLUSTER_ADDR`` and names that end in ``.svc``. Only hosted control planes use them.
- The check of the TLS versions and ciphers, the schema conversion and the certificate watcher. No plan changes those
  settings, the image or the certificates.
- ``ovsdb-tool fix-cluster`` (v1.11.10 to v1.16.17) on a file with a gap. The model lets it remove only an unreadable
  end. If it cuts off more, the server returns with its ID and a shorter log, which the ``stale-disk`` fault rehearses.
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

from collections.abc import Generator, Mapping
from typing import Any

from fake_kube.profile import KubeOvnProfile, ScriptGeneration
from fake_kube.script_requests import (
    DATABASE_NAMES,
    INCOMPLETE_HEADER,
    ArchiveFile,
    AwaitConnected,
    ConvertStandalone,
    CreateCluster,
    CreateStandalone,
    DeleteFile,
    FileInspection,
    FileKind,
    FixCluster,
    InspectFile,
    JoinCluster,
    LeaderQueryResult,
    Print,
    QueryClusterIds,
    QueryLeader,
    RaftHeaderFile,
    Rejoin,
    Request,
    ScriptCoroutine,
    Serve,
    SetVersionCompatibility,
    SleepFor,
    StartNorthd,
    StartServer,
    StopAll,
    WriteGlobal,
    is_usable_id,
)

VERSION_COMPATIBILITY = "OVN_VERSION_COMPATIBILITY"
NO_TLS_KEYS = "ovn-nbctl: database connection failed (Protocol not available)"
LOOKUP_ATTEMPTS = 7
LOOKUP_PAUSE = 10.0
SCHEMA_NAMES = {"nb": "OVN_Northbound", "sb": "OVN_Southbound"}


class _Exit(Exception):
    """The script's ``exit`` after a failure."""


def start_script(env: Mapping[str, str], profile: KubeOvnProfile) -> ScriptCoroutine:
    """Run the start script of the Kube-OVN release ``profile`` as a generator, which returns the exit code.

    ``env`` must have NODE_IPS, and POD_IP or DB_CLUSTER_ADDR. The script exits only if startup fails or the leader
    checker exits. It then stops everything that it started.
    """
    node_ips = env.get("NODE_IPS", "")
    own = env.get("DB_CLUSTER_ADDR") or env.get("POD_IP", "")
    if profile.gate_strips_spaces:
        node_ips = "".join(node_ips.split())
    code = 0
    try:
        is_clustered = bool(node_ips)
        if profile.selects_mode_by_files:
            is_clustered = yield from _select_clustered_mode(node_ips)
        if is_clustered:
            yield from _start_clustered(node_ips, own, profile, env)
        else:
            yield from _start_standalone()
        yield Serve()
    except _Exit:
        code = 1 if profile.keeps_exit_code else 0
    yield StopAll()
    return code


def _select_clustered_mode(node_ips: str) -> Generator[Request, Any, bool]:
    """Return whether the servers run as Raft members, as ovn-db-mode.sh decides it.

    With fewer than two addresses, only the files decide. The pod's own address does not have to be listed.
    """
    addresses = node_ips.split(",") if node_ips else []
    if "" in addresses:
        yield from _exit_on_error(f"ERROR! NODE_IPS contains an empty address: {node_ips}")
    if len(addresses) > 1:
        return True
    has_raft_files = has_standalone_file = False
    for db in DATABASE_NAMES:
        state: FileInspection = yield InspectFile(db)
        if state.kind is FileKind.GARBAGE:
            yield from _exit_on_error(f"ERROR! cannot determine the storage model of /etc/ovn/ovn{db}_db.db")
        has_raft_files = has_raft_files or state.kind is FileKind.CLUSTERED or state.header is not None
        has_standalone_file = has_standalone_file or state.kind is FileKind.STANDALONE
    if has_raft_files and has_standalone_file:
        yield from _exit_on_error("ERROR! NB/SB have mixed storage models; explicit recovery is required")
    if has_raft_files and not addresses:
        yield from _exit_on_error(
            "ERROR! existing Raft data requires its Raft addresses or explicit migration to standalone"
        )
    return has_raft_files


def _start_standalone() -> Generator[Request, Any]:
    """Serve each existing file, or an empty standalone database if there is none."""
    for db in DATABASE_NAMES:
        yield from _exit_on_error((yield CreateStandalone(db)))
        yield from _exit_on_error((yield StartServer(db)))
    yield StartNorthd(())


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
    if state.kind is FileKind.GARBAGE and profile.rejects_unreadable_file:
        yield from _exit_on_error(
            f"ERROR! cannot read database identity from /etc/ovn/ovn{db}_db.db; preserve it for explicit recovery"
        )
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
    elif state.is_intact(accepts_zero_tail=profile.accepts_zero_tail):
        return
    elif profile.rebuild_needs_quorum:
        yield from _rebuild_with_quorum(db, state.header, others)
    else:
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
        cluster_ids = _distinct((yield QueryClusterIds(db, others)))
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


def _rebuild_with_quorum(db: str, header: RaftHeaderFile | None, others: tuple[str, ...]) -> Generator[Request, Any]:
    """Replace a damaged file with an empty one that rejoins with the saved IDs, or exit and keep the file.

    The required number of responses depends on the length of NODE_IPS and not on the Raft configuration. An address
    without a running server therefore counts against the rebuild, and a list of two addresses never allows it.
    """
    name = SCHEMA_NAMES[db]
    path = f"/etc/ovn/ovn{db}_db"
    if header is None or not others:
        yield Print(f"cannot rebuild {name} from missing raft header or peer addresses")
        raise _Exit
    if not header.is_complete:
        yield from _exit_on_error(f"raft header {path}.hdr has an invalid cluster or server ID")
    responses: tuple[str, ...] = yield QueryClusterIds(db, others)
    cluster_ids = _distinct(responses)
    required = (len(others) + 1) // 2 + 1
    if len(cluster_ids) > 1:
        yield Print(f"conflicting live cluster IDs {cluster_ids[0]} and {cluster_ids[1]} for {db}")
    elif 0 < len(responses) < required:
        yield Print(f"only {len(responses)} of {required} required {db} peers are reachable")
    if len(cluster_ids) != 1 or len(responses) < required:
        yield from _exit_on_error(f"no consistent live {db} quorum is reachable; keeping {path}.db unchanged")
    if header.cid != cluster_ids[0]:
        yield from _exit_on_error(
            f"raft header cluster ID {header.cid} does not match live cluster ID {cluster_ids[0]}"
        )
    yield from _exit_on_error((yield Rejoin(db, others)))
    yield Print(f"rebuilt {name} with server ID {header.sid}; waiting for Raft synchronization")


def _distinct(cluster_ids: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(cluster_ids))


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
        cluster_ids = _distinct((yield QueryClusterIds(db, others)))
        if len(cluster_ids) > 1:
            yield Print(f"conflicting live cluster IDs {cluster_ids[0]} and {cluster_ids[1]} for {db}")
            raise _Exit
        if cluster_ids:
            return cluster_ids[0]
    return None
