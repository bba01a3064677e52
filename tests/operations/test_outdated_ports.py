"""Tests for the commands that report and delete outdated ports, with ``--backend kube`` on the simulator."""

import json
from contextlib import closing

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from harness.cluster.spec import ClusterSpec
from harness.errors import StepFailed
from harness.executor import Reply
from harness.executors.kube import discovery, port_access
from harness.executors.kube.executor import KubernetesExecutor
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.steps import RemoveOutdatedPorts
from harness.procedures.steps.ports import PortReport
from harness.runner.executor_wrapper import ExecutorWrapper
from tests.support.operations.backend_adapter import RECENT, LabApi
from tests.support.operations.operators import Operators
from tests.support.operations.pod_ports import SimulatedPodPorts

pytestmark = pytest.mark.slow


@pytest.fixture
def operators(tmp_path, monkeypatch):
    with closing(SimulatedExecutor(ClusterSpec(versions=RECENT))) as lab:
        yield Operators(lab, tmp_path, monkeypatch)


@pytest.fixture
def ports(operators):
    pod_ports = SimulatedPodPorts(operators)
    for number, name in enumerate(("steady", "job", "web"), 2):
        assert pod_ports.create_pod(name, f"10.16.0.{number}")
    return pod_ports


def run_step(lab) -> PortReport:
    api = LabApi(lab)
    with closing(KubernetesExecutor(api, discovery.find(api, "lab", lab.spec.namespace))) as executor:
        executor.acquire("ports")
        return RemoveOutdatedPorts().act(ExecutorWrapper(executor), executor.view()).report


def leave_port_behind(ports, name):
    ports.lab.kube.store.delete("Pod", "default", name)


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("options", [(), ("--offline",)])
def test_step_deletes_ports_that_restore_brings_back(operators, ports, tmp_path, options):
    ports.lab.sleep(10)  # An empty sb cannot be backed up, so wait for ovn-northd.
    assert operators.type("backup", "--backups", str(tmp_path / "saved")).exit_code == 0
    for name in ("job", "web"):
        assert ports.delete_pod(name)
    assert ports.create_pod("web", "10.16.0.9")
    result = operators.type("apply", "restore", str(next(tmp_path.glob("saved/*/*/ovnnb_db.db"))), "--yes", *options)
    assert result.exit_code == 0, result.output
    output = result.stdout
    assert "job.default" in output
    assert "web.default" in output
    assert list(ports.read_ports()) == ["steady.default"]


def test_step_reads_every_page_of_pods(ports, monkeypatch):
    monkeypatch.setattr(port_access, "PAGE_SIZE", 1)
    assert not any(run_step(ports.lab).as_dict().values())
    assert len(ports.read_ports()) == 3


def test_step_keeps_ports_of_pods_created_during_check(operators, ports):
    leave_port_behind(ports, "job")
    for method in ("query_ports", "list_port_owners", "delete_ports"):
        operators.before(method, lambda: ports.create_pod(f"new{len(ports.pods)}", f"10.16.1.{len(ports.pods)}"))
    assert [suspect.port.name for suspect in run_step(ports.lab).deleted] == ["job.default"]
    assert len(ports.read_ports()) == len(ports.pods) - 1 > 5


@pytest.mark.parametrize("reply", [Reply(1, ""), Reply(0, "[]"), Reply(0, "[{"), Reply(0, '[{"error":"x"},null]')])
def test_step_reports_unchecked_if_ports_cannot_be_read(operators, reply):
    operators.answer_ports = lambda *_: reply
    assert run_step(operators.lab).unchecked


def test_step_reports_unchecked_on_backend_without_ports(operators):
    reply = RemoveOutdatedPorts().act(ExecutorWrapper(operators.lab), operators.lab.view())
    assert reply.report.unchecked


def test_step_retries_failed_request(operators, ports):
    leave_port_behind(ports, "job")
    answer, failures = operators.answer_ports, [Reply(1, "connection reset")]
    operators.answer_ports = lambda pod, text: failures.pop() if failures and b"mutate" in text else answer(pod, text)
    assert not run_step(ports.lab).unchecked
    assert not failures
    assert "job.default" not in ports.read_ports()


def test_step_fails_if_outdated_port_cannot_be_deleted(operators, ports):
    leave_port_behind(ports, "job")
    answer = operators.answer_ports
    operators.answer_ports = lambda pod, text: Reply(1, "disk full") if b"mutate" in text else answer(pod, text)
    with pytest.raises(StepFailed, match="disk full"):
        run_step(ports.lab)


def verify_ports(operators):
    result = operators.type("verify", "-o", "json")
    return result.exit_code, [check for check in json.loads(result.stdout)["checks"] if check["id"] == "PORTS"]


def test_verify_fails_only_while_ports_share_address(operators, ports):
    leave_port_behind(ports, "job")
    assert ports.create_pod("new", ports.pods["job"])
    code, (shared, outdated) = verify_ports(operators)
    assert (code, shared["verdict"], outdated["verdict"]) == (1, "refused", "warn")
    assert all(word in shared["seen"] for word in ("job.default", "new.default", ports.pods["job"]))
    assert shared["commands"][0].startswith(f"kubectl exec -n {operators.lab.view().namespace} ")
    assert "lsp-del" in outdated["commands"][0]
    run_step(ports.lab)
    code, (check,) = verify_ports(operators)
    assert (code, check["verdict"]) == (0, "ok")


def test_verify_ignores_port_deleted_during_check(operators, ports):
    operators.before("list_port_owners", lambda: "job" in ports.pods and ports.delete_pod("job"))
    assert [check["verdict"] for check in verify_ports(operators)[1]] == ["ok"]
    assert "job" not in ports.pods


def test_verify_warns_if_ports_cannot_be_read(operators):
    operators.answer_ports = lambda *_: Reply(1, "connection refused")
    assert [check["verdict"] for check in verify_ports(operators)[1]] == ["warn"]


def test_verify_accepts_simulated_lab_without_switches(operators):
    assert [check["verdict"] for check in verify_ports(operators)[1]] == ["ok"]
