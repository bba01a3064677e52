"""A user's procedure resumes as itself, unless the rest of its reviewed plan is no longer safe."""

import json
import re
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from examples.runbooks import replacement
from harness import resumable, scenario
from harness.emulator.clock import LabClock
from harness.emulator.practice import PracticeSession
from harness.errors import ExitCode
from harness.operations import journals
from harness.operations.incomplete_change import describe_unfinished_run
from harness.procedures import steps
from tests.support.cli import ovnswap
from tests.support.operations.operators import LEASE
from tests.support.team_procedures import command
from tests.support.views import A, B, C, D

pytestmark = pytest.mark.slow

PROCEDURE = f"{__name__}:replace_node"
YES = ("--yes", "--no-write-probe")
OPTIONS = ("--procedure", PROCEDURE, *YES)
APPLY = ("apply", "replace", C, "--with", D, *OPTIONS)
RUNS = "ovnswap/runs"
PAUSE = 3


@resumable
def replace_node(view, old, new, options):
    """Add a pause, which a takeover would skip, and a command that uses the addresses from before the change."""
    plan = replacement.replace(view, old, new, options)
    change = [step for step in plan.steps if not isinstance(step, steps.RunCommand)]
    last = change.index(steps.ResumeRollout(steps.CENTRAL)) + 3
    own = (steps.Sleep(PAUSE), command("inventory", ",".join(view.node_ips)))
    cleanup = command("unsilence", cleanup=True)
    return replace(plan, steps=(command("silence"), *change[:last], *own, *change[last:], cleanup))


@pytest.fixture(autouse=True)
def log(tmp_path, monkeypatch):
    monkeypatch.setenv("TEAM_LOG", str(tmp_path / "log"))
    return tmp_path / "log"


def run(operators, *arguments, code=ExitCode.OK):
    result = operators.type(*arguments)
    assert result.exit_code == code, result.output
    return " ".join(result.output.split())


def read_runs(operators):
    return json.loads(operators.lab.kube.store.get(*LEASE)["metadata"]["annotations"][RUNS])


def read_events(operators):
    journal = Path(read_runs(operators)[-1]["journal"])
    return [json.loads(line) for line in journal.read_text().splitlines()]


def read_plan(operators):
    return next(event["plan"] for event in read_events(operators) if event["event"] == "run")


def stop(operators, until="from sb"):
    """Stop at the first safe point after a step, and return the reviewed plan and the number of finished steps."""
    run(operators, *APPLY, "--until", until, code=ExitCode.STOPPED_SAFE)
    return read_plan(operators), sum(
        event["event"] in ("step-done", "step-skipped") for event in read_events(operators)
    )


@pytest.mark.parametrize("until", ["1", "8", "from sb", "inventory"])
def test_resume_on_other_machine_runs_rest_of_reviewed_plan(operators, log, until):
    reviewed, finished = stop(operators, until)
    shutil.rmtree(operators.state)
    operators.lab.sleep(600)

    output = run(operators, "resume", *OPTIONS)

    assert "HANDOVER" not in output
    total = len(reviewed["steps"])
    assert f"with steps {finished + 1}-{total} " in output
    assert read_plan(operators)["steps"] == reviewed["steps"][finished:]
    assert {(item["procedure"], item["digest"]) for item in read_runs(operators)} == {(PROCEDURE, reviewed["digest"])}
    assert log.read_text().split() == ["silence", "inventory", "unsilence"]
    assert {node.name for node in operators.lab.view().labelled()} == {A, B, D}


def test_resume_after_abort_and_kill_repeats_only_undone_commands(operators, log):
    reviewed, _ = stop(operators)
    run(operators, "abort", *OPTIONS)
    operators.killed_at("inventory", "resume", *OPTIONS)
    operators.lab.sleep(90)

    run(operators, "resume", *OPTIONS)

    assert read_runs(operators)[-1]["digest"] == reviewed["digest"]
    assert log.read_text().split() == ["silence", "unsilence", "silence", "inventory", "unsilence"]


def test_resumed_run_keeps_reviewed_step_numbers(operators):
    reviewed, finished = stop(operators, "8")
    total, until = len(reviewed["steps"]), finished + 2
    assert "no such step" in run(operators, "resume", *OPTIONS, "--until", "2", code=ExitCode.USAGE)

    output = run(operators, "resume", *OPTIONS, "--until", str(until), code=ExitCode.STOPPED_SAFE)

    assert f"step {total}: " in output  # The cleanup command.
    assert f"] {finished + 1}/{total} " in output
    assert f"stopped after step {until} of {total}" in output
    record = read_runs(operators)[-1]
    assert record["step"].startswith(f"{until}/{total} ")
    journal = Path(record["journal"])
    assert journals.last_record(read_events(operators), journal).step == f"{until}/{total}"
    assert re.search(rf" {until} +(done|skipped) ", ovnswap("history", str(journal)).stdout)


