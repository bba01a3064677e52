"""One node: its directories and the processes that run on it."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.cluster import Database
from harness.cluster.faults import SYNCS_LATE, FaultKind
from harness.executors.base_runtime import BaseMachine
from harness.executors.ovsdb import jsonrpc
from harness.executors.ovsdb.disk_faults import FaultyDisk
from harness.executors.ovsdb.network import Network
from harness.executors.ovsdb.spawner import Spawner, output_of

GRACE = 1.0
"""Real seconds between the request to end and the kill."""

TOOL_LIMIT = 30.0
"""Real seconds after which a tool that should end by itself is killed."""


class Over(Exception):
    """The container that wanted this has ended."""


@dataclass(frozen=True, slots=True)
class Output:
    """What a tool printed, and its exit code."""

    code: int
    out: str
    error: str


class Host(BaseMachine):
    """All its files are below ``root``. On its clock a cluster second takes ``scale`` real seconds."""

    def __init__(self, name: str, root: Path, network: Network, spawner: Spawner, scale: float) -> None:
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
        """The ovsdb-servers that were started last."""
        self._kept: dict[str, bytes] | None = None
        self._spawner = spawner
        self._scale = scale

    # -- names --------------------------------------------------------------------------------------------------

    def file(self, db: Database) -> Path:
        return self.databases / db.file

    def header(self, db: Database) -> Path:
        return self.databases / db.header

    def control(self, db: Database) -> Path:
        return self.run / f"ovn{db}_db.ctl"

    def socket(self, db: Database) -> Path:
        return self.run / f"ovn{db}_db.sock"

    @property
    def northd_control(self) -> Path:
        return self.run / "ovn-northd.ctl"

    # -- processes ----------------------------------------------------------------------------------------------

    def start(
        self, command: Sequence[str], variables: Mapping[str, str] | None = None, **options: Any
    ) -> subprocess.Popen[bytes]:
        """Start ``command`` where OVN's programs find what is on this node. ``options``: see :meth:`Spawner.start`."""
        places = {"RUNDIR": self.run, "LOGDIR": self.log, "DBDIR": self.databases}
        environment = {f"{of}_{name}": str(path) for of in ("OVS", "OVN") for name, path in places.items()}
        environment |= variables or {}
        command = [*self.disk.limit(command), *command]
        return self._spawner.start(
            command, network=self.network.namespace(self.name), environment=environment, **options
        )

    # -- what a client on this node would see ---------------------------------------------------------------------

    def local(self, db: Database, timeout: float) -> jsonrpc.Connection:
        """A connection to this node's server. Raises OSError."""
        return jsonrpc.connect_unix(self.socket(db), timeout)

    def ask(self, db: Database, address: str, timeout: float) -> jsonrpc.ServerState | None:
        """The ``_Server`` row of the server at ``address``, asked from this node within ``timeout`` real seconds.

        Raises OSError (ConnectionRefusedError, TimeoutError, ...) or :class:`jsonrpc.Refused`.
        """
        deadline = time.monotonic() + timeout
        place = self.network.real(address)
        connected = jsonrpc.connect_tcp(self.network.socket(self.name), place, db.client_port, timeout)
        with contextlib.closing(connected) as connection:
            return jsonrpc.server_state(connection, db, max(0.001, deadline - time.monotonic()))

    # -- files --------------------------------------------------------------------------------------------------

    def wipe(self, names: tuple[str, ...] = ()) -> bool:
        found = [path for path in self.databases.iterdir() if not names or path.name in names]
        for path in found:
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path, ignore_errors=True)
            else:
                path.unlink(missing_ok=True)
        return bool(found)

    def set_aside(self, names: tuple[str, ...]) -> list[str]:
        found = [self.databases / name for name in names if (self.databases / name).exists()]
        return [path.rename(path.with_name(f"{path.name}.aside-{time.time_ns()}")).name for path in found]

    def damage(self, db: Database) -> bool:
        path = self.file(db)
        if not path.exists():
            return False
        path.unlink()  # a server that has the file open goes on writing to the old one
        path.write_bytes(b"\0" * 4096)
        return True

    def _contents(self) -> dict[str, bytes]:
        return {name: (self.databases / name).read_bytes() for name in self.file_names()}

    def keep_copy(self) -> bool:
        self._kept = self._contents()
        return bool(self._kept)

    def differs_from_copy(self) -> bool:
        return self._kept is not None and self._kept != self._contents()

    def put_back(self) -> None:
        self.wipe()
        for name, content in (self._kept or {}).items():
            (self.databases / name).write_bytes(content)

    def file_names(self) -> tuple[str, ...]:
        return tuple(sorted(name for name in os.listdir(self.databases) if not name.startswith(".")))

    # -- faults -------------------------------------------------------------------------------------------------

    def _running(self) -> list[tuple[Database, int]]:
        """Database and process id of the servers that run."""
        return [(db, process.pid) for db, process in self.servers.items() if process.poll() is None]

    def hamper(self, kind: FaultKind) -> bool:
        if kind is FaultKind.FORGET:
            return self.disk.forget()
        if kind is FaultKind.DISK_FULL:
            return self.disk.fill(self._running())
        return self.disk.slow_down(SYNCS_LATE * self._scale, self._running())

    def mend(self) -> bool:
        was = super().mend()
        return self.disk.mend(self._running()) or was

    def lose_power(self) -> None:
        self.disk.lose_power()

    def felt(self, kind: FaultKind) -> int:
        match kind:
            case FaultKind.DISK_FULL:
                return self.disk.refused()
            case FaultKind.SLOW_DISK:
                return self.disk.delayed()
            case FaultKind.FORGET:
                return self.disk.forgotten
        return super().felt(kind)


