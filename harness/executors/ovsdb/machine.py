"""One node: its directories and the processes that run on it."""

import contextlib
import os
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.cluster import Database
from harness.cluster.faults import SYNCS_LATE, FaultKind
from harness.executors.base_runtime import BaseMachine
from harness.executors.ovsdb import jsonrpc
from harness.executors.ovsdb.disk_faults import FaultyDisk
from harness.executors.ovsdb.network import HostNetwork
from harness.executors.ovsdb.processes import Spawner, collect_output

GRACE_PERIOD = 1.0
"""The grace period between SIGTERM and SIGKILL, in real seconds."""

TRUNCATED_BYTES = 7
APPENDED_ZEROS = 4096

TOOL_TIMEOUT = 30.0
"""The default timeout after which a command-line tool is killed, in real seconds."""


class Over(Exception):
    """The container that requested this operation has exited."""


@dataclass(frozen=True, slots=True)
class ToolOutput:
    """The exit code and output of a tool."""

    code: int
    out: str
    error: str


class ProcessMachine(BaseMachine):
    """A node whose files are all under ``root``. One second of the simulated cluster takes ``scale`` real seconds."""

    def __init__(self, name: str, root: Path, network: HostNetwork, spawner: Spawner, scale: float) -> None:
        super().__init__(name, network.add(name))
        self.root = root
        self.databases = root / "etc" / "ovn"
        self.run = root / "run"
        self.log = root / "log"
        for directory in (self.databases, self.run, self.log):
            directory.mkdir(parents=True)
        self.network = network
        self.disk = FaultyDisk(self.databases, self.log, spawner)
        self.servers: dict[Database, subprocess.Popen[bytes]] = {}
        """The most recently started ovsdb-server process of each database."""
        self.paused_pids: frozenset[int] = frozenset()
        self.on_process_change: Callable[[], None] = lambda: None
        """A callback for each time that the processes of a container have been stopped, paused or resumed."""
        self._saved_copy: dict[str, bytes] | None = None
        self._spawner = spawner
        self._scale = scale

    # -- names --------------------------------------------------------------------------------------------------

    def database_path(self, db: Database) -> Path:
        return self.databases / db.file

    def header_path(self, db: Database) -> Path:
        return self.databases / db.header

    def control_socket_path(self, db: Database) -> Path:
        return self.run / f"ovn{db}_db.ctl"

    def database_socket_path(self, db: Database) -> Path:
        return self.run / f"ovn{db}_db.sock"

    @property
    def northd_control(self) -> Path:
        return self.run / "ovn-northd.ctl"

    # -- processes ----------------------------------------------------------------------------------------------

    def start(
        self, command: Sequence[str], variables: Mapping[str, str] | None = None, **options: Any
    ) -> subprocess.Popen[bytes]:
        """Start ``command`` in this node's network namespace, with the OVS and OVN directories set to this node's.

        ``options`` are passed to :meth:`Spawner.start`.
        """
        directories = {"RUNDIR": self.run, "LOGDIR": self.log, "DBDIR": self.databases}
        environment = {f"{prefix}_{name}": str(path) for prefix in ("OVS", "OVN") for name, path in directories.items()}
        environment |= variables or {}
        command = [*self.disk.limit_prefix(command), *command]
        return self._spawner.start(
            command, network=self.network.namespace(self.name), environment=environment, **options
        )

    # -- client connections from this node -----------------------------------------------------------------------------

    def connect_local(self, db: Database, timeout: float) -> jsonrpc.JsonRpcConnection:
        """Connect to this node's server through its Unix socket. Raises OSError."""
        return jsonrpc.connect_unix(self.database_socket_path(db), timeout)

    def query_server_state(self, db: Database, address: str, timeout: float) -> jsonrpc.ServerState | None:
        """Query the ``_Server`` row of the server at ``address`` from this node, within ``timeout`` real seconds.

        Raises :class:`jsonrpc.Refused`, or an OSError such as ConnectionRefusedError or TimeoutError.
        """
        deadline = time.monotonic() + timeout
        real_address = self.network.to_real_addresses(address)
        connected = jsonrpc.connect_tcp(self.network.socket(self.name), real_address, db.client_port, timeout)
        with contextlib.closing(connected) as connection:
            return jsonrpc.server_state(connection, db, max(0.001, deadline - time.monotonic()))

    # -- files --------------------------------------------------------------------------------------------------

    def wipe(self, names: tuple[str, ...] = ()) -> bool:
        paths = [path for path in self.databases.iterdir() if not names or path.name in names]
        for path in paths:
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path, ignore_errors=True)
            else:
                path.unlink(missing_ok=True)
        return bool(paths)

    def set_aside(self, names: tuple[str, ...]) -> list[str]:
        paths = [self.databases / name for name in names if (self.databases / name).exists()]
        return [path.rename(path.with_name(f"{path.name}.aside-{time.time_ns()}")).name for path in paths]

    def damage(self, db: Database) -> bool:
        path = self.database_path(db)
        if not path.exists():
            return False
        path.unlink()  # Create a new file, because a running server keeps writing to the file that it has open.
        path.write_bytes(b"\0" * 4096)
        return True

    def truncate(self, db: Database) -> bool:
        path = self.database_path(db)
        content = path.read_bytes() if path.exists() else b""
        if content.count(b"\nOVSDB CLUSTER ") == 0:
            return False
        path.unlink()
        path.write_bytes(content[:-TRUNCATED_BYTES])
        return True

    def append_zeros(self, db: Database) -> None:
        if self.database_path(db).exists():
            with self.database_path(db).open("ab") as file:
                file.write(bytes(APPENDED_ZEROS))

    def write_empty_header(self, db: Database) -> None:
        self.header_path(db).touch()

    def _read_all_files(self) -> dict[str, bytes]:
        return {name: (self.databases / name).read_bytes() for name in self.file_names()}

    def save_copy(self) -> bool:
        self._saved_copy = self._read_all_files()
        return bool(self._saved_copy)

    def differs_from_copy(self) -> bool:
        return self._saved_copy is not None and self._saved_copy != self._read_all_files()

    def restore_copy(self) -> None:
        self.wipe()
        for name, content in (self._saved_copy or {}).items():
            (self.databases / name).write_bytes(content)

    def file_names(self) -> tuple[str, ...]:
        return tuple(sorted(name for name in os.listdir(self.databases) if not name.startswith(".")))

    # -- faults -------------------------------------------------------------------------------------------------

    def find_running_server(self, database: Database) -> subprocess.Popen[bytes] | None:
        """Return the process of the server of ``database``, or None if it is dead or paused."""
        process = self.servers.get(database)
        if process is None or process.poll() is not None or process.pid in self.paused_pids:
            return None
        return process

    def _running_servers(self) -> list[tuple[Database, int]]:
        """Return the database and process ID of each running server."""
        return [(db, process.pid) for db, process in self.servers.items() if process.poll() is None]

    def add_disk_fault(self, kind: FaultKind) -> bool:
        if kind is FaultKind.FORGET:
            return self.disk.start_losing_writes()
        if kind is FaultKind.DISK_FULL:
            return self.disk.fill(self._running_servers())
        return self.disk.slow_down(SYNCS_LATE * self._scale, self._running_servers())

    def clear_faults(self) -> bool:
        had_faults = super().clear_faults()
        return self.disk.clear_faults(self._running_servers()) or had_faults

    def lose_power(self) -> None:
        self.disk.lose_power()

    def count_fault_effects(self, kind: FaultKind) -> int:
        match kind:
            case FaultKind.DISK_FULL:
                return self.disk.count_rejected_writes()
            case FaultKind.SLOW_DISK:
                return self.disk.count_delayed_syncs()
            case FaultKind.FORGET:
                return self.disk.reverted_files
        return super().count_fault_effects(kind)


