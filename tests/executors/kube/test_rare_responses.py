"""Tests for rare API responses and cluster states. Mutation testing showed that other tests do not cover them."""

# ruff: noqa: F811
import errno
import json
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest

from harness.cluster import CENTRAL, Database, NodeFiles, run_record
from harness.cluster.client_history import Write
from harness.cluster.names import MONITOR
from harness.cluster.run_record import RunRecord
from harness.errors import StepFailed
from harness.executor import Reply
from harness.executors.backend import ApiRequestError
from harness.executors.base import ObjectPatcher, is_rolling
from harness.executors.kube import lease, pod_exec
from harness.procedures.steps import ClearFiles, ConfirmEnd, MoveMonitor, Remove, RollNextPod, Scale, StopCentral
from harness.procedures.steps.projection import with_central_pods, with_workload
from harness.runner import journal, write_probe
from harness.runner.write_probe import ProbeHistory, WriteProbe
from tests.support.messages import mentions
from tests.support.operations.api_faults import edit_next_response, failing, intercept_once
from tests.support.operations.backend_adapter import lab, real  # noqa: F401

NB, SB = Database.NB, Database.SB
THIRD, SPARE = "kube-ovn-control-plane3", "kube-ovn-control-plane4"


def test_changes_fail_after_lease_is_deleted(lab, real) -> None:
    lab.kube.store.delete("Lease", "kube-system", lease.LEASE_NAME)
    lab.sleep(lease.RENEW_INTERVAL)
    with pytest.raises(StepFailed, match=r"\bdeleted\b.*ovnswap lock show"):
        real.scale(CENTRAL, 2)


def test_stop_request_succeeds_despite_conflict_with_lease_renewal(lab, real) -> None:
    intercept_once(real, "replace", failing(409))
    lease.request_stop(real.api, "kube-system", "this-run", "wang")
    lab.sleep(lease.RENEW_INTERVAL)
    assert real.lock.stop_requested_by == "wang"


def test_delete_pod_fails_if_forbidden_but_not_if_pod_is_already_deleted(lab, real) -> None:
    name = lab.view().central_pod(THIRD).name

    def delete_without_response(_send):
        lab.kube.store.delete("Pod", "kube-system", name, grace=0)
        raise ApiRequestError(0, "connection reset", sent=True)

    intercept_once(real, "delete", failing(403))
    with pytest.raises(StepFailed, match=rf"{name}: .*\(.*\b(permission|RBAC)\b"):
        real.delete_pod(name)
    intercept_once(real, "delete", failing(404))
    real.delete_pod(name)
    intercept_once(real, "delete", delete_without_response)
    real.delete_pod(name)


def test_patch_is_retried_after_conflict(lab, real) -> None:
    intercept_once(real, "patch", failing(409))
    real.scale(CENTRAL, 4)
    assert lab.view().workload(CENTRAL).replicas == 4


def test_view_shows_external_change_made_after_own_patch(lab, real) -> None:
    real.scale(CENTRAL, 4)
    lab.kube.store.patch("Deployment", "kube-system", CENTRAL, {"spec": {"replicas": 5}})
    assert real.view().workload(CENTRAL).replicas == 5


def test_pod_with_waiting_container_is_not_queried(lab, real) -> None:
    pods = [json.loads(json.dumps(item)) for item in real.objects.list("Pod", "kube-system", f"app={CENTRAL}")]
    pods[0]["status"]["containerStatuses"][0]["state"] = {"waiting": {"reason": "CrashLoopBackOff"}}
    assert set(real._central_pods_by_node(pods)) == {item["spec"]["nodeName"] for item in pods[1:]}


def test_exec_failure_without_details_reports_its_message() -> None:
    result = pod_exec.parse_result(b"", b"", b'{"status": "Failure", "message": "container not found"}')
    assert (result.verdict, result.error) == (pod_exec.ExecOutcome.NOT_STARTED, "container not found")


def test_renaming_files_waits_for_helper_pod_that_has_no_container_status_yet(real) -> None:
    intercept_once(real, "read_namespaced_pod", lambda read: {**read(), "status": {"phase": "Pending"}})
    assert real.set_aside(SPARE, (NB.file,)) == Reply(0, "no files found")


def test_remove_step_picks_server_id_from_status_if_address_has_two_ids(lab) -> None:
    view = lab.view()
    step = Remove(NB, view.node(THIRD).address)
    entry = step.entry(view)
    in_file = {f"{entry.sid4}-listed": entry.address, "zzzz-other": entry.address}
    executor = SimpleNamespace(configuration=lambda *_: in_file)
    assert step.full_sid(executor, replace(view, reports=()), "", entry) == f"{entry.sid4}-listed"


def test_clear_files_names_directory_to_clear_if_node_was_deleted(lab, monkeypatch) -> None:
    monkeypatch.setattr(lab, "files", lambda node: NodeFiles(node, None))
    monkeypatch.setattr("harness.procedures.steps.nodes.BOOT_TIMEOUT", 1.0)
    assert mentions(
        ClearFiles("gone", "10.0.0.9", "/etc/origin/ovn").act(lab, lab.view()).text, "gone", "/etc/origin/ovn"
    )


