"""Simulate slow, lossy and reordering links. Messages arrive late, but in order within each connection.

TCP retransmits lost segments (RFC 6298), so loss only causes delay. A lost segment arrives after a retransmission
timeout and blocks later data on the same connection. Messages on different connections can be reordered. Losses follow
a fixed pattern, so the fault has the same effect in every run.
"""

from collections import deque
from collections.abc import Callable
from typing import Any

from fake_raft.clock import VirtualClock

DELAY, LOSS, REORDER = "delay", "loss", "reorder"
DELAY_US = 1_000_000
REORDER_US = (0, 700_000, 1_400_000)
"""The delays of the ``reorder`` fault, in microseconds. They are assigned to connections in round-robin order."""

LOST_PACKET_DELAY_US = (0, 0, 200_000, 0, 0, 200_000, 0, 0, 600_000)
"""The delays of successive messages under the ``loss`` fault, in microseconds.

Every third message is lost and retransmitted, and every third retransmission is lost as well.
"""

type DeliverCallback = Callable[[Any, Any], None]


class LinkFaults:
    """The active link faults.

    ``hosts`` maps each affected host to its kind of fault, which applies to all traffic to and from that host.
    ``delayed_count`` counts the delayed messages.
    """

    __slots__ = ("_clock", "_connection_numbers", "_deliver", "_in_flight", "_sent", "delayed_count", "hosts")

    def __init__(self, clock: VirtualClock, pass_on: DeliverCallback) -> None:
        self.hosts: dict[str, str] = {}
        self.delayed_count = 0
        self._clock = clock
        self._deliver = pass_on
        self._sent = 0
        self._connection_numbers: dict[Any, int] = {}
        self._in_flight: dict[Any, deque[tuple[int, Any]]] = {}

    def delay_if_affected(self, source: Any, host: str, target: str, item: Any) -> bool:
        """Delay ``item``, sent from the connection end ``source``, if necessary. Return whether it was delayed."""
        delay_us = self._delay_us(source, host, target)
        queue = self._in_flight.get(source)
        if not delay_us and not queue:
            return False
        if queue is None:
            queue = self._in_flight[source] = deque()
        self.delayed_count += delay_us > 0
        due = self._clock.now + delay_us
        if queue:
            due = max(due, queue[-1][0])
        queue.append((due, item))
        self._clock.call_at(due, self._deliver_due, source)
        return True

    def handshake_us(self, host: str, target: str) -> int:
        """Return the extra time needed to establish a connection."""
        kind = self.hosts.get(host) or self.hosts.get(target)
        return 2 * DELAY_US if kind == DELAY else 0

    def clear(self) -> None:
        """Remove all link faults and deliver the delayed messages immediately."""
        self.hosts.clear()
        self._connection_numbers.clear()
        in_flight, self._in_flight = self._in_flight, {}
        for source, queue in in_flight.items():
            for _, item in queue:
                self._deliver(source, item)

    def _delay_us(self, source: Any, host: str, target: str) -> int:
        kind = self.hosts.get(host) or self.hosts.get(target)
        if kind is None:
            return 0
        if kind == DELAY:
            return DELAY_US
        if kind == LOSS:
            self._sent += 1
            return LOST_PACKET_DELAY_US[(self._sent - 1) % len(LOST_PACKET_DELAY_US)]
        number = self._connection_numbers.setdefault(source, len(self._connection_numbers))
        return REORDER_US[number % len(REORDER_US)]

    def _deliver_due(self, source: Any) -> None:
        queue = self._in_flight.get(source)
        while queue and queue[0][0] <= self._clock.now:
            self._deliver(source, queue.popleft()[1])