def test_lab_status_advises_resume_only_while_run_is_stopped(operators):
    def read_lab_status():
        session = PracticeSession(operators.lab, LabClock(operators.lab))
        return " ".join(" ".join(session.status(describe_unfinished_run)["lines"]).split())

    stop(operators, "8")
    assert read_runs(operators)[-1]["run_id"] in read_lab_status()
    assert f"ovnswap resume --procedure {PROCEDURE}" in read_lab_status()

    run(operators, "resume", *OPTIONS)

    assert "ovnswap resume" not in read_lab_status()


def test_saved_plan_resumes_as_itself(operators, tmp_path):
    reviewed, finished = stop(operators)
    (path := tmp_path / "plan.json").write_text(json.dumps(reviewed))

    run(operators, "apply", str(path), "--allow-commands", *YES)

    assert read_plan(operators)["steps"] == reviewed["steps"][finished:]


def edit_record(operators, edit):
    *earlier, last = read_runs(operators)
    edit(last)
    operators.edit_lock({"runs": json.dumps([*earlier, last])})


def inject_address(record):
    record["checkpoint"] = record["checkpoint"].replace('"ovn-central":["', '"ovn-central":["$(id)","')


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ("cluster", "have changed since the last finished step"),
        ("member down", "does not respond"),
        ("code", "no longer returns the reviewed plan"),
        ("old record", "partially applied"),
        ("invalid record", "partially applied"),
        ("edited record", "Node of a former member"),
    ],
)
def test_takeover_has_guarded_name_and_reason(operators, log, monkeypatch, change, reason):
    reviewed, _ = stop(operators, "8")
    changes = {
        "cluster": lambda: operators.lab.scale(steps.CONTROLLER, 1),
        "member down": lambda: scenario.power_off(operators.lab, C),
        "code": lambda: monkeypatch.setitem(globals(), "PAUSE", 4),
        "old record": lambda: edit_record(operators, lambda record: record.pop("checkpoint")),
        "invalid record": lambda: edit_record(operators, lambda record: record.update(checkpoint="[1")),
        "edited record": lambda: edit_record(operators, inject_address),
    }
    changes[change]()
    operators.lab.sleep(90)

    output = run(operators, "resume", *OPTIONS)

    assert "HANDOVER" in output
    assert reason in output
    last = read_runs(operators)[-1]
    assert (last["procedure"], last["steps_from"]) == ("guarded", PROCEDURE)
    assert last["digest"] != reviewed["digest"]
    assert log.read_text().split() == ["silence", "inventory", "unsilence"]


@pytest.mark.parametrize("is_saved", [False, True], ids=["function", "saved plan"])
def test_new_plan_on_degraded_cluster_has_guarded_name_and_keeps_own_steps(operators, log, tmp_path, is_saved):
    scenario.power_off(operators.lab, C)
    operators.lab.sleep(90)
    path = tmp_path / "plan.json"
    run(operators, "plan", "replace", C, "--with", D, "--procedure", PROCEDURE, "-f", str(path))
    saved = json.loads(path.read_text())
    arguments = ("apply", str(path), "--allow-commands", *YES) if is_saved else APPLY

    output = run(operators, *arguments, "--until", "from sb", code=ExitCode.STOPPED_SAFE)

    assert (saved["procedure"], saved["takenOverFrom"]) == ("guarded", PROCEDURE)
    assert f"ovnswap resume --procedure {PROCEDURE}" in output
    (record,) = read_runs(operators)
    assert (record["procedure"], record["steps_from"], record["digest"]) == ("guarded", PROCEDURE, saved["digest"])

    run(operators, "resume", *OPTIONS)

    assert log.read_text().split() == ["silence", "inventory", "unsilence"]


def test_resumed_change_is_one_change_with_its_first_backups(operators, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    operators.killed_at("inventory", *APPLY)
    operators.lab.sleep(90)
    run(operators, "resume", *OPTIONS)
    first, last = read_runs(operators)

    history, verification = operators.type("history").stdout, operators.type("verify", "-o", "json").stdout

    assert len(first["backups"]) == 2
    assert all(path in history and path in verification for path in first["backups"])
    assert history.startswith(f"done: replace {C} with {D}\n  {first['run_id']}")
    assert (history.count(" with "), last["run_id"] in history) == (1, True)
    assert max(len(line) for line in history.splitlines() if "backup:" not in line) <= 80
    assert run(operators, "check", "stop", C, "--permanent").count("NO-GO") == 0


def test_gate_continues_reviewed_plan_after_kill():
    options = ("--members", "3", "--runs", "8", "--faults", "operator-dies", "--replays", "0", "--jobs", "1")

    result = ovnswap("gate", PROCEDURE, *options, "--kube-ovn", "v1.17.6", "-o", "json")

    assert result.exit_code == ExitCode.OK, result.output
    (subject,) = json.loads(result.stdout)["subjects"]
    # Only a kill in the middle of a restart or a kick leaves a state that needs the guarded procedure.
    assert subject["handover"]["runs"] <= 4
