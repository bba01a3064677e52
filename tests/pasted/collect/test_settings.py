"""A cluster file contains the workload settings that plans check."""

from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import CENTRAL
from harness.cluster.spec import ClusterSpec
from harness.cluster.workload_fields import WorkloadSettings
from harness.executors.sim.executor import SimulatedExecutor
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from tests.support.collect.fake_kubectl import create_fake_kubectl

pytestmark = pytest.mark.slow


def test_cluster_file_contains_rollout_settings_of_ovn_central(tmp_path: Path) -> None:
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6))) as lab:
        text = create_fake_kubectl(lab, tmp_path).collect().stdout
    settings = read_cluster([Text("cluster.txt", text)]).view.workload(CENTRAL).settings
    assert isinstance(settings, WorkloadSettings)
    assert (settings.max_surge, settings.max_unavailable, settings.progress_deadline) == ("0", "1", 600)
    assert settings.has_readiness_probe
    assert settings.has_one_pod_per_node
