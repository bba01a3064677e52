"""LAST-COPY-KEPT: never rename the last copy of the data.

A node that has left the cluster can still have rows that the leader lacks, for example if the others have bootstrapped
an empty cluster.

The check is not in ``Step.guards``. A step's action runs it, because it reads files on the node.
"""

from functools import cache

from harness.cluster import (
    ClusterView,
    Database,
)
from harness.cluster.database_copy import reason_to_keep_files, unread_files
from harness.errors import StepFailed
from harness.executor import Executor
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, NotEnforced, Precondition
from harness.procedures.steps import command_lines
from harness.util.quoting import word

_CANNOT_READ_NODE = NotEnforced(
    "An export cannot read files on a node. It only renames them, so keep the renamed files."
)

RULE = Precondition(
    "LAST-COPY-KEPT",
    "A node's database files are renamed only if the leader has all of their data.",
    apply="Reads the files on the node, and compares them with the leader's log.",
    guide=WITHHELD_BY_GUIDE,
    script=_CANNOT_READ_NODE,
    commands=_CANNOT_READ_NODE,
    script_functions=(),
)


def refuse_last_copy(executor: Executor, view: ClusterView, node: str, databases: tuple[Database, ...]) -> None:
    """Raise :class:`StepFailed` if ``node`` has rows that the leader's cluster lacks, or files that cannot be read."""
    files = cache(executor.files)
    unread = unread_files(view, files(node), databases)
    if any(problem.name in ("", *(database.file for database in databases)) for problem in unread):
        rename = command_lines.set_aside(word(view.directory), *databases)
        raise StepFailed(
            f"failed to read the database files on {node}: {'; '.join(map(str, unread))}",
            why="their content is unknown, so they were left in place",
            todo=f"fix this error, then rerun this command; to discard their data instead, first run on {node}: "
            f"{rename}",
        )
    # A file that was read after the view can appear to be ahead of the leader, so confirm with a new view.
    if reason_to_keep_files(view, files, node, databases) and (
        seen := reason_to_keep_files(executor.view(), files, node, databases)
    ):
        todo = "run ovnswap status, which shows how to keep the running data and how to recover from this copy"
        raise StepFailed(seen, why="they may be the last copy of the data", todo=todo)
