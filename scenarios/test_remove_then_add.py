"""Remove a node and add the same node again, as an operator would when reinstalling it."""

import pytest

from harness.cluster import DATABASES, Database
from harness.procedures import documented, guarded
from scenarios import support

pytestmark = pytest.mark.further

PROCEDURES = {"documented": documented, "guarded": guarded}


@pytest.mark.parametrize("members", [3, 5])
@pytest.mark.parametrize("role", ["leads-both", "leads-neither"])
@pytest.mark.parametrize("procedure", PROCEDURES)
def test_remove_then_add_gives_node_new_server_ids(
    ovn: support.ClusterFactory, ovn_record, procedure: str, role: str, members: int
) -> None:
    executor = support.cluster(ovn, members)
    node = support.target(executor, role)
    before = {db: executor.status(db, node).status for db in DATABASES}
    pace = support.CAREFUL_PACE if procedure == "documented" else support.Pace()
    # The documented removal loses quorum, and the documented addition stalls writes.
    accepted = ["P1", "P2", "L2"] if procedure == "documented" else []
    removal = support.swap(executor, PROCEDURES[procedure].remove(executor.view(), node), pace=pace)
    support.assert_end(removal, accept=accepted)
    addition = support.swap(executor, PROCEDURES[procedure].add(executor.view(), node), pace=pace)
    ovn_record(
        stall=max(removal.stall(), addition.stall()), worst_margin=min(removal.worst_margin, addition.worst_margin)
    )
    support.assert_end(addition, accept=accepted)
    assert len(addition.end.expected) == members
    for database in DATABASES:
        old, new = before[database], executor.status(database, node).status
        assert old is not None
        assert new is not None
        assert new.server_id != old.server_id, "a removed server must not rejoin with its old ID"
        assert new.cluster_id == old.cluster_id
    if procedure == "guarded":
        assert min(removal.worst_margin, addition.worst_margin) >= 0
        assert max(removal.stall(Database.NB), addition.stall(Database.NB)) <= executor.timing.election
