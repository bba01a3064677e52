"""The real servers that all runs share, and the database files that they produce.

The peers accept clients on their IP addresses, but use Unix sockets for Raft, which a pod cannot reach. A pod's server
therefore never joins them. Its file keeps the script's decision, and the peers are unchanged for the next run.
"""

import json
import re
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path

from ci.upstream.scripts.states import LEADERS, MEMBERS, STATUS_LINES, File, Node, Server
from harness.cluster import DATABASES, Database
from harness.cluster.addresses import raft_address
from harness.executors.ovsdb import database_files, jsonrpc
from harness.executors.ovsdb.ovn_central import schema_path

TIMEOUT = 120.0
MARKER = "row-of-standalone-database"

_STABLE_ELECTION_TIMER_MS = 600_000
"""The largest election timer that OVSDB allows, so that a busy machine does not change any role."""
_FAST_ELECTION_TIMER_MS = 1000
_POLL_INTERVAL = 0.05
_UNUSED_ADDRESS = "unix:/nonexistent"


class Servers:
    """The peers of :class:`Node`, one process for each state of :class:`Server`, and the content of each :class:`File`.

    Create it in a network namespace of its own. Each process serves both databases, and ends when ``cleanup`` closes.
    """

    def __init__(self, directory: Path, cleanup: ExitStack) -> None:
        self._directory = directory
        self._cleanup = cleanup
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self.files: dict[tuple[Database, File], bytes] = {}
        self.schemas = {db: _write_small_schema(db, directory) for db in DATABASES}
        self.northd_pid_file = directory / "ovn-northd.pid"
        addresses = "".join(f"address add {node.address}/32 dev lo\n" for node in Node)
        subprocess.run(["ip", "-batch", "-"], input=f"link set lo up\n{addresses}", text=True, check=True)
        self._spawn("ovn-northd", "ovn-northd", f"--ovnnb-db={_UNUSED_ADDRESS}", f"--ovnsb-db={_UNUSED_ADDRESS}")
        self._start_peers()
        self._create_member_files()
        self._start_other_servers()
        self.own_ids = {db: self._read_ids(Node.SELF, db) for db in DATABASES}
        self.foreign_ids = {db: self._read_ids(Node.FOREIGN, db) for db in DATABASES}
        self._create_other_files()

    def find_process(self, server: Server) -> tuple[Path, Path]:
        """Return the PID file and the control socket of the process that is in the state ``server``."""
        name = _PROCESS_NAMES.get(server, server)
        return self._directory / f"{name}.pid", self._directory / f"{name}.ctl"

    def _start_peers(self) -> None:
        for db in DATABASES:
            leader = LEADERS[db.value]
            self._create_cluster(leader, db, _STABLE_ELECTION_TIMER_MS)
            self._create_cluster(Node.FOREIGN, db, _STABLE_ELECTION_TIMER_MS)
            self._join(Node.JOINING, db, self._raft_socket(Node.JOINING, db), _UNUSED_ADDRESS)
            for member in MEMBERS:
                if member is not leader:
                    self._join(member, db, self._raft_socket(member, db), self._raft_socket(leader, db))
        for node in (*MEMBERS, Node.FOREIGN, Node.JOINING):
            self._start(node, *(f"--remote=ptcp:{db.client_port}:{node.address}" for db in DATABASES))
        for member in MEMBERS:
            self._await_member(member)

    def _create_member_files(self) -> None:
        """Add the pod's node to the cluster, and save its files before and after a kick."""
        for db in DATABASES:
            self._join(Node.SELF, db, _own_raft_address(db), self._raft_socket(LEADERS[db.value], db))
        self._start(Node.SELF)
        self._await_member(Node.SELF)
        for db in DATABASES:
            path = self._path(Node.SELF, db)
            for name in ("first", "second", "last-row"):
                with closing(
                    jsonrpc.connect_unix(self._directory / f"{LEADERS[db.value]}.sock", TIMEOUT)
                ) as connection:
                    connection.request("transact", _insert_row(db, name), TIMEOUT)
            _await(f"the rows in {path.name}", lambda path=path: b"last-row" in path.read_bytes())
            self.files[db, File.INTACT] = database_files.split_tail(path.read_bytes())[0]
            self._control(LEADERS[db.value], "cluster/kick", db.schema, self._read_ids(Node.SELF, db).sid)
            _await(f"the kick in {path.name}", lambda path=path: b'"left"' in path.read_bytes())
            self.files[db, File.KICKED] = path.read_bytes()

    def _start_other_servers(self) -> None:
        # A candidate needs a cluster with a short election timer, whose other member stops.
        partner = "partner"
        for db in DATABASES:
            self._create_cluster(partner, db, _FAST_ELECTION_TIMER_MS)
            self._join(Server.CANDIDATE, db, self._raft_socket(Server.CANDIDATE, db), self._raft_socket(partner, db))
            path = self._path(Server.STANDALONE, db)
            _run_tool("create", path, self.schemas[db])
            _run_tool("transact", path, json.dumps(_insert_row(db, MARKER)))
            self.files[db, File.STANDALONE] = path.read_bytes()
        for name in (partner, Server.CANDIDATE, Server.STANDALONE):
            self._start(name)
        self._await_member(Server.CANDIDATE)
        self._processes[partner].kill()
        for server in Server:
            if server is not Server.STOPPED:
                name, lines = _PROCESS_NAMES.get(server, server), STATUS_LINES.get(server)
                _await(f"a {server} server", lambda name=name, lines=lines: self._read_statuses(name) == [lines] * 2)

    def _create_other_files(self) -> None:
        for db in DATABASES:
            intact = self.files[db, File.INTACT]
            records = re.findall(rb"OVSDB CLUSTER .*\n.*\n", intact)
            entries = [record for record in records[1:] if b'"index"' in record]
            self.files[db, File.GARBAGE] = b"not a database\n" * 100
            self.files[db, File.TRUNCATED] = intact[:-10]
            self.files[db, File.ZERO_TAIL] = intact + bytes(4096)
            self.files[db, File.LATE_GAP] = intact.replace(entries[-2], b"")
            self.files[db, File.EARLY_GAP] = intact.replace(entries[0], b"")
            self._join("unjoined", db, _own_raft_address(db), _UNUSED_ADDRESS)
            database_files.set_server_id(self._path("unjoined", db), self.own_ids[db].sid)
            for file in (File.JOINING_YOUNG, File.JOINING_OLD):
                self.files[db, file] = self._path("unjoined", db).read_bytes()

    def _path(self, name: str, db: Database) -> Path:
        return self._directory / f"{name}-{db}.db"

    def _raft_socket(self, name: str, db: Database) -> str:
        return f"unix:{self._directory}/{name}-{db}.raft"

    def _read_ids(self, name: str, db: Database) -> database_files.DatabaseLog:
        log = database_files.read(self._path(name, db))
        assert log is not None
        return log

    def _create_cluster(self, name: str, db: Database, election_timer_ms: int) -> None:
        timer = f"--election-timer={election_timer_ms}"
        _run_tool(timer, "create-cluster", self._path(name, db), self.schemas[db], self._raft_socket(name, db))

    def _join(self, name: str, db: Database, local: str, remote: str) -> None:
        _run_tool("join-cluster", self._path(name, db), db.schema, local, remote)

    def _start(self, name: str, *options: str) -> None:
        files = [str(self._path(name, db)) for db in DATABASES]
        self._spawn(name, "ovsdb-server", f"--remote=punix:{self._directory / name}.sock", *options, *files)

    def _spawn(self, name: str, program: str, *arguments: str) -> None:
        prefix = self._directory / name
        options = ["-vconsole:off", "-vsyslog:off", f"--unixctl={prefix}.ctl", f"--pidfile={prefix}.pid"]
        # The kernel ends the program if this process is killed.
        process = subprocess.Popen(["setpriv", "--pdeathsig=KILL", program, *options, *arguments])
        self._processes[name] = self._cleanup.enter_context(process)
        self._cleanup.callback(process.kill)
        _await(f"the control socket of {name}", Path(f"{prefix}.ctl").exists)

    def _control(self, name: str, command: str, *arguments: str) -> str:
        return jsonrpc.send_control_command(self._directory / f"{name}.ctl", command, *arguments, timeout=TIMEOUT)

    def _read_statuses(self, name: str) -> list[tuple[str, ...] | None]:
        statuses: list[tuple[str, ...] | None] = []
        for db in DATABASES:
            try:
                text = self._control(name, "cluster/status", db.schema)
            except jsonrpc.Refused, ConnectionRefusedError:
                statuses.append(None)
            else:
                statuses.append(tuple(re.findall(r"(?m)^(?:Status|Role): (.*)$", text)))
        return statuses

    def _await_member(self, name: str) -> None:
        def is_member() -> bool:
            return all(lines and lines[0] == "cluster member" for lines in self._read_statuses(name))

        _await(f"{name} to join", is_member)


