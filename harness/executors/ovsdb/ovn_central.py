"""An ovn-central container that executes the start script's requests with real tools and servers on one node."""

import contextlib
import functools
import json
import math
import os
import re
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from fake_kube import script_requests
from fake_kube.duplicate_members import MemberLine
from fake_kube.health_check import HealthFacts, is_central_healthy
from fake_kube.leader_checker import LeaderFlags, PeerObservation
from fake_kube.objects import Pod
from fake_kube.profile import KubeOvnProfile
from harness.cluster import DATABASES, Database, raft_status
from harness.cluster.addresses import raft_address, split_list
from harness.executors.base_runtime import BaseContainer, ResultCallback, list_stable_members
from harness.executors.ovsdb import database_files, jsonrpc, listener
from harness.executors.ovsdb.clock import RealClock, Workers
from harness.executors.ovsdb.jsonrpc import ServerState, server_state
from harness.executors.ovsdb.machine import ContainerProcesses, Over, ProcessMachine, ToolOutput
from harness.executors.ovsdb.network import HostNetwork
from harness.executors.ovsdb.processes import Spawner

SERVER_START_TIMEOUT = 15.0
"""The timeout for a new server to respond on its control socket, in real seconds."""

_START_POLL_INTERVAL = 0.005
_LOG_PREFIX_PATTERN = re.compile(r"^\S+Z\|\d+\|")


def schema_path(db: Database) -> Path:
    return Path("/usr/share/ovn") / f"ovn-{db}.ovsschema"


def server_command(host: ProcessMachine, db: Database) -> list[str]:
    """Return the ovsdb-server command line for one database. It omits --detach, so the server stays a child process."""
    name = f"ovsdb-server-{db}"
    return [
        "ovsdb-server",
        *("--no-chdir", "-vconsole:warn", "-vsyslog:off", "-vfile:info", f"--log-file={host.log / name}.log"),
        f"--remote=punix:{host.database_socket_path(db)}",
        f"--remote=ptcp:{db.client_port}:[{host.address}]",
        f"--unixctl={host.control_socket_path(db)}",
        f"--pidfile={host.run / name}.pid",
        str(host.database_path(db)),
    ]


def northd_command(host: ProcessMachine, addresses: tuple[str, ...]) -> list[str]:
    """Return the ovn-northd command line that connects to ``addresses``, or to the local sockets if there are none."""
    connections = {
        db: ",".join(raft_address(a, db.client_port) for a in addresses) or f"unix:{host.database_socket_path(db)}"
        for db in Database
    }
    return [
        "ovn-northd",
        *("--no-chdir", "-vconsole:warn", "-vsyslog:off", "-vfile:info", f"--log-file={host.log / 'ovn-northd.log'}"),
        f"--ovnnb-db={connections[Database.NB]}",
        f"--ovnsb-db={connections[Database.SB]}",
        f"--unixctl={host.northd_control}",
        f"--pidfile={host.run / 'ovn-northd.pid'}",
    ]


def await_started(process: subprocess.Popen[bytes], control: Path, output_file: Path) -> str:
    """Wait until a new server responds. Return "" on success, or an error message if it exits or times out.

    A daemon serves its control socket from its main loop, so a response means that its files are open.

    ``control`` is the path of that socket. ``output_file`` is the file with the server's output, which supplies the
    error.
    """
    deadline = time.monotonic() + SERVER_START_TIMEOUT
    while time.monotonic() < deadline:
        if process.poll() is not None:
            return _final_output(output_file) or f"exited with code {process.returncode}"
        try:
            jsonrpc.send_control_command(control, "version", timeout=deadline - time.monotonic())
        except OSError, jsonrpc.Refused:
            time.sleep(_START_POLL_INTERVAL)
        else:
            return ""
    return "no response on the control socket"


def _final_output(log_path: Path) -> str:
    """Return the error that an exited server printed. If it printed only timestamped log lines, return those."""
    try:
        lines = log_path.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        return ""
    messages = [line for line in lines if not _LOG_PREFIX_PATTERN.match(line)] or [
        _LOG_PREFIX_PATTERN.sub("", line) for line in lines
    ]
    return "; ".join(messages)


POLL_INTERVAL = 0.2
"""The poll interval while waiting for a server, in seconds on the scaled clock."""

