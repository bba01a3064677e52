"""Create the temporary directory of each ``ovsdb`` lab (its run directory), and clean up after killed runs.

A directory's name identifies its owner by PID namespace, PID and start time. The next run removes a directory whose
owner has exited, and kills the processes whose ``OVNSWAP_RUN`` variable still names it. It skips directories that are
marked as kept, or that belong to another user or PID namespace.
"""

import contextlib
import os
import re
import shutil
import signal
import tempfile
import time
from pathlib import Path

from harness.executors.ovsdb import processes
from harness.executors.ovsdb.processes import RUN_VARIABLE

KEEP_MARKER = "kept"
_DIRECTORY_NAME_PATTERN = re.compile(r"ovnswap-(?P<pidns>\d+)-(?P<pid>\d+)-(?P<start>\d+)-\w+")
_MAX_BASE_LENGTH = 48
"""The maximum length of the base directory's path. Socket paths under it must fit in 107 bytes."""


def base_directory() -> Path:
    """Return the parent of the run directories: the temporary directory, or /tmp if that is too long for sockets."""
    default = tempfile.gettempdir()
    return Path(default if len(default) <= _MAX_BASE_LENGTH else "/tmp")


def make_run_directory() -> Path:
    """Create and return a run directory that this process owns."""
    pid = os.getpid()
    prefix = f"ovnswap-{processes.pid_namespace()}-{pid}-{processes.start_ticks(pid)}-"
    return Path(tempfile.mkdtemp(prefix=prefix, dir=base_directory()))


def mark_as_kept(directory: Path) -> None:
    """Mark ``directory`` so that later runs do not remove it or kill its processes."""
    (directory / KEEP_MARKER).touch()


def remove_abandoned_directories() -> tuple[Path, ...]:
    """Remove this user's abandoned run directories and their processes, and return the removed paths."""
    removed = []
    for directory in sorted(base_directory().glob("ovnswap-*")):
        if _is_abandoned(directory):
            remove(directory)
            removed.append(directory)
    return tuple(removed)


def remove(directory: Path) -> None:
    """Kill the processes of a run, then remove its directory.

    Raises ValueError if ``directory`` is not named like a run directory, so that nothing else can be deleted.
    """
    if _DIRECTORY_NAME_PATTERN.fullmatch(directory.name) is None:
        raise ValueError(f"{str(directory)!r} is not a run directory")
    kill_run_processes(directory)
    shutil.rmtree(directory, ignore_errors=True)


def kill_run_processes(directory: Path) -> None:
    """Send SIGKILL to every process of a run, and wait up to five seconds for them to exit."""
    deadline = time.monotonic() + 5.0
    while (pids := find_run_processes(directory)) and time.monotonic() < deadline:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.005)


def find_run_processes(directory: Path) -> list[int]:
    """Return the IDs of a run's live processes."""
    return processes.processes_with_variable(RUN_VARIABLE, str(directory))


def _is_abandoned(directory: Path) -> bool:
    match = _DIRECTORY_NAME_PATTERN.fullmatch(directory.name)
    try:
        status = directory.lstat()
    except OSError:
        return False
    if match is None or directory.is_symlink() or not directory.is_dir() or status.st_uid != os.geteuid():
        return False
    if int(match["pidns"]) != processes.pid_namespace() or (directory / KEEP_MARKER).exists():
        return False
    return processes.start_ticks(int(match["pid"])) != int(match["start"])
