"""Classify a database file as read, damaged, missing or foreign, from the output of ``ovsdb-tool`` and ``ls``.

A running server works from memory and keeps its file open. It therefore stays healthy after the file is damaged,
deleted or replaced, and fails only at its next start. A file with another cluster ID would then make it lead or join
that cluster.

A damaged or missing file is recorded in the server's storage status, which makes a repair rebuild that database.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import replace

from harness.cluster.database_copy import read_log
from harness.cluster.file_states import FileProblem, FileState
from harness.cluster.view import DATABASES, ClusterView, Database, DatabaseCopy, MemberStatus, NodeFiles, Report

type FileReading = DatabaseCopy | FileProblem

_EXIT_STATUS_PATTERN = re.compile(r"^exit (\d+)\n?\Z", re.MULTILINE)
_CLUSTER_ID = re.compile(r"^[0-9a-f-]{36}$", re.MULTILINE)
_INDEX_PATTERN = re.compile(r"^ (prev_index|index|commit_index): (\d+)$", re.MULTILINE)
_SHOW_LOG_DAMAGE_PATTERN = re.compile(
    r"syntax error|End of file|unexpected file format|cannot identify file type|not a clustered database|"
    r"gap in the Raft log"
)
"""Messages with which ovsdb-tool rejects a file's content. Its exit code is also 1 for I/O errors."""
_NOT_JOINED = "cluster ID not yet known"
STANDALONE_MESSAGE = "not a clustered database"
"""The error of ``ovsdb-tool db-cid`` for a standalone file. A file in an unknown format gets another one."""
_FILE_NOT_FOUND_MESSAGE = "open failed (No such file or directory)"

ZERO_TAIL_EXIT_CODE = 3
ZERO_TAIL = "the file ends in zeros, and its records are intact"

INSPECT_FILE = rf"""inspect() {{
  ovsdb-tool db-cid "$1" || return
  ovsdb-tool show-log "$1" && return
  code=$?
  [ "$code" = 1 ] || return "$code"
  offset=$(ovsdb-tool show-log "$1" 2>&1 >/dev/null | sed -n 's/.* at offset \([0-9]*\) in header line ""$/\1/p')
  [ -n "$offset" ] && [ "$(tr -d '\000' <"$1" | wc -c)" -eq "$offset" ] && return {ZERO_TAIL_EXIT_CODE}
  return 1
}}
"""
"""Defines ``inspect FILE``, which prints the cluster ID and the log of FILE, and returns the exit code of ovsdb-tool.

It returns :data:`ZERO_TAIL_EXIT_CODE` if only zeros follow the readable records, as they can after a power failure.
Records contain no zero byte, so the other bytes must then all precede the error. node-files.sh has the same test.
"""

