"""Make one leadership transfer without risking quorum, and keep ovn-northd connected to the new leaders."""

from __future__ import annotations

from contextlib import suppress

from harness.cluster import DATABASES, ClusterView, Database, _northd_lock
from harness.cluster._transfer_risk import CHECKER_ROUND, can_transfer_stop_leader, is_transfer_safe
from harness.cluster.addresses import host_of
from harness.errors import Inconclusive
from harness.executor import Executor
from harness.procedures.steps._northd_handover import Handover, follow_leaders, hand_over_northd_lock
from harness.procedures.steps._polling import POLL_INTERVAL, poll_for

_MAX_WATCH_TIME = 20.0
"""The longest time for which a transfer is watched, in seconds on the executor's clock.

It is below the 30 s of ``minReadySeconds``, because the caller may have to pause a running rollout afterwards.
"""


def send_transfer(executor: Executor, database: Database, node: str) -> None:
    """Ask the server on ``node`` to transfer leadership. Ignore a lost response, because callers check the result."""
    with suppress(Inconclusive):
        executor.move_leadership(database, node)


def can_transfer(view: ClusterView, database: Database) -> bool:
    """Return whether ``database`` has a leader that can transfer leadership without risking quorum."""
    leader = view.leader(database)
    return leader is not None and is_transfer_safe(view, (host_of(leader[1].address),))


def request_transfer(executor: Executor, view: ClusterView, database: Database, *, is_required: bool = False) -> bool:
    """Ask the leader of ``database`` to transfer leadership. Return whether the request was sent.

    If the transfer can stop the leader (see :mod:`harness.cluster._transfer_risk`), it is sent only if quorum would
    survive that, and this function returns only after the leader checker has had its chance. The caller's next health
    check therefore sees the result. Pass ``is_required`` if the cluster cannot recover without the transfer.
    """
    if (leader := view.leader(database)) is None:
        return False
    node = leader[0]
    if not can_transfer_stop_leader(view):
        if database is Database.NB and not is_required and _northd_lock.has_incomplete_pods(view):
            hand_over_northd_lock(executor)
        send_transfer(executor, database, node)
        _watch_transfer(executor, view, node, min_seconds=0)
        return True
    if not is_required:
        if not can_transfer(view, database):
            return False
        if _find_led_databases(view, node) == [Database.NB] and _northd_lock.has_incomplete_pods(view):
            hand_over_northd_lock(executor)
        view = executor.view()  # The caller's view may predate another transfer or a failure.
        if database not in _find_led_databases(view, node) or not can_transfer(view, database):
            return False
    # Move both databases, because the other one would need an election if the container exited.
    for led_database in _find_led_databases(view, node):
        send_transfer(executor, led_database, node)
    _watch_transfer(executor, view, node, min_seconds=CHECKER_ROUND)
    return True


def _find_led_databases(view: ClusterView, node: str) -> list[Database]:
    return [database for database in DATABASES if (pair := view.leader(database)) is not None and pair[0] == node]


def _watch_transfer(executor: Executor, view: ClusterView, node: str, *, min_seconds: float) -> None:
    """Keep ovn-northd's lock with an instance that reaches the leaders, until the transfer from ``node`` is over."""
    if not min_seconds and not _northd_lock.has_incomplete_pods(view):
        return
    earliest_end = executor.now() + min_seconds
    executor.sleep(POLL_INTERVAL)  # Let the election finish, and let each ovn-northd notice it.
    for _ in poll_for(executor, _MAX_WATCH_TIME):
        view = executor.view()
        is_northd_settled = follow_leaders(executor, view) is not Handover.PENDING
        is_checker_done = not min_seconds or (executor.now() >= earliest_end and not has_stale_label(view, node))
        if is_northd_settled and is_checker_done:
            return


def has_stale_label(view: ClusterView, node: str) -> bool:
    """Return whether the pod on ``node`` still has the leader label of a database that it no longer leads.

    The checker removes that label in its first poll after the transfer. Until then, an earlier poll may be waiting for
    a slow API server, and can still end the container.
    """
    pod = view.central_pod(node)
    if pod is None or not pod.ready:
        return False
    led = _find_led_databases(view, node)
    return any(pod.labels.get(f"ovn-{database}-leader") == "true" for database in DATABASES if database not in led)
