"""The timeouts of scenarios, and the conditions for which they wait."""

from __future__ import annotations

from harness.cluster import CENTRAL, ClusterView, health
from harness.executor import LabExecutor

HEALTHY_TIMEOUT = 300.0
"""The timeout for a cluster to become healthy after a scenario's setup or fault, in seconds on the executor's clock."""

NORTHD_TIMEOUT = 900.0
"""The time, in seconds on the executor's clock, allowed for rows to reach sb again after a leadership change.

ovn-northd tries the servers in turn and pauses for up to eight real seconds, which the time scale does not shorten.
"""

REPLICATION_DELAY = 5.0
"""The time, in seconds on the executor's clock, for the last acknowledged write to reach every follower.

Heartbeats are under 2 s apart.
"""

MIN_WRITES = 11
"""The number of writes that nb must acknowledge for the checks of ``assert_end`` to be meaningful."""


def wait_until_healthy(executor: LabExecutor, down: tuple[str, ...] = ()) -> None:
    """Wait until both databases are healthy on every member, apart from the addresses in ``down``."""
    reason = "both databases to be healthy on every member"
    executor.wait(lambda: not health.all_problems(executor.view(), ignore=down), HEALTHY_TIMEOUT, reason)


def has_recovered(view: ClusterView) -> bool:
    """Check that the databases are healthy and all pods are Ready at the same time, because readiness lags behind."""
    central = view.workload(CENTRAL)
    ready = sum(pod.ready for pod in view.pods_of(CENTRAL) if pod.active)
    return central is not None and ready >= central.replicas and not health.all_problems(view)
