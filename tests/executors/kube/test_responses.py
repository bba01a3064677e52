"""Tests for the parts of the Kubernetes executor: the requests they send, their timeouts, and their error handling."""

# ruff: noqa: F811
import base64
import gzip
import hashlib
import json
import math
import re
import socket
from contextlib import nullcontext
from dataclasses import replace
from datetime import datetime
from functools import partial
from types import SimpleNamespace

import pytest
import urllib3
from kubernetes.client.exceptions import ApiException

from harness.cluster import CENTRAL, DATABASES
from harness.cluster.kube_ovn_scripts import find_checksums
from harness.errors import BadInput, Inconclusive, Locked, OvnswapError, Refused, StepFailed, WaitTimeout
from harness.executor import Reply
from harness.executors.backend import ApiRequestError
from harness.executors.base import ObjectSnapshot
from harness.executors.kube import api as kube_api
from harness.executors.kube import discovery, lease, list_cache, node_directory, ovsdb_commands, permissions, pod_exec
from harness.executors.kube.pod_exec import ContainerRef, ExecOutcome, ExecResult
from tests.support.cluster_descriptions import build_cluster
from tests.support.collect.script_checksums import format_checksums
from tests.support.messages import mentions, numbers_in
from tests.support.operations.api_faults import edit_next_response, failing, intercept_once
from tests.support.operations.backend_adapter import LabJob, finished_job, lab, real  # noqa: F401
from tests.support.views import A, B, C, D

NB, SB = DATABASES
LEASE = "Lease", "kube-system", lease.LEASE_NAME
CONTAINER = ContainerRef("ns", "pod", "box")
TIMEOUT = ExecResult(ExecOutcome.TIMEOUT, None, b"", b"", "no answer")
NOT_STARTED = ExecResult(ExecOutcome.NOT_STARTED, None, b"", b"", "not running")


def printed(text):
    return ExecResult(ExecOutcome.DONE, 0, text if isinstance(text, bytes) else text.encode(), b"")


def exited(code):
    return ExecResult(ExecOutcome.NONZERO, code, b"", b"no", f"exit code {code}")


@pytest.fixture
def commands(monkeypatch):
    """Script the results of pod commands in ``answers``, and record each (container, command, timeout) in ``sent``."""
    script = SimpleNamespace(answers=[], sent=[])

    def job(api, place, command, timeout, stdin=b""):
        script.sent.append((place, list(command), timeout))
        result = script.answers.pop(0) if script.answers else LabJob(api, place, command, timeout, stdin).result()
        return finished_job(result)

    for module in (pod_exec, ovsdb_commands):
        monkeypatch.setattr(module, "ExecJob", job)
    return script


@pytest.fixture
def scripted(real, commands):
    """Provide the ``real`` executor, with its pod commands routed through the ``commands`` fixture."""
    return real


# -- API requests --


@pytest.fixture
def api(monkeypatch):
    """Provide a client with a fake clock. Calls return or raise the items of ``answers``, and repeat the last one."""
    client = kube_api.ApiServerClient(SimpleNamespace(context="lab", server="nowhere"), patience=3.0)
    client.answers, client.clock, client.notifications = [], [0.0], []
    client.notify = client.notifications.append

    def send(*_, **_options):
        outcome = client.answers.pop(0) if len(client.answers) > 1 else client.answers[0]
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    def now():
        return sum(client.clock)

    client.send = send
    monkeypatch.setattr(kube_api, "time", SimpleNamespace(monotonic=now, time=now, sleep=client.clock.append))
    return client


def response(second=0, data="{}"):
    return SimpleNamespace(headers={"Date": f"Thu, 01 Jan 1970 00:00:{second:02} GMT"}, data=data)


def api_error(status, reason="No", body=None):
    error = ApiException(status, reason)
    error.body = body
    return error


NO_ROUTE = urllib3.exceptions.NewConnectionError(None, "no route")


@pytest.mark.parametrize(
    ("error", "status", "sent", "reason"),
    [
        *((api_error(status), status, True, "No") for status in (500, 502, 504)),
        *((api_error(status), status, False, "No") for status in (403, 429, 503)),
        (api_error(409, body='{"message": "it has\\nchanged"}'), 409, False, "it has changed"),
        (api_error(None, None), 0, True, "(None)"),
        (NO_ROUTE, 0, False, "no route"),
        (urllib3.exceptions.MaxRetryError(None, "/", NO_ROUTE), 0, False, "no route"),
        (urllib3.exceptions.ProtocolError("reset"), 0, True, "reset"),
        (OSError(), 0, True, "OSError"),
        (response(data="<html>"), 0, True, "Expecting value"),
    ],
)
def test_request_error_indicates_whether_request_may_have_been_applied(api, error, status, sent, reason):
    api.answers = [error]
    with pytest.raises(ApiRequestError) as raised:
        api.request("core", "read_namespaced_pod", "name", "namespace")
    assert (raised.value.status, raised.value.sent) == (status, sent)
    assert reason in raised.value.reason


