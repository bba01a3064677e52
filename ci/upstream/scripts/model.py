"""Run the model of the scripts in a state, with a backend that has neither files nor servers."""

from dataclasses import dataclass, replace

from ci.upstream.scripts import outcomes
from ci.upstream.scripts.outcomes import DatabaseOutcome, StartOutcome
from ci.upstream.scripts.states import (
    DAMAGED_FILES,
    JOINING_AGES,
    LEADERS,
    MEMBERS,
    NODES_BY_ADDRESS,
    STATUS_LINES,
    File,
    Header,
    Node,
    ProbeState,
    Server,
    StartState,
)
from fake_kube import script_requests
from fake_kube.health_check import HealthFacts, is_central_healthy
from fake_kube.profile import KubeOvnProfile
from fake_kube.script_requests import DATABASE_NAMES, FileInspection, FileKind, LeaderQueryResult, RaftHeaderFile
from fake_kube.start_script import start_script

_OLD_ID = "old"
_HEADERS = {
    Header.NONE: None,
    Header.GOOD: RaftHeaderFile("own", _OLD_ID),
    Header.FOREIGN: RaftHeaderFile("foreign", _OLD_ID),
    Header.NO_CLUSTER_ID: RaftHeaderFile("", _OLD_ID),
    Header.EMPTY: RaftHeaderFile("", ""),
}
_CLUSTER_IDS = {**dict.fromkeys(MEMBERS, "own"), Node.FOREIGN: "foreign"}
_FILE_KINDS = {File.MISSING: FileKind.MISSING, File.GARBAGE: FileKind.GARBAGE, File.STANDALONE: FileKind.STANDALONE}
_UNSERVABLE_FILES = (File.MISSING, File.GARBAGE, File.KICKED, File.LATE_GAP, File.EARLY_GAP)


def predict_start(state: StartState, profile: KubeOvnProfile) -> StartOutcome:
    backend = _Backend(state)
    script = start_script(state.environment, profile)
    try:
        request = next(script)
        while not isinstance(request, script_requests.Serve):
            request = script.send(backend.execute(request))
        ending = outcomes.SERVING
    except StopIteration as end:
        ending = f"exit {end.value}"
    return StartOutcome(ending, tuple(database.summarize() for database in backend.databases.values()))


def predict_probe(state: ProbeState, profile: KubeOvnProfile) -> bool:
    files = dict(zip(DATABASE_NAMES, state.files, strict=True))
    statuses = {
        db: HealthFacts(*STATUS_LINES[server]) if server in STATUS_LINES else None
        for db, server in zip(DATABASE_NAMES, state.servers, strict=True)
    }
    return is_central_healthy(
        statuses,
        profile,
        inspect_file=lambda db: _inspect(files[db]),
        processes_run=state.has_northd and Server.STOPPED not in state.servers,
        has_node_ips=state.has_node_ips,
    )


def _inspect(file: File) -> FileInspection:
    if file in _FILE_KINDS:
        return FileInspection(_FILE_KINDS[file])
    return FileInspection(
        FileKind.CLUSTERED,
        joined=file not in JOINING_AGES,
        age=JOINING_AGES.get(file, 0),
        healthy=file not in DAMAGED_FILES,
        sid=_OLD_ID,
        has_zero_tail=file is File.ZERO_TAIL,
    )


@dataclass(slots=True)
class _Database:
    file: File
    header: RaftHeaderFile | None
    description: str = outcomes.KEPT
    is_archived: bool = False

    @property
    def is_writable(self) -> bool:
        """Whether the local server needs no other server for a write. It cannot reach any over Raft."""
        return self.file is File.STANDALONE or self.description in (outcomes.BOOTSTRAPPED, outcomes.CONVERTED)

    def replace_file(self, file: File, description: str) -> str:
        self.file, self.description = file, description
        return ""

    def join(self, remotes: tuple[str, ...], cid: str | None, sid: str | None) -> str:
        if Node.SELF.address in remotes:
            return "the local address is also a remote address"
        description = outcomes.describe_joining(has_old_id=sid == _OLD_ID, cluster=cid or "any", remotes=remotes)
        return self.replace_file(File.JOINING_YOUNG, description)

    def summarize(self) -> DatabaseOutcome:
        description = outcomes.MISSING if self.file is File.MISSING else self.description
        return DatabaseOutcome(description, self.is_archived, has_header=self.header is not None)


class _Backend:
    def __init__(self, state: StartState) -> None:
        self.databases = {
            db: _Database(file, _HEADERS[header])
            for db, file, header in zip(DATABASE_NAMES, state.files, state.headers, strict=True)
        }

    def execute(self, request: script_requests.Request) -> object:
        match request:
            case script_requests.QueryLeader(address=address, db=db):
                return LeaderQueryResult.LEADER if _is_leader(address, db) else LeaderQueryResult.NOT_LEADER
            case script_requests.QueryClusterIds(addresses=addresses):
                nodes = [NODES_BY_ADDRESS[address] for address in addresses]
                return tuple(_CLUSTER_IDS[node] for node in nodes if node in _CLUSTER_IDS)
            case script_requests.WriteGlobal(databases=names):
                return "" if all(self.databases[db].is_writable for db in names) else "no quorum"
            case script_requests.SetVersionCompatibility(addresses=addresses):
                has_leader = self.databases["nb"].is_writable or any(_is_leader(ip, "nb") for ip in addresses)
                return "" if has_leader else "no leader"
            case script_requests.AwaitConnected(db=db):
                return self.databases[db].is_writable
            case script_requests.Print() | script_requests.SleepFor():
                return None
            case script_requests.StartNorthd() | script_requests.StopAll():
                return None
            case _:
                return _execute_on_files(request, self.databases[request.db])


def _is_leader(address: str, db: str) -> bool:
    return NODES_BY_ADDRESS[address] in (LEADERS[db], Node.FOREIGN)


def _execute_on_files(request: script_requests.Request, database: _Database) -> object:
    match request:
        case script_requests.InspectFile():
            return replace(_inspect(database.file), header=database.header)
        case script_requests.DeleteFile(header=True) | script_requests.ArchiveFile(header=True):
            database.header = None
        case script_requests.DeleteFile():
            database.file = File.MISSING
        case script_requests.ArchiveFile():
            database.is_archived = database.is_archived or database.file is not File.MISSING
            database.file = File.MISSING
        case script_requests.FixCluster():
            if database.file is not File.EARLY_GAP:
                database.replace_file(File.INTACT, outcomes.SHORTENED)
            return database.file is File.INTACT
        case script_requests.CreateCluster():
            return database.replace_file(File.INTACT, outcomes.BOOTSTRAPPED)
        case script_requests.ConvertStandalone():
            database.is_archived = True
            return database.replace_file(File.INTACT, outcomes.CONVERTED)
        case script_requests.CreateStandalone():
            return database.replace_file(File.STANDALONE, outcomes.STANDALONE) if database.file is File.MISSING else ""
        case script_requests.JoinCluster(remotes=remotes, cid=cid, sid=sid):
            return database.join(remotes, cid, sid)
        case script_requests.Rejoin(remotes=remotes):
            if database.header is None or not database.header.is_complete:
                return script_requests.INCOMPLETE_HEADER
            return database.join(remotes, database.header.cid, database.header.sid)
        case script_requests.StartServer():
            return "the server cannot open its file" if database.file in _UNSERVABLE_FILES else ""
        case _:
            raise NotImplementedError(f"unsupported start script request: {request}")
    return None
