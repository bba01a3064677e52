"""Tests for steps and the runner in rare cases. Each one detects a mutant that other tests missed."""

import os
from dataclasses import dataclass

import pytest

from harness.cluster import CENTRAL, DATABASES
from harness.cluster.backups.row_difference import DatabaseRows
from harness.cluster.faults import Fault, FaultKind
from harness.errors import Inconclusive, Interrupted, Refused, StepFailed, StoppedSafe
from harness.executor import Capability, Reply
from harness.invariants import Monitor, RunContext
from harness.operations.journals import AuditTrail
from harness.procedures import steps
from harness.procedures.plan import Plan, Target
from harness.procedures.steps import command_lines
from harness.procedures.steps.manual import KickSilent
from harness.procedures.steps.projection import explain_swappable
from harness.procedures.steps.repair import find_allowed_leaders
from harness.procedures.steps.restore import _require_same_schema
from harness.runner import Progress, run
from harness.runner.journal import FileJournal
from harness.runner.recorder import RunRecorder
from harness.runner.runner import StopControl
from harness.runner.session import MonitoredExecutor, ObservedExecutor, Observer, check_files, end_state
from harness.runner.write_probe import WriteProbe
from tests.support.stub_executor import MemoryJournal, StubExecutor
from tests.support.views import A, B, C, D, E, healthy

NB, SB = DATABASES
AT = {name: f"172.18.0.{number}" for number, name in enumerate((A, B, C, D, E), 3)}
POD = {name: healthy(5).pod_on(name).name for name in AT}


def plan_of(*plan_steps, verb="remove"):
    return Plan("guarded", verb, Target(C, AT[C]), None, plan_steps)


def run_step(step, cluster, **instead):
    """Run the step on a static cluster and return its mutations. Keyword arguments override executor methods."""
    executor = StubExecutor(cluster, still=True)
    vars(executor).update(instead)
    step.act(executor, executor.view())
    return executor.mutations


# -- commands ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("step", "cluster", "expected"),
    [
        (steps.Remove(NB, AT[A]), healthy(3).put_pod(POD[B], ready=False), f"{POD[C]} -c"),
        (steps.SetAside(NB, C, AT[C], "/ovn"), healthy(3).put_pod(POD[C], ready=False), f"# on {C}"),
        (steps.RemoveChassis(A), healthy(3), f"{POD[B]} -c"),
        (steps.RestartOutdated("ovs-ovn"), healthy(3).kill(C).put_workload("ovs-ovn", current=40), "20 minutes"),
    ],
    ids=["uses Ready member", "avoids restarting pod", "avoids old node", "one by one"],
)
def test_step_command_has_expected_target_or_duration(step, cluster, expected):
    assert expected in step.commands(cluster.put_workload("ovs-ovn", max_unavailable=4).view())[-1]


def test_roll_command_waits_for_replacement_of_unscheduled_pod():
    view = healthy(3).put_pod(POD[C], node=None, ready=False).view()
    assert "while ! kubectl get" in str(
        command_lines.roll_one_pod_commands(view, view.pods_of(CENTRAL)[2], None, "")[1]
    )


@pytest.mark.parametrize(("ready", "pod"), [(True, POD[A]), (False, "<POD>")])
def test_schema_conversion_advice_reads_schema_from_ready_pod(ready, pod):
    backup, current = (DatabaseRows({"tables": {"T": {"columns": dict.fromkeys(names)}}}, {}) for names in ("ab", ""))
    with pytest.raises(Refused, match=rf"\bT\.a and 1 more\b.* kube-system {pod} -c"):
        _require_same_schema(healthy(1).put_pod(POD[A], ready=ready).view(), NB, "old", backup, current)


# -- preconditions and completion --------------------------------------------------------------------------------------


@pytest.mark.parametrize(("number", "victim", "takes"), [(1, A, False), (1, C, True), (3, A, True)])
def test_rollout_step_removes_pod_of_old_node_if_it_is_next_or_last(number, victim, takes):
    assert steps.RollNextPod(number, 3, leaver=AT[C]).takes_away(healthy(3).pod_on(victim)) == takes


def test_rollout_step_allows_missing_label_only_on_old_node():
    view = healthy(3).label(C, None).crash(C).view()
    steps.RollNextPod(3, 3, leaver=AT[C]).while_waiting(None, view)
    with pytest.raises(StepFailed, match=f"kubectl label node {C} kube-ovn/role=master"):
        steps.RollNextPod(3, 3).while_waiting(None, view)


def test_keep_pod_for_last_step_orders_pods_by_ready_time():
    view = healthy(3).put_pod(POD[B], ready_since=5.0).view()
    assert [pod.node for pod in steps.KeepPodForLast(C).older(view)] == [B, A]