@pytest.mark.parametrize(("ahead", "skew"), [(2, 0), (3, 3)])
def test_client_corrects_clock_skew_above_two_seconds(api, ahead, skew):
    api.answers = [response(ahead)]
    api.request("core", "read_namespaced_pod", "name", "namespace")
    assert api.server_now().timestamp() == skew


@pytest.mark.parametrize(
    ("status", "changed", "error", "seconds", "message"),
    [
        (503, False, OvnswapError, 3, "read pod: No (nothing was changed)"),
        (503, True, StepFailed, 45, "earlier changes remain"),
        (401, False, Refused, 0, "log in again"),
        (403, False, Refused, 0, "rbac.yaml"),
        (403, True, StepFailed, 0, "rbac.yaml"),
        (400, False, Refused, 0, "check the object"),
    ],
)
def test_read_retries_unavailable_api_server_for_longer_once_change_was_sent(
    api, status, changed, error, seconds, message
):
    api.answers, api.has_sent_change = [api_error(status)], changed
    with pytest.raises(OvnswapError) as raised:
        api.read("core", "read_namespaced_pod", "name", "namespace")
    assert (raised.type, sum(api.clock), len(api.notifications)) == (error, seconds, bool(seconds))
    assert message in str(raised.value)


def test_read_stops_retrying_after_one_timeout_until_api_server_responds_again(api):
    waited = []
    for outcome in (api_error(503), api_error(503), response(), api_error(503)):
        api.answers, api.clock[:] = [outcome], []
        with pytest.raises(OvnswapError) if isinstance(outcome, Exception) else nullcontext():
            api.read("core", "read_namespaced_pod", "name", "namespace")
        waited.append(sum(api.clock))
    assert waited == [3, 0, 0, 3]


@pytest.mark.parametrize(("readable", "message"), [((), "forbidden"), (("kube-ovn",), "ovn-central not found")])
def test_discovery_reports_forbidden_instead_of_not_found_if_no_namespace_is_readable(readable, message):
    def read(_api, _method, namespace=None, **_options):
        if namespace not in readable:
            raise Refused("forbidden")
        return {"items": []}

    with pytest.raises(Refused, match=message):
        discovery.find(SimpleNamespace(read=read, request=lambda *_, **_options: {"items": []}), "uid", None)


def test_discovery_refuses_to_choose_between_two_installations():
    items = [{"metadata": {"namespace": name}} for name in ("one", "two")]
    api = SimpleNamespace(read=lambda *_, **_options: {"items": items}, request=lambda *_, **_options: {"items": []})
    with pytest.raises(Refused, match=r"one, two.* -n\b"):
        discovery.find(api, "uid", None)


def test_missing_permissions_are_formatted_as_kubectl_arguments():
    api = SimpleNamespace(read=lambda *_: {})
    needs = [item for item in permissions.OBSERVE_PERMISSIONS if item.verb == "get"][:5]
    assert [item.describe("ns") for item in permissions.find_missing(api, "ns", needs)] == [
        *("get nodes", "get namespaces/kube-system", "get pods -n ns"),
        *("get pods/exec -n ns", "get deployments.apps -n ns"),
    ]


# -- Commands in pods --


@pytest.mark.parametrize(
    ("out", "status", "verdict", "error"),
    [
        (b"", {"details": {"causes": [{"reason": "ExitCode", "message": "3"}]}}, "nonzero", "exit code 3"),
        (b"", {"reason": "Odd", "details": {"causes": [{"reason": "Other", "message": "3"}]}}, "broken", "Odd"),
        (b"", {"reason": "Odd", "details": {"causes": [{"reason": "ExitCode", "message": "x"}]}}, "broken", "Odd"),
        (b"begun", {"message": "container not found"}, "broken", "container not found"),
        (b"", [], "broken", "invalid exec status b'[]'"),
    ],
)
def test_parse_result_classifies_exec_status(out, status, verdict, error):
    result = pod_exec.parse_result(out, b"", json.dumps(status).encode())
    assert (result.verdict.value, result.error) == (verdict, error)


def test_parse_result_reports_connection_error_text():
    assert pod_exec.parse_result(b"", b"", b"", "reset by peer").error == "reset by peer"


@pytest.mark.parametrize("stdin", [b"", b"x" * (pod_exec.STDIN_CHUNK_SIZE + 1)], ids=["no input", "input in two parts"])
def test_exec_sends_all_input_requests_no_terminal_and_closes_connection(stdin):
    paths, written, closed = [], [], []
    messages = [(pod_exec.ABNF.OPCODE_BINARY, data) for data in (b"\x01out", b'\x03{"status": "Success"}')]
    link = SimpleNamespace(send_binary=written.append, recv_data=lambda **_: messages.pop(0), settimeout=lambda _: None)
    link.send_close, link.shutdown = lambda: None, lambda: closed.append(True)
    transport = SimpleNamespace(open_websocket=lambda path, *_: paths.append(path) or link)
    assert pod_exec.run(SimpleNamespace(transport=transport), CONTAINER, ["cat"], 60.0, stdin).text == "out"
    assert (b"".join(part.removeprefix(b"\x00") for part in written), len(closed)) == (stdin, 1)
    streams = "stdin=true&" * bool(stdin) + "stdout=true&stderr=true"
    assert paths == [f"/api/v1/namespaces/ns/pods/pod/exec?container=box&command=cat&{streams}"]


