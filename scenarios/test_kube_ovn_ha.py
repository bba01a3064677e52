"""Check that a lab has the results that Kube-OVN expects in its own high-availability tests.

The expectations are those of test/e2e/ha in kubeovn/kube-ovn, and of the acceptance cases of its issues 8061 and 8180.
"""

import pytest

from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.executor import LabExecutor
from scenarios import support

pytestmark = pytest.mark.ovn(backends=["sim", "ovsdb"])

TIMEOUT = 600.0
TRUNCATED = {Database.NB: FaultKind.NB_TRUNCATED, Database.SB: FaultKind.SB_TRUNCATED}


def start(ovn: support.ClusterFactory, release: str = "v1.17.6", members: int = 3) -> tuple[LabExecutor, set[str]]:
    """Return a cluster whose members have saved their Raft headers, and some rows that nb has acknowledged."""
    lab = support.cluster(ovn, members, kube_ovn=release)
    client = lab.client()
    client.start()

    def has_headers() -> bool:
        names = [lab.files(node).names or () for node in support.labelled_nodes(lab)]
        return all(database.header in files for files in names for database in DATABASES)

    lab.wait(lambda: has_headers() and len(client.history().acknowledged(Database.SB)) > 3, TIMEOUT, "the first rows")
    return lab, set(client.stop().acknowledged(Database.NB))


def server_ids(lab: LabExecutor) -> set[str]:
    return {entry.sid4 for database in DATABASES for entry in health.members(lab.view(), database)}


def count_restarts(lab: LabExecutor, node: str) -> int:
    pod = lab.view().central_pod(node)
    return pod.restarts if pod is not None else 0


def assert_recovers(lab: LabExecutor, rows: set[str]) -> None:
    lab.wait(lambda: not health.all_problems(lab.view()), TIMEOUT, "a healthy cluster")
    for node in support.labelled_nodes(lab):
        lab.wait(lambda node=node: rows <= (lab.rows(Database.NB, node) or set()), TIMEOUT, f"the rows on {node}")


def assert_stays_down(lab: LabExecutor, nodes: tuple[str, ...]) -> None:
    """Wait for several more starts of each of ``nodes``, and check that none of them has a server afterwards."""
    target = {node: count_restarts(lab, node) + 3 for node in nodes}
    lab.wait(lambda: all(count_restarts(lab, node) >= target[node] for node in nodes), TIMEOUT, "three more starts")
    assert [node for node in nodes for database in DATABASES if lab.status(database, node).status] == []


def lose_power(lab: LabExecutor, *damage: Fault) -> None:
    nodes = tuple(support.labelled_nodes(lab))
    for fault in (Fault(FaultKind.NODE_DOWN, nodes), *damage, Fault(FaultKind.NODE_UP, nodes)):
        assert lab.inject(fault)


@pytest.mark.parametrize("database", DATABASES)
@pytest.mark.parametrize("damage", ["truncated", "deleted"])
def test_probe_restarts_member_with_bad_file_and_it_keeps_its_id(
    ovn: support.ClusterFactory, database: Database, damage: str
) -> None:
    lab, rows = start(ovn)
    ids, node = server_ids(lab), support.labelled_nodes(lab)[1]
    if damage == "truncated":
        assert lab.inject(Fault(TRUNCATED[database], (node,)))
    else:
        assert lab.remove_directory(node, (database.file,)).ok
    lab.wait(lambda: count_restarts(lab, node) > 0, TIMEOUT, "the liveness probe to restart the pod")
    assert_recovers(lab, rows)
    assert server_ids(lab) == ids


def test_deleting_pods_of_leaders_loses_no_rows(ovn: support.ClusterFactory) -> None:
    lab, rows = start(ovn)
    for database in DATABASES:
        pod = lab.view().central_pod(support.leader(lab, database))
        lab.delete_pod(pod.name)
        lab.wait(lambda pod=pod: pod.name not in [p.name for p in lab.view().pods_of(CENTRAL)], TIMEOUT, "the deletion")
        assert_recovers(lab, rows)


def test_rollout_loses_no_rows(ovn: support.ClusterFactory) -> None:
    lab, rows = start(ovn)
    old_pods = {pod.name for pod in lab.view().pods_of(CENTRAL)}
    lab.set_env("Deployment", CENTRAL, "RESTARTED", "1")
    lab.wait(lambda: old_pods.isdisjoint(pod.name for pod in lab.view().pods_of(CENTRAL)), TIMEOUT, "the rollout")
    assert_recovers(lab, rows)