LOCAL_QUERY_TIMEOUT = 1.0
"""The timeout for a query to a local server, in real seconds. A responsive server takes only milliseconds."""

CRASH_TIMEOUT = 0.2
"""The time to wait for a server to exit after a failed command, in real seconds."""

STARTUP_GRACE_PERIOD = 20.0
"""The time for which liveness probes always pass while the start script runs, in real seconds.

The lab's clock is scaled, but real programs do not start any faster. Without this period, the liveness probe would kill
them repeatedly on a busy machine.
"""

FILE_CHECK_INTERVAL = 6.0
"""The real seconds for which the probes trust a file that has passed ``check-cluster``.

The scaled clock runs the probes about ten times as often as in a real cluster, but each check still reads the whole
log. A file that is replaced or deleted is noticed immediately.
"""

MIN_ELECTION_TIMER_MS = 100
"""The minimum election timer that ovsdb-tool accepts, in milliseconds (ovsdb/raft.c)."""

MIN_PROBE_INTERVAL_MS = 1000
"""The minimum probe interval that ovn-northd accepts, in milliseconds."""

NORTHD_PROBE_INTERVAL_MS = 5000
"""The default value of OVN_NORTHD_PROBE_INTERVAL, in milliseconds before the lab's time scale is applied."""

_STATUS_OR_ROLE_PATTERN = re.compile(r"^(Status|Role): (.*)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Environment:
    """The resources and settings that all nodes share.

    ``directory`` is the run directory. ``election_timer_ms`` is in milliseconds before the lab's time scale is applied.
    """

    directory: Path
    network: HostNetwork
    spawner: Spawner
    clock: RealClock
    workers: Workers
    profile: KubeOvnProfile
    election_timer_ms: int


class ProcessContainer(BaseContainer[ProcessMachine]):
    """One run of an ovn-central container. Blocking operations run on background threads."""

    def __init__(self, machine: ProcessMachine, pod: Pod, exited: Callable[[int], None], site: Environment) -> None:
        super().__init__(machine, pod, site.profile, site.clock, exited)
        self.processes = ContainerProcesses(machine)
        self._northd: subprocess.Popen[bytes] | None = None
        self._start_time = time.monotonic()
        self._election_timer_ms = max(MIN_ELECTION_TIMER_MS, round(site.election_timer_ms * site.clock.scale))
        self._scale = site.clock.scale
        self._environment = site
        self._intact_files: dict[tuple[Database, int], tuple[float, script_requests.FileInspection | None]] = {}
        """The time and the result of the last passed check, by database and inode."""

    @property
    def is_starting(self) -> bool:
        """Whether the start script is still running and within its grace period."""
        return not self.serving and time.monotonic() - self._start_time < STARTUP_GRACE_PERIOD

    def stop(self) -> None:
        """Send SIGTERM to PID 1 and the servers."""
        self.has_exited = True
        self._runner.stop()
        self.processes.stop()
        super().stop()

    def stop_northd(self) -> None:
        if self._northd is not None:
            self._northd.kill()
            self._northd.wait()

    def pause(self, stop: bool) -> bool:
        return self.processes.pause(stop)

    def _kill_processes(self) -> None:
        self.processes.kill()

    # -- probes and the leader checker --------------------------------------------------------------------------

    def is_healthy(self, limit: float) -> bool:
        """Return whether ovn-healthcheck.sh would succeed. Blocks for up to ``limit`` real seconds per database."""
        processes_run = _is_running(self._northd) and all(_is_running(self.machine.servers.get(db)) for db in DATABASES)
        statuses = {db.value: self._health_facts(db, limit) for db in DATABASES}
        try:
            return is_central_healthy(
                statuses,
                self._profile,
                inspect_file=self._inspect_for_probe,
                processes_run=processes_run,
                has_node_ips=bool(self.pod.env.get("NODE_IPS")),
            )
        except Over:
            return False

    def _inspect_for_probe(self, name: str) -> script_requests.FileInspection:
        """Inspect a file, unless the same file has passed within :data:`FILE_CHECK_INTERVAL`."""
        db = Database(name)
        try:
            inode = self.machine.database_path(db).stat().st_ino
        except FileNotFoundError:
            return self._file_state(db)
        passed_at, state = self._intact_files.get((db, inode), (-math.inf, None))
        if state is None or time.monotonic() - passed_at > FILE_CHECK_INTERVAL:
            state = self._file_state(db)
            if state.is_intact(accepts_zero_tail=False):
                self._intact_files[db, inode] = time.monotonic(), state
        return state

    def _health_facts(self, db: Database, timeout: float) -> HealthFacts | None:
        try:
            text = jsonrpc.send_control_command(
                self.machine.control_socket_path(db), "cluster/status", db.schema, timeout=timeout
            )
        except OSError, jsonrpc.Refused:
            return None
        lines = dict(_STATUS_OR_ROLE_PATTERN.findall(text))
        return HealthFacts(lines.get("Status", ""), lines.get("Role", ""))

    def leader_flags(self) -> LeaderFlags | None:
        """Return whether this node has the nb leader, the sb leader and the active northd, for the leader checker.

        This call blocks. It returns None if the flags cannot be queried.
        """
        if not self.serving or self.has_exited:
            return None
        try:
            nb, sb = map(self._is_local_leader, DATABASES)
            northd = jsonrpc.send_control_command(self.machine.northd_control, "status", timeout=LOCAL_QUERY_TIMEOUT)
        except OSError, jsonrpc.Refused:
            return None
        return LeaderFlags(nb, sb, "active" in northd)

    def _is_local_leader(self, db: Database) -> bool:
        state = self._local_state(db) if _is_running(self.machine.servers.get(db)) else None
        return state is not None and state.leader

    def _local_state(self, db: Database) -> ServerState | None:
        with contextlib.closing(self.machine.connect_local(db, LOCAL_QUERY_TIMEOUT)) as connection:
            return server_state(connection, db, LOCAL_QUERY_TIMEOUT)

    def query_peers(self, database: Database) -> PeerObservation:
        """Query the other addresses in NODE_IPS for leaders, and the local server for its member count. This blocks."""
        limit = script_requests.QUERY_TIMEOUT * self._scale
        others = [ip for ip in split_list(self.pod.env.get("NODE_IPS", "")) if ip != self.machine.address]
        results = {ip: self._query_leader(ip, database, limit) for ip in others}
        leaders = tuple(ip for ip in others if results[ip] is script_requests.LeaderQueryResult.LEADER)
        failures = (script_requests.LeaderQueryResult.REFUSED, script_requests.LeaderQueryResult.TIMEOUT)
        servers = None
        members: tuple[MemberLine, ...] = ()
        with contextlib.suppress(OSError, jsonrpc.Refused):
            text = jsonrpc.send_control_command(
                self.machine.control_socket_path(database),
                "cluster/status",
                database.schema,
                timeout=LOCAL_QUERY_TIMEOUT,
            )
            servers = len(text.partition("\nServers:\n")[2].splitlines())
            members = list_stable_members(raft_status.parse(text), self._scale)
        has_failed_query = any(results[ip] in failures for ip in others)
        return PeerObservation(database.value, leaders, servers, has_failed_query, members)

    def kick(self, database: Database, sid: str) -> None:
        control = self.machine.control_socket_path(database)
        with contextlib.suppress(OSError, jsonrpc.Refused):
            jsonrpc.send_control_command(control, "cluster/kick", database.schema, sid, timeout=LOCAL_QUERY_TIMEOUT)

    def save_headers(self) -> None:
        for db in DATABASES:
            log = database_files.read_first_record(self.machine.database_path(db))
            if log is None or log.format is not database_files.Format.CLUSTERED or self.has_exited:
                continue
            if log.joined or self._profile.saves_joining_header:
                self.machine.header_path(db).write_text(json.dumps({"cluster_id": log.cid or "", "server_id": log.sid}))

    def compact(self) -> None:
        for db in DATABASES:
            process = self.machine.servers.get(db)
            if process is None or not _is_running(process):
                continue
            control = self.machine.control_socket_path(db)
            try:
                jsonrpc.send_control_command(control, "ovsdb-server/compact", timeout=LOCAL_QUERY_TIMEOUT)
            except OSError, jsonrpc.Refused:
                # ovn-ctl runs the server with --monitor, which restarts it after a crash but not after SIGKILL.
                with contextlib.suppress(subprocess.TimeoutExpired, Over):
                    if process.wait(CRASH_TIMEOUT) in (-signal.SIGSEGV, -signal.SIGABRT):
                        self._start_server(db)

    # -- requests of the start script ---------------------------------------------------------------------------

    def _handle_request(self, request: script_requests.Request, on_result: ResultCallback) -> None:
        match request:
            case script_requests.Print(text=text):
                self.log_lines.append(text)
                on_result(None)
            case script_requests.Serve():
                self.serving = True
            case script_requests.AwaitConnected(db=db, timeout=timeout):
                self._await_connected(Database(db), self._clock.now() + timeout, on_result)
            case script_requests.SetVersionCompatibility(addresses=addresses, value=value):
                write = functools.partial(self._set_version_compatibility, addresses, value)
                self._environment.workers.run(lambda: self._in_background(write, on_result))
            case script_requests.WriteGlobal(databases=databases):
                # The write can block indefinitely without quorum, so it must not occupy a thread of the worker pool.
                write = functools.partial(self._write_global, databases)
                threading.Thread(target=self._in_background, args=(write, on_result), daemon=True).start()
            case _:
                self._environment.workers.run(
                    lambda: self._in_background(functools.partial(self._execute, request), on_result)
                )

    def _in_background(self, work: Callable[[], object], on_result: ResultCallback) -> None:
        try:
            value = work()
        except Over:
            return
        except Exception as error:
            if not self.has_exited:
                self._environment.clock.record_error(error)
            return
        self._clock.call_later(0, lambda: on_result(value))

    def _execute(self, request: script_requests.Request) -> object:
        if self.has_exited:
            raise Over
        db = Database(getattr(request, "db", "nb"))  # Some requests do not refer to a database.
        path = self.machine.header_path(db) if getattr(request, "header", False) else self.machine.database_path(db)
        aside = path.with_name(f"{path.name}.backup-{time.time_ns()}")
        match request:
            case script_requests.InspectFile():
                return self._file_state(db)
            case script_requests.QueryLeader(address=address, timeout=timeout):
                return self._query_leader(address, db, timeout * self._scale)
            case script_requests.QueryClusterIds(addresses=addresses):
                return self._live_cluster_ids(db, addresses)
            case script_requests.DeleteFile():
                path.unlink(missing_ok=True)
            case script_requests.ArchiveFile():
                with contextlib.suppress(FileNotFoundError):
                    path.rename(aside)
            case script_requests.FixCluster():
                return self._fix_cluster(path)
            case script_requests.CreateCluster():
                return self._create_cluster(db, schema_path(db))
            case script_requests.CreateStandalone():
                return (
                    ""
                    if path.exists()
                    else _error_message(
                        self.processes.run_tool("ovsdb-tool", "create", str(path), str(schema_path(db)))
                    )
                )
            case script_requests.JoinCluster(remotes=remotes, cid=cid, sid=sid):
                return self._join(db, remotes, cid, sid)
            case script_requests.Rejoin(remotes=remotes):
                return self._rejoin(db, remotes)
            case script_requests.ConvertStandalone():
                return self._create_cluster(db, path.rename(aside))
            case script_requests.StartServer():
                return self._start_server(db)
            case script_requests.StartNorthd(addresses=addresses):
                self._northd = self.processes.start(northd_command(self.machine, addresses), log="ovn-northd.out")
            case script_requests.StopAll():
                self.processes.stop()
            case _:
                raise NotImplementedError(f"unsupported start script request: {request}")
        return None

    # -- files --------------------------------------------------------------------------------------------------

    def _file_state(self, db: Database) -> script_requests.FileInspection:
        header = self._read_header(db)
        path = self.machine.database_path(db)
        log = database_files.read_first_record(path)
        if log is None:
            return script_requests.FileInspection(script_requests.FileKind.MISSING, header=header)
        if log.format is database_files.Format.OTHER or log.name != db.schema:
            return script_requests.FileInspection(script_requests.FileKind.GARBAGE, header=header)
        if log.format is database_files.Format.STANDALONE:
            return script_requests.FileInspection(script_requests.FileKind.STANDALONE, header=header)
        verdict = self.processes.run_tool("ovsdb-tool", "check-cluster", str(path))
        has_joined = "has not joined the cluster" not in verdict.error
        return script_requests.FileInspection(
            script_requests.FileKind.CLUSTERED,
            joined=has_joined,
            age=math.inf if has_joined else self._read_age(path),  # Only the age of a joining file matters.
            healthy=verdict.code == 0,
            sid=log.sid,
            header=header,
            has_zero_tail=verdict.code != 0 and self._has_zero_tail(path),
        )

    def _read_age(self, path: Path) -> float:
        birth = self.processes.run_tool("stat", "-c", "%.6W", str(path))  # %W is 0 if the birth time is unknown.
        born = float(birth.out) if birth.code == 0 else 0.0
        return max(0.0, time.time() - born) / self._scale if born else math.inf

    def _has_zero_tail(self, path: Path) -> bool:
        try:
            records, tail = database_files.split_tail(path.read_bytes())
        except FileNotFoundError:  # A fault can delete the file during a probe.
            return False
        if not tail or any(tail):
            return False
        with tempfile.NamedTemporaryFile(dir=self.machine.run) as copy:
            Path(copy.name).write_bytes(records)
            return self.processes.run_tool("ovsdb-tool", "check-cluster", copy.name).code == 0

    def _fix_cluster(self, path: Path) -> bool:
        """Remove the unreadable end of a file, like the ``fix-cluster`` that only Kube-OVN's ovsdb-tool has."""
        records, tail = database_files.split_tail(path.read_bytes())
        if not tail:
            return False
        os.truncate(path, len(records))
        return self.processes.run_tool("ovsdb-tool", "check-cluster", str(path)).code == 0

    def _read_header(self, db: Database) -> script_requests.RaftHeaderFile | None:
        try:
            content = self.machine.header_path(db).read_text(encoding="utf-8")
        except OSError:
            return None
        try:
            saved = json.loads(content)
            return script_requests.RaftHeaderFile(str(saved["cluster_id"]), str(saved["server_id"]))
        except ValueError, KeyError, TypeError:
            return script_requests.RaftHeaderFile("", "")

    def _create_cluster(self, db: Database, contents: Path) -> str:
        timer = f"--election-timer={self._election_timer_ms}"
        path, local = self.machine.database_path(db), self.machine.raft_address(db)
        error = _error_message(
            self.processes.run_tool("ovsdb-tool", timer, "create-cluster", str(path), str(contents), local)
        )
        self._apply_id_prefixes(db)
        return error

    def _apply_id_prefixes(self, db: Database) -> None:
        """Rewrite the IDs in a newly created database file, so that they start with the prefixes in the lab's spec."""
        if self.machine.first_ids and (log := database_files.read(self.machine.database_path(db))) is not None:
            generated = {f"{db} server": log.sid, f"{db} cluster": log.cid}
            ids = {uuid: self.machine.apply_id_prefix(kind, uuid) for kind, uuid in generated.items() if uuid}
            database_files.change_ids(self.machine.database_path(db), ids)

    def _join(self, db: Database, remotes: tuple[str, ...], cid: str | None, sid: str | None) -> str:
        path = self.machine.database_path(db)
        path.unlink(missing_ok=True)
        addresses = [raft_address(remote, db.raft_port) for remote in remotes]
        option = [f"--cid={cid}"] if cid else []
        local = self.machine.raft_address(db)
        error = _error_message(
            self.processes.run_tool("ovsdb-tool", *option, "join-cluster", str(path), db.schema, local, *addresses)
        )
        if not error and sid:
            database_files.set_server_id(path, sid)
        self._apply_id_prefixes(db)
        return error

    def _rejoin(self, db: Database, remotes: tuple[str, ...]) -> str:
        header = self._read_header(db)
        if header is None or not header.is_complete:
            return script_requests.INCOMPLETE_HEADER
        return self._join(db, remotes, header.cid, header.sid)

    # -- servers ------------------------------------------------------------------------------------------------

    def _start_server(self, db: Database) -> str:
        log_name = f"ovsdb-server-{db}.out"
        self.machine.control_socket_path(db).unlink(missing_ok=True)
        command = server_command(self.machine, db)
        if db is Database.SB:  # The interval determines how long an unresponsive ovn-northd keeps its lock.
            interval_ms = round(1000 * self._profile.server_probe_interval * self._scale)
            tools, command = listener.set_probe_interval(command, interval_ms, self.machine.run / "sb_listener.db")
            for tool in tools:
                if error := _error_message(self.processes.run_tool(*tool)):
                    return error
        process = self.machine.servers[db] = self.processes.start(command, log=log_name)
        self.machine.disk.attach_tracer(db, process.pid)
        error = await_started(process, self.machine.control_socket_path(db), self.machine.log / log_name)
        if self.has_exited:
            raise Over
        return error

    def _query_leader(self, address: str, db: Database, timeout: float) -> script_requests.LeaderQueryResult:
        try:
            state = self.machine.query_server_state(db, address, timeout)
        except ConnectionRefusedError:
            return script_requests.LeaderQueryResult.REFUSED
        except OSError, jsonrpc.Refused:
            return script_requests.LeaderQueryResult.TIMEOUT
        return (
            script_requests.LeaderQueryResult.LEADER
            if state is not None and state.leader
            else script_requests.LeaderQueryResult.NOT_LEADER
        )

    def _live_cluster_ids(self, db: Database, addresses: tuple[str, ...]) -> tuple[str, ...]:
        cluster_ids: list[str] = []
        for address in addresses:
            with contextlib.suppress(OSError, jsonrpc.Refused):
                state = self.machine.query_server_state(db, address, script_requests.QUERY_TIMEOUT * self._scale)
                if state is not None and state.cluster_id is not None:
                    cluster_ids.append(state.cluster_id)
        return tuple(cluster_ids)

    def _await_connected(self, db: Database, deadline: float, on_result: ResultCallback) -> None:
        """Poll with a timer until the server is connected or the deadline passes.

        Joining can take a long time, so the wait must not occupy a worker thread.
        """

        def is_connected() -> bool:
            try:
                state = self._local_state(db)
            except OSError, jsonrpc.Refused:
                return False
            return state is not None and state.connected

        def on_polled(connected: object) -> None:
            if connected or self._clock.now() >= deadline:
                on_result(bool(connected))
            elif not self.has_exited:
                self._clock.call_later(POLL_INTERVAL, poll)

        def poll() -> None:
            self._environment.workers.run(lambda: self._in_background(is_connected, on_polled))

        poll()

    def _set_version_compatibility(self, addresses: tuple[str, ...], value: str) -> str:
        """Set ``options:version_compatibility`` in NB_Global through the nb leader, as the start script does.

        Return the error of the first call that the script requires to succeed, or "".
        """
        remotes = ",".join(raft_address(address, Database.NB.client_port) for address in addresses)
        # Each unreachable address costs a connection timeout, which has to follow the scaled clock.
        timeout = max(1, math.ceil(script_requests.QUERY_TIMEOUT * len(addresses) * self._scale))
        nbctl = ("ovn-nbctl", f"--timeout={timeout}", f"--db={remotes}")
        read = (*nbctl, "get", "NB_Global", ".", "options")
        if "version_compatibility=" in self.processes.run_tool(*read).out:
            if not self._profile.rewrites_version_compatibility:
                return ""
            if error := _error_message(self.processes.run_tool(*read)):
                return error
        return _error_message(
            self.processes.run_tool(*nbctl, "set", "NB_Global", ".", f"options:version_compatibility={value}")
        )

    def _write_global(self, databases: tuple[str, ...]) -> str:
        """Create the NB_Global and SB_Global rows, and set northd's probe interval in scaled time.

        Return the first error, or "". Errors from a database that is not listed in ``databases`` are ignored.
        """
        probe = max(MIN_PROBE_INTERVAL_MS, round(NORTHD_PROBE_INTERVAL_MS * self._scale))
        for db in DATABASES:
            command = (f"ovn-{db}ctl", "--no-leader-only", f"--db=unix:{self.machine.database_socket_path(db)}", "init")
            options = ("--", "set", "NB_Global", ".", f"options:northd_probe_interval={probe}")
            output = self.processes.run_tool(*command, *(options if db is Database.NB else ()), patience=None)
            if db.value in databases and (error := _error_message(output)):
                return error
        return ""


def _is_running(process: subprocess.Popen[bytes] | None) -> bool:
    return process is not None and process.poll() is None


def _error_message(output: ToolOutput) -> str:
    return "" if output.code == 0 else output.error or output.out or f"exit code {output.code}"
