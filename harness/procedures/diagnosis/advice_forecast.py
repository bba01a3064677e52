"""Apply the quorum forecast of plans to the kubectl commands that ``status`` suggests."""

from collections.abc import Sequence

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.addresses import split_list
from harness.cluster.forecast import Forecast, Standing
from harness.cluster.rollouts import RolloutState
from harness.cluster.workload_fields import have_same_addresses
from harness.procedures.plan import StepForecast, forecast_steps
from harness.procedures.steps import DeletePod, Label, ResumeRollout, RolloutStatus, Scale, SetEnv, Step, StopCentral
from harness.procedures.steps.rollout_forecast import update_rollout
from harness.util.phrases import join_names


def passes_forecast(view: ClusterView, steps: Sequence[Step], lost: frozenset[str]) -> bool:
    """Return whether ``steps`` keep quorum, or interrupt it only where that is unavoidable.

    A database with fewer than three members stalls during every restart. And if one database has lost quorum, the
    liveness probes keep stopping the other one, so a restart is acceptable if it lets a missing member start.

    The members on the ``lost`` hosts do not return, although their pods may become Ready.
    """
    excluded = _find_excluded_members(view)
    for database in DATABASES:
        standing = _count_running(view, database)
        if standing.margin < 0 and any(host in standing.members or not standing.members for host in excluded):
            return True
    return _are_all_small(view, _find_stalled_databases(view, steps, lost))


def pending_rollout_needs(view: ClusterView, hosts: frozenset[str]) -> bool:
    """Check whether a rollout that waits for the pods on ``hosts`` would cost quorum if their files were lost."""
    return _depends_on_files(view, [ResumeRollout(CENTRAL)], hosts)


def must_pause_before(view: ClusterView, step: Step) -> bool:
    """Check whether the rollout that ``step`` starts would cost quorum if a returning member had lost its files."""
    return _depends_on_files(view, [step], frozenset(_find_excluded_members(view)))


def _depends_on_files(view: ClusterView, steps: Sequence[Step], hosts: frozenset[str]) -> bool:
    central = view.workload(CENTRAL)
    if central is None or central.paused:
        return False
    unavoidable = _find_stalled_databases(view, steps, lost=frozenset())
    stalled = _find_stalled_databases(view, steps, lost=hosts)
    return not _are_all_small(view, [database for database in stalled if database not in unavoidable])


def _are_all_small(view: ClusterView, databases: Sequence[Database]) -> bool:
    return all(len(health.members(view, database)) < 3 for database in databases)


def describe_stall(view: ClusterView, steps: Sequence[Step], lost: frozenset[str] | None = None) -> str:
    """Return the warning to append to advice whose ``steps`` interrupt a quorum, or "".

    ``lost`` has the hosts whose members do not return. It is None if no files were read, so that any may be lost.
    """
    if stalled := _find_stalled_databases(view, steps, lost or frozenset()):
        return f" (writes stop in {join_names(map(str, stalled))} while the pods restart)"
    unread = frozenset(_find_excluded_members(view)) if lost is None else frozenset()
    if unread and (at_risk := _find_stalled_databases(view, steps, unread)):
        nodes = " or ".join(map(view.name_at, sorted(unread)))
        return f" (the restarts cost the quorum of {join_names(map(str, at_risk))} if {nodes} has lost its files)"
    return ""


def describe_pod_restart(view: ClusterView, node: str, host: str) -> str:
    """Return the warning to append to the advice to restart one pod, or "". That starts no other member."""
    down = frozenset(member for member in health.all_member_hosts(view) if health.is_down(view, member))
    return describe_stall(view, [DeletePod(node, host)], lost=down)


def _count_running(view: ClusterView, database: Database) -> Standing:
    """Return the standing of ``database``. Members count even without a leader, because an election is brief."""
    return Standing(health.member_hosts(view, database), health.running_hosts(view, database))