@pytest.mark.parametrize(
    ("result", "reply"),
    [(exited(2), Reply(2, "no")), (NOT_STARTED, Reply(1, "not running")), (exited(142), None), (TIMEOUT, None)],
)
def test_ovsdb_command_outcome_is_unknown_after_timeout(commands, result, reply):
    commands.answers = [result]
    with nullcontext() if reply else pytest.raises(Inconclusive):
        assert ovsdb_commands.send_command(None, CONTAINER, NB, "kick", "cluster/kick") == reply


CHECKSUM, PACKED = hashlib.sha256(b"rows").hexdigest().encode(), base64.b64encode(gzip.compress(b"rows"))


@pytest.mark.parametrize(
    ("result", "damage", "reply"),
    [
        (printed(CHECKSUM + b" -\n" + PACKED), "", (0, "backup")),
        (printed(CHECKSUM + b" -\n" + PACKED), "cut", (1, "unreadable: cut")),
        (printed(CHECKSUM + b" -\n" + PACKED[:20]), "", (1, "corrupted")),
        (printed(b"0 -\n" + PACKED), "", (1, "failed checksum")),
        (exited(2), "", (2, "no")),
    ],
)
def test_backup_succeeds_only_if_file_arrives_intact(commands, tmp_path, monkeypatch, result, damage, reply):
    commands.answers = [result]
    monkeypatch.setattr(ovsdb_commands.backup_file, "find_damage", lambda *_: damage)
    actual = ovsdb_commands.backup(None, CONTAINER, NB, tmp_path / "backup")
    assert (actual.code, reply[1] in actual.text) == (reply[0], True)


def test_latest_raft_configuration_and_ovs_version_are_read_from_container(commands):
    old, new = (f'"servers":{{"{digit * 36}":"tcp:[10.0.0.{digit}]:6643"}}' for digit in "12")
    commands.answers = [printed(f"{old}\n{new}\n"), exited(1), printed("ovsdb-server (Open vSwitch) 3.1.4"), exited(1)]
    assert [ovsdb_commands.read_configuration(None, CONTAINER, NB) for _ in "12"] == [
        {"2" * 36: "tcp:[10.0.0.2]:6643"},
        {},
    ]
    assert [ovsdb_commands.read_ovs_version(None, CONTAINER) for _ in "12"] == ["3.1.4", ""]
    assert commands.sent[0][1][:2] == ["sh", "-c"]


# -- Polling --


def resume_rollouts(deployments):
    for item in deployments["items"]:
        item["spec"].pop("paused", None)


def test_wait_polls_every_two_seconds_and_at_deadline(lab, real):
    started, poll_times = lab.now(), []
    with pytest.raises(WaitTimeout):
        real.wait(lambda: poll_times.append(round(lab.now() - started, 3)), 4.5, "nothing")
    assert poll_times == [0, 2, 4, 4.5]


def test_unresponsive_server_gets_short_timeout_until_it_responds(scripted, commands):
    def poll(*answers):
        commands.answers, commands.sent = list(answers), []
        responded = scripted.view().report(NB, A).status is not None
        return responded, [round(seconds) for _, _, seconds in commands.sent[:2]]

    # While the server is unresponsive, the first query is the one that keeps running between polls.
    assert [poll(TIMEOUT), poll(TIMEOUT, TIMEOUT), poll(TIMEOUT), poll()] == [
        *((False, [30, 30]), (False, [30, 2])),
        *((True, [30, 2]), (True, [30, 30])),
    ]
    assert scripted.timing.election == scripted.view().report(NB, A).status.election_timer / 1000 + 4
    scripted.pause(CENTRAL)
    scripted.set_env("Deployment", CENTRAL, "OTHER", "1")
    edit_next_response(scripted, "list_namespaced_deployment", resume_rollouts)
    assert poll(TIMEOUT) == (True, [5, 5]), "during a rollout, a slow server's previous status should be reused"


def test_timeout_for_unresponsive_server_grows_with_response_time_of_others(lab, real):
    real.api.takes = {A: 3.0, B: 3.0, C: math.inf}
    real.view()
    started = lab.now()
    real.view()
    assert lab.now() - started == pytest.approx(2 + 2 * 3, abs=0.3)
    assert (real.timing.election, real.timing.restart) == (9, 60)


@pytest.mark.parametrize(("response_time", "delay"), [(20.0, 20.0), (math.inf, 0.0)])
def test_view_has_time_of_late_response_but_not_of_timeout(real, response_time, delay):
    real.api.takes, started = {C: response_time}, real.now()
    assert real.view().at == pytest.approx(started + delay)


