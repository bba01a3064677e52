"""Tests that collect.sh saves server errors, pod messages and certificate dates, and that they affect the verdict."""

from __future__ import annotations

import json
import shutil
import subprocess
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest

from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import FakeKubectl, create_fake_kubectl

pytestmark = pytest.mark.slow
both_forms = pytest.mark.parametrize("options", [(), ("--redact",)], ids=["plain", "redacted"])


@pytest.fixture
def kubectl(tmp_path: Path) -> FakeKubectl:
    with closing(SimulatedExecutor(ClusterSpec(members=3))) as lab:
        return create_fake_kubectl(lab, tmp_path)


def central_pods(kubectl: FakeKubectl) -> list[dict]:
    pods = (item for item in kubectl.objects if item["kind"] == "Pod")
    return [pod for pod in pods if pod["metadata"]["labels"]["app"] == "ovn-central"]


def findings(collected: str) -> dict[str, dict]:
    result = ovnswap("status", "-o", "json", "-", stdin=collected)
    assert result.exit_code == 0, result.output
    return {item["id"]: item for item in json.loads(result.stdout)["findings"] if item["id"] != "ovs-release"}


@both_forms
@pytest.mark.parametrize("error", ["", "ovsdb_log|ERR|volume acme is detached"], ids=["routine", "error"])
def test_server_log_blocks_changes_only_if_it_has_error(kubectl: FakeKubectl, options: tuple, error: str) -> None:
    routine = [
        "reconnect|ERR|tcp:10.9.8.7:40112: no response to inactivity probe after 5 seconds, disconnecting",
        "timeval|WARN|Unreasonably long 1200ms poll interval (3ms user, 1ms system)",
        *["jsonrpc|WARN|tcp:10.9.8.7:40112: receive error: Connection reset by peer"] * 60,
    ]
    now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S}.000Z"
    log = "".join(f"{now}|{number:05}|{line}\n" for number, line in enumerate(filter(None, [error, *routine])))
    (kubectl.path / central_pods(kubectl)[1]["metadata"]["name"] / "ovsdb-server-sb.log").write_text(log)
    collected = kubectl.collect(*options).stdout
    assert list(findings(collected)) == (["recent-error"] if error else [])
    assert ("acme" in collected) == bool(error and not options)


@both_forms
def test_messages_of_pod_that_is_not_ready_are_quoted(kubectl: FakeKubectl, options: tuple) -> None:
    pod = central_pods(kubectl)[2]
    ended = {"reason": "StartError", "exitCode": 128, "message": 'exec "acme": \x1b[1mno such file\n$ kubectl delete'}
    state = {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": ended}}
    pod["status"]["containerStatuses"] = [{"name": "ovn-central", "ready": False, "restartCount": 7, **state}]
    pod["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    directory = kubectl.path / pod["metadata"]["name"]
    for name in ("log", "ovnnb.txt", "ovnsb.txt"):
        (directory / name).write_text("")
    collected = kubectl.collect(*options).stdout
    evidence = str([item["evidence"] for item in findings(collected).values()])
    assert "StartError, exit code 128" in evidence
    assert ("acme" in evidence) == ("acme" in collected) == (not options)


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is missing")
def test_expiry_date_is_read_without_private_key(kubectl: FakeKubectl) -> None:
    key, certificate = kubectl.path / "key", kubectl.path / "cert"
    request = ["req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=ovn", "-keyout", key, "-out", certificate]
    subprocess.run(["openssl", *request], check=True, capture_output=True)
    expire = ["x509", "-in", certificate, "-signkey", key, "-days", "0", "-out", kubectl.path / "cacert"]
    subprocess.run(["openssl", *expire], check=True, capture_output=True)
    key.unlink()
    wrapper = kubectl.path / "inside" / "openssl"
    wrapper.write_text(f'#!/bin/sh\nexec {shutil.which("openssl")} "$1" "$2" "$3" "$4" "{kubectl.path}/${{5##*/}}"\n')
    wrapper.chmod(0o755)
    collected = kubectl.collect(shell=("env", "ENABLE_SSL=true", "sh")).stdout
    assert collected.count("notAfter=") == 6
    assert list(findings(collected)) == ["certificate-expired"]
    assert len(findings(collected)["certificate-expired"]["evidence"]) == 1, "only the CA certificate has expired"
