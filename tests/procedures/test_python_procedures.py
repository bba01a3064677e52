"""Procedures named as ``package.module:function``, and saved plans, in plan, apply, rehearse and gate."""

import json
import shlex
import sys
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness import ClusterSpec, Fault, FaultKind, create_cluster, plan_from_text
from harness.cli.options.procedure import bind_procedure
from harness.cluster import DATABASES
from harness.errors import ExitCode, PlanStale
from harness.gate.cluster_matrix import DEFAULT_SPEC
from harness.gate.stages import partition_clusters
from harness.gate.subject import subject_from_function
from harness.operations.replan import replan
from harness.procedures import steps
from harness.procedures.custom.python_procedure import ProcedureNotNamed, PythonProcedure
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.verdict import Oracle, Verdict
from harness.runner.explain import remedies
from tests.support.cli import SIM, error_message, ovnswap
from tests.support.paths import ROOT

pytestmark = pytest.mark.usefixtures("faults_of_0_6")

FIRST, SECOND, OLD, SPARE = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))
FEW = ("--runs", "2", "--jobs", "1", "--replays", "0", "--members", "3", "--kubernetes", "1.36", "--ovs", "3.5")
FEW += ("--kube-ovn", "v1.16.2")
EXAMPLE = "examples.procedures.maintenance"

SOURCE = """
import dataclasses, pathlib, sys
from harness import BadInput, Plan, procedures
from harness.procedures import steps
from harness.cluster import DATABASES, Database
from harness.procedures.planning import lookup

pathlib.Path("imported").touch()
print("output of the module")

def remove(view, name):
    print("output of the function")
    return dataclasses.replace(procedures.guarded.remove(view, name), checks=())

def add(view: ImportedOnlyForTypeChecker, name, options):
    return procedures.guarded.add(view, name, options)

def replace(view, old, new, options):
    return procedures.guarded.replace(view, old, new, options)

retire = remove

def _with_steps(view, name, new_steps):
    return Plan("documented", "remove", lookup.to_target(lookup.find_old_node(view, name)), None, new_steps)

def remove_nb_only(view, name):
    plan = remove(view, name)
    return _with_steps(view, name, [s for s in plan.steps if s != steps.Remove(Database.SB, plan.old.address)])

def remove_kick_first(view, name):
    return _with_steps(view, name, procedures.documented.remove(view, name).steps)

def remove_two_of_three(view, name):
    other = next(node.address for node in view.labelled() if node.name != name)
    kicks = [steps.Remove(database, other) for database in DATABASES] if len(view.node_ips) == 3 else []
    return _with_steps(view, name, [*kicks, *remove(view, name).steps])

def remove_declines(view, name):
    raise BadInput("not today")

def remove_raises(view, name):
    raise ValueError("two\\nlines")

def remove_raises_for_five(view, name):
    assert len(view.node_ips) != 5
    return remove(view, name)

def remove_raises_on_resume(view, name):
    assert not lookup.require_central(view).paused
    return remove(view, name)

def remove_exits(view, name):
    sys.exit(0)

def remove_returns_none(view, name):
    pass

def remove_other_node(view, name):
    return remove(view, view.nodes[0].name)

def remove_no_steps(view, name):
    return _with_steps(view, name, ())

def remove_string_step(view, name):
    return _with_steps(view, name, ["kubectl ko nb kick"])

def remove_bad_field(view, name):
    return _with_steps(view, name, [steps.Remove("xb", "")])

def remove_own_step(view, name):
    return _with_steps(view, name, [type("_Own", (steps.Sleep,), {})(1)])

def remove_accepts_stall(view, name):
    return _with_steps(view, name, [steps.RollNextPod(1, 3, accept_stall=True)])

def remove_one_argument(view):
    pass
"""


