"""Set up the user's environment for a lab, and terminate the processes that the lab's command leaves behind.

The environment is a directory with a kubeconfig and wrapper programs.

The remaining processes include background jobs and daemons. They are found through their parents, because an
interactive shell puts each job into its own process group. On Linux, orphans are also found through an environment
variable that they inherit.
"""

import json
import os
import shutil
import signal
import subprocess
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from enum import IntEnum
from pathlib import Path
from typing import NamedTuple

from harness.emulator.running_labs import (
    COMMAND_LOG,
    INFO_FILE,
    KUBECONFIG,
    KUBECTL_PLUGIN,
    PROGRAMS_MODULE,
    build_launcher_script,
    install_programs,
    labs_directory,
    read_bundled_file,
)
from harness.emulator.server.app import ApiServer
from harness.errors import BadInput

WRAPPED_PROGRAMS = ("kubectl", "ssh", "sleep")

_PROC = Path("/proc")
_POLL_SECONDS = 0.05
_EXEC_SECONDS = 1.0
"""The longest wait for a process to finish ``execve``."""
_MAX_ENVIRONMENT_BYTES = 6 << 20
"""Linux's limit for the arguments and the environment of a program."""


class LoggedCommand(NamedTuple):
    """A command that the user ran: its time in seconds since the epoch, and its arguments."""

    at: float
    words: tuple[str, ...]


@contextmanager
def state_directory(server: ApiServer) -> Iterator[Path]:
    """Create the lab's state directory, accessible only to its owner, and remove it on exit."""
    path = labs_directory() / str(os.getpid())
    shutil.rmtree(path, ignore_errors=True)
    try:
        path.mkdir(parents=True, mode=0o700)
        server.write_kubeconfig(path / KUBECONFIG)
        (path / INFO_FILE).write_text(json.dumps({"url": server.url, "pid": os.getpid()}), encoding="utf-8")
        (path / COMMAND_LOG).touch()
        (path / "bin").mkdir()
        (path / PROGRAMS_MODULE).write_text(read_bundled_file(PROGRAMS_MODULE), encoding="utf-8")
        programs = {
            name: build_launcher_script(name, str(path))
            for name in WRAPPED_PROGRAMS
            if name == "ssh" or shutil.which(name)
        }
        if shutil.which(KUBECTL_PLUGIN) is None:
            programs[KUBECTL_PLUGIN] = read_bundled_file(KUBECTL_PLUGIN)
        install_programs(programs, path / "bin")
    except OSError as error:
        shutil.rmtree(path, ignore_errors=True)
        raise BadInput(
            f"cannot write to {path}: {error.strerror}", todo="set XDG_STATE_HOME to a writable directory"
        ) from None
    try:
        yield path
    finally:
        shutil.rmtree(path, ignore_errors=True)


def build_environment(path: Path, speed: float, base_environment: Mapping[str, str]) -> dict[str, str]:
    """Return a copy of the environment ``base_environment`` in which kubectl, ssh and sleep use the lab."""
    variables = dict(base_environment)
    variables |= {
        "KUBECONFIG": str(path / KUBECONFIG),
        # Over a WebSocket, kubectl discards output that arrives before it has created its streams, and the lab replies
        # fast enough for that. With SPDY, the client opens each stream first.
        "KUBECTL_REMOTE_COMMAND_WEBSOCKETS": "false",
        "NO_PROXY": ",".join(filter(None, (base_environment.get("NO_PROXY"), "127.0.0.1"))),
        "OVNSWAP_LAB": str(path),
        "OVNSWAP_LAB_KUBECTL": shutil.which("kubectl") or "kubectl",
        "OVNSWAP_LAB_SPEED": f"{speed:g}",
        "PATH": f"{path / 'bin'}:{base_environment.get('PATH', os.defpath)}",
    }
    variables.pop("OVNSWAP_LAB_INSIDE", None)
    return variables


def read_command_log(path: Path) -> list[LoggedCommand]:
    """Return the logged commands in order. Only kubectl and ssh commands are logged."""
    fields = iter((path / COMMAND_LOG).read_bytes().decode(errors="replace").split("\0")[:-1])
    commands = []
    for timestamp in fields:
        rest = tuple(next(fields, "") for _ in range(int(next(fields, "0"))))
        commands.append(LoggedCommand(float(timestamp), rest if rest[:1] == ("ssh",) else ("kubectl", *rest)))
    return commands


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
