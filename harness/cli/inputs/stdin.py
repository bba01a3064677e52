"""Detect piped input for commands that were not given a cluster."""

from __future__ import annotations

import io
import os
import select
import stat
import sys
from typing import Any

from harness.cli.output import print_message

IDLE_TIMEOUT = 10
"""The seconds after which an idle pipe is ignored. Parent processes often leave an unused pipe open."""


def has_input() -> bool:
    """Return whether stdin is a file or pipe that contains text. The text remains available for reading.

    Terminals, /dev/null, sockets and closed descriptors do not count as input, because cron, CI and services start
    programs with them.
    """
    stream: Any = sys.stdin and sys.stdin.buffer
    if isinstance(stream, io.BytesIO):  # An in-process caller supplied the input.
        return bool(stream.getvalue()[stream.tell() :].strip())
    try:
        kind = os.fstat(stream.fileno()).st_mode if stream else 0
        while stat.S_ISREG(kind) or (stat.S_ISFIFO(kind) and _becomes_readable(stream)):
            part = stream.peek(1)
            if not part or part.strip():
                return bool(part)
            stream.read(len(part))  # Skip whitespace, which may be the only input.
    except OSError:  # A replacement for stdin that has no file descriptor, as in tests, also raises this.
        pass
    return False


def _becomes_readable(pipe: io.BufferedReader) -> bool:
    """Return whether ``pipe`` has data or reaches end of file within :data:`IDLE_TIMEOUT` seconds."""
    if select.select([pipe], [], [], 1)[0]:
        return True
    print_message(f"waiting up to {IDLE_TIMEOUT} s for standard input")
    if select.select([pipe], [], [], IDLE_TIMEOUT - 1)[0]:
        return True
    print_message(
        "note: ignoring standard input, because no data arrived; pass - as the file name to wait indefinitely"
    )
    return False
