"""The clock for a sandboxed script. Simulated time advances only while the script waits or sends requests."""

import asyncio
import heapq
import math
import mmap
import struct
from collections.abc import Callable
from pathlib import Path

from harness.emulator.clock import FAST_FORWARD_STEP_SECONDS, LabClock, ScriptClock
from harness.executors.sim.executor import SimulatedExecutor

FAST_POLL_INTERVAL = 0.003
"""The interval in seconds between idle checks while the script may be waiting for simulated time."""

SLOW_POLL_INTERVAL = 0.015
"""The interval in seconds between idle checks while the script is not waiting for simulated time."""

SETTLE_TIME = 0.15
"""The time in seconds for which a connected client must be idle after a request before simulated time advances.

kubectl checks every 0.1 s of wall-clock time whether its cache has synced (client-go, tools/cache).
"""

SETTLE_TIMEOUT = 3.0
"""The maximum wait in seconds for a client to become idle after a request. Some clients are never idle for long."""

IDLE_CHECKS = 3
"""The number of consecutive checks that must find the script idle before simulated time advances."""

UNWATCHED_STEP_SECONDS = 30.0
"""The size of a time step when no client is watching, in simulated seconds."""

MAX_ADVANCE = 60.0
"""The maximum advance before checking whether the script is still waiting, in simulated seconds."""

ASSUME_SLEEP_AFTER = 0.3
"""The idle time in seconds after which simulated time advances although the script has not requested a wait.

The script is then assumed to sleep in a way that the lab does not intercept.
"""


class SandboxClock(ScriptClock):
    """A clock that advances simulated time when the sandboxed script is idle.

    Attributes:
        idle_marker: Returns None if the script is running, or a number that stays the same while it is idle.
        connected: Returns whether a client is connected to the API server.
        watched: Returns whether a client has an open watch, and so needs to see every change.
        version: Returns a number that changes when a watched object changes.
    """

    def __init__(self, cluster: SimulatedExecutor, *, in_turn: bool = False) -> None:
        """Create the clock. With ``in_turn``, concurrent requests are handled one by one in a deterministic order."""
        super().__init__(cluster)
        self.idle_marker: Callable[[], int | None] = lambda: None
        self.connected: Callable[[], bool] = lambda: False
        self.watched: Callable[[], bool] = lambda: False
        self.version: Callable[[], int] = lambda: 0
        self.until = math.inf
        """The simulated Kubernetes time at which the clock stops."""
        self.is_sequential = in_turn
        self._requests = 0
        self._waiting: list[tuple[str, int, asyncio.Future[None]]] = []
        self._sleepers: list[tuple[float, int, bool, asyncio.Future[None]]] = []
        self._condition_waits: list[tuple[Callable[[], bool], asyncio.Future[None]]] = []

    def publish_time(self, path: Path) -> None:
        """Publish the current time in a memory-mapped file that sandboxed programs can read."""
        path.write_bytes(bytes(8))
        with path.open("r+b") as file:
            memory = mmap.mmap(file.fileno(), 8)

        def write() -> None:
            memory[:] = struct.pack("d", self.now())

        write()
        self.tick_callbacks.append(write)

    def begin_request(self) -> None:
        self._requests += 1
        super().begin_request()
        if not self.is_sequential:
            # Otherwise, one busy job would keep the others asleep, and background jobs would never overlap.
            for wakeup, _, is_limit, done in self._sleepers:
                if not is_limit and wakeup <= self._cluster.kube.now() + 1e-6:
                    _complete_future(done)

    async def wait_for_turn(self, description: str, *, takes_time: bool = True) -> None:
        if self.is_sequential:
            ready: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            self._requests += 1
            heapq.heappush(self._waiting, (description, self._requests, ready))
            await ready
        if takes_time:
            self.begin_request()
        else:
            self._requests += 1

    async def sleep(self, seconds: float, *, limit: bool = False) -> None:
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._requests += 1
        heapq.heappush(self._sleepers, (self._cluster.kube.now() + seconds, self._requests, limit, done))
        await done

    async def wait_until(self, is_over: Callable[[], bool]) -> None:
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        entry = is_over, done
        self._condition_waits.append(entry)
        try:
            await done
        finally:
            self._condition_waits.remove(entry)

    within = LabClock.within

    async def run_forever(self) -> None:
        idle_checks, before, loop = 0, (-1, 0), asyncio.get_running_loop()
        last_request = idle_since = loop.time()
        settled = False
        while True:
            while self._sleepers and self._sleepers[0][3].done():  # Drop cancelled waits.
                heapq.heappop(self._sleepers)
            awaited = bool(self._waiting or self._condition_waits) or self.watched()
            awaited = awaited or any(not limit for _, _, limit, _ in self._sleepers)
            await asyncio.sleep(FAST_POLL_INTERVAL if awaited else SLOW_POLL_INTERVAL)
            if before[0] != self._requests:
                last_request, settled, idle_checks, before = loop.time(), False, 0, (self._requests, 0)
            marker = self.idle_marker()
            if marker is None or marker != before[1]:
                idle_since, idle_checks, before = loop.time(), 0, (self._requests, marker or 0)
                continue
            idle_checks += 1  # A client is briefly idle after each request, so a single idle check is not enough.
            settled = settled or loop.time() - idle_since >= SETTLE_TIME or loop.time() - last_request >= SETTLE_TIMEOUT
            if self.connected() and not settled:
                continue
            if awaited and idle_checks >= (1 if self._waiting else IDLE_CHECKS):
                if self._waiting:
                    _complete_future(heapq.heappop(self._waiting)[2])
                else:
                    self._advance_to_next_wakeup()
                idle_checks = 0
            elif not awaited and idle_checks * SLOW_POLL_INTERVAL > ASSUME_SLEEP_AFTER:
                self._advance_by(FAST_FORWARD_STEP_SECONDS)

    def _advance_to_next_wakeup(self) -> None:
        """Advance to the next time at which a waiting program may be able to continue."""
        latest = self._cluster.kube.now() + MAX_ADVANCE
        wakeup = min(self._sleepers[0][0], latest) if self._sleepers else latest
        before = self.version()
        while (remaining := min(wakeup, self.until) - self._cluster.kube.now()) > 1e-6:
            self._advance_by(
                min(
                    remaining,
                    FAST_FORWARD_STEP_SECONDS if self.watched() or self._condition_waits else UNWATCHED_STEP_SECONDS,
                )
            )
            satisfied = [done for is_over, done in self._condition_waits if is_over()]
            for done in satisfied:
                _complete_future(done)
            if satisfied or (self.watched() and self.version() != before):
                break
        while self._sleepers and self._sleepers[0][0] <= self._cluster.kube.now() + 1e-6:
            _complete_future(heapq.heappop(self._sleepers)[3])

    def _advance_by(self, seconds: float) -> None:
        self._run(seconds, seconds)


def _complete_future(waiting: asyncio.Future[None]) -> None:
    """Complete a future unless it is already done or cancelled."""
    if not waiting.done():
        waiting.set_result(None)
