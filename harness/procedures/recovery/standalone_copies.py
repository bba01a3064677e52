"""Find the standalone copies of a database on the nodes, and advise how to restore one.

Kube-OVN's start script renames a standalone file to ``*.backup-*``. If its recovery procedure was run on the wrong
node, that file can be the only one with the rows. It has no Raft log, so a recovery cannot compare it with others.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from harness.cluster import DATABASES, ClusterView, Database, Fact, NodeFiles
from harness.cluster.database_copy import FileInspector
from harness.cluster.file_problem import FileState
from harness.cluster.file_reading import is_standalone
from harness.procedures.steps import command_lines
from harness.util.phrases import join_names
from harness.util.quoting import clean, word

MAX_FILES_READ = 5
"""The number of a node's newest backups of one database that are examined. A crash loop can leave hundreds."""


class StandaloneCopy(NamedTuple):
    """A file that has the name of a standalone copy. Its records have not been verified, which a restore does first.

    ``was_read`` means that ovsdb-tool has confirmed the format.
    """

    database: Database
    node: str
    name: str
    was_read: bool

    @property
    def local_path(self) -> str:
        """The quoted path to which the advice copies the file."""
        return word(f"./{self.node}-{self.name}")


def find_standalone_copies(
    nodes: Iterable[str], inspect_files: FileInspector, databases: Sequence[Database] = DATABASES
) -> list[StandaloneCopy]:
    """Return the files on ``nodes`` that are or may be standalone copies.

    They are ordered by ``databases``. Within a database, the files that were read come first.
    """
    inspected = {node: files for node in nodes if (files := inspect_files(node)) is not None}
    copies = []
    for database in databases:
        found = [
            copy for node, files in inspected.items() for copy in _find_on_node(database, node, files, inspect_files)
        ]
        copies += sorted(found, key=lambda copy: not copy.was_read)
    return copies


def _find_on_node(
    database: Database, node: str, files: NodeFiles, inspect_files: FileInspector
) -> Iterator[StandaloneCopy]:
    """Yield the copies of ``database`` among ``files``, newest first. Skip the files that have another format."""
    names = files.names or ()
    # The start script puts the time in the name, and uses the same name for damaged clustered files.
    backups = sorted((name for name in names if name.startswith(f"{database.file}.backup-")), reverse=True)
    for name in backups[:MAX_FILES_READ]:
        has_result = name in {copy.name for copy in files.copies} | {problem.name for problem in files.problems}
        readings = files if has_result else inspect_files(f"{node}/{name}")
        problems = [problem for problem in readings.problems if problem.name == name] if readings is not None else []
        if any(map(is_standalone, problems)):
            yield StandaloneCopy(database, node, name, was_read=True)
        elif readings is None or any(problem.state is not FileState.DAMAGED for problem in problems):
            yield StandaloneCopy(database, node, name, was_read=False)
    if database.standalone in names:
        yield StandaloneCopy(database, node, database.standalone, was_read=False)


def describe_standalone_copies(copies: Sequence[StandaloneCopy]) -> str:
    """Return a clause that names ``copies``, and warns that they may be old."""
    names = (f"{copy.name} on {copy.node}" + ("" if copy.was_read else " (format not checked)") for copy in copies)
    noun = "a standalone copy" if len(copies) == 1 else "standalone copies"
    return f"found {noun}, which may be old: {clean(join_names(names))}"


def format_download(view: ClusterView, copy: StandaloneCopy) -> str:
    """Return a command that copies the file to the operator's machine."""
    pod = view.central_pod(copy.node)
    if pod is not None and pod.ready:
        command = command_lines.in_pod(view, pod.name, f"cat {word(f'/etc/ovn/{copy.name}')}")
    else:
        directory = word(view.directory) if view.knows(Fact.DIRECTORY) else command_lines.placeholder("DIRECTORY")
        command = f"ssh {word(copy.node)} sudo cat {directory}/{word(copy.name)}"
    return command_lines.with_private_files(f"{command} >{copy.local_path}")


def advise_restore(view: ClusterView, copy: StandaloneCopy) -> str:
    """Return the steps that restore ``copy`` into the running database."""
    return (
        f"if {copy.database} lacks rows, download the copy and plan its restore. The plan verifies the file, and shows "
        f"its age and the rows that would change: (1) {format_download(view, copy)}; "
        f"(2) ovnswap plan restore {copy.local_path}"
    )