class ContainerProcesses:
    """All processes of one container. After :meth:`kill` no process can be added."""

    def __init__(self, host: ProcessMachine) -> None:
        self._host = host
        self._lock = threading.Lock()
        self._running: dict[int, subprocess.Popen[bytes]] = {}
        self._killed = False
        self.paused = False

    def start(self, command: Sequence[str], *, log: str) -> subprocess.Popen[bytes]:
        """Start a daemon and redirect its output to the file ``log``. Raises :class:`Over` or OSError."""
        # Check before opening the log file, because that would truncate the log of the next container.
        if self._killed:
            raise Over
        with (self._host.log / log).open("wb") as log_file:
            return self._add(command, stdout=log_file, stderr=log_file, directory=self._host.root)

    def run_tool(self, *command: str, patience: float | None = TOOL_TIMEOUT) -> ToolOutput:
        """Run a tool to completion, with a timeout of ``patience`` real seconds, or without one for None.

        Raises :class:`Over` if the container is killed in the meantime.
        """
        process = self._add(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        out, error = collect_output(process, patience)
        with self._lock:
            self._running.pop(process.pid, None)
            if self._killed:
                raise Over
        self._host.disk.record_tool_error(_decode_output(error))
        return ToolOutput(process.returncode, _decode_output(out), _decode_output(error))

    def kill(self) -> bool:
        """Kill all processes, including paused ones, and wait for them to exit. Return whether any were running."""
        with self._lock:
            self._killed = True
            running = list(self._running.values())
            self._running.clear()
        alive = [process for process in running if process.poll() is None]
        for process in alive:
            process.kill()
        for process in alive:
            process.wait()
        self._host.on_process_change()
        return bool(alive)

    def stop(self) -> None:
        """Send SIGTERM to all processes, and kill those that still run after :data:`GRACE_PERIOD` seconds.

        Unlike after :meth:`kill`, new processes can be started afterwards.
        """
        with self._lock:
            running = list(self._running.values())
            self._running.clear()
        for process in running:
            process.terminate()
        deadline = time.monotonic() + GRACE_PERIOD
        for process in running:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(timeout=max(0.0, deadline - time.monotonic()))
            process.kill()
            process.wait()
        self._host.on_process_change()

    def pause(self, stop: bool) -> bool:
        """Send SIGSTOP (if ``stop`` is true) or SIGCONT to all processes, and return whether their state changed."""
        with self._lock:
            alive = [process for process in self._running.values() if process.poll() is None]
            if not alive or self.paused == stop:
                return False
            self.paused = stop
            for process in alive:
                process.send_signal(signal.SIGSTOP if stop else signal.SIGCONT)
            self._host.paused_pids = frozenset(process.pid for process in alive if stop)
        self._host.on_process_change()
        return True

    def pids(self) -> list[int]:
        with self._lock:
            return [process.pid for process in self._running.values() if process.poll() is None]

    def _add(self, command: Sequence[str], **options: Any) -> subprocess.Popen[bytes]:
        with self._lock:
            if self._killed:
                raise Over
            process = self._host.start(command, **options)
            self._running[process.pid] = process
            return process


def _decode_output(data: bytes) -> str:
    return data.decode(errors="replace").rstrip("\n")
