"""Start and inspect child processes, with Linux system calls and /proc.

All children are started from one thread that lives as long as the run. A child's parent-death signal is tied to the
thread that started it, and the child inherits that thread's network namespace. With one long-lived thread, the children
die when this process does, even if it is killed.
"""

import os
import queue
import subprocess
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import IO, Any

from harness.executors.ovsdb.clock import run_into_future
from harness.executors.ovsdb.requirements import search_path

RUN_VARIABLE = "OVNSWAP_RUN"
"""The environment variable that names the run directory. It is set for every child process."""


def open_current_netns() -> int:
    """Open and return a file descriptor for the calling thread's network namespace."""
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)


def create_netns() -> int:
    """Create an anonymous network namespace and return its file descriptor.

    The kernel deletes the namespace once no process or descriptor refers to it. Raises OSError, with EPERM if the
    process lacks CAP_SYS_ADMIN.
    """

    def make() -> int:
        os.unshare(os.CLONE_NEWNET)
        return open_current_netns()

    # Use a temporary thread, because unshare moves the calling thread into the new namespace.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(make).result()


@contextmanager
def enter_netns(namespace: int | None, original_namespace: int | None) -> Iterator[None]:
    """Run the block in ``namespace``, then switch back to ``original_namespace``. If either is None, do not switch.

    Sockets and processes created in the block remain in the namespace.
    """
    if namespace is None or original_namespace is None:
        yield
        return
    os.setns(namespace, os.CLONE_NEWNET)
    try:
        yield
    finally:
        os.setns(original_namespace, os.CLONE_NEWNET)


def network_inode(namespace: int) -> int:
    """Return the inode number that identifies a namespace in ``/proc/PID/ns/net``."""
    return os.fstat(namespace).st_ino


def pid_namespace() -> int:
    return os.stat("/proc/self/ns/pid").st_ino


def start_ticks(pid: int) -> int | None:
    """Return a process's start time in clock ticks since boot, or None if the process has exited.

    The start time distinguishes the process from a later one that reuses its PID.
    """
    try:
        text = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8", errors="replace")
    except OSError:
        return None
    fields = text.rpartition(")")[2].split()
    return int(fields[19]) if fields[0] not in ("Z", "X") else None


def processes_with_variable(variable: str, value: str) -> list[int]:
    """Return the live processes that were started with ``variable=value``, skipping those that cannot be inspected."""
    assignment = f"{variable}={value}".encode()
    pids = _find_processes(lambda entry: assignment in (entry / "environ").read_bytes().split(b"\0"))
    return [pid for pid in pids if start_ticks(pid) is not None]


def processes_in_namespaces(namespaces: Collection[int]) -> list[int]:
    """Return the processes in the network namespaces with these inodes, skipping those that cannot be inspected."""
    return _find_processes(lambda entry: (entry / "ns" / "net").stat().st_ino in namespaces) if namespaces else []


def _find_processes(matches: Callable[[Path], bool]) -> list[int]:
    pids = []
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            pids += [int(entry.name)] if matches(entry) else []
    return sorted(pids)


class Spawner:
    """A thread that starts child processes.

    ``mark`` is the value of :data:`RUN_VARIABLE`. With ``outlive``, the children keep running after this process exits.
    """

    def __init__(self, mark: str, *, outlive: bool = False) -> None:
        self._environment = {**os.environ, "PATH": search_path(), RUN_VARIABLE: mark, "LC_ALL": "C.UTF-8"}
        self.translate_addresses: Callable[[str], str] = str
        """A function that is applied to each argument and each extra environment value before a program starts."""
        self._prefix = () if outlive else ("setpriv", "--pdeathsig", "KILL", "--")
        self._jobs: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._home: int | None = None
        self._thread = threading.Thread(target=self._work, name="spawner", daemon=True)
        self._thread.start()

    def start(
        self,
        command: Sequence[str],
        *,
        network: int | None = None,
        environment: Mapping[str, str] | None = None,
        stdin: int | IO[Any] = subprocess.DEVNULL,
        stdout: int | IO[Any] = subprocess.DEVNULL,
        stderr: int | IO[Any] = subprocess.DEVNULL,
        directory: Path | None = None,
    ) -> subprocess.Popen[bytes]:
        """Start ``command`` in a new session, so that Ctrl-C in the terminal does not reach it. Raises OSError.

        ``network`` is the file descriptor of a network namespace, or None for the current namespace.
        """

        def spawn() -> subprocess.Popen[bytes]:
            with enter_netns(network, self._home if network is not None else None):
                return subprocess.Popen(
                    [*self._prefix, *map(self.translate_addresses, command)],
                    stdin=stdin,
                    stdout=stdout,
                    stderr=stderr,
                    cwd=directory,
                    env={
                        **self._environment,
                        **{name: self.translate_addresses(text) for name, text in (environment or {}).items()},
                    },
                    start_new_session=True,
                    restore_signals=False,  # Keep SIGXFSZ ignored, so that write(2) fails on a simulated full disk.
                )

        started: Future[subprocess.Popen[bytes]] = Future()
        self._jobs.put(partial(run_into_future, spawn, started))
        while not started.done():
            if not self._thread.is_alive() and not started.done():
                raise OSError("cannot start a process because the run has ended")
            wait([started], timeout=1.0)
        return started.result()

    def run(self, command: Sequence[str], text: str = "", *, network: int | None = None) -> str:
        """Run a command with ``text`` as its input, and return its output.

        Raises OSError with the command's error output if it fails.
        """
        pipe = subprocess.PIPE
        process = self.start(command, network=network, stdin=pipe, stdout=pipe, stderr=pipe)
        out, stderr = process.communicate(text.encode(), timeout=30)
        if process.returncode != 0:
            raise OSError(f"{' '.join(command)}: {stderr.decode(errors='replace').strip()}")
        return out.decode(errors="replace")

    def stop(self) -> None:
        """Stop the thread, which kills the remaining children unless ``outlive`` is set. Safe to call twice."""
        self._jobs.put(None)
        self._thread.join()

    def _work(self) -> None:
        if Path("/proc/thread-self/ns/net").exists():
            self._home = open_current_netns()
        while (job := self._jobs.get()) is not None:
            job()
        if self._home is not None:
            os.close(self._home)
            self._home = None


def collect_output(process: subprocess.Popen[bytes], timeout: float | None) -> tuple[bytes, bytes]:
    """Return the process's stdout and stderr. The process is killed after ``timeout`` real seconds."""
    try:
        return process.communicate(timeout=timeout)
    except subprocess.TimeoutExpired:
        process.kill()
        return process.communicate()
