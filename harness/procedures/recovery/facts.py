"""The input of a recovery: the view, the operator's options, and the database files and copies on the nodes."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import DATABASES, ClusterView, Database, DatabaseCopy, Node
from harness.cluster.database_copy import FileInspector, all_copies, inspect_nodes
from harness.cluster.file_problem import FileState
from harness.cluster.file_source import FileSource
from harness.procedures import recover_damaged
from harness.procedures.diagnosis.base import Files
from harness.procedures.planning import lookup
from harness.util.quoting import word

CopiesAhead = dict[Database, tuple[DatabaseCopy, ...]]
"""The copies of each database that may contain rows missing from the current leader's cluster."""


@dataclass(frozen=True, slots=True)
class CopyChoice:
    """The value of ``--copy``, which is ``NODE``, ``NODE/FILE``, or "" for the best copy."""

    argument: str

    @property
    def node(self) -> str:
        return self.argument.partition("/")[0]

    @property
    def file(self) -> str:
        return self.argument.partition("/")[2]

    @property
    def database(self) -> Database | None:
        """The database whose regular file is selected. It is None for a renamed file, and if no file is selected."""
        return next((database for database in DATABASES if database.file == self.file), None)


@dataclass(frozen=True, slots=True)
class RecoveryFacts:
    """Everything that the planner knows before it makes a decision.

    Attributes:
        gone: The nodes or addresses that the operator declares permanently lost.
        files: The database directories of the nodes that were inspected.
        copies: The known copies of both databases, except for damaged copies that cannot be used.
    """

    view: ClusterView
    gone: tuple[str, ...]
    choice: CopyChoice
    files: Files
    copies: tuple[DatabaseCopy, ...]

    @property
    def arguments(self) -> str:
        """The subcommand and its options, for use in advice."""
        return format_request(self.gone, self.choice.argument)

    @property
    def gone_hosts(self) -> set[str]:
        """The addresses of the nodes in ``gone``."""
        return {node.address if (node := self.view.node(name)) is not None else name for name in self.gone}

    @property
    def chosen_copies(self) -> list[DatabaseCopy]:
        """The copies on the node that ``--copy`` names.

        Only a node that has a copy counts as the operator's choice, because a mistyped name must not discard data.
        """
        return [copy for copy in self.copies if self.choice.node and copy.node == self.choice.node]

    def find_copies_in_use(self, database: Database) -> list[DatabaseCopy]:
        """Return the copies of ``database`` that a server runs or would start from."""
        return [copy for copy in self.copies if copy.database is database and copy.members and not copy.is_kept]


def gather_facts(view: ClusterView, gone: tuple[str, ...], copy: str, inspect_files: FileInspector) -> RecoveryFacts:
    """Inspect the nodes' files. Raise :class:`BadInput` if the operator must first salvage a damaged file."""
    choice = CopyChoice(copy)
    files = inspect_nodes(view, inspect_files, choice.node, *gone)
    if choice.file:
        lookup.find_node(view, choice.node)  # Reject an unknown node before reading its file.
        if (inspected := inspect_files(choice.argument)) is not None:
            files[choice.node] = inspected
    else:
        files = recover_damaged.discount_damaged_copies(view, files, choice.node)
    return RecoveryFacts(view, tuple(gone), choice, files, all_copies(view, files))


def format_request(lost_nodes: tuple[str, ...], copy: str = "") -> str:
    """Return the ``recover`` subcommand with its options, quoted for a shell."""
    options = [f"--gone {word(name)}" for name in lost_nodes]
    if copy:
        options.append(f"--copy {word(copy)}")
    return " ".join(["recover", *options])


def is_uninspected(files: Files, node: str) -> bool:
    """Check whether the files on ``node`` are unknown because no attempt was made to read them."""
    node_files = files.get(node)
    if node_files is None or (node_files.names is None and not node_files.problems):
        return True
    if node_files.source is FileSource.LISTING:
        return all(problem.state is not FileState.UNREAD for problem in node_files.problems)
    names = {"", *(database.file for database in DATABASES)}
    return any(problem.state is FileState.DEFERRED and problem.name in names for problem in node_files.problems)


def is_gone(node: Node, lost_nodes: tuple[str, ...]) -> bool:
    return node.name in lost_nodes or node.address in lost_nodes


def is_stopped(view: ClusterView) -> bool:
    """Return whether ovn-central is scaled to 0, for example by an interrupted recovery."""
    return lookup.require_central(view).replicas == 0


def is_host_ready(view: ClusterView, host: str) -> bool:
    """Return whether a Ready node has the address ``host``."""
    node = view.node_at(host)
    return node is not None and node.ready