def test_server_that_times_out_on_first_query_is_unresponsive_during_rollout(scripted, commands):
    scripted.pause(CENTRAL)
    scripted.set_env("Deployment", CENTRAL, "OTHER", "1")
    edit_next_response(scripted, "list_namespaced_deployment", resume_rollouts)
    commands.answers = [TIMEOUT]
    assert scripted.view().report(NB, A).error == "no answer"


def test_view_flags_ovn_central_if_external_template_change_is_pending(lab, real):
    real.pause(CENTRAL)
    assert not real.view().workload(CENTRAL).unsupported
    spec = {"paused": True, "template": {"spec": {"containers": [{"name": CENTRAL, "image": "another"}]}}}
    real.objects.patch("Deployment", "kube-system", CENTRAL, {"spec": spec})
    assert [item.name for item in real.view().workloads if item.unsupported] == [CENTRAL]


@pytest.mark.parametrize(
    ("min_ready", "updated", "behind"),
    [(30, 2, [C]), (30, 3, []), (0, 2, [C])],
    ids=["behind", "admission", "not our run"],
)
def test_pod_is_outdated_only_if_it_differs_and_rollout_is_incomplete(real, min_ready, updated, behind):
    def set_min_ready(listing):
        for item in listing["items"]:
            is_central = item["metadata"]["name"] == CENTRAL
            item["spec"]["minReadySeconds"], item["status"]["updatedReplicas"] = (
                (min_ready, updated) if is_central else (30, 0)
            )
        edit_next_response(real, "list_namespaced_pod", other_image)

    def other_image(listing):
        for item in listing["items"]:
            if item["spec"]["nodeName"] == C:
                item["spec"]["containers"][0]["image"] = "another"

    edit_next_response(real, "list_namespaced_deployment", set_min_ready)
    assert [pod.node for pod in real.view().pods if pod.behind] == behind


def test_view_queries_only_running_ovn_central_containers(real):
    def edit(listing):
        for pod in listing["items"]:
            if (pod["metadata"]["labels"]["app"], pod["spec"]["nodeName"]) == (CENTRAL, C):
                pod["status"]["containerStatuses"][0]["state"] = {"waiting": {}}
            elif pod["spec"]["nodeName"] == D:
                pod["status"]["containerStatuses"] = [{"name": CENTRAL, "state": {"running": {}}}]

    edit_next_response(real, "list_namespaced_pod", edit)
    assert {report.node for report in real.view().reports} == {A, B}


def test_backup_is_written_to_configured_directory(real, tmp_path, monkeypatch):
    monkeypatch.setattr(ovsdb_commands, "backup", lambda _api, _place, _database, path, _scratch, **_: path)
    assert real.backup(NB, A).parent == tmp_path


def test_database_file_of_follower_is_read_if_it_knows_no_leader(scripted, commands):
    status_text = scripted.status_text(
        NB, follower := next(item for item in (A, B) if item != scripted.view().leader(NB)[0])
    ).text
    leaderless = printed(re.sub(r"Leader: \w+", "Leader: unknown", status_text))
    commands.answers = [leaderless] if follower == A else [printed(scripted.status_text(NB, A).text), leaderless]
    scripted.view()
    commands.answers = [printed(f"{NB.file}\n"), printed("")]
    scripted.files(follower)
    assert commands.sent[-1][1][5:] == [NB.file]


def test_large_cluster_view_notices_label_removed_after_full_list(lab, real, monkeypatch):
    monkeypatch.setattr(list_cache, "MAX_UNCACHED_NODES", 3)
    real.label_node(D, *real.installation.label)
    real.view()
    real.label_node(D, real.installation.label[0], None)
    assert [node.name for node in real.view().labelled()] == [A, B, C]


def test_large_cluster_view_does_not_read_individual_nodes(real, monkeypatch):
    monkeypatch.setattr(list_cache, "MAX_UNCACHED_NODES", 3)
    real.view()
    intercept_once(real, "read_node", failing(403))
    assert len(real.view().nodes) == 4


def test_errors_name_missing_node_workload_or_unsupported_operation(real):
    with pytest.raises(BadInput, match=r"\bnode x\b"):
        real.status(NB, "x")
    with pytest.raises(StepFailed, match=r'daemonsets\.apps "x" not found'):
        real.rollout_status("ds", "x")
    with pytest.raises(StepFailed, match=f"-> move {NB.file} "):
        real.remove_directory(A, (NB.file,))


def test_delete_pods_ignores_pod_deleted_since_listing(real):
    edit_next_response(
        real, "list_namespaced_pod", lambda listing: listing.update(items=[{"metadata": {"name": "gone"}}])
    )
    assert real.delete_pods("ovs") == ("gone",)


