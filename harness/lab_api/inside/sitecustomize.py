"""Python imports this by itself: in a sandbox its clocks, sleeps and time limits are of the cluster's time, which goes
on when all programs wait. What waits in C alone (a socket's own time limit) still goes by the machine's clock.
The lab learns what is called from where."""

import datetime
import math
import mmap
import os
import random
import selectors
import shutil
import struct
import sys
import threading
import time
import traceback
from contextlib import suppress
from typing import Any

import programs  # type: ignore[import-not-found]

POLLS = 0.05
"""Who sleeps for less looks again and again whether something has happened, as Ansible does all the time."""
LOOKS = 1.0
"""Seconds between two such looks."""
SHOWN = "/lab/clock"
"""The cluster's time, as the lab writes it: seconds since 1970."""

clock: mmap.mmap | None = None
with suppress(OSError), open(SHOWN, "rb") as shown:
    clock = mmap.mmap(shown.fileno(), 8, access=mmap.ACCESS_READ)
real_datetime, real_select, real_wait = datetime.datetime, selectors.DefaultSelector.select, threading.Condition.wait


def now() -> float:
    assert clock is not None, "only then it is called"
    found: float = struct.unpack("d", clock)[0]
    return found


def sleep(seconds: float) -> None:
    programs.wait(seconds if seconds >= POLLS else LOOKS)


def select(self, timeout=None):  # type: ignore[no-untyped-def]
    """What asyncio waits with."""
    found = real_select(self, None if timeout is None else 0)
    if found or timeout is None or timeout <= 0:
        return found
    with programs.alarm("sleep", math.ceil(timeout * 1000) / 1000) as over:
        self.register(over, selectors.EVENT_READ)
        try:
            found = real_select(self, None)
        finally:
            self.unregister(over)
    return [one for one in found if one[0].fileobj is not over]


def wait(self, timeout=None):  # type: ignore[no-untyped-def]
    """What queues, events and futures wait with: as in threading, but that an alarm ends it."""
    if timeout is None or timeout <= 0:
        return real_wait(self, timeout)
    waiter, expired = threading.Lock(), []
    waiter.acquire()
    self._waiters.append(waiter)
    state = self._release_save()
    over = programs.alarm("sleep", timeout)

    def expire() -> None:
        with suppress(ValueError, OSError):
            if over.recv(1):
                self._waiters.remove(waiter)  # unless somebody has notified it just now
                expired.append(True)
                waiter.release()

    threading.Thread(target=expire, daemon=True).start()
    try:
        waiter.acquire()
    finally:
        with suppress(OSError):
            over.shutdown(2)
        over.close()
        self._acquire_restore(state)
    return not expired


class Kind(type):
    def __instancecheck__(cls, one: object) -> bool:
        return isinstance(one, real_datetime)


class Datetime(datetime.datetime, metaclass=Kind):
    @classmethod
    def now(cls, tz=None):  # type: ignore[no-untyped-def]
        return cls.fromtimestamp(now(), tz)

    @classmethod
    def utcnow(cls):  # type: ignore[no-untyped-def]
        return cls.utcfromtimestamp(now())


def of_now(function):  # type: ignore[no-untyped-def]
    """``function`` of the module time, which takes the present if it is given no seconds."""
    return lambda seconds=None: function(now() if seconds is None else seconds)


time.sleep = sleep  # type: ignore[assignment]
if clock is not None:
    began = now()
    time.time, time.monotonic = now, lambda: now() - began + 1000.0
    time.time_ns, time.monotonic_ns = lambda: int(now() * 1e9), lambda: int(time.monotonic() * 1e9)
    time.perf_counter, time.perf_counter_ns = time.monotonic, time.monotonic_ns
    real_gettime, real_strftime, real_asctime = time.clock_gettime, time.strftime, time.asctime
    CLOCKS = {time.CLOCK_REALTIME: now, time.CLOCK_MONOTONIC: time.monotonic, time.CLOCK_BOOTTIME: time.monotonic}
    time.clock_gettime = lambda which: CLOCKS[which]() if which in CLOCKS else real_gettime(which)
    time.clock_gettime_ns = lambda which: int(time.clock_gettime(which) * 1e9)
    for name in ("gmtime", "localtime", "ctime"):  # static, as logging keeps one of them in a class
        setattr(time, name, staticmethod(of_now(getattr(time, name))))  # type: ignore[no-untyped-call]
    time.strftime = lambda form, *when: real_strftime(form, *(when or [time.localtime()]))
    time.asctime = lambda *when: real_asctime(*(when or [time.localtime()]))
    threading._time = time.monotonic  # type: ignore[attr-defined]  # it has taken the machine's already
    selectors.DefaultSelector.select = select  # type: ignore[method-assign]
    threading.Condition.wait = wait  # type: ignore[method-assign]
    datetime.datetime = Datetime  # type: ignore[misc]
    random.seed(0)


CALLS = ("subprocess.Popen", "os.system", "http.client.send")


def called(event: str, arguments: tuple[Any, ...]) -> None:
    if event in CALLS:
        frames = traceback.walk_stack(None)
        if lines := [line for frame, line in frames if frame.f_code.co_filename == sys.argv[0]]:
            programs.tell(lines)
        if event == "subprocess.Popen":
            name, words, folder = os.fsdecode(arguments[0]), map(os.fsdecode, arguments[1]), arguments[2] or ""
            if shutil.which(os.path.join(os.fsdecode(folder), name) if "/" in name else name) is None:
                programs.tell(lines, *words, how="lacking")


sys.addaudithook(called)
