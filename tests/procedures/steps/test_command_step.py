"""The command step in labs, scenarios, rehearsals, the gate and exports. None of them may execute the program."""

import json
import re
import subprocess
import sys
from contextlib import closing
from dataclasses import replace

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness import ClusterSpec, create_cluster, scenario
from harness.cluster.faults import FaultPlan
from harness.emulator.server.app import KUBECONFIG_NAME
from harness.errors import ExitCode, StepFailed
from harness.export.commands import step_commands
from harness.export.script import render_script, required_functions, step_calls
from harness.operations.custom import local_commands
from harness.procedures import guarded, steps
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case
from harness.rehearsal.exposure import measure_exposure
from harness.report.layout import wrap_command
from tests.support import team_procedures
from tests.support.cli import ovnswap
from tests.support.team_procedures import WORDS
from tests.support.views import C, healthy

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

MODULE = team_procedures.__name__
VIEW = healthy(3).view()


@pytest.fixture(autouse=True)
def _no_command_runs(tmp_path, monkeypatch):
    monkeypatch.setenv("TEAM_LOG", str(tmp_path / "log"))
    yield
    assert not (tmp_path / "log").exists()


@pytest.fixture
def cluster():
    with closing(create_cluster("sim", ClusterSpec(members=3, versions=V1_16_2))) as lab:
        yield lab


def titles(cluster):
    return [call.title for call in scenario.command_calls(cluster)]


@pytest.mark.parametrize(
    "fields",
    [
        *({"arguments": value} for value in ("echo hi", [], [""], ["echo", 1], ["echo", "a\nb"])),
        *({"name": value} for value in ("", "a\nb", "x" * 101)),
        *({"timeout": value} for value in (0, "5; id", float("inf"))),
        {"use_run_cluster": "prod"},
    ],
    ids=repr,
)
def test_invalid_field_is_rejected_also_in_saved_plan(fields):
    with pytest.raises(ValueError, match=f"invalid {next(iter(fields))}"):
        steps.from_dict(steps.RunCommand("greet", ["echo"]).as_dict() | fields)


def test_saved_step_without_use_run_cluster_keeps_shell_context():
    fields = {"name": "greet", "arguments": ["echo"], "timeout": 60, "until_success": False, "cleanup": False}
    saved = {"step": "RunCommand", **fields}

    assert not steps.from_dict(saved).use_run_cluster
    assert steps.from_dict(saved).as_dict() == saved
    assert steps.from_dict(steps.RunCommand("greet", ["echo"]).as_dict()).use_run_cluster


def test_practice_lab_has_context_in_which_commands_are_not_executed():
    assert KUBECONFIG_NAME == local_commands._LAB_CONTEXT


def test_health_check_is_repeated_until_it_succeeds(cluster):
    scenario.set_command_results(cluster, "check", [1, 7, 0])

    scenario.assert_end(scenario.swap(cluster, team_procedures.remove(cluster.view(), C)))

    assert titles(cluster) == ["silence", "check", "check", *WORDS[1:]]
    assert scenario.command_calls(cluster)[0].arguments[-1] == C


@pytest.mark.parametrize(("code", "seconds", "message"), [(3, 0, "exit code 3"), (0, 61, "timed out after 60 s")])
def test_failed_command_stops_run(cluster, code, seconds, message):
    scenario.set_command_results(cluster, "silence", [code], seconds=seconds)

    with pytest.raises(StepFailed, match=message) as failure:
        scenario.swap(cluster, team_procedures.remove(cluster.view(), C))

    assert (titles(cluster), len(cluster.view().node_ips)) == (["silence"], 3)
    assert "@resumable" not in "".join(failure.value.__notes__)


def test_scenario_resumes_at_failed_command(cluster):
    scenario.set_command_results(cluster, "inventory", [1, 0])

    scenario.assert_end(scenario.swap_with_faults(cluster, lambda view: team_procedures.remove(view, C), FaultPlan(())))

    assert titles(cluster) == [*WORDS[:3], *WORDS[2:]]


def test_scenario_takes_pending_commands_from_reviewed_plan(cluster):
    scenario.set_command_results(cluster, "inventory", [1, 0])

    scenario.swap_with_faults(cluster, lambda view: team_procedures.remove_and_forget(view, C), FaultPlan(()))

    assert titles(cluster) == [*WORDS[:3], *WORDS[2:]]


def test_scenario_fails_if_resumed_plan_lacks_pending_commands(cluster):
    scenario.set_command_results(cluster, "inventory", [1, 0])

    def create_plan(view):
        # Once it has run, the procedure no longer returns the reviewed plan, which would supply the commands.
        return guarded.remove(view, C) if titles(cluster) else team_procedures.remove(view, C)

    with pytest.raises(StepFailed, match="not run: inventory; unsilence"):
        scenario.swap_with_faults(cluster, create_plan, FaultPlan(()))


@pytest.mark.slow
@pytest.mark.parametrize(("members", "seconds"), [(3, 200), (5, 0)])
def test_command_counts_as_exposure_with_its_timeout(members, seconds):
    function = PythonProcedure.from_argument(f"{MODULE}:remove_with_slow_command")

    exposure = measure_exposure(
        Case(PlanRequest(str(function), "remove", C, function=function), ClusterSpec(members, versions=V1_13_OVS_3_1))
    )

    assert sum(step.seconds for step in exposure.steps if step.title == "check") == pytest.approx(seconds, abs=2)


