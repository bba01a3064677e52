"""Tests that ``old-configuration`` needs evidence, and that its advice restarts pods only when that is safe."""

from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, Database, NodeFiles
from harness.cluster.database_copy import with_backups
from harness.cluster.preflight import Check
from harness.cluster.run_record import ABORTED, DONE, STOPPED, RunRecord
from harness.procedures.advice.search import diagnose
from tests.support.diagnosis_cases import A, B, C, D, E, kicked, with_second_cluster
from tests.support.views import Cluster, healthy

ID = "old-configuration"
REPLACED = RunRecord("1", "replace", D, C, state=DONE)
REMOVED = RunRecord("1", "remove", C, state=DONE)


def with_node_ips(*names: str) -> Cluster:
    """Return a cluster of A, B and C whose Deployment lists ``names``."""
    cluster = healthy(3, 2)
    return cluster.set_env(CENTRAL, "NODE_IPS", ",".join(map(cluster.address, names)))


def find(cluster: Cluster, *runs: RunRecord, files: dict[str, NodeFiles] | None = None) -> Check | None:
    return next((check for check in diagnose(with_backups(cluster.view(), runs), files) if check.id == ID), None)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("listed", "runs"),
    [
        ((D, A, B), [REPLACED]),
        ((D, A, B), [REPLACED, RunRecord("2", "repair", A, state=DONE)]),
        ((D, A, B), [RunRecord("0", "replace", E, B, state=DONE), REPLACED]),
        ((D, E, A), [RunRecord("0", "replace", E, B, state=DONE), REPLACED]),
        ((E, A, B), [RunRecord("0", "replace", E, D, state=DONE), REPLACED]),
        ((D, A, B), [RunRecord("0", "add", C, state=DONE), RunRecord("1", "remove", D, state=DONE)]),
    ],
)
def test_finding_gives_final_list_after_any_recorded_history(listed: tuple[str, ...], runs: list[RunRecord]) -> None:
    finding, expected = find(with_node_ips(*listed), *runs), ",".join(healthy(3).view().node_ips)
    assert expected in finding.todo
    assert any("NODE_IPS" in line and expected in line for line in finding.commands)


UNRELATED = {
    "no record": lambda: find(with_node_ips(D, A, B)),
    "aborted run": lambda: find(with_node_ips(D, A, B), replace(REPLACED, state=ABORTED)),
    "later unfinished run": lambda: find(with_node_ips(D, A, B), REPLACED, RunRecord("2", "add", D, state=STOPPED)),
    "healthy": lambda: find(healthy(3, 2), REPLACED),
    "new node is down": lambda: find(healthy(3, 2).kill(C), REPLACED),
    "only the label": lambda: find(healthy(3, 2).label(D), REPLACED),
    "another list": lambda: find(with_node_ips(E, A, B), REPLACED),
    "old node is being added": lambda: find(with_node_ips(A, B, C, D), REPLACED),
    "member lost its disk": lambda: find(with_second_cluster(healthy(3, 2), C), REPLACED),
    "replaced again manually": lambda: find(healthy(3, 2), RunRecord("1", "replace", C, D, state=DONE)),
    "added again manually": lambda: find(healthy(3), REMOVED),
    "added again, then kicked": lambda: find(kicked(healthy(3), C), REMOVED),
    "added again, then wiped": lambda: find(with_second_cluster(healthy(3), C), REMOVED),
}


@pytest.mark.parametrize("name", UNRELATED)
def test_unrelated_state_is_not_blamed_on_installer(name: str) -> None:
    assert UNRELATED[name]() is None


UNSAFE = {
    "member is down": lambda cluster: find(cluster.kill(B), REPLACED),
    "stale member": lambda cluster: find(cluster.ghost(Database.NB, B), REPLACED),
    "damaged storage": lambda cluster: find(cluster.tell(Database.NB, B, storage="inconsistent data"), REPLACED),
    "member has no files": lambda cluster: find(cluster.crash(C), REPLACED, files={C: NodeFiles(C, ())}),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", UNSAFE)
def test_finding_has_no_commands_if_restart_is_unsafe(name: str) -> None:
    assert UNSAFE[name](with_node_ips(D, A, B)).commands == ()


@pytest.mark.parametrize(("restarted", "is_warned"), [((A, C), True), ((C,), False)])
def test_advice_warns_if_quorum_depends_on_files_of_stopped_member(restarted: tuple[str, ...], is_warned: bool) -> None:
    """If no running pod has the old list, restoring NODE_IPS restarts only the pod of C."""
    cluster = healthy(3, 2)
    cluster.rollout_halfway(tuple(map(cluster.address, (D, A, B))), restarted)
    cluster.put_workload(CENTRAL, paused=False, min_ready_seconds=0)
    finding = find(cluster.crash(C), REPLACED)
    assert finding.commands
    assert (f"if {C} has lost its files" in finding.todo) is is_warned
