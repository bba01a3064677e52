"""Make Python's clocks, sleeps and timeouts use simulated time in a sandbox. Python imports this module at startup.

Simulated time advances when all programs are waiting. Signal timers, SimpleQueue and C extensions still use the host's
clock. This module also reports to the lab which script lines start processes and send HTTP requests.
"""

import _thread
import datetime
import math
import mmap
import os
import random
import select
import selectors
import shutil
import socket
import struct
import sys
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import programs  # type: ignore[import-not-found]

POLL_THRESHOLD = 0.05
"""The threshold in seconds below which a sleep is treated as part of a polling loop, as is common in Ansible."""
POLL_INTERVAL = 1.0
"""The polling interval that replaces such short sleeps, in simulated seconds."""
CLOCK_FILE = "/lab/clock"
"""The file in which the lab publishes the simulated time, in seconds since the epoch."""

clock: mmap.mmap | None = None
with suppress(OSError), open(CLOCK_FILE, "rb") as shown:
    clock = mmap.mmap(shown.fileno(), 8, access=mmap.ACCESS_READ)
real_datetime, real_wait, real_join = datetime.datetime, threading.Condition.wait, threading.Thread.join
real_select, real_poll = select.select, select.poll


def now() -> float:
    assert clock is not None, "only then it is called"
    seconds: float = struct.unpack("d", clock)[0]
    return seconds


def sleep(seconds: float) -> None:
    # Libraries also sleep, such as subprocess with a timeout. Those sleeps are not steps of the script.
    caller = sys._getframe(1).f_code.co_filename
    is_library = "/lib/python" in caller or "ANSIBLE_INVENTORY" in os.environ
    is_ansible_task = caller.endswith(("ansible/plugins/action/pause.py", "ansible/modules/wait_for.py"))
    word = "pause" if is_ansible_task or not is_library else "sleep"
    programs.wait(seconds if seconds >= POLL_THRESHOLD else POLL_INTERVAL, word, list_script_lines())


def list_script_lines() -> list[int]:
    """Return the script's lines in the current call stack, innermost first."""
    if "ANSIBLE_INVENTORY" in os.environ:
        return []  # Keep the location of the task, which the callback plugin has reported.
    frames = traceback.walk_stack(sys._getframe())
    return [line for frame, line in frames if frame.f_code.co_filename == sys.argv[0]]


def set_alarm(seconds: float) -> socket.socket:
    """Return a socket that becomes readable up to 1 ms after ``seconds`` of simulated time.

    The delay matters because the subprocess module keeps polling until its timeout is exceeded, not just reached.
    """
    timer: socket.socket = programs.alarm("sleep", math.floor(seconds * 1000 + 1) / 1000)
    return timer


def select_files(reads: Any, writes: Any, errors: Any, timeout: float | None = None) -> Any:
    ready = real_select(reads, writes, errors, None if timeout is None else 0)
    if any(ready) or not timeout:
        return ready
    with set_alarm(timeout) as timer:
        ready = real_select([*reads, timer], writes, errors)
    return [file for file in ready[0] if file is not timer], *ready[1:]


class Poll:
    """A ``select.poll`` that uses simulated time.

    asyncio, sockets, subprocess and the kubernetes package's exec rely on it.
    """

    def __init__(self) -> None:
        self._real = real = real_poll()
        self.register, self.modify, self.unregister = real.register, real.modify, real.unregister

    def poll(self, milliseconds: float | None = None) -> list[tuple[int, int]]:
        if milliseconds is None or milliseconds <= 0:
            return self._real.poll(milliseconds)
        if ready := self._real.poll(0):
            return ready
        with set_alarm(milliseconds / 1000) as timer:
            self.register(timer, select.POLLIN)
            try:
                return [event for event in self._real.poll() if event[0] != timer.fileno()]
            finally:
                self.unregister(timer)


def with_cluster_timeout(read: Callable[..., Any], not_yet: type[OSError]) -> Callable[..., Any]:
    """Wrap the socket method ``read`` so that its timeout uses simulated time.

    ``not_yet`` is the exception that a non-blocking ``read`` raises if no data is available.
    """

    def limited(self: socket.socket, *arguments: Any, **options: Any) -> Any:
        while timeout := self.gettimeout():
            self.settimeout(0)
            try:
                with suppress(not_yet):
                    return read(self, *arguments, **options)
            finally:
                self.settimeout(timeout)
            waiting = Poll()
            waiting.register(self, select.POLLIN)
            if not waiting.poll(timeout * 1000):
                raise TimeoutError("timed out")
        return read(self, *arguments, **options)

    return limited


def retry_until(seconds: float, attempt: Callable[[], bool]) -> bool:
    """Call ``attempt`` until it returns true, and return whether it did so within ``seconds`` of simulated time.

    Locks and threads must be polled like this, because the lab's alarm socket cannot interrupt a wait for them.
    """
    end, pause = now() + seconds, 0.001
    while not attempt():
        if (remaining := end - now()) < 0.001:
            return False
        programs.wait(min(pause, remaining))
        pause = min(4 * pause, POLL_INTERVAL)
    return True


