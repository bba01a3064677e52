"""Extend timeouts according to the size of a database."""

from __future__ import annotations

LOAD_SECONDS_PER_BYTE = 2.5e-6
"""The extra time that an operation gets for each byte of the database, in seconds.

The value is three times the time per byte for loading 60 MB from a peer, which was measured on a busy machine.
"""


def extend_timeout(timeout: float, size: int | None) -> float:
    """Return ``timeout`` plus the time to load, send or convert ``size`` bytes. An unknown size adds nothing."""
    return timeout + LOAD_SECONDS_PER_BYTE * (size or 0)
