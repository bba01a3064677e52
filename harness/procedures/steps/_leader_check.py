"""Check the leaders again immediately before a member's pod is deleted.

A step moves the leaders, and then waits until the cluster is healthy. An election during that wait can undo the
transfers. The next pod might then need a transfer to start, while the cluster cannot tolerate the restart that a
transfer can cause.
"""

from __future__ import annotations

from collections.abc import Callable

from harness.cluster import DATABASES, ClusterView, Database, Pod, health, nb_leader
from harness.cluster.transfer_risk import can_transfer_stop_leader, is_release_known_to_be_affected, is_transfer_safe
from harness.errors import StepFailed, WaitTimeout
from harness.executor import Executor
from harness.procedures.steps.leadership import SETTLE_TIMEOUT, find_leader_hosts, transfer_leadership_away

_MAX_REPEATS = 2


def recheck_leaders(
    executor: Executor,
    find_pod: Callable[[ClusterView], Pod | None],
    await_restart: Callable[[], object],
    isolated_hosts: tuple[str, ...] = (),
) -> None:
    """Repeat the transfers and the wait while a leader is misplaced for the deletion of a pod.

    Raise :class:`StepFailed` if the transfers have no effect, and a later one could cost quorum.

    Args:
        find_pod: A function that returns the pod to delete. A crash can change which pod Kubernetes chooses.
        await_restart: A function that waits until that pod may be deleted.
    """
    for _ in range(_MAX_REPEATS):
        view = executor.view()
        if _find_misplaced_leader(view, find_pod(view)) is None:
            return
        try:
            view = executor.wait(lambda: _read_if_ready(executor, find_pod), SETTLE_TIMEOUT, "the pods to be Ready")
        except WaitTimeout:
            await_restart()  # A pod that stays NotReady may need the restart, so it must not block the step.
            return
        is_futile = False
        if (pod := find_pod(view)) is not None:
            transfer_leadership_away(executor, pod.node, isolated_hosts)
            _require_effect(view, after := executor.view(), pod)
            # OVS 3.1 before 3.1.5 can pass the leadership between two unsuitable members forever.
            is_futile = _find_misplaced_leader(after, pod) is not None and not is_release_known_to_be_affected(after)
        await_restart()
        if is_futile:
            return


def _find_misplaced_leader(view: ClusterView, pod: Pod | None) -> Database | None:
    """Return a database whose leader runs in ``pod``, or would keep the next pod from starting."""
    live = health.live_hosts(view, Database.NB)
    # A transfer needs a successor. If it can stop the former leader, it also needs a quorum without that leader.
    required_members = 3 if can_transfer_stop_leader(view) else 2
    if pod is None or pod.address not in live or len(live) < required_members:
        return None
    leaders = find_leader_hosts(view)
    successors = live.intersection(view.node_ips) - {pod.address}
    if nb_leader.is_required_at_start(view) and successors and leaders.get(Database.NB) not in (None, *view.node_ips):
        return Database.NB
    return next((database for database, host in leaders.items() if host == pod.address), None)


def _read_if_ready(executor: Executor, find_pod: Callable[[ClusterView], Pod | None]) -> ClusterView | None:
    """Return the current view, unless a transfer has to wait for the pod of a crashed member to be Ready again."""
    view = executor.view()
    if (database := _find_misplaced_leader(view, find_pod(view))) is None:
        return view
    leader = find_leader_hosts(view)[database]
    is_starting = any(pod.address != leader for pod in nb_leader.starting_pods(view))
    return view if is_transfer_safe(view, (leader,)) and not is_starting else None


def _read_terms(view: ClusterView) -> list[int | None]:
    return [leader[1].term if (leader := view.leader(database)) is not None else None for database in DATABASES]


def _require_effect(before: ClusterView, after: ClusterView, pod: Pod) -> None:
    """Raise :class:`StepFailed` if a leader still has to move, and no transfer has started an election."""
    database = _find_misplaced_leader(after, pod)
    if database is None or _read_terms(before) != _read_terms(after) or not is_release_known_to_be_affected(after):
        return
    raise StepFailed(
        f"failed to move the leader of {database} off {after.name_at(find_leader_hosts(after)[database])}",
        why=f"no leadership transfer had an effect, and restarting the pod on {pod.node} could now cost quorum",
        todo="check that exec works in the leader's pod and that no member lags behind, then rerun this command",
    )
