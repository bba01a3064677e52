"""Determine from the statuses of its peers whether a server that did not respond to a query is running."""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import NamedTuple

from harness.cluster import MemberStatus, ServerEntry
from harness.cluster.addresses import host_of
from harness.cluster.status_precedence import is_responsive


class PeerContact(NamedTuple):
    """The time since any peer received a message from a server, and the election timer. Both are in seconds.

    ``is_expected`` means that a peer would have received messages from a running server. Two followers do not exchange
    any, but a leader, the leader's followers and a candidate do.
    """

    seconds: float = math.inf
    election_timer: float = 0.0
    is_expected: bool = False

    @property
    def is_recent(self) -> bool:
        """Whether the server has taken part in the latest heartbeat. There are three per election timer."""
        return self.seconds < self.election_timer / 2

    @property
    def is_lost(self) -> bool:
        """Whether the server has been unresponsive for so long that Raft treats it as failed."""
        return self.is_expected and self.seconds >= self.election_timer


def find_contact(statuses: Iterable[MemberStatus], host: str) -> PeerContact:
    """Return the latest contact with the server at ``host``, according to the ``statuses`` of the other servers."""
    seconds, timer, is_expected = math.inf, 0.0, False
    for status in statuses:
        for entry in status.servers:
            if host_of(entry.address) != host:
                continue
            seconds = min(seconds, _seconds_since_message(status, entry))
            timer = max(timer, status.election_timer / 1000)
            is_expected = is_expected or status.is_leader or not status.has_leader or status.leader == entry.nickname
    return PeerContact(seconds, timer, is_expected)


def _seconds_since_message(status: MemberStatus, entry: ServerEntry) -> float:
    if status.disconnections is None:  # Before OVS 2.15, a status has no times.
        is_connected = is_responsive(status, entry) if status.is_leader else status.leader == entry.nickname
        return 0.0 if is_connected else math.inf
    return math.inf if entry.last_msg_ms is None else entry.last_msg_ms / 1000
