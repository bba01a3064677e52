"""Tests for ``--context in-cluster`` over HTTPS, and for the example manifests on a real API server."""

import json
import shutil
import subprocess
import time
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from harness.errors import BadInput, ExitCode
from harness.executors.kube import kubeconfig, permissions
from harness.executors.kube.api import ApiServerClient, connect
from harness.operations.apply import REQUIRED_ROLES
from tests.support import in_cluster
from tests.support.cli import error_of, ovnswap
from tests.support.in_cluster import FILES, NAMESPACE
from tests.support.lab import real_kubernetes
from tests.support.lab.session import Lab

pytestmark = pytest.mark.slow


def test_status_pod_publishes_failure_until_its_service_account_has_roles(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT", tmp_path)
    (tmp_path / "token").write_text(
        lab.server.token_for(NAMESPACE, in_cluster.pod_spec("status")["serviceAccountName"])
    )
    shutil.copy(lab.kubeconfig.with_suffix(".crt"), tmp_path / "ca.crt")
    (tmp_path / "textfile").mkdir()
    url = urlsplit(lab.server.url)
    config = in_cluster.settings(lab.server.cluster_uid(), url.hostname, url.port)
    arguments, environment = in_cluster.command("status", config, "node", str(tmp_path))
    metrics = tmp_path / "textfile" / "ovnswap.prom"

    assert ovnswap(*arguments, env=environment).exit_code == ExitCode.REFUSED
    assert "ovnswap_collection_success 0.0" in metrics.read_text().splitlines()

    def create_roles() -> None:
        for item in in_cluster.load("status"):
            if "Role" in item["kind"]:
                lab.cluster.kube.store.create(item["kind"], item["metadata"].get("namespace", ""), item)

    lab.server.call_between_requests(create_roles)
    assert ovnswap(*arguments, env=environment).exit_code == ExitCode.OK
    assert "ovnswap_collection_success 1.0" in metrics.read_text().splitlines()


def test_in_cluster_context_is_rejected_outside_pod(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT", tmp_path)
    error_of(ovnswap("status", "--backend", "kube", "--context", "in-cluster"), BadInput)


@pytest.mark.needs_api_server
@real_kubernetes.needs_real_kubernetes
def test_real_api_server_accepts_manifests_and_grants_permissions_of_apply_only_to_job(tmp_path: Path) -> None:
    kubectl = real_kubernetes.INSTALL_DIR / "bin" / "kubectl"
    with real_kubernetes.start_api_server() as server:
        for workload in FILES:
            command = [kubectl, "--kubeconfig", server.config, "--cache-dir", tmp_path, "apply", "-f", "-"]
            command += ["--validate=strict", "--warnings-as-errors"]
            result = subprocess.run(
                command, input=in_cluster.render(workload), capture_output=True, text=True, check=False
            )
            assert result.returncode == 0, result.stderr
        job = server.get(f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs/{in_cluster.VARIABLES['JOB_NAME']}")
        assert job["spec"]["podReplacementPolicy"] == "Failed"

        def missing(workload: str, *roles: str) -> list[permissions.Permission]:
            config = json.loads(server.config.read_text())
            account = in_cluster.pod_spec(workload)["serviceAccountName"]
            config["users"][0]["user"]["as"] = f"system:serviceaccount:{NAMESPACE}:{account}"
            (tmp_path / "config").write_text(json.dumps(config))
            api = ApiServerClient(connect(tmp_path / "config", "real"))
            return permissions.find_missing(
                api, NAMESPACE, [need for role in roles for need in permissions.PERMISSIONS_BY_ROLE[role]]
            )

        # The authorizer learns of new bindings asynchronously, and in order. The Job's were created last.
        deadline = time.monotonic() + real_kubernetes.TIMEOUT_SECONDS
        while denied := missing("replace", *REQUIRED_ROLES):
            assert time.monotonic() < deadline, denied
        for workload in ("backup", "status"):
            assert set(missing(workload, "operate", "clean")) == {
                *permissions.OPERATE_PERMISSIONS,
                *permissions.CLEAN_PERMISSIONS,
            }
