"""Rebuild the databases from the last surviving copy after two of three members are lost."""

from dataclasses import replace

import pytest

from harness.cluster import DATABASES, Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import TODAY, ClusterSpec
from harness.procedures.recover import recover
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.rehearsal.verdict import Verdict
from harness.runner.session import last_copies
from scenarios import support

pytestmark = [pytest.mark.essential, support.NOT_IN_DEFAULT_KIND_RUN]

FIRST, SECOND, THIRD = range(3)
"""Member indexes. Node names cannot be hard-coded, because on kind they start with the cluster name."""
FAILURES = {
    "disks": (("wipe", SECOND), ("wipe", THIRD)),
    "machines": (("node-loss", SECOND), ("node-loss", THIRD)),
    "first-listed": (("node-loss", FIRST), ("node-loss", THIRD)),
    "nb-alone": (("nb-deleted", SECOND), ("nb-deleted", THIRD)),
    "sb-alone": (("sb-deleted", SECOND), ("sb-deleted", THIRD)),
}


@pytest.mark.ovn(backends=["sim", "ovsdb"])
def test_client_from_before_outage_reads_recovered_sb(ovn: support.ClusterFactory) -> None:
    """The client rejects the shorter log of the new cluster until the plan runs ``sb-cluster-state-reset``."""
    executor = support.cluster(ovn, 3)
    client = executor.client()
    client.start()
    executor.wait(lambda: len(client.history().acknowledged(Database.SB)) > 120, 600, "a long log")
    lost_nodes = support.labelled_nodes(executor)[1:]
    assert executor.inject(Fault(FaultKind.NODE_DOWN, lost_nodes))
    executor.sleep(60.0)  # Kubernetes needs this long to mark the nodes NotReady.
    old_rows = client.history().acknowledged(Database.NB)
    support.Runner(executor, recover(executor.view(), lost_nodes, "", executor.files)).run()
    row = client.history().acknowledged(Database.NB)[-1]
    assert row not in old_rows
    executor.wait(lambda: row in client.history().acknowledged(Database.SB), 30, "the last row to be read in sb")
    assert client.stop().regressions == ()


@pytest.mark.parametrize("what", support.mainly("disks", FAILURES))
def test_recover_keeps_every_row_of_last_surviving_copy(ovn: support.ClusterFactory, ovn_record, what: str) -> None:
    executor = ovn(ClusterSpec(members=3))
    names = [node.name for node in executor.view().labelled()]
    spec = ClusterSpec(members=3, begin=tuple((fault, names[number]) for fault, number in FAILURES[what]))
    inject_initial_faults(executor, spec)
    lost = {"nb-alone": (Database.NB,), "sb-alone": (Database.SB,)}.get(what, DATABASES)

    def read_last_copies() -> dict[Database, frozenset[str]] | None:
        rows_by_database = last_copies(executor, executor.view())
        return rows_by_database if tuple(rows_by_database) == lost else None

    # Failing probes restart the pods that have one damaged database, so the healthy database can briefly lack a leader.
    surviving_rows = executor.wait(
        read_last_copies, support.HEALTHY_TIMEOUT, "only the damaged databases to be without a leader"
    )
    assert all(surviving_rows.values()), "the surviving servers should have rows to recover"
    healthy_cluster_ids = {
        database: executor.view().cluster_id(database) for database in DATABASES if database not in lost
    }
    has_disks = what in ("disks", "nb-alone", "sb-alone")
    lost_nodes = () if has_disks else tuple(node for _, node in spec.begin)
    plan = recover(executor.view(), lost_nodes, "", executor.files)
    client = executor.client()
    client.start()
    support.Runner(executor, plan).run()
    support.wait_until_healthy(executor)
    executor.wait(lambda: client.history().acknowledged(Database.SB), support.NORTHD_TIMEOUT, "northd to write to sb")
    history = client.stop()
    ovn_record(stall=history.longest_stall(Database.NB))
    members = {node.name for node in executor.view().labelled()}
    assert len(members) == (3 if has_disks else 1)
    for database in DATABASES:
        clusters = {status.cluster_id for _, status in executor.view().statuses(database)}
        assert len(clusters) == 1
        assert clusters == {healthy_cluster_ids.get(database, *clusters)}, (
            "a healthy database should keep its cluster ID"
        )
        for node in members:
            assert surviving_rows.get(database, frozenset()) <= (executor.rows(database, node) or frozenset())


@pytest.mark.ovn(backends=["sim"])
@pytest.mark.parametrize(
    ("procedure", "has_retry", "verdict", "violated"),
    [
        ("documented", False, Verdict.DONE, set()),
        ("documented", True, Verdict.UNSAFE, {"P14"}),
        ("guarded", True, Verdict.DONE, set()),
    ],
)
def test_only_documented_recovery_loses_rows_after_retried_write(
    ovn_backend: str, procedure: str, has_retry: bool, verdict: Verdict, violated: set[str]
) -> None:
    survivor, *others = ClusterSpec().node_names()
    history = (("retried-write", survivor),) if has_retry else ()
    # On a release with Raft header files, the documented recovery fails even without a retried write.
    versions = replace(TODAY, kube_ovn="v1.13.15", ovs="3.3.5") if procedure == "documented" else TODAY
    spec = ClusterSpec(versions=versions, begin=(*history, *(("wipe", node) for node in others)))
    # The documented procedure has no waits of its own, so the operator pauses after each step.
    summary = single_run.run(Case(PlanRequest(procedure, "recover", ""), spec, pace=15.0), ovn_backend)
    assert (summary.verdict, {reason.partition(":")[0] for reason in summary.reasons}) == (verdict, violated)
