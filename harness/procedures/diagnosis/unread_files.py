"""Checks that prevent a plan from discarding a database file whose content is unknown."""

from __future__ import annotations

from collections.abc import Iterable

from harness.cluster import DATABASES, ClusterView, Database, Node
from harness.cluster.database_copy import unread_files
from harness.cluster.preflight import REFUSED, Check
from harness.procedures.diagnosis.base import Files
from harness.util.quoting import word

UNREAD_FILE = "unread-file"
UNREAD_FILE_CONSEQUENCE = "the content is unknown, and may be the only copy of acknowledged writes"


def check_readable(
    view: ClusterView, files: Files, node: Node, databases: Iterable[Database] = DATABASES, command: str = ""
) -> list[Check]:
    """Return a refusal if the files of ``databases`` on ``node`` could not be read.

    The suggested fix includes ``ovnswap apply COMMAND --gone NODE``, which gives up the data in these files.
    ``command`` supplies COMMAND. By default, it is a ``recover`` that keeps the data of the running cluster.
    """
    problems = unread_files(view, files.get(node.name), databases)
    if not problems:
        return []
    if not command:
        others = (name for db in DATABASES for name, status in view.statuses(db) if status.has_leader)
        command = f"recover --copy {word(next((name for name in others if name != node.name), 'NODE'))}"
    # A node that has just gone down still appears Ready, so only the failed read reveals the outage.
    todo = f"fix this error, then rerun the command; if the node is down, start {node.name} again; "
    todo += f"to give up the data in these files instead: ovnswap apply {command} --gone {word(node.name)}"
    seen = f"failed to read the database files on {node.name}: {'; '.join(map(str, problems))}"
    return [
        Check(
            UNREAD_FILE,
            REFUSED,
            seen,
            UNREAD_FILE_CONSEQUENCE,
            todo,
            evidence=tuple(map(str, problems)),
            hosts=(node.address,),
        )
    ]
