"""Interpret well-known log lines of ovsdb-server and ovn-central. :mod:`harness.cluster.logs` rates the others."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from harness.cluster.logs.lines import MEANINGS
from harness.pasted.transcript import CommandSection, InputLocation


@dataclass(frozen=True, slots=True)
class LogLine:
    """A recognized log line.

    ``text`` is the line or an excerpt, and ``meaning`` explains it. ``id`` is the finding ID for ``ovnswap explain``.
    ``pod`` is the pod that logged it, or "" if the command does not name one.
    """

    source: InputLocation
    text: str
    meaning: str
    id: str
    pod: str = ""


_LOGGED = re.compile(
    r"\|(?:EMER|ERR|WARN|INFO|DBG)\||\bovsdb-\w+: |\.go:[0-9]+\]|^detected |ERROR! host ip |: Parsing raft |"
    r"^(?:ovn db file|conflicting live|failed to get live) |^Unreasonably long \d+ms |SSL routines:"
)

_PHRASES = (re.escape(phrase) for phrases, _, _ in MEANINGS for phrase in phrases)
_STARTS = r"^ *\* (?:ovn\S+ is not running|Starting ov|Waiting for OVN_)"
"""Lines that ovn-ctl prints on every pod start."""
_NO_SOCKET = r"\|unixctl\|WARN\|failed to connect to "
"""Matches the warning that ovn-appctl logs when it cannot connect to a server.

The warning can be ignored, because ovn-appctl then prints an error that is recorded as that server's response.
"""
_KNOWN_LINE = re.compile(
    rf"{_STARTS}|{_NO_SOCKET}|"
    rf"\|(?:INFO|DBG)\|(?!.*(?:leaving|removing) )|^I\d{{4}} .*\.go:\d+\]|{'|'.join(_PHRASES)}"
)

MAX_EXCERPT_LENGTH = 200
"""The maximum number of characters to show. A longer line is trimmed to the part that states the cause."""


def is_known_log_line(line: str) -> bool:
    """Return whether ``line`` is a log line that is either recognized or purely informational."""
    return _KNOWN_LINE.search(line) is not None


def is_ovs_log_line(line: str) -> bool:
    """Return whether ``line`` has the log format of OVS and OVN."""
    return re.search(r"\|\d+\|[\w()]+\|(?:EMER|ERR|WARN|INFO|DBG)\|", line) is not None


def log_lines(section: CommandSection, pod: str) -> Iterator[LogLine]:
    """Yield the log lines in ``section`` that indicate a known problem, with the most informative first.

    Only one line is yielded for each kind of problem. ``pod`` is the pod whose log this is.
    """
    text = section.text
    for phrases, meaning, name in MEANINGS:
        for at in (text.find(phrase) for phrase in phrases):
            start = text.rfind("\n", 0, max(at, 0)) + 1
            line = text[start:].partition("\n")[0].strip() if at >= 0 else ""
            if _LOGGED.search(line) is not None:
                excerpt = (
                    line
                    if len(line) <= MAX_EXCERPT_LENGTH
                    else f"... {text[at : at + MAX_EXCERPT_LENGTH].splitlines()[0]}"
                )
                yield LogLine(section.source(section.line + text.count("\n", 0, start)), excerpt, meaning, name, pod)
                break
