"""KICK-QUORUM: a kick must leave a quorum.

ovsdb-server accepts a kick even if too few of the remaining members are live. The database then cannot commit anything,
including a change that would undo the kick.
"""

from collections.abc import Sequence

from harness.cluster import (
    DATABASES,
    ClusterView,
    Database,
    health,
)
from harness.cluster.addresses import host_of
from harness.cluster.health import majority
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, Precondition, Problem, ServerStep
from harness.procedures.rules.printed import (
    RuleCheck,
    are_following,
    format_patterns,
    format_wait,
    query_statuses,
)

RULE = Precondition(
    "KICK-QUORUM",
    "The first kick is sent only while the remaining members are healthy, and every kick leaves a quorum.",
    apply="Waits until the remaining members are healthy.",
    guide=WITHHELD_BY_GUIDE,
    script="Waits until the remaining members are healthy.",
    commands="Wait until the remaining members follow a leader.",
    script_functions=("await_kick_quorum",),
)


@RULE.guard
def before_kick(step: ServerStep, view: ClusterView) -> Problem | None:
    """Check that the remaining members are healthy, and that they form a quorum without the kicked server."""
    database, address = step.database, step.address
    leader = view.leader(database)
    is_already_removed = leader is not None and not leader[1].entry_at(address)
    problems = health.problems(view, database, ignore=find_ignored_hosts(view, database, address))
    if problems and not is_already_removed:
        return Problem.from_health(problems[0], why="a membership change requires a healthy cluster")
    is_safe, members, live, needed = health.removal_keeps_quorum(view, database, address)
    if is_safe:
        return None
    return Problem(
        f"{database}: after removing {address}: {members} members, {live} live, {needed} needed",
        why="ovsdb-server would accept this kick, and the database would lose quorum",
        todo="restore or replace the unresponsive members first",
    )


def find_ignored_hosts(view: ClusterView, database: Database, address: str) -> set[str]:
    """Return the hosts whose health is ignored, which always include the old node.

    Between the two kicks, the old node's pod fails its health check and is restarted, which also stops its server
    in the other database. Waiting for an unhealthy member could therefore lose quorum. The step then requires only
    that a majority of the remaining members is healthy.
    """
    is_listed = [address in health.member_hosts(view, other) for other in DATABASES]
    if is_listed.count(True) != 1:
        return {address}
    remaining = set(health.member_hosts(view, database)) - {address}
    live = remaining & health.live_hosts(view, database)
    healthy = live - _find_impaired_hosts(view, database)
    if 2 * len(healthy) <= len(remaining):
        healthy = live  # Report the problem of a live member. The quorum check reports the others.
    return {address} | (remaining - healthy)


def _find_impaired_hosts(view: ClusterView, database: Database) -> set[str]:
    """Return the members that lag or have another problem, and one of each two followers that cannot connect."""
    if (leader := view.leader(database)) is None:
        return set()
    status = leader[1]
    impaired = (entry for entry in status.servers if health.server_problems(view, database, entry, status))
    hosts = {host_of(entry.address) for entry in impaired}
    for first, second in health.unconnected_followers(view, database):
        if host_of(first.address) not in hosts:
            hosts.add(host_of(second.address))
    return hosts


def is_majority_following(view: ClusterView, nodes: Sequence[str], database: Database) -> str:
    """Return a test that a majority of the servers on ``nodes`` know a leader."""
    counts = format_patterns(map(str, range(majority(len(nodes)), len(nodes) + 1)))
    pattern = "'^Leader: (self|[0-9a-f]{4})$'"
    return f"{query_statuses(view, nodes, (database,))} | grep -Ec {pattern} | grep -qx {counts}"


def print_check(view: ClusterView, nodes: Sequence[str], database: Database, *, is_first_kick: bool) -> RuleCheck:
    """Return the printed wait before a kick. ``nodes`` are the remaining members."""
    if is_first_kick:
        test = are_following(view, nodes, (database,))
        subject = "the nb servers"
    else:
        test = is_majority_following(view, nodes, database)
        subject = f"most of the {database} servers"
    return format_wait(RULE, test, f"{subject} on {', '.join(nodes)} know a leader")