def test_move_monitor_deletes_monitor_pod_on_old_node(lab) -> None:
    view, deleted = lab.view(), []
    monitor = replace(view.central_pod(THIRD), name="monitor", app=MONITOR)
    MoveMonitor(THIRD).act(SimpleNamespace(delete_pod=deleted.append), replace(view, pods=(*view.pods, monitor)))
    assert deleted == ["monitor"]


def test_final_check_prints_ovn_db_ips_command_if_client_workloads_are_unknown(lab, monkeypatch) -> None:
    view = lab.view()
    monkeypatch.setattr(type(view), "knows", lambda *_: False)
    assert any("OVN_DB_IPS" in line for line in ConfirmEnd(view.node_ips).commands(view))


def test_journal_read_counts_lines_that_are_not_events(tmp_path) -> None:
    path = tmp_path / "journal.jsonl"
    path.write_text('{"event": "run"}\n{"steps": 3}\n[]\n')
    assert journal.read(path) == ([{"event": "run"}], 2)


def test_write_probe_gap_lasts_until_acknowledgement_or_end_of_run() -> None:
    writes = Write(NB, "1", 1.0, 2.0), Write(SB, "1", 1.0, 4.0), Write(NB, "2", 5.0, None)
    assert ProbeHistory(0.0, 9.0, writes).gaps(NB) == [(1.0, 2.0), (5.0, 9.0)]


@pytest.mark.parametrize("answer", [Reply(0, '[{"error":"not leader"}]'), Reply(1, "")])
def test_probe_retries_failed_write_on_next_member_then_waits(lab, answer) -> None:
    """The probe tries the three members without a delay, because a delay would be measured as part of a stall."""
    view, queried_pods, waits = lab.view(), [], []

    def run(pod, _command, _seconds):
        queried_pods.append(pod)
        return answer if len(queried_pods) <= 3 else Reply(0, '[{"count":1}]')

    def wait(seconds):
        waits.append((len(queried_pods), seconds))

    writes = WriteProbe(lab, "kube-1", run, lambda: None)
    writes._stop_requested = SimpleNamespace(wait=wait, is_set=lambda: len(queried_pods) > 4 or len(waits) > 1)
    writes._write(NB, 7.0)
    assert queried_pods[0] == view.central_pod(view.leader(NB)[0]).name
    assert len(set(queried_pods[:3])) == 3
    assert waits == [(3, write_probe.RETRY_DELAY), (4, 7.0)]
    assert writes.history().acknowledged(NB) == ("1",)


def test_pausing_rollout_requires_lock_unless_it_undoes_own_resume(real) -> None:
    real.resume(CENTRAL)
    real.pause(CENTRAL)
    real.close()
    with pytest.raises(StepFailed, match=r"does not hold .*\block\b"):
        real.pause(CENTRAL)


