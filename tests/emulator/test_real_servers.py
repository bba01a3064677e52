"""Tests for a lab backed by real ovsdb-server processes."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.emulator.practice import PracticeSession
from harness.errors import BadInput
from tests.support.cli import error_message, ovnswap
from tests.support.lab.session import Lab, needs_kubectl, start_lab
from tests.support.messages import mentions

pytestmark = pytest.mark.slow

SPEED = 10.0
NODE = "kube-ovn-control-plane3"
REMOVAL_COMMANDS = """
kubectl ko nb kick $(kubectl ko nb status | sed -n 's/^ *\\(....\\) (.... at tcp:\\[{old}\\].*/\\1/p')
kubectl ko sb kick $(kubectl ko sb status | sed -n 's/^ *\\(....\\) (.... at tcp:\\[{old}\\].*/\\1/p')
kubectl wait -n kube-system pod -l app=ovn-central --field-selector spec.nodeName={node} --for=condition=Ready=false
kubectl label node {node} kube-ovn/role-
kubectl scale deployment -n kube-system ovn-central --replicas=2
kubectl set env deployment/ovn-central -n kube-system NODE_IPS="{left}"
kubectl rollout status deployment/ovn-central -n kube-system --timeout=600s
kubectl set env daemonset/ovs-ovn -n kube-system OVN_DB_IPS="{left}"
kubectl delete pod -n kube-system -lapp=ovs
kubectl set env deployment/kube-ovn-controller -n kube-system OVN_DB_IPS="{left}"
kubectl rollout status deployment/kube-ovn-controller -n kube-system --timeout=600s
ssh {node} rm -rf /etc/origin/ovn
"""
"""The removal procedure from the Kube-OVN documentation, with an added wait before the scale-down.

Without the wait, Kubernetes may delete the pod of a remaining member.
"""


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, real_ovsdb: None) -> Iterator[Lab]:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with start_lab(tmp_path, speed=SPEED, backend="ovsdb") as running_lab:
        yield running_lab


@needs_kubectl
def test_member_can_be_removed_with_kubectl(lab: Lab) -> None:
    practice = lab.server.call_between_requests(lambda: PracticeSession(lab.cluster, lab.server.clock))
    old, *remaining = (lab.cluster.kube.nodes[name].address for name in (NODE, *lab.cluster.spec.node_names()[:2]))
    for line in REMOVAL_COMMANDS.format(old=old, node=NODE, left=",".join(remaining)).strip().splitlines():
        process = lab.type(line)
        assert process.returncode == 0, f"{line}: {process.stderr}"
    lab.server.close()
    result = practice.end()
    assert result.recording.verdict == "done", result.end
    assert result.end.members == {"nb": tuple(remaining), "sb": tuple(remaining)}
    assert lab.cluster.files(NODE).names == ()


@needs_kubectl
def test_exec_reaches_real_servers_and_files(lab: Lab) -> None:
    status = lab.cluster.status(Database.NB, NODE).status
    pods = [pod.name for pod in lab.cluster.view().pods if (pod.app, pod.node) == ("ovn-central", NODE)]
    exec_prefix = f"kubectl -n kube-system exec {pods[0]} -c ovn-central -- "

    def exec_in_pod(line: str) -> str:
        process = lab.type(exec_prefix + line)
        return process.stdout or process.stderr

    assert status is not None
    appctl = "ovn-appctl -t /var/run/ovn/ovnnb_db.ctl cluster/"
    assert exec_in_pod(f"{appctl}sid OVN_Northbound").strip() == status.server_id
    assert "ovn-appctl: /var/run/ovn/ovnnb_db.ctl: server returned an error" in exec_in_pod(f"{appctl}sid nb")
    assert exec_in_pod("sh -c 'cd /etc/ovn && ovsdb-tool db-sid ovnnb_db.db'").strip() == status.server_id
    copy_command = "ovsdb-tool cluster-to-standalone /tmp/nb /etc/ovn/ovnnb_db.db && ovsdb-tool db-name /tmp/nb"
    assert exec_in_pod(f"sh -c '{copy_command}'") == "OVN_Northbound\n"
    assert "open failed (No such file or directory)" in exec_in_pod(
        "ovsdb-tool db-name ../../../../../../../../etc/passwd"
    )
    assert exec_in_pod("mv /etc/ovn/ovnnb_db.db /etc/ovn/aside") == ""
    assert [name for name in lab.cluster.files(NODE).names if not name.endswith(".hdr")] == ["aside", "ovnsb_db.db"]
    assert exec_in_pod(f"{appctl}sid OVN_Northbound").strip() == status.server_id, (
        "the server still has the moved file open"
    )
    assert lab.type(f"ssh {NODE} cat /etc/origin/ovn/aside").stdout.startswith("OVSDB CLUSTER")


def test_apply_recover_restores_quorum(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")
    from tests.support.lab.kube_backend import assert_recovery_succeeds

    assert_recovery_succeeds(lab, monkeypatch)


def test_pause_and_resume_faults_affect_real_processes(lab: Lab) -> None:
    practice = lab.server.call_between_requests(lambda: PracticeSession(lab.cluster, lab.server.clock))
    assert practice.inject_fault({"fault": "pause", "nodes": [NODE]}) == {"changed": True}
    assert lab.cluster.status(Database.NB, NODE).status is None
    assert practice.inject_fault({"fault": "resume", "nodes": [NODE]}) == {"changed": True}
    assert lab.cluster.status(Database.NB, NODE).status is not None
    with pytest.raises(BadInput, match="node x not found"):
        practice.inject_fault({"fault": "pause", "nodes": ["x"]})


def test_speed_and_time_scale_cannot_be_combined() -> None:
    result = ovnswap("lab", "--backend", "ovsdb", "--speed", "5", "--time-scale", "0.2", "--", "true")
    assert result.exit_code == 2
    assert mentions(error_message(result), "--speed", "--time-scale")