def test_view_includes_only_ovn_central_monitor_and_client_workloads(real):
    def more(listing):
        client = next(item for item in listing["items"] if item["metadata"]["name"] == "kube-ovn-controller")
        for name, env in (("kube-ovn-monitor", None), ("coredns", None), ("web", [{"name": "PORT", "value": "1"}])):
            listing["items"].append(other := json.loads(json.dumps(client)))
            other["metadata"]["name"], other["spec"]["template"]["spec"]["containers"][0]["env"] = name, env

    edit_next_response(real, "list_namespaced_deployment", more)
    assert {item.name for item in real.view().workloads} == {
        CENTRAL,
        "kube-ovn-controller",
        "kube-ovn-monitor",
        "ovs-ovn",
    }


def test_view_shows_own_change_if_api_server_returns_stale_list(real):
    old = json.loads(json.dumps(real.api.request("apps", "list_namespaced_deployment", "kube-system")))
    real.scale(CENTRAL, 4)
    intercept_once(real, "list_namespaced_deployment", lambda _: old)
    central = real.view().workload(CENTRAL)
    assert (central.replicas, "NODE_IPS" in central.env) == (4, True)


def test_changes_are_not_applied_inside_dry_run_but_are_afterwards(lab, real):
    with real.dry_run():
        real.scale(CENTRAL, 4)
    assert (lab.view().workload(CENTRAL).replicas, real.api.has_sent_change) == (3, False)
    real.scale(CENTRAL, 4)
    assert (lab.view().workload(CENTRAL).replicas, real.api.has_sent_change) == (4, True)


def test_deletions_are_not_applied_inside_dry_run_but_are_afterwards(lab, real):
    pod = lab.view().central_pod(A)
    with real.dry_run():
        real.delete_node(D)
        real.delete_pod(pod.name)
    assert (lab.view().node(D).name, lab.view().central_pod(A), real.api.has_sent_change) == (D, pod, False)
    real.delete_node(D)
    assert lab.view().node(D) is None


@pytest.mark.parametrize(("body", "is_deleted"), [(None, False), ({}, True), ({"dryRun": ["All"]}, False)])
def test_lab_ignores_dry_run_in_query_if_deletion_has_body(lab, real, body, is_deleted):
    real.api.request("core", "delete_node", D, dry_run="All", body=body)
    assert (lab.view().node(D) is None) is is_deleted


def test_ovs_version_is_queried_again_after_failure(lab, scripted, commands):
    version = scripted.versions.ovs
    del scripted.versions
    commands.answers = [TIMEOUT]
    assert (scripted.view().versions.ovs, scripted.view().versions.ovs) == ("", "")
    lab.sleep(60)
    assert scripted.view().versions.ovs == version != ""


def test_script_checksums_are_read_once(lab, scripted, commands):
    del scripted.versions
    assert lab.view().versions.kube_ovn in scripted.view().versions.scripts.releases
    lab.sleep(60)
    scripted.view()
    assert sum(command[0] == "sha256sum" for _, command, _ in commands.sent) == 1


def test_script_checksums_are_queried_again_after_failure(lab, scripted, commands):
    del scripted.versions
    commands.answers = [ExecResult(ExecOutcome.DONE, 0, b"ovsdb-server (Open vSwitch) 3.7.1\n", b""), TIMEOUT]
    assert (scripted.view().versions.scripts, scripted.view().versions.scripts) == (None, None)
    lab.sleep(60)
    assert scripted.view().versions.scripts.releases


@pytest.mark.parametrize("release", ["v1.16.24", ""], ids=["other-release", "unknown"])
def test_scripts_in_pod_take_precedence_over_tag_if_they_are_known(lab, scripted, commands, release):
    del scripted.versions
    lines = format_checksums(find_checksums(release) if release else {"start-db.sh": "0" * 64}).splitlines(True)
    stderr = "".join(line for line in lines if line.startswith("sha256sum"))
    stdout = "".join(line for line in lines if line not in stderr)
    commands.answers = [TIMEOUT, ExecResult(ExecOutcome.NONZERO, 1, stdout.encode(), stderr.encode())]
    versions = scripted.view().versions
    assert versions.kube_ovn == (release or lab.view().versions.kube_ovn)
    assert bool(versions.scripts.releases) is bool(release)


def test_northd_probe_interval_is_queried_again_after_failure(lab, scripted, commands):
    view = scripted.view()
    view = replace(view, reports=tuple(replace(report, file_bytes=500 << 20) for report in view.reports))
    commands.answers = [TIMEOUT, printed('"7000"'), printed('"9000"')]
    intervals = []
    for seconds in (0, 2, 60, 60):
        lab.sleep(seconds)
        intervals.append(scripted._add_northd_probe(view).northd_probe_ms)
    assert intervals == [None, None, 7000, 7000]


def test_patch_is_skipped_if_object_already_has_desired_state(real):
    intercept_once(real, "patch", failing(403))
    real.patch_rollout(CENTRAL, min_ready_seconds=0)
    real.scale(CENTRAL, 3)
    assert not real.api.has_sent_change


