"""Tests that abnormal messages in pasted input are shown and affect the verdict, even if no rule knows them."""

import json
import re
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from click.testing import Result
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from harness.errors import ExitCode
from harness.report.layout import wrap_if_prose
from harness.util.quoting import clean
from tests.support.cli import ovnswap
from tests.support.pasted.outputs import ADDRESSES, NB, NODE_TABLE, POD_HEAD, PODS, SB, WORKER, pod_object, table

NOW = datetime(2031, 5, 4, 12, 0, tzinfo=UTC)
DATE = f"$ date -u\n{NOW:%a %b %d %H:%M:%S UTC %Y}\n"
NODES = f"$ kubectl get node -o wide --show-labels\n{NODE_TABLE}"
STATUSES = f"$ kubectl ko nb status\n{NB}$ kubectl ko sb status\n{SB}".replace(
    "(self) next_index=41", "(self) next_index=3"
)
WITHOUT_C = re.sub(r"(c[12]c[12] at .*last msg )\d+", r"\g<1>400000", STATUSES)
TLS_STATUSES = STATUSES.replace("tcp:", "ssl:")
NORMAL_START = """PROBE_INTERVAL is set to 180000
10.44.0.23
 * ovn-northd is not running
local address: tcp:[10.44.0.23]:6643
[{"uuid":["uuid","0f0f0f0f-1111-4222-8333-444455556666"]}]
 * Starting ovsdb-nb
 * Waiting for OVN_Northbound to come up
I0504 11:00:00.000001       9 ovn.go:88] no --kubeconfig, use in-cluster kubernetes config
"""
SERVER_LOG = f"$ kubectl exec {PODS['ctl-b']} -- tail /var/log/ovn/ovsdb-server-sb.log\n"
CONTAINER_LOG = f"$ kubectl logs --timestamps {PODS['ctl-b']}\n"
FORMATS = {
    "OVS error": SERVER_LOG + "{at}|00412|{module}|ERR|{text}\n",
    "OVS emergency": SERVER_LOG + "{at}|00412|{module}|EMER|{text}\n",
    "ovn-northd": SERVER_LOG.replace("ovsdb-server-sb", "ovn-northd") + "{at}|00412|{module}|ERR|{text}\n",
    "Go error": CONTAINER_LOG + "{at} E0504 19:59:58.000001       9 {module}.go:7] {text}\n",
    "shell error": CONTAINER_LOG + "{at} {module}: {text} failed\n",
    "OVS warning": SERVER_LOG + "{at}|00412|{module}|WARN|{text}\n",
    "plain text": CONTAINER_LOG + "{at} {text}\n",
}
ERROR_FORMATS = ("OVS error", "OVS emergency", "shell error")

