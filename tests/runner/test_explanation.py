"""The explanation of a failed run, in rehearsals, the gate and scenarios."""

import inspect
import json
import traceback
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness import Plan, executors, scenario
from harness.cluster import CENTRAL, DATABASES
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.runs.lab_state import StopReason
from harness.cluster.spec import ClusterSpec
from harness.errors import Refused, StepFailed
from harness.procedures import guarded, steps
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.planning import lookup
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.report.pytest_summary import FAULT_LEGEND, RunConditions, RunLog, RunMetrics, collect, format_summary
from harness.report.rehearsal.text import event_log_lines
from harness.runner.explain.failure import FailureExplainer
from tests.support.cli import ovnswap
from tests.support.generated.explanations import run_edited

SPEC = ClusterSpec(members=3, spares=1, versions=V1_16_2)
FIRST, SECOND, THIRD, SPARE = SPEC.node_names()


def remove_then_restart(view, node):
    old = lookup.to_target(lookup.find_old_node(view, node))
    kicks = tuple(steps.Remove(database, old.address) for database in DATABASES)
    scale_in = steps.Unlabel(node, view.label[0]), steps.AwaitNotReady(node), steps.Scale(CENTRAL, 2)
    restart = steps.RestartRollout("Deployment", CENTRAL)  # The cause.
    return Plan("", "remove", old, None, (*kicks, *scale_in, restart, steps.Sleep(90)))


def remove_and_wait_forever(view, node):
    old = lookup.to_target(lookup.find_old_node(view, node))
    return Plan("", "remove", old, None, (steps.SetMinReadySeconds(CENTRAL, 7), steps.AwaitPodOn(SPARE)))


def remove_and_stay_paused(view, node, options):
    plan = guarded.remove(view, node, options)
    return replace(plan, steps=tuple(step for step in plan.steps if not isinstance(step, steps.ResumeRollout)))


def _line_of_cause() -> int:
    lines, first = inspect.getsourcelines(remove_then_restart)
    return first + next(index for index, line in enumerate(lines) if "# The cause." in line)


def _name(function) -> str:
    return f"{__name__}:{function.__name__}"


def _case(function, *faults: str) -> Case:
    request = PlanRequest(_name(function), "remove", THIRD, function=PythonProcedure.from_argument(_name(function)))
    return Case(request, SPEC, tuple(map(PlannedFault.parse, faults)))


def _plan(view, *plan_steps: steps.Step) -> Plan:
    return Plan("ours", "repair", None, lookup.to_target(view.node(FIRST)), plan_steps)


@pytest.fixture
def lab():
    with closing(executors.create("sim", SPEC)) as cluster:
        yield cluster


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (lambda lab: lab.restart_rollout("Deployment", CENTRAL), StopReason.ROLLOUT),
        (lambda lab: lab.scale(CENTRAL, 2), StopReason.SCALE_DOWN),
        (lambda lab: lab.delete_pod(lab.view().central_pod(SECOND).name), StopReason.REQUEST),
        (lambda lab: lab.inject(Fault(FaultKind.CRASH, (SECOND,))), StopReason.EXITED),
        (lambda lab: lab.inject(Fault(FaultKind.PAUSE, (THIRD,))), StopReason.LIVENESS),
        (lambda lab: lab.delete_node(THIRD), StopReason.NODE_LOST),
    ],
    ids=lambda value: value.value if isinstance(value, StopReason) else "",
)
def test_lab_reports_why_pod_stopped(lab, change, reason) -> None:
    earlier = len(lab.pod_stops())
    change(lab)
    assert lab.wait(lambda: lab.pod_stops()[earlier:], 300, "a pod to stop")[0].reason is reason


def test_quorum_loss_is_traced_to_rollout_and_earlier_kick() -> None:
    summary, recording = single_run.run_recorded(_case(remove_then_restart))
    explanation = summary.explanation
    assert "lost quorum" in explanation.problem
    assert "1 of 2" in explanation.problem
    cause = explanation.causing_step
    assert (cause.number, Path(cause.file).name, cause.line) == (6, Path(__file__).name, _line_of_cause())
    kick, restart, deletion = (event.text for event in explanation.events)
    assert THIRD in kick
    assert "step 6" in restart
    assert "ReplicaSet" in deletion
    assert "kick afterwards" in explanation.fix
    assert recording.explanation == explanation


def test_passing_run_is_not_explained(monkeypatch) -> None:
    monkeypatch.delattr(FailureExplainer, "explain")
    summary = single_run.run(Case(PlanRequest("guarded", "remove", THIRD), SPEC), tell=True)
    assert (summary.verdict.value, summary.explanation) == ("done", None)


def test_leftover_is_attributed_to_omission() -> None:
    explanation = single_run.run(_case(remove_and_stay_paused)).explanation
    assert explanation.step is None
    assert "no step resumed" in explanation.other_cause
    assert "ResumeRollout" in explanation.fix


