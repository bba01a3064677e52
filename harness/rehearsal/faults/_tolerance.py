"""Measure the fault tolerance of a running cluster.

The search for injection points and the fault injector both use these functions, so they find the same moments.
"""

from __future__ import annotations

from collections.abc import Callable

from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.forecast import Standing
from harness.executor import LabExecutor


def database_standings(view: ClusterView) -> tuple[Standing, ...]:
    """Return the configured and the running members of nb and of sb."""
    return tuple(
        Standing(health.member_hosts(view, database), health.running_hosts(view, database)) for database in DATABASES
    )


def fault_tolerance(view: ClusterView) -> int:
    """Return how many more server failures the weaker database can tolerate. The result is negative without quorum."""
    return min(standing.margin for standing in database_standings(view))


def sleep_and_poll(lab: LabExecutor, seconds: float, poll: Callable[[], object]) -> None:
    """Sleep for ``seconds``, and call ``poll`` at the lab's polling interval in the meantime."""
    interval = lab.timing.poll
    while seconds > interval:
        lab.sleep(interval)
        seconds -= interval
        poll()
    lab.sleep(seconds)