def test_commands_return_error_reply_if_server_or_kubelet_is_not_running(lab, real):
    assert (real.status(NB, A).status.database, real.status(NB, D).status) == (NB.schema, None)
    assert (real.configuration(NB, D), real.kick(NB, D, "1234").code, real.api.has_sent_change) == ({}, 1, False)
    for ask in (lambda: real.set_aside(D, ("x",)), lambda: real.found_cluster(NB, D)):
        edit_next_response(real, "read_node", lambda node: node["status"].update(conditions=[]))
        reply = ask()
        assert reply.code == 255
        assert mentions(reply.text, D, "Ready")
    intercept_once(real, "list_namespaced_pod", lambda _: {"items": []})
    reply = real.remove_chassis(D)
    assert reply.code == 1
    assert mentions(reply.text, CENTRAL, "Ready")


def test_file_inspection_skips_non_databases_and_always_reads_requested_file(scripted, commands):
    def read(name):
        listing = printed(f"{NB.file}\n{NB.file}.aside-1\n{NB.header}\n")
        commands.answers, commands.sent = (
            [listing, printed(f"== {NB.file}\nexit 0\n== {NB.file}.aside-1\nexit 0\n")],
            [],
        )
        scripted.files(name)
        return [command[5:] for _, command, _ in commands.sent[1:]]

    assert read(B) == [[NB.file, f"{NB.file}.aside-1"]]
    scripted.view()
    assert (read(B), read(f"{B}/{NB.file}.aside-1")) == ([], [[f"{NB.file}.aside-1"]])


# -- Database directories --


@pytest.mark.parametrize("source", ["", "old"])
def test_bootstrap_uses_requested_source_file(scripted, commands, source):
    commands.answers = [printed("kept")]
    assert scripted.found_cluster(NB, D, source) == Reply(0, "kept")
    assert commands.sent[-1][1][-2:] == [source or NB.file, "172.18.0.6"]


@pytest.mark.parametrize(
    ("answers", "code"), [([exited(3)], 3), ([NOT_STARTED] * 2, 1), ([NOT_STARTED, printed("")], 0)]
)
def test_helper_pod_retries_command_that_did_not_start_and_is_deleted_afterwards(
    lab, scripted, commands, answers, code
):
    for change in (lambda: scripted.set_aside(D, ("x",)), lambda: scripted.found_cluster(NB, D)):
        commands.answers = list(answers)
        intercept_once(scripted, "delete", failing(503))
        assert (change().code, commands.answers) == (code, [])
        assert not scripted.objects.list("Pod", "kube-system", "app=ovnswap-files")


@pytest.mark.parametrize(
    ("status", "reason", "seconds"),
    [
        ({"phase": "Failed", "reason": "Evicted"}, "Evicted", 0),
        ({"phase": "Pending"}, "Pending", 90),
        ({"phase": "Succeeded", "containerStatuses": [{"name": "x"}, {"name": "y", "state": {"x": {}}}]}, "unknown", 0),
    ],
)
def test_helper_pod_start_failure_reports_reason(monkeypatch, status, reason, seconds):
    slept = []
    monkeypatch.setattr(node_directory, "time", SimpleNamespace(monotonic=lambda: sum(slept), sleep=slept.append))
    api, where = SimpleNamespace(find=lambda *_: {"status": status}), SimpleNamespace(namespace="ns")
    with pytest.raises(StepFailed) as raised:
        node_directory.NodeDirectories(api, where, None, may_create=True)._wait_until_running("pod", A)
    assert (raised.value.seen.rpartition(": ")[2], sum(slept)) == (reason, seconds)


def test_helper_pod_has_host_network_no_token_and_no_grace_period():
    spec = node_directory.pod_body("pod", SimpleNamespace(image="ovn"), {}, A, "/etc")["spec"]
    names = "hostNetwork", "automountServiceAccountToken", "enableServiceLinks", "terminationGracePeriodSeconds"
    assert [spec[name] for name in names] == [True, False, False, 0]


def test_files_are_listed_in_running_pod_that_mounts_whole_directory(commands):
    def pod(name, node=A, path="/ovn/", runs=True, **mount):
        box = {"name": "box", "volumeMounts": [{"name": "it", "mountPath": "/in", **mount}]}
        volumes = [{"name": "it", "hostPath": {"path": path}}, {"name": "secret"}]
        status = {"containerStatuses": [{"name": "box", "state": {"running" if runs else "waiting": {}}}]}
        spec = {"nodeName": node, "volumes": volumes, "containers": [{"name": "bare"}, box]}
        return {"metadata": {"name": name, "namespace": "ns"}, "spec": spec, "status": status}

    bare = {"metadata": {}, "spec": {"nodeName": A, "containers": []}}
    others = [bare, pod("1", B), pod("2", path="/etc"), pod("3", subPath="x"), pod("4", runs=False)]
    directories = node_directory.NodeDirectories(None, SimpleNamespace(directory="/ovn"), None, may_create=False)
    commands.answers = [printed("b\na\n"), exited(1)]
    assert [directories.list_files(A, [*others, pod("pod")]) for _ in "12"] == [("a", "b"), None]
    assert (commands.sent[0][0], commands.sent[0][1][-1]) == (CONTAINER, "/in")