def test_stuck_run_names_step_and_shows_repeated_attempts_once() -> None:
    summary = single_run.run(_case(remove_and_wait_forever, f"1:after:crash@{SECOND}"), tell=True)
    assert len(summary.ends) >= 4
    assert summary.explanation.lines()[0].startswith("step 2, ")
    (reruns,) = summary.explanation.reruns
    assert reruns.startswith(f"{len(summary.ends) - 1} reruns")
    failures = sum("step 2 failed" in event.text for event in summary.story)
    assert 1 <= sum("step 2 failed" in line for line in event_log_lines(summary)) < failures


def test_swap_error_has_explanation_and_no_internal_frames(lab) -> None:
    plan = _plan(lab.view(), steps.Scale(CENTRAL, 1), steps.Sleep(10), steps.AwaitInOrder())
    with collect(log := RunLog()), pytest.raises(StepFailed) as raised:
        scenario.swap(lab, plan)
    (note,) = raised.value.__notes__
    assert "lost quorum" in note
    assert "caused by step 1, " in note
    assert "then step 3, " in note
    frames = [frame for frame, _ in traceback.walk_tb(raised.tb) if not frame.f_locals.get("__tracebackhide__")]
    assert [frame.f_globals["__name__"] for frame in frames] == [__name__]
    assert raised.value.__cause__ is None
    assert [(run.conditions, run.worst_margin < 0) for run in log.runs] == [(RunConditions.STOPPED, True)]


def test_refused_plan_is_explained_but_not_counted(lab) -> None:
    scenario.power_off(lab, SECOND)
    with collect(log := RunLog()), pytest.raises(Refused) as raised:
        scenario.swap(lab, guarded.remove(lab.view(), THIRD))
    assert "before its first step" in raised.value.__notes__[0]
    assert not log.runs


@dataclass(frozen=True)
class _BuggyStep(steps.Sleep):
    def act(self, executor, view) -> None:
        raise KeyError("rack")


def test_bug_in_user_step_keeps_its_frame_and_names_step(lab) -> None:
    with pytest.raises(KeyError) as raised:
        scenario.swap(lab, _plan(lab.view(), steps.Sleep(1), _BuggyStep(1)))
    assert raised.value.__notes__[0].strip().startswith("step 2, ")
    assert raised.traceback[-1].name == "act"


def test_quorum_loss_is_attributed_to_second_fault_after_cluster_is_closed() -> None:
    down, up = FaultKind.NODE_DOWN, FaultKind.NODE_UP
    timed = ((1, down, FIRST), (5, down, SECOND), (25, up, FIRST), (25, up, SECOND))
    faults = FaultPlan(tuple(TimedFault(after, Fault(kind, (node,))) for after, kind, node in timed))
    with closing(executors.create("sim", SPEC)) as lab:
        outcome = scenario.swap_with_faults(lab, lambda view: _plan(view, steps.Sleep(30)), faults)
    with pytest.raises(AssertionError) as raised:
        scenario.assert_quorum_never_lost(outcome)
    _, cause, earlier, *_ = str(raised.value).splitlines()
    assert cause == f"caused by an injected fault: {Fault(down, (SECOND,))}"
    assert earlier.endswith(str(Fault(down, (FIRST,))))


@pytest.mark.parametrize(
    ("conditions", "margin", "is_explained"),
    [(RunConditions.FAULTS, -1, True), (RunConditions.FAULTS, 0, False), (RunConditions.NO_FAULTS, -1, False)],
)
def test_summary_explains_negative_margin_only_under_faults(conditions, margin, is_explained) -> None:
    (lines,) = format_summary(RunLog([RunMetrics("sim", "guarded add", conditions, margin, 1.0)])).values()
    assert (FAULT_LEGEND[0] in lines) is is_explained


@pytest.mark.slow
def test_gate_and_its_replay_report_same_explanation_with_python_line() -> None:
    gate = ovnswap("gate", _name(remove_then_restart), "--runs", "1", "--jobs", "1", "--replays", "0", "-o", "json")
    failure = json.loads(gate.stdout)["subjects"][0]["stories"][0]
    assert (Path(failure["file"]).name, failure["line"]) == (Path(__file__).name, _line_of_cause())
    replay = ovnswap(*failure["replay"].split()[1:])
    assert failure["explanation"]["problem"] in replay.stdout
    assert f"{failure['file']}:{failure['line']}" in replay.stdout


@pytest.mark.slow
def test_gate_headline_of_stuck_run_names_step() -> None:
    gate = ovnswap("gate", _name(remove_and_wait_forever), "--runs", "1", "--jobs", "1", "--replays", "0")
    assert f"{_name(remove_and_wait_forever)}: stuck: step 2 " in gate.stdout


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 20, 22, 54])
def test_explanation_names_edited_step_of_generated_procedure(seed) -> None:
    run = run_edited(seed)
    assert run.summary.explanation.causing_step.number == run.edited


@pytest.mark.slow
def test_missing_kick_is_not_blamed_on_step_that_stopped_departing_pod() -> None:
    run = run_edited(1041)
    assert run.summary.explanation.causing_step is None
    assert run.summary.explanation.stopped_step.number == run.effective
    assert run.summary.explanation.fix.startswith("kick the departing member")
