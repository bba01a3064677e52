"""Tests for reading OVN_VERSION_COMPATIBILITY from a cluster file, on a release that uses the variable."""

from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL, nb_leader
from harness.cluster.spec import ClusterSpec, with_installation
from harness.executors.sim.executor import SimulatedExecutor
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from tests.support.collect.fake_kubectl import create_fake_kubectl

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("value", "is_old_file", "expected"), [("25.03", False, True), ("", False, False), ("", True, None)]
)
def test_ovn_version_compatibility_is_assumed_set_unless_cluster_file_shows_otherwise(
    value: str, is_old_file: bool, expected: bool | None, tmp_path: Path
) -> None:
    with closing(SimulatedExecutor(ClusterSpec(version_compatibility=value, versions=V1_16_2))) as lab:
        text = create_fake_kubectl(lab, tmp_path).collect().stdout
    if is_old_file:  # Earlier releases of the script did not list POD_IP.
        text = text.replace('"POD_IP"', '"ENABLE_COMPACT"')
    view = read_cluster([Text("cluster.txt", text)]).view
    assert view.workload(CENTRAL).sets_version_compatibility is expected
    assert nb_leader.is_required_at_start(view) is (expected is not False)
    assert bool(with_installation(ClusterSpec(versions=V1_16_2), view).version_compatibility) is (expected is not False)
