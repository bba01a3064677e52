"""Tests that a cluster file and the live cluster produce the same plan."""

import json
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.api_server import UID, kubeconfig
from tests.support.cli import ovnswap
from tests.support.collect.cluster_server import cluster_server
from tests.support.collect.fake_kubectl import create_fake_kubectl

pytestmark = pytest.mark.slow

RELEASES = [
    Versions((1, 20), "v1.12.0", "3.1"),
    Versions((1, 27), "v1.16.2", "3.5"),
    Versions((1, 36), "v1.14.41", "3.5"),
]
OLD_NODE, SPARE = "kube-ovn-control-plane2", "kube-ovn-control-plane4"


@pytest.mark.parametrize("versions", RELEASES, ids=str)
def test_plan_from_cluster_file_equals_plan_from_api_server(versions: Versions, tmp_path: Path) -> None:
    with closing(SimulatedExecutor(ClusterSpec(members=3, spares=1, versions=versions))) as lab:
        stub = create_fake_kubectl(lab, tmp_path)
        file = tmp_path / "cluster.txt"
        file.write_text(stub.collect().stdout)
        with cluster_server(lab, stub.objects) as server:
            config = kubeconfig(tmp_path / "config", server.url)
            options = ("--backend", "kube", "--kubeconfig", str(config), "--context", "lab", "--allow-cluster", UID)
            from_file, from_cluster = (
                plan_as_json("replace", OLD_NODE, "--with", SPARE, *source) for source in ((str(file),), options)
            )
        assert from_file.pop("source") != from_cluster.pop("source")
        assert from_cluster["cluster"].pop("uid"), "the cluster UID is only available from the API server"
        assert from_file == from_cluster


def plan_as_json(*arguments: str) -> dict[str, Any]:
    result = ovnswap("plan", *arguments, "-o", "json")
    assert result.exit_code == 0, result.stderr
    assert "assumed:" not in result.output
    plan: dict[str, Any] = json.loads(result.stdout)
    return plan
