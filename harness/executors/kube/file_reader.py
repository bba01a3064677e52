"""Read the Raft metadata of database files in a container, and tell damaged files from those that were not read."""

from __future__ import annotations

import re
from collections.abc import Sequence

from harness.cluster.file_problem import FileState
from harness.cluster.file_reading import FileReading, parse_reading
from harness.executors.kube.memory_limit import FREE_MEMORY_SCRIPT, LIMIT_MEMORY_SCRIPT
from harness.executors.kube.pod_exec import ExecResult

# For each file, this script prints the metadata and then ovsdb-tool's exit status. Both pass through the same grep. If
# grep fails, the exit status is therefore missing, and partial output is not mistaken for complete output. Errors go to
# stderr, because on stdout they could appear in the middle of a buffered line.
READ_FILES_SCRIPT = (
    FREE_MEMORY_SCRIPT
    + LIMIT_MEMORY_SCRIPT
    + r"""cd "$1" || exit
shift
fields=' (server_id|prev_(term|index|servers)|term|index|servers|commit_index): .*| note: "left"| [0-9]{4}-[0-9: -]{14}'
for name in "$@"; do
  file=$name
  case $name in */*) file=../$name ;; esac
  echo "== $name"
  echo "== $name" >&2
  {
    ovsdb-tool db-cid "$file" && ovsdb-tool show-log "$file"
    printf '\nexit %s\n' "$?"
  } | grep -aoE "^($fields|[0-9a-f-]{36}\$|exit [0-9]+\$)" || exit
done
"""
)


def parse_readings(name_list: Sequence[str], result: ExecResult, failed: FileState) -> dict[str, list[FileReading]]:
    """Parse the output of :data:`READ_FILES_SCRIPT` into each file's Raft metadata and any problem in reading it.

    A file's list is empty only if the file holds no data. ``failed`` is the state to report if ovsdb-tool did not
    finish, as happens at the memory limit.
    """
    output, errors = _split_sections(result.stdout_text), _split_sections(result.stderr.decode(errors="replace"))
    fallback = result.error or "ovsdb-tool printed no exit status"
    return {
        name: parse_reading(name, output.get(name, ""), errors.get(name, ""), failed, fallback) for name in name_list
    }


def _split_sections(text: str) -> dict[str, str]:
    parts = re.split(r"^== (.*)\n", text, flags=re.MULTILINE)
    return dict(zip(parts[1::2], parts[2::2], strict=True))
