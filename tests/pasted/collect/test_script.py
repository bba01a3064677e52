"""Tests for collect.sh, run in real shells with a fake kubectl."""

import copy
import json
import os
import re
import shutil
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.file_checks import COMPARE_CLUSTER_IDS
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.cli import error_message, ovnswap
from tests.support.collect.fake_kubectl import FakeKubectl, create_fake_kubectl
from tests.support.collect.kube_objects import SECRET
from tests.support.messages import labeled

pytestmark = pytest.mark.slow

SHELLS = [name for name in ("dash", "busybox", "bash") if shutil.which(name)]


@pytest.fixture(scope="module")
def lab() -> Iterator[SimulatedExecutor]:
    with closing(SimulatedExecutor(ClusterSpec(members=3, spares=1, versions=V1_17_6))) as executor:
        yield executor


@pytest.fixture
def kubectl(lab: SimulatedExecutor, tmp_path: Path) -> FakeKubectl:
    return create_fake_kubectl(lab, tmp_path)


@pytest.mark.parametrize("shell", SHELLS)
def test_script_collects_usable_cluster_file(shell: str, kubectl: FakeKubectl, tmp_path: Path) -> None:
    process = kubectl.collect(shell=(shell, "sh") if shell == "busybox" else (shell,))
    assert process.returncode == 0, process.stderr
    assert re.fullmatch(r"collect: .*ovnswap status FILE\n", process.stderr)
    assert process.stdout.startswith("# ovnswap cluster file, version 1")
    assert SECRET not in process.stdout
    file = tmp_path / "cluster.txt"
    file.write_text(process.stdout)
    result = ovnswap("status", str(file))
    assert result.stdout.startswith("safe to work: "), result.stderr
    assert "kube-ovn-control-plane4  172.18.0.6" in result.stdout, "nodes without an ovn-central pod must be listed too"


@pytest.mark.parametrize("restarted", ["ovn-central", "kube-ovn-controller", "ovs-ovn"])
@pytest.mark.parametrize("shell", SHELLS)
def test_script_finds_pods_if_template_has_extra_metadata(shell: str, restarted: str, kubectl: FakeKubectl) -> None:
    """A restart or a chart can add annotations to a pod template, and labels before and after the ``app`` label."""
    baseline = kubectl.collect().stdout
    kubectl.objects = copy.deepcopy(kubectl.objects)
    extra_labels = {"app.kubernetes.io/instance": "kube-ovn", "annotations": "x", "type": "infra"}
    for item in kubectl.objects:
        if item["metadata"]["name"] == restarted:
            template = item["spec"]["template"]
            template["metadata"]["annotations"] = {"kubectl.kubernetes.io/restartedAt": "2031-05-04T11:22:33Z"}
            template["metadata"]["labels"] |= extra_labels
    output = kubectl.collect(shell=(shell, "sh") if shell == "busybox" else (shell,)).stdout
    assert '"template":{"metadata":{"annotations":{' in output
    for kind in ("Pod", "Node"):
        assert output.count(f'"kind":"{kind}"') == baseline.count(f'"kind":"{kind}"') > 3
    assert output.count("Cluster ID:") == 6, "both databases must be queried on all three members"


def test_script_makes_few_read_only_kubectl_calls(kubectl: FakeKubectl) -> None:
    kubectl.collect("--context", "two words", "-n", "kube-system")
    assert len(kubectl.calls) == 5 + 3 * 4, (
        "expected calls: namespace, versions, workloads, nodes, pods, and each member's status, two files and ports"
    )
    assert all("--context=two words" in call for call in kubectl.calls)
    assert not [call for call in kubectl.calls if not {"get", "version", "exec"}.intersection(call)]


def test_status_reports_missing_cluster_file() -> None:
    assert "nowhere.txt: No such file" in error_message(ovnswap("status", "nowhere.txt"))


# -- Failed commands --------------------------------------------------------------------------------------------------


def test_script_times_out_on_unresponsive_pod(kubectl: FakeKubectl) -> None:
    pods = [item["metadata"]["name"] for item in kubectl.objects if "ovn-central-" in item["metadata"]["name"]]
    os.mkfifo(kubectl.path / pods[2] / "hangs")
    process = kubectl.collect(timeout=5)
    assert process.returncode == 0
    assert f"exec {pods[2]} -c ovn-central -- sh\nerror: no answer within 5 s\n" in process.stdout
    assert re.search(rf"collect: .*: kubectl -n kube-system exec {pods[2]} -c ovn-central -- sh", process.stderr)
    assert process.stdout.count("Cluster ID:") == 4, "the other two pods must still be queried"
    file = kubectl.path / "cluster.txt"
    file.write_text(process.stdout)
    result = ovnswap("status", str(file))
    assert any(re.search(r"\bnb [0-9a-f]{4}\b", line) for line in labeled(result.stdout, "assumed"))


