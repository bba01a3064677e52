"""An outgoing connection that retries like lib/reconnect.c, with 1, 2, 4 and 8 seconds between attempts."""

from fake_raft.clock import Timer, VirtualClock
from fake_raft.network import US_PER_MS, ConnectionEnd, Network, NetworkProcess

MIN_BACKOFF_MS, MAX_BACKOFF_MS = 1000, 8000


class ReconnectSession:
    """A session that reconnects to ``address`` until it is stopped. ``end`` is the live connection, if any."""

    __slots__ = ("_backoff_ms", "_clock", "_connected_us", "_network", "_owner", "_timer", "address", "end", "number")

    def __init__(self, clock: VirtualClock, network: Network, owner: NetworkProcess, number: int, address: str) -> None:
        self.address = address
        self.number = number
        self.end: ConnectionEnd | None = None
        self._clock = clock
        self._network = network
        self._owner = owner
        self._backoff_ms = 0
        self._connected_us = 0
        self._timer: Timer | None = None
        self._dial()

    def stop(self) -> None:
        """Close the connection and stop retrying."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self.end is not None:
            self._network.close(self.end)
            self.end = None

    def _dial(self) -> None:
        timeout_us = max(1000, self._backoff_ms) * US_PER_MS
        self._timer = self._clock.call_later(timeout_us, self.on_connect_failed)
        self._network.connect(self._owner, self.number, self.address, self._clock.now + timeout_us)

    def adopt_connection(self, end: ConnectionEnd) -> bool:
        """Adopt an established connection. Return False if it is no longer needed."""
        if self.end is not None or self._timer is None:
            return False
        self._timer.cancel()
        self._timer = None
        self.end = end
        self._connected_us = self._clock.now
        return True

    def on_connect_failed(self) -> None:
        """Back off after a connection attempt was refused or timed out."""
        self._back_off(escalate=True)

    def on_connection_lost(self) -> None:
        """Schedule a reconnect after the connection closed. A short-lived connection counts as a failed attempt."""
        end, self.end = self.end, None
        lived_us = end.last_heard_us - self._connected_us if end is not None else 0
        self._back_off(escalate=lived_us < self._backoff_ms * US_PER_MS)

    def _back_off(self, *, escalate: bool) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if not escalate or self._backoff_ms < MIN_BACKOFF_MS:
            self._backoff_ms = MIN_BACKOFF_MS
        else:
            self._backoff_ms = min(2 * self._backoff_ms, MAX_BACKOFF_MS)
        self._timer = self._clock.call_later(self._backoff_ms * US_PER_MS, self._dial)
