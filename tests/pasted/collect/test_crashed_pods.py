"""Tests for the output of collect.sh when no ovn-central container is running."""

from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.evidence import FailureCause
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from tests.support.collect.fake_kubectl import create_fake_kubectl

pytestmark = pytest.mark.slow

LOG = """+ rm -f /etc/ovn/ovnsb_db.db.tmp
+ ovsdb-tool check-cluster /etc/ovn/ovnsb_db.db
connecting to db.acme.example
ovsdb-tool: syntax error: /etc/ovn/ovnsb_db.db: parse error at offset 512 in header line "acme"
"""


@pytest.mark.parametrize("options", [(), ("--redact",)], ids=["plain", "redacted"])
def test_script_collects_logs_of_crashed_pods(options: tuple[str, ...], tmp_path: Path) -> None:
    with closing(SimulatedExecutor(ClusterSpec(members=3, versions=V1_17_6))) as lab:
        kubectl = create_fake_kubectl(lab, tmp_path)
    for item in kubectl.objects:
        if item["kind"] == "Pod" and item["metadata"]["labels"]["app"] == "ovn-central":
            state = {"ready": False, "restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
            item["status"]["containerStatuses"] = [{"name": "ovn-central", **state}]
            item["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
            (tmp_path / item["metadata"]["name"] / "log").write_text(LOG)
    kubectl.fails["exec"] = 'error: unable to upgrade connection: container not found ("ovn-central")'
    output = kubectl.collect(*options).stdout
    assert sum("--previous" in call for call in kubectl.calls) == 3
    assert ("acme" in output) is not bool(options)
    view = read_cluster([Text("cluster.txt", output)]).view
    failures = {(log.node, failure.cause, failure.database) for log in view.logs for failure in log.failures}
    assert failures == {(node.name, FailureCause.DAMAGED_FILE, "sb") for node in view.nodes}
    assert len(view.reports) == 6, "a stopped container counts as a response for both databases"
    assert not view.remarks, "commands in a log are not changes by the operator"
