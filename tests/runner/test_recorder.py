"""Tests for ``RunRecorder``, which records a run for reports without affecting it."""

from dataclasses import replace

from fake_raft.messages import AppendReply, AppendRequest, Entry, VoteRequest
from harness.cluster import Database
from harness.cluster.runs.recording import MarkKind, RecordedMessage
from harness.executors.sim.message_trace import describe_message
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.runner.recorder import MAX_MESSAGES, MIN_MESSAGES, RunRecorder
from tests.support.step_lookup import with_fault
from tests.support.views import healthy, names_of

A, B, C = names_of(3)
CASE = with_fault(Case(PlanRequest("documented", "remove", C), seed=1), f"delete pods app=ovs:during:wipe@{A}")


def test_recording_does_not_change_run() -> None:
    plain = single_run.run(CASE)
    summary, recording = single_run.run_recorded(CASE)
    assert (summary.digest, summary.verdict, summary.reasons) == (plain.digest, plain.verdict, plain.reasons)
    assert recording.verdict == plain.verdict.value
    assert [step.number for step in recording.steps] == list(range(1, 17))
    assert any(mark.kind is MarkKind.FAULT for mark in recording.marks)
    assert any("cluster/kick OVN_Northbound" in command for step in recording.steps for command in step.commands)


def test_recording_contains_leaders_and_failure_tolerance() -> None:
    _, recording = single_run.run_recorded(CASE)
    leaders = {lane.node for lane in recording.server_timelines for state in lane.states if state.role == "leader"}
    assert A in leaders
    lowest = min(
        m.tolerated_failures for line in recording.margins.values() for m in line if m.tolerated_failures is not None
    )
    assert lowest < 0
    assert recording.history is not None


def test_recorder_stores_only_state_changes() -> None:
    recorder = RunRecorder()
    view = healthy(3).view()
    for at in range(5):
        recorder.observe(replace(view, at=float(at)))
    recording = recorder.recording("sim", "done", ())
    assert {len(lane.states) for lane in recording.server_timelines} == {1}
    assert [(m.at, m.tolerated_failures) for m in recording.margins[Database.NB]] == [(0.0, 1)]
    assert (recording.started, recording.ended) == (0.0, 4.0)


def test_unresponsive_server_is_recorded_without_role() -> None:
    recorder = RunRecorder()
    recorder.observe(replace(healthy(3).view(), at=0.0))
    recorder.observe(replace(healthy(3).kill(C).view(), at=2.0))
    lanes = recorder.recording("sim", "done", ()).server_timelines
    [lane] = [lane for lane in lanes if lane.node == C and lane.database is Database.NB]
    assert [(state.at, bool(state.role)) for state in lane.states] == [(0.0, True), (2.0, False)]


def test_recorder_keeps_messages_around_first_violation() -> None:
    recorder = RunRecorder()
    for number in range(1000):
        recorder.record_message(RecordedMessage(number / 10, Database.NB, "x", "y", str(number)))
    recorder.record_event(80.0, MarkKind.FAULT, "crash")
    assert max(message.at for message in recorder.recording("sim", "done", ()).messages) > 80
    recorder.record_event(50.0, MarkKind.BAD, "no quorum")
    messages = recorder.recording("sim", "unsafe", ()).messages
    assert len(messages) == MAX_MESSAGES
    assert all(abs(message.at - 50.0) <= 4.0 for message in messages)
    assert [message.at for message in messages] == sorted(message.at for message in messages)


def test_recorder_keeps_last_messages_if_none_are_near_violation() -> None:
    recorder = RunRecorder()
    for number in range(100):
        recorder.record_message(RecordedMessage(number / 10, Database.NB, "x", "y", str(number)))
    recorder.record_event(50.0, MarkKind.BAD, "no quorum")
    messages = recorder.recording("sim", "unsafe", ()).messages
    assert [message.description for message in messages] == [str(number) for number in range(100 - MIN_MESSAGES, 100)]


def test_describe_message_summarizes_raft_messages_and_omits_heartbeats() -> None:
    assert describe_message(AppendRequest(3, 6, 2, 6, ())) == ""
    assert describe_message(AppendReply(3, 7, 6, 0, True)) == ""
    assert describe_message(AppendReply(4, 7, 6, 0, False)) == "rejected, term 4"
    change = Entry(3, servers={"aaaa0000": "tcp:a:6643", "bbbb0000": "tcp:b:6643"})
    assert (
        describe_message(AppendRequest(3, 6, 2, 6, (Entry(3, "row"), change)))
        == "entries 7-8, term 3: members aaaa bbbb"
    )
    assert describe_message(VoteRequest(5, 9, 3, False, True)) == "pre-vote request, term 5, log 9"
