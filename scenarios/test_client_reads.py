"""Test monotonic reads: a row that a client has read disappears only if acknowledged writes are lost."""

import pytest

from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind
from harness.invariants import RAFT, EndState, violations
from scenarios import support

pytestmark = pytest.mark.further

TIMEOUT = support.HEALTHY_TIMEOUT


def test_client_detects_lost_rows_when_all_servers_are_rolled_back(ovn: support.ClusterFactory) -> None:
    """Restoring old files on every server loses acknowledged writes, which the client detects (S18).

    The client rejects servers whose log is behind its last read. Once the servers reach that log index again, the
    client accepts them and finds that rows it has read are missing.
    """
    cluster = support.cluster(ovn, 3)
    nodes = support.labelled_nodes(cluster)
    assert cluster.inject(Fault(FaultKind.KEEP_COPY, nodes))
    client = cluster.client()
    client.start()
    cluster.wait(lambda: len(client.history().acknowledged(Database.NB)) >= 5, TIMEOUT, "the first writes")
    cluster.sleep(25.0)  # Give the client time to read all rows several times.
    initial_history = client.history()
    read = set(initial_history.acknowledged(Database.NB))
    assert initial_history.regressions == ()
    assert cluster.inject(Fault(FaultKind.STALE_DISK, nodes))
    regressions = cluster.wait(lambda: client.history().regressions, 2 * TIMEOUT, "the client to detect missing rows")
    assert {regression.row for regression in regressions if regression.database is Database.NB} & read
    assert all(regression.seen < regression.missed for regression in regressions)
    history = client.stop()
    view = cluster.view()
    end = EndState(view, frozenset(node.address for node in view.labelled()), history=history, rows={})
    assert "S18" in {violation.invariant for violation in violations(end, RAFT)}
