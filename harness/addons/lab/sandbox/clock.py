"""Time for a script that runs by itself: the cluster's clock goes on when the script waits, and only then."""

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
"""Seconds between two looks whether the script waits, while it may wait for cluster time."""

SELDOM = 0.015
"""Seconds between two looks at a script that does not wait for cluster time."""

SETTLES = 0.15
"""Seconds for which a client that is still connected has to rest after a request before cluster time goes on: kubectl
looks every 0.1 s, by its own clock, whether its cache is filled (client-go, tools/cache)."""

SETTLES_WITHIN = 3.0
"""Seconds after a request from which on cluster time goes on all the same: some clients never rest for so long."""

LOOKS = 3
"""Looks in a row that must find the script waiting before cluster time goes on."""

LEAP = 30.0
"""Cluster seconds that pass at once where nobody watches."""

AT_ONCE = 60.0
"""Cluster seconds after which it is seen whether somebody still waits."""

OWN = 0.3
"""Seconds after which a script that waits for nobody we know is taken to sleep in a way of its own."""


class DrivenTimes(PlayedTimes):
    """``rests`` says whether the script waits: None if not, and the same number as long as it does. ``connected`` says
    whether a client is there, ``watched`` whether one wants to see every change; ``version`` changes when something
    has."""

    def __init__(self, cluster: SimulatedExecutor, *, in_turn: bool = False) -> None:
        """``in_turn``: of requests that come at once, one is answered after the other, always in the same order."""
        super().__init__(cluster)
        self.rests: Callable[[], int | None] = lambda: None
        self.connected: Callable[[], bool] = lambda: False
        self.watched: Callable[[], bool] = lambda: False
        self.version: Callable[[], int] = lambda: 0
        self.until = math.inf
        """On the simulated Kubernetes' clock: there time stands still."""
        self.in_turn = in_turn
        self._requests = 0
        self._waiting: list[tuple[str, int, asyncio.Future[None]]] = []
        self._sleepers: list[tuple[float, int, bool, asyncio.Future[None]]] = []
        self._lookers: list[tuple[Callable[[], bool], asyncio.Future[None]]] = []

    def show(self, path: Path) -> None:
        """Keep the time in a file, where programs in a sandbox read it."""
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
            while self._sleepers and self._sleepers[0][3].done():  # nobody waits for it any more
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
            looks += 1  # a client that has just sent something, or has its answer on the way, waits for a moment only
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
        """To the next moment at which somebody who waits may have something to do."""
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
    """Unless nobody waits any more."""
    if not waiting.done():
        waiting.set_result(None)
