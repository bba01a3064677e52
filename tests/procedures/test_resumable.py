"""A plain list of steps with ``@resumable`` survives interruptions, and no step of its author is dropped silently."""

import json
import re
import runpy
from contextlib import closing, nullcontext
from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, Plan, Refused, create_cluster, resumable, run, scenario
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY
from harness.errors import BadInput, ExitCode, NothingToDo, StepFailed
from harness.procedures import guarded, steps
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.plan import load
from harness.procedures.request import PlanRequest, build_plan
from tests.support.cli import ovnswap
from tests.support.paths import ROOT
from tests.support.stub_executor import MemoryJournal
from tests.support.views import B, C, D, healthy

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

LOW_LEVEL = ROOT / "tests" / "data" / "low_level"
replace_node = runpy.run_path(str(LOW_LEVEL / "replacement.py"))["replace"]
remove_plainly = runpy.run_path(str(LOW_LEVEL / "removal.py"))["remove"]
EARLY, FINAL = steps.Cordon(C), steps.RestartRollout("Deployment", "kube-ovn-pinger")


@resumable
def remove_with_own_steps(view, name):
    plan = guarded.remove(healthy(3).view(), name)
    return Plan("", "remove", plan.old, None, (steps.Cordon(name), *plan.steps, FINAL))


@resumable
def remove_after_sleep(view, name):
    plan = guarded.remove(view, name)
    return Plan("", "remove", plan.old, None, (steps.Sleep(7), *plan.steps))


@resumable
def remove_then_cordon(view, name):
    plan = guarded.remove(view, name)
    return Plan("", "remove", plan.old, None, (*plan.steps, steps.Cordon(name)))


def test_own_plan_is_used_on_healthy_cluster():
    plan = remove_with_own_steps(healthy(3).view(), C)

    assert (plan.takeover, plan.steps[0]) == (None, EARLY)


def plan_with_procedure(view):
    name = f"{__name__}:remove_then_cordon"
    request = PlanRequest(name, "remove", C, function=PythonProcedure.from_argument(name))
    return name, build_plan(request, view, lambda node: None)


def test_plan_has_guarded_name_only_after_takeover():
    name, own = plan_with_procedure(healthy(3).view())
    _, taken_over = plan_with_procedure(healthy(3).kill(C).view())
    saved = load(json.dumps(taken_over.as_dict()))

    assert (own.procedure, "takenOverFrom" in own.as_dict()) == (name, False)
    assert (saved.procedure, saved.author, PlanRequest.from_plan(saved).procedure) == ("guarded", name, name)
    # Earlier releases stored such a plan under the user's name, and their receipts have its digest.
    assert saved.digest == replace(saved, procedure=name, taken_over_from="").digest


@pytest.mark.parametrize("fields", [{"takenOverFrom": 7}, {"takenOverFrom": "a; b"}, {"procedure": "runbook"}])
def test_load_rejects_invalid_takeover(fields):
    _, plan = plan_with_procedure(healthy(3).kill(C).view())

    with pytest.raises(BadInput, match="takenOverFrom"):
        load(json.dumps(plan.as_dict() | fields))


@pytest.mark.parametrize(
    "cluster", [healthy(3).kill(C), healthy(3).label(C, None)], ids=["old node is down", "old node is unlabeled"]
)
def test_takeover_keeps_first_and_final_steps(cluster):
    view = cluster.view()

    plan = remove_with_own_steps(view, C)

    assert plan.steps == (EARLY, *guarded.remove(view, C).steps, FINAL)
    assert plan.takeover.evidence == ()


def take_over_with(step, after):
    """Return the takeover for a dead node, of a removal that has ``step`` after its last step of the type ``after``."""

    @resumable
    def remove(view, name):
        plan = guarded.remove(healthy(3).view(), name)
        end = max(number for number, other in enumerate(plan.steps, 1) if type(other) is after)
        return replace(plan, steps=(*plan.steps[:end], step, *plan.steps[end:]))

    return remove(healthy(3).kill(C).view(), C)


@pytest.mark.parametrize("after", [steps.Backup, steps.Remove, steps.RollNextPod])
def test_takeover_runs_command_after_changes_that_precede_it(after):
    command = steps.RunCommand("check", ["true"])

    kinds = [type(step) for step in take_over_with(command, after).steps]

    later = kinds[kinds.index(steps.RunCommand) :]
    assert after not in later
    assert steps.ClearFiles in later


def test_takeover_drains_old_node_only_after_its_removal():
    assert take_over_with(steps.Drain(C, healthy(3).view().node(C).address), steps.Backup).steps[-1] == steps.Drain(
        C, healthy(3).view().node(C).address
    )


