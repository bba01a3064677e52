"""Check and prepare the stop of nodes on a real cluster. This adds the lock and the run history to the checks."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from harness.cluster import ClusterView
from harness.cluster._acceptance import Acceptance
from harness.cluster.preflight import OK, REFUSED, Check
from harness.errors import Locked
from harness.operations import connection
from harness.operations._evidence import add_evidence
from harness.operations.history import unfinished_change
from harness.procedures._node_stop import check_live_stop, prepare_stop
from harness.procedures._stop_checks import is_allowed, resolve_nodes, select_members
from harness.util.phrases import join_names

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

LOCK = "LOCK"
_OVERLAP = "two members could go down at the same time"


def check_cluster_stop(
    executor: KubernetesExecutor, names: Sequence[str], accepted: tuple[Acceptance, ...] = ()
) -> list[Check]:
    """Return the checks for stopping the nodes ``names`` now. This changes nothing."""
    view = executor.view()
    members = _member_names(view, names)
    if not members:
        return check_live_stop(executor, names)
    lock = _check_lock(executor, view, members)
    if lock.verdict != OK:
        return [lock]
    checks = check_live_stop(executor, names, partial(_verify_files, executor, accepted))
    return [_check_lock(executor, executor.view(), members), *checks]  # The lock may have been taken in the meantime.


def prepare_cluster_stop(
    executor: KubernetesExecutor, names: Sequence[str], hold_seconds: int, accepted: tuple[Acceptance, ...] = ()
) -> list[Check]:
    """Reserve the lock for the nodes ``names`` and move the leaderships off them, if they may stop.

    The checks are repeated under the lock, because another caller may have stopped a node since the first check. The
    executor releases the lock when it is closed, unless every check has passed.
    """
    from harness.executors.kube._reservation import StopReservation

    checks = check_cluster_stop(executor, names, accepted)
    members = _member_names(executor.view(), names)
    if not is_allowed(checks) or not members:
        return checks
    reservation = StopReservation(executor.api, executor.installation.namespace, members, hold_seconds)
    try:
        reservation.acquire()
    except Locked as error:
        return [Check(LOCK, REFUSED, error.seen, _OVERLAP, error.todo)]
    executor.lock = reservation
    checks = prepare_stop(executor, names, partial(_verify_files, executor, accepted))
    if not is_allowed(checks):
        return checks
    reservation.grant()
    seen = (
        f"reserved until {join_names(members)} has rebooted, for at most {hold_seconds} s; "
        f"to release it earlier: ovnswap lock release --run-id {reservation.run_id}"
    )
    return [Check(LOCK, OK, seen), *checks]


def _member_names(view: ClusterView, names: Sequence[str]) -> tuple[str, ...]:
    return tuple(node.name for node in select_members(view, resolve_nodes(view, names)))


def _verify_files(executor: KubernetesExecutor, accepted: tuple[Acceptance, ...], view: ClusterView) -> ClusterView:
    executor.verify_files(view)
    # Reading the files can take minutes, so the earlier view is outdated.
    return add_evidence(executor, executor.view(), accepted=accepted)


def _check_lock(executor: KubernetesExecutor, view: ClusterView, members: tuple[str, ...]) -> Check:
    """Check that no run is active or unfinished, and that no other node has a reservation."""
    holder = connection.read_lock(executor)[0]
    if holder is not None and holder.stopping:
        if holder.stopping == members:
            return Check(LOCK, OK, f"reserved for this stop by {holder.describe()}")
        return Check(LOCK, REFUSED, f"locked by {holder.describe()}", _OVERLAP, holder.release_advice)
    if (change := unfinished_change(executor, view)) is not None:
        return Check(LOCK, REFUSED, f"a change is in progress or unfinished: {change.seen}", _OVERLAP, change.command)
    return Check(LOCK, OK, "no change is in progress, and no other node is about to stop")
