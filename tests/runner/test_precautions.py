"""A fix advises a precaution only if the procedure does not already take it."""

import re
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, Plan, create_cluster
from harness.cluster import CENTRAL, DATABASES, Database
from harness.cluster.names import CONTROLLER
from harness.cluster.runs.events import Event, StepReference
from harness.cluster.runs.quorum import QuorumSample
from harness.invariants import OperatorAction
from harness.invariants.actions import OPERATOR
from harness.procedures import steps
from harness.procedures.planning import lookup
from harness.runner.explain import remedies
from harness.runner.explain.causes import CauseFinder
from harness.runner.explain.failure import FailureExplainer, select_events
from harness.runner.explain.precautions import Precautions
from harness.runner.explain.trace import Change, RunTrace, Stall, StartedStep
from harness.scenario.session import ScenarioExecutor

SPEC = ClusterSpec(members=4, spares=0, versions=V1_16_2)
FIRST, SECOND, THIRD, FOURTH = NODES = SPEC.node_names()
HOSTS = tuple(map(SPEC.address, NODES))
STALL = Stall(Database.NB, 20, 60, 0)


@pytest.fixture
def lab():
    with closing(create_cluster("sim", SPEC)) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def view():
    with closing(create_cluster("sim", SPEC)) as cluster:
        return cluster.view()


def build_change(view, at, method, *arguments, step=None) -> Change:
    started = StartedStep(1, step, 0) if step is not None else None
    return Change(OperatorAction(at, OPERATOR, method, arguments, view), started, ())


def build_samples(*down: str) -> list[QuorumSample]:
    running = frozenset(HOSTS) - set(map(SPEC.address, down))
    return [QuorumSample(0, database, HOSTS, running) for database in DATABASES]


def run(lab, *plan_steps: steps.Step) -> FailureExplainer:
    plan = Plan("", "remove", lookup.to_target(lab.view().node(FOURTH)), None, plan_steps)
    session = ScenarioExecutor(lab, plan, ())
    session.attempt(plan)
    return FailureExplainer(session.observer, names_step_classes=True)


KICK_AND_SCALE = (
    *(steps.Remove(database, HOSTS[3]) for database in DATABASES),
    steps.Unlabel(FOURTH, SPEC.label[0]),
    steps.Scale(CENTRAL, 3),
)
SET_LIST = steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", HOSTS[:3])


def test_scale_down_is_cause_of_quorum_loss_in_later_restart(lab):
    explanation = run(lab, *KICK_AND_SCALE, SET_LIST, steps.Sleep(20)).explain_first_quorum_loss()
    assert explanation.causing_step.number == len(KICK_AND_SCALE)
    assert explanation.fix.endswith("(see AwaitNotReady, ScaleIn)")
    numbers = [int(match[1]) for event in explanation.events if (match := re.match(r"step (\d+)", event.text))]
    assert len(numbers) >= 3
    assert numbers == sorted(numbers)


def test_scale_down_is_cause_if_later_step_misses_deleted_member(lab):
    explanation = run(lab, *KICK_AND_SCALE, steps.Sleep(5), steps.AwaitInOrder()).explain((), ())
    assert explanation.causing_step.number == len(KICK_AND_SCALE)
    assert explanation.fix == remedies.AWAIT_KICKED_POD.format_for_python()


@pytest.mark.parametrize(("is_paused", "remedy"), [(False, remedies.ROLL_ONE_POD), (True, None)])
def test_pause_is_advised_only_if_template_changed_without_it(view, is_paused, remedy):
    before = replace(view, workloads=tuple(replace(workload, paused=is_paused) for workload in view.workloads))
    restart = build_change(before, 5, "restart_rollout", "Deployment", CENTRAL)
    assert Precautions([restart], build_samples(SECOND)).revise(remedies.ROLL_ONE_POD, restart) == remedy


@pytest.mark.parametrize(
    ("step", "down", "pauses_again", "is_advised"),
    [
        (steps.RollNextPod(1, 4), [SECOND], True, False),
        (None, [], True, False),
        (None, [SECOND], True, True),
        (None, [], False, True),
    ],
)
def test_single_pod_is_advised_unless_resume_is_checked_and_limited(view, step, down, pauses_again, is_advised):
    resume, pause = build_change(view, 5, "resume", CENTRAL, step=step), build_change(view, 6, "pause", CENTRAL)
    precautions = Precautions([resume, pause] if pauses_again else [resume], build_samples(*down))
    assert precautions.revise(remedies.ROLL_ONE_POD, resume) == (remedies.RESUME_FOR_ONE_POD if is_advised else None)


