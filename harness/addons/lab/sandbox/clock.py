"""The clock for a sandboxed script. Cluster time advances only while the script waits or sends requests."""

from __future__ import annotations

import asyncio
import heapq
import math
import mmap
import struct
from collections.abc import Callable
from pathlib import Path

from harness.addons.lab.clock import STEP, PlayedTimes, Times
from harness.executors.sim.executor import SimulatedExecutor

LOOK = 0.003
"""The interval in seconds between idle checks while the script may be waiting for cluster time."""

SELDOM = 0.015
"""The interval in seconds between idle checks while the script is not waiting for cluster time."""

SETTLES = 0.15
"""The time in seconds for which a connected client must be idle after a request before cluster time advances.

kubectl checks every 0.1 s of wall-clock time whether its cache has synced (client-go, tools/cache).
"""

SETTLES_WITHIN = 3.0
"""The maximum wait in seconds for a client to settle after a request, because some clients are never idle for long."""

LOOKS = 3
"""The number of consecutive checks that must find the script idle before cluster time advances."""

LEAP = 30.0
"""The size of a time step when no client is watching, in cluster seconds."""

AT_ONCE = 60.0
"""The maximum advance before checking whether the script is still waiting, in cluster seconds."""

OWN = 0.3
"""The idle time in seconds after which a script with no known wait is assumed to be sleeping by other means."""


class DrivenTimes(PlayedTimes):
    """A clock that advances cluster time when the sandboxed script is idle.

    Attributes:
        rests: Returns None if the script is running, or a number that stays the same while it is idle.
        connected: Returns whether a client is connected.
        watched: Returns whether a client needs to see every change.
        version: Returns a number that changes when an object changes.
    """

    def __init__(self, cluster: SimulatedExecutor, *, in_turn: bool = False) -> None:
        """Create the clock. With ``in_turn``, concurrent requests are handled one by one in a deterministic order."""
        super().__init__(cluster)
        self.rests: Callable[[], int | None] = lambda: None
        self.connected: Callable[[], bool] = lambda: False
        self.watched: Callable[[], bool] = lambda: False
        self.version: Callable[[], int] = lambda: 0
        self.until = math.inf
        """The simulated Kubernetes time at which the clock stops."""
        self.in_turn = in_turn
        self._requests = 0
        self._waiting: list[tuple[str, int, asyncio.Future[None]]] = []
        self._sleepers: list[tuple[float, int, bool, asyncio.Future[None]]] = []
        self._lookers: list[tuple[Callable[[], bool], asyncio.Future[None]]] = []

    def show(self, path: Path) -> None:
        """Publish the current time in a memory-mapped file that sandboxed programs can read."""
        path.write_bytes(bytes(8))
        with path.open("r+b") as file:
            shown = mmap.mmap(file.fileno(), 8)

        def write() -> None:
            shown[:] = struct.pack("d", self.now())

        write()
        self.passed.append(write)

    def begin_request(self) -> None:
        self._requests += 1
        super().begin_request()

    async def turn(self, what: str, *, takes_time: bool = True) -> None:
        if self.in_turn:
            mine: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            self._requests += 1
            heapq.heappush(self._waiting, (what, self._requests, mine))
            await mine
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
        looker = is_over, done
        self._lookers.append(looker)
        try:
            await done
        finally:
            self._lookers.remove(looker)

    within = Times.within

    async def go(self) -> None:
        looks, before, loop = 0, (-1, 0), asyncio.get_running_loop()
        asked = rests_since = loop.time()
        settled = False
        while True:
            while self._sleepers and self._sleepers[0][3].done():  # Drop cancelled waits.
                heapq.heappop(self._sleepers)
            awaited = bool(self._waiting or self._lookers) or self.watched()
            awaited = awaited or any(not limit for _, _, limit, _ in self._sleepers)
            await asyncio.sleep(LOOK if awaited else SELDOM)
            if before[0] != self._requests:
                asked, settled, looks, before = loop.time(), False, 0, (self._requests, 0)
            rests = self.rests()
            if rests is None or rests != before[1]:
                rests_since, looks, before = loop.time(), 0, (self._requests, rests or 0)
                continue
            looks += 1  # A client is briefly idle after each request, so a single idle check is not enough.
            settled = settled or loop.time() - rests_since >= SETTLES or loop.time() - asked >= SETTLES_WITHIN
            if self.connected() and not settled:
                continue
            if awaited and looks >= (1 if self._waiting else LOOKS):
                if self._waiting:
                    _end(heapq.heappop(self._waiting)[2])
                else:
                    self._go_on()
                looks = 0
            elif not awaited and looks * SELDOM > OWN:
                self._pass(STEP)

    def _go_on(self) -> None:
        """Advance to the next time at which a waiting program may be able to continue."""
        latest = self._cluster.kube.now() + AT_ONCE
        wanted = min(self._sleepers[0][0], latest) if self._sleepers else latest
        before = self.version()
        while (left := min(wanted, self.until) - self._cluster.kube.now()) > 1e-6:
            self._pass(min(left, STEP if self.watched() or self._lookers else LEAP))
            over = [done for is_over, done in self._lookers if is_over()]
            for done in over:
                _end(done)
            if over or (self.watched() and self.version() != before):
                break
        while self._sleepers and self._sleepers[0][0] <= self._cluster.kube.now() + 1e-6:
            _end(heapq.heappop(self._sleepers)[3])

    def _pass(self, seconds: float) -> None:
        self._run(seconds, seconds)


def _end(waiting: asyncio.Future[None]) -> None:
    """Complete a future unless it is already done or cancelled."""
    if not waiting.done():
        waiting.set_result(None)
