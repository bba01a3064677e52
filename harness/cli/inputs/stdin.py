"""Whether something was piped into a command that names no cluster."""

from __future__ import annotations

import io
import os
import select
import stat
import sys
from typing import Any

from harness.cli.output import say

SILENCE = 10
"""Seconds after which a pipe that says nothing is left out: programs that start others often leave one open."""


def is_given() -> bool:
    """Whether standard input is a file or a pipe with text in it, which can still be read then.

    A terminal, /dev/null, a socket and a closed descriptor are no input: that is how cron, CI and services start
    programs.
    """
    stream: Any = sys.stdin and sys.stdin.buffer
    if isinstance(stream, io.BytesIO):  # a program that calls the command gives it text
        return bool(stream.getvalue()[stream.tell() :].strip())
    try:
        kind = os.fstat(stream.fileno()).st_mode if stream else 0
        while stat.S_ISREG(kind) or (stat.S_ISFIFO(kind) and _speaks(stream)):
            part = stream.peek(1)
            if not part or part.strip():
                return bool(part)
            stream.read(len(part))  # a blank line may be all that comes
    except OSError:  # also what a test's stand-in for it raises
        pass
    return False


def _speaks(pipe: io.BufferedReader) -> bool:
    """Whether anything comes through ``pipe``, or its end, within :data:`SILENCE`."""
    if select.select([pipe], [], [], 1)[0]:
        return True
    say(f"waiting up to {SILENCE} s for standard input")
    if select.select([pipe], [], [], SILENCE - 1)[0]:
        return True
    say("note: nothing came through standard input, so it is left out; - in place of a file waits as long as it takes")
    return False
