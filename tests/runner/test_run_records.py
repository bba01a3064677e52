"""Tests for the outputs of a run: the journal, the recording, the write probe and the events sent to the monitor."""

import hashlib
import json
import os
import re
from dataclasses import dataclass, replace
from types import SimpleNamespace

import pytest

from harness.cluster import CENTRAL, DATABASES
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.runs.recording import MarkKind, RecordedMessage
from harness.errors import Interrupted, Refused, StepFailed, WaitTimeout
from harness.executor import Capability, Reply
from harness.invariants import Monitor, RunContext
from harness.operations.journals import AuditTrail
from harness.procedures import steps
from harness.procedures.plan import Plan, Target
from harness.runner import Progress, RunResult, run, write_probe
from harness.runner.journal import FileJournal
from harness.runner.recorder import RunRecorder
from harness.runner.runner import StepOutcome
from harness.runner.session import MonitoredExecutor, ObservedExecutor, Observer, end_state, last_copies
from harness.runner.write_probe import ProbeHistory, WriteProbe
from tests.support.cluster_descriptions import AT, build_cluster
from tests.support.stub_executor import StubExecutor
from tests.support.views import A, B, C, healthy

NB, SB = DATABASES
OLD_NODE = Target(C, "172.18.0.5")


def plan_of(*plan_steps, **more):
    return replace(Plan("guarded", "remove", OLD_NODE, None, plan_steps), **more)


def progress(kind, number=1, step=steps.ListPods(), text=""):  # noqa: B008
    return Progress(kind, number, 2, step, 2.0, text)


@dataclass(frozen=True)
class _Ends(steps.Step):
    error: str
    paused: bool = False

    def act(self, executor, view):
        while hasattr(executor, "inner"):
            executor = executor.inner
        executor.cluster.put_workload(CENTRAL, paused=self.paused)
        raise {error_type.__name__: error_type for error_type in (Refused, StepFailed, KeyboardInterrupt)}[self.error](
            "no"
        )


def run_until_error(error, cluster, *, stays_paused=False, **more):
    executor = StubExecutor(cluster, still=True)
    with pytest.raises((StepFailed, Interrupted)) as raised:
        run(executor, plan_of(steps.PauseRollout(CENTRAL), _Ends(error.__name__, stays_paused), **more))
    return executor.mutations, raised.value


# -- the runner -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("addresses", "paused"), [("172.18.0.3", True), ("172.18.0.3,172.18.0.4,172.18.0.5", False)])
@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_failed_run_does_not_pause_rollout_that_is_paused_or_finished(addresses, paused):
    cluster = healthy(3).rollout_halfway((addresses,), ())
    assert run_until_error(StepFailed, cluster, stays_paused=paused)[0] == []


@pytest.mark.parametrize(
    ("more", "can_roll_back"),
    [({"verb": "add", "old": None, "new": OLD_NODE}, True), ({"old": Target("172.18.0.5", "172.18.0.5")}, False)],
    ids=["an addition", "a member without a node"],
)
def test_rollback_is_suggested_only_if_target_has_node(more, can_roll_back):
    assert ("abort --rollback" in run_until_error(KeyboardInterrupt, healthy(3), **more)[1].todo) == can_roll_back


def test_error_for_single_refusal_does_not_mention_further_refusals():
    with pytest.raises(Refused) as raised:
        run(StubExecutor(healthy(3)), plan_of(checks=(Check("ALIVE", REFUSED, "c is down"),)))
    assert raised.value.seen == "ALIVE: c is down"


def test_kick_with_empty_response_counts_as_kick():
    kicks = [StepOutcome(1, steps.Remove(NB, "10.0.0.9"), "done", 0, 0, reply) for reply in ("", "already removed")]
    assert RunResult(plan_of(), tuple(kicks), 0, 0).kicks == 1


# -- the journal ------------------------------------------------------------------------------------------------------


def test_journal_writes_run_fields_once_and_keeps_non_ascii_text(tmp_path):
    with FileJournal(tmp_path / "journal") as journal:
        journal.run_fields = {"who": "王"}
        journal.record("run")
        journal.record("step")
        journal.record_without_timestamp("margin", servers=1)
        journal.close()
    text = re.sub(r', "time": "[-0-9T:.]+Z"', "", journal.path.read_text(encoding="utf-8"))
    assert text == '{"event": "run", "who": "王"}\n{"event": "step"}\n{"event": "margin", "servers": 1}\n'