MAX_CHECK_ATTEMPTS = 3
"""How often a file must be rejected to count as damaged. A record that the server is writing appears truncated."""
_CHECK_CLUSTER_DAMAGE_PATTERN = re.compile(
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

OTHER_CLUSTER = "belongs to another cluster"
"""The end of the storage status that the status query and the collect script report for such a file."""

COMPARE_CLUSTER_IDS = r"""file_cid() {
  key="\"cluster_id\":\"[0-9a-f-]{36}";
  head -c 4096 "$1" | grep -aoE "$key" && return;
  length=$(head -c 80 "$1" | sed -n "1s/^OVSDB CLUSTER \([0-9]*\) .*/\1/p");
  [ "${length:-0}" -gt 4000 ] && tail -c "+$((length - 4000))" "$1" | head -c 4096 | grep -aoE "$key";
} 2>/dev/null;
has_other_cid() {
  stored=$(file_cid "$1") || return;
  case $2 in *"${stored##*[!0-9a-f-]}"*) return 1 ;; esac;
  served=$("$3" -T 5 -t "$4" cluster/cid "$5" 2>/dev/null) || return;
  case $stored in *"$served") return 1 ;; esac;
  [ "$(file_cid "$1")" = "$stored" ];
};
"""
"""Defines ``has_other_cid FILE STATUS APPCTL SOCKET SCHEMA``, which succeeds if the two cluster IDs differ.

The ID is in the file's first record, either before or after the snapshot. ``ovsdb-tool db-cid`` would parse the whole
snapshot, so the function reads only both ends of the record. A joining server and its file may have no ID yet.

STATUS is earlier output of ``cluster/status``, which saves a query if it contains the file's ID. Otherwise, the file is
read before and after the query, because the server may have restarted with a new file. collect.sh has the same text.
"""

NOT_LISTED = "not found in the database directory"
"""The file damage of a server whose file is missing from a successful listing."""


def database_for_file(name: str) -> Database | None:
    """Return the database whose file, or renamed file, is called ``name``."""
    return next((database for database in DATABASES if name.rpartition("/")[2].startswith(database.file)), None)


def is_standalone(problem: FileProblem) -> bool:
    """Return whether the file was rejected because it is in standalone format. Its records were then not read."""
    return problem.state is FileState.DAMAGED and STANDALONE_MESSAGE in problem.error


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
    is_damaged = code == 1 and _SHOW_LOG_DAMAGE_PATTERN.search(errors) is not None
    if code not in (0, ZERO_TAIL_EXIT_CODE) and not is_damaged:
        detail = f"ovsdb-tool exited with code {code}" + (f": {error}" if error else "")
        return [FileProblem(name, FileState.UNREAD if code == 1 else failed, detail)]
    readings: list[FileReading] = [FileProblem(name, FileState.DAMAGED, error)] if is_damaged else []
    if code == ZERO_TAIL_EXIT_CODE:
        readings = [FileProblem(name, FileState.DAMAGED, ZERO_TAIL, is_zero_tail=True)]
    if not is_summary:
        output, gap = _cut_at_gap(output)
        if gap:
            readings = [FileProblem(name, FileState.DAMAGED, gap)]
    # Keep the metadata of a damaged file, because a server can still start from the records before the damage. This is
    # common after a power failure during a write.
    if cluster_id is not None and database is not None and (copy := read_log(database, name, cluster_id[0], output)):
        readings.append(copy)
    return readings


def reports_damage(line: str) -> bool:
    """Return whether an output line of ovsdb-tool means that a server could not start from the file."""
    return _CHECK_CLUSTER_DAMAGE_PATTERN.search(line) is not None


def with_file_damage(report: Report, error: str) -> Report:
    """Return ``report`` with ovsdb-tool's ``error`` as its storage status, unless that already shows a problem."""
    if report.status is None or report.status.storage not in (None, "ok"):
        return report
    return replace(report, status=replace(report.status, storage=_STORAGE_PREFIX + error))


def get_file_damage(status: MemberStatus | None) -> str:
    """Return the error that :func:`with_file_damage` recorded in ``status``, or "" if there is none."""
    storage = (status.storage if status is not None else None) or ""
    return storage.removeprefix(_STORAGE_PREFIX) if storage.startswith(_STORAGE_PREFIX) else ""


def has_other_cluster_id(status: MemberStatus | None) -> bool:
    """Check whether the storage status says that the server's file belongs to another cluster."""
    return status is not None and (status.storage or "").strip().endswith(OTHER_CLUSTER)


def find_members_without_file(view: ClusterView, files: Mapping[str, NodeFiles]) -> frozenset[str]:
    """Return the IDs of the responding members whose file is known to be absent from their node's ``files``."""
    return frozenset(
        report.status.server_id
        for report in view.reports
        if report.status is not None and report.status.is_member and _lacks_file(report, files)
    )


def with_missing_files(view: ClusterView, server_ids: Collection[str]) -> ClusterView:
    """Return ``view`` with the damage :data:`NOT_LISTED` for the servers ``server_ids``."""
    reports = []
    for report in view.reports:
        is_missing = report.status is not None and report.status.server_id in server_ids
        reports.append(with_file_damage(report, NOT_LISTED) if is_missing else report)
    return replace(view, reports=tuple(reports))


def _lacks_file(report: Report, files: Mapping[str, NodeFiles]) -> bool:
    return not report.derived and report.node in files and not files[report.node].may_have(report.database)
