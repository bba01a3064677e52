"""Terminate the processes that a lab's command has started, including background jobs and daemons.

A process group is not sufficient, because an interactive shell puts each job into its own group. Instead, descendants
are found through their parents. On Linux, orphans are also found through an environment variable that they inherit.
"""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from enum import IntEnum
from pathlib import Path
from typing import NamedTuple

_PROC = Path("/proc")
_POLL_SECONDS = 0.05
_EXEC_SECONDS = 1.0
"""The longest wait for a process to finish ``execve``."""
_MAX_ENVIRONMENT_BYTES = 6 << 20
"""Linux's limit for the arguments and the environment of a program."""


class _Field(IntEnum):
    """The numbers that proc_pid_stat(5) gives to the fields of /proc/PID/stat."""

    STATE = 3
    PARENT = 4
    MEMORY_SIZE = 23
    CODE_START = 26
    ENVIRONMENT_START = 50
    ENVIRONMENT_END = 51


class _Process(NamedTuple):
    pid: int
    parent: int
    is_marked: bool = False


def create_marker() -> str:
    """Return a unique name for an environment variable. A nested lab adds its own marker and keeps this one."""
    return f"_OVNSWAP_LAB_{os.urandom(8).hex()}"


def terminate_descendants(command: subprocess.Popen[bytes], marker: str, grace_seconds: float) -> set[int]:
    """Terminate ``command`` and its descendants, and return the IDs of those that are still running.

    ``marker`` is a variable in the command's environment. Processes have ``grace_seconds`` to exit after each signal.
    """
    running = _find_descendants({command.pid} if command.poll() is None else set(), marker)
    for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGKILL):  # An interactive shell ignores SIGTERM.
        deadline = time.monotonic() + grace_seconds
        _send_signal(running, number)
        while running and time.monotonic() < deadline:
            time.sleep(_POLL_SECONDS)
            running = _find_descendants(running, marker)
            if number == signal.SIGKILL:  # Until now, a trap was allowed to start commands for its cleanup.
                _send_signal(running, number)
    command.poll()
    return running


def _send_signal(pids: set[int], number: signal.Signals) -> None:
    for pid in sorted(pids):
        with suppress(ProcessLookupError, PermissionError):
            os.kill(pid, number)


def _find_descendants(known: set[int], marker: str) -> set[int]:
    """Return the running processes that are in ``known`` or have the variable ``marker``, and their descendants."""
    children, pending = defaultdict[int, list[int]](list), list[int]()
    for process in _read_proc(marker) if (_PROC / "self/stat").exists() else _run_ps():
        children[process.parent].append(process.pid)
        if process.is_marked or process.pid in known:
            pending.append(process.pid)
    found = set[int]()
    while pending:
        pid = pending.pop()
        found.add(pid)
        pending += children.pop(pid, [])
    return found


def _read_proc(marker: str) -> Iterator[_Process]:
    for entry in _PROC.glob("[0-9]*"):
        environment = b""
        with suppress(OSError, LookupError):  # The environment of another user's process is not readable.
            environment = _read_environment(entry)
        with suppress(OSError, LookupError):  # The process has just exited.
            stat = _read_stat(entry)
            if stat[_Field.STATE] not in (b"Z", b"X"):
                yield _Process(int(entry.name), int(stat[_Field.PARENT]), f"{marker}=".encode() in environment)


def _read_environment(entry: Path) -> bytes:
    """Return a process's environment. During ``execve`` it reads as empty, which would hide a starting daemon."""
    deadline = time.monotonic() + _EXEC_SECONDS
    while True:
        # A single read cannot be cut short by an execve, unlike a series of reads.
        with (entry / "environ").open("rb", buffering=0) as file:
            environment = file.read(_MAX_ENVIRONMENT_BYTES)
        if environment or _has_no_environment(_read_stat(entry)) or time.monotonic() >= deadline:
            return environment
        time.sleep(0.001)


def _has_no_environment(stat: dict[int, bytes]) -> bool:
    if stat[_Field.MEMORY_SIZE] == b"0":  # This is a kernel thread, or a process that has exited.
        return True
    is_loaded = stat[_Field.CODE_START] != b"0"  # execve sets this address after it has copied the environment.
    return is_loaded and stat[_Field.ENVIRONMENT_START] == stat[_Field.ENVIRONMENT_END]


def _read_stat(entry: Path) -> dict[int, bytes]:
    after_name = (entry / "stat").read_bytes().rpartition(b")")[2]  # The name can contain spaces and parentheses.
    return dict(enumerate(after_name.split(), start=_Field.STATE))


def _run_ps() -> Iterator[_Process]:
    command = ["ps", "-A", "-o", "pid=", "-o", "ppid=", "-o", "state="]
    for line in subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines():
        pid, parent, state = line.split()
        if not state.startswith("Z"):
            yield _Process(int(pid), int(parent))