# -- Lock --

ELSEWHERE = {"metadata": {"annotations": {"ovnswap/run-id": "theirs", "ovnswap/host": "elsewhere"}}}


def test_parse_holder_uses_defaults_for_lease_written_by_other_program(api):
    assert lease.parse_holder({"metadata": {}}, api) is None
    holder = lease.parse_holder({"metadata": {}, "spec": {"holderIdentity": "x"}}, api)
    assert holder == lease.LeaseHolder("x", "x", "an unknown host", 0, "", "1970-01-01T00:00:00Z", 0.0, lease.TTL)
    assert [replace(holder, seconds_since_renewal=age).is_valid for age in (-60, -59, 59, 60)] == [
        False,
        True,
        True,
        False,
    ]
    assert [replace(holder, host=socket.gethostname(), pid=pid).is_active for pid in (0, 1)] == [True, True]
    odd = {
        "metadata": {"annotations": {"ovnswap/pid": "?"}},
        "spec": {"holderIdentity": "x", "leaseDurationSeconds": 9},
    }
    assert lease.parse_holder(odd, api) == replace(holder, ttl=9)


@pytest.mark.parametrize(
    ("status", "error", "seconds"), [(409, Locked, 5), (503, OvnswapError, 4), (403, Refused, 0)], ids=str
)
def test_acquire_retries_conflicts_and_transient_errors_but_not_forbidden(lab, real, status, error, seconds):
    real.close()
    ask, started = real.api.request, lab.now()
    real.api.request = lambda *words, **more: failing(status)(0) if "replace" in words[1] else ask(*words, **more)
    with pytest.raises(OvnswapError) as raised:
        real.acquire("next")
    assert (raised.type, round(lab.now() - started)) == (error, seconds)


def test_lease_shows_current_step_immediately_and_describes_holder(real):
    real.lock.current_step = "3 of 9"
    holder = replace(lease.read(real.api, "kube-system"), user="wang", host="here", pid=7, acquired_at="noon")
    renewed, expired = (replace(holder, seconds_since_renewal=age).describe() for age in (-3, 70))
    assert mentions(renewed, "wang", "here", "this-run", "noon", "3 of 9")
    assert (numbers_in(renewed), numbers_in(expired)) == ([7, 3, 9, 0], [7, 3, 9, 70])
    assert ("expired" in renewed, "expired" in expired) == (False, True)
    assert lease._format_microtime(datetime(2026, 1, 1)) == "2026-01-01T00:00:00.000000Z"


def test_daemon_thread_renews_lease_every_fifteen_seconds(real, monkeypatch):
    real.close()
    lock, threads, happened = lease.LeaseLock(real.api, "kube-system", "next"), [], []
    monkeypatch.setattr(lease.threading, "Thread", lambda **given: SimpleNamespace(start=lambda: threads.append(given)))
    lock.acquire()
    lock._wake = SimpleNamespace(
        wait=happened.append, **{name: partial(happened.append, name) for name in ("clear", "set")}
    )
    lock._renew = lambda: happened.append("renewed") or lock.release()
    threads[0]["target"]()
    assert (threads[0]["daemon"], happened) == (True, [15, "clear", "renewed", "set"])


@pytest.mark.parametrize(("status", "error", "tries"), [(409, Locked, 5), (403, Refused, 1)], ids=str)
def test_stop_request_is_tried_five_times_on_conflict(real, status, error, tries):
    ask, sent = real.api.request, []
    real.api.request = lambda *words, **more: failing(status)(sent.append(1)) if "replace" in words[1] else ask(*words)
    with pytest.raises(error):
        lease.request_stop(real.api, "kube-system", "this-run", "wang")
    assert len(sent) == tries


def test_released_lock_is_not_renewed_even_if_release_request_failed(real):
    lock = real.lock
    intercept_once(real, "replace", failing(503))
    real.close()
    lock.current_step = "late"
    assert lease.read(real.api, "kube-system").step == ""


def test_takeover_of_expired_lease_waits_only_once_if_response_is_lost(lab, real):
    def lost(send):
        send()
        raise ApiRequestError(0, "reset", sent=True)

    real.lock._stop.set()
    lab.kube.store.patch(*LEASE, ELSEWHERE)
    lab.sleep(lease.TTL + 1.0)
    intercept_once(real, "replace", lost)
    started = lab.now()
    assert real.acquire("next").run_id == "theirs"
    assert lab.now() - started < lease.TTL + 5


def test_acquire_fails_if_other_run_took_lease_after_lost_response(lab, real):
    def lost(send):
        send()
        lab.kube.store.patch(*LEASE, ELSEWHERE)
        raise ApiRequestError(0, "reset", sent=True)

    real.close()
    intercept_once(real, "replace", lost)
    with pytest.raises(Locked, match="run theirs"):
        real.acquire("next")


