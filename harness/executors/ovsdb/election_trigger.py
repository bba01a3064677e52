"""Catches the moment in which a real server is elected, before others hear from it as their leader.

Between the votes and the new leader's first entry there is less than a millisecond. So a packet filter is set
beforehand: the nodes that must not hear get no ``append_request``, except from the present leader, while votes pass.
TCP repeats what was dropped, so that it arrives late and is not lost.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass

LOOKS = 0.02
"""Real seconds between two checks for a leader of a later term."""


@dataclass(frozen=True, slots=True)
class AppendFilter:
    """The packet filter. ``leaders`` has for each raft port the address whose messages still pass ("" for none)."""

    leaders: Mapping[int, str]

    def rules(self) -> list[str]:
        """For the mangle table of a node's namespace, in the words of iptables-restore."""
        found = []
        for port, leader in sorted(self.leaders.items()):
            spared = f"! -s {leader} " if leader else ""
            for side in ("--sport", "--dport"):
                found.append(
                    f"-A INPUT -p tcp -m tcp {side} {port} {spared}-m string --string append_request --algo bm -j DROP"
                )
        return found


class ElectionTrigger:
    """A thread that calls ``act`` as soon as ``elected()`` is true, and then ``hear``, which removes the packet
    filter."""

    def __init__(self, elected: Callable[[], bool], act: Callable[[], None], hear: Callable[[], None]) -> None:
        self._over = threading.Event()

        def work() -> None:
            try:
                while not self._over.wait(LOOKS):
                    if elected():
                        act()
                        return
            finally:
                hear()

        self._thread = threading.Thread(target=work, name="election", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Stop waiting. Safe to call twice."""
        self._over.set()
        if threading.current_thread() is not self._thread:
            self._thread.join()
