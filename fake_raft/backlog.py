"""Process the connections, messages and closed streams that accumulated while a process was stopped by SIGSTOP.

The order follows ovsdb-server's main loop. Each iteration accepts one pending connection, reads all connections in
order, checks the timers, and only then detects closed connections.

The resumed server may reply on a connection that the peer has closed meanwhile. The first reply still succeeds and
triggers a reset. The second reply fails, and all unread data on that connection is lost. This was measured on OVS
3.1.0: log entries queued behind two heartbeats were lost, but entries behind one heartbeat were not. Entries queued
behind another entry were not lost either, because the reply to an entry is delayed until the disk has synced.
"""

from fake_raft.network import US_PER_MS, ConnectionEnd, Network, NetworkProcess


class Backlog:
    """The backlog of ``process``, which was stopped at ``since_us``."""

    def __init__(self, network: Network, process: NetworkProcess, since_us: int) -> None:
        self._network = network
        self._process = process
        self._since_us = since_us
        ends = network.connection_ends_of(process)
        self._established = [end for end in ends if end.number]
        self._unaccepted = [end for end in ends if not end.number]
        self._closed_by_peer: list[ConnectionEnd] = []
        for end in ends:
            if end.inbox and end.inbox[-1][1] is None:
                end.open = False
                end.sends_left = 1

    def read(self) -> None:
        """Start a loop iteration, before the timers: read pending messages and accept one connection."""
        if self._established:
            for end in self._established:
                self._read(end, self._since_us)
            self._established = []
        if self._unaccepted:
            end = self._unaccepted.pop(0)
            self._process.on_accepted(end)
            if end.inbox:
                self._read(end, end.inbox[0][0])

    def _read(self, end: ConnectionEnd, since_us: int) -> None:
        inbox, end.inbox = end.inbox, []
        is_closed = not end.open
        if is_closed:
            self._closed_by_peer.append(end)
        probe_us = end.peer.owner.probe_ms * US_PER_MS
        next_probe_us = since_us + probe_us
        for at, item in inbox:
            if (
                is_closed and at >= next_probe_us
            ):  # The peer would also have sent an inactivity probe by now. The reply to it counts as a send.
                next_probe_us += probe_us
                end.sends_left -= 1
            if item is None or not self._process.alive or (is_closed and end.sends_left < 0):
                return
            self._process.on_received(end, item[0], item[1])

    def close(self) -> bool:
        """Finish a loop iteration by handling closed connections, and return whether another iteration is needed."""
        closed, self._closed_by_peer = self._closed_by_peer, []
        for end in closed:
            end.open = True
            self._network.end_of_stream(end)
        return bool(self._unaccepted) and self._process.alive
