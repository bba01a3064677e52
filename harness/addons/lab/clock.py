"""Map between wall-clock time and the simulated cluster's time, which may run faster.

API objects have wall-clock timestamps, regardless of the cluster's speed. The ages that kubectl computes therefore
match the ages that the API server prints.
"""

from __future__ import annotations

import asyncio
import math
import time
from bisect import bisect_right
from collections.abc import Callable
from typing import Any

from harness.addons.lab.protocols import LabCluster

STEP = 1.0
"""The interval in cluster seconds at which watchers receive changes while time is skipped."""

TICK = 0.05
"""The interval in wall-clock seconds at which the cluster is advanced."""

LAG = 1.0
"""The maximum wall-clock delay, in seconds, that the cluster catches up on in one advance."""

REQUEST = 0.05
"""The duration of each request, in cluster seconds."""

OFTEN = 20
"""The repetition threshold for slowing down a command.

After twice this many identical calls, each call takes longer. Otherwise a loop without a sleep would not reach the time
limit in practice.
"""

DAY = 86400.0
"""Seconds per day. A run starts at midnight UTC, so its timestamps have today's date and are reproducible all day."""


class Times:
    """A clock that advances cluster time at ``speed`` times the rate of wall-clock time.

    ``wall`` returns the wall-clock time in seconds since the epoch. The callbacks in ``passed`` and ``looks`` run
    whenever cluster time advances. Callbacks that query servers belong in ``looks``.
    """

    in_turn = False
    """Whether requests are handled sequentially, which is needed for clients that run on cluster time."""

    def __init__(self, cluster: LabCluster, speed: float = 1.0, wall: Callable[[], float] = time.time) -> None:
        self.speed = speed
        self.passed: list[Callable[[], None]] = []
        self.looks: list[Callable[[], None]] = []
        self.repeated = 0
        """The number of earlier calls of the current command."""
        self.step = math.inf
        """The maximum number of cluster seconds between two runs of the callbacks."""
        self.tick = TICK
        self._cluster = cluster
        self._wall = wall
        self._known = [(cluster.kube.now(), wall())]

    def advance(self) -> None:
        """Advance the cluster to the current time. If the machine cannot keep up, the cluster runs slower."""
        at, when = self._known[-1]
        behind = at + (self._wall() - when) * self.speed - self._cluster.kube.now()
        most = LAG * self.speed
        self._run(min(behind, most), most)
        if behind > most:
            self._known.append((self._cluster.kube.now(), self._wall()))

    def begin_request(self) -> None:
        """Update the cluster time at the start of a request."""
        self.advance()

    async def turn(self, _what: str, *, takes_time: bool = True) -> None:
        """Wait until a request may be handled."""
        self.begin_request()

    async def sleep(self, seconds: float, *, limit: bool = False) -> None:
        """Wait for ``seconds`` of cluster time. ``limit`` marks the wait as a timeout for a concurrent operation."""
        await asyncio.sleep(seconds / self.speed)
        self.advance()

    async def wait_until(self, is_over: Callable[[], bool]) -> None:
        """Wait until ``is_over`` returns true, checking once per cluster second."""
        while not is_over():
            await self.sleep(STEP)

    async def within(self, seconds: float, is_over: Callable[[], bool]) -> bool:
        """Return whether ``is_over`` becomes true within ``seconds`` of cluster time."""
        over = asyncio.create_task(self.sleep(seconds, limit=True))
        ends = asyncio.create_task(self.wait_until(is_over))
        try:
            await asyncio.wait({over, ends}, return_when=asyncio.FIRST_COMPLETED)
            return ends.done()
        finally:
            over.cancel()
            ends.cancel()

    async def ask(self, question: Callable[[], Any]) -> Any:
        """Call ``question``, a function that queries servers, and return its result."""
        return question()

    async def go(self) -> None:
        """Advance cluster time until the task is cancelled."""
        while True:
            self.advance()
            await asyncio.sleep(self.tick)

    def skip(self, seconds: float) -> None:
        """Advance cluster time by ``seconds`` immediately, for a caller that is only waiting for time to pass."""
        self.advance()
        self._run(seconds, STEP)
        self._known.append((self._cluster.kube.now(), self._wall()))

    def _run(self, seconds: float, at_once: float) -> None:
        while seconds > 0:
            step = min(seconds, at_once, self.step)
            self._cluster.sleep(step)
            seconds -= step
            for call in (*self.passed, *self.looks):
                call()

    def wall_of(self, at: float) -> float:
        """Convert the simulated Kubernetes time ``at`` to seconds since the epoch.

        Times before the start of the lab are converted at a speed of 1.
        """
        if at < self._known[0][0]:
            return self._known[0][1] + at - self._known[0][0]
        number = bisect_right(self._known, at, key=lambda known: known[0]) - 1
        began, when = self._known[number]
        found = when + (at - began) / self.speed
        return min(found, self._known[number + 1][1]) if number + 1 < len(self._known) else found

    def at(self, when: float) -> float:
        """Convert the wall-clock time ``when`` to simulated Kubernetes time. This is the inverse of :meth:`wall_of`."""
        number = max(0, bisect_right(self._known, when, key=lambda known: known[1]) - 1)
        began, since = self._known[number]
        found = began + (when - since) * self.speed
        return min(found, self._known[number + 1][0]) if number + 1 < len(self._known) else found

    def stamp(self, at: float) -> str:
        """Format the simulated time ``at`` as an API timestamp: RFC 3339, in whole seconds."""
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(int(self.wall_of(at))))

    def now(self) -> float:
        """Return the wall-clock time in seconds since the epoch."""
        return self._wall()


class Over(Exception):
    """An interpreted script has reached its time limit or was stopped."""


class PlayedTimes(Times):
    """The clock of an interpreted script, which advances only when the script sends a request or waits.

    The clock raises :class:`Over` when cluster time reaches ``until`` or when ``stopped`` returns true. ``patience``
    limits each wait, in cluster seconds. No time passes while ``frozen`` is set.
    """

    def __init__(self, cluster: LabCluster) -> None:
        began, today = cluster.kube.now(), time.time() // DAY * DAY
        super().__init__(cluster, 1.0, lambda: today + cluster.kube.now() - began)
        self.until, self.patience, self.frozen = math.inf, math.inf, False
        self.stopped: Callable[[], bool] = lambda: False

    def advance(self) -> None:
        """Do nothing, because this clock does not follow wall-clock time."""

    def begin_request(self) -> None:
        self._pass(REQUEST * max(1, self.repeated // OFTEN) ** 2)

    async def sleep(self, seconds: float, *, limit: bool = False) -> None:
        self._pass(min(seconds, self.patience))

    async def within(self, seconds: float, is_over: Callable[[], bool]) -> bool:
        for _ in range(0 if self.frozen else math.ceil(min(seconds, self.patience) / STEP)):
            self._pass(STEP)
            if is_over():
                return True
        return False

    def _pass(self, seconds: float) -> None:
        left = self.until - self._cluster.now()
        self._run(0 if self.frozen else min(seconds, left), seconds)
        if seconds >= left or self.stopped():
            raise Over
