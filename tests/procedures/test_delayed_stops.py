"""A user's step that fails between two safe points stops the run only at the next safe point."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, MemberChange, create_cluster, run, scenario
from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.faults import FaultPlan
from harness.errors import ExitCode, StepFailed
from harness.procedures import guarded, steps
from harness.procedures.custom.delayed_stops import add_delayed_stop_notes, find_delayed_stops
from harness.procedures.safe_points import find_list_hazard
from tests.support import team_procedures
from tests.support.cli import ovnswap
from tests.support.operations.operators import Operators
from tests.support.views import A, B, D

SMOKE_TEST, NOTIFY = steps.RunCommand("smoke test", ["./smoke.sh"]), steps.RunCommand("notify", ["./notify.sh"])


def open_lab(*down):
    return closing(create_cluster("sim", ClusterSpec(spares=1, versions=V1_17_6, down=down)))


def plan_replacement(view, *after_join, first=()):
    change = MemberChange(view, old=B, new=D)
    rest = change.remove_member(), change.restart_central(), change.update_clients(), change.finish()
    return change.plan(*first, change.start(), change.join_member(), *after_join, *rest)


def list_calls(lab):
    return [call.title for call in scenario.command_calls(lab)]


def list_members(lab):
    view = lab.view()
    return [{view.name_at(host) for host in health.member_hosts(view, database)} for database in DATABASES]


@pytest.mark.slow
@pytest.mark.core
def test_sb_keeps_working_if_new_node_is_elected_after_failed_command():
    with open_lab(B) as lab:
        plan = plan_replacement(lab.view(), SMOKE_TEST, NOTIFY)
        (last,) = set(find_delayed_stops(plan, lab.view()).values())
        scenario.set_command_results(lab, SMOKE_TEST.name, [4])
        events = []

        with pytest.raises(StepFailed, match="smoke test: the command failed with exit code 4"):
            run(lab, plan, watch=events.append)

        with scenario.observe(lab, settle=False) as observation:
            lab.choose_leader(D, (Database.NB,))
            lab.sleep(120)
        assert scenario.leader(lab, Database.NB) == D
        assert observation.outcome.stall(Database.SB) < 20
        assert find_list_hazard(lab.view()) is None
        assert max(event.number for event in events if event.kind == "started") == last < len(plan.steps)
        assert list_calls(lab) == [SMOKE_TEST.name]


def test_command_at_safe_point_vetoes_next_steps():
    with open_lab() as lab:
        plan = plan_replacement(lab.view(), SMOKE_TEST, first=[NOTIFY])
        assert add_delayed_stop_notes(plan, lab.view()) == plan
        scenario.set_command_results(lab, SMOKE_TEST.name, [1])
        events = []

        with pytest.raises(StepFailed):
            run(lab, plan, watch=events.append)

        assert (events[-1].kind, events[-1].step) == ("failed", SMOKE_TEST)
        assert all(B in members for members in list_members(lab))


def test_first_command_vetoes_change_of_cluster_that_is_not_at_safe_point():
    with open_lab() as lab:
        lab.set_env("Deployment", steps.CONTROLLER, "OVN_DB_IPS", lab.view().node(A).address)
        view = lab.view()
    reference = guarded.remove(view, B)
    plan = replace(reference, steps=(SMOKE_TEST, *reference.steps))

    assert not plan.find_safe_points(view)[0]
    assert find_delayed_stops(plan, view) == {}


def insert_between_kicks(plan, step):
    second = max(index for index, other in enumerate(plan.steps) if isinstance(other, steps.Remove))
    return replace(plan, steps=(*plan.steps[:second], step, *plan.steps[second:]))


def test_failed_step_of_other_kind_does_not_leave_member_in_one_database():
    with open_lab() as lab:
        plan = insert_between_kicks(guarded.remove(lab.view(), B), steps.Scale("no-such-exporter", 0))

        with pytest.raises(StepFailed, match="no-such-exporter"):
            run(lab, plan)

        assert not any(B in members for members in list_members(lab))


def test_failed_membership_step_stops_run_immediately(monkeypatch):
    with open_lab() as lab:
        plan = insert_between_kicks(guarded.remove(lab.view(), B), SMOKE_TEST)

        def refuse(*_arguments):
            raise StepFailed("denied")

        monkeypatch.setattr(lab, "scale", refuse)
        monkeypatch.setattr(lab, "kick", refuse)
        events = []
        with pytest.raises(StepFailed, match="denied"):
            run(lab, plan, watch=events.append)

        assert [event.kind for event in events].count("failed") == 1
        assert SMOKE_TEST not in [event.step for event in events]


def test_rest_of_reviewed_plan_also_continues_to_safe_point():
    with open_lab(B) as lab:
        plan = plan_replacement(lab.view(), SMOKE_TEST)
        position = plan.steps.index(SMOKE_TEST)
        last = find_delayed_stops(plan, lab.view())[position + 1]
        run(lab, replace(plan, steps=plan.steps[:position]))

        rest = replace(plan, steps=plan.steps[position:], reviewed=plan)

        assert find_delayed_stops(rest, lab.view()) == {1: last - position}


@pytest.mark.slow
def test_resumed_scenario_runs_failed_and_omitted_command_in_order():
    with open_lab(B) as lab:
        scenario.set_command_results(lab, SMOKE_TEST.name, [1, 0])

        outcome = scenario.swap_with_faults(lab, lambda view: plan_replacement(view, SMOKE_TEST, NOTIFY), FaultPlan(()))

        scenario.assert_end(outcome)
        assert list_calls(lab) == [SMOKE_TEST.name, SMOKE_TEST.name, NOTIFY.name]


@pytest.mark.slow
def test_resume_continues_reviewed_plan_with_failed_command(tmp_path, monkeypatch):
    log, failure = tmp_path / "log", tmp_path / "log.check"
    failure.touch()
    monkeypatch.setenv("TEAM_LOG", str(log))
    options = "--procedure", f"{team_procedures.__name__}:remove_with_commands_between_kicks", "--yes"
    with open_lab() as lab:
        operators = Operators(lab, tmp_path, monkeypatch)

        stopped = operators.type("apply", "remove", B, *options, "--no-write-probe")

        assert stopped.exit_code == ExitCode.NEEDS_ATTENTION, stopped.output
        assert not any(B in members for members in list_members(lab))
        assert not log.exists()

        failure.unlink()
        resumed = operators.type("resume", *options, "--no-write-probe")

        assert resumed.exit_code == ExitCode.OK, resumed.output
        assert "continuing the reviewed plan" in resumed.output
        assert log.read_text().split() == ["check", "inventory"]
        assert lab.view().workload(CENTRAL).replicas == 2


def test_plan_names_steps_that_check_cannot_veto():
    procedure = f"{team_procedures.__name__}:remove_with_commands_between_kicks"

    text = " ".join(ovnswap("plan", procedure, B, "--backend", "sim", "--kube-ovn", "v1.17.6").stdout.split())

    assert "(check) cannot veto the next steps" in text
    assert "(inventory) cannot veto the next steps" in text
