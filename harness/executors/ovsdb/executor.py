"""The ``ovsdb`` executor, which runs real ovsdb-server and ovn-northd processes as fake_kube pods in scaled time."""

import atexit
import functools
import json
import os
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, suppress
from dataclasses import replace
from pathlib import Path

from fake_kube.cluster import Cluster
from fake_kube.leader_checker import LeaderChecker
from fake_kube.profile import kube_ovn_profile, kubernetes_profile
from harness.cluster import DATABASES, Database, Report, raft_status
from harness.cluster.backups.scripts import CONVERT, LOAD, STAGE, TIMER_OPTION, TRANSACT
from harness.cluster.client_port_probes import ATTEMPT_TIMEOUTS, TIMED_OUT
from harness.cluster.database_copy import ID_DIGITS, LAST_COPY
from harness.cluster.failed_queries import report_error
from harness.cluster.faults import LATENT_FAULTS, NETWORK_FAULTS, Fault, FaultKind
from harness.cluster.file_checks import (
    INSPECT_FILE,
    MAX_CHECK_ATTEMPTS,
    NO_RECORDS_MESSAGE,
    FileReading,
    parse_reading,
    reports_damage,
)
from harness.cluster.file_states import FileProblem, FileState
from harness.cluster.northd import PROBE_INTERVAL_QUERY, build_probe_change
from harness.cluster.raft_events import RaftEvent
from harness.cluster.runs.quorum import QuorumReader
from harness.cluster.runs.recording import RecordedMessage
from harness.cluster.spec import ClusterSpec
from harness.cluster.switches import chassis_delete_command
from harness.errors import BadInput, Inconclusive
from harness.executor import NORTHD_BACKOFF_SECONDS, Capability, Reply, Timing
from harness.executors.backend import strip_tool_output
from harness.executors.base_runtime import CLIENT
from harness.executors.fake_kubernetes import FakeKubeExecutor
from harness.executors.ovsdb import database_files, election_trigger, jsonrpc, requirements, run_directories
from harness.executors.ovsdb.client import ProcessClient
from harness.executors.ovsdb.clock import RealClock, Workers
from harness.executors.ovsdb.container_runtime import ProcessRuntime
from harness.executors.ovsdb.disk_faults import can_delay_syncs
from harness.executors.ovsdb.jsonrpc import read_all_markers
from harness.executors.ovsdb.machine import ProcessMachine
from harness.executors.ovsdb.netns import NamespaceNetwork
from harness.executors.ovsdb.network import HostNetwork, LoopbackNetwork
from harness.executors.ovsdb.ovn_central import Environment
from harness.executors.ovsdb.processes import Spawner, collect_output
from harness.executors.ovsdb.raft_events import ClusterFileReader, QuorumWatcher
from harness.tape import Tape
from harness.util.signals import block_signals


def possible_faults(network: HostNetwork) -> frozenset[FaultKind]:
    """Return the fault kinds that ``network`` and this machine support."""
    unsupported: frozenset[FaultKind] = frozenset()
    if not network.supports_partitions:
        unsupported |= NETWORK_FAULTS
    elif not network.supports_delay:
        unsupported |= NETWORK_FAULTS & LATENT_FAULTS
    if not can_delay_syncs():
        unsupported |= {FaultKind.SLOW_DISK}
    return frozenset(FaultKind) - unsupported


def describe_fault_requirement(kind: FaultKind) -> str:
    """Return the action that the user must take to enable the fault ``kind``."""
    return "apt-get install strace" if kind is FaultKind.SLOW_DISK else f"run as root to inject {kind.value}"


POLL_INTERVAL = 0.5
"""The poll interval while waiting for a condition, in seconds on the scaled clock."""

FORMATION_TIMEOUT = 30.0
"""The timeout for each phase of forming a cluster, in real seconds."""

QUERY_TIMEOUT = 1.0
"""The timeout for a server query, in real seconds."""

COMMAND_TIMEOUT = 10
"""The timeout for operator commands such as ovs-appctl, in real seconds."""

OVS_DAEMONSET = "ovs-ovn"

_MIN_CONNECT_TIMEOUT = 1.0
"""The shortest timeout of a connection attempt, in real seconds. The time scale does not speed up a busy machine."""


