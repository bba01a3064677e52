"""Remove credentials from error text before it reaches a message, a journal or a report.

ovnswap never formats a credential itself. This module covers text from other sources, such as a library that quotes a
header or a gateway that echoes the request.
"""

import threading

MIN_LENGTH = 8
"""The length of the shortest registered secret. Replacing shorter strings would corrupt ordinary words."""

_secrets: set[str] = set()
_lock = threading.Lock()


def register(secret: str) -> None:
    """Hide ``secret`` from all later results of :func:`one_line` in this process."""
    if len(secret) >= MIN_LENGTH:
        with _lock:
            _secrets.add(secret)


def one_line(error: object, max_length: int = 300) -> str:
    """Format ``error`` as one line of at most ``max_length`` characters, without any registered secret."""
    text = str(error)
    with _lock:
        secrets = sorted(_secrets, key=len, reverse=True)
    for secret in secrets:
        text = text.replace(secret, "[redacted]")
    return " ".join(text.split())[:max_length] or type(error).__name__