class Processes:
    """All processes of one container. After :meth:`kill` no process can be added."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._lock = threading.Lock()
        self._running: dict[int, subprocess.Popen[bytes]] = {}
        self._over = False
        self.paused = False

    def start(self, command: Sequence[str], *, log: str) -> subprocess.Popen[bytes]:
        """A daemon, whose output goes to the file ``log``. Raises :class:`Over` or OSError."""
        if self._over:  # the file may be the next container's by now
            raise Over
        with (self._host.log / log).open("wb") as words:
            return self._add(command, stdout=words, stderr=words, directory=self._host.root)

    def tool(self, *command: str, patience: float | None = TOOL_LIMIT) -> Output:
        """Run a tool and wait for its end, at most ``patience`` real seconds (None: without limit).

        Raises :class:`Over` if the container is killed meanwhile.
        """
        process = self._add(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        out, error = output_of(process, patience)
        with self._lock:
            self._running.pop(process.pid, None)
            if self._over:
                raise Over
        self._host.disk.complained(_text(error))
        return Output(process.returncode, _text(out), _text(error))

    def kill(self) -> bool:
        """SIGKILL all, stopped ones too, and wait until they are gone. Returns whether anything ran."""
        with self._lock:
            self._over = True
            running = list(self._running.values())
            self._running.clear()
        alive = [process for process in running if process.poll() is None]
        for process in alive:
            process.kill()
        for process in alive:
            process.wait()
        return bool(alive)

    def stop(self) -> None:
        """Ask all processes to end, and kill the processes that still run after :data:`GRACE` seconds. More can be
        started afterwards."""
        with self._lock:
            running = list(self._running.values())
            self._running.clear()
        for process in running:
            process.terminate()
        deadline = time.monotonic() + GRACE
        for process in running:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(timeout=max(0.0, deadline - time.monotonic()))
            process.kill()
            process.wait()

    def pause(self, stop: bool) -> bool:
        """SIGSTOP or SIGCONT to all; returns whether anything was changed."""
        with self._lock:
            alive = [process for process in self._running.values() if process.poll() is None]
            if not alive or self.paused == stop:
                return False
            self.paused = stop
            for process in alive:
                process.send_signal(signal.SIGSTOP if stop else signal.SIGCONT)
            return True

    def pids(self) -> list[int]:
        with self._lock:
            return [process.pid for process in self._running.values() if process.poll() is None]

    def _add(self, command: Sequence[str], **options: Any) -> subprocess.Popen[bytes]:
        with self._lock:
            if self._over:
                raise Over
            process = self._host.start(command, **options)
            self._running[process.pid] = process
            return process


def _text(data: bytes) -> str:
    return data.decode(errors="replace").rstrip("\n")
