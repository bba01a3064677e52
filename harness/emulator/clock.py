"""Map between wall-clock time and the simulated cluster's time, which may run faster.

API objects have wall-clock timestamps, regardless of the cluster's speed. The ages that kubectl computes therefore
match the ages that the API server prints.
"""

import asyncio
import math
import time
from bisect import bisect_right
from collections.abc import Callable
from typing import Any

from harness.emulator.protocols import LabCluster

FAST_FORWARD_STEP_SECONDS = 1.0
"""The size of the steps, in simulated seconds, in which the clock fast-forwards.

Open API watches are notified of changes after each step.
"""

TICK_SECONDS = 0.05
"""The wall-clock seconds between two updates of the simulated time."""

MAX_LAG = 1.0
"""The maximum wall-clock seconds that one update of the simulated time makes up for, if the machine is slow."""

REQUEST_DURATION = 0.05
"""The duration of each request, in simulated seconds."""

SLOWDOWN_THRESHOLD = 20
"""The number of calls per stage by which a repeated command is slowed down.

From twice this many identical calls on, each request consumes more simulated time. A polling loop without a sleep
therefore reaches the script's time limit after a practical number of iterations.
"""

SECONDS_PER_DAY = 86400.0
"""Seconds per day. A script's clock starts at today's midnight UTC, so all runs on one day have equal timestamps."""


class LabClock:
    """A clock that advances simulated time at ``speed`` times the rate of wall-clock time.

    ``wall`` returns the wall-clock time in seconds since the epoch. The callbacks in ``tick_callbacks`` and
    ``query_callbacks`` run whenever simulated time advances. Callbacks that query the database servers belong in
    ``query_callbacks``, because they must run in a thread if the servers are real.
    """

    is_sequential = False
    """Whether requests are handled sequentially, which is needed for clients that run on simulated time."""

    def __init__(self, cluster: LabCluster, speed: float = 1.0, wall: Callable[[], float] = time.time) -> None:
        self.speed = speed
        self.tick_callbacks: list[Callable[[], None]] = []
        self.query_callbacks: list[Callable[[], None]] = []
        self.repeat_count = 0
        """The number of times that the script has already run its current command line."""
        self.step = math.inf
        """The maximum number of simulated seconds between two runs of the callbacks."""
        self.tick = TICK_SECONDS
        self._cluster = cluster
        self._wall = wall
        self._anchors = [(cluster.kube.now(), wall())]

    def advance(self) -> None:
        """Advance the cluster to the current time. If the machine cannot keep up, the cluster runs slower."""
        at, when = self._anchors[-1]
        behind = at + (self._wall() - when) * self.speed - self._cluster.kube.now()
        max_step = MAX_LAG * self.speed
        self._run(min(behind, max_step), max_step)
        if behind > max_step:
            self._anchors.append((self._cluster.kube.now(), self._wall()))

    def begin_request(self) -> None:
        """Update the simulated time at the start of a request."""
        self.advance()

    async def wait_for_turn(self, _what: str, *, takes_time: bool = True) -> None:
        """Wait until a request may be handled."""
        self.begin_request()

    async def sleep(self, seconds: float, *, limit: bool = False) -> None:
        """Wait for ``seconds`` of simulated time.

        Set ``limit`` if the wait is the timeout of another operation. The sandbox's clock does not skip ahead for such
        a wait alone.
        """
        await asyncio.sleep(seconds / self.speed)
        self.advance()

    async def wait_until(self, is_over: Callable[[], bool]) -> None:
        """Wait until ``is_over`` returns true, checking once per simulated second."""
        while not is_over():
            await self.sleep(FAST_FORWARD_STEP_SECONDS)

    async def within(self, seconds: float, is_over: Callable[[], bool]) -> bool:
        """Return whether ``is_over`` becomes true within ``seconds`` of simulated time."""
        timeout = asyncio.create_task(self.sleep(seconds, limit=True))
        condition = asyncio.create_task(self.wait_until(is_over))
        try:
            await asyncio.wait({timeout, condition}, return_when=asyncio.FIRST_COMPLETED)
            return condition.done()
        finally:
            timeout.cancel()
            condition.cancel()

    async def run_query(self, query: Callable[[], Any]) -> Any:
        """Call ``query``, a function that queries servers, and return its result."""
        return query()

    async def run_forever(self) -> None:
        """Advance simulated time until the task is cancelled."""
        while True:
            self.advance()
            await asyncio.sleep(self.tick)

    def skip(self, seconds: float) -> None:
        """Advance simulated time by ``seconds`` immediately, for a caller that is only waiting for time to pass."""
        self.advance()
        self._run(seconds, FAST_FORWARD_STEP_SECONDS)
        self._anchors.append((self._cluster.kube.now(), self._wall()))

    def _run(self, seconds: float, max_step: float) -> None:
        while seconds > 0:
            step = min(seconds, max_step, self.step)
            self._cluster.sleep(step)
            seconds -= step
            for call in (*self.tick_callbacks, *self.query_callbacks):
                call()

    def to_wall_time(self, at: float) -> float:
        """Convert the simulated Kubernetes time ``at`` to seconds since the epoch.

        Times before the start of the lab are converted at a speed of 1.
        """
        if at < self._anchors[0][0]:
            return self._anchors[0][1] + at - self._anchors[0][0]
        index = bisect_right(self._anchors, at, key=lambda anchor: anchor[0]) - 1
        anchor_time, when = self._anchors[index]
        wall_time = when + (at - anchor_time) / self.speed
        return min(wall_time, self._anchors[index + 1][1]) if index + 1 < len(self._anchors) else wall_time

    def to_cluster_time(self, when: float) -> float:
        """Convert the wall-clock time ``when`` to simulated Kubernetes time.

        This is the inverse of :meth:`to_wall_time`.
        """
        index = max(0, bisect_right(self._anchors, when, key=lambda anchor: anchor[1]) - 1)
        anchor_time, since = self._anchors[index]
        cluster_time = anchor_time + (when - since) * self.speed
        return min(cluster_time, self._anchors[index + 1][0]) if index + 1 < len(self._anchors) else cluster_time

    def stamp(self, at: float) -> str:
        """Format the simulated time ``at`` as an API timestamp: RFC 3339, in whole seconds."""
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(int(self.to_wall_time(at))))

    def now(self) -> float:
        """Return the wall-clock time in seconds since the epoch."""
        return self._wall()