@pytest.mark.parametrize(("complain", "before", "missing"), [(None, "step", 1), (print, "run", 0)])
def test_journal_write_error_is_raised_without_callback_or_before_first_step(
    tmp_path, monkeypatch, complain, before, missing
):
    with FileJournal(tmp_path / "journal", complain) as journal, monkeypatch.context() as patch:
        journal.record(before)
        patch.setattr("harness.runner.journal.os", SimpleNamespace(write=lambda *_: os.close(-1)))
        with pytest.raises(OSError, match="Bad file"):
            journal.record("step")
        assert len(journal.unwritten_lines) == missing


def test_audit_trail_records_checksum_and_log_index_of_backup(tmp_path):
    (path := tmp_path / "copy").write_bytes(b"rows")
    recorded, view = [], build_cluster("3, lagging nb b, cut-off nb c 3").view
    audit = AuditTrail(None, lambda _event, **values: recorded.append(values))
    for kind in ("started", "waiting", "done"):
        audit.record_progress(progress(kind, 2, steps.Backup(NB), str(path)), view)
    audit.record_progress(progress("done", 3, text=str(path)), view)
    audit.record_progress(progress("done", 4, steps.Backup(NB), "in a lab"), view)
    assert recorded == [
        {"database": "nb", "path": str(path), "sha256": hashlib.sha256(b"rows").hexdigest(), "index": 99}
    ]


def test_audit_trail_records_status_text_or_error_of_each_server():
    recorded, executor = [], SimpleNamespace(status_text=lambda database, node: Reply(0, f"{database} of {node}"))
    AuditTrail(executor, lambda _event, text, **_: recorded.append(text)).record_statuses(
        "after", build_cluster("2, down sb b").view
    )
    assert recorded == ["nb of a", "nb of b", "sb of a", "connection refused"]


# -- the recording ----------------------------------------------------------------------------------------------------


def test_recorder_journals_changes_of_server_state_and_tolerance():
    recorded = []
    recorder = RunRecorder(lambda event, **values: recorded.append((event, *values.values())))
    recorder.observe(build_cluster("3, unasked sb c").view)
    recorded.clear()
    recorder.observe(build_cluster("3, unasked sb c, down nb c").view)
    assert recorded == [("server", "nb", "c", AT["c"], 1000.0, "", 0, "", ()), ("margin", "nb", 1000.0, 0)]


def test_timeline_has_no_row_for_server_that_was_never_queried():
    recorder = RunRecorder()
    recorder.observe(build_cluster("3, unasked sb c").view)
    lanes = recorder.recording("sim", "", ()).server_timelines
    assert " ".join(f"{lane.database}-{lane.node}" for lane in lanes) == "nb-a nb-b nb-c sb-a sb-b"


def test_recording_groups_steps_by_run_attempt_including_unfinished_attempt():
    recorder = RunRecorder()
    for kind in ("started", "failed"):
        recorder.record_progress(progress(kind))
    recorder.end_attempt("stopped")
    recorder.record_progress(progress("started", 2))
    recording = recorder.recording("sim", "", ())
    attempt_steps = [
        [(step.number, step.title, step.outcome) for step in attempt.steps] for attempt in recording.attempts
    ]
    title = progress("started").step.title
    assert (attempt_steps, recording.ended) == ([[(1, title, "failed")], [(2, title, "begun")]], 0.0)
    assert recorder.recording("sim", "", ()).attempts == recording.attempts


def test_recorder_keeps_messages_within_five_seconds_of_fault():
    recorder = RunRecorder()
    recorder.record_event(10.0, MarkKind.FAULT, "crash")
    for at in (15.5, 15.0, *[10.0] * 20):
        recorder.record_message(RecordedMessage(at, NB, "a", "b", "vote"))
    assert [message.at for message in recorder.recording("sim", "", ()).messages] == [*[10.0] * 20, 15.0]


# -- the write probe ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("ovs", "round_ms", "interval"), [("3.3.0", 4000, 2), ("v3.2.9", 4000, 20), ("2.17.0", 10, 10), ("", 10, 10)]
)
def test_write_probe_uses_long_interval_unless_ovs_is_3_3_or_later(monkeypatch, ovs, round_ms, interval):
    cluster, threads, joined = healthy(3), [], []
    cluster.versions = replace(cluster.versions, ovs=ovs)

    def thread(target, args, daemon):
        return SimpleNamespace(start=lambda: threads.append((*args, daemon)), join=joined.append)

    executor = StubExecutor(cluster, still=True)
    writes = WriteProbe(executor, "run", lambda *_: Reply(0, f"Maximum: {round_ms} msec"), lambda: None)
    monkeypatch.setattr(write_probe, "threading", SimpleNamespace(Thread=thread))
    writes.start()
    executor.sleep(3.0)
    writes.stop()
    assert (threads, joined) == ([(NB, interval, True), (SB, interval, True)], [10, 10])
    executor.sleep(3.0)
    assert (writes.stop().stopped, writes.history().interval) == (3.0, interval)


