"""The input of a recovery: the view, the operator's options, and the database files and copies on the nodes.

If the input does not determine which copy to keep, an error asks the operator to choose one with ``--copy``.
"""

from dataclasses import dataclass

from harness.cluster import DATABASES, ClusterView, Database, DatabaseCopy, Node, health
from harness.cluster.database_copy import (
    FileInspector,
    all_copies,
    describe_copies,
    inspect_nodes,
    is_foreign,
    is_serving,
    keep_leader_options,
    rank_copies,
)
from harness.cluster.file_states import FileSource, FileState
from harness.errors import BadInput
from harness.procedures.diagnosis.base import Files
from harness.procedures.planning import lookup
from harness.procedures.recovery import damaged_files
from harness.procedures.recovery.missing_copies import CopyProblem
from harness.util.phrases import join_names
from harness.util.quoting import word

type CopiesAhead = dict[Database, tuple[DatabaseCopy, ...]]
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
        files = damaged_files.discount_damaged_copies(view, files, choice.node)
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


def copy_choice_error(problem: str, *, remediation: str, reason: str = "") -> BadInput:
    """Return an error that the operator resolves by selecting a copy with ``--copy``."""
    return BadInput(problem, why=reason, todo=remediation, kind=CopyProblem.CHOICE_NEEDED)


def reject_foreign_copy(view: ClusterView, chosen: list[DatabaseCopy]) -> None:
    """Raise :class:`BadInput` if files from another Kubernetes cluster are chosen to replace running databases."""
    copy = next((copy for copy in chosen if not copy.is_kept and is_foreign(view, copy)), None)
    if copy is None or any(view.leader(database) is None for database in DATABASES):
        return
    hosts = ", ".join(host for _, host in copy.members)
    raise copy_choice_error(
        f"the database files on {copy.node} belong to another Kubernetes cluster",
        reason=f"this cluster has none of the members that they list: {hosts}",
        remediation=f"keep the running databases; ovnswap plan add {word(copy.node)} "
        "sets these files aside. If you do need "
        f"their data, rename {copy.name} to {copy.name}.aside-1 and pass --copy {word(copy.node)}/{copy.name}.aside-1",
    )


def ask_for_authoritative_copy(view: ClusterView, copies_ahead: CopiesAhead) -> BadInput:
    """Return an error that asks the operator to choose between the leader's copy and one that may have other rows."""
    database, copies = next(iter(copies_ahead.items()))
    pair, names = view.leader(database), join_names(dict.fromkeys(copy.node for copy in copies))
    leader = pair[0] if pair is not None else ""
    keep = keep_leader_options(view, leader, copies[0].node)
    if len(copies[0].members) == 1 and copies[0].node in dict(view.statuses(database)):
        return copy_choice_error(
            f"{' and '.join(map(str, copies_ahead))}: {names} leads a separate cluster, "
            "and clients write to both it and "
            f"the cluster of {leader}",
            reason=f"{describe_copies(copies)}; the separate cluster was bootstrapped from an empty disk",
            remediation="stop the separate cluster now and save its data to a file: "
            f"{keep}; or, if its data matters more, "
            f"rebuild from it: --copy {copies[0].node}",
        )
    best: dict[str, str] = {}
    for copy in copies:
        best.setdefault(copy.cluster_id, copy.node)
    options = (
        f"keep the running cluster and set the other copy aside: {keep}",
        "; or ".join(f"rebuild from the data on {node}: --copy {node}" for node in best.values()),
    )
    # The larger cluster comes first, because nodes that have lost their disks form a smaller one than the original.
    is_largest = all(len(copy.members) < len(health.members(view, database)) for copy in copies)
    return copy_choice_error(
        f"{' and '.join(map(str, copies_ahead))}: {names} may have data that is missing from the cluster of {leader}",
        reason=f"{describe_copies(copies)}; writes since {leader} became the leader exist only in its cluster",
        remediation="; or ".join(options if is_largest or is_serving(view) else reversed(options)),
    )


def ask_for_cluster(database: Database, rivals: list[DatabaseCopy]) -> BadInput:
    """Return an error that asks the operator to choose between the clusters that ``rivals`` belong to."""
    best = {copy.cluster_id: copy for copy in reversed(rank_copies(rivals))}
    by_size = sorted(best.values(), key=lambda copy: -len(copy.members))
    nodes = ", ".join(dict.fromkeys(copy.node for copy in rivals))
    options = "; or ".join(f"--copy {word(copy.node)} for cluster {copy.cluster_id[:4]}" for copy in by_size)
    return copy_choice_error(
        f"the copies of {database} on {nodes} belong to different clusters",
        reason=describe_copies(rivals),
        remediation=f"choose the cluster whose data to keep: {options}",
    )
