"""Tests that Raft decides the verdict for a member whose exec fails, whatever the text of the error."""

import json
from contextlib import closing

import pytest

from harness.cluster import DATABASES
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.kube import ovsdb_commands, pod_exec
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.diagnosis.conditions.access import ACCESS_ADVICE
from harness.tape import Tape
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.operations.backend_adapter import RECENT, finished_job
from tests.support.operations.operators import Operators
from tests.support.truth.console import run_on_node
from tests.support.truth.lab import Lab
from tests.support.views import A, B, C

pytestmark = pytest.mark.slow

NO_ROUTE = "error dialing backend: dial tcp 192.0.2.9:10250: connect: no route to host"
FORBIDDEN = 'pods "ovn-central-0" is forbidden: User "sre" cannot create resource "pods/exec"'
UNKNOWN = "gateway says 418"
ERRORS = {
    "refused": "error dialing backend: dial tcp 192.0.2.9:10250: connect: connection refused",
    "other port": "error dialing backend: dial tcp 192.0.2.9:20250: connect: connection refused",
    "konnectivity": "error dialing backend: No agent available",
    "k3s": "proxy error from 127.0.0.1:9345 while dialing 192.0.2.9:10250, code 503: 503 Service Unavailable",
    "certificate": "error dialing backend: x509: certificate has expired or is not yet valid",
    "unknown": UNKNOWN,
}
each_error = pytest.mark.parametrize("error", ERRORS.values(), ids=ERRORS)


class FailingExec:
    """Runs commands on a cluster in which ``errors`` maps a node to the error of each exec there."""

    def __init__(self, cluster, folder, monkeypatch):
        self.lab, self.errors, self._folder = cluster, {}, folder
        self.type = Operators(cluster, folder, monkeypatch).type
        self._start_job = pod_exec.ExecJob
        for module in (pod_exec, ovsdb_commands):
            monkeypatch.setattr(module, "ExecJob", self._start)
        assert {cluster.view().leader(database)[0] for database in DATABASES} == {A}

    def _start(self, api, place, *rest):
        pod = self.lab.kube.pods.get(place.pod)
        if pod is None or pod.node not in self.errors:
            return self._start_job(api, place, *rest)
        status = {"status": "Failure", "message": self.errors[pod.node]}
        return finished_job(pod_exec.parse_result(b"", b"", json.dumps(status).encode()))

    def collect(self, *options):
        kubectl = create_fake_kubectl(self.lab, self._folder)
        for node, error in self.errors.items():
            kubectl.fails[self.lab.view().central_pod(node).name] = f"Error from server: {error}"
        return kubectl.collect(*options).stdout

    def list_problems(self):
        return select_refused(self.type("status", "-o", "json"), "findings")


def select_refused(result, key):
    return [item for item in json.loads(result.stdout)[key] if item["verdict"] == "refused"]


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    with closing(Lab(ClusterSpec(members=3, spares=1, versions=RECENT), Tape())) as lab:
        yield FailingExec(lab, tmp_path, monkeypatch)


@pytest.mark.parametrize("error", [*ERRORS.values(), FORBIDDEN, 'container not found ("ovn-central")'])
def test_repair_is_refused_while_leader_hears_from_member(cluster, error):
    cluster.errors[C] = error
    result = cluster.type("plan", "repair", C, "-o", "json")
    assert result.exit_code == ExitCode.REFUSED
    (refusal,) = select_refused(result, "checks")
    assert (refusal["id"], error in refusal["seen"], len(refusal["commands"])) == ("NODE", True, 1)
    cluster.errors.clear()
    assert cluster.type("plan", "repair", C).exit_code == ExitCode.USAGE


def test_command_of_refusal_restores_exec(cluster):
    assert cluster.lab.inject(Fault(FaultKind.KUBELET_STOP, (C,)))
    cluster.errors[C] = ERRORS["k3s"]
    (refusal,) = select_refused(cluster.type("plan", "repair", C, "-o", "json"), "checks")
    assert run_on_node(cluster.lab, C, *refusal["commands"]).code == 0
    assert not cluster.lab.kube.is_kubelet_stopped(C)


