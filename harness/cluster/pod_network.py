"""The definition of whether a new pod can get a network.

It can if all of these hold:

1. nb and sb accept writes.
2. An ovn-northd is active, and can reach the leaders of both databases.
3. kube-ovn-controller runs, and can reach those leaders.
4. The ovn-controller of the pod's node runs, and can reach sb.

``status``, ``check`` and ``verify`` report a missing requirement with the conditions in
``procedures/diagnosis/conditions/new_pods.py``. In a lab, the test client's writes show the first two. The simulator
records the periods without the other two as blockages, and :mod:`harness.runner.evaluation` checks them.
"""

import math

from harness.cluster.client_history import Blockage, History
from harness.cluster.names import CONTROLLER
from harness.cluster.switches import SWITCH_APPS
from harness.cluster.view import DATABASES, Workload

MAX_RESTART_SECONDS = 120.0
"""The time for which kube-ovn-controller or an ovn-controller may be missing without a fault.

It allows for a restart: 30 s for the old pod to stop, 30 s for the controller's Lease to expire, and a minute to start.
"""

type Period = tuple[float, float]


def is_needed(workload: Workload) -> bool:
    """Return whether new pods depend on the client ``workload``. They do not need ovn-ic-controller, for example."""
    return workload.name == CONTROLLER or workload.app in SWITCH_APPS


def find_longest_wait(history: History, repaired_at: float | None = None) -> float:
    """Return the longest time in ``history`` for which a new pod could get no network, in seconds.

    Write stalls and blockages add up if they overlap. The blockages of different nodes do not, because a pod needs only
    its own node. ``repaired_at`` is the time at which the lab undid a permanent fault.
    """
    periods_by_node: dict[str, list[Period]] = {"": []}
    for blockage in history.blockages:
        periods_by_node.setdefault(blockage.node, []).append(_find_period(blockage, history.stopped, repaired_at))
    longest = 0.0
    for database in DATABASES:
        shared = [*history.stalls(database, 0.0), *periods_by_node[""]]
        # The client's pause between two writes is not an outage, so it must not connect two others.
        outages = [period for period in shared if period[1] - period[0] > 2 * history.pause]
        waits = [_find_longest_union([*outages, *periods]) for periods in periods_by_node.values()]
        longest = max([longest, *waits, *(end - start for start, end in shared)])
    return longest


def _find_period(blockage: Blockage, stopped: float, repaired_at: float | None) -> Period:
    """Return the period that ``blockage`` would have on a real cluster, where a lost node does not return."""
    was_cut_short = blockage.end > stopped or (
        repaired_at is not None and blockage.start <= repaired_at <= blockage.end
    )
    if blockage.is_upstream_hang and was_cut_short:
        return blockage.start, blockage.expires_at
    return blockage.start, min(blockage.end, stopped)


def _find_longest_union(periods: list[Period]) -> float:
    longest, union_start, union_end = 0.0, -math.inf, -math.inf
    for start, end in sorted(periods):
        if start >= union_end:
            union_start = start
        union_end = max(union_end, end)
        longest = max(longest, union_end - union_start)
    return longest


def is_blocked_for_long(history: History, at: float) -> bool:
    """Return whether a client had been missing for longer than a restart takes at the time ``at``."""
    blockages = (blockage for blockage in history.blockages if not blockage.is_upstream_hang)  # A hang ends by itself.
    return any(blockage.start + MAX_RESTART_SECONDS <= at <= blockage.end for blockage in blockages)
