"""Shared helpers for the scenarios.

Everything except :func:`mainly` and ``NOT_IN_DEFAULT_KIND_RUN`` is re-exported from the ``harness`` package, so your
own scenarios can use it too.
"""

from collections.abc import Iterable

import pytest

from harness.cluster.spec import ClusterSpec
from harness.runner import Pace, Runner
from harness.scenario import (
    CAREFUL_PACE,
    ROLES,
    ClusterFactory,
    assert_end,
    assert_quorum_never_lost,
    cluster,
    labelled_nodes,
    leader,
    move_leadership_away,
    non_exempt_violations,
    power_off,
    swap,
    target,
)
from harness.scenario.outcome import Outcome, expected_addresses, read_end_state
from harness.scenario.session import HEALTHY_TIMEOUT, NORTHD_TIMEOUT, ScenarioExecutor, wait_until_healthy

__all__ = [
    "CAREFUL_PACE",
    "HEALTHY_TIMEOUT",
    "NORTHD_TIMEOUT",
    "NOT_IN_DEFAULT_KIND_RUN",
    "ROLES",
    "ClusterFactory",
    "ClusterSpec",
    "Outcome",
    "Pace",
    "Runner",
    "ScenarioExecutor",
    "assert_end",
    "assert_quorum_never_lost",
    "cluster",
    "expected_addresses",
    "labelled_nodes",
    "leader",
    "mainly",
    "move_leadership_away",
    "non_exempt_violations",
    "power_off",
    "read_end_state",
    "swap",
    "target",
    "wait_until_healthy",
]


NOT_IN_DEFAULT_KIND_RUN = pytest.mark.further(unless_named=True)
"""Marker for scenarios that run on kind only if the command line names their file, or with ``--ovn-all``.

The nightly run names every file.
"""


def mainly[T](primary: T, values: Iterable[T]) -> list[object]:
    """Return ``values`` for ``parametrize``, with every value except the first argument marked ``further``.

    Backends on which a scenario takes minutes skip the marked values, unless ``--ovn-all`` is given.
    """
    all_values = list(values)
    assert primary in all_values, f"{primary} is not in {all_values}"
    return [value if value == primary else pytest.param(value, marks=pytest.mark.further) for value in all_values]
