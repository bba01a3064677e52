"""Tests that follow the advice for a storage error of a pod that no longer exists."""

from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import Database
from harness.cluster.spec import ClusterSpec
from harness.errors import Refused
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.cli import error_of, ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl

pytestmark = pytest.mark.slow

ERROR = "status: ovsdb error: inconsistent data\n"
COLLECT = "ovnswap collect | sh >new-cluster.txt"


@pytest.mark.parametrize("is_still_damaged", [False, True])
def test_new_cluster_file_resolves_unidentified_damage(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_still_damaged: bool
) -> None:
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6))) as lab:
        kubectl, view = create_fake_kubectl(lab, tmp_path), lab.view()
    monkeypatch.chdir(tmp_path)
    pods = {pod.node: pod.name for pod in view.pods_of("ovn-central")}
    follower = next(node for node, status in view.statuses(Database.SB) if not status.is_leader)
    Path("cluster.txt").write_text(kubectl.collect().stdout)
    Path("old.txt").write_text(f"get dbstatus in pod ovn-central-7d4b9-gone1\nsb db status {ERROR}")

    output = ovnswap("status", "cluster.txt", "old.txt").stdout
    assert output.startswith("NOT safe to work")
    assert COLLECT in output
    assert ovnswap("check", "stop", follower, "cluster.txt", "old.txt").stdout.startswith("NO-GO")
    for node in pods:
        assert COLLECT in error_of(ovnswap("plan", "repair", node, "cluster.txt", "old.txt"), Refused).todo

    if is_still_damaged:
        (kubectl.path / pods[follower] / "ovnsb.storage").write_text(ERROR)
    Path("new-cluster.txt").write_text(kubectl.collect().stdout)
    assert ovnswap("status", "new-cluster.txt").stdout.startswith("safe to work") is not is_still_damaged
    repairable = [node for node in pods if ovnswap("plan", "repair", node, "new-cluster.txt").exit_code == 0]
    assert repairable == ([follower] if is_still_damaged else [])
