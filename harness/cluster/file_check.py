"""Interpret the result of ``ovsdb-tool check-cluster`` for the file of a running server.

A server works from memory, so it stays healthy after its file is damaged and fails only at its next start. The damage
is recorded in the server's storage status, which makes a repair rebuild that database.
"""

from __future__ import annotations

import re
from dataclasses import replace

from harness.cluster.view import MemberStatus, Report

MAX_CHECK_ATTEMPTS = 3
"""How often a file must be rejected to count as damaged. A record that the server is writing appears truncated."""
_DAMAGE_MESSAGE_PATTERN = re.compile(
    r": record \d+ (?!truncates log from \d+ to \d+ entries$|shows that)|syntax error|\(End of file\)|parse error|"
    r"unexpected file format|cannot identify file type|error reading record|Parsing raft \w+ failed|"
    r"has log entries only up to index|open failed \(No such file|\(Input/output error\)"
)
"""The messages with which ovsdb-tool rejects a file.

Two messages that start with "record N" are excluded, because they are only informational.
"""
NO_RECORDS_MESSAGE = "all logs are empty"
"""The error that ``check-cluster`` prints for a file with a snapshot but no log entries. Such a file is valid."""
_STORAGE_PREFIX = "file check failed: "


def reports_damage(line: str) -> bool:
    """Return whether an output line of ovsdb-tool means that a server could not start from the file."""
    return _DAMAGE_MESSAGE_PATTERN.search(line) is not None


def with_file_damage(report: Report, error: str) -> Report:
    """Return ``report`` with ovsdb-tool's ``error`` as its storage status, unless that already shows a problem."""
    if report.status is None or report.status.storage not in (None, "ok"):
        return report
    return replace(report, status=replace(report.status, storage=_STORAGE_PREFIX + error))


def get_file_damage(status: MemberStatus | None) -> str:
    """Return the error that :func:`with_file_damage` recorded in ``status``, or "" if there is none."""
    storage = (status.storage if status is not None else None) or ""
    return storage.removeprefix(_STORAGE_PREFIX) if storage.startswith(_STORAGE_PREFIX) else ""
