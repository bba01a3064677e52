"""The callback through which code below the command line reports progress."""

from __future__ import annotations

from collections.abc import Callable

Notify = Callable[[str], None]
"""A callback that receives one human-readable progress message."""


def discard(message: str) -> None:
    """Ignore a progress message. This is the default :data:`Notify` callback."""
