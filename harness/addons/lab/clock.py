"""The clock of people and the clock of the simulated cluster, which may go faster.

Objects carry the time of people: what happened a minute ago has a timestamp of a minute ago, however fast the cluster
goes. So ages that kubectl works out by itself agree with those that the API server prints.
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
"""Cluster seconds after which watchers get to see what has changed while time is skipped."""

TICK = 0.05
"""Seconds between two looks at the clock."""

LAG = 1.0
"""Seconds for which the cluster catches up at once, when nobody let time pass for longer."""

REQUEST = 0.05
"""Cluster seconds that each request takes."""

OFTEN = 20
"""From twice as many calls of the same command on each takes longer: nothing else would end a loop without a sleep."""

DAY = 86400.0
"""A run begins at midnight (UTC): its dates are of today, and the same all day."""


class Times:
    """Lets cluster time pass as wall time does, ``speed`` times as fast.

    ``wall`` is the clock of people, in seconds since 1970. ``passed`` and ``looks`` are called whenever cluster time
    has passed; those of ``looks`` ask servers.
    """

    in_turn = False
    """Whether requests are answered one after the other, for clients that have the cluster's clock."""

    def __init__(self, cluster: LabCluster, speed: float = 1.0, wall: Callable[[], float] = time.time) -> None:
        self.speed = speed
        self.passed: list[Callable[[], None]] = []
        self.looks: list[Callable[[], None]] = []
        self.repeated = 0
        """How often the command that is carried out was called before."""
        self.step = math.inf
        """Cluster seconds that pass at most between two calls of those."""
        self.tick = TICK
        self._cluster = cluster
        self._wall = wall
        self._known = [(cluster.kube.now(), wall())]

    def advance(self) -> None:
        """Bring the cluster to the present. On a machine that is too busy for it the cluster goes slower."""
        at, when = self._known[-1]
        behind = at + (self._wall() - when) * self.speed - self._cluster.kube.now()
        most = LAG * self.speed
        self._run(min(behind, most), most)
        if behind > most:
            self._known.append((self._cluster.kube.now(), self._wall()))

    def begin_request(self) -> None:
        """Somebody asks for something."""
        self.advance()

    async def turn(self, _what: str, *, takes_time: bool = True) -> None:
        """Wait until a request may be answered."""
        self.begin_request()

    async def sleep(self, seconds: float, *, limit: bool = False) -> None:
        """Wait until so many cluster seconds are over; ``limit``: while something else goes on."""
        await asyncio.sleep(seconds / self.speed)
        self.advance()

    async def wait_until(self, is_over: Callable[[], bool]) -> None:
        """Wait until that is true; it is asked again after each cluster second."""
        while not is_over():
            await self.sleep(STEP)

    async def within(self, seconds: float, is_over: Callable[[], bool]) -> bool:
        """Whether that becomes true before so many cluster seconds are over."""
        over = asyncio.create_task(self.sleep(seconds, limit=True))
        ends = asyncio.create_task(self.wait_until(is_over))
        try:
            await asyncio.wait({over, ends}, return_when=asyncio.FIRST_COMPLETED)
            return ends.done()
        finally:
            over.cancel()
            ends.cancel()

    async def ask(self, question: Callable[[], Any]) -> Any:
        """Call ``question``, which asks servers, and return its answer."""
        return question()

    async def go(self) -> None:
        """Let time pass for ever."""
        while True:
            self.advance()
            await asyncio.sleep(self.tick)

    def skip(self, seconds: float) -> None:
        """Let cluster seconds pass at once, for somebody who waits for nothing else."""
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
        """When it was ``at`` on the simulated Kubernetes' clock, in seconds since 1970. What was before the lab began
        went as fast as people's time."""
        if at < self._known[0][0]:
            return self._known[0][1] + at - self._known[0][0]
        number = bisect_right(self._known, at, key=lambda known: known[0]) - 1
        began, when = self._known[number]
        found = when + (at - began) / self.speed
        return min(found, self._known[number + 1][1]) if number + 1 < len(self._known) else found

    def at(self, when: float) -> float:
        """The reverse: what the simulated Kubernetes' clock showed at ``when``."""
        number = max(0, bisect_right(self._known, when, key=lambda known: known[1]) - 1)
        began, since = self._known[number]
        found = began + (when - since) * self.speed
        return min(found, self._known[number + 1][0]) if number + 1 < len(self._known) else found

    def stamp(self, at: float) -> str:
        """That as the API writes it: RFC 3339, in whole seconds."""
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(int(self.wall_of(at))))

    def now(self) -> float:
        """The clock of people, in seconds since 1970."""
        return self._wall()


class Over(Exception):
    """The time of a script that is played is over."""


class PlayedTimes(Times):
    """The clock of a script: it goes on when the script asks or waits, and only then. At ``until``, in cluster seconds,
    and when somebody has ``stopped`` it, :class:`Over` is raised. Nothing is awaited for longer than ``patience``,
    and while it is ``frozen`` no time passes."""

    def __init__(self, cluster: LabCluster) -> None:
        began, today = cluster.kube.now(), time.time() // DAY * DAY
        super().__init__(cluster, 1.0, lambda: today + cluster.kube.now() - began)
        self.until, self.patience, self.frozen = math.inf, math.inf, False
        self.stopped: Callable[[], bool] = lambda: False

    def advance(self) -> None:
        """Nothing: time does not pass by itself."""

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
