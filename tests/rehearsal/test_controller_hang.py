"""kube-ovn-controller hangs after a silent loss of nb's leader. The simulator measures that, and ``status`` warns."""

import json
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from ci.pinned import V1_13_15, V1_16_2, V1_17_6
from harness import ClusterSpec, Fault, FaultKind, executors, scenario
from harness.cluster import Database, pod_network
from harness.cluster.kube_ovn_releases import get_controller_hang_seconds
from harness.cluster.names import CONTROLLER
from harness.procedures import diagnosis
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.verdict import Verdict
from tests.support.truth.printed_commands import create_environment, run_printed

pytestmark = pytest.mark.slow

FINDING = "controller-may-hang"


@pytest.mark.parametrize(
    ("release", "seconds"),
    [("v1.13.15", 0), ("v1.14.0", 375), ("v1.15.23", 375), ("v1.15.24", 825), ("v1.16.2", 375), ("v1.16.3", 825)],
)
def test_hang_depends_on_release(release, seconds):
    assert get_controller_hang_seconds(release) == seconds


def select_member(lab, *, is_leader):
    leader = scenario.leader(lab, Database.NB)
    return next(node.name for node in lab.view().labelled() if (node.name == leader) is is_leader)


def is_hang_reported(view):
    return FINDING in [check.id for check in diagnosis.findings(view)]


@pytest.mark.parametrize(
    ("versions", "fault", "is_leader", "hang_seconds"),
    [
        (V1_16_2, Fault(FaultKind.NODE_DOWN), True, 375),
        (V1_17_6, Fault(FaultKind.NODE_DOWN), True, 825),
        (V1_17_6, Fault(FaultKind.PARTITION), True, 825),
        (V1_13_15, Fault(FaultKind.NODE_DOWN), True, 0),
        (V1_17_6, Fault(FaultKind.NODE_DOWN), False, 0),
        (V1_17_6, Fault(FaultKind.CRASH), True, 0),
    ],
)
def test_controller_hangs_only_after_silent_loss_of_leader(versions, fault, is_leader, hang_seconds):
    with closing(executors.create("sim", ClusterSpec(versions=versions))) as lab:
        client = lab.client()
        client.start(skips_idle_writes=True)
        lab.sleep(20)
        lab.inject(replace(fault, nodes=(select_member(lab, is_leader=is_leader),)))
        lab.sleep(40)
        assert is_hang_reported(lab.view()) is bool(hang_seconds)
        lab.sleep(hang_seconds)
        assert not is_hang_reported(lab.view())
        history = client.stop()
    hangs = [blockage.end - blockage.start for blockage in history.blockages if blockage.is_upstream_hang]
    assert hangs == ([pytest.approx(hang_seconds)] if hang_seconds else [])
    assert history.longest_stall(Database.NB) < 30


@pytest.mark.parametrize(("event", "seconds"), [("clean shutdown", 0), ("node returns", 70), ("pods restart", 70)])
def test_hang_ends_when_connection_closes(event, seconds):
    with closing(executors.create("sim", ClusterSpec(versions=V1_17_6))) as lab:
        client, leader = lab.client(), select_member(lab, is_leader=True)
        client.start(skips_idle_writes=True)
        lab.inject(Fault(FaultKind.NODE_DOWN, (leader,), is_clean=event == "clean shutdown"))
        lab.sleep(70)
        if event == "node returns":
            lab.inject(Fault(FaultKind.NODE_UP, (leader,)))
        if event == "pods restart":
            lab.delete_pods(CONTROLLER)
        lab.sleep(60)
        history = client.stop()
    hangs = [blockage.end - blockage.start for blockage in history.blockages if blockage.is_upstream_hang]
    assert sum(hangs) == pytest.approx(seconds, abs=1)
    assert pod_network.find_longest_wait(history) < 140


def test_run_reports_whole_hang_as_wait_but_passes():
    """The lab powers the lost node on again before the controller exits, which must not shorten the wait."""
    spec = ClusterSpec(members=3, spares=1, versions=V1_17_6)
    fault = PlannedFault.parse("1:before:node-loss@nb-leader")
    summary = single_run.run(Case(PlanRequest("guarded", "add", spec.node_names()[-1]), spec, (fault,)))
    assert (summary.verdict, summary.ends_without_service) == (Verdict.DONE, False)
    assert 825 <= summary.new_pod_wait < 830
    assert summary.stalls[0] < 30


def create_lease(lab, holder, *, acquired_at):
    time = datetime.fromtimestamp(lab.start_time + acquired_at, UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    spec = {"holderIdentity": holder, "acquireTime": time}
    lab.kube.store.create("Lease", "kube-system", {"metadata": {"name": CONTROLLER}, "spec": spec})


@pytest.mark.parametrize("lease", ["missing", "held since before the loss", "taken over after the loss"])
def test_status_names_pods_whose_deletion_ends_hang(tmp_path, monkeypatch, lease):
    environment = create_environment(tmp_path, monkeypatch, release="v1.17.6")
    lab = environment.lab
    lab.sleep(120)  # Kubernetes moves the pods of the reserve machines.

    def list_commands():
        findings = json.loads(environment.run_cli("status", "-o", "json").out)["findings"]
        return [command for finding in findings if finding["id"] == FINDING for command in finding["commands"]]

    leader, lost_at = select_member(lab, is_leader=True), lab.now()
    suspects = [pod.name for pod in lab.view().pods_of(CONTROLLER) if pod.node != leader and pod.ready]
    lab.inject(Fault(FaultKind.NODE_DOWN, (leader,)))
    lab.sleep(60)
    if lease == "taken over after the loss":
        create_lease(lab, suspects[-1], acquired_at=lost_at + 30)
        assert list_commands() == []
        return
    if lease != "missing":
        suspects = suspects[-1:]
        create_lease(lab, suspects[0], acquired_at=lost_at - 20)
    (command,) = list_commands()
    assert sorted(word for word in command.split() if word.startswith(CONTROLLER)) == sorted(suspects)
    run_printed(lab, command, "sleep 30")
    assert list_commands() == []
