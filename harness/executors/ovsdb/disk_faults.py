"""Faults of a node's disk, for servers that are local processes: full, slow, forgetful.

**Full**: processes may not make a file larger (RLIMIT_FSIZE, with SIGXFSZ ignored), so that write(2) fails with EFBIG
in place of ENOSPC, which ovsdb-server treats alike. Unlike on a full disk, a snapshot that is smaller than the old file
can still be written. **Slow**: strace(1) delays each fsync(2) of the servers. **Forgetful**: when the power goes, the
files are put back as they were when the fault began.
"""

from __future__ import annotations

import os
import resource
import shutil
import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from harness.cluster import DATABASES, Database
from harness.executors.ovsdb import requirements
from harness.executors.ovsdb.spawner import Spawner

LEAST = 64
"""Bytes that a new file may have on a full disk: enough for a pidfile, which is on another disk in reality."""

ATTACHES_WITHIN = 10.0
"""Real seconds until strace must be attached to a server."""

TOO_LARGE = "write failed (File too large)"

Server = tuple[Database, int]
"""Database and process id of a running ovsdb-server."""


def can_slow() -> bool:
    """Whether strace is installed and may trace processes that are not its children (ptrace(2), Yama)."""
    if shutil.which("strace", path=requirements.search_path()) is None:
        return False
    scope = Path("/proc/sys/kernel/yama/ptrace_scope")
    return not scope.exists() or scope.read_text().strip() == "0" or os.geteuid() == 0


class FaultyDisk:
    """The disk below ``databases`` (files) and ``log`` (logs of the servers)."""

    def __init__(self, databases: Path, log: Path, spawner: Spawner) -> None:
        self.full = False
        self.slow = 0.0
        self.forgotten = 0
        self._databases = databases
        self._log = log
        self._spawner = spawner
        self._remembered: dict[str, bytes] | None = None
        self._tracers: list[subprocess.Popen[bytes]] = []
        self._traces = 0

    # -- full ---------------------------------------------------------------------------------------------------

    def fill(self, servers: Sequence[Server]) -> bool:
        """Make the disk full; returns whether it was not before."""
        if self.full:
            return False
        self.full = True
        for database, pid in servers:
            self._make_room_in_log(database)
            resource.prlimit(pid, resource.RLIMIT_FSIZE, (self._size(database), resource.RLIM_INFINITY))
        return True

    def limit(self, command: Sequence[str]) -> tuple[str, ...]:
        """The words to put before a command that is started on this node."""
        if not self.full:
            return ()
        database = next((db for db in DATABASES if command[-1].endswith(db.file)), None)
        if command[0] == "ovsdb-server" and database is not None:
            self._make_room_in_log(database)
            return ("prlimit", f"--fsize={self._size(database)}:", "--")
        return ("prlimit", f"--fsize={LEAST}:", "--")

    def refused(self) -> int:
        """The number of refused writes, from the logs of servers and the output of tools."""
        logs = (*self._log.glob("ovsdb-server-*.log*"), *self._log.glob("refused-*"))
        return sum(path.read_text(errors="replace").count(TOO_LARGE) for path in logs)

    def complained(self, words: str) -> None:
        """Count a refused write in a tool's output."""
        if self.full and "File too large" in words:
            path = self._log / f"refused-{time.monotonic_ns()}"
            path.write_text(f"{TOO_LARGE}\n")

    def _size(self, database: Database) -> int:
        path = self._databases / database.file
        return path.stat().st_size if path.exists() else LEAST

    def _make_room_in_log(self, database: Database) -> None:
        """Move the log's old content aside, so that the server can go on logging."""
        path = self._log / f"ovsdb-server-{database}.log"
        if path.exists():
            with path.with_suffix(".log.before").open("ab") as before:
                before.write(path.read_bytes())
            os.truncate(path, 0)

    # -- slow ---------------------------------------------------------------------------------------------------

    def slow_down(self, seconds: float, servers: Sequence[Server]) -> bool:
        """Delay every sync of the servers by ``seconds`` real seconds; returns whether that is new."""
        if self.slow:
            return False
        self.slow = seconds
        for database, pid in servers:
            self.started(database, pid)
        return True

    def started(self, database: Database, pid: int) -> None:
        """Apply the disk's faults to a server that was just started. Returns when its syncs are slow."""
        if not self.slow:
            return
        self._traces += 1
        calls = "fsync,fdatasync,sync_file_range"
        trace = self._log / f"syncs-{database}-{self._traces}"
        delay = f"inject={calls}:delay_enter={round(self.slow * 1e6)}"
        command = ("strace", "-f", "-q", "-p", str(pid), "-e", f"trace={calls}", "-e", delay, "-o", str(trace))
        self._tracers.append(self._spawner.start(command))
        deadline = time.monotonic() + ATTACHES_WITHIN
        with suppress(OSError):  # the process has ended
            while "TracerPid:\t0\n" in Path(f"/proc/{pid}/status").read_text() and time.monotonic() < deadline:
                time.sleep(0.005)

    def delayed(self) -> int:
        """How many syncs were delayed."""
        return sum(path.read_text(errors="replace").count("(DELAYED)") for path in self._log.glob("syncs-*"))

    # -- forgetful ----------------------------------------------------------------------------------------------

    def forget(self) -> bool:
        """Begin to forget what is written from now on; returns whether that is new."""
        if self._remembered is not None:
            return False
        self._remembered = {path.name: path.read_bytes() for path in self._files()}
        return True

    def lose_power(self) -> None:
        """Called after the servers have died: put back the files as a forgetful disk has them."""
        if self._remembered is None:
            return
        for path in self._files():
            kept = self._remembered.get(path.name)
            self.forgotten += path.read_bytes() != (kept or b"")
            path.unlink()
            if kept is not None:
                path.write_bytes(kept)

    def _files(self) -> list[Path]:
        return [path for path in sorted(self._databases.iterdir()) if not path.name.startswith(".")]

    # -- end ----------------------------------------------------------------------------------------------------

    def mend(self, servers: Sequence[Server]) -> bool:
        """End all faults; returns whether there was any."""
        was = self.full or self.slow > 0 or self._remembered is not None
        self.full, self.slow, self._remembered = False, 0.0, None
        for _, pid in servers:
            resource.prlimit(pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
        for tracer in self._tracers:
            tracer.terminate()  # strace detaches from its process first
            tracer.wait()
        self._tracers.clear()
        return was
