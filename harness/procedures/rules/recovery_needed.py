"""RECOVERY-NEEDED: do not recover a database that has a leader again.

The missing members can return after the plan was created. A recovery would then cause an outage, and discard the writes
that its copy lacks.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import Protocol

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Database,
)
from harness.cluster.failed_queries import SERVER_STOPPED_PATTERN, find_failed_queries
from harness.procedures.rules.base import WITHHELD_BY_GUIDE, Precondition, Problem
from harness.procedures.rules.printed import (
    EACH_POD,
    RuleCheck,
    format_patterns,
    format_test,
    in_pods_on,
)
from harness.procedures.steps import command_lines
from harness.util.quoting import word

RULE = Precondition(
    "RECOVERY-NEEDED",
    "A recovery stops ovn-central only if the database still has no leader.",
    apply="Stops if the database has a leader again, and waits while a status query fails inside a container.",
    guide=WITHHELD_BY_GUIDE,
    script="Stops if a server reports that it is the leader, or if the state of one on a Ready node is unknown.",
    commands="Check that each server on a Ready node has stopped, or reports that it is not the leader.",
    script_functions=("require_no_leader",),
)


class _StopStep(Protocol):
    databases: tuple[str, ...]
    gone: tuple[str, ...]
    founded: tuple[str, ...]


@RULE.guard
def before_stopping(step: _StopStep, view: ClusterView) -> Problem | None:
    """Check that none of the databases to recover has a leader."""
    recovered = find_database_with_leader(view, step.databases, step.founded)
    if recovered is not None:
        why = "the missing members have returned, so no recovery is needed"
        return Problem(f"{recovered} has a leader again", why=why, todo="ovnswap status", fatal=True)
    # A failed exec is expected on a node that is down. A node that runs commands may also run a server.
    for report in find_failed_queries(view, step.gone):
        if report.database.value in step.databases and report.has_command_run:
            seen = f"the state of {report.database} on {report.node} is unknown: {report.error}"
            return Problem(seen, why="this server may be the leader", todo="ovnswap status")
    return None


def find_database_with_leader(view: ClusterView, databases: tuple[str, ...], founded: tuple[str, ...]) -> str | None:
    """Return the first of ``databases`` that has a leader and therefore needs no recovery, or None.

    Leaders of the clusters whose IDs are in ``founded`` are ignored. These clusters were bootstrapped on an empty
    disk.
    """
    leaders = ((name, view.leader(Database(name))) for name in databases)
    return next((name for name, leader in leaders if leader is not None and leader[1].cluster_id not in founded), None)


def has_no_leader(view: ClusterView, databases: Sequence[Database], ignored_clusters: Sequence[str]) -> str:
    """Return a test that no server leads one of ``databases``, except in the Raft clusters ``ignored_clusters``.

    A server that does not respond passes the test, because most servers are down during a recovery.
    """
    queries = "; ".join(command_lines.query_status(view, EACH_POD, database) for database in databases)
    pods = f"kubectl get pod -n {word(view.namespace)} -l app={CENTRAL} -o name"
    roles = f"{pods} | while read -r p; do {queries}; done | grep -E '^(Cluster ID|Role):'"
    clusters = f"{roles} | grep -B 1 '^Role: leader' | grep '^Cluster ID:'"
    others = f" | grep -vF {format_patterns(ignored_clusters)}" if ignored_clusters else ""
    return f"! {clusters}{others}"


def has_known_states(view: ClusterView, databases: Sequence[Database]) -> str:
    """Return a test that each query shows a server's role, or that the server has stopped or has no cluster.

    The test omits the nodes that are not Ready or whose queries had already failed. The plan treats them as lost.
    """
    lost = {report.node for report in view.reports if report.query_failed}
    nodes = [node.name for node in view.nodes if node.ready and node.name not in lost and view.central_pod(node.name)]
    if not nodes:
        return ""
    known = f"^Role: |unknown cluster|is not a valid command|{SERVER_STOPPED_PATTERN}"
    checks = "; ".join(
        f"{command_lines.query_status(view, EACH_POD, database)} 2>&1 | grep -Eiq '{known}' || echo \"$p\""
        for database in databases
    )
    return f"! {in_pods_on(view, nodes, checks)} | grep ."


def print_checks(view: ClusterView, names: Collection[str], ignored_clusters: Sequence[str]) -> Iterator[RuleCheck]:
    """Yield the printed checks that the databases ``names`` have no leader outside ``ignored_clusters``."""
    databases = [database for database in DATABASES if database.value in names]
    if test := has_known_states(view, databases):
        problem = "a status query failed, so that server may be the leader -> run ovnswap status"
        yield format_test(RULE, test, "check that the state of each server is known", problem)
    test = has_no_leader(view, databases, ignored_clusters)
    problem = "a database has a leader again, so it needs no recovery -> run ovnswap status"
    yield format_test(RULE, test, "check that the recovery is still needed", problem)
