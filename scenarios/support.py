"""What the scenarios share. All but :func:`mainly` is part of the package, so that scenarios elsewhere have it too."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TypeVar

import pytest

from harness.cluster.spec import ClusterSpec
from harness.runner import Pace, Runner
from harness.scenario import (
    CAREFUL,
    FORMS_WITHIN,
    NORTHD_WITHIN,
    ROLES,
    Maker,
    Outcome,
    Session,
    assert_end,
    assert_quorum_never_lost,
    broken,
    cluster,
    expected_addresses,
    in_order,
    labelled,
    leader,
    look,
    lose,
    move_away,
    swap,
    target,
)

__all__ = [
    "CAREFUL",
    "FORMS_WITHIN",
    "NORTHD_WITHIN",
    "ROLES",
    "ClusterSpec",
    "Maker",
    "Outcome",
    "Pace",
    "Runner",
    "Session",
    "assert_end",
    "assert_quorum_never_lost",
    "broken",
    "cluster",
    "expected_addresses",
    "in_order",
    "labelled",
    "leader",
    "look",
    "lose",
    "mainly",
    "move_away",
    "swap",
    "target",
]

T = TypeVar("T")


def mainly(one: T, values: Iterable[T]) -> list[object]:
    """Values for parametrize. On backends where a scenario takes minutes only ``one`` is used, the others with
    ``--ovn-all``."""
    listed = list(values)
    assert one in listed, f"{one} is none of {listed}"
    return [value if value == one else pytest.param(value, marks=pytest.mark.further) for value in listed]
