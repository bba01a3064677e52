"""The decisions that the recovery planner can make. Each names the copies that it keeps and discards."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass

from harness.cluster import DATABASES, Database, DatabaseCopy, MemberStatus, Node
from harness.cluster.preflight import Check
from harness.procedures.plan import Plan
from harness.procedures.recovery.facts import RecoveryFacts
from harness.procedures.recovery.losses import DatabaseLoss
from harness.procedures.recovery.sources import order_members

type ServerFile = tuple[Database, Node]
"""The regular file of a database on a node."""


@dataclass(frozen=True, slots=True)
class CopySelection:
    """The copies of one database that a decision keeps and discards.

    The data of a discarded copy is not part of the recovered database. Its file is at most renamed, never deleted.

    Attributes:
        is_rebuilt: Whether a new cluster replaces the old one. ``kept`` is then its source, or empty for an empty sb.
    """

    database: Database
    kept: tuple[DatabaseCopy, ...]
    discarded: tuple[DatabaseCopy, ...]
    is_rebuilt: bool = False


def keep_cluster(facts: RecoveryFacts, database: Database, set_aside: Iterable[ServerFile]) -> CopySelection:
    """Keep the copies of ``database`` that are in use, except for the files in ``set_aside``."""
    nodes = {node.name for db, node in set_aside if db is database}
    copies = facts.find_copies_in_use(database)
    kept = tuple(copy for copy in copies if copy.node not in nodes)
    return CopySelection(database, kept, tuple(copy for copy in copies if copy.node in nodes))


def keep_clusters(facts: RecoveryFacts, set_aside: Collection[ServerFile] = ()) -> tuple[CopySelection, ...]:
    """Keep the copies of both databases that are in use, except for the files in ``set_aside``."""
    return tuple(keep_cluster(facts, database, set_aside) for database in DATABASES)


def keep_source(facts: RecoveryFacts, loss: DatabaseLoss, node: Node) -> CopySelection:
    """Keep only the best copy on ``node``. Discard the copies in use, and the renamed files that were candidates."""
    source = loss.find_copy_on(node.name)
    copies = dict.fromkeys([*loss.copies, *facts.find_copies_in_use(loss.database)])
    discarded = tuple(copy for copy in copies if copy != source)
    return CopySelection(loss.database, (source,) if source else (), discarded, is_rebuilt=True)


def discard_sb(facts: RecoveryFacts) -> CopySelection:
    """Keep no copy of sb, because the recovery creates an empty sb."""
    return CopySelection(Database.SB, (), tuple(facts.find_copies_in_use(Database.SB)), is_rebuilt=True)


@dataclass(frozen=True, slots=True)
class Refuse:
    """Change nothing, because ``checks`` failed. ``node`` is the plan's target."""

    selections: tuple[CopySelection, ...]
    node: Node
    checks: tuple[Check, ...]


@dataclass(frozen=True, slots=True)
class Restart:
    """Restart ovn-central with the membership that the copies record, because they are enough for quorum.

    Attributes:
        node: The node with the best copy.
        hosts: The new value of NODE_IPS.
        kicked: The files that are set aside so that their servers rejoin. They belong to kicked servers or to second
          clusters, or the start script rejects them.
    """

    selections: tuple[CopySelection, ...]
    losses: list[DatabaseLoss]
    node: Node
    hosts: tuple[str, ...]
    kicked: list[ServerFile]


@dataclass(frozen=True, slots=True)
class NewCluster:
    """The sources and members of the databases that a recovery rebuilds.

    Attributes:
        losses: The databases to rebuild. One that is not lost is only started again.
        source_node: The node whose copies are used.
        sb_source: The node to rebuild sb from, if ``source_node`` provides only nb.
        others: The members other than ``source_node``.
        dead: The hosts of old members that are not Ready.
        unreachable: The hosts that may still return with a copy. The plan is refused if there are any.
        set_aside: The old files of the databases in ``losses``.
        rivals: The files of a second cluster of a database that keeps its leader. That cluster would otherwise restart
          with ovn-central and accept more writes.
    """

    losses: list[DatabaseLoss]
    source_node: Node
    sb_source: Node | None
    others: list[Node]
    dead: set[str]
    unreachable: tuple[str, ...] = ()
    set_aside: tuple[ServerFile, ...] = ()
    rivals: tuple[ServerFile, ...] = ()

    @property
    def databases(self) -> tuple[Database, ...]:
        return tuple(loss.database for loss in self.losses)

    @property
    def sources(self) -> dict[Database, Node]:
        """The node whose copy is used for each database."""
        return {Database.NB: self.source_node, Database.SB: self.sb_source or self.source_node}

    @property
    def members(self) -> list[Node]:
        """The members, in the order of NODE_IPS."""
        if self.sb_source is None:
            return [self.source_node, *self.others]
        return order_members(self.source_node, self.sb_source, self.others)


