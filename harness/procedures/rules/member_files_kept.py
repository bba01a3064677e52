"""MEMBER-FILES-KEPT: never rename a member's database files.

The files contain the member's votes and acknowledged writes. A member that loses them can help to elect a leader that
lacks those writes.
"""

from collections.abc import Iterator
from typing import Protocol

from harness.cluster import (
    ClusterView,
    Database,
    health,
)
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, NodeStep, Precondition, Problem, ServerStep
from harness.procedures.rules.printed import (
    RuleCheck,
    find_listed_nodes,
    format_wait,
    is_not_member,
    print_not_member_check,
)
from harness.procedures.rules.queries import (
    find_possible_memberships,
)

RULE = Precondition(
    "MEMBER-FILES-KEPT",
    "A node's database files are renamed only if the node is not a member.",
    apply="Stops if a leader lists the node, or a database has no leader.",
    guide=WITHHELD_BY_GUIDE,
    script="Stops if a member lists the node.",
    commands="Check that no member lists the node.",
    script_functions=("still_member", "listed"),
)


class _SetAsideStep(NodeStep, ServerStep, Protocol):
    """A step that renames the files of one database on a node."""


@RULE.guard
def in_both_databases(step: NodeStep, view: ClusterView) -> Problem | None:
    """Check that both databases have a leader, and that neither lists the node."""
    databases = find_possible_memberships(view, step.address)
    if not databases:
        return None
    return Problem(
        f"{step.address} may still be a member of {' and '.join(databases)}",
        why="a member's files contain its votes and acknowledged writes",
        todo=f"remove it from both databases first: ovnswap plan remove {step.node}",
    )


@RULE.guard
def in_one_database(step: _SetAsideStep, view: ClusterView) -> Problem | None:
    """Check that the step's database has a leader that does not list the node."""
    leader = view.leader(step.database)
    if leader is None:
        return Problem(f"{step.database} has no leader", why="the server could not rejoin without one")
    if not leader[1].entry_at(step.address):
        return None
    return Problem(
        f"{step.address} is still a member of {step.database}",
        why="a member's file contains its votes and acknowledged writes",
        todo=f"kick that server first: ovnswap plan repair {step.node}",
    )


def print_check(view: ClusterView, address: str) -> Iterator[RuleCheck]:
    """Yield the printed check before the files of both databases are renamed."""
    return print_not_member_check(RULE, view, address)


def print_wait(view: ClusterView, database: Database, address: str) -> Iterator[RuleCheck]:
    """Yield a wait for the kick. Members that need a repair too are not queried, because they may not learn of it."""
    broken = set(view.node_ips) - health.live_hosts(view, database)
    if nodes := find_listed_nodes(view, (address, *broken)):
        test = is_not_member(view, nodes, (database,), address)
        yield format_wait(RULE, test, f"no {database} member lists {address}")