def _find_stalled_databases(view: ClusterView, steps: Sequence[Step], lost: frozenset[str]) -> list[Database]:
    """Return the databases that have enough running members for quorum, and may lose it during ``steps``."""
    current = Forecast(
        _count_running(view, Database.NB), _count_running(view, Database.SB), RolloutState.from_view(view)
    )
    if undone := [step for step in steps if undoes_rollout(view, step)]:
        steps = [step for step in steps if step not in undone]
        current = update_rollout(current, CENTRAL, outdated=frozenset())
    rollout = current.rollout
    if ResumeRollout(CENTRAL) in steps:
        current = update_rollout(current, CENTRAL, paused=False)
    # Unlike a plan, advice can meet outdated pods. Any new pod or a resume may let their rollout continue.
    can_continue = any(isinstance(step, Label | Scale | DeletePod | ResumeRollout) for step in steps)
    outdated = rollout.outdated if rollout is not None and can_continue else frozenset()
    steps = [step for step in steps if not isinstance(step, ResumeRollout)]
    replaces_all = any(map(starts_rollout, steps))
    # Kubernetes deletes the unready pods together, and replaces a Ready pod only after the others have become Ready.
    without_unready = _stop_unready_pods(view, current, health.all_member_hosts(view) if replaces_all else outdated)
    restored = current
    for host in _find_awaited_members(view, steps) if replaces_all or can_continue else ():
        if host not in lost:
            restored = restored.with_host_up(host)
    rows = forecast_steps([*steps, RolloutStatus("Deployment", CENTRAL)] if outdated else steps, restored)
    return [database for database in DATABASES if _loses_quorum(database, current, without_unready, rows)]


def undoes_rollout(view: ClusterView, step: Step) -> bool:
    """Check whether ``step`` restores the value that the pod of every running member has, so that none restarts."""
    if not isinstance(step, SetEnv) or step.workload != CENTRAL:
        return False
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.address and not health.is_down(view, pod.address)]
    # The step changes only the main container. An earlier command may also have changed the init containers.
    central = view.workload(CENTRAL)
    others = central.other_addresses if central is not None else None
    if not all(have_same_addresses(pod.other_addresses, others) for pod in pods):
        return False
    return bool(pods) and all(pod.env.get(step.variable) == step.value for pod in pods)


def _loses_quorum(
    database: Database, current: Forecast, without_unready: Forecast, rows: Sequence[StepForecast]
) -> bool:
    margins = [without_unready.standing(database).margin, *(row.during[database.value] for row in rows)]
    return min(margins) < 0 <= current.standing(database).margin


def _stop_unready_pods(view: ClusterView, forecast: Forecast, hosts: frozenset[str]) -> Forecast:
    for pod in view.pods_of(CENTRAL):
        if pod.active and not pod.ready and pod.address in hosts:
            forecast = forecast.with_host_down(pod.address)
    return forecast


def _find_awaited_members(view: ClusterView, steps: Sequence[Step]) -> list[str]:
    """Return the members that are down, and that will run again before the rollout deletes a Ready pod.

    An existing rollout also waits for a listed member whose node is down. A new rollout must not rely on that (P1).
    """
    excluded = _find_excluded_members(view)
    if any(map(starts_rollout, steps)):
        return excluded
    ready = {node.address for node in view.nodes if node.ready}
    return [*excluded, *(host for host in view.node_ips if host not in ready)]


def starts_rollout(step: Step) -> bool:
    """Return whether ``step`` makes Kubernetes replace the pods of ovn-central."""
    return isinstance(step, StopCentral) or (isinstance(step, SetEnv) and step.workload == CENTRAL)


def _find_excluded_members(view: ClusterView) -> list[str]:
    """Return the members on Ready nodes that are down because they have no pod, or a NODE_IPS does not list them."""
    pods = (pod for pod in view.pods_of(CENTRAL) if pod.active)
    placed = {pod.address for pod in pods if pod.address in (split_list(pod.env.get("NODE_IPS", "")) or view.node_ips)}
    placed.intersection_update(view.node_ips)
    excluded = {host for host in health.all_member_hosts(view) - placed if health.is_down(view, host)}
    return [node.address for node in view.nodes if node.ready and node.address in excluded]