def test_takeover_skips_and_names_step_that_stops_another_member():
    plan = take_over_with(steps.Drain(B, healthy(3).view().node(B).address), steps.Backup)

    assert steps.Drain(B, healthy(3).view().node(B).address) not in plan.steps
    assert re.search(r"Drain at .*test_resumable.py", plan.takeover.why)


def test_takeover_of_membership_steps_skips_nothing():
    assert replace_node(healthy(3, 1).kill(B).view(), B, D).takeover.evidence == ()


def test_takeover_reports_unknown_steps_if_function_cannot_handle_state():
    @resumable
    def remove(view, name):
        raise KeyError(name)

    assert "KeyError" in remove(healthy(3).kill(C).view(), C).takeover.why
    with pytest.raises(KeyError):
        remove(healthy(3).view(), C)


def test_takeover_does_not_bypass_refusal_of_function():
    @resumable
    def remove(view, name):
        raise Refused("outside the maintenance window")

    with pytest.raises(Refused, match="window"):
        remove(healthy(3).kill(C).view(), C)


def test_function_receives_options_only_if_it_declares_them():
    @resumable
    def remove(view, name, options):
        return replace(guarded.remove(view, name), notes=(str(options.accept_stall),))

    options = guarded.PlanOptions(accept_stall=True)
    assert remove(healthy(3).view(), C, options).notes == ("True",)
    assert remove_with_own_steps(healthy(3).view(), C, options).takeover is None


def test_function_name_must_contain_verb():
    with pytest.raises(ValueError, match="remove, add and replace"):
        resumable(lambda view, name: None)


@pytest.mark.slow
@pytest.mark.parametrize("count", [6, 9, 12, 14, 15, 16, 19, 21, 25, 28])
def test_example_replacement_finishes_after_interruption(count):
    with closing(create_cluster("sim", ClusterSpec(members=3, spares=1, versions=V1_16_2))) as cluster:
        plan = replace_node(cluster.view(), B, D)
        run(cluster, replace(plan, steps=plan.steps[:count]))

        outcome = scenario.swap(cluster, replace_node(cluster.view(), B, D))

        scenario.assert_quorum_never_lost(outcome)
        with pytest.raises(NothingToDo):
            guarded.replace(cluster.view(), B, D)


def test_journal_records_skipped_steps():
    journal = MemoryJournal()
    with closing(create_cluster("sim", ClusterSpec(members=5, versions=V1_16_2))) as cluster:
        scenario.power_off(cluster, C)
        plan = remove_after_sleep(cluster.view(), C)
        run(cluster, replace(plan, steps=plan.steps[:1]), journal=journal)

    assert "Sleep at" in json.dumps(journal.events[0]["handover"])


@pytest.mark.slow
def test_gate_verdict_names_skipped_steps(monkeypatch):
    monkeypatch.chdir(ROOT)
    options = ("--members", "3", "--runs", "12", "--faults", "operator-dies", "--replays", "0", "--jobs", "1")

    result = ovnswap("gate", f"{__name__}:remove_after_sleep", *options, "-o", "json")

    assert result.exit_code == ExitCode.OK, result.output
    (subject,) = json.loads(result.stdout)["subjects"]
    assert subject["handover"]["runs"] > 0
    assert ["Sleep at" in step for step in subject["handover"]["skippedSteps"]] == [True]


def test_rehearsal_runs_final_step_when_members_are_already_final(monkeypatch):
    monkeypatch.chdir(ROOT)
    arguments = (f"{__name__}:remove_then_cordon", C, "--backend", "sim")
    last = len(json.loads(ovnswap("plan", *arguments, "-o", "json").stdout)["steps"])

    result = ovnswap("rehearse", *arguments, "--at", f"{last}:before:operator-dies")

    assert result.exit_code == ExitCode.OK
    assert "cordon" in result.stdout.partition("runs the same command again")[2]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["", "our runbook", "documented"])
def test_scenario_uses_start_guard_unless_plan_stands_for_manual_commands(name, monkeypatch):
    # RollNextPod also moves the leader of nb to a listed member, which would hide a missing guard.
    for name_in_rollout in ("transfer_leadership_away", "recheck_leaders"):
        monkeypatch.setattr(f"harness.procedures.steps.rollout.{name_in_rollout}", lambda *_args, **_options: None)
    spec = ClusterSpec(members=3, versions=V1_16_2, version_compatibility=CHART_V2_VERSION_COMPATIBILITY)
    with closing(create_cluster("sim", spec)) as cluster:
        plan = replace(remove_plainly(cluster.view(), scenario.target(cluster, "leads-both")), procedure=name)

        with pytest.raises(StepFailed) if name == "documented" else nullcontext():
            scenario.assert_end(scenario.swap(cluster, plan))
