"""Tests that collect.sh saves server errors, pod messages and certificate dates, and that they affect the verdict."""

import json
import shutil
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.certificates import BUNDLES, install_certificates
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import FakeKubectl, create_fake_kubectl

pytestmark = pytest.mark.slow
both_forms = pytest.mark.parametrize("options", [(), ("--redact",)], ids=["plain", "redacted"])


@pytest.fixture
def kubectl(tmp_path: Path) -> FakeKubectl:
    with closing(SimulatedExecutor(ClusterSpec(members=3, versions=V1_17_6))) as lab:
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


@both_forms
@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (["ovsdb_log(log_fsync2)|WARN|fsync failed (Input/output error)"], ["recent-error"]),
        (["ovsdb_log(log_fsync2)|WARN|fsync failed (Bad file descriptor)"], []),
        (["timeval|WARN|Unreasonably long 9100ms poll interval (3ms user, 1ms system)"], ["possible-error"]),
        (
            [
                "stream_ssl|WARN|SSL_accept: error:0A000086:SSL routines::certificate verify failed",
                "jsonrpc|WARN|ssl:198.51.100.9:40112: receive error: Protocol error",
            ],
            ["possible-error"],
        ),
    ],
    ids=["disk", "compaction", "pause", "client"],
)
def test_warning_keeps_its_rating_among_frequent_lines(
    kubectl: FakeKubectl, options: tuple, lines: list[str], expected: list[str]
) -> None:
    frequent = ["stream_ssl|WARN|SSL_accept: error:0A00009C:SSL routines::http request"] * 30 * (3 - len(lines))
    now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S}.000Z"
    log = "".join(f"{now}|{number:05}|{line}\n" for number, line in enumerate([*lines, *frequent]))
    (kubectl.path / central_pods(kubectl)[1]["metadata"]["name"] / "ovsdb-server-nb.log").write_text(log)
    assert list(findings(kubectl.collect(*options).stdout)) == expected


def test_log_of_failing_init_container_is_collected(kubectl: FakeKubectl) -> None:
    pod = central_pods(kubectl)[2]
    waiting = {"name": "ovn-central", "ready": False, "restartCount": 0}
    failing = {"name": "prepare-paths", "ready": False, "restartCount": 6}
    pod["status"] |= {
        "phase": "Pending",
        "conditions": [{"type": "Ready", "status": "False"}],
        "containerStatuses": [waiting | {"state": {"waiting": {"reason": "PodInitializing"}}}],
        "initContainerStatuses": [failing | {"state": {"waiting": {"reason": "CrashLoopBackOff"}}}],
    }
    (kubectl.path / pod["metadata"]["name"] / "log").write_text("chown: /var/log/ovn: Permission denied\n")
    reported = json.dumps(findings(kubectl.collect().stdout))
    assert [call[call.index("-c") + 1] for call in kubectl.calls if "logs" in call] == ["prepare-paths"]
    assert "Permission denied" in reported
    assert "prepare-paths" in reported


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is missing")
@pytest.mark.parametrize(("bundle", "issuer", "expected"), BUNDLES)
def test_chain_is_verified_with_whole_bundle(
    kubectl: FakeKubectl, bundle: tuple[str, ...], issuer: str, expected: list[str]
) -> None:
    install_certificates(kubectl.path / "tls", kubectl.path / "inside", bundle, issuer)
    (kubectl.path / "tls" / "key").unlink()
    assert list(findings(kubectl.collect(shell=("env", "ENABLE_SSL=true", "sh")).stdout)) == expected
