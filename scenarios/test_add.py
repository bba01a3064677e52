"""Add a node to a cluster of two or four members, with the documented procedure and with the guarded procedure."""

import pytest

from harness.cluster import Database
from harness.procedures import documented, guarded
from scenarios import support

pytestmark = support.NOT_IN_DEFAULT_KIND_RUN

SIZES = support.mainly(2, (2, 4))


@pytest.mark.essential
@pytest.mark.parametrize("members", SIZES)
def test_guarded_add_keeps_quorum_while_new_member_joins(ovn: support.ClusterFactory, ovn_record, members: int) -> None:
    executor = support.cluster(ovn, members, spares=1)
    new_node = executor.view().nodes[-1].name
    outcome = support.swap(executor, guarded.add(executor.view(), new_node))
    ovn_record(stall=outcome.stall(), worst_margin=outcome.worst_margin)
    support.assert_end(outcome)
    assert len(outcome.end.expected) == members + 1
    support.assert_quorum_never_lost(outcome)
    assert outcome.stall(Database.NB) <= executor.timing.election


@pytest.mark.parametrize("members", SIZES)
def test_documented_add_succeeds_without_faults(ovn: support.ClusterFactory, ovn_record, members: int) -> None:
    """Writes can stall for minutes, because the new member may lead before the clients list it."""
    executor = support.cluster(ovn, members, spares=1)
    new_node = executor.view().nodes[-1].name
    outcome = support.swap(executor, documented.add(executor.view(), new_node), pace=support.CAREFUL_PACE)
    ovn_record(stall=outcome.stall(), worst_margin=outcome.worst_margin)
    support.assert_end(outcome, accept=["L2"])
    assert len(outcome.end.expected) == members + 1