@pytest.mark.slow
@pytest.mark.parametrize(("function", "code"), [("remove", ExitCode.OK), ("remove_and_forget", ExitCode.FAILED)])
def test_gate_fails_only_if_final_steps_cannot_run(function, code):
    result = ovnswap("gate", f"{MODULE}:{function}", "--members", "3", "--runs", "12", "--replays", "0", "--jobs", "1")

    assert result.exit_code == code, result.output
    assert ("steps were not run" in " ".join(result.stdout.split())) == (code == ExitCode.FAILED)


@pytest.mark.slow
@pytest.mark.parametrize("form", ["function", "json", "sh", "md"])
def test_rehearsal_makes_commands_fail_and_time_out(form, tmp_path):
    subject = [f"{MODULE}:remove", C]
    if form != "function":
        path = str(tmp_path / f"plan.{form}")
        assert ovnswap("plan", *subject, "--backend", "sim", "-f", path).exit_code == ExitCode.OK
        subject = [path]

    for fault, message in (("command-fails", "exit code 1"), ("command-hangs", "timed out after 60 s")):
        result = ovnswap("rehearse", *subject, "--at", f"1:before:{fault}")

        assert result.exit_code == ExitCode.OK, result.output
        assert message in " ".join(result.stdout.split())


@pytest.mark.slow
@pytest.mark.parametrize("procedure", [f"{MODULE}:remove", "guarded:remove"])
def test_rehearsal_selects_command_faults_only_for_plan_with_commands(procedure):
    result = ovnswap("rehearse", procedure, C, "--runs", "1", "--jobs", "1", "-o", "json")

    assert ("command-hangs" in json.loads(result.stdout)["faultsChosen"]) == procedure.startswith(MODULE)


def run_in_shell(line, lab_uid=""):
    script = f"{required_functions([line])}\nverified_uid=real OVNSWAP_LAB_UID={lab_uid}\n{line}"
    return subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False)


@pytest.mark.slow
@settings(max_examples=15, deadline=None)
@example(["a  # b", "$label", "<ID>", "$(id) `id`", "", "it's", "\\", "中文", "*"], False)
@given(st.lists(st.text("a '\"\\$#<A>;&`", max_size=8), max_size=4), st.booleans())
def test_exported_command_receives_exact_arguments(arguments, until_success):
    program = [sys.executable, "-ISc", "import json, sys; print(json.dumps(sys.argv[1:]))"]
    step = steps.RunCommand("print", [*program, *arguments], until_success=until_success)
    ((runbook_line,),) = step_commands([step], VIEW)

    assert not runbook_line.manual_reason
    for line in (runbook_line.command, "\n".join(wrap_command(step_calls([step], VIEW)[0]))):
        assert json.loads(run_in_shell(line).stdout) == arguments


@pytest.mark.parametrize(("use_run_cluster", "expected"), [(True, "pinned::"), (False, "pinned:other:other")])
def test_exported_command_ignores_helm_overrides_only_in_run_cluster(monkeypatch, use_run_cluster, expected):
    for name, value in {"KUBECONFIG": "pinned", "HELM_KUBECONTEXT": "other", "HELM_KUBEAPISERVER": "other"}.items():
        monkeypatch.setenv(name, value)
    program = ["sh", "-c", 'printf %s "$KUBECONFIG:$HELM_KUBECONTEXT:$HELM_KUBEAPISERVER"']
    step = steps.RunCommand("print", program, until_success=True, use_run_cluster=use_run_cluster)
    ((runbook_line,),) = step_commands([step], VIEW)
    script_lines = wrap_command(step_calls([step], VIEW)[0])

    assert max(map(len, script_lines)) <= 80
    for line in (runbook_line.command, "\n".join(script_lines)):
        assert run_in_shell(line).stdout == expected


@pytest.mark.parametrize(("lab_uid", "code"), [("", 1), ("other", 1), ("real", 0)])
def test_script_executes_command_except_in_lab(lab_uid, code):
    assert run_in_shell(step_calls([steps.RunCommand("fail", ["false"])], VIEW)[0], lab_uid).returncode == code


def test_script_names_cleanup_steps_and_keeps_json_syntax_out_of_titles():
    plan = team_procedures.remove(VIEW, C)
    plan = replace(plan, steps=(steps.RunCommand('say "hi" }\\', ["true"]), *plan.steps))

    script = render_script(plan, plan.forecast(VIEW), VIEW)

    title = re.search(r"(?m)^step 1 (.*) run_command", script)[1]
    assert run_in_shell(f"printf %s {title}").stdout == "say 'hi' )/"
    assert f"cleanup_steps={len(plan.steps)}\n" in script
    assert "remind_cleanup() {" in script


def test_script_changes_own_label_instead_of_label_of_ovn_central():
    own = [steps.Label(C, "example.org/muted", "yes"), steps.Unlabel(C, "example.org/muted")]

    assert step_calls([*own, steps.Unlabel(C, VIEW.label[0])], VIEW)[:2] == (
        f"kubectl label node {C} example.org/muted=yes --overwrite",
        f"kubectl label node {C} example.org/muted-",
    )


@pytest.mark.parametrize("argument", ["99", "0", "--help", "9" * 30, "1", "12"])
def test_script_starts_only_at_existing_step(argument):
    plan = team_procedures.remove(VIEW, C)
    start, _, _ = render_script(plan, plan.forecast(VIEW), VIEW).partition('pin_cluster "$2"')

    result = subprocess.run(["sh", "-s", "--", argument], input=start, capture_output=True, text=True, check=False)

    assert result.returncode == (ExitCode.OK if argument in ("1", "12") else ExitCode.USAGE)
