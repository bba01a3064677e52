"""Make one leadership transfer without risking quorum, and keep ovn-northd connected to the new leaders."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar

from harness.cluster import DATABASES, ClusterView, Database, health, northd_lock
from harness.cluster.addresses import host_of
from harness.cluster.transfer_risk import CHECKER_ROUND, can_transfer_stop_leader, is_transfer_safe, select_databases
from harness.errors import Inconclusive, StepFailed
from harness.executor import Executor
from harness.procedures.rules.files_intact import require_leader_files
from harness.procedures.steps._polling import POLL_INTERVAL, poll_for
from harness.procedures.steps.northd_handover import Handover, follow_leaders, hand_over_northd_lock
from harness.procedures.steps.warnings import report_warning

_MAX_WATCH_TIME = 20.0
"""The longest time for which a transfer is watched, in seconds on the executor's clock.

It is below the 30 s of ``minReadySeconds``, because the caller may have to pause a running rollout afterwards.
"""

_IS_PAUSE_DUE = ContextVar("is_pause_due", default=False)


@contextmanager
def postpone_slow_transfers() -> Iterator[None]:
    """Skip the transfers that need a file check in this block, unless they are required.

    Use this while a resumed rollout has to be paused again. Checking a large file can outlast ``minReadySeconds``, and
    the rollout would then delete a second pod.
    """
    token = _IS_PAUSE_DUE.set(True)
    try:
        yield
    finally:
        _IS_PAUSE_DUE.reset(token)


def send_transfer(executor: Executor, database: Database, node: str) -> None:
    """Ask the server on ``node`` to transfer leadership. Ignore a lost response, because callers check the result."""
    with suppress(Inconclusive):
        executor.move_leadership(database, node)


def can_transfer(view: ClusterView, database: Database) -> bool:
    """Return whether ``database`` has a leader that can transfer leadership without risking quorum."""
    if (leader := view.leader(database)) is None:
        return False
    if not can_transfer_stop_leader(view):
        return True
    node, status = leader
    return bool(select_databases(view, node)) and is_transfer_safe(view, (host_of(status.address),))


def request_transfer(
    executor: Executor,
    view: ClusterView,
    database: Database,
    *,
    is_required: bool = False,
    is_before_stop: bool = False,
) -> bool:
    """Ask the leader of ``database`` to transfer leadership. Return whether the request was sent.

    If the transfer can stop the leader (see :mod:`harness.cluster.transfer_risk`), it is sent only if quorum would
    survive that, and this function returns only after the leader checker has had its chance. The caller's next health
    check therefore sees the result. The node's other database may move too, or first. Such a transfer also needs intact
    files on the leader, even if it is required. Damage raises :class:`StepFailed`, except between two kicks.

    Pass ``is_required`` if the cluster cannot recover without the transfer, and ``is_before_stop`` if the caller is
    about to stop a member. In both cases, damage raises the error even between two kicks.
    """
    if (leader := view.leader(database)) is None:
        return False
    node = leader[0]
    if not can_transfer_stop_leader(view):
        if database is Database.NB and not is_required and northd_lock.has_incomplete_pods(view):
            hand_over_northd_lock(executor)
        send_transfer(executor, database, node)
        _watch_transfer(executor, view, node, min_seconds=0)
        return True
    databases = [database]
    if not is_required and (_IS_PAUSE_DUE.get() or not can_transfer(view, database)):
        return False
    try:
        require_leader_files(executor, view, node)
    except StepFailed as error:
        if is_required or is_before_stop or not _is_between_kicks(view):
            raise
        # The old node's sb server is about to stop, so the second kick must go ahead (see the rule KICKS-TOGETHER).
        report_warning(f"skipped a leadership transfer: {error}")
        return False
    if not is_required:
        if select_databases(view, node) == [Database.NB] and northd_lock.has_incomplete_pods(view):
            hand_over_northd_lock(executor)
        view = executor.view()  # The file check takes time, so another transfer or a failure may have occurred.
        if database not in _find_led_databases(view, node) or not can_transfer(view, database):
            return False
        databases = select_databases(view, node)
    for selected in databases:
        send_transfer(executor, selected, node)
    _watch_transfer(executor, view, node, min_seconds=CHECKER_ROUND)
    return True


def _is_between_kicks(view: ClusterView) -> bool:
    return not set(health.member_hosts(view, Database.SB)).issubset(health.member_hosts(view, Database.NB))


def _find_led_databases(view: ClusterView, node: str) -> list[Database]:
    return [database for database in DATABASES if (pair := view.leader(database)) is not None and pair[0] == node]


def _watch_transfer(executor: Executor, view: ClusterView, node: str, *, min_seconds: float) -> None:
    """Keep ovn-northd's lock with an instance that reaches the leaders, until the transfer from ``node`` is over."""
    if not min_seconds and not northd_lock.has_incomplete_pods(view):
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