class Over(Exception):
    """An interpreted script has reached its time limit or was stopped."""


class ScriptClock(LabClock):
    """The clock of an interpreted script, which advances only when the script sends a request or waits.

    The clock raises :class:`Over` when simulated time reaches ``until`` or when ``stopped`` returns true. ``max_wait``
    limits each wait, in simulated seconds. No time passes while ``frozen`` is set.
    """

    def __init__(self, cluster: LabCluster) -> None:
        start, today = cluster.kube.now(), time.time() // SECONDS_PER_DAY * SECONDS_PER_DAY
        super().__init__(cluster, 1.0, lambda: today + cluster.kube.now() - start)
        self.until, self.max_wait, self.frozen = math.inf, math.inf, False
        self.stopped: Callable[[], bool] = lambda: False

    def advance(self) -> None:
        """Do nothing, because this clock does not follow wall-clock time."""

    def begin_request(self) -> None:
        self._advance_by(REQUEST_DURATION * max(1, self.repeat_count // SLOWDOWN_THRESHOLD) ** 2)

    async def sleep(self, seconds: float, *, limit: bool = False) -> None:
        self._advance_by(min(seconds, self.max_wait))

    async def within(self, seconds: float, is_over: Callable[[], bool]) -> bool:
        for _ in range(0 if self.frozen else math.ceil(min(seconds, self.max_wait) / FAST_FORWARD_STEP_SECONDS)):
            self._advance_by(FAST_FORWARD_STEP_SECONDS)
            if is_over():
                return True
        return False

    def block(self, seconds: float) -> None:
        """Wait for ``seconds`` in synchronous code. The lab serves no other request in the meantime."""
        self._advance_by(seconds)

    def _advance_by(self, seconds: float) -> None:
        remaining = self.until - self._cluster.now()
        self._run(0 if self.frozen else min(seconds, remaining), seconds)
        if seconds >= remaining or self.stopped():
            raise Over