def test_write_probe_tries_members_in_turn_and_writes_single_key():
    executor, requests, lock = StubExecutor(healthy(3), still=True), [], iter([True, False])

    def may_write():
        if not next(lock, True):
            raise StepFailed("in doubt")

    def exec_in(pod, command, seconds):
        requests.append((pod[-1], json.loads(command[-1])[1]["mutations"][1:], seconds))
        return Reply(int(len(requests) < 3), "")

    writes = WriteProbe(executor, "run", exec_in, may_write)
    writes._stop_requested = SimpleNamespace(wait=lambda _: None, is_set=lambda: len(requests) > 3)
    writes._write(NB, 2.0)
    assert requests == [
        (pod, [["external_ids", "insert", ["map", [["ovnswap", f"run {row}"]]]]], 8.0)
        for pod, row in ("01", "21", "01", "02")
    ]
    assert (writes.remove_key(), requests[-1][1], executor.looks) == (
        [],
        [["options", "delete", ["set", ["ovnswap"]]]],
        1,
    )
    assert ProbeHistory(1.0, 9.0, ()).gaps(NB) == [(1.0, 1.0)]


# -- the session ------------------------------------------------------------------------------------------------------


def test_monitor_receives_raft_events_before_each_view_action_and_ending():
    executor, calls = StubExecutor(healthy(3), still=True), []
    executor.capabilities, executor.raft_events = frozenset({Capability.RAFT_EVENTS}), tuple
    monitor = Monitor((), RunContext())
    for name in ("record_raft_events", "observe", "act", "record_response", "record_ending"):
        setattr(monitor, name, lambda *_, name=name, **_options: calls.append(name))
    session = ObservedExecutor(executor, observer := Observer(executor, monitor))
    observer.look(executor.view())
    session.scale(CENTRAL, 2)
    session.ended("done")
    assert calls == [
        *("record_raft_events", "observe"),
        *("record_raft_events", "act", "record_response"),
        *("record_raft_events", "record_ending"),
    ]
    assert session.acts == 1


def test_observer_accumulates_wiped_nodes_across_polls():
    executor, faults = StubExecutor(healthy(3), still=True), [(1.0, Fault(FaultKind.WIPE, (A,)), True)]
    executor.capabilities, executor.fired = frozenset({Capability.FAULTS}), lambda: faults
    observer = Observer(executor, Monitor((), RunContext()))
    for at, node in enumerate((B, C), 2):
        faults.append((at, Fault(FaultKind.WIPE, (node,)), True))
        observer.catch_up()
    assert (observer.monitor.context.forgetful, observer.monitor.context.disturbed) == ({A, B, C}, 3)


@pytest.mark.parametrize(("error", "how"), [(Refused, "refused"), (StepFailed, "stopped")])
def test_run_outcome_depends_on_error_type(error, how):
    assert MonitoredExecutor(StubExecutor(healthy(3))).attempt(plan_of(_Ends(error.__name__))).outcome == how


@pytest.mark.parametrize("condition_fetches_view", [False, True])
def test_wait_fetches_one_view_per_poll(condition_fetches_view):
    session = MonitoredExecutor(executor := StubExecutor(healthy(3), still=True))
    with pytest.raises(WaitTimeout):
        session.wait(lambda: condition_fetches_view and session.view() is None, 2.0, "nothing")
    assert executor.looks == 3


@pytest.mark.parametrize("procedure", ["guarded", "documented"])
def test_monitor_exempts_quorum_loss_and_checks_leader_term_only_for_guarded_plans(procedure, monkeypatch):
    contexts, exemptions = [], []
    monitor = SimpleNamespace(
        get_property=lambda _: SimpleNamespace(meter=None),
        context=SimpleNamespace(forgetful=set(), exempt_quorum_loss=exemptions.append),
    )
    monkeypatch.setattr("harness.runner.session.Monitor", lambda _all, context: contexts.append(context) or monitor)
    MonitoredExecutor(StubExecutor(healthy(3)), plan=plan_of(procedure=procedure))
    assert (contexts[0].gated, exemptions) == (procedure == "guarded", [float("inf")])


def test_end_state_skips_deleted_nodes_and_reads_rows_of_leaderless_database():
    executor = StubExecutor(healthy(3).leaderless(NB), still=True)
    executor.rows = lambda _database, node: None if node == C else frozenset({node})
    assert [*end_state(executor, None, retired=(C, "deleted")).files] == [C]
    assert last_copies(executor, executor.view()) == {NB: {A, B}}