def test_deleted_pod_is_predicted_to_stay_unscheduled_if_node_is_unlabeled():
    after = steps.DeletePod(C, AT[C]).after(healthy(3).label(C, None).view())
    assert [(pod.node, pod.ready) for pod in after.pods_of(CENTRAL)] == [(A, True), (B, True), (None, False)]


def test_join_confirmation_waits_until_new_node_is_in_raft_configuration():
    assert [steps.ConfirmJoined(NB, AT[item]).pending(healthy(3).view()) is None for item in (C, D)] == [True, False]


def test_kick_of_unresponsive_members_selects_only_those_without_recent_message():
    *others, last = healthy(5).report(NB, A).status.servers
    silent = last._replace(last_msg_ms=9000)
    assert KickSilent(NB).silent(healthy(5).tell(NB, A, servers=(*others, silent)).view()) == (A, (silent,))


def test_allowed_leaders_come_from_node_ips_of_pod_itself():
    view = healthy(3).put_pod(POD[B], env={"NODE_IPS": f"{AT[B]},{AT[C]}"}).view()
    assert find_allowed_leaders(view, AT[B]) == {AT[C]}


@pytest.mark.parametrize(
    ("first", "second", "is_swappable"),
    [
        (steps.ListPods(), steps.Scale(CENTRAL, 2), False),
        (steps.SetMinReadySeconds(CENTRAL, 30), steps.Unlabel(C, "role"), False),
        (steps.SetMinReadySeconds(CENTRAL, 0), steps.Unlabel(C, "role"), True),
    ],
)
def test_step_fields_determine_whether_steps_can_be_reordered(first, second, is_swappable):
    assert bool(explain_swappable(first, second)) == bool(explain_swappable(second, first)) == is_swappable


# -- actions -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("step", "cluster", "hands_over"),
    [
        (steps.RemoveStale(NB, A, AT[A]), healthy(3).tell(NB, A, storage="inconsistent data"), True),
        (steps.RemoveStale(NB, A, AT[A]), healthy(3).ghost(NB, A), False),
        (steps.MakeRoom(CENTRAL, 2, AT[D]), healthy(3).lead(NB, C), True),
    ],
    ids=["a damaged leader", "a leader with an old id", "a leader whose pod makes room"],
)
def test_leader_transfers_leadership_only_if_its_server_will_stop(step, cluster, hands_over):
    assert (run_step(step, cluster)[0][0] == "move_leadership") == hands_over


def test_stale_member_is_kicked_by_short_id_if_leaders_file_is_unreadable():
    cluster = healthy(3).ghost(NB, C)
    old = cluster.raft[NB].servers[-1].sid4
    assert run_step(steps.RemoveStale(NB, C, AT[C]), cluster, configuration=lambda *_: {}) == [("kick", NB, A, old)]


def test_chart_upgrade_sets_node_ips_to_labeled_nodes():
    first = run_step(steps.UpgradeChart(), healthy(3).label(C, None))[0]
    assert first == ("set_env", "Deployment", CENTRAL, "NODE_IPS", f"{AT[A]},{AT[B]}")


# -- the runner -------------------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class _ResumeAndFail(steps.Step):
    """Simulates another client resuming the rollout, then ends the run with Ctrl-C or an error."""

    by_key: bool

    def act(self, executor, view):
        executor.cluster.put_workload(CENTRAL, paused=False)
        raise KeyboardInterrupt if self.by_key else StepFailed("no")


@pytest.mark.parametrize("end", [Interrupted, StepFailed])
def test_runner_pauses_externally_resumed_rollout_on_interrupt_or_failure(end):
    executor = StubExecutor(healthy(3).rollout_halfway((AT[A], AT[B]), ()), still=True)
    with pytest.raises(end):
        run(executor, plan_of(steps.PauseRollout(CENTRAL), _ResumeAndFail(end is Interrupted)))
    assert executor.mutations == [("pause", CENTRAL)]


@pytest.mark.parametrize("verb", ["remove", "repair"])
def test_rollback_is_suggested_for_removal_but_not_repair(verb):
    class StopAfterFirstStep(StopControl):
        def before(self, number, view):
            return "asked" if number == 2 else ""

    plan = plan_of(steps.PauseRollout(CENTRAL), steps.ListPods(), verb=verb)
    with pytest.raises(StoppedSafe) as stopped:
        run(StubExecutor(healthy(3)), plan, control=StopAfterFirstStep())
    assert ("abort --rollback" in stopped.value.todo) == (verb == "remove")


