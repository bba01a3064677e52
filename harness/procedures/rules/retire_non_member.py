"""RETIRE-NON-MEMBER: retire a node only after it has left both databases.

The servers of a retired node never return, but Raft would still count them as members.
"""

from collections.abc import Iterator

from harness.cluster import (
    ClusterView,
)
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, NodeStep, Precondition, Problem
from harness.procedures.rules.printed import (
    RuleCheck,
    print_not_member_check,
)
from harness.procedures.rules.queries import (
    find_possible_memberships,
)

RULE = Precondition(
    "RETIRE-NON-MEMBER",
    "A node is drained, stopped or deleted only after it has left both databases.",
    apply="Stops if a leader lists the node, or a database has no leader.",
    guide=WITHHELD_BY_GUIDE,
    script="Stops if a member lists the node.",
    commands="Check that no member lists the node.",
    script_functions=("still_member",),
)


@RULE.guard
def in_both_databases(step: NodeStep, view: ClusterView) -> Problem | None:
    """Check that both databases have a leader, and that neither lists the node."""
    databases = find_possible_memberships(view, step.address)
    if not databases:
        return None
    return Problem(
        f"{step.address} may still be a member of {' and '.join(databases)}",
        why="its servers would remain as dead members, so the next failure could lose quorum",
        todo=f"remove it from both databases first: ovnswap plan remove {step.address}",
    )


def print_check(view: ClusterView, address: str) -> Iterator[RuleCheck]:
    """Yield the printed check before the node at ``address`` is drained, stopped or deleted."""
    return print_not_member_check(RULE, view, address)
