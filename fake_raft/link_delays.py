"""Simulate slow, lossy and reordering links. Messages arrive late, but in order within each connection.

TCP retransmits lost segments (RFC 6298), so loss only causes delay. A lost segment arrives after a retransmission
timeout and blocks later data on the same connection. Messages on different connections can be reordered. Losses follow
a fixed pattern, so the fault has the same effect in every schedule.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any

from fake_raft.clock import VirtualClock

DELAY, LOSS, REORDER = "delay", "loss", "reorder"
DELAY_US = 1_000_000
REORDER_US = (0, 700_000, 1_400_000)
"""The delays assigned to connections in round-robin order."""

LOST_US = (0, 0, 200_000, 0, 0, 200_000, 0, 0, 600_000)
"""The delay pattern for loss. Every third segment is lost, and every third lost segment is lost twice."""

PassOn = Callable[[Any, Any], None]


class Weather:
    """The active link faults. All traffic to and from ``hosts`` is affected. ``felt`` counts the delayed messages."""

    __slots__ = ("_clock", "_numbers", "_pass_on", "_sent", "_under_way", "felt", "hosts")

    def __init__(self, clock: VirtualClock, pass_on: PassOn) -> None:
        self.hosts: dict[str, str] = {}
        self.felt = 0
        self._clock = clock
        self._pass_on = pass_on
        self._sent = 0
        self._numbers: dict[Any, int] = {}
        self._under_way: dict[Any, deque[tuple[int, Any]]] = {}

    def delays(self, source: Any, host: str, target: str, item: Any) -> bool:
        """Delay ``item``, sent from the connection end ``source``, if necessary. Return whether it was delayed."""
        late = self._late_us(source, host, target)
        queue = self._under_way.get(source)
        if not late and not queue:
            return False
        if queue is None:
            queue = self._under_way[source] = deque()
        self.felt += late > 0
        due = self._clock.now + late
        if queue:
            due = max(due, queue[-1][0])
        queue.append((due, item))
        self._clock.post(due, self._let_go, source)
        return True

    def handshake_us(self, host: str, target: str) -> int:
        """Return the extra time needed to establish a connection."""
        kind = self.hosts.get(host) or self.hosts.get(target)
        return 2 * DELAY_US if kind == DELAY else 0

    def clear(self) -> None:
        """Remove all link faults and deliver the delayed messages immediately."""
        self.hosts.clear()
        self._numbers.clear()
        under_way, self._under_way = self._under_way, {}
        for source, queue in under_way.items():
            for _, item in queue:
                self._pass_on(source, item)

    def _late_us(self, source: Any, host: str, target: str) -> int:
        kind = self.hosts.get(host) or self.hosts.get(target)
        if kind is None:
            return 0
        if kind == DELAY:
            return DELAY_US
        if kind == LOSS:
            self._sent += 1
            return LOST_US[(self._sent - 1) % len(LOST_US)]
        number = self._numbers.setdefault(source, len(self._numbers))
        return REORDER_US[number % len(REORDER_US)]

    def _let_go(self, source: Any) -> None:
        queue = self._under_way.get(source)
        while queue and queue[0][0] <= self._clock.now:
            self._pass_on(source, queue.popleft()[1])