def test_journal_numbers_retry_attempts():
    executor, journal = StubExecutor(healthy(3), still=True), MemoryJournal()
    executor.kick = lambda *_: Reply(0, "started removal")
    with pytest.raises(Inconclusive):
        run(executor, plan_of(steps.Remove(NB, AT[C])), journal=journal)
    assert [item["attempt"] for item in journal.events if item["event"] == "again"] == [2, 3]


def test_file_journal_syncs_events_reports_first_failure_and_closes(tmp_path, monkeypatch):
    synced, warnings = [], []
    monkeypatch.setattr(os, "fsync", synced.append)
    with FileJournal(tmp_path / "journal.jsonl", warnings.append) as journal:
        journal.record("step")
        monkeypatch.setattr(os, "fsync", lambda _file: os.close(-1))
        journal.record("step-done")
    assert (len(synced), len(warnings)) == (1, 1)
    with pytest.raises(OSError, match="Bad file descriptor"):
        os.fstat(synced[0])


def test_recorder_handles_refused_plan_and_unfinished_step():
    recorder = RunRecorder()
    recorder.end_attempt("refused")
    empty = recorder.recording("sim", "", ())
    assert (empty.started, empty.attempts[0].total) == (0.0, 0)
    recorder.observe(healthy(1).view())
    for kind in ("started", "waiting"):
        recorder.record_progress(Progress(kind, 1, 1, steps.ListPods(), 2.0))
    assert recorder.steps[0].ended is None
    assert [lane.states[0].sid for lane in recorder.recording("sim", "", ()).server_timelines] == ["1b9a", "3722"]


def test_write_probe_infers_earlier_rows_and_keeps_stop_time():
    executor = StubExecutor(healthy(3))
    writes = WriteProbe(executor, "kube-1", lambda *_: Reply(0, '[["ovnswap","kube-1 2"]]'), lambda: None)
    assert (writes.rows(NB, A), writes.rows(NB, D)) == ({"1", "2"}, None)
    executor.sleep(3.0)
    writes.stop()
    executor.sleep(3.0)
    assert writes.history().stopped == 3.0


# -- the session ------------------------------------------------------------------------------------------------------


def create_observer(*capabilities):
    executor, faults = StubExecutor(healthy(3), still=True), []
    executor.capabilities, executor.fired = frozenset(capabilities), lambda: faults
    return Observer(executor, Monitor((), RunContext())), faults


@pytest.mark.parametrize(
    ("capabilities", "has_view", "polls"), [((), True, 0), ((), False, 1), ((Capability.ORDERED_EVENTS,), True, 1)]
)
def test_observer_reuses_last_view_unless_backend_has_ordered_events(capabilities, has_view, polls):
    observer, _ = create_observer(*capabilities)
    if has_view:
        observer.look(healthy(3).view())
    assert observer.current_view() is not None
    assert observer.lab.looks == polls


def test_only_disk_faults_exempt_server_from_losing_state():
    observer, faults = create_observer(Capability.FAULTS)
    kinds = {A: FaultKind.CRASH, B: FaultKind.WIPE, C: FaultKind.STALE_DISK}
    faults += [(7.0, Fault(kind, (node,)), True) for node, kind in kinds.items()]
    observer.catch_up()
    assert (observer.monitor.context.forgetful, observer.monitor.context.put_back) == ({B, C}, {C: 7.0})


def test_rejected_kick_is_recorded_with_empty_response():
    (observer, _), responses = create_observer(), []
    observer.monitor.record_response = lambda _act, text: responses.append(text)
    for server in ("none", "d64b"):
        ObservedExecutor(observer.lab, observer).kick(NB, A, server)
    assert responses == ["", "started removal"]


def test_end_state_skips_server_without_leader_and_reports_only_failed_file_checks():
    executor = StubExecutor(healthy(3).tell(NB, C, leader="unknown"))
    executor.rows, executor.check_files = lambda *_: frozenset(), {NB: Reply(0, ""), SB: Reply(1, "gap")}.get
    assert [node for database, node in end_state(executor, None).rows if database is NB] == [A, B]
    assert check_files(executor) == {SB: "gap"}


def test_monitor_receives_outcome_and_reason_of_run():
    session, endings = MonitoredExecutor(StubExecutor(healthy(3))), []
    session.monitor.record_ending = endings.append
    session.ended("stopped", "stop requested")
    assert [(item.how, item.reason) for item in endings] == [("stopped", "stop requested")]


def test_audit_trail_records_identity_and_statuses_before_first_step():
    executor, events = StubExecutor(healthy(1)), []
    executor.identity = lambda: "wang"
    AuditTrail(executor, lambda event, **_: events.append(event)).record_progress(
        Progress("started", 1, 1, steps.ListPods(), 0.0), executor.view()
    )
    assert events == ["identity", "status", "status"]