@dataclass(frozen=True, slots=True)
class Rebuild:
    """Rebuild the lost databases from their best copies, or from the copies that the operator has chosen."""

    selections: tuple[CopySelection, ...]
    cluster: NewCluster


@dataclass(frozen=True, slots=True)
class RebuildFromFile:
    """Rebuild one database from a renamed file that the operator has chosen, even if the database has a leader."""

    selections: tuple[CopySelection, ...]
    cluster: NewCluster


@dataclass(frozen=True, slots=True)
class RebuildWithEmptySb:
    """Rebuild nb from a copy and create an empty sb, because no node has a copy of sb."""

    selections: tuple[CopySelection, ...]
    cluster: NewCluster


@dataclass(frozen=True, slots=True)
class CreateEmptySb:
    """Create an empty sb on the first of ``members``, and leave the nb files unchanged."""

    selections: tuple[CopySelection, ...]
    members: list[Node]


@dataclass(frozen=True, slots=True)
class StartOtherMembers:
    """Finish a recovery that was interrupted while one node ran alone and sb had one member.

    The first of ``members`` has sb. ``starts_sb`` is set if nb was rebuilt on another node, and only that node runs.
    """

    selections: tuple[CopySelection, ...]
    members: list[Node]
    starts_sb: bool


@dataclass(frozen=True, slots=True)
class RejoiningNode:
    """A node whose files of ``databases`` are set aside, so that its servers join the cluster that is kept.

    ``foreign`` has the status of each server that belongs to another cluster or whose copy is discarded. The status is
    None if the server does not respond.
    """

    node: Node
    foreign: dict[Database, MemberStatus | None]
    databases: list[Database]


@dataclass(frozen=True, slots=True)
class Joins:
    """The nodes that must still join the running databases.

    Attributes:
        hosts: NODE_IPS without the lost nodes that are not members.
        nodes: The nodes that join, in the order of ``hosts``.
        rejoining: The joining nodes that have files of another cluster, in the order in which they restart.
        without_pod: The joining nodes that have no pod. Their files of both databases are set aside.
        outside: The files to set aside on nodes that do not join.
    """

    hosts: tuple[str, ...]
    nodes: list[Node]
    rejoining: list[RejoiningNode]
    without_pod: list[Node]
    outside: list[ServerFile]

    @property
    def set_aside(self) -> list[ServerFile]:
        """All files that are set aside."""
        return [
            *((database, item.node) for item in self.rejoining for database in item.databases),
            *((database, node) for node in self.without_pod for database in DATABASES),
            *self.outside,
        ]


@dataclass(frozen=True, slots=True)
class Rejoin:
    """Keep the running databases, and only make the servers of the discarded copies rejoin. ``node`` is the target."""

    selections: tuple[CopySelection, ...]
    node: Node
    joins: Joins


@dataclass(frozen=True, slots=True)
class Reconcile:
    """Keep the running databases, and finish an interrupted recovery: update the addresses and add the other nodes.

    ``node`` is the plan's target, and ``first`` is the first node in the new NODE_IPS.
    """

    selections: tuple[CopySelection, ...]
    node: Node
    first: Node
    joins: Joins


@dataclass(frozen=True, slots=True)
class CleanUp:
    """Keep the running databases, and run ``plan``, which only renames outdated files on a former member's node."""

    selections: tuple[CopySelection, ...]
    plan: Plan


type Decision = (
    Refuse
    | Restart
    | Rebuild
    | RebuildFromFile
    | RebuildWithEmptySb
    | CreateEmptySb
    | StartOtherMembers
    | Rejoin
    | Reconcile
    | CleanUp
)