words = st.text("bcdfghjklmnpqrstvwxz", min_size=4, max_size=9)
"""Made-up words, which no pattern can know."""
sentences = st.lists(words, min_size=2, max_size=8).map(" ".join)
reasons = words.map(str.capitalize)
few = settings(max_examples=max(settings().max_examples // 2, 10), deadline=None, phases=[Phase.generate])
"""Examples are not shrunk, because each one builds a plan."""


def ago(seconds: float) -> str:
    return f"{NOW - timedelta(seconds=seconds):%Y-%m-%dT%H:%M:%SZ}"


def pod_table(*crashing: str) -> str:
    states = {node: ("0/1", "CrashLoopBackOff", "9") if node in crashing else ("1/1", "Running", "0") for node in PODS}
    rows = [(PODS[node], *states[node], "9d", ADDRESSES[node], node, "<none>", "<none>") for node in PODS]
    return f"$ kubectl -n kube-system get pod -o wide\n{table(POD_HEAD, *rows)}"


def pod_list(pods: list[dict[str, Any]]) -> str:
    return f"$ kubectl get pod -o json\n{json.dumps({'kind': 'List', 'items': pods})}\n"


def terminated(node: str, reason: str, age: float, *, is_ready: bool) -> dict[str, Any]:
    pod = pod_object(node)
    container = pod["status"]["containerStatuses"][0]
    container["lastState"] = {"terminated": {"reason": reason, "exitCode": 137, "finishedAt": ago(age)}}
    if not is_ready:
        container |= {"ready": False, "restartCount": 9, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
        pod["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    return pod


def check(*parts: str, node: str = "ctl-c") -> Result:
    return ovnswap("check", "replace", node, "--with", WORKER[0], "-", stdin="".join(parts))


def status(*parts: str) -> str:
    result = ovnswap("status", "-", stdin="".join(parts))
    assert result.exit_code == ExitCode.OK, result.output
    return result.stdout


def verdict(result: Result) -> str:
    """Return "GO", "GO if" or "NO-GO". The storage condition is ignored, because these inputs never include it."""
    text = result.stdout.partition(":")[0].replace(" if every server's storage is healthy", "").replace(" and", "")
    assert result.exit_code == (ExitCode.REFUSED if text == "NO-GO" else ExitCode.OK), result.output
    return " ".join(text.split()[:2])


def advice(output: str) -> str:
    return output.partition("\nnext: ")[2].partition("\nmore: ")[0]


def assert_cause_is_unknown(output: str, evidence: str) -> None:
    lines = output.splitlines()
    assert lines[0].startswith("NOT safe to work")
    assert "cause unknown" in lines
    assert any(line.startswith("evidence: ") and evidence in line for line in lines), output
    assert advice(output)
    assert not re.search(r"\bwait\b|plan repair", advice(output)), output


HEALTHY = pod_table() + NODES + STATUSES


# -- Healthy clusters --


def test_check_gives_go_if_log_shows_only_normal_start() -> None:
    assert verdict(check(DATE, HEALTHY, CONTAINER_LOG, NORMAL_START)) == "GO"


@pytest.mark.slow
@few
@given(st.sampled_from(list(FORMATS)), words, sentences, st.integers(-5, 290))
def test_recent_message_is_shown_and_prevents_unconditional_go(form: str, module: str, text: str, age: int) -> None:
    parts = DATE, HEALTHY, FORMATS[form].format(at=ago(age), module=module, text=text)
    result = check(*parts)
    assert verdict(result) == ("NO-GO" if form in ERROR_FORMATS else "GO if")
    assert text in result.stdout
    assert text in status(*parts)


@pytest.mark.slow
@few
@given(st.sampled_from(list(FORMATS)), words, sentences, st.integers(0, 10**7))
def test_message_of_unknown_age_makes_go_conditional(form: str, module: str, text: str, age: int) -> None:
    result = check(HEALTHY, FORMATS[form].format(at=ago(age), module=module, text=text))
    assert verdict(result) == "GO if"
    assert text in result.stdout


@pytest.mark.slow
@few
@given(st.sampled_from(list(FORMATS)), words, sentences, st.integers(310, 10**7))
def test_old_message_is_listed_as_skipped(form: str, module: str, text: str, age: int) -> None:
    result = check(DATE, HEALTHY, FORMATS[form].format(at=ago(age), module=module, text=text))
    assert verdict(result) == "GO"
    assert text in result.stdout.partition("\nskipped: ")[2]


def test_error_is_dated_by_time_that_follows_it() -> None:
    assert verdict(check(HEALTHY, SERVER_LOG, f"{ago(20)}|00007|raft|ERR|sector 12 is unreadable\n", DATE)) == "NO-GO"


def test_error_is_old_if_its_log_continues_much_later() -> None:
    log = f"{ago(4000)}|00007|raft|ERR|sector 12 is unreadable\n{ago(0)}|00008|raft|INFO|term 4: elected leader\n"
    assert verdict(check(HEALTHY, SERVER_LOG, log)) == "GO"


@pytest.mark.parametrize(("ready_for", "expected"), [(30, "GO"), (200, "NO-GO")])
def test_error_is_old_if_pod_became_ready_afterwards(ready_for: int, expected: str) -> None:
    pods = [pod_object(node) for node in PODS]
    pods[1]["status"]["conditions"][0]["lastTransitionTime"] = ago(ready_for)
    log = f"{ago(100)}|00007|raft|ERR|sector 12 is unreadable\n"
    assert verdict(check(DATE, pod_list(pods), NODES, STATUSES, SERVER_LOG, log)) == expected


def test_error_only_warns_if_plan_replaces_its_node() -> None:
    result = check(DATE, HEALTHY, SERVER_LOG, f"{ago(3)}|00007|raft|ERR|sector 12 is unreadable\n", node="ctl-b")
    assert verdict(result) == "GO if"
    assert "sector 12" in result.stdout


def test_error_of_survivor_does_not_block_replacement_of_failed_member() -> None:
    log = f"{ago(3)}|00007|raft|ERR|peer c2c2 misbehaves\n"
    assert verdict(check(DATE, pod_table("ctl-c"), NODES, WITHOUT_C, SERVER_LOG, log)) == "GO if"


def test_long_error_keeps_its_end() -> None:
    line = f"{ago(3)}|00007|ovsdb|ERR|request {'x' * 900}: the quota is exhausted\n"
    assert "the quota is exhausted" in status(DATE, HEALTHY, SERVER_LOG, line)


@pytest.mark.slow
@few
@given(reasons, st.sampled_from([(60, "NO-GO"), (9000, "GO")]))
def test_termination_of_ready_pod_blocks_only_if_recent(reason: str, case: tuple[int, str]) -> None:
    pods = [terminated("ctl-a", reason, case[0], is_ready=True), pod_object("ctl-b"), pod_object("ctl-c")]
    result = check(DATE, pod_list(pods), NODES, STATUSES)
    assert verdict(result) == case[1]
    assert reason in result.stdout


# -- Certificates --


def test_recent_certificate_error_blocks_even_replacement_of_its_node() -> None:
    line = f"{ago(40)}|00031|stream_ssl|WARN|SSL_read: error:0A000415:SSL routines::ssl/tls alert certificate expired\n"
    result = check(DATE, pod_table(), NODES, TLS_STATUSES, SERVER_LOG, line, node="ctl-b")
    assert verdict(result) == "NO-GO"
    assert "certificate-expired" in result.stdout


@pytest.mark.parametrize(("minutes", "expected"), [(-1, "NO-GO"), (30, "NO-GO"), (90, "GO"), (None, "GO if")])
def test_check_of_tls_cluster_depends_on_expiry_date(minutes: int | None, expected: str) -> None:
    command = f"$ kubectl exec {PODS['ctl-a']} -- openssl x509 -noout -enddate -in /var/run/tls/cert\n"
    date = "" if minutes is None else f"{command}notAfter={NOW + timedelta(minutes=minutes):%b %e %T %Y} GMT\n"
    assert verdict(check(DATE, pod_table(), NODES, TLS_STATUSES, date)) == expected


def test_certificate_is_first_finding_of_outage_and_servers_remain_members() -> None:
    statuses = TLS_STATUSES.replace("cluster member", "disconnected from the cluster (election timeout)")
    statuses = statuses.replace("Role: leader", "Role: candidate").replace("Leader: self", "Leader: unknown")
    statuses = re.sub(r" next_index=\d+ match_index=\d+", "", statuses)
    line = f"{ago(9)}|00031|stream_ssl|WARN|SSL_accept: SSL routines::ssl/tls alert certificate expired\n"
    text = pod_table(*PODS).replace("CrashLoopBackOff", "Running         ") + NODES + statuses + SERVER_LOG + line
    report = json.loads(ovnswap("status", "-o", "json", "-", stdin=text).stdout)
    assert report["findings"][0]["id"] == "certificate-expired"
    assert report["nodes"][0]["states"] == {"nb": "disconnected", "sb": "disconnected"}
    assert status(text).splitlines()[1] == "cause: a TLS certificate has expired"


# -- Failing pods --


@pytest.mark.slow
@few
@given(sentences, st.sampled_from([("ctl-c",), tuple(PODS)]), st.integers(0, 8))
def test_abnormal_line_of_crashing_pod_is_quoted(text: str, nodes: tuple[str, ...], position: int) -> None:
    lines = NORMAL_START.splitlines(keepends=True)
    log = "".join([*lines[:position], f"{text}\n", *lines[position:]])
    logs = (f"$ kubectl logs {PODS[node]} --previous\n{log}" for node in nodes)
    output = status(pod_table(*nodes), NODES, WITHOUT_C if len(nodes) == 1 else "", *logs)
    assert_cause_is_unknown(output, text)
    assert output.count("\nevidence: ") == 1, "normal lines are removed, and a line is quoted once for all pods"


@pytest.mark.slow
@few
@given(reasons, st.sampled_from([("ctl-c",), tuple(PODS)]), st.integers(0, 10**6))
def test_termination_reason_of_crashing_pod_is_quoted(reason: str, nodes: tuple[str, ...], age: int) -> None:
    pods = [terminated(node, reason, age, is_ready=False) if node in nodes else pod_object(node) for node in PODS]
    assert_cause_is_unknown(status(DATE, pod_list(pods), NODES, WITHOUT_C if len(nodes) == 1 else ""), reason)


def test_termination_reason_is_read_from_pod_description() -> None:
    description = f"""$ kubectl describe pod {PODS["ctl-c"]}
Name:             {PODS["ctl-c"]}
Containers:
  ovn-central:
    State:          Waiting
      Reason:       CrashLoopBackOff
    Last State:     Terminated
      Reason:       OOMKilled
      Exit Code:    137
      Finished:     Sun, 04 May 2031 13:58:00 +0200
    Ready:          False
"""
    assert_cause_is_unknown(status(pod_table("ctl-c"), NODES, WITHOUT_C, description), "OOMKilled, exit code 137")


@pytest.mark.parametrize(
    "start",
    [
        f"$ kubectl describe pod {PODS['ctl-a']}\nEvents:\n  Warning  FailedScheduling  4m  default-scheduler",
        f"$ kubectl get events\n4m   Warning   FailedScheduling   pod/{PODS['ctl-a']}",
    ],
    ids=["describe", "events"],
)
def test_scheduling_message_of_pending_pods_is_quoted(start: str) -> None:
    rows = [(name, "0/1", "Pending", "0", "2h", *["<none>"] * 4) for name in PODS.values()]
    output = status(table(POD_HEAD, *rows), NODES, start, "   0/4 nodes are available: 4 Insufficient memory.\n")
    assert re.search(r"\nevidence: .*4 Insufficient memory", output), output


def test_log_of_crashing_member_is_requested_before_repair_is_suggested() -> None:
    crashing = pod_table("ctl-c") + NODES + WITHOUT_C
    assert f"kubectl logs -n kube-system {PODS['ctl-c']}" in advice(status(crashing))
    log = f"$ kubectl logs {PODS['ctl-c']} --previous\n"
    assert "cause unknown" in status(crashing, log, NORMAL_START).splitlines()
    damage = "ovsdb-server: ovsdb error: error reading record 77 from OVN_Southbound log\n"
    assert "plan repair ctl-c" in advice(status(crashing, log, damage))


# -- Layout --


def test_terminal_shows_command_of_long_advice_on_its_own_line() -> None:
    command = "ovnswap plan replace ctl-c --with work-d"
    lines = wrap_if_prose(f"next: start ctl-c again; if it is permanently lost, replace it: {command}; then verify it")
    assert [line.strip() for line in lines[1:]] == [command, "then verify it"]


def test_clean_restores_characters_that_internal_markers_replace() -> None:
    assert clean("node/\ue000new\ue002node\ue001 \ue003HOME") == "node/<new node> $HOME"