def test_script_records_errors_in_file_and_on_stderr(kubectl: FakeKubectl) -> None:
    kubectl.fails["node"] = 'Error from server (Forbidden): nodes is forbidden: User "jo" cannot list resource "nodes"'
    (kubectl.path / "inside" / "ovn-appctl").write_text('#!/bin/sh\necho "ovn-appctl: unknown cluster"; exit 2\n')
    process = kubectl.collect()
    assert process.returncode == 0
    assert "$ kubectl get node\nerror: Error from server (Forbidden): nodes is forbidden" in process.stdout
    assert re.search(r"collect: .*: kubectl get node\n", process.stderr)
    assert process.stdout.count("cluster/status OVN_Northbound\novn-appctl: unknown cluster\n") == 3


@pytest.mark.parametrize(
    ("fails", "namespaces", "pattern"),
    [
        ({}, (), "not found.*-n NAMESPACE"),
        ({}, ("one", "two"), "one two.*-n NAMESPACE"),
        ({"-A": "Error from server (Forbidden)"}, ("kube-ovn",), "collect: done"),
        ({"get": "The connection to the server 10.0.0.1 was refused"}, ("kube-system",), "10.0.0.1 was refused"),
    ],
)
def test_script_detects_namespace_or_asks_user_to_specify_it(
    fails: dict[str, str], namespaces: tuple[str, ...], pattern: str, kubectl: FakeKubectl
) -> None:
    central = next(item for item in kubectl.objects if item["metadata"]["name"] == "ovn-central")
    deployments = [{**central, "metadata": {**central["metadata"], "namespace": name}} for name in namespaces]
    kubectl.objects, kubectl.fails = deployments, fails
    process = kubectl.collect()
    assert re.search(pattern, process.stderr)
    assert process.returncode == ("done" not in pattern)
    assert process.stdout.startswith("# ovnswap cluster file"), (
        "the header must come first, so that a command reading the pipe keeps waiting"
    )
    assert (process.stdout.count("\n") > 1) is ("done" in pattern)


@pytest.mark.parametrize("option", ["-x", "--context", "--help"])
def test_script_prints_usage_for_help_and_invalid_options(option: str, kubectl: FakeKubectl) -> None:
    process = kubectl.collect(option)
    usage, other_stream = (process.stdout, process.stderr) if option == "--help" else (process.stderr, process.stdout)
    assert re.search(r"(?m)^ *--redact {2,}\w", usage)
    assert other_stream == ""
    assert process.returncode == (0 if option == "--help" else 2)


@pytest.mark.parametrize("options", [(), ("--redact",)])
def test_script_reports_damaged_file_of_running_server(
    options: tuple[str, ...], lab: SimulatedExecutor, kubectl: FakeKubectl
) -> None:
    error = 'ovsdb-tool: syntax "{"name":"private"}": syntax error: Parsing raft record failed\n'
    (kubectl.path / lab.view().pods_of("ovn-central")[1].name / "ovnsb_db.db.error").write_text(error)
    collected = kubectl.collect(*options).stdout
    assert "private" not in collected
    findings = json.loads(ovnswap("status", "-o", "json", stdin=collected).stdout)["findings"]
    assert [(item["id"], len(item["hosts"]), item["databases"]) for item in findings[:1]] == [
        ("file-check-failed", 1, ["sb"])
    ]


@pytest.mark.parametrize("options", [(), ("--redact",)])
def test_script_reports_only_file_with_other_cluster_id(options, lab, kubectl):
    own, other = "1" * 36, "2" * 36
    appctl, head = kubectl.path / "inside" / "ovn-appctl", kubectl.path / "inside" / "head"
    appctl.write_text(appctl.read_text().replace("case $5 in", f"case $5 in cluster/cid) exec echo {own} ;;"))
    head.write_text(head.with_name("tail").read_text().replace("/var/log", "/etc").replace("tail", "head"))
    head.chmod(0o755)
    for pod, cluster_id in zip(lab.view().pods_of("ovn-central"), (own, other, own), strict=True):
        (kubectl.path / pod.name / "ovnsb_db.db").write_text(f'{{"cluster_id":"{cluster_id}"}}')
    findings = json.loads(ovnswap("status", "-o", "json", stdin=kubectl.collect(*options).stdout).stdout)["findings"]
    blocking = [(item["id"], item["databases"]) for item in findings if item["verdict"] == "refused"]
    assert blocking == [("cluster-id-mismatch", ["sb"])]
    assert COMPARE_CLUSTER_IDS in (kubectl.path / "collect.sh").read_text()