def test_leader_checker_kicks_old_ids_of_member_that_returns_with_empty_directory(ovn: support.ClusterFactory) -> None:
    lab, rows = start(ovn)
    ids, node = server_ids(lab), support.labelled_nodes(lab)[2]
    for database in DATABASES:
        support.move_leadership_away(lab, database, node)
    for kind in (FaultKind.WIPE, FaultKind.CRASH):
        assert lab.inject(Fault(kind, (node,)))
    lost_at = lab.now()
    lab.wait(lambda: len(server_ids(lab)) == 8, TIMEOUT, "the node to rejoin both databases")
    lab.wait(lambda: len(server_ids(lab)) == 6, TIMEOUT, "the kicks")
    assert lab.now() - lost_at >= 120
    assert len(server_ids(lab) & ids) == 4
    assert_recovers(lab, rows)


@pytest.mark.parametrize("second", DATABASES, ids=["nb-on-two-nodes", "nb-and-sb-on-different-nodes"])
def test_two_damaged_members_stay_down_after_power_failure(ovn: support.ClusterFactory, second: Database) -> None:
    lab, _ = start(ovn)
    _, b, c = support.labelled_nodes(lab)
    lose_power(lab, Fault(FaultKind.NB_TRUNCATED, (b,)), Fault(TRUNCATED[second], (c,)))
    assert_stays_down(lab, (b, c))
    assert Database.NB.file in lab.files(b).names


@pytest.mark.parametrize("release", ["v1.15.39", "v1.16.2"])
def test_older_start_script_repairs_two_damaged_members(ovn: support.ClusterFactory, release: str) -> None:
    lab, rows = start(ovn, release)
    _, b, c = support.labelled_nodes(lab)
    lose_power(lab, Fault(FaultKind.NB_TRUNCATED, (b,)), Fault(FaultKind.SB_TRUNCATED, (c,)))
    assert_recovers(lab, rows)


@pytest.mark.parametrize("release", ["v1.17.6", "v1.16.24", "v1.15.39", "v1.16.2"])
def test_cluster_recovers_if_every_file_ends_in_zeros(ovn: support.ClusterFactory, release: str) -> None:
    lab, rows = start(ovn, release)
    ids = server_ids(lab)
    lose_power(lab, Fault(FaultKind.ZERO_TAIL, tuple(support.labelled_nodes(lab))))
    assert_recovers(lab, rows)
    assert server_ids(lab) == ids


@pytest.mark.parametrize("release", ["v1.16.20", "v1.17.1"])
def test_cluster_stays_down_if_every_file_ends_in_zeros_before_fix(ovn: support.ClusterFactory, release: str) -> None:
    lab, _ = start(ovn, release)
    nodes = tuple(support.labelled_nodes(lab))
    lose_power(lab, Fault(FaultKind.ZERO_TAIL, nodes))
    assert_stays_down(lab, nodes)


def test_unreadable_file_stops_member_although_quorum_is_live(ovn: support.ClusterFactory) -> None:
    lab, _ = start(ovn, "v1.16.24")
    node = support.labelled_nodes(lab)[2]
    assert lab.inject(Fault(FaultKind.SB_DAMAGED, (node,)))
    assert_stays_down(lab, (node,))
    assert "cannot read database identity" in lab.previous_log(lab.view().central_pod(node).name, 5).text


def test_pod_without_files_serves_standalone_databases_next_to_only_member(ovn: support.ClusterFactory) -> None:
    lab = support.cluster(ovn, 1, spares=1, kube_ovn="v1.17.6")
    spare = next(node.name for node in lab.view().nodes if node.name not in support.labelled_nodes(lab))
    lab.label_node(spare, *lab.label)
    lab.scale(CENTRAL, 2)

    def is_ready_leader() -> bool:
        pod = lab.view().central_pod(spare)
        return pod is not None and pod.ready and pod.labels.get("ovn-nb-leader") == "true"

    lab.wait(is_ready_leader, TIMEOUT, "the new pod to be a Ready leader")
    assert "is not a valid command" in lab.status(Database.NB, spare).error
    assert len(health.members(lab.view(), Database.NB)) == 1