def test_close_does_not_release_lease_held_by_other_run(lab, real):
    lab.kube.store.patch(*LEASE, ELSEWHERE)
    real.close()
    assert lease.read(real.api, "kube-system").run_id == "theirs"


def test_run_does_not_reacquire_lease_released_by_operator(lab, real):
    assert lease.release(real.api, "kube-system", "this-run").run_id == "this-run"
    lab.sleep(lease.RENEW_INTERVAL)
    with pytest.raises(StepFailed, match=r"\breleased\b.*ovnswap lock show"):
        real.scale(CENTRAL, 2)
    with pytest.raises(BadInput, match="-> ovnswap lock show"):
        lease.request_stop(real.api, "kube-system", "this-run", "wang")


def test_change_waits_one_minute_for_lease_renewal_before_failing(lab, real):
    real.api.request = lambda *_, **_options: failing(503)(0)
    lab.sleep(lease.TTL - lease.RENEW_INTERVAL / 2 - 1)
    real.check_can_change()
    lab.sleep(2.0)
    started = lab.now()
    with pytest.raises(lease.NotRenewed):
        real.check_can_change()
    assert lab.now() - started == pytest.approx(60.5, abs=0.6)


# -- Large clusters --


def object_snapshot(cluster, **status):
    view = build_cluster(cluster).view
    workloads = tuple(replace(item, **status) if item.kind == "DaemonSet" else item for item in view.workloads)
    return ObjectSnapshot(view.nodes, view.pods, workloads, {})


NEW = "1, told agents ab"


@pytest.mark.parametrize(
    ("listed", "status", "rolled_out", "seconds", "old"),
    [
        ("1", {"updated": 3}, True, 0, ""),
        ("1", {"updated": 3}, False, 0, "abc"),
        ("1", {"updated": 3}, None, 0, "abc"),
        ("1", {"updated": 2}, True, 299, "abc"),
        ("1", {"updated": 2}, True, 300, None),
        ("1, client-unready agents a", {"ready": 2}, True, 0, "abc"),
        ("1, client-terminating agents a", {"updated": 3}, True, 0, ""),
        (f"{NEW}, restarted agents abc, client-unready agents a", {"max_surge": 1}, True, 0, ""),
        (f"{NEW}, restarted agents abc, client-terminating agents a", {"max_surge": 1}, True, 0, ""),
        (f"{NEW}, restarted agents abc", {"replicas": 4}, True, 0, ""),
        (NEW, {}, True, 0, "abc"),
        (f"{NEW}, restarted agents ab, kubelet-down c, told agents a", {"updated": 2}, True, 300, "c"),
        (f"{NEW}, restarted agents ab, kubelet-down c, told agents a", {"updated": 1}, True, 0, None),
    ],
)
def test_cache_treats_ovs_pods_as_restarted_only_if_daemonset_status_confirms_it(
    monkeypatch, listed, status, rolled_out, seconds, old
):
    """``old`` lists the nodes whose ovs-ovn pod is outdated or unready. None means that a full list is needed."""
    monkeypatch.setattr(list_cache.kube_objects, "is_rolled_out", lambda item: item["done"])
    objects = SimpleNamespace(find=lambda *_: None if rolled_out is None else {"done": rolled_out})
    big = list_cache.LargeClusterCache(objects, "ns", 0.0, full_list := object_snapshot(listed))
    now = object_snapshot(NEW, **status)._replace(nodes=full_list.nodes, pods=())
    merged = [big.merge_into(now, set(), (), at) for at in (0, seconds)][-1]
    new = now.workloads[1].env
    assert old == (merged and "".join(p.node for p in merged.pods if not (p.env == new and p.ready and p.active)))


@pytest.mark.parametrize(
    ("now", "is_restarting"),
    [
        (f"{NEW}, restarted agents c", False),
        (NEW, True),
        (f"{NEW}, client-without-pods agents", True),
        (f"{NEW}, restarted agents c, client-unready agents c", True),
        (f"{NEW}, kubelet-down c", False),
        (f"{NEW}, client-unready agents c, node-unlisted c", False),
    ],
)
def test_cache_polls_ready_node_until_its_ovs_pod_is_replaced(monkeypatch, now, is_restarting):
    view = build_cluster(now).view
    pods = [{"spec": {}, "pod": pod} for pod in view.pods_of("ovs") if pod.node == "c"]
    read = SimpleNamespace(
        parse_pod=lambda item, *_: item["pod"], parse_node=lambda item, _: item, container_with_variable=lambda *_: ""
    )
    monkeypatch.setattr(list_cache, "kube_objects", read)
    objects = SimpleNamespace(list=lambda *_: pods, find=lambda *where: view.node(where[-1]))
    assert list_cache.LargeClusterCache(objects, "ns", 0.0, object_snapshot(NEW))._is_restarting("c") == is_restarting