def test_journal_raises_on_full_disk_only_before_first_step(tmp_path, monkeypatch) -> None:
    def full(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    warnings = []
    with journal.FileJournal(tmp_path / "journal.jsonl", warnings.append) as written:
        written.record("run")
        with monkeypatch.context() as patch:
            patch.setattr(written, "_write", full)
            with pytest.raises(OSError, match="No space"):
                written.record("step")
        written.record("step")
        monkeypatch.setattr(written, "_write", full)
        written.record("step-done")
        written.record("finished")
    assert len(warnings) == 1


@pytest.mark.parametrize("is_up", [True, False])
def test_roll_step_suggests_scaling_up_for_member_without_pod_only_if_node_is_ready(lab, is_up: bool) -> None:
    view = lab.view()
    view = with_workload(view, replace(view.workload(CENTRAL), replicas=2))
    view = with_central_pods(view, (pod for pod in view.pods_of(CENTRAL) if pod.node != THIRD))
    view = replace(view, nodes=tuple(replace(item, ready=is_up) if item.name == THIRD else item for item in view.nodes))
    with pytest.raises(StepFailed, match=f"{THIRD}.*kubectl scale .*--replicas=3") if is_up else nullcontext():
        RollNextPod(1, 3).while_waiting(lab, view)


def test_predicted_view_has_no_replicas_after_stop_and_unready_pod_after_scale_up(lab) -> None:
    stopped = StopCentral(("nb", "sb"), ()).after(lab.view())
    assert stopped.workload(CENTRAL).replicas == 0
    assert [pod.ready for pod in Scale(CENTRAL, 1).after(stopped).pods_of(CENTRAL)] == [False]


def test_patch_reports_http_422_as_invalid_change(real) -> None:
    intercept_once(real, "patch", failing(422))
    with pytest.raises(StepFailed, match=r"\(.*\binvalid\b.*\)"):
        real.scale(CENTRAL, 4)


def test_node_with_two_addresses_uses_address_in_node_ips(lab, real) -> None:
    second = {"type": "InternalIP", "address": "10.0.0.9"}
    edit_next_response(real, "list_node", lambda listing: listing["items"][0]["status"]["addresses"].insert(0, second))
    assert real.view().nodes[0].address in lab.view().node_ips


@pytest.mark.parametrize("meta", [{"labels": {}}, {"deletionTimestamp": "2026-01-01T00:00:00Z"}])
def test_exec_skips_debug_copies_and_terminating_pods(real, meta) -> None:
    def add(listing) -> None:
        pod = next(item for item in listing["items"] if item["metadata"]["labels"]["app"] == CENTRAL)
        other = {**pod, "metadata": {**pod["metadata"], "name": "other", **meta}}
        listing["items"].insert(0 if "deletionTimestamp" in meta else len(listing["items"]), other)

    real.directories._may_create = False
    edit_next_response(real, "list_namespaced_pod", add)
    assert "Role: " in real.status_text(NB, THIRD).text
    edit_next_response(real, "list_namespaced_pod", add)
    assert NB.file in real.files(THIRD).names


def test_only_file_saved_by_recovery_is_read_if_server_has_leader(real, monkeypatch) -> None:
    read, last_copy = [], f"{NB.file}.last-copy-26b37dad-1"
    listing = SimpleNamespace(ok=True, stdout_text=f"{NB.file}\n{last_copy}\n")
    monkeypatch.setattr(real.directories, "_run_in_existing_pod", lambda *_: listing)
    monkeypatch.setattr(real.directories, "_read_files", lambda _node, _pods, names: read.extend(names) or [])
    real.view()
    real.files(THIRD)
    assert read == [last_copy]


def test_acquire_increments_lease_transitions(lab, real) -> None:
    real.close()
    real.acquire("run-2")
    assert lab.kube.store.get("Lease", "kube-system", lease.LEASE_NAME)["spec"]["leaseTransitions"] == 2


def test_helper_pod_runs_as_root_and_reports_start_failure(real) -> None:
    def fail(pod) -> None:
        assert pod["spec"]["containers"][0]["securityContext"] == {"runAsUser": 0}
        pod["status"] = {"phase": "Failed", "containerStatuses": [{"name": "files", "state": state}]}

    state = {"waiting": {"reason": "ImagePullBackOff"}}
    edit_next_response(real, "read_namespaced_pod", fail)
    with pytest.raises(StepFailed, match=f"{SPARE}.*ImagePullBackOff"):
        real.set_aside(SPARE, (NB.file,))


@pytest.mark.parametrize(("breaks", "verdict", "ends"), [(True, "broken", 0.5), (False, "timeout", 3.0)])
def test_exec_reads_until_connection_breaks_or_deadline_passes(monkeypatch, breaks, verdict, ends):
    """The sender never pauses, so the deadline must be checked between messages."""
    clock, job, joined = [0.0], pod_exec.ExecJob.__new__(pod_exec.ExecJob), []

    def receive(**_options: bool) -> tuple[int, bytes]:
        clock[0] += 0.5
        if breaks:
            raise ConnectionResetError
        return pod_exec.ABNF.OPCODE_BINARY, b"\x01output"

    monkeypatch.setattr(pod_exec, "time", SimpleNamespace(monotonic=lambda: clock[0]))
    job._deadline = job._timeout = 3.0
    job._result = job._read_output(SimpleNamespace(settimeout=lambda _seconds: None, recv_data=receive))
    job._thread = SimpleNamespace(join=joined.append)
    assert (job.result().verdict.value, clock[0], joined) == (verdict, ends, [3.5 - ends])


def test_exec_failure_without_message_reports_its_code() -> None:
    assert "500" in pod_exec.parse_result(b"", b"", b'{"status": "Failure", "code": 500}').error


def test_recreated_deployment_is_accepted_despite_lower_generation() -> None:
    def deployment(uid: str, generation: int) -> dict:
        return {"metadata": {"name": CENTRAL, "uid": uid, "generation": generation}}

    changer = ObjectPatcher(SimpleNamespace(lock=object()), "kube-system")
    changer.set_baseline("Deployment", deployment("ours", 7))
    assert changer.newest_version("Deployment", deployment("ours", 1)) == deployment("ours", 7)
    assert changer.newest_version("Deployment", deployment("new", 1)) == deployment("new", 1)


def test_rollout_is_not_in_progress_if_last_outdated_pod_is_terminating(lab) -> None:
    view = lab.view()
    old = replace(view.central_pod(THIRD), env={"NODE_IPS": "old"}, template="old")
    assert is_rolling(view.workloads, [old])
    assert not is_rolling(view.workloads, [replace(old, terminating=True)])


def test_lock_writes_current_step_only_to_own_run_record(lab, real) -> None:
    earlier = RunRecord("earlier", "add", SPARE, state="done", step="31/31 last")
    real.lock.current_step = "2/25 back up"
    real.lock.save_runs((earlier, RunRecord(real.lock.run_id, "remove", THIRD)))
    notes = lab.kube.store.get("Lease", "kube-system", lease.LEASE_NAME)["metadata"]["annotations"]
    steps = {item.run_id: item.step for item in run_record.load(notes[run_record.ANNOTATION])}
    assert steps == {"earlier": "31/31 last", real.lock.run_id: "2/25 back up"}
