"""Move the leaders of a healthy lab to the chosen members."""

from __future__ import annotations

from collections.abc import Mapping

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.executor import Capability, LabExecutor
from harness.executors.setup_transfers import transfer_for_setup

_MAX_TRANSFERS = 8
"""A real leader picks a follower at random, so with three members, each transfer has a chance of one half."""

_TIMEOUT = 300.0


def find_leaders(view: ClusterView) -> dict[Database, str]:
    return {database: pair[0] for database in DATABASES if (pair := view.leader(database)) is not None}


def place_leaders(lab: LabExecutor, desired: Mapping[Database, str], *, only_transfers: bool = False) -> bool:
    """Transfer leadership until the ``desired`` nodes lead, and return whether they do.

    This can fail on real servers, where OVSDB chooses the new leader. ``only_transfers`` gives the simulator the same
    limitation.
    """
    can_choose_leader = Capability.SIMULATED_SERVERS in lab.capabilities and not only_transfers
    for _ in range(_MAX_TRANSFERS):
        current = find_leaders(lab.view())
        if current == desired:
            return True
        for database, leader in current.items():
            if leader == desired[database]:
                continue
            if can_choose_leader:
                lab.choose_leader(desired[database], (database,))
            else:
                transfer_for_setup(lab, database, leader)
        lab.sleep(lab.timing.poll)
        lab.wait(lambda: not health.all_problems(lab.view()), _TIMEOUT, "leadership to move")
    return find_leaders(lab.view()) == desired