class Lock:
    make: Any = staticmethod(_thread.allocate_lock)

    def __init__(self) -> None:
        self._real = self.make()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)

    def acquire(self, blocking: bool = True, timeout: float = -1) -> Any:
        if blocking and timeout > 0:
            return retry_until(timeout, lambda: self._real.acquire(False))
        return self._real.acquire(blocking, timeout)

    __enter__ = acquire

    def __exit__(self, *_: object) -> None:
        self._real.release()


class RLock(Lock):
    make = _thread.RLock


def join(self: threading.Thread, timeout: float | None = None) -> None:
    real_join(self, None if timeout is None else 0)
    retry_until(timeout or 0, lambda: not self.is_alive())


def wait(self, timeout=None):  # type: ignore[no-untyped-def]
    """Wait like ``Condition.wait``, but with a timeout in simulated time. Queues, events and futures use this."""
    if timeout is None or timeout <= 0:
        return real_wait(self, timeout)
    waiter, expired = _thread.allocate_lock(), []
    waiter.acquire()
    self._waiters.append(waiter)
    state = self._release_save()
    timer = programs.alarm("sleep", timeout)

    def expire() -> None:
        with suppress(ValueError, OSError):
            if timer.recv(1):
                self._waiters.remove(waiter)  # This raises ValueError if the waiter was just notified.
                expired.append(True)
                waiter.release()

    threading.Thread(target=expire, daemon=True).start()
    try:
        waiter.acquire()
    finally:
        with suppress(OSError):
            timer.shutdown(2)
        timer.close()
        self._acquire_restore(state)
    return not expired


class DatetimeMeta(type):
    def __instancecheck__(cls, one: object) -> bool:
        return isinstance(one, real_datetime)


class Datetime(datetime.datetime, metaclass=DatetimeMeta):
    @classmethod
    def now(cls, tz=None):  # type: ignore[no-untyped-def]
        return cls.fromtimestamp(now(), tz)

    @classmethod
    def utcnow(cls):  # type: ignore[no-untyped-def]
        return cls.utcfromtimestamp(now())


def default_to_cluster_time(function):  # type: ignore[no-untyped-def]
    """Wrap a function of the time module so that its argument defaults to the simulated time."""
    return lambda seconds=None: function(now() if seconds is None else seconds)


time.sleep = sleep  # type: ignore[assignment]
if clock is not None:
    import ssl

    began = now()
    time.time, time.monotonic = now, lambda: now() - began + 1000.0
    time.time_ns, time.monotonic_ns = lambda: int(now() * 1e9), lambda: int(time.monotonic() * 1e9)
    time.perf_counter, time.perf_counter_ns = time.monotonic, time.monotonic_ns
    real_gettime, real_strftime, real_asctime = time.clock_gettime, time.strftime, time.asctime
    CLOCKS = {time.CLOCK_REALTIME: now, time.CLOCK_MONOTONIC: time.monotonic, time.CLOCK_BOOTTIME: time.monotonic}
    time.clock_gettime = lambda which: CLOCKS[which]() if which in CLOCKS else real_gettime(which)
    time.clock_gettime_ns = lambda which: int(time.clock_gettime(which) * 1e9)
    # Use staticmethod because logging stores one of these as a class attribute.
    for name in ("gmtime", "localtime", "ctime"):
        setattr(time, name, staticmethod(default_to_cluster_time(getattr(time, name))))  # type: ignore[no-untyped-call]
    time.strftime = lambda form, *when: real_strftime(form, *(when or [time.localtime()]))
    time.asctime = lambda *when: real_asctime(*(when or [time.localtime()]))
    threading._time = time.monotonic  # type: ignore[attr-defined]  # threading has already imported the host's clock.
    for owner, name, ours in (
        (selectors, "DefaultSelector", selectors.PollSelector),
        (selectors.PollSelector, "_selector_cls", Poll),
        (select, "select", select_files),
        (select, "poll", Poll),
        (socket.socket, "recv", with_cluster_timeout(socket.socket.recv, BlockingIOError)),
        (socket.socket, "recv_into", with_cluster_timeout(socket.socket.recv_into, BlockingIOError)),
        (ssl.SSLSocket, "read", with_cluster_timeout(ssl.SSLSocket.read, ssl.SSLWantReadError)),
        (threading, "Lock", Lock),
        (threading, "RLock", RLock),
        (threading.Thread, "join", join),
        (threading.Condition, "wait", wait),
        (datetime, "datetime", Datetime),
    ):
        setattr(owner, name, ours)
    random.seed(0)


AUDITED_EVENTS = ("subprocess.Popen", "os.system", "http.client.send")


def audit_hook(event: str, arguments: tuple[Any, ...]) -> None:
    if event in AUDITED_EVENTS:
        lines = list_script_lines()
        if lines:
            programs.tell(lines)
        if event == "subprocess.Popen":
            name, args, folder = os.fsdecode(arguments[0]), map(os.fsdecode, arguments[1]), arguments[2] or ""
            if shutil.which(os.path.join(os.fsdecode(folder), name) if "/" in name else name) is None:
                programs.tell(lines, *args, how="lacking")


sys.addaudithook(audit_hook)