_PROCESS_NAMES = {Server.LEADER: Node.FOREIGN, Server.KICKED: Node.SELF}
"""The peers that also serve as a probe's local server. Every other process is named after its state."""


def _write_small_schema(db: Database, directory: Path) -> Path:
    """Write OVN's schema without the tables that the scripts do not use, so that a server starts faster."""
    schema = json.loads(schema_path(db).read_text(encoding="utf-8"))
    names = (f"{db.value.upper()}_Global", "Connection", "SSL", jsonrpc.MARKER_TABLE)
    schema["tables"] = {name: schema["tables"][name] for name in names}
    path = directory / schema_path(db).name
    path.write_text(json.dumps(schema), encoding="utf-8")
    return path


def _own_raft_address(db: Database) -> str:
    return raft_address(Node.SELF.address, db.raft_port)


def _insert_row(db: Database, name: str) -> list[object]:
    return [db.schema, {"op": "insert", "table": jsonrpc.MARKER_TABLE, "row": {"name": name}}]


def _run_tool(*arguments: str | Path) -> None:
    subprocess.run(["ovsdb-tool", "-vconsole:err", *arguments], stdout=subprocess.DEVNULL, check=True)


def _await(subject: str, is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not is_done():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {subject}")
        time.sleep(_POLL_INTERVAL)
