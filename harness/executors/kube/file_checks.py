"""Read and verify the database files in a container, within the container's memory.

Reading returns a file's Raft metadata, and tells damaged files from those that were not read. The files of running
servers are verified with ``ovsdb-tool check-cluster``.
"""

import re
import shlex
from collections.abc import Callable, Sequence
from dataclasses import replace

from harness.cluster import ClusterView, Database
from harness.cluster.evidence import Symptom, SymptomKind
from harness.cluster.file_checks import (
    INSPECT_FILE,
    MAX_CHECK_ATTEMPTS,
    NO_RECORDS_MESSAGE,
    FileReading,
    parse_reading,
    reports_damage,
    with_file_damage,
)
from harness.cluster.file_states import FileProblem, FileState
from harness.executors.kube.pod_exec import FREE_MEMORY_SCRIPT, LIMIT_MEMORY_SCRIPT, ExecResult

# For each file, this script prints the metadata and then ovsdb-tool's exit status. Both pass through the same grep. If
# grep fails, the exit status is therefore missing, and partial output is not mistaken for complete output. Errors go to
# stderr, because on stdout they could appear in the middle of a buffered line.
READ_FILES_SCRIPT = (
    FREE_MEMORY_SCRIPT
    + LIMIT_MEMORY_SCRIPT
    + INSPECT_FILE
    + r"""cd "$1" || exit
shift
fields=' (server_id|prev_(term|index|servers)|term|index|servers|commit_index): .*| note: "left"| [0-9]{4}-[0-9: -]{14}'
for name in "$@"; do
  file=$name
  case $name in */*) file=../$name ;; esac
  echo "== $name"
  echo "== $name" >&2
  {
    inspect "$file"
    printf '\nexit %s\n' "$?"
  } | grep -aoE "^($fields|[0-9a-f-]{36}\$|exit [0-9]+\$)" || exit
done
"""
)

_CHECK_SCRIPT = f"""{FREE_MEMORY_SCRIPT}{LIMIT_MEMORY_SCRIPT}checksum=$(sha256sum "$1/$2" 2>/dev/null | cut -c -64)
if [ -z "$checksum" ] || [ "$checksum" != "${{3:-}}" ]; then
  ovsdb-tool check-cluster "$1/$2" >/dev/null || {{
    code=$?
    [ "$code" = 1 ] && [ -f /kube-ovn/ovn-db-check.py ] || exit "$code"
    python3 /kube-ovn/ovn-db-check.py "$1/$2" >/dev/null 2>&1 || exit 1
  }}
fi
echo "$checksum"
"""
CHECK_FILE_SCRIPT = f'flock -w 1200 -E 75 "$1" sh -c {shlex.quote(_CHECK_SCRIPT)} sh "$@"\n'
"""A script that checks the file ``$2`` in the directory ``$1``, and prints its checksum if it passes.

``$3`` is the checksum from an earlier check. If the file still has that checksum, it is not loaded again. Checks
of one directory run one at a time, because each of them may use most of the free memory.

Only the releases that start from a file that ends in zeros have ovn-db-check.py, which accepts exactly those files.
"""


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


def check_file(name: str, run: Callable[[], ExecResult]) -> FileProblem | None:
    """Check the file ``name`` by calling ``run``, which runs :data:`CHECK_FILE_SCRIPT`. Return None if it passes."""
    error = ""
    for _ in range(MAX_CHECK_ATTEMPTS):
        result = run()
        error = " ".join(result.stderr.decode(errors="replace").split())[-300:].removeprefix("ovsdb-tool: ")
        if result.ok or (result.code == 1 and NO_RECORDS_MESSAGE in error):
            return None
        if result.code != 1 or not reports_damage(error):
            return FileProblem(name, FileState.UNREAD, error or result.text)
    return FileProblem(name, FileState.DAMAGED, error)


class FileVerifier:
    """Checks each server's file once, and adds the results to later views.

    Results are stored by server ID, so they no longer apply after a repair has given the member a new file.
    """

    def __init__(self, check: Callable[[str, Database], FileProblem | None]) -> None:
        self._check = check
        self._results: dict[str, FileProblem | None] = {}

    def verify(self, view: ClusterView, *, retry_unread: bool = False) -> ClusterView:
        """Check the files of the members that have not been checked yet, and return ``view`` with the results."""
        for server_id, problem in list(self._results.items()):
            if retry_unread and problem is not None and problem.state is FileState.UNREAD:
                del self._results[server_id]
        for report in view.reports:
            status = report.status
            is_healthy = status is not None and status.is_member and status.storage in (None, "ok")
            if status is not None and is_healthy and not report.derived and status.server_id not in self._results:
                self._results[status.server_id] = self._check(report.node, report.database)
        return self.add_results(view)

    def add_results(self, view: ClusterView) -> ClusterView:
        """Return ``view`` with the problems that were found in the files of its servers."""
        if not any(self._results.values()):
            return view
        reports = []
        symptoms = [symptom for symptom in view.symptoms if symptom.kind is not SymptomKind.UNVERIFIED_FILE]
        for report in view.reports:
            problem = self._results.get(report.status.server_id) if report.status is not None else None
            is_damaged = problem is not None and problem.state is FileState.DAMAGED
            reports.append(with_file_damage(report, problem.error) if problem is not None and is_damaged else report)
            if problem is not None and not is_damaged:
                node, database = report.node, report.database.value
                symptoms.append(Symptom(SymptomKind.UNVERIFIED_FILE, node, problem.error, node, database))
        return replace(view, reports=tuple(reports), symptoms=tuple(symptoms))