class OvsdbExecutor(FakeKubeExecutor[ProcessRuntime]):
    """An executor for a cluster of real server processes. Its clock starts when the cluster has formed.

    When run as root, each node gets its own network namespace. Otherwise, or with ``loopback``, the nodes use addresses
    in 127.0.0.0/8 and cannot be partitioned. With ``keep``, processes and files remain after closing (see
    :meth:`where`).

    ``time_scale`` shortens the delays of Kubernetes and the start script, and the Raft election timer. The following
    delays are fixed in real seconds, so they appear longer on the cluster's scaled clock:

    - the random part of the election timeout, up to 1 s;
    - the reconnection backoff of 1, 2, 4 and 8 s;
    - an extra second to detect a dead peer (ovsdb/raft.c);
    - ovn-northd's minimum probe interval of 1 s;
    - the servers' probe interval for clients, which is at least 5 s.
    """

    name = "ovsdb"

    def __init__(self, spec: ClusterSpec, *, keep: bool = False, loopback: bool = False) -> None:
        """Start the cluster and wait until it forms.

        Raises :class:`BadInput` if the spec's time scale or versions are unsupported, and WaitTimeout if the cluster
        does not form.
        """
        if not 0.01 <= spec.time_scale <= 10:
            raise BadInput(f"invalid time scale {spec.time_scale:g}", todo="use a value between 0.01 and 10")
        try:
            kubernetes = kubernetes_profile(spec.versions.kubernetes)
            kube_ovn = kube_ovn_profile(spec.versions.kube_ovn)
        except ValueError as error:
            raise BadInput(str(error)) from None
        run_directories.remove_abandoned_directories()
        self._owner = os.getpid()
        self._closing = threading.Lock()
        self._quorum_watcher: QuorumWatcher | None = None
        self._cleanup = ExitStack()
        atexit.register(self.close)
        try:
            self._allocate_resources(spec, keep)
            self._network = self._make_network(spec, loopback)
            self._spawner.translate_addresses = self._network.to_real_addresses
            self._cleanup.callback(self._network.close)
            parts = (self._directory, self._network, self._spawner, self._clock, self._jobs)
            machines = ProcessRuntime(Environment(*parts, kube_ovn, spec.election_timer_ms))
            super().__init__(spec, Cluster(self._clock, machines, Tape(), kubernetes), machines)
            self._file_reader = self._cleanup.enter_context(closing(ClusterFileReader(self.machines)))
            self.versions = replace(spec.versions, ovs=requirements.ovs_release())
            self._client = ProcessClient(
                functools.partial(self._network.socket, CLIENT), self._client_addresses, self.now, self._clock
            )
            if not keep:
                self._cleanup.callback(run_directories.kill_run_processes, self._directory)
                self._cleanup.callback(self.machines.kill_all)
            # Stop the clock before killing the processes, so that none of them is restarted.
            self._cleanup.callback(self._clock.stop)
            self._cleanup.callback(self._client.stop)
            self._form_cluster()
        except BaseException:
            self.close()
            raise

    def _allocate_resources(self, spec: ClusterSpec, keep: bool) -> None:
        """Create the run directory and the threads, and register their cleanup."""
        with block_signals():  # A signal before the cleanup is registered would leak the directory.
            self._directory = run_directories.make_run_directory()
            if keep:
                self._cleanup.callback(run_directories.mark_as_kept, self._directory)
            else:
                self._cleanup.callback(shutil.rmtree, self._directory, ignore_errors=True)
        self._spawner = Spawner(str(self._directory), outlive=keep)
        self._cleanup.callback(self._spawner.stop)
        self._clock = RealClock(spec.time_scale)
        self._cleanup.callback(self._clock.stop)
        self._jobs = Workers(8, self._clock.record_error)
        self._cleanup.callback(self._jobs.stop)
        self._query_workers = Workers(12, self._clock.record_error)
        self._cleanup.callback(self._query_workers.stop)

    def _make_network(self, spec: ClusterSpec, loopback: bool) -> HostNetwork:
        if not loopback and requirements.may_use_namespaces():
            with suppress(OSError):  # In most containers, root lacks the required capabilities.
                return NamespaceNetwork(self._spawner, spec.addresses())
        return LoopbackNetwork(spec.addresses())

    # -- cluster creation ----------------------------------------------------------------------------------------------

    def _form_cluster(self) -> None:
        """Bootstrap the cluster on the first node, and start the other nodes once it is leader of nb and sb."""
        names = self.spec.node_names()
        environment = self.machines.environment
        hosts = [self.machines.add(name) for name in names]
        for host, address in zip(hosts, self.spec.addresses(), strict=True):
            host.first_ids = self.spec.first_ids(address)
        with self.guard():
            self.machines.gate = names[0]
            self._install(environment.profile, [host.address for host in hosts])
            self._checker = LeaderChecker(
                self.kube, self.machines.query_flags, environment.profile, self.machines.leader_checker_hooks()
            )
        timeout = FORMATION_TIMEOUT / self._clock.scale

        def is_leader_of_both() -> bool:
            return all(
                (status := self.status(db, names[0]).status) is not None and status.is_leader for db in DATABASES
            )

        self.wait(is_leader_of_both, timeout, "the first node to become leader of both databases")
        with self.guard():
            self.machines.open_gate()
        self.wait(self._has_formed, timeout, "the cluster to form")
        if self.spec.mac_prefix:
            nb = self.machines.require_machine(names[0]).database_socket_path(Database.NB)
            option = f'options:mac_prefix="{self.spec.mac_prefix}"'
            self._run("ovn-nbctl", f"--db=unix:{nb}", "set", "NB_Global", ".", option)
        self._set_time_origin(self._clock.now())

    def _has_formed(self) -> bool:
        if not super()._has_formed():
            return False
        with self.guard():
            containers = list(self.machines.containers.values())
        flags = self._query_workers.run_all([container.leader_flags for container in containers])
        return any(pod_flags is not None and pod_flags.northd for pod_flags in flags)

    # -- time ---------------------------------------------------------------------------------------------------

    def guard(self) -> AbstractContextManager[object]:
        return self._clock.lock

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        self._clock.check()
        return super().wait(condition, timeout, reason)

    def sleep(self, seconds: float) -> None:
        self._clock.check()
        until = self.now() + seconds
        # Real servers do not announce a completed start or a new configuration, so keep querying them.
        while self._quorum_watcher is not None and until - self.now() > POLL_INTERVAL:
            time.sleep(POLL_INTERVAL * self._clock.scale)
            self._query_running_servers(self._quorum_watcher)
        time.sleep(max(0.0, until - self.now()) * self._clock.scale)
        self._clock.check()

    @property
    def timing(self) -> Timing:
        # The random part of the election timeout is up to one real second, regardless of the timer (ovsdb/raft.c).
        # Machine load that delays this process's timers (max_lag) also delays the servers' votes and responses.
        election = self.spec.election_timer_ms / 1000 + 1.0 / self._clock.scale + 2 * self._clock.max_lag
        backoff = NORTHD_BACKOFF_SECONDS / self.spec.time_scale  # A real ovn-northd waits in real seconds.
        return Timing(election=election + 3.0, restart=20.0, poll=POLL_INTERVAL, northd_backoff=backoff)

    @property
    def capabilities(self) -> frozenset[Capability]:
        missing = () if self._network.supports_partitions else (Capability.PARTITIONS,)
        return frozenset(Capability) - {
            Capability.ORDERED_EVENTS,
            Capability.SIMULATED_SERVERS,
            Capability.PORTS,
            *missing,
        }

    def _client_addresses(self, database: Database) -> tuple[str, ...]:
        return tuple([self._network.to_real_addresses(address) for address in super()._client_addresses(database)])

    # -- observe ------------------------------------------------------------------------------------------------

    def ask(self, pods: Mapping[str, object]) -> tuple[Report, ...]:
        queries = [functools.partial(self.status, database, node) for database in DATABASES for node in pods]
        reports = tuple(self._query_workers.run_all(queries))
        if self._quorum_watcher is not None:
            self._quorum_watcher.update(reports)
        return reports

    def watch_quorum(self) -> QuorumReader:
        """Return a reader for the changes of quorum from now on."""
        if self._quorum_watcher is None:
            self._quorum_watcher = QuorumWatcher(self.machines, self.now)
        self._query_running_servers(self._quorum_watcher)
        return self._quorum_watcher.open_reader()

    def _query_running_servers(self, watcher: QuorumWatcher) -> None:
        queries = [functools.partial(self.query_server, database, node) for database, node in watcher.running_servers()]
        watcher.update(self._query_workers.run_all(queries))

    def query_server(self, database: Database, node: str) -> Report:
        machine = self.machines.require_machine(node)
        reply = self._send_control_command(machine, database, "cluster/status", database.schema)
        if not reply.ok and machine.find_running_server(database) is None:
            return Report(node, database, None, reply.text)
        if not reply.ok:
            return report_error(node, database, reply.text, has_command_run=True)
        file_bytes = None
        with suppress(OSError):  # A server keeps running after its file is removed.
            file_bytes = machine.database_path(database).stat().st_size
        free_bytes = 0 if machine.disk.full else None
        try:
            return Report(node, database, raft_status.parse(reply.text), file_bytes=file_bytes, free_bytes=free_bytes)
        except raft_status.StatusError as error:
            return Report(node, database, None, str(error), query_failed=True, has_command_run=True)

    def status_text(self, database: Database, node: str) -> Reply:
        return self._appctl(self.machines.require_machine(node), database, "cluster/status", database.schema)

    def configuration(self, database: Database, node: str) -> Mapping[str, str]:
        if self.kube.is_kubelet_stopped(node):
            return {}
        log = database_files.read(self.machines.require_machine(node).database_path(database))
        servers = log.servers if log is not None else {}
        return {sid: self._network.to_displayed_addresses(address) for sid, address in servers.items()}

    def _read_database_files(self, machine: ProcessMachine) -> Iterator[FileReading]:
        for database in DATABASES:
            status = self.status(database, machine.name).status
            names = () if status is not None and status.has_leader else machine.file_names()
            for name in names:
                if name.startswith(database.file):
                    yield from self._read_database_file(machine.databases / name)

    def _read_database_file(self, path: Path) -> list[FileReading]:
        """Read the file at ``path`` with the shell function that the kube backend uses."""
        script = INSPECT_FILE + 'inspect "$1"; printf "\\nexit %s\\n" "$?"'
        pipe = subprocess.PIPE
        process = self._spawner.start(("sh", "-c", script, "sh", str(path)), stdout=pipe, stderr=pipe)
        out, error = (data.decode(errors="replace") for data in collect_output(process, COMMAND_TIMEOUT + 5))
        log = self._network.to_displayed_addresses(out)
        return parse_reading(path.name, log, error, FileState.UNREAD, "ovsdb-tool timed out")

    def raft_events(self) -> Sequence[RaftEvent]:
        return list(self._file_reader.read_events(self.now()))

    def rows_aside(self, database: Database, clusters: frozenset[str]) -> dict[str, frozenset[str]]:
        """Return the test client's rows in each database file that was renamed to ``*.aside-*``.

        Only files whose cluster ID is in ``clusters`` are read. The keys have the form ``NODE: FILE``.
        """
        rows = {}
        for host in self.machines.hosts.values():
            for path in host.databases.glob(f"{database.file}.aside-*"):
                if self._run("ovsdb-tool", "db-cid", str(path)).text.strip() in clusters:
                    rows[f"{host.name}: {path.name}"] = self._read_rows_from_file(path, database)
        return rows

    def _read_rows_from_file(self, path: Path, database: Database) -> frozenset[str]:
        with tempfile.TemporaryDirectory(dir=self._directory) as directory:
            standalone = f"{directory}/plain"
            self._convert(path, Path(standalone))
            reply = self._run(
                "ovsdb-tool", "query", standalone, json.dumps([database.schema, jsonrpc.select_markers()])
            )
        return frozenset(jsonrpc.row_names(json.loads(reply.text))) if reply.ok else frozenset()

    def rows(self, database: Database, node: str) -> frozenset[str] | None:
        host = self.machines.require_machine(node)
        return read_all_markers(lambda: host.connect_local(database, QUERY_TIMEOUT), database, QUERY_TIMEOUT)

    def _send_control_command(self, host: ProcessMachine, database: Database, *command: str) -> Reply:
        """Send a command to a server's control socket. Errors are formatted like those of ovs-appctl."""
        path = host.control_socket_path(database)
        try:
            return Reply(
                0,
                self._network.to_displayed_addresses(
                    jsonrpc.send_control_command(path, *command, timeout=QUERY_TIMEOUT)
                ),
            )
        except jsonrpc.Refused as refused:
            return Reply(2, refused.text.rstrip("\n"))
        except OSError as error:
            return Reply(1, f'ovs-appctl: cannot connect to "{path}" ({error.strerror or error})')

    # -- act ----------------------------------------------------------------------------------------------------

    def send_command(self, database: Database, node: str, *command: str) -> Reply:
        return self._appctl(self.machines.require_machine(node), database, *command)

    def read_northd_probe(self, via: str) -> Reply:
        return self._run_nbctl(via, PROBE_INTERVAL_QUERY.split())

    def set_northd_probe(self, via: str, milliseconds: int | None) -> Reply:
        return self._run_nbctl(via, build_probe_change(milliseconds))

    def _run_nbctl(self, node: str, command: list[str]) -> Reply:
        if error := self.kube.find_kubelet_error(node):
            return Reply(1, error)
        socket = self.machines.require_machine(node).database_socket_path(Database.NB)
        return self._run(command[0], f"--db=unix:{socket}", *command[1:])

    def control_northd(self, node: str, *commands: str) -> Reply:
        if error := self.kube.find_kubelet_error(node):
            return Reply(1, error)
        socket = self.machines.require_machine(node).northd_control
        script = f'for command; do ovs-appctl -T {COMMAND_TIMEOUT // 2} -t "$0" "$command"; done'
        return self._run("sh", "-c", script, str(socket), *commands)

    def backup(self, database: Database, via: str) -> Reply:
        if error := self.kube.find_kubelet_error(via):
            return Reply(1, error)
        directory = self._directory / "backups"
        directory.mkdir(exist_ok=True)
        path = directory / f"{via}-{database.file}.{time.time_ns()}.backup"
        machine = self.machines.require_machine(via)
        socket = f"unix:{machine.database_socket_path(database)}"
        dump = f'{LOAD} ovsdb-client --timeout={COMMAND_TIMEOUT // 2} backup "$1" "$2" >"$3" && load "$3"'
        if self._run("sh", "-c", dump, "sh", socket, database.schema, str(path)).ok:
            return Reply(0, str(path))
        reply = self._convert(machine.database_path(database), path)
        return Reply(0, str(path)) if reply.ok else reply

    def check_conversion(self, database: Database, node: str, source: str = "") -> Reply:
        path = self.machines.require_machine(node).database_path(database).with_name(source or database.file)
        return self._run_on_machine(node, lambda _machine: self._convert(path, None))

    def _convert(self, path: Path, standalone: Path | None) -> Reply:
        """Convert and load a clustered file, as on a real node. Keep the result in ``standalone`` if that is set."""
        with tempfile.TemporaryDirectory(dir=self._directory) as directory:
            result = Path(directory) / "db"
            reply = self._run("sh", "-c", f'{LOAD}{CONVERT} convert "$1" "$2"', "sh", str(path), str(result))
            if reply.ok and standalone is not None:
                shutil.move(result, standalone)
        return reply

    def _bootstrap_cluster(self, database: Database, source: str, machine: ProcessMachine) -> Reply:
        path = machine.database_path(database)
        old = path.with_name(source)
        standalone, new = path.with_suffix(".standalone"), path.with_suffix(".new")
        for leftover in (standalone, new):
            leftover.unlink(missing_ok=True)
        timer = self._run("sh", "-c", f'{TIMER_OPTION} timer_option "$1"', "sh", str(old)).text
        if not timer.startswith("--"):
            timer = f"--election-timer={max(100, round(self.spec.election_timer_ms * self._clock.scale))}"
        reply = self._convert(old, standalone)
        if reply.ok:
            address = machine.raft_address(database)
            reply = self._run("ovsdb-tool", timer, "create-cluster", str(new), str(standalone), address)
        if not reply.ok:
            return reply
        cluster = self._run("ovsdb-tool", "db-cid", str(old)).text[:ID_DIGITS]
        backup = path.with_name(f"{path.name}{LAST_COPY}{cluster}-{time.time_ns()}")
        backup.hardlink_to(old)
        if old != path and path.exists():  # A node without a file could bootstrap an empty cluster.
            path.with_name(f"{path.name}.aside-{time.time_ns()}").hardlink_to(path)
        machine.set_aside((database.header,))
        new.replace(path)
        standalone.unlink()
        return Reply(0, backup.name)

    def convert_file(self, database: Database, node: str) -> Reply:
        path = self.machines.require_machine(node).database_path(database)
        return self._run("ovsdb-tool", "cluster-to-standalone", str(path.with_name(database.standalone)), str(path))

    def use_converted(self, database: Database, node: str) -> Reply:
        path = self.machines.require_machine(node).database_path(database)
        return self._run("mv", str(path.with_name(database.standalone)), str(path))

    def restore(self, database: Database, via: str, path: Path) -> Reply:
        if error := self.kube.find_kubelet_error(via):
            return Reply(1, error)
        socket = f"unix:{self.machines.require_machine(via).database_socket_path(database)}"
        command = ("ovsdb-client", f"--timeout={COMMAND_TIMEOUT}", "restore", socket, database.schema)
        try:
            with path.open("rb") as backup:
                done = subprocess.run(command, stdin=backup, capture_output=True, check=False)
        except OSError as failure:
            return Reply(1, f"{path}: {failure.strerror or failure}")
        return _to_reply(done.returncode, done.stdout, done.stderr)

    def restore_rows(self, database: Database, via: str, transaction: bytes) -> Reply:
        if error := self.kube.find_kubelet_error(via):
            return Reply(1, error)
        socket = self.machines.require_machine(via).database_socket_path(database)
        return _run_with_input(TRANSACT, transaction, str(socket))

    def stage_backup(self, database: Database, node: str, path: Path, name: str) -> Reply:
        directory = str(self.machines.require_machine(node).databases)
        return self._run_on_machine(
            node, lambda _: _run_with_input(STAGE, path.read_bytes(), directory, database.file, name)
        )

    def remove_chassis(self, node: str) -> Reply:
        via = next(
            (host for host in self.machines.hosts.values() if host.database_socket_path(Database.SB).exists()), None
        )
        if via is None:
            return Reply(1, "no sb server is running")
        command = chassis_delete_command(node, has_node_object=node in self.kube.nodes)
        return self._run("env", f"OVN_SB_DB=unix:{via.database_socket_path(Database.SB)}", *command)

    def _appctl(self, host: ProcessMachine, database: Database, *command: str) -> Reply:
        """Run ovs-appctl as an operator would. Raises :class:`Inconclusive` if the server does not respond in time."""
        if error := self.kube.find_kubelet_error(host.name):
            return Reply(1, error)
        return self._run(
            "ovs-appctl", "-T", str(COMMAND_TIMEOUT), "-t", str(host.control_socket_path(database)), *command
        )

    def _run(self, *command: str) -> Reply:
        pipe = subprocess.PIPE
        process = self._spawner.start(command, stdout=pipe, stderr=pipe)
        out, error = collect_output(process, COMMAND_TIMEOUT + 5)
        if process.returncode < 0:
            raise Inconclusive(
                f"'{' '.join(command)}' timed out after {COMMAND_TIMEOUT} s",
                why="the server may still execute the command",
                todo="check the cluster status before you retry",
            )
        reply = _to_reply(process.returncode, out, error)
        return replace(reply, text=self._network.to_displayed_addresses(reply.text))

    # -- faults and client --------------------------------------------------------------------------------------

    @property
    def faults(self) -> frozenset[FaultKind]:
        return possible_faults(self._network)

    def inject(self, fault: Fault) -> bool:
        if fault.kind not in self.faults:
            raise BadInput(
                f"the fault {fault.kind.value} is unavailable with the {self.name} backend on this machine",
                todo=describe_fault_requirement(fault.kind),
            )
        return super().inject(fault)

    def at_next_election(
        self, databases: tuple[Database, ...], nodes: tuple[str, ...], act: Callable[[], None]
    ) -> bool:
        """Call ``act`` after the next election in one of ``databases``, before ``nodes`` learn of the new leader.

        Return False if the packet filters that this requires are unavailable.
        """
        if not self._network.supports_partitions:
            return False
        before = {db: self._leader(db) for db in databases}
        network = self._network
        drop_rules = election_trigger.AppendFilter({db.raft_port: before[db][0] for db in databases}).rules()
        for node in nodes:
            network.set_mangle_rules(node, drop_rules)
            for db in databases:  # Delay this node's election timer, so that one of the other members wins.
                self._send_control_command(
                    self.machines.require_machine(node), db, "cluster/failure-test", "delay-election"
                )

        def remove_filter() -> None:
            for node in nodes:
                network.set_mangle_rules(node, ())

        def has_new_leader() -> bool:
            return any(self._leader(db)[1] > before[db][1] for db in databases)

        self._cleanup.callback(election_trigger.ElectionTrigger(has_new_leader, act, remove_filter).stop)
        return True

    def _leader(self, database: Database) -> tuple[str, int]:
        """Return the address and term of the leader with the highest term, or ("", 0) if there is no leader."""
        statuses = [
            (self.machines.require_machine(node), self.query_server(database, node).status)
            for node in self._poll_objects().central
        ]
        leaders = [(status.term, host.address) for host, status in statuses if status is not None and status.is_leader]
        term, address = max(leaders, default=(0, ""))
        return address, term

    def connect_as_client(self, database: Database, node: str, address: str) -> str:
        error = ""
        for seconds in ATTEMPT_TIMEOUTS:
            try:
                timeout = max(seconds * self.spec.time_scale, _MIN_CONNECT_TIMEOUT)
                self.machines.require_machine(node).query_server_state(database, address, timeout)
            except TimeoutError:
                error = TIMED_OUT
            except (OSError, jsonrpc.Refused) as failure:
                error = str(failure)
            else:
                return ""
        return error

    def file_damage(self, database: Database, node: str) -> str | None:
        if self.kube.is_kubelet_stopped(node):
            return None
        path = self.machines.require_machine(node).database_path(database)
        for _ in range(MAX_CHECK_ATTEMPTS):
            reply = self._run("ovsdb-tool", "check-cluster", str(path))
            if reply.ok or NO_RECORDS_MESSAGE in reply.text:
                return ""
            if not reports_damage(reply.text):
                return None
        problems = (reading for reading in self._read_database_file(path) if isinstance(reading, FileProblem))
        profile = kube_ovn_profile(self.spec.versions.kube_ovn)
        if profile.accepts_zero_tail and any(problem.is_zero_tail for problem in problems):
            return ""
        return reply.text.removeprefix("ovsdb-tool: ")

    def check_files(self, database: Database) -> Reply | None:
        paths = [host.database_path(database) for host in self.machines.hosts.values()]
        return self._run("ovsdb-tool", "check-cluster", *(str(path) for path in paths if path.exists()))

    def subscribe_to_messages(self, listen: Callable[[RecordedMessage], None]) -> bool:
        return False

    # -- cleanup -------------------------------------------------------------------------------------------------------

    def where(self) -> Path:
        """Return the run directory, which contains one directory per node and the operator's backups."""
        return self._directory

    def close(self) -> None:
        if os.getpid() != self._owner:
            return  # A forked child must not close its parent's cluster.
        with self._closing:
            atexit.unregister(self.close)
            self._cleanup.close()  # ExitStack runs every callback, even if some of them fail.

    def leftovers(self) -> list[str]:
        """Describe the processes and the directory that this lab has left behind, so that tests can detect leaks."""
        remaining = [f"process {pid}" for pid in run_directories.find_run_processes(self._directory)]
        remaining += [f"process {pid} in a network namespace" for pid in self._network.processes()]
        if self._directory.exists():
            remaining.append(f"directory {self._directory}")
        return remaining


def _run_with_input(script: str, content: bytes, *arguments: str) -> Reply:
    """Run a script that reads ``content`` from standard input, and takes its length as the last argument."""
    command = ("sh", "-c", script, "sh", *arguments, str(len(content)))
    done = subprocess.run(command, input=content, capture_output=True, check=False)
    return _to_reply(done.returncode, done.stdout, done.stderr)


def _to_reply(code: int, out: bytes, error: bytes) -> Reply:
    return Reply(code, strip_tool_output((error if code else out).decode(errors="replace")))
