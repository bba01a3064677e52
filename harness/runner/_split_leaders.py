"""End a stall of sb in which no ovn-northd lists both leaders, even if the transfer can cost quorum for a moment."""

from __future__ import annotations

from contextlib import suppress

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.transfer_risk import can_end_stall, is_sb_stalled_by_lists
from harness.errors import StepFailed, WaitTimeout
from harness.executor import Executor
from harness.procedures.steps.leadership import SETTLE_TIMEOUT, find_leader_hosts
from harness.procedures.steps.transfer import request_transfer
from harness.procedures.steps.warnings import report_warning

_MAX_TRANSFERS = 4
"""The attempts of a stopping run. If the former leader restarts, the next elections can split the leaders again."""


def end_stall(executor: Executor, view: ClusterView) -> bool:
    """Transfer the leadership of nb if :func:`can_end_stall` allows it. Return whether the request was sent."""
    if not can_end_stall(view):
        return False
    try:
        return request_transfer(executor, view, Database.NB, is_required=True)
    except StepFailed as error:  # A leader with a damaged file could not restart.
        report_warning(f"skipped a leadership transfer: {error}")
        return False


def end_stall_before_stop(executor: Executor) -> None:
    """End the stall, if there is one, and wait for both leaders. Warn if the stall remains."""
    view = executor.view()
    for _ in range(_MAX_TRANSFERS):
        if not end_stall(executor, view):
            break
        with suppress(WaitTimeout):
            executor.wait(lambda: _is_settled(executor.view()), SETTLE_TIMEOUT, "nb and sb to have leaders")
        view = executor.view()
    if is_sb_stalled_by_lists(view):
        leaders = find_leader_hosts(view).items()
        places = " and ".join(f"{database} on {view.name_at(host)}" for database, host in leaders)
        report_warning(f"new pods get no network (no ovn-northd lists both leaders: {places}) -> run ovnswap status")


def _is_settled(view: ClusterView) -> bool:
    """Return whether both databases have a leader whose pod is Ready."""
    leaders = [view.leader(database) for database in DATABASES]
    pods = [view.central_pod(pair[0]) if pair is not None else None for pair in leaders]
    return all(pod is not None and pod.ready for pod in pods)
