"""Real commands in ``apply``, ``resume``, ``abort`` and ``guide``. The tests read the file that they append to."""

import json
import os
import select
from itertools import groupby

import pytest

from harness import run
from harness.errors import ExitCode, StepFailed
from harness.executors.kube.executor import KubernetesExecutor
from harness.operations.connection import ClusterRef
from harness.operations.custom import own_steps
from harness.procedures import steps
from tests.support import team_procedures
from tests.support.operations.operators import LEASE, Killed
from tests.support.team_procedures import WORDS
from tests.support.views import A, B, C, D

pytestmark = pytest.mark.slow

YES = ("--yes", "--no-write-probe")
REPLACE = ("apply", "replace", C, "--with", D)
MAX_STEPS = 41


def using(function):
    return ("--procedure", f"{team_procedures.__name__}:{function}", *YES)


@pytest.fixture
def log(tmp_path, monkeypatch):
    path = tmp_path / "log"
    path.touch()
    monkeypatch.setenv("TEAM_LOG", str(path))
    monkeypatch.setenv("TEAM_SECRET", "hunter2")
    return path


def succeed(operators, *arguments, **options):
    result = operators.type(*arguments, **options)
    assert result.exit_code == ExitCode.OK, result.output
    return result


def read_runs(operators):
    return json.loads(operators.lab.kube.store.get(*LEASE)["metadata"]["annotations"]["ovnswap/runs"])


def members(operators):
    return {node.name for node in operators.lab.view().labelled()}


def kill_at_step(operators, number, kind, *arguments):
    """Kill the run at the start of a step, or at its end, before that is recorded."""
    watch = own_steps.StepRecorder.watch

    def watch_or_die(recorder, progress):
        assert progress.total <= MAX_STEPS
        if progress.number == min(number, progress.total) and progress.kind in kind:
            raise Killed
        watch(recorder, progress)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(own_steps.StepRecorder, "watch", watch_or_die)
        operators.killed_at("no such step", *arguments)
    operators.lab.sleep(90)


def test_apply_runs_commands_in_order_and_stores_no_secret(operators, log):
    result = succeed(operators, *REPLACE, *using("replace"))

    assert log.read_text().split() == WORDS
    assert "hunter2" in result.stderr
    (journal,) = operators.state.rglob("journal.jsonl")
    assert "hunter2" not in journal.read_text() + result.stdout + str(read_runs(operators))


@pytest.mark.sampled("kills between commands", 24)
@pytest.mark.parametrize("action", ["resume", "abort", "abort --rollback"])
@pytest.mark.parametrize(("function", "kind"), [("replace", "started"), ("replace_with_takeover", "done or skipped")])
@pytest.mark.parametrize("number", range(1, MAX_STEPS + 1))
def test_silence_is_removed_after_kill_at_any_step(operators, log, number, function, kind, action):
    kill_at_step(operators, number, kind, *REPLACE, *using(function))

    succeed(operators, *action.split(), *using(function))

    words = [word for word, _ in groupby(log.read_text().split())]
    assert words == [*WORDS[: len(words) - 1], "unsilence"]
    if action == "resume":
        assert (words, members(operators)) == (WORDS, {A, B, D})
    if action == "abort --rollback":
        assert members(operators) == {A, B, C}
    if action != "abort":
        assert read_runs(operators)[-1]["state"] == "done"


@pytest.mark.parametrize(("verb", "node"), [("remove", C), ("add", D)])
def test_resume_runs_only_remaining_commands_when_members_are_final(operators, log, verb, node):
    operators.killed_at("inventory", "apply", verb, node, *using(verb))
    assert "were not run: inventory; unsilence" in " ".join(operators.type("status").output.split())

    succeed(operators, "resume", *using(verb))

    assert log.read_text().split() == WORDS
    assert "ovnswap resume" not in succeed(operators, "status").output


@pytest.mark.parametrize("title", ["pause", "inventory"])
def test_resume_without_code_fails_and_keeps_steps_pending(operators, log, title):
    operators.killed_at(title, "apply", "remove", C, *using("remove"))

    result = operators.type("resume", "--procedure", "guarded", *YES)

    assert (result.exit_code, members(operators)) == (ExitCode.NEEDS_ATTENTION, {A, B})
    assert "inventory; unsilence" in " ".join(result.stderr.split())
    succeed(operators, "resume", *using("remove"))
    assert log.read_text().split() == WORDS


