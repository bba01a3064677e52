"""Classify a database file as read, damaged or unread, based on the output of ``ovsdb-tool``."""

from __future__ import annotations

import re

from harness.cluster.database_copy import read_log
from harness.cluster.file_problem import FileProblem, FileState
from harness.cluster.view import DATABASES, Database, DatabaseCopy

FileReading = DatabaseCopy | FileProblem

_EXIT_STATUS_PATTERN = re.compile(r"^exit (\d+)\n?\Z", re.MULTILINE)
_CLUSTER_ID = re.compile(r"^[0-9a-f-]{36}$", re.MULTILINE)
_DAMAGE_MESSAGE_PATTERN = re.compile(
    r"syntax error|End of file|unexpected file format|cannot identify file type|not a clustered database"
)
"""Messages with which ovsdb-tool rejects a file's content. Its exit code is also 1 for I/O errors."""
_NOT_JOINED = "cluster ID not yet known"
_FILE_NOT_FOUND_MESSAGE = "open failed (No such file or directory)"


def database_for_file(name: str) -> Database | None:
    """Return the database whose file, or renamed file, is called ``name``."""
    return next((database for database in DATABASES if name.rpartition("/")[2].startswith(database.file)), None)


def parse_reading(name: str, output: str, errors: str, failed: FileState, fallback: str) -> list[FileReading]:
    """Parse the output of ``ovsdb-tool db-cid`` and ``show-log`` into a file's Raft metadata and any read problem.

    ``output`` ends with the line ``exit CODE`` if the tool ran to completion. If the tool was interrupted or killed,
    the problem gets the state ``failed``. ``fallback`` is the error message to use if there is no exit code and
    ``errors`` is empty.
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
    # Keep the metadata of a damaged file, because a server can still start from the records before the damage. This is
    # common after a power failure during a write.
    if cluster_id is not None and database is not None and (copy := read_log(database, name, cluster_id[0], output)):
        readings.append(copy)
    return readings
