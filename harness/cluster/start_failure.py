"""Find out from a container's log why ovn-central fails to start."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum, auto

MAX_LINE_LENGTH = 400
"""The maximum number of characters of a log line that are inspected and kept."""


class FailureCause(Enum):
    """A reason why ovn-central fails to start. If there are several, they must be fixed in the order listed here."""

    DISK_FULL = auto()
    TLS_MISSING = auto()
    ADDRESS_NOT_LISTED = auto()
    DAMAGED_FILE = auto()


@dataclass(frozen=True, slots=True)
class StartFailure:
    """A log line that shows a cause. ``database`` is ``nb`` or ``sb``, or "" if the line names neither."""

    cause: FailureCause
    database: str
    line: str


@dataclass(frozen=True, slots=True)
class PodLog:
    """The failures in a log of the ovn-central container on ``node``, which is "" if the input does not name it."""

    node: str
    failures: tuple[StartFailure, ...]


# collect.sh redacts logs but keeps these phrases. If you change them, update its list too.
_PHRASES = {
    FailureCause.DISK_FULL: re.compile(r"No space left on device|Disk quota exceeded"),
    FailureCause.TLS_MISSING: re.compile(
        r"failed to load client certificates|must be configured to use SSL|SSL_use_\w+_file: .*No such file"
    ),
    FailureCause.ADDRESS_NOT_LISTED: re.compile(r"not in env NODE_IPS"),
    FailureCause.DAMAGED_FILE: re.compile(
        r"syntax error|is corrupted|database corruption|unexpected file format|cannot identify file type|End of file|"
        r"Parsing raft header failed|failed to get sid|failed to get live cluster ID for "
    ),
}
_DATABASE = re.compile(r"ovn(nb|sb)_db\.db|cluster ID for (?:ovn)?(nb|sb)|cluster ID for OVN_(N|S)")


def find_start_failures(log: str) -> tuple[StartFailure, ...]:
    """Return the last line in ``log`` for each cause and database."""
    failures: dict[tuple[FailureCause, str], StartFailure] = {}
    for line in (line.strip()[:MAX_LINE_LENGTH] for line in log.splitlines()):
        cause = next((cause for cause, phrases in _PHRASES.items() if phrases.search(line)), None)
        if cause is None:
            continue
        match = _DATABASE.search(line)
        database = "" if match is None else match[1] or match[2] or f"{match[3].lower()}b"
        # Errors about connections and requests also contain "syntax error" and "End of file". Such a line shows a
        # damaged file only if it names a database.
        if database or cause is not FailureCause.DAMAGED_FILE:
            failures[cause, database] = StartFailure(cause, database, line)
    return tuple(failures.values())