def test_abort_with_guarded_procedure_closes_run_and_names_cleanup(operators, log):
    operators.killed_at("inventory", "apply", "remove", C, *using("remove"))

    result = operators.type("abort", "--procedure", "guarded", *YES)

    assert (result.exit_code, read_runs(operators)[-1]["state"]) == (ExitCode.NEEDS_ATTENTION, "aborted")
    assert "not done: unsilence" in " ".join(result.stderr.split())


def test_resume_fails_if_function_no_longer_returns_pending_steps(operators, log):
    operators.killed_at("inventory", "apply", "remove", C, *using("remove_and_forget"))
    (record,) = read_runs(operators)
    del record["checkpoint"]  # With it, the reviewed plan would supply the steps.
    operators.edit_lock({"runs": json.dumps([record])})

    assert operators.type("resume", *using("remove_and_forget")).exit_code == ExitCode.NEEDS_ATTENTION


def test_resume_after_abort_silences_again(operators, log):
    operators.killed_at("pause", "apply", "remove", C, *using("remove"))
    operators.type("abort", "--dry-run", "server", *using("remove"))
    assert log.read_text().split() == ["silence"]
    assert "pending cleanup: unsilence" in " ".join(operators.type("status").output.split())

    succeed(operators, "abort", *using("remove"))
    assert "pending cleanup" not in " ".join(operators.type("status").output.split())
    succeed(operators, "resume", *using("remove"))

    assert log.read_text().split() == ["silence", "unsilence", *WORDS]


def test_active_run_cleans_up_when_abort_stops_it(operators, log, monkeypatch):
    backup = KubernetesExecutor.backup

    def request_stop(executor, *arguments):
        executor.lock.stop_requested_by = "a colleague"
        return backup(executor, *arguments)

    monkeypatch.setattr(KubernetesExecutor, "backup", request_stop)

    result = operators.type("apply", "remove", C, *using("remove"))

    assert (result.exit_code, log.read_text().split()) == (ExitCode.STOPPED_SAFE, ["silence", "unsilence"])


@pytest.mark.parametrize("word", ["silence", "check"])
def test_failed_command_stops_run_until_it_is_resumed(operators, log, word):
    log.with_suffix(f".{word}").touch()

    result = operators.type("apply", "remove", C, *using("remove"))

    assert (result.exit_code, log.read_text().split()) == (ExitCode.NEEDS_ATTENTION, WORDS[: WORDS.index(word)])
    log.with_suffix(f".{word}").unlink()
    succeed(operators, "resume", *using("remove"))
    assert log.read_text().split() == WORDS


@pytest.mark.parametrize("retry", ["resume", "abort --rollback"])
def test_rollback_stays_open_until_its_cleanup_succeeds(operators, log, retry):
    operators.killed_at("inventory", *REPLACE, *using("replace"))
    log.with_suffix(".unsilence").touch()

    assert operators.type("abort", "--rollback", *using("replace")).exit_code == ExitCode.NEEDS_ATTENTION
    log.with_suffix(".unsilence").unlink()
    succeed(operators, *retry.split(), *using("replace"))

    assert (log.read_text().split(), members(operators)) == (["silence", "check", "unsilence"], {A, B, C})
    assert read_runs(operators)[-1]["state"] == "done"


def test_missing_program_is_refused_before_first_change(operators):
    result = operators.type("apply", "remove", C, *using("remove_with_missing_program"))

    assert (result.exit_code, members(operators)) == (ExitCode.REFUSED, {A, B, C})
    assert "no-such-program" in result.stderr


@pytest.mark.parametrize("title", ["resume", f"{steps.CONTROLLER} to 2"])
def test_resume_scales_controller_up_again(operators, title):
    operators.killed_at(title, "apply", "remove", C, *using("remove_without_controller"))

    succeed(operators, "resume", *using("remove_without_controller"))

    assert operators.lab.view().workload(steps.CONTROLLER).replicas == 2


def test_resume_clears_files_when_members_are_final(operators):
    kill_at_step(operators, MAX_STEPS, "started", "apply", "remove", C, *using("remove_and_clear_last"))
    assert operators.lab.files(C).databases

    succeed(operators, "resume", *using("remove_and_clear_last"))

    assert not operators.lab.files(C).databases


