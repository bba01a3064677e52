"""Disk faults for servers that run as local processes.

- Full disk: RLIMIT_FSIZE prevents files from growing, and SIGXFSZ is ignored. write(2) then fails with EFBIG instead
  of ENOSPC, which ovsdb-server handles the same way. Unlike on a real full disk, a snapshot can still be written if it
  is smaller than the old file.
- Slow disk: strace(1) delays each fsync(2) of the servers.
- Lost writes: on power failure, the files revert to their contents at the start of the fault.
"""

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
from harness.executors.ovsdb.processes import Spawner

FULL_DISK_FILE_LIMIT = 64
"""The size limit for a new file on a simulated full disk, in bytes.

It is not zero because a server must still write its pidfile, which is on another disk in production.
"""

ATTACH_TIMEOUT = 10.0
"""The timeout for strace to attach to a server, in real seconds."""

FILE_TOO_LARGE_MESSAGE = "write failed (File too large)"

type RunningServer = tuple[Database, int]
"""The database and process ID of a running ovsdb-server."""


def can_delay_syncs() -> bool:
    """Return whether strace is installed and may trace processes other than its children (ptrace(2), Yama)."""
    if shutil.which("strace", path=requirements.search_path()) is None:
        return False
    scope = Path("/proc/sys/kernel/yama/ptrace_scope")
    return not scope.exists() or scope.read_text().strip() == "0" or os.geteuid() == 0


class FaultyDisk:
    """The fault state of the disk that holds the database directory ``databases`` and the log directory ``log``."""

    def __init__(self, databases: Path, log: Path, spawner: Spawner) -> None:
        self.full = False
        self.sync_delay = 0.0
        self.reverted_files = 0
        self._databases = databases
        self._log = log
        self._spawner = spawner
        self._saved_files: dict[str, bytes] | None = None
        self._tracers: list[subprocess.Popen[bytes]] = []
        self._traces = 0

    # -- full ---------------------------------------------------------------------------------------------------

    def fill(self, servers: Sequence[RunningServer]) -> bool:
        """Simulate a full disk, and return whether the fault was not already active."""
        if self.full:
            return False
        self.full = True
        for database, pid in servers:
            self._rotate_log(database)
            resource.prlimit(pid, resource.RLIMIT_FSIZE, (self._file_size(database), resource.RLIM_INFINITY))
        return True

    def limit_prefix(self, command: Sequence[str]) -> tuple[str, ...]:
        """Return the command prefix that applies the full-disk limit to ``command``, or () if the disk is not full."""
        if not self.full:
            return ()
        database = next((db for db in DATABASES if command[-1].endswith(db.file)), None)
        if command[0] == "ovsdb-server" and database is not None:
            self._rotate_log(database)
            return ("prlimit", f"--fsize={self._file_size(database)}:", "--")
        return ("prlimit", f"--fsize={FULL_DISK_FILE_LIMIT}:", "--")

    def count_rejected_writes(self) -> int:
        """Return the number of rejected writes, based on the server logs and tool output."""
        logs = (*self._log.glob("ovsdb-server-*.log*"), *self._log.glob("refused-*"))
        return sum(path.read_text(errors="replace").count(FILE_TOO_LARGE_MESSAGE) for path in logs)

    def record_tool_error(self, description: str) -> None:
        """Count a rejected write if ``description``, the error output of a tool, shows that it hit the size limit."""
        if self.full and "File too large" in description:
            path = self._log / f"refused-{time.monotonic_ns()}"
            path.write_text(f"{FILE_TOO_LARGE_MESSAGE}\n")

    def _file_size(self, database: Database) -> int:
        path = self._databases / database.file
        return path.stat().st_size if path.exists() else FULL_DISK_FILE_LIMIT

    def _rotate_log(self, database: Database) -> None:
        """Move the log's contents to another file, so that the server can keep logging under the size limit."""
        path = self._log / f"ovsdb-server-{database}.log"
        if path.exists():
            with path.with_suffix(".log.before").open("ab") as before:
                before.write(path.read_bytes())
            os.truncate(path, 0)

    # -- slow ---------------------------------------------------------------------------------------------------

    def slow_down(self, seconds: float, servers: Sequence[RunningServer]) -> bool:
        """Delay each sync of the servers by ``seconds`` real seconds. Return False if syncs are already delayed."""
        if self.sync_delay:
            return False
        self.sync_delay = seconds
        for database, pid in servers:
            self.attach_tracer(database, pid)
        return True

    def attach_tracer(self, database: Database, pid: int) -> None:
        """Apply an active slow-disk fault to a server, and wait until strace has attached."""
        if not self.sync_delay:
            return
        self._traces += 1
        calls = "fsync,fdatasync,sync_file_range"
        trace = self._log / f"syncs-{database}-{self._traces}"
        delay = f"inject={calls}:delay_enter={round(self.sync_delay * 1e6)}"
        command = ("strace", "-f", "-q", "-p", str(pid), "-e", f"trace={calls}", "-e", delay, "-o", str(trace))
        self._tracers.append(self._spawner.start(command))
        deadline = time.monotonic() + ATTACH_TIMEOUT
        with suppress(OSError):  # The process may have exited.
            while "TracerPid:\t0\n" in Path(f"/proc/{pid}/status").read_text() and time.monotonic() < deadline:
                time.sleep(0.005)

    def count_delayed_syncs(self) -> int:
        """Return the number of fsync calls that the slow-disk fault has delayed."""
        return sum(path.read_text(errors="replace").count("(DELAYED)") for path in self._log.glob("syncs-*"))

    # -- lost writes ---------------------------------------------------------------------------------------------------

    def start_losing_writes(self) -> bool:
        """Start the lost-writes fault by saving the files that :meth:`lose_power` will restore.

        Return False if the fault is already active.
        """
        if self._saved_files is not None:
            return False
        self._saved_files = {path.name: path.read_bytes() for path in self._files()}
        return True

    def lose_power(self) -> None:
        """Revert the files if the lost-writes fault is active. Call this after the servers have exited."""
        if self._saved_files is None:
            return
        for path in self._files():
            saved = self._saved_files.get(path.name)
            self.reverted_files += path.read_bytes() != (saved or b"")
            path.unlink()
            if saved is not None:
                path.write_bytes(saved)

    def _files(self) -> list[Path]:
        return [path for path in sorted(self._databases.iterdir()) if not path.name.startswith(".")]

    # -- cleanup -------------------------------------------------------------------------------------------------------

    def clear_faults(self, servers: Sequence[RunningServer]) -> bool:
        """Clear all disk faults, and return whether any were active."""
        had_faults = self.full or self.sync_delay > 0 or self._saved_files is not None
        self.full, self.sync_delay, self._saved_files = False, 0.0, None
        for _, pid in servers:
            resource.prlimit(pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
        for tracer in self._tracers:
            tracer.terminate()  # strace detaches from the server before it exits.
            tracer.wait()
        self._tracers.clear()
        return had_faults
