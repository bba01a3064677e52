"""OTHERS-HEALTHY: restart a member only while the others are healthy.

A restart takes one server of each database down. If another server is down or lags, the rest may not form a quorum.
"""

from collections.abc import Collection, Iterator, Sequence

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Pod,
    health,
    rollout_order,
)
from harness.cluster.health import majority
from harness.procedures.rules.base import (
    WITHHELD_BY_GUIDE,
    DepartureStep,
    NodeStep,
    Precondition,
    Problem,
    RollStep,
    ScaleStep,
)
from harness.procedures.rules.printed import (
    RuleCheck,
    are_following,
    format_wait,
    query_statuses,
)

RULE = Precondition(
    "OTHERS-HEALTHY",
    "A member's pod is deleted only while all other servers are healthy.",
    apply="Waits until every server is a caught-up voter.",
    guide=WITHHELD_BY_GUIDE,
    script="Waits until every server is a caught-up voter.",
    commands="Wait until every server is a member and follows the leader. The operator checks the lag.",
    script_functions=("require_health", "loses_quorum", "restart_problem"),
)

_WHY = "a pod can be restarted only while all other servers are healthy"


def check_restart_keeps_quorum(view: ClusterView, host: str) -> Problem | None:
    """Return a problem if restarting the member on ``host`` would lose quorum, or else None."""
    for database in DATABASES:
        hosts = health.member_hosts(view, database)
        alive, quorum = len((health.live_hosts(view, database) - {host}).intersection(hosts)), majority(len(hosts))
        if host in hosts and alive < quorum:
            seen = (
                f"{database}: without {host}, only {alive} of {len(hosts)} servers would be live, and quorum is "
                f"{quorum}"
            )
            todo = "add a member first: ovnswap plan add SPARE"
            return Problem(seen, why="restarting it would block all writes", todo=todo, fatal=True)
    return None


def _check_servers(view: ClusterView, ignored: Collection[str]) -> Problem | None:
    problems = health.all_problems(view, ignore=ignored)
    if problems:
        return Problem.from_health(problems[0], why=_WHY)
    return None


@RULE.guard
def before_roll(step: RollStep, view: ClusterView) -> Problem | None:
    """Check the servers, and the pods that the rollout has already replaced."""
    ignored = {step.newcomer}
    # If the old node's pod is kept for last, that node must be healthy like any other member. It may have lost its
    # files and be rejoining as a new server, and no pod may be deleted until it has done so.
    if not step.last:
        ignored.add(step.leaver)
    if not step.accept_stall and (problem := _check_servers(view, ignored - {""})):
        return problem
    central = view.workload(CENTRAL)
    for pod in view.pods_of(CENTRAL):
        is_updated = central is not None and pod.active and rollout_order.is_updated(pod, central)
        if is_updated and not pod.ready and pod.node is not None:
            return Problem(f"pod {pod.name} is not Ready yet")
    return None


@RULE.guard
def before_restarts(step: NodeStep, view: ClusterView) -> Problem | None:
    """Check the servers, and the pod that must be deleted last."""
    return _check_servers_then_pod(view, step.node)


def _check_servers_then_pod(view: ClusterView, node: str) -> Problem | None:
    """Report a problem of the servers first, because it is usually the reason why the pod on ``node`` is NotReady."""
    problems = health.all_problems(view)
    if problems:
        return Problem.from_health(problems[0], why="a pod can be restarted only while all servers are healthy")
    kept_pod = view.central_pod(node)
    if kept_pod is not None and not kept_pod.ready:  # The node may have just rebooted.
        return Problem(f"pod {kept_pod.name} is not Ready", why="a rollout deletes NotReady pods first")
    return None


@RULE.guard
def before_scaling(step: DepartureStep, view: ClusterView) -> Problem | None:
    """Check all servers except those of the old node, whose pod is already gone."""
    return _check_servers(view, (step.leaver,))


@RULE.guard
def quorum_without_rolled_pod(step: RollStep, view: ClusterView, pod: Pod) -> Problem | None:
    """Check that quorum survives the deletion of ``pod``, unless the operator has accepted a stall."""
    if step.accept_stall or not pod.address:
        return None
    return check_restart_keeps_quorum(view, pod.address)


@RULE.guard
def quorum_without_scaled_pod(step: ScaleStep, view: ClusterView, pod: Pod) -> Problem | None:
    """Check that quorum survives the deletion of ``pod``."""
    if not pod.address:
        return None
    return check_restart_keeps_quorum(view, pod.address)


def are_all_healthy(view: ClusterView, nodes: Sequence[str]) -> str:
    """Return a test that the Ready pods on ``nodes`` run all members, with one leader for each database.

    Each server prints one line for its membership and one for its connections. Each follower adds one for its leader.
    """
    pattern = "'^(Status: cluster member|Connections:[^(]*|Leader: [0-9a-f]{4})$'"
    count = len(DATABASES) * (3 * len(nodes) - 1)
    return f"{query_statuses(view, nodes, DATABASES, is_ready=True)} | grep -Ec {pattern} | grep -qx {count}"


def print_check(view: ClusterView, nodes: Sequence[str], *, are_all_members: bool) -> Iterator[RuleCheck]:
    """Yield a wait for the servers on ``nodes``. ``are_all_members`` means that no other member exists."""
    if not nodes:
        return
    test = are_all_healthy(view, nodes) if are_all_members else are_following(view, nodes, DATABASES, is_ready=True)
    yield format_wait(RULE, test, f"the pods on {', '.join(nodes)} are Ready and their servers are healthy")
