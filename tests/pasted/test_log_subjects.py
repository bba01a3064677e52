"""Tests that a log line is rated by whom it is about, and that the operator can accept one that blocks."""

import json
import re
import shlex
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ci.pinned import V1_16_2
from harness import ClusterSpec, create_cluster
from harness.cluster.log_lines import Severity, add_handshake_peers, parse_log_line
from harness.cluster.tls import parse_bundle_digest, parse_chain_check
from harness.errors import ExitCode
from harness.procedures.diagnosis.failing_pods import _rate
from tests.support.cli import ovnswap
from tests.support.pasted.outputs import ADDRESSES, NB, NODE_TABLE, PODS, SB, pod_object

NOW = datetime(2033, 2, 9, 8, 30, tzinfo=UTC)
STATUSES = f"$ kubectl ko nb status\n{NB}$ kubectl ko sb status\n{SB}".replace(
    "(self) next_index=41", "(self) next_index=3"
)
REJECTED = "stream_ssl|WARN|SSL_accept: error:0A000086:SSL routines::certificate verify failed"
EXPIRED = "stream_ssl|WARN|SSL_accept: error:0A000415:SSL routines::ssl/tls alert certificate expired"
OUTSIDER, MEMBER = "203.0.113.40", ADDRESSES["ctl-a"]
UNKNOWN_ERROR = "vendor_audit|ERR|sink 4 isn't `reachable` (attempt 17)"


def ago(seconds: float) -> str:
    return f"{NOW - timedelta(seconds=seconds):%Y-%m-%dT%H:%M:%SZ}"


def in_pod(node: str, command: str, output: str) -> str:
    return f"$ kubectl exec {PODS[node]} -- {command}\n{output}\n"


def server_log(*lines: str, age: float = 15) -> str:
    numbered = (f"{ago(age)}|{number:05}|{line}" for number, line in enumerate(lines))
    return in_pod("ctl-b", "tail /var/log/ovn/ovsdb-server-nb.log", "\n".join(numbered))


def dropped(host: str) -> str:
    return f"jsonrpc|WARN|ssl:{host}:50210: receive error: Protocol error"


def chains(*digests: str) -> str:
    verify = "openssl verify -CAfile /var/run/tls/cacert /var/run/tls/cert"
    return "".join(
        in_pod(node, verify, "/var/run/tls/cert: OK")
        + in_pod(node, "sha256sum /var/run/tls/cacert", f"{digest * 64}  /var/run/tls/cacert")
        for node, digest in zip(PODS, digests, strict=False)
    )


VALID_DATE = in_pod("ctl-a", "openssl x509 -noout -enddate -in /var/run/tls/cert", "notAfter=Jan  1 00:00:00 2040 GMT")


def cluster(*parts: str, pods: list[dict[str, Any]] | None = None, statuses: str = STATUSES) -> str:
    items = json.dumps({"kind": "List", "items": pods or [pod_object(node) for node in PODS]})
    listings = f"$ kubectl get pod -o json\n{items}\n$ kubectl get node -o wide --show-labels\n{NODE_TABLE}"
    return f"$ date -u +%FT%TZ\n{ago(0)}\n{listings}{statuses}{''.join(parts)}"


def findings(text: str, *options: str) -> dict[str, dict[str, Any]]:
    result = ovnswap("status", "-o", "json", *options, "-", stdin=text)
    assert result.exit_code == ExitCode.OK, result.output
    return {item["id"]: item for item in json.loads(result.stdout)["findings"] if item["id"] != "storage-not-asked"}


@pytest.mark.parametrize(
    ("line", "severity"),
    [
        ("ovsdb_log|WARN|/etc/ovn/ovnsb_db.db: write failed (Connection timed out)", Severity.ERROR),
        ("raft|WARN|OVN_Southbound: entering failure mode due to I/O error", Severity.ERROR),
        ("raft|WARN|ignoring vote request received as leader", Severity.TRANSIENT),
        ("ovsdb_jsonrpc_server|WARN|ptcp:6642: accept failed: Too many open files", Severity.ERROR),
        ("jsonrpc|WARN|ssl:10.2.3.4:7: send error: Input/output error", Severity.TRANSIENT),
        ("socket_util|ERR|6642: bind: Address already in use", Severity.WARNING),
        ("stream_ssl|WARN|SSL_accept: error:0A00010B:SSL routines::wrong version number", Severity.TRANSIENT),
        ("stream_ssl|WARN|SSL_connect: error:0A00010B:SSL routines::wrong version number", Severity.ERROR),
        ("stream_ssl|WARN|SSL_read: error:0A000418:SSL routines::tlsv1 alert unknown ca", Severity.ERROR),
        ("stream_ssl|ERR|SSL_use_PrivateKey_file: error:05800074:x509 routines::key values mismatch", Severity.ERROR),
        ("stream_ssl|WARN|TLSv1.1 protocol is deprecated", Severity.TRANSIENT),
        ("northd|WARN|No path for static route 10.3.0.0/16", Severity.TRANSIENT),
        ("en_port_group|ERR|lport db-1.prod in port group deny.all not found.", Severity.WARNING),
        ("fatal_signal|WARN|terminating with signal 7 (Bus error)", Severity.ERROR),
    ],
)
def test_line_is_rated_by_its_module(line: str, severity: Severity) -> None:
    assert parse_log_line(f"{ago(1)}|00009|{line}").severity is severity


