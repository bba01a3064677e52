"""Linux system calls that Python 3.11 lacks, and process information from /proc."""

from __future__ import annotations

import ctypes
import os
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


def _check_libc_result(result: int, operation: str) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{operation}: {os.strerror(number)}")


def open_current_netns() -> int:
    """Open and return a file descriptor for the calling thread's network namespace."""
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)


def create_netns() -> int:
    """Create an anonymous network namespace and return its file descriptor.

    The kernel deletes the namespace once no process or descriptor refers to it. Raises OSError, with EPERM if the
    process lacks CAP_SYS_ADMIN.
    """

    def make() -> int:
        _check_libc_result(_libc.unshare(CLONE_NEWNET), "unshare")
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
    _check_libc_result(_libc.setns(namespace, CLONE_NEWNET), "setns")
    try:
        yield
    finally:
        _check_libc_result(_libc.setns(original_namespace, CLONE_NEWNET), "setns back")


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
