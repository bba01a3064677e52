"""REPAIR-HEALTHY: repair one member only while the others are healthy.

A repair kicks or restarts a server. The members that need no repair must keep quorum without it.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Protocol

from harness.cluster import (
    DATABASES,
    ClusterView,
    Database,
    ServerEntry,
    health,
)
from harness.cluster.addresses import host_of
from harness.cluster.failed_queries import is_unqueried_voter
from harness.cluster.health import majority
from harness.cluster.problems import CHANGE_PENDING, STALE_MEMBER, Symptom
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, NodeStep, Precondition, Problem, ServerStep
from harness.procedures.rules.others_healthy import check_restart_keeps_quorum
from harness.procedures.rules.printed import (
    RuleCheck,
    are_following,
    find_listed_nodes,
    format_wait,
)
from harness.procedures.rules.queries import (
    find_full_id,
    find_stale_entries,
)

RULE = Precondition(
    "REPAIR-HEALTHY",
    "A repair kicks or restarts a member only while the members that need no repair are healthy.",
    apply="Waits until the other members are healthy.",
    guide=WITHHELD_BY_GUIDE,
    script="Waits until the other members are healthy.",
    commands="Wait until the other members follow a leader.",
    script_functions=("repair_kick_blocker", "repair_restart_blocker"),
)


class _KickStep(NodeStep, ServerStep, Protocol):
    down: tuple[str, ...]


class _RestartStep(NodeStep, Protocol):
    following: tuple[str, ...]


@RULE.guard
def before_kick(step: _KickStep, view: ClusterView) -> Problem | None:
    """Check the other members, and that they form a quorum without the stale servers."""
    report = view.report(step.database, step.node)
    if report is not None and report.query_failed and is_unqueried_voter(view, report):
        return Problem(
            f"the status query failed on {step.node}, but its {step.database} server still votes: {report.error}",
            why="the kick would remove a member that may be healthy",
            todo=f"restore access to the {'kubelet' if report.has_exec_failed else 'control socket'} on {step.node}",
        )
    # Stale IDs on other hosts must not block this removal.
    ignored = (*health.duplicate_hosts(view, step.database), *step.down)
    if problem := check_other_members(view, step.database, step.address, ignored):
        return problem
    return check_removal_keeps_quorum(view, step.database, find_stale_entries(view, step.database, step.address))


@RULE.guard
def before_restart(step: _RestartStep, view: ClusterView) -> Problem | None:
    """Check the other members of both databases, and that they keep quorum during the restart."""
    for database in DATABASES:
        if problem := check_other_members(view, database, step.address, step.following):
            return problem
    return check_restart_keeps_quorum(view, step.address)


def check_other_members(
    view: ClusterView, database: Database, host: str, rejoining_databases: tuple[str, ...] = ()
) -> Problem | None:
    """Return a problem if the members of ``database`` other than ``host`` are not healthy enough for a change.

    Despite its name, ``rejoining_databases`` lists hosts. They are also going to rejoin, so their health is ignored.
    """
    stale = [Symptom.on(STALE_MEMBER, address) for address in (host, *rejoining_databases)]
    problems = [
        problem
        for problem in health.problems(view, database, ignore=(host, *rejoining_databases))
        if problem.symptom not in stale
    ]
    if (leader := view.leader(database)) is not None and not leader[1].removing:
        changing = [server.address for server in leader[1].adding] + [
            server.address for server in leader[1].servers if server.phase
        ]
        # The pending changes concern only the ignored hosts.
        if all(host_of(address) in (host, *rejoining_databases) for address in changing):
            problems = [problem for problem in problems if problem.symptom.name != CHANGE_PENDING]
    why = "a member can be removed or restarted only while all other members are healthy"
    return Problem.from_health(problems[0], why=why) if problems else None


def check_removal_keeps_quorum(
    view: ClusterView, database: Database, removed_servers: Iterable[ServerEntry]
) -> Problem | None:
    """Return a problem if the live members would not form a quorum after the removal of ``removed_servers``."""
    removed = {(entry.sid4, entry.address) for entry in removed_servers}
    remaining = [entry for entry in health.members(view, database) if (entry.sid4, entry.address) not in removed]
    responding = {
        status.server_id: status.address
        for _, status in view.statuses(database)
        if status.is_member and status.has_leader
    }
    alive = sum(find_full_id(entry, responding) is not None for entry in remaining)
    if remaining and alive >= majority(len(remaining)):
        return None
    seen = (
        f"{database}: {alive} of the {len(remaining)} remaining servers "
        f"{'is' if alive == 1 else 'are'} live, and quorum "
        f"is {majority(len(remaining)) if remaining else 1}"
    )
    return Problem(seen, why="the database would lose quorum", todo="restore the other members first")


def print_check(view: ClusterView, databases: Sequence[Database], ignored: Sequence[str]) -> Iterator[RuleCheck]:
    """Yield a wait for the members of ``databases``, except those at the ``ignored`` addresses."""
    duplicated = [host for database in databases for host in health.duplicate_hosts(view, database)]
    members = set.intersection(*(set(health.member_hosts(view, database)) for database in databases))
    others = [host for host in view.node_ips if host not in members]
    if nodes := find_listed_nodes(view, (*ignored, *duplicated, *others)):
        test = are_following(view, nodes, databases)
        yield format_wait(RULE, test, f"the servers on {', '.join(nodes)} know a leader")