@pytest.mark.parametrize("error", ["", ERRORS["refused"], UNKNOWN])
def test_frozen_member_gets_repair_plan(cluster, error):
    assert cluster.lab.inject(Fault(FaultKind.PAUSE, (C,)))
    cluster.lab.sleep(20)
    cluster.errors.update({C: error} if error else {})
    result = cluster.type("plan", "repair", C)
    assert result.exit_code == ExitCode.OK, result.output


@each_error
def test_check_stop_is_refused_for_unqueried_voter(cluster, error):
    cluster.errors[C] = error
    result = cluster.type("check", "stop", C, "-o", "json")
    assert "exec-failed" in {check["id"] for check in select_refused(result, "checks")}


@each_error
def test_state_is_unknown_if_no_kubelet_responds(cluster, error):
    assert cluster.lab.inject(Fault(FaultKind.KUBELET_STOP, (A, B, C)))
    cluster.lab.sleep(200)
    cluster.errors.update(dict.fromkeys((A, B, C), error))
    assert [problem["id"] for problem in cluster.list_problems()] == ["exec-failed"]
    refused = cluster.type("plan", "recover")
    assert (refused.exit_code, error in refused.output) == (ExitCode.REFUSED, True)


@pytest.mark.parametrize("error", [NO_ROUTE, ERRORS["refused"], UNKNOWN])
def test_dead_majority_is_reported_first_as_unknown_and_then_as_down(cluster, error):
    assert cluster.lab.inject(Fault(FaultKind.NODE_DOWN, (A, B)))
    cluster.errors.update(dict.fromkeys((A, B), error))
    cluster.lab.sleep(20)
    (problem,) = cluster.list_problems()
    assert (problem["id"], problem["todo"] == ACCESS_ADVICE) == ("exec-failed", False)
    cluster.lab.sleep(200)
    ids = {problem["id"] for problem in cluster.list_problems()}
    assert ids
    assert "exec-failed" not in ids


@pytest.mark.parametrize(
    ("nodes", "error", "is_about_access"),
    [((A, B, C), NO_ROUTE, False), ((A, B, C), UNKNOWN, True), ((B,), UNKNOWN, False), ((B,), FORBIDDEN, True)],
)
def test_status_blames_access_only_if_it_can_be_cause(cluster, nodes, error, is_about_access):
    cluster.errors.update(dict.fromkeys(nodes, error))
    (problem,) = cluster.list_problems()
    assert (problem["todo"] == ACCESS_ADVICE) is is_about_access


@pytest.mark.parametrize("options", [(), ("--redact",)], ids=["plain", "redacted"])
@pytest.mark.parametrize(
    ("error", "is_unknown"),
    [
        (ERRORS["konnectivity"], True),
        (UNKNOWN, True),
        ("failed to exec in container: container is in CONTAINER_EXITED state", False),
        ("command terminated with exit code 137", True),
    ],
)
def test_cluster_file_has_failed_query_unless_container_stopped(cluster, error, is_unknown, options):
    cluster.errors.update(dict.fromkeys((A, B, C), error))
    text = cluster.collect(*options)
    view = read_cluster([Text("cluster.txt", text)], partly=True).view
    assert any(report.query_failed for report in view.reports) is is_unknown
    problems = select_refused(ovnswap("status", "-o", "json", "-", stdin=text), "findings")
    assert ("exec-failed" in {problem["id"] for problem in problems}) is is_unknown


@each_error
def test_cluster_file_gives_no_repair_plan_for_unqueried_voter(cluster, error):
    cluster.errors[B] = error
    result = ovnswap("plan", "repair", B, "-", stdin=cluster.collect())
    assert result.exit_code in (ExitCode.USAGE, ExitCode.REFUSED), result.output
