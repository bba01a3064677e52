"""The limit on write stalls in a fault-free run, which is either ovnswap's default or stated by the user."""

from __future__ import annotations

from harness.cluster.client_history import History
from harness.rehearsal.verdict import MAX_STALL_SECONDS


def select_stall_limit(stated: float | None) -> float:
    return MAX_STALL_SECONDS if stated is None else stated


def select_limited_history(history: History, stated: float | None) -> History:
    """Return the history to which the limit applies.

    The default limit excludes ovn-northd's back-off, which no procedure controls. A ``stated`` limit is what the
    applications tolerate, so it excludes nothing.
    """
    return history.without_backoff() if stated is None else history
