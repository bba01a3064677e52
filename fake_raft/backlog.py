"""Process the connections, messages and closed streams that accumulated while a process was stopped by SIGSTOP.

The order follows ovsdb-server's main loop. Each iteration accepts one pending connection, reads all connections in
order, checks the timers, and only then detects closed connections.

If the peer has closed a connection, the first send still succeeds and triggers a reset. The second send fails, and all
unread data is lost. A server that was stopped while its leader sent heartbeats can therefore lose later messages. On
OVS 3.1.0, entries after two heartbeats were lost, but entries after one were not. Entries after another entry were not
lost either, because its acknowledgement waits for the disk.
"""

from __future__ import annotations

from fake_raft.network import MS, End, Host, Network


class Backlog:
    """The backlog of ``process``, which was stopped at ``since_us``."""

    def __init__(self, network: Network, process: Host, since_us: int) -> None:
        self._network = network
        self._process = process
        self._since_us = since_us
        ends = network.ends_of(process)
        self._old = [end for end in ends if end.number]
        self._waiting = [end for end in ends if not end.number]
        self._ended: list[End] = []
        for end in ends:
            if end.inbox and end.inbox[-1][1] is None:
                end.open = False
                end.sends = 1

    def read(self) -> None:
        """Start a loop iteration, before the timers: read pending messages and accept one connection."""
        if self._old:
            for end in self._old:
                self._read(end, self._since_us)
            self._old = []
        if self._waiting:
            end = self._waiting.pop(0)
            self._process.accepted(end)
            if end.inbox:
                self._read(end, end.inbox[0][0])

    def _read(self, end: End, since_us: int) -> None:
        inbox, end.inbox = end.inbox, []
        ended = not end.open
        if ended:
            self._ended.append(end)
        probe_us = end.peer.owner.probe_ms * MS
        asked_us = since_us + probe_us
        for at, item in inbox:
            if ended and at >= asked_us:  # The peer also sent an inactivity probe, and the reply uses up a send.
                asked_us += probe_us
                end.sends -= 1
            if item is None or not self._process.alive or (ended and end.sends < 0):
                return
            self._process.received(end, item[0], item[1])

    def close(self) -> bool:
        """Finish a loop iteration by handling closed connections, and return whether another iteration is needed."""
        ended, self._ended = self._ended, []
        for end in ended:
            end.open = True
            self._network.end_of_stream(end)
        return bool(self._waiting) and self._process.alive