def test_record_of_earlier_release_resumes_with_final_steps(operators, log):
    operators.killed_at("inventory", "apply", "remove", C, *using("remove"))
    (record,) = read_runs(operators)
    del record["steps_from"], record["pending_steps"]
    operators.edit_lock({"runs": json.dumps([record])})

    succeed(operators, "resume", *using("remove"))

    assert log.read_text().split() == ["silence", "check", *WORDS[1:]]


@pytest.mark.parametrize("action", ["resume", "abort"])
def test_command_in_run_record_is_never_run(operators, log, action):
    operators.killed_at("inventory", "apply", "remove", C, *using("remove"))
    (record,) = read_runs(operators)
    assert "TEAM_LOG" not in str(record)
    record["pending_steps"] += [json.dumps(team_procedures.command("planted", cleanup=True).as_dict()), "{", 7]
    operators.edit_lock({"runs": json.dumps([record])})

    result = operators.type(action, *using("remove"))

    assert result.exit_code == ExitCode.NEEDS_ATTENTION, result.output
    assert "planted" not in log.read_text()


@pytest.fixture
def saved_plan(operators, tmp_path):
    path = tmp_path / "plan.json"
    succeed(operators, "plan", f"{team_procedures.__name__}:remove", C, "-f", str(path))
    return str(path)


@pytest.mark.parametrize("command", ["apply", "guide"])
def test_saved_plan_runs_no_command_without_consent(operators, log, saved_plan, monkeypatch, command):
    for prefix in ("OVNSWAP", f"OVNSWAP_{command.upper()}_SAVED"):
        monkeypatch.setenv(f"{prefix}_ALLOW_COMMANDS", "1")

    result = operators.type(command, saved_plan, *YES, stdin="r\nq\n")

    assert (result.exit_code, log.read_text(), members(operators)) == (ExitCode.REFUSED, "", {A, B, C})
    assert "--allow-commands" in result.stderr


@pytest.mark.parametrize("title", ["resume", "inventory"])
def test_saved_plan_resumes_when_applied_again_with_consent(operators, log, saved_plan, title):
    operators.killed_at(title, "apply", saved_plan, "--allow-commands", *YES)

    assert operators.type("apply", saved_plan, *YES).exit_code == ExitCode.REFUSED
    succeed(operators, "apply", saved_plan, "--allow-commands", *YES)

    assert log.read_text().split() == WORDS


def test_runner_alone_runs_no_command_on_real_cluster(operators, log, tmp_path):
    cluster = ClusterRef("lab", operators.uid, tmp_path / "config")

    with cluster.connect() as executor, pytest.raises(StepFailed, match="does not run commands"):
        run(executor, team_procedures.remove(operators.lab.view(), C))

    assert log.read_text() == ""


def test_apply_in_practice_lab_runs_no_command(operators, log, monkeypatch):
    monkeypatch.setenv("OVNSWAP_LAB_UID", operators.uid)

    assert "not executed in a lab" in succeed(operators, "apply", "remove", C, *using("remove")).stderr
    assert log.read_text() == ""


def test_guide_runs_commands_and_continues_after_quit(operators, log):
    succeed(operators, "guide", "remove", C, *using("remove"), stdin="r\nq\n")
    succeed(operators, "guide", "remove", C, *using("remove"), stdin="r\n" * 60)

    assert (log.read_text().split(), read_runs(operators)[-1]["state"]) == (WORDS, "done")


def test_timeout_ends_children_of_command(operators, log, tmp_path, monkeypatch):
    os.mkfifo(pipe := tmp_path / "pipe")
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    script = 'exec >"$1"; (trap "" TERM; echo started; exec sleep 600) & wait'
    hanging = steps.RunCommand("hang", ["sh", "-c", script, "sh", str(pipe)], timeout=2)
    monkeypatch.setattr(team_procedures, "command", lambda *_, **_options: hanging)

    result = operators.type("apply", "remove", C, *using("remove"))

    assert "timed out after 2 s" in " ".join(result.stderr.split())
    assert os.read(reader, 100) == b"started\n"
    assert select.select([reader], [], [], 60)[0], "a child still has the pipe open"
    os.close(reader)
