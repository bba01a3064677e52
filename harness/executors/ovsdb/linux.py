"""The few Linux calls that Python 3.11 does not have, and what /proc says of processes."""

from __future__ import annotations

import ctypes
import os
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


def _check(result: int, what: str) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{what}: {os.strerror(number)}")


def own_network() -> int:
    """A descriptor of the calling thread's network namespace."""
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)


def new_network() -> int:
    """A descriptor of a new, nameless network namespace: it is gone with the last process and descriptor that uses it.

    Raises OSError (EPERM without CAP_SYS_ADMIN).
    """

    def make() -> int:
        _check(_libc.unshare(CLONE_NEWNET), "unshare")
        return own_network()

    with ThreadPoolExecutor(1) as thread:  # it ends in that namespace
        return thread.submit(make).result()


@contextmanager
def inside(namespace: int | None, home: int | None) -> Iterator[None]:
    """Run the block in ``namespace``, and return to ``home`` afterwards; None for both does nothing.

    Sockets and processes that are made in the block stay in the namespace.
    """
    if namespace is None or home is None:
        yield
        return
    _check(_libc.setns(namespace, CLONE_NEWNET), "setns")
    try:
        yield
    finally:
        _check(_libc.setns(home, CLONE_NEWNET), "setns back")


def network_inode(namespace: int) -> int:
    """What identifies a namespace in ``/proc/PID/ns/net``."""
    return os.fstat(namespace).st_ino


def pid_namespace() -> int:
    return os.stat("/proc/self/ns/pid").st_ino


def start_ticks(pid: int) -> int | None:
    """When a process started, in clock ticks since boot, to tell it from a later one with the same number. None: it has
    ended."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8", errors="replace")
    except OSError:
        return None
    fields = text.rpartition(")")[2].split()
    return int(fields[19]) if fields[0] not in ("Z", "X") else None


def processes_with(variable: str, value: str) -> list[int]:
    """Living processes that were started with ``variable=value`` in their environment, as far as we may look."""
    wanted = f"{variable}={value}".encode()
    found = _processes(lambda entry: wanted in (entry / "environ").read_bytes().split(b"\0"))
    return [pid for pid in found if start_ticks(pid) is not None]


def processes_in(namespaces: Collection[int]) -> list[int]:
    """Processes in network namespaces of these inodes, as far as we may look."""
    return _processes(lambda entry: (entry / "ns" / "net").stat().st_ino in namespaces) if namespaces else []


def _processes(is_wanted: Callable[[Path], bool]) -> list[int]:
    found = []
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            found += [int(entry.name)] if is_wanted(entry) else []
    return sorted(found)