@pytest.mark.parametrize(
    ("step", "is_ready", "remedy"),
    [
        (steps.Scale(CENTRAL, 3), True, remedies.AWAIT_KICKED_POD),
        (steps.Scale(CENTRAL, 3), False, remedies.SCALE_IN),
        (steps.ScaleIn(CENTRAL, 3), True, None),
    ],
)
def test_fix_for_scale_down_omits_wait_and_check_that_procedure_has(view, step, is_ready, remedy):
    kick = build_change(view, 1, "kick", Database.NB, SECOND, f"tcp:[{HOSTS[0]}]:6643")
    later = view if is_ready else steps.AwaitNotReady(FIRST).after(view)
    scale = build_change(later, 5, "scale", CENTRAL, 3, step=step)
    assert Precautions([kick, scale], build_samples()).revise(remedies.SCALE_IN, scale) == remedy


@pytest.mark.parametrize(("down", "is_advised"), [([], False), ([FIRST], False), ([SECOND], True)])
def test_health_check_is_advised_only_if_other_member_was_down(view, down, is_advised):
    changes = {
        remedies.DELETE_ONE_POD: build_change(view, 5, "delete_pod", view.central_pod(FIRST).name),
        remedies.KICK_WHILE_DOWN: build_change(view, 5, "kick", Database.NB, SECOND, f"tcp:[{HOSTS[0]}]:6643"),
    }
    for remedy, change in changes.items():
        assert Precautions([change], build_samples(*down)).revise(remedy, change) == (remedy if is_advised else None)


@pytest.mark.parametrize(
    ("database", "remedy"), [(Database.NB, remedies.RAISE_STALL_LIMIT), (Database.SB, remedies.SHORTEN_STALL)]
)
def test_transfer_is_advised_only_if_stalled_database_had_none(view, database, remedy):
    transfer = build_change(view, 10, "move_leadership", database, FIRST)
    deletion = build_change(view, 20, "delete_pod", view.central_pod(FIRST).name)
    assert Precautions([transfer, deletion], ()).select_stall_remedy(STALL, deletion) == remedy


@pytest.mark.parametrize(
    ("at", "addresses", "remedy"),
    [
        (10, HOSTS, remedies.AWAIT_CLIENTS),
        (10, HOSTS[:3], remedies.UPDATE_CLIENTS_FIRST),
        (50, HOSTS, remedies.UPDATE_CLIENTS_FIRST),
    ],
)
def test_client_update_is_advised_only_if_it_was_missing_at_stall(lab, at, addresses, remedy):
    view, trace = lab.view(), RunTrace(0)
    trace.changes.append(build_change(view, at, "set_env", "Deployment", CONTROLLER, "OVN_DB_IPS", ",".join(addresses)))
    trace.unlisted_leaders.append((30, FOURTH))
    assert CauseFinder(lab, trace, build_samples(), view).explain_stall(STALL).remedy == remedy


@pytest.mark.parametrize(("has_kick", "remedy"), [(False, remedies.KICK_DEPARTING), (True, None)])
def test_kick_is_advised_only_if_none_was_sent(lab, has_kick, remedy):
    view, trace = lab.view(), RunTrace(0)
    if has_kick:
        trace.changes.append(build_change(view, 5, "kick", Database.NB, SECOND, f"tcp:[{HOSTS[0]}]:6643"))
    assert CauseFinder(lab, trace, build_samples(FIRST), view).explain_down_member(9, HOSTS[0]).remedy == remedy


def test_simultaneous_events_are_ordered_by_step_and_keep_their_effects():
    late, early = (Event(7, "change", step=StepReference(number, "")) for number in (9, 4))
    fault, late_effect, early_effect = (Event(7, text) for text in ("fault", "second effect", "first effect"))
    before = replace(late, at=6)
    events = [fault, late, late_effect, early, early_effect, before]
    assert select_events(events) == (before, fault, early, early_effect, late, late_effect)
