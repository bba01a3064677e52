"""Tests for ``status`` with a kubeconfig, against a lab's API server that enforces the roles in ``ci/rbac.yaml``."""

import json
import ssl
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from harness.cli.inputs.snapshot import FILES_NOT_VERIFIED
from harness.cluster import CENTRAL, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from tests.support.cli import ovnswap
from tests.support.lab.session import Lab, start_lab
from tests.support.messages import mentions
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

SPEC = ClusterSpec(versions=Versions((1, 30), "v1.16.3", "3.5"))
FROZEN = 1e-6
"""A speed at which simulated time passes only when a test skips it, so that no container restarts during a command."""


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with start_lab(tmp_path, SPEC, FROZEN) as running_lab:
        yield running_lab


def connect_as(lab: Lab, *roles: str) -> tuple[str, ...]:
    """Create the shipped ``roles`` and their bindings, and return the options that connect as their service account."""
    context = ssl.create_default_context(cafile=str(lab.kubeconfig.with_suffix(".crt")))
    headers = {"Authorization": f"Bearer {lab.server.token}", "Content-Type": "application/json"}
    for item in yaml.safe_load_all((ROOT / "ci" / "rbac.yaml").read_text(encoding="utf-8")):
        if item["metadata"]["name"] in roles:
            scope = f"namespaces/{namespace}/" if (namespace := item["metadata"].get("namespace")) else ""
            url = f"{lab.server.url}/apis/{item['apiVersion']}/{scope}{item['kind'].lower()}s"
            request = urllib.request.Request(url, json.dumps(item).encode(), headers)
            urllib.request.urlopen(request, context=context, timeout=30).close()
    kubeconfig = lab.folder / "service-account"
    lab.server.write_kubeconfig(kubeconfig, token=lab.server.token_for("kube-system", "ovnswap"))
    cluster = ("--context", "ovnswap-lab", "--allow-cluster", lab.server.cluster_uid())
    return "--backend", "kube", "--kubeconfig", str(kubeconfig), *cluster


def crash_all_pods(lab: Lab) -> None:
    """Crash every container repeatedly with a full disk in its log, until Kubernetes delays the next restart."""

    def crash() -> None:
        cluster = lab.cluster
        for _ in range(100):
            pods = cluster.view().pods_of(CENTRAL)
            running = [pod for pod in pods if pod.reason != "CrashLoopBackOff"]
            if not running:
                return
            for pod in (pod for pod in running if pod.name in cluster.machines.containers):
                cluster.machines.containers[pod.name].log_lines.append("write failed (No space left on device)")
                cluster.inject(Fault(FaultKind.CRASH, (pod.node,)))
            lab.server.clock.skip(1.0)
        pytest.fail("the pods did not enter CrashLoopBackOff")

    lab.server.call_between_requests(crash)


def was_log_refused(lab: Lab) -> bool:
    return any(request.resource == "pods/log" for _, request in lab.server.access.refused)


def test_status_reports_cause_from_logs_of_crashed_pods(lab: Lab) -> None:
    options = connect_as(lab, "ovnswap-observe", "ovnswap-logs")
    crash_all_pods(lab)
    result = ovnswap("status", "--exit-code", *options)
    assert result.exit_code == ExitCode.REFUSED, result.output
    problem, cause, *_ = result.stdout.splitlines()
    assert mentions(problem, "down")
    assert mentions(cause, "disk", "full", *SPEC.node_names())
    assert not was_log_refused(lab)
    assert "ovnswap-logs" not in result.output


def test_status_reports_outage_without_permission_to_read_logs(lab: Lab) -> None:
    options = connect_as(lab, "ovnswap-observe")
    crash_all_pods(lab)
    view = lab.server.call_between_requests(lab.cluster.view)
    result = ovnswap("status", "--exit-code", "-o", "json", *options)
    assert result.exit_code == ExitCode.REFUSED, result.output
    assert json.loads(result.stdout)["findings"][0]["id"] == "no-answer"
    assert was_log_refused(lab)
    assert mentions(result.stderr, "ovnswap-logs", *(pod.name for pod in view.pods_of(CENTRAL)))


def test_status_of_healthy_cluster_states_that_files_are_not_verified(lab: Lab) -> None:
    options = connect_as(lab, "ovnswap-observe")
    assert FILES_NOT_VERIFIED in json.loads(ovnswap("status", "-o", "json", *options).stdout)["assumptions"]
    assert FILES_NOT_VERIFIED in " ".join(ovnswap("status", *options).stdout.split())
    assert FILES_NOT_VERIFIED not in ovnswap("check", "remove", SPEC.node_names()[2], *options).output