@pytest.mark.parametrize(
    ("lines", "checks", "expected"),
    [
        ((REJECTED, dropped(OUTSIDER)), "", "possible-error"),
        ((REJECTED, dropped(MEMBER)), VALID_DATE, "recent-error"),
        ((REJECTED, dropped(MEMBER)), chains("a", "a"), "recent-error"),
        ((REJECTED, dropped(MEMBER)), chains("a", "a", "a"), "possible-error"),
        ((REJECTED, dropped(MEMBER), REJECTED, dropped(OUTSIDER)), VALID_DATE, "recent-error"),
        ((REJECTED,), "", "recent-error"),
        ((REJECTED,), VALID_DATE, "possible-error"),
        ((EXPIRED, dropped(OUTSIDER)), "", "certificate-expired"),
        ((EXPIRED, dropped(OUTSIDER)), VALID_DATE, "possible-error"),
        ((), chains("a", "a", "b"), "certificate-invalid"),
    ],
    ids=lambda value: str(len(value)),
)
def test_failed_handshake_blocks_only_if_members_can_be_at_fault(
    lines: tuple[str, ...], checks: str, expected: str
) -> None:
    assert next(iter(findings(cluster(server_log(*lines), checks)))) == expected


@pytest.mark.parametrize("host", [OUTSIDER, "[2001:db8::7]"])
def test_finding_names_peer_of_failed_handshake(host: str) -> None:
    assert host.strip("[]") in findings(cluster(server_log(REJECTED, dropped(host))))["possible-error"]["seen"]


@pytest.mark.parametrize(("pause", "expected"), [(4000, []), (26000, ["possible-error"])])
def test_pause_warns_if_longer_than_election_timer(pause: int, expected: list[str]) -> None:
    lines = (f"timeval|WARN|Unreasonably long {ms}ms poll interval (1ms user, 0ms system)" for ms in (pause, 1100))
    assert list(findings(cluster(server_log(*lines)))) == expected


@pytest.mark.parametrize(("unready_for", "is_starting"), [(20, True), (400, False)])
def test_only_lines_of_failed_start_explain_pod_that_is_not_ready(unready_for: int, is_starting: bool) -> None:
    pods = [pod_object(node) for node in PODS]
    pods[1]["status"]["conditions"] = [{"type": "Ready", "status": "False", "lastTransitionTime": ago(unready_for)}]
    pods[1]["status"]["containerStatuses"][0] |= {"ready": False, "restartCount": 1}
    previous = "E0209 07:00:01.000001 9 ovn.go:617] failed to patch labels: etcdserver: leader changed"
    logs = f"$ kubectl logs {PODS['ctl-b']} --previous\n{previous}\n$ kubectl logs {PODS['ctl-b']}\nmount: busy\n"
    earlier = server_log("raft|ERR|sector 3 is unreadable", age=unready_for + 200)
    reported = json.dumps(findings(cluster(logs, earlier, pods=pods)))
    assert ("mount: busy" in reported, "wait until" in reported) == (not is_starting, is_starting)
    assert not re.search("sector 3|patch labels", reported)


def test_log_of_failing_init_container_is_requested() -> None:
    pods = [pod_object(node) for node in PODS]
    failed = {"name": "fix-owner", "restartCount": 1, "state": {"terminated": {"exitCode": 1, "reason": "Error"}}}
    pods[2]["status"] |= {"phase": "Pending", "conditions": [], "initContainerStatuses": [failed]}
    commands = findings(cluster(pods=pods))["PODS"]["commands"]
    assert [command for command in commands if " logs " in command and "-c fix-owner" in command]


