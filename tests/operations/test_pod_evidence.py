"""Tests for the exec that reads the logs and certificates of a live pod. The script runs in a real shell."""

import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.cluster import CENTRAL, ClusterView
from harness.executor import Reply
from harness.operations.inspection import add_evidence
from harness.procedures.diagnosis import findings
from tests.support.certificates import BUNDLES, install_certificates
from tests.support.views import healthy

pytestmark = pytest.mark.slow

pod_exec = pytest.importorskip("harness.executors.kube.pod_exec", reason="the package kubernetes is missing")


def read_evidence(
    monkeypatch: pytest.MonkeyPatch, programs: Path, view: ClusterView, failures: int = 0
) -> tuple[list[str], list[str]]:
    """Return the IDs of the findings, and the pod of each exec. The first ``failures`` execs in each pod time out."""
    calls: list[str] = []

    def start(_api: object, container: object, command: list[str], _timeout: float) -> SimpleNamespace:
        calls.append(container.pod)
        if calls.count(container.pod) <= failures:
            result = pod_exec.ExecResult(pod_exec.ExecOutcome.TIMEOUT, None, b"", b"", "timed out")
        else:
            env = {"PATH": f"{programs}:{os.environ['PATH']}"}
            done = subprocess.run(command, env=env, capture_output=True, check=True)
            result = SimpleNamespace(ok=True, stdout_text=done.stdout.decode())
        return SimpleNamespace(result=lambda: result)

    (programs / "tail").write_text("#!/bin/sh\n")  # Never read the logs of this machine.
    (programs / "tail").chmod(0o755)
    monkeypatch.setattr(pod_exec, "ExecJob", start)
    installation = SimpleNamespace(namespace=view.namespace, container=CENTRAL)
    executor = SimpleNamespace(api=None, installation=installation, start_time=1.7e9)
    executor.query_ports = lambda *_: Reply(0, '[{"rows":[{}]}]')  # nb is not empty.
    executor.probe_client_ports = lambda _nodes: ()
    return [check.id for check in findings(add_evidence(executor, view, queries_northd=False))], calls


@pytest.mark.parametrize(("failures", "expected", "execs"), [(0, [], 3), (1, [], 6), (2, ["logs-not-read"] * 3, 6)])
def test_failed_exec_is_retried_and_then_reported_as_own_failure(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, failures: int, expected: list[str], execs: int
) -> None:
    reported, calls = read_evidence(monkeypatch, tmp_path, healthy(3).view(), failures)
    assert (reported, len(calls)) == (expected, execs)


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is missing")
@pytest.mark.parametrize(("bundle", "issuer", "expected"), BUNDLES)
def test_chain_is_verified_with_whole_bundle(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, bundle: tuple[str, ...], issuer: str, expected: list[str]
) -> None:
    install_certificates(tmp_path / "tls", tmp_path, bundle, issuer)
    cluster = healthy(3).set_env(CENTRAL, "ENABLE_SSL", "true")
    for raft in cluster.raft.values():
        raft.servers = [replace(server, address=server.address.replace("tcp:", "ssl:")) for server in raft.servers]
    assert read_evidence(monkeypatch, tmp_path, cluster.view())[0] == expected
    install_certificates(tmp_path / "corrected", tmp_path, (*bundle, "renewed"), "renewed")
    assert read_evidence(monkeypatch, tmp_path, cluster.view())[0] == [], "the advice is to correct the Secret"
