"""Tests that ``ovnswap status`` reports a kube-ovn-controller that does not run."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from harness.cluster import ClusterView
from harness.cluster.names import CONTROLLER
from harness.errors import ExitCode
from harness.procedures import diagnosis, guarded
from tests.support.truth.printed_commands import create_environment, run_printed
from tests.support.views import healthy, names_of

pytestmark = pytest.mark.slow

FINDING = "controller-stopped"
DEPLOYMENT = f"deployment/{CONTROLLER} -n kube-system"


def list_findings(view: ClusterView) -> list[str]:
    return [check.seen for check in diagnosis.findings(view) if check.id == FINDING]


def without(view: ClusterView, *names: str) -> ClusterView:
    return replace(view, workloads=tuple(workload for workload in view.workloads if workload.name not in names))


def test_controller_without_ready_pod_is_reported_unless_database_is_down() -> None:
    assert not list_findings(healthy(3).put_workload(CONTROLLER, ready=1).view())
    cluster = healthy(3).put_workload(CONTROLLER, ready=0)
    assert list_findings(cluster.view()) == [f"deployment/{CONTROLLER} has no Ready pod"]
    assert not list_findings(replace(cluster.view(), reports=()))


def test_manifest_without_status_is_not_reported() -> None:
    assert not list_findings(healthy(3).put_workload(CONTROLLER, ready=0, current=0, is_status_current=False).view())


def test_missing_controller_is_reported_only_if_input_proves_deletion() -> None:
    view = without(healthy(3).view(), CONTROLLER)
    assert "not found" in list_findings(view)[0]
    assert not list_findings(replace(view, has_all_deployments=False))
    assert not list_findings(without(view, "ovs-ovn"))  # This is installMode=controlPlaneOnly.


def test_stopped_controller_does_not_block_plans() -> None:
    view = healthy(3, 1).put_workload(CONTROLLER, replicas=0, ready=0).view()
    assert list_findings(view)
    assert not guarded.replace(view, *names_of(4)[2:]).refusals


@pytest.mark.parametrize("source", ["live", "file"])
def test_status_reports_stopped_and_deleted_controller(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, source: str
) -> None:
    environment = create_environment(tmp_path, monkeypatch)

    def read_findings() -> list[dict]:
        file = tmp_path / "cluster.txt"
        file.write_text(environment.capture_output())
        result = environment.run_cli("status", *([str(file)] if source == "file" else []), "-o", "json", "--exit-code")
        findings = [finding for finding in json.loads(result.out)["findings"] if finding["id"] == FINDING]
        assert result.code == (ExitCode.REFUSED if findings else ExitCode.OK), result.out + result.err
        return findings

    assert not read_findings()
    run_printed(environment.lab, f"kubectl scale {DEPLOYMENT} --replicas=0", "sleep 60")
    (finding,) = read_findings()
    run_printed(environment.lab, *finding["commands"], "sleep 60")
    assert not read_findings()
    environment.lab.kube.store.delete("Deployment", "kube-system", CONTROLLER)
    environment.lab.sleep(60.0)
    assert "not found" in str(read_findings())
