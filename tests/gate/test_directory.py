"""Tests of ``gate --base`` and ``gate DIRECTORY``, which give one report and one verdict for several procedures."""

import json
import os
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from harness.errors import BadInput, ExitCode
from tests.support.cli import error_of, ovnswap
from tests.support.git_project import commit_files, git, needs_git, read_tree
from tests.support.paths import ROOT

pytestmark = needs_git

SHORT = ("--faults", "stop", "--runs", "1", "--jobs", "1", "--replays", "0")
CONFIG = '[cluster]\nkube-ovn = "v1.16.2"\nkubernetes = "1.34"\nmembers = 3\n'
SAFE = "#!/bin/bash\nset -eu\nkubectl -n kube-system annotate deployment/ovn-central window=open\n"
PAUSE = "kubectl -n kube-system rollout pause deployment/ovn-central\n"
"""A script that ends with this line fails without a fault."""
COMMENT = "# Reviewed.\n"


@pytest.fixture(autouse=True)
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Provide the current directory, a repository whose branch ``change`` starts at ``main``."""
    (root := tmp_path / "clone").mkdir()
    monkeypatch.chdir(root)
    monkeypatch.delenv("GITHUB_WORKSPACE", raising=False)
    monkeypatch.setenv("GITHUB_STEP_SUMMARY", str(tmp_path / "summary.md"))
    git("init", "--quiet", "--initial-branch", "main")
    commit_files({"ovnswap.toml": CONFIG, "ops/open.sh": SAFE, "ops/paused.sh": SAFE + PAUSE})
    git("checkout", "--quiet", "-b", "change")
    return root


def gate(code: ExitCode, *arguments: str):
    result = ovnswap("gate", *SHORT, *arguments)
    assert result.exit_code == code, result.output
    return result


def gate_json(code: ExitCode, *arguments: str) -> dict:
    return json.loads(gate(code, *arguments, "-o", "json").stdout)


def list_verdicts(report: dict) -> dict[str, str]:
    return {subject["subject"]: subject["verdict"] for subject in report["subjects"]}


@pytest.mark.parametrize("directory", [(), ("ops",), ("./ops/",)])
def test_change_without_procedure_passes_and_says_so(directory: tuple[str, ...]) -> None:
    commit_files({"ops/README.md": "Needs kubectl.\n"})
    result = gate(ExitCode.OK, "--base", "main", *directory, "--report", "../report")
    (line,) = result.stdout.splitlines()
    assert line.startswith("verdict: passed: no procedure in ")
    assert "skipped ops/README.md" in result.stderr
    assert json.loads(Path("../report/gate.json").read_text())["verdict"] == "passed"
    assert line in Path("../summary.md").read_text()


def test_untracked_file_is_named_but_not_gated() -> None:
    Path("ops/new.sh").write_text(SAFE + PAUSE)
    assert "ops/new.sh" in gate(ExitCode.OK, "--base", "main", "ops").stderr


def test_deleted_directory_passes_but_unknown_one_is_rejected() -> None:
    git("rm", "--quiet", "-r", "ops")
    gate(ExitCode.OK, "--base", "main", "ops")
    assert "opss not found" in error_of(ovnswap("gate", "--base", "main", "opss"), BadInput).seen


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        ("--base nowhere ops", "commit 'nowhere' not found"),
        ("--base main ops/open.sh", "ops/open.sh is not a directory"),
        ("--base main ops ops/open.sh", "cannot gate ops/open.sh"),
        ("--base main --against ops/open.sh", "--against has no effect"),
        ("--base main --mutants", "--mutants has no effect"),
        ("--base main --controller true", "--controller has no effect"),
        ("ops --against ops/open.sh", "--against has no effect"),
        ("--base main --time-budget soon", "soon"),
        ("ops --file ops/open.sh", "ops/open.sh is an input"),
    ],
)
def test_invalid_command_is_rejected_before_any_verdict(arguments: str, problem: str) -> None:
    result = ovnswap("gate", *arguments.split())
    assert problem in error_of(result, BadInput).seen
    assert not result.stdout


def test_directory_without_procedure_is_rejected() -> None:
    commit_files({"docs/README.md": "Nothing.\n"})
    assert "no procedure found in docs" in error_of(ovnswap("gate", "docs"), BadInput).seen


def test_every_format_reports_file_that_cannot_be_evaluated() -> None:
    commit_files({"ops/steps.py": "def remove(:"})
    output = gate(ExitCode.USAGE, "--base", "main", "--report", "../report", "-o", "github").stdout
    assert output.startswith("::error file=ops/steps.py,")
    assert output.splitlines()[-1].startswith("verdict: inconclusive: ")
    for path in (*Path("../report").iterdir(), Path("../summary.md")):
        assert "cannot parse ops/steps.py" in path.read_text(), path
    report = json.loads(Path("../report/gate.json").read_text())
    assert (report["verdict"], report["notEvaluated"][0]["subject"]) == ("nothing", "ops/steps.py")
    assert ElementTree.parse("../report/junit.xml").find("testsuite[@errors='1']/testcase/error") is not None


@pytest.mark.parametrize("suffix", [".sh", ".pdf"])
def test_file_name_that_is_not_utf_8_is_reported_as_not_evaluated(suffix: str) -> None:
    commit_files({os.fsdecode(b"ops/\xff") + suffix: SAFE})
    output = gate(ExitCode.USAGE, "--base", "main", "--report", "../report", "-o", "github").stdout
    assert f"not evaluated: ops/\\udcff{suffix}" in output


@pytest.mark.slow
def test_failure_decides_overall_verdict_and_bad_files_hide_no_procedure() -> None:
    broken = {"ops/a.pdf": "%PDF", "ops/b.json": '{"verb": "remove", "digest": "1", "steps": ['}
    commit_files({**broken, "ops/open.sh": SAFE + PAUSE, "ops/paused.sh": SAFE + COMMENT + PAUSE})
    output = gate(ExitCode.FAILED, "--base", "main", "ops", "--report", "../report").stdout
    report = json.loads(Path("../report/gate.json").read_text())
    assert list_verdicts(report) == {"ops/open.sh": "failed", "ops/paused.sh": "passed"}
    assert [error["subject"] for error in report["notEvaluated"]] == list(broken)
    assert output.splitlines()[-1] == (
        f"verdict: failed: procedures in ops/ that changed since {report['mergeBase']}: "
        "1 failed, 1 passed, 2 not evaluated"
    )


@pytest.mark.slow
def test_directory_without_base_fails_for_old_failure() -> None:
    assert list_verdicts(gate_json(ExitCode.FAILED, "ops")) == {"ops/open.sh": "passed", "ops/paused.sh": "failed"}


@pytest.mark.slow
def test_renamed_script_with_unusual_name_inherits_failure() -> None:
    git("mv", "--", "ops/paused.sh", "-two\nlines [1].sh")
    (subject,) = gate_json(ExitCode.OK, "--base", "main")["subjects"]
    assert subject["pullRequest"]["inherited"]


@pytest.mark.slow
@pytest.mark.parametrize(("added", "code"), [("", ExitCode.OK), (PAUSE, ExitCode.FAILED)], ids=["safe", "unsafe"])
def test_procedure_is_gated_as_new_if_its_base_cannot_run(added: str, code: ExitCode) -> None:
    commit_files({"ops/open.sh": f"#!/bin/bash\n. ./missing.sh || exit 1\n{PAUSE}"})
    commit_files({"ops/open.sh": SAFE + added})
    result = gate(code, "--base", "HEAD~", "-o", "json")
    assert json.loads(result.stdout)["subjects"][0]["against"] is None
    assert "gated alone" in result.stderr


@pytest.mark.slow
def test_timeout_covers_all_procedures_and_is_not_pass() -> None:
    commit_files({"ops/open.sh": SAFE + COMMENT, "ops/second.sh": SAFE})
    report = gate_json(ExitCode.INCONCLUSIVE, "--base", "main", "--time-budget", "0.001s")
    assert list_verdicts(report) == {"ops/open.sh": "nothing", "ops/second.sh": "nothing"}


@pytest.mark.slow
def test_digest_of_0_9_approves_pull_request_and_older_one_is_expired() -> None:
    commit_files({"ops/lib.sh": "log() { :; }\n", "ops/open.sh": f'{SAFE}. "$(dirname "$0")/lib.sh"\n'})
    commit_files({"ops/lib.sh": PAUSE, "gate-approvals.txt": "0123456789abcdef Ticket 1\n"})
    offered = gate_json(ExitCode.FAILED, "--base", "HEAD~")["subjects"][0]["pullRequest"]
    assert offered["expiredApprovals"] == ["gate-approvals.txt:1 (Ticket 1)"]
    Path("gate-approvals.txt").write_text("f124c38fcff94431 Printed by ovnswap 0.9.0.\n")
    gate(ExitCode.OK, "--base", "HEAD~")


@pytest.mark.slow
def test_python_base_runs_own_modules_in_workers_and_repository_is_unchanged(repository: Path) -> None:
    # The edit also drops the final check. If no run reached the end, the gate would not compare failures with the base.
    source = """from dataclasses import replace
from itertools import takewhile
from harness.procedures import guarded
from .rules import STOP_AT

def remove(view, name):
    plan = guarded.remove(view, name)
    return replace(plan, steps=tuple(takewhile(lambda step: STOP_AT not in step.title, plan.steps)))
"""
    commit_files({"ops/shrink.py": source, "ops/rules.py": 'STOP_AT = "nothing"\n'})
    commit_files({"ops/rules.py": 'STOP_AT = "from sb"\n'})
    before = read_tree(repository)
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": ""}
    options = ("--faults", "crash", "--runs", "1", "--jobs", "2", "--replays", "0", "-o", "json")
    command = [sys.executable, "-m", "harness", "gate", "--base", "HEAD~", *options]
    process = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert process.returncode == ExitCode.FAILED, process.stderr
    (subject,) = json.loads(process.stdout)["subjects"]
    assert subject["stories"][0]["baseDifference"] == "the base passes this case", "the base must use its own rules.py"
    assert read_tree(repository) == before