def forget_modules() -> None:
    for name in [name for name in sys.modules if name.partition(".")[0] in ("procs", "examples")]:
        del sys.modules[name]
    Path("imported").unlink(missing_ok=True)


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Run each test in a directory that contains ``procs/ours.py``."""
    (tmp_path / "procs").mkdir()
    (tmp_path / "procs" / "ours.py").write_text(SOURCE, encoding="utf-8")
    (tmp_path / "procs" / "syntax.py").write_text("def remove(:\n", encoding="utf-8")
    (tmp_path / "procs" / "needs.py").write_text("import not_installed_anywhere\n", encoding="utf-8")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    yield tmp_path
    forget_modules()


def plan_json(*arguments: str, code: ExitCode = ExitCode.OK) -> dict:
    result = ovnswap("plan", *arguments, *SIM, "-o", "json")
    assert result.exit_code == code, result.output
    return json.loads(result.stdout)


def save_plan(procedure: str, name: str = "plan.json", code: ExitCode = ExitCode.OK) -> None:
    assert ovnswap("plan", procedure, OLD, *SIM, "-f", name).exit_code == code
    forget_modules()


def request(function: str, node: str = OLD) -> PlanRequest:
    return bind_procedure(PlanRequest(f"procs.ours:{function}", "remove", node))


def refusals(plan: dict) -> set[str]:
    return {check["id"] for check in plan["checks"] if check["verdict"] == "refused"}


# -- plan and apply ----------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "verb"),
    [
        (("procs.ours:remove", OLD), "remove"),
        (("procs.ours:add", SPARE), "add"),
        (("procs.ours:replace", OLD, "--with", SPARE), "replace"),
        (("--verb", "remove", "--members", "3", "procs.ours:retire", OLD), "remove"),
        (("remove", OLD, "--procedure", "procs.ours:retire"), "remove"),
    ],
)
def test_plan_calls_python_function_named_on_command_line(arguments: tuple[str, ...], verb: str) -> None:
    plan = plan_json(*arguments)
    assert (plan["procedure"], plan["verb"]) == (next(word for word in arguments if ":" in word), verb)
    assert plan["steps"]


def test_option_value_that_looks_like_python_procedure_is_not_imported() -> None:
    ovnswap("plan", "--context", "procs.ours:remove", "remove", OLD, *SIM)
    assert not Path("imported").exists()


BROKEN = [
    *("procs.missing:remove", "procs.syntax:remove", "procs.needs:remove", "procs.ours:remove_missing"),
    *("procs.ours:retire", "procs/ours.py:remove"),
    *(f"procs.ours:remove_{name}" for name in ("raises", "exits", "returns_none", "other_node", "no_steps")),
    *(f"procs.ours:remove_{name}" for name in ("string_step", "bad_field", "own_step", "accepts_stall")),
    "procs.ours:remove_one_argument",
]


@pytest.mark.parametrize("procedure", BROKEN)
def test_plan_reports_broken_procedure_in_one_line(procedure: str) -> None:
    result = ovnswap("plan", procedure, OLD, *SIM)
    assert result.exit_code == ExitCode.USAGE
    assert result.stderr.splitlines()[-1] == error_message(result)
    assert procedure.partition(":")[0] in error_message(result)


@pytest.mark.parametrize("command", [("gate",), ("rehearse", OLD), ("apply", OLD, *SIM)], ids=lambda words: words[0])
@pytest.mark.parametrize("procedure", ["procs.needs:remove", "procs.ours:remove_raises", "procs.ours:remove_exits"])
def test_commands_other_than_plan_exit_with_code_2_for_broken_procedure(
    command: tuple[str, ...], procedure: str
) -> None:
    result = ovnswap(command[0], procedure, *command[1:])
    assert result.exit_code == ExitCode.USAGE
    assert procedure.partition(":")[0] in error_message(result)


def test_exception_names_line_in_user_code() -> None:
    line = next(number for number, text in enumerate(SOURCE.splitlines(), 1) if "raise ValueError" in text)
    assert f"procs/ours.py:{line}" in error_message(ovnswap("plan", "procs.ours:remove_raises", OLD, *SIM))


@pytest.mark.parametrize("option", ["--reconcile", "--from-kubernetes", "--procedure=guarded", "--verb=repair"])
def test_plan_rejects_option_that_function_cannot_honor(option: str) -> None:
    assert ovnswap("plan", "procs.ours:remove", OLD, *SIM, option).exit_code == ExitCode.USAGE


@pytest.mark.parametrize("function", ["remove", "remove_raises"])
def test_plan_gets_guarded_preflight_checks(function: str) -> None:
    with closing(create_cluster("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab:
        lab.inject(Fault(FaultKind.NODE_DOWN, (SECOND,)))
        lab.sleep(60)
        builtin, custom = (
            build_plan(plan_request, lab.view(), lab.files)
            for plan_request in (PlanRequest("guarded", "remove", OLD), request(function))
        )
    assert builtin.refusals
    assert custom.refusals == builtin.refusals


@pytest.mark.parametrize(
    ("function", "release", "check"),
    [
        ("remove_two_of_three", "v1.13.15", "Q-PLAN"),
        ("remove_kick_first", "v1.16.0", "VERSION"),
        ("remove_declines", "v1.13.15", "PROCEDURE"),
    ],
)
def test_preflight_checks_refuse_unsafe_steps_of_python_procedure(function: str, release: str, check: str) -> None:
    assert check in refusals(plan_json(f"procs.ours:{function}", OLD, "--kube-ovn", release, code=ExitCode.REFUSED))


def test_apply_runs_python_procedure() -> None:
    assert ovnswap("apply", "procs.ours:remove", OLD, *SIM).exit_code == ExitCode.OK


# -- saved plans -------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [("apply", *SIM), ("rehearse", "--no-faults"), pytest.param(("gate", *FEW), marks=pytest.mark.slow)],
    ids=lambda words: words[0],
)
def test_saved_plan_runs_without_importing_its_procedure(command: tuple[str, ...]) -> None:
    save_plan("procs.ours:remove")
    result = ovnswap(command[0], "plan.json", *command[1:])
    assert result.exit_code == ExitCode.OK, result.output
    assert not Path("imported").exists()


@pytest.mark.slow
def test_rehearsal_resumes_saved_plan_with_guarded_procedure() -> None:
    save_plan("procs.ours:remove")
    result = ovnswap("rehearse", "plan.json", "--at", "16:during:operator-dies", "-o", "json")
    assert (result.exit_code, json.loads(result.stdout)["runs"]) == (ExitCode.OK, ["died", "done"])
    assert not Path("imported").exists()


def test_build_plan_does_not_import_procedure_named_in_request() -> None:
    with closing(create_cluster("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab, pytest.raises(ProcedureNotNamed):
        build_plan(PlanRequest("procs.ours:remove", "remove", OLD), lab.view(), lab.files)
    assert not Path("imported").exists()


def test_saved_plan_gets_fresh_preflight_checks() -> None:
    with closing(create_cluster("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab:
        saved = build_plan(request("remove"), lab.view(), lab.files)
        lab.inject(Fault(FaultKind.NODE_DOWN, (SECOND,)))
        lab.sleep(60)
        assert replan(replace(PlanRequest.from_plan(saved), saved=saved), saved, lab.view(), lab.files).refusals


def test_saved_plan_is_stale_if_members_changed() -> None:
    with closing(create_cluster("sim", ClusterSpec(members=4, versions=V1_13_OVS_3_1))) as lab:
        saved = build_plan(request("remove"), lab.view(), lab.files)
    with (
        closing(create_cluster("sim", ClusterSpec(members=5, versions=V1_13_OVS_3_1))) as lab,
        pytest.raises(PlanStale),
    ):
        replan(replace(PlanRequest.from_plan(saved), saved=saved), saved, lab.view(), lab.files)


def test_refused_plan_is_still_refused_after_saving() -> None:
    assert ovnswap("plan", "procs.ours:remove_declines", OLD, *SIM, "-f", "plan.json").exit_code == ExitCode.REFUSED
    assert ovnswap("apply", "plan.json", *SIM).exit_code == ExitCode.REFUSED
    assert ovnswap("gate", "plan.json").exit_code == ExitCode.USAGE


@pytest.mark.slow
@pytest.mark.parametrize("name", ["plan.json", "plan.yaml"])
def test_gate_passes_saved_guarded_plan(name: str) -> None:
    save_plan("remove", name)
    assert ovnswap("gate", name, *FEW).exit_code == ExitCode.OK


def test_gate_rejects_saved_plan_that_was_edited() -> None:
    data = plan_json("remove", OLD)
    del data["steps"][13]
    Path("plan.json").write_text(json.dumps(data), encoding="utf-8")
    assert ovnswap("gate", "plan.json", *FEW).exit_code == ExitCode.USAGE


@pytest.mark.slow
def test_rehearsal_result_has_digest_of_python_procedure_not_of_builtin_one() -> None:
    releases = ("--kubernetes", "1.20", "--kube-ovn", "v1.13.15")
    options = ("--runs", "2", "--jobs", "1", "--faults", "crash", "--report", "out", *releases)
    assert ovnswap("rehearse", "procs.ours:remove", OLD, *options).exit_code == ExitCode.OK
    receipt = json.loads(Path("out/receipt.json").read_text(encoding="utf-8"))
    assert receipt["procedure"] == "procs.ours:remove"
    assert receipt["planDigest"] == plan_json("procs.ours:remove", OLD, *releases)["digest"]
    assert receipt["planDigest"] != plan_json("remove", OLD, *releases)["digest"]


# -- gate and rehearse -------------------------------------------------------------------------------------------------


def test_rehearsal_checks_quorum_properties_and_resumes_after_fault() -> None:
    case = Case(request("remove"), planned_faults=(PlannedFault.parse("10:during:operator-dies"),))
    with closing(create_cluster("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab:
        assert Oracle(case, lab).context.gated
    summary = single_run.run(case)
    assert (summary.verdict, summary.ends) == (Verdict.DONE, ("died", "done"))


def test_rehearse_fails_incomplete_python_procedure_even_if_it_claims_to_be_documented() -> None:
    result = ovnswap("rehearse", "procs.ours:remove_nb_only", OLD, "--no-faults", "-o", "json")
    assert (result.exit_code, json.loads(result.stdout)["ends"]) == (ExitCode.FAILED, "stuck")


@pytest.mark.slow
@pytest.mark.parametrize(
    "options", [("--no-faults",), ("--runs", "1", "--jobs", "1", "--report", "out")], ids=["calm", "all"]
)
def test_rehearse_fails_plan_that_stops_and_refuses_to_continue(options: tuple[str, ...]) -> None:
    save_plan("procs.ours:remove_nb_only", code=ExitCode.REFUSED)
    assert ovnswap("rehearse", "plan.json", *options).exit_code == ExitCode.FAILED
    assert not Path("out/receipt.json").exists()


@pytest.mark.slow
@pytest.mark.parametrize("subject", ["procs.ours:remove_nb_only", "plan.json"])
def test_gate_fails_missing_kick_and_prints_working_replay_command(subject: str) -> None:
    save_plan("procs.ours:remove_nb_only", code=ExitCode.REFUSED)
    result = ovnswap("gate", subject, *FEW)
    assert result.exit_code == ExitCode.FAILED
    assert remedies.KICK_DEPARTING.text in " ".join(result.stdout.split())
    replay = next(line for line in result.stdout.splitlines() if "ovnswap replay " in line)
    replayed = ovnswap(*shlex.split(replay.partition("ovnswap ")[2]))
    assert (replayed.exit_code, "the trace is the same" in replayed.stderr) == (ExitCode.FAILED, True)


def test_gate_selects_cluster_on_which_python_procedure_is_refused() -> None:
    subject = subject_from_function(
        PythonProcedure.from_argument("procs.ours:remove_two_of_three"), "", (3,), DEFAULT_SPEC, ()
    )
    assert subject.plan(subject.default_cluster)[0].refusals
    assert partition_clusters(subject, [subject.default_cluster]) == ([subject.default_cluster], [])


def test_gate_does_not_skip_cluster_where_function_raises() -> None:
    assert ovnswap("gate", "procs.ours:remove_raises_for_five", "--runs", "1").exit_code == ExitCode.USAGE


@pytest.mark.slow
def test_gate_fails_if_python_procedure_is_refused_on_one_cluster() -> None:
    options = ("--runs", "1", "--jobs", "1", "--replays", "0", *FEW[-6:], "-o", "json")
    result = ovnswap("gate", "procs.ours:remove_two_of_three", *options)
    assert (result.exit_code, json.loads(result.stdout)["verdict"]) == (ExitCode.FAILED, "failed")


@pytest.mark.slow
def test_gate_compares_python_procedure_with_baseline_in_worker_processes() -> None:
    result = ovnswap("gate", "procs.ours:remove", "--against", "guarded:remove", *FEW, "--jobs", "2")
    assert result.exit_code == ExitCode.OK, result.output


@pytest.mark.slow
def test_exception_in_worker_process_exits_with_2() -> None:
    options = ("--faults", "operator-dies", "--runs", "12", "--jobs", "2")
    result = ovnswap("rehearse", "procs.ours:remove_raises_on_resume", OLD, *options)
    assert result.exit_code == ExitCode.USAGE
    assert "AssertionError" in error_message(result)


def test_gate_suggests_module_and_function_syntax_if_given_python_file() -> None:
    result = ovnswap("gate", "procs/ours.py")
    assert result.exit_code == ExitCode.USAGE
    assert "procs.ours:remove" in error_message(result)
    assert not Path("imported").exists()


# -- the example -------------------------------------------------------------------------------------------------------


def test_example_procedure_adds_backups_and_honors_change_freeze_label(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(ROOT)
    plan = plan_from_text(json.dumps(plan_json(f"{EXAMPLE}:remove", OLD)))
    assert list(plan.steps[-2:]) == [steps.Backup(database) for database in DATABASES]
    with closing(create_cluster("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as lab:
        view = lab.view()
        frozen = replace(view.nodes[0], labels={**view.nodes[0].labels, "example.org/change-freeze": "true"})
        plan_request = bind_procedure(PlanRequest(f"{EXAMPLE}:remove", "remove", OLD))
        refused = build_plan(plan_request, replace(view, nodes=(frozen, *view.nodes[1:])), lab.files)
    assert [check.id for check in refused.refusals] == ["FREEZE"]


@pytest.mark.slow
@pytest.mark.parametrize("verb", ["remove", "add", "replace"])
def test_example_procedure_passes_gate(verb: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(ROOT)
    result = ovnswap("gate", f"{EXAMPLE}:{verb}", *FEW)
    assert result.exit_code == ExitCode.OK, result.output
