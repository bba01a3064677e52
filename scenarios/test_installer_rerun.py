"""Reapply the old labels and address lists after a finished change, then follow the advice of ``ovnswap status``."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.cluster import DATABASES, ClusterView, Database, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from scenarios import support

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from tests.support import installer_rerun
from tests.support.installer_rerun import Site, assert_original_cluster, make_leader, read_rows, rerun_installer

pytestmark = pytest.mark.ovn(backends=("sim", "ovsdb"))

NB = Database.NB
SPEC = ClusterSpec(members=3, spares=1, versions=Versions((1, 32), "v1.12.21", "3.1"))
A, B, C, D = SPEC.node_names()
TIMEOUT = 600.0
DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
"""The annotation that selects one of the possible orders of a rollout. The pod with the lowest cost stops first."""


@pytest.fixture
def site(
    ovn: support.ClusterFactory, ovn_backend: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Site]:
    if ovn_backend == "sim":
        yield installer_rerun.create_simulated_site(SPEC, 1, tmp_path, monkeypatch)
        return
    with installer_rerun.serve_site(ovn(SPEC), tmp_path, monkeypatch) as served:
        yield served


def cause_second_cluster(site: Site, installed: ClusterView, members: list[str]) -> None:
    """Rerun the installer so that A, the first node in the old list, finds no leader among the listed nodes."""
    cluster = site.cluster
    original = read_rows(cluster, NB, members)
    if D in members:
        make_leader(cluster, NB, D)
        cluster.annotate_pod(cluster.view().central_pod(D).name, DELETION_COST, "1")
    else:
        assert cluster.inject(Fault(FaultKind.PARTITION, (A,)))
    rerun_installer(cluster, installed)

    def has_bootstrapped() -> bool:
        status = cluster.status(NB, A).status
        return status is not None and status.is_leader and status.cluster_id != installed.cluster_id(NB)

    cluster.wait(has_bootstrapped, TIMEOUT, f"{A} to bootstrap a second cluster")
    cluster.inject(Fault(FaultKind.HEAL, ()))
    cluster.client().stop()  # A restarted client connects to the first leader in its list.
    cluster.client().start()
    assert original.isdisjoint(cluster.wait(lambda: cluster.rows(NB, A), TIMEOUT, "a write to the second cluster"))
    cluster.sleep(150.0)


def cause_dead_member(site: Site, installed: ClusterView, members: list[str]) -> None:
    """Rerun the installer so that the three old nodes run, and D remains as a fourth member that cannot start."""
    cluster = site.cluster
    for database in DATABASES:
        support.move_leadership_away(cluster, database, D)
    cluster.annotate_pod(cluster.view().central_pod(D).name, DELETION_COST, "-1")
    if C in members:
        rerun_installer(cluster, installed)
    else:
        # C and D are both free once D's pod is deleted. Make the scheduler choose C, so that C joins.
        cluster.label_node(D, installed.label[0], None)
        rerun_installer(cluster, installed)
        cluster.wait(lambda: cluster.view().central_pod(C), TIMEOUT, f"a pod on {C}")
        cluster.label_node(D, *installed.label)

    def has_dead_member() -> bool:
        statuses = [status for _, status in cluster.view().statuses(NB)]
        return cluster.status(NB, D).status is None and any(len(status.servers) == 4 for status in statuses)

    cluster.wait(has_dead_member, TIMEOUT, f"{D} to be a dead fourth member")
    cluster.sleep(150.0)
    assert cluster.status(NB, D).status is None


@pytest.mark.parametrize(
    ("change", "members", "cause_damage"),
    [
        pytest.param(
            ("replace", A, D), [B, C, D], cause_second_cluster, id="replace-second-cluster", marks=pytest.mark.core
        ),
        pytest.param(("replace", C, D), [A, B, D], cause_dead_member, id="replace-dead-member"),
        pytest.param(("remove", A), [B, C], cause_second_cluster, id="remove-second-cluster"),
        pytest.param(("add", D), [A, B, C, D], cause_dead_member, id="add-dead-member"),
    ],
)
def test_status_advice_restores_change_and_keeps_original_rows(
    site: Site, change: tuple[str, ...], members: list[str], cause_damage
) -> None:
    cluster, installed = site.cluster, site.cluster.view()
    cluster.client().start()
    site.finish_change(*change)
    cluster.client().start()  # A change on real servers stops the client.
    expected = ",".join(cluster.view().node_ips)
    rows = {database: read_rows(cluster, database, members) for database in DATABASES}
    assert "old-configuration" not in [finding["id"] for finding in site.list_findings()]

    cause_damage(site, installed, members)
    findings = site.list_findings()
    assert findings[0]["id"] == "old-configuration", findings
    assert expected in findings[0]["todo"]
    # ovn-northd can connect to the second nb and the original sb. That sb then has the second cluster's rows, which
    # the repair must replace. Therefore, the original nb determines the expected rows of both databases.
    original = read_rows(cluster, NB, members)
    for database in DATABASES:
        rows[database] |= original

    site.follow_status()
    repaired = read_rows(cluster, NB, members)
    cluster.wait(lambda: read_rows(cluster, NB, members) - repaired, TIMEOUT, "a write to the original cluster")
    cluster.client().stop()
    assert_original_cluster(cluster, installed, members, rows)
