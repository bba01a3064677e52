"""Trigger an action after a real server wins an election, but before selected nodes learn of the new leader.

The new leader sends its first entry less than a millisecond after the votes, so a packet filter is installed in
advance. On the selected nodes, it passes votes but drops every ``append_request`` message that is not from the current
leader. TCP retransmits the dropped packets, so they are delayed rather than lost.
"""

import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass

POLL_INTERVAL = 0.02
"""The interval between checks for a leader with a higher term, in real seconds."""


@dataclass(frozen=True, slots=True)
class AppendFilter:
    """A packet filter that drops Raft append requests, except those from the current leader.

    ``leaders`` maps each Raft port to the current leader's address, or to "" if there is no leader.
    """

    leaders: Mapping[int, str]

    def rules(self) -> list[str]:
        """Return the rules for the mangle table of a node's namespace, in iptables-restore syntax."""
        rules = []
        for port, leader in sorted(self.leaders.items()):
            exemption = f"! -s {leader} " if leader else ""
            for side in ("--sport", "--dport"):
                rules.append(
                    f"-A INPUT -p tcp -m tcp {side} {port} {exemption}-m "
                    "string --string append_request --algo bm -j DROP"
                )
        return rules


class ElectionTrigger:
    """A thread that calls ``act`` as soon as ``elected()`` returns true.

    ``hear`` is the callback that removes the packet filter. The thread always calls it before exiting.
    """

    def __init__(self, elected: Callable[[], bool], act: Callable[[], None], hear: Callable[[], None]) -> None:
        self._stop_event = threading.Event()

        def work() -> None:
            try:
                while not self._stop_event.wait(POLL_INTERVAL):
                    if elected():
                        act()
                        return
            finally:
                hear()

        self._thread = threading.Thread(target=work, name="election", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Stop waiting. Safe to call twice."""
        self._stop_event.set()
        if threading.current_thread() is not self._thread:
            self._thread.join()