@pytest.mark.parametrize("is_described", [False, True])
@pytest.mark.parametrize(("is_init", "code", "is_quoted"), [(True, 0, False), (True, 13, True), (False, 0, True)])
def test_termination_is_quoted_unless_init_container_succeeded(
    is_described: bool, is_init: bool, code: int, is_quoted: bool
) -> None:
    pods, reason = [pod_object(node) for node in PODS], "Error" if code else "Completed"
    pods[2]["status"]["conditions"] = [{"type": "Ready", "status": "False", "lastTransitionTime": ago(900)}]
    pods[2]["status"]["containerStatuses"][0]["ready"] = False
    state = f"  box:\n    State:  Terminated\n      Reason:  {reason}\n      Exit Code:  {code}\n"
    containers = f"Init Containers:\n{state}Containers:\n" if is_init else f"Init Containers:\nContainers:\n{state}"
    described = f"$ kubectl describe pod {PODS['ctl-c']}\nName:  {PODS['ctl-c']}\n{containers}"
    ended = {"state": {"terminated": {"exitCode": code, "reason": reason}}}
    if is_init and not is_described:
        pods[2]["status"]["initContainerStatuses"] = [{"name": "box", "ready": not code, **ended}]
    elif not is_described:
        pods[2]["status"]["containerStatuses"][0] |= ended
    reported = findings(cluster(described if is_described else "", pods=pods))
    assert "PODS" in reported
    assert (f"exit code {code}" in json.dumps(reported)) is is_quoted


@pytest.mark.parametrize("heading", ["$ kubectl ko db health\n", ""])
def test_health_output_of_go_plugin_names_damaged_database_and_node(heading: str) -> None:
    damage = "status: ovsdb error: inconsistent data"
    blocks = (
        f"Database storage on {PODS[n]}\nstatus: ok\n\n{damage if n == 'ctl-b' else 'status: ok'}\n\n" for n in PODS
    )
    finding = findings(cluster("$ true\n" * (not heading), heading, *blocks))["inconsistent-data"]
    assert (finding["databases"], finding["hosts"]) == (["sb"], [ADDRESSES["ctl-b"]])


def test_damage_without_database_name_is_reported_for_both() -> None:
    text = cluster("$ kubectl ko db health\nstatus: ovsdb error: inconsistent data\n")
    reported = json.loads(ovnswap("status", "-o", "json", "-", stdin=text).stdout)["findings"]
    assert [item["databases"] for item in reported if item["id"] == "inconsistent-data"] == [["nb"], ["sb"]]


def test_suggested_acceptance_covers_only_its_message() -> None:
    todo = findings(cluster(server_log(UNKNOWN_ERROR)))["recent-error"]["todo"]
    option = shlex.split(todo[todo.index("--accept-finding") :])
    later = UNKNOWN_ERROR.replace("17", "2048")
    assert list(findings(cluster(server_log(later)), *option)) == ["possible-error"]
    assert "recent-error" in findings(cluster(server_log(later, "raft|ERR|sector 3 is unreadable")), *option)


def test_metrics_honor_acceptance_from_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    text = cluster(server_log(UNKNOWN_ERROR))
    assert "\novnswap_safe_to_work 0.0" in ovnswap("status", "-o", "prometheus", "-", stdin=text).stdout
    monkeypatch.setenv("OVNSWAP_ACCEPT_FINDING", "file-not-verified:ctl-a\nrecent-error:sink 4 isn't `reachable`")
    assert "\novnswap_safe_to_work 1.0" in ovnswap("status", "-o", "prometheus", "-", stdin=text).stdout


@pytest.mark.parametrize(
    "value", ["recent-error", "recent-error:", "recent-error:ERR 12345678", "VERSION:anything at all"]
)
def test_general_acceptance_is_rejected(value: str) -> None:
    result = ovnswap("status", "--accept-finding", value, "-", stdin=cluster())
    assert result.exit_code == ExitCode.USAGE
    assert value in result.output


@given(st.lists(st.sampled_from([REJECTED, dropped("[::"), "|1|raft|", "error 9 at 0 depth lookup:"]) | st.text()))
def test_parsers_accept_any_text(parts: list[str]) -> None:
    messages = [parse_log_line(f"{ago(1)}|1|{part}") for part in parts]
    assert [message.text for message in add_handshake_peers(messages)] == [message.text for message in messages]
    chain = parse_chain_check("\n".join(parts), "", "", is_future=False)
    assert chain is None or chain.error
    assert parse_bundle_digest("\n".join(parts)) == ""


@pytest.mark.parametrize("has_all_statuses", [True, False])
def test_second_leader_in_checker_log_blocks_only_if_statuses_cannot_rule_out_split(has_all_statuses: bool) -> None:
    with closing(create_cluster("sim", ClusterSpec(versions=V1_16_2))) as lab:
        view = lab.view()
    line = f"{ago(15)} F0209 08:29:45.1 1 ovn.go:452] found another ovn-sb leader at 172.18.0.4, exiting process"
    message = parse_log_line(line)
    assert message.severity is Severity.ERROR
    reports = view.reports if has_all_statuses else view.reports[:-1]
    rated = _rate(replace(view, reports=reports), SimpleNamespace(message=message, is_recent=True))
    expected = (Severity.WARNING, "") if has_all_statuses else (Severity.ERROR, "second-cluster")
    assert (rated.severity, rated.finding_id) == expected
