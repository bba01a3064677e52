"""Tests that recover from real damage with ``ovnswap`` commands while a client writes.

Each test leaves the cluster healthy, so the next test can reuse it.
"""

from collections.abc import Iterator
from functools import partial

import pytest

from harness.cluster import DATABASES, Database
from harness.cluster.faults import Fault, FaultKind
from harness.errors import ExitCode
from harness.executors.kind.executor import KindExecutor
from harness.procedures.request import PlanRequest, build_plan
from scenarios import support
from tests.support.kind.operators import CommandResult, Operator
from tests.support.kind.outcomes import Client, assert_ended

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(2400)]


@pytest.fixture
def client(shared_lab: KindExecutor) -> Iterator[Client]:
    writing = Client(shared_lab)
    try:
        yield writing
    finally:
        writing.stop()


DETECTION_TIMEOUT = 240.0
"""The time in seconds that the servers, the kubelet and the start script may take to react to a fault."""


def break_disks(lab: KindExecutor, fault: FaultKind, *nodes: str) -> None:
    """Damage the files on all ``nodes``, then kill their servers, which still have the files open."""
    for kind in (fault, FaultKind.CRASH):
        for node in nodes:
            assert lab.inject(Fault(kind, (node,))), f"{kind.value} on {node}"


def wait_for_suggestion(lab: KindExecutor, operator: Operator, expected: str) -> CommandResult:
    """Poll ``ovnswap status`` until its output contains ``expected``, and return that result."""

    def names() -> CommandResult | None:
        result = operator.type("status")
        return result if expected in result.out else None

    return lab.wait(names, DETECTION_TIMEOUT, f"status to suggest: {expected}")


def rows(lab: KindExecutor, database: Database) -> Iterator[frozenset[str]]:
    """Yield the rows that each member serves."""
    for node in lab.view().labelled():
        held = lab.rows(database, node.name)
        assert held is not None, f"{database} on {node.name} did not respond"
        yield held


def assert_one_cluster_of_three(lab: KindExecutor) -> None:
    support.wait_until_healthy(lab)
    view = lab.view()
    for database in DATABASES:
        assert len({status.cluster_id for _, status in view.statuses(database)}) == 1
        assert [len(status.servers) for _, status in view.statuses(database)] == [3, 3, 3]


@pytest.mark.parametrize("fault", support.mainly(FaultKind.NB_DAMAGED, (FaultKind.NB_DAMAGED, FaultKind.WIPE)))
def test_repair_rebuilds_member_with_damaged_files(
    shared_lab: KindExecutor, shared_operator: Operator, client: Client, ovn_record, fault: FaultKind
) -> None:
    """Damage the nb leader, and check that writes stall for at most one election.

    If the leader is first in NODE_IPS, damage the second node instead. The first node could bootstrap its own cluster
    and accept writes that are lost later.
    """
    first, second, _ = shared_lab.view().node_ips
    node = support.leader(shared_lab, Database.NB)
    if shared_lab.view().node_at(first).name == node:
        node = shared_lab.view().node_at(second).name
    break_disks(shared_lab, fault, node)
    shown = wait_for_suggestion(shared_lab, shared_operator, f"plan repair {node}")
    plan = build_plan(PlanRequest("guarded", "repair", node), shared_lab.view(), shared_lab.files)
    result = shared_operator.type("apply", "repair", node)
    ovn_record(status=shown.out, said=result.err, printed=result.out)
    assert result.code == ExitCode.OK, result.err
    assert_ended(shared_lab, plan, client.history())
    assert_one_cluster_of_three(shared_lab)
    history = client.stop()
    ovn_record(stall=history.longest_stall(Database.NB))
    assert history.longest_stall(Database.NB) <= shared_lab.timing.election


def test_recover_keeps_rows_after_loss_of_two_disks(
    shared_lab: KindExecutor, shared_operator: Operator, client: Client, ovn_record
) -> None:
    survivor, *lost = (node.name for node in shared_lab.view().labelled())
    break_disks(shared_lab, FaultKind.WIPE, *lost)
    # A server disconnects its clients when it loses quorum, so the query may need a retry.
    held = {db: shared_lab.wait(partial(shared_lab.rows, db, survivor), 60.0, f"rows of {db}") for db in DATABASES}
    shared_lab.wait(
        lambda: not any(map(shared_lab.view().leader, DATABASES)), DETECTION_TIMEOUT, "the leaders to step down"
    )
    shown = wait_for_suggestion(shared_lab, shared_operator, "plan recover")
    started = shared_lab.now()
    result = shared_operator.type("apply", "recover")
    ended = shared_lab.now()
    ovn_record(status=shown.out, said=result.err, printed=result.out)
    assert result.code == ExitCode.OK, result.err
    assert_one_cluster_of_three(shared_lab)
    history = client.stop()
    again = next(at for at in history.acknowledgement_times(Database.NB) if at > started)
    ovn_record(writes_again_after=again - started, seconds=ended - started)
    # Existing sb clients reject the new cluster until its log index catches up, so check with a new client.
    new_history = Client(shared_lab).stop()
    writes = [*history.writes, *new_history.writes]
    for database in DATABASES:
        later = {w.row for w in writes if w.database is database and (w.acknowledged or 0) > started}
        for served in rows(shared_lab, database):
            missing = (held[database] | later) - served
            assert not missing, (str(database), missing)


def test_restore_discards_rows_written_after_backup(fresh_lab: KindExecutor, operator: Operator, ovn_record) -> None:
    """Clients must be able to write again after the restore.

    This test needs new databases, because the client of every test uses the same row names.
    """
    client = Client(fresh_lab)
    leader = support.leader(fresh_lab, Database.NB)
    backup = fresh_lab.backup(Database.NB, leader)
    assert backup.ok, backup.text
    backed_up = fresh_lab.rows(Database.NB, leader)
    assert backed_up
    fresh_lab.sleep(10)
    started = fresh_lab.now()
    result = operator.type("apply", "restore", backup.text)
    ended = fresh_lab.now()
    ovn_record(said=result.err, printed=result.out)
    assert result.code == ExitCode.OK, result.err
    assert_one_cluster_of_three(fresh_lab)
    history = client.stop()
    ovn_record(stall=history.longest_stall(Database.NB), seconds=ended - started)
    since = {
        w.row for w in history.writes if w.database is Database.NB and w.row not in backed_up and w.invoked < started
    }
    later = {w.row for w in history.writes if w.database is Database.NB and (w.acknowledged or 0) > ended}
    assert since
    assert later
    for served in rows(fresh_lab, Database.NB):
        assert backed_up | later <= served
        assert not since & served
