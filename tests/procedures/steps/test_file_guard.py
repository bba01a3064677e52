"""A run does not restart a member whose database file was damaged after the preflight checks."""

from types import SimpleNamespace

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster import Database, Versions
from harness.cluster.spec import ClusterSpec
from harness.errors import StepFailed
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.request import PlanRequest
from harness.procedures.rules import disk_space
from harness.procedures.rules.files_intact import require_intact_files
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.single_run import Verdict
from harness.rehearsal.statistics import violated_invariants
from tests.support.diagnosis_cases import OTHER_CLUSTER
from tests.support.messages import mentions
from tests.support.views import A, C, healthy

FIRST, THIRD = "kube-ovn-control-plane", "kube-ovn-control-plane3"
GAP_ON_FIRST_MEMBER = Case(
    PlanRequest("guarded", "add", THIRD),
    ClusterSpec(members=2, spares=1, versions=Versions((1, 36), "v1.16.2", "3.5")),
    (PlannedFault.parse(f"2:before:disk-full@{FIRST}"),),
    moved=True,
)
"""The full disk leaves a gap in the file of the member that bootstrapped the cluster, which is now a follower."""


@pytest.fixture
def without_disk_space_rule(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the run continue while the disk is full, because DISK-SPACE would prevent the gap."""
    monkeypatch.setattr(disk_space, "check_node", lambda *_: None)


@pytest.mark.usefixtures("without_disk_space_rule")
def test_rollout_stops_before_restarting_member_with_damaged_file() -> None:
    run = single_run.run(GAP_ON_FIRST_MEMBER)
    assert (run.verdict, run.ends[0]) == (Verdict.REFUSED, "stopped"), run.reasons
    assert mentions(run.reasons[0], FIRST, "skips past expected index")


@pytest.mark.usefixtures("without_disk_space_rule")
def test_restart_with_damaged_file_is_reported_as_loss_of_committed_entries(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(SimulatedExecutor, "file_damage", lambda *_: "")
    run = single_run.run(GAP_ON_FIRST_MEMBER)
    assert run.verdict is Verdict.UNSAFE
    assert {"S5", "S17"} <= set(violated_invariants(run))


def test_reordering_restart_stops_at_member_with_damaged_file(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without pod deletion costs, the run deletes pods itself so that the old node's pod becomes the oldest."""
    monkeypatch.setattr(SimulatedExecutor, "file_damage", lambda *_: "syntax error")
    deleted: list[str] = []
    monkeypatch.setattr(SimulatedExecutor, "delete_pod", lambda _, pod: deleted.append(pod))
    case = Case(PlanRequest("guarded", "remove", THIRD), ClusterSpec(versions=Versions((1, 20), "v1.15.24", "3.1")))
    run = single_run.run(case)
    assert (run.verdict, run.ends[0], deleted) == (Verdict.REFUSED, "stopped", [])


def test_damaged_file_on_old_node_does_not_stop_removal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(SimulatedExecutor, "file_damage", lambda _self, _db, node: "syntax error" * (node == THIRD))
    run = single_run.run(Case(PlanRequest("guarded", "remove", THIRD), ClusterSpec(versions=V1_13_OVS_3_1)))
    assert (run.verdict, run.ends) == (Verdict.DONE, ("done",)), run.reasons


def test_guard_refuses_only_pod_whose_file_has_other_cluster_id() -> None:
    view = healthy(3).tell(Database.NB, C, storage=OTHER_CLUSTER).view()
    executor = SimpleNamespace(file_damage=lambda *_: "")
    require_intact_files(executor, view, view.central_pod(A))
    with pytest.raises(StepFailed, match=C):
        require_intact_files(executor, view, view.central_pod(C))
