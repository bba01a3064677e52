"""Classify a database file as read, damaged or unread, based on the output of ``ovsdb-tool``."""

from __future__ import annotations

import re

from harness.cluster.database_copy import read_log
from harness.cluster.file_problem import FileProblem, FileState
from harness.cluster.view import DATABASES, Database, DatabaseCopy

FileReading = DatabaseCopy | FileProblem

_EXIT_STATUS_PATTERN = re.compile(r"^exit (\d+)\n?\Z", re.MULTILINE)
_CLUSTER_ID = re.compile(r"^[0-9a-f-]{36}$", re.MULTILINE)
_INDEX_PATTERN = re.compile(r"^ (prev_index|index|commit_index): (\d+)$", re.MULTILINE)
_DAMAGE_MESSAGE_PATTERN = re.compile(
    r"syntax error|End of file|unexpected file format|cannot identify file type|not a clustered database|"
    r"gap in the Raft log"
)
"""Messages with which ovsdb-tool rejects a file's content. Its exit code is also 1 for I/O errors."""
_NOT_JOINED = "cluster ID not yet known"
_STANDALONE_MESSAGE = "not a clustered database"
"""The error of ``ovsdb-tool db-cid`` for a standalone file. A file in an unknown format gets another one."""
_FILE_NOT_FOUND_MESSAGE = "open failed (No such file or directory)"


def database_for_file(name: str) -> Database | None:
    """Return the database whose file, or renamed file, is called ``name``."""
    return next((database for database in DATABASES if name.rpartition("/")[2].startswith(database.file)), None)


def is_standalone(problem: FileProblem) -> bool:
    """Return whether the file was rejected because it is in standalone format. Its records were then not read."""
    return problem.state is FileState.DAMAGED and _STANDALONE_MESSAGE in problem.error


def _cut_at_gap(log: str) -> tuple[str, str]:
    """Return the ``show-log`` output up to the first gap in the Raft log, and an error, which is "" without a gap."""
    last = 0
    for match in _INDEX_PATTERN.finditer(log):
        key, index = match[1], int(match[2])
        if (key == "index" and index > last + 1) or (key == "commit_index" and index > last):
            return log[: match.start()], f"gap in the Raft log: the file lacks entry {last + 1}"
        if key != "commit_index":
            last = index
    return log, ""


def parse_reading(
    name: str, output: str, errors: str, failed: FileState, fallback: str, *, is_summary: bool = False
) -> list[FileReading]:
    """Parse the output of ``ovsdb-tool db-cid`` and ``show-log`` into a file's Raft metadata and any read problem.

    ``output`` ends with the line ``exit CODE`` if the tool ran to completion. If the tool was interrupted or killed,
    the problem gets the state ``failed``. ``fallback`` is the error message to use if there is no exit code and
    ``errors`` is empty. ``is_summary`` means that ``output`` lists only the last log entry, so gaps are not detected.
    """
    error = " ".join(errors.split())[-300:]
    if (status := _EXIT_STATUS_PATTERN.search(output)) is None:
        return [FileProblem(name, failed, error or fallback)]
    code, cluster_id, database = int(status[1]), _CLUSTER_ID.search(output), database_for_file(name)
    if (code == 2 and _NOT_JOINED in error) or (code == 1 and cluster_id is None and _FILE_NOT_FOUND_MESSAGE in error):
        return []
    is_damaged = code == 1 and _DAMAGE_MESSAGE_PATTERN.search(errors) is not None
    if code != 0 and not is_damaged:
        detail = f"ovsdb-tool exited with code {code}" + (f": {error}" if error else "")
        return [FileProblem(name, FileState.UNREAD if code == 1 else failed, detail)]
    readings: list[FileReading] = [FileProblem(name, FileState.DAMAGED, error)] if is_damaged else []
    if not is_summary:
        output, gap = _cut_at_gap(output)
        if gap:
            readings = [FileProblem(name, FileState.DAMAGED, gap)]
    # Keep the metadata of a damaged file, because a server can still start from the records before the damage. This is
    # common after a power failure during a write.
    if cluster_id is not None and database is not None and (copy := read_log(database, name, cluster_id[0], output)):
        readings.append(copy)
    return readings
