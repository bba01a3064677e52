"""The callback through which library code reports progress to the command line."""

from collections.abc import Callable

type Notify = Callable[[str], None]
"""A callback that receives one human-readable progress message."""


def discard(message: str) -> None:
    """Ignore a progress message. This is the default :data:`Notify` callback."""
