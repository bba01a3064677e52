"""Run the shell commands of ``ci/github/gate.yaml`` in a repository with changed runbooks."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from harness import plan_from_text
from tests.support.cli import SIM, ovnswap
from tests.support.paths import ROOT

yaml = pytest.importorskip("yaml", reason="PyYAML is missing: pip install 'ovnswap[kube]'")
pytestmark = pytest.mark.skipif(shutil.which("git") is None, reason="needs git: apt-get install git")

WORKFLOW = yaml.safe_load((ROOT / "ci" / "github" / "gate.yaml").read_text(encoding="utf-8"))
STEPS = WORKFLOW["jobs"]["gate"]["steps"]
LINES = [step["run"] for step in STEPS if "run" in step]

GATE_WRAPPER = """#!/bin/sh
[ "$1" != gate ] || set -- "$@" --runs 2 --jobs 1 --replays 0 --members 3
{python} -m harness.cli "$@"
"""
"""An ``ovnswap`` wrapper that limits the gate to two runs."""


def git(where: Path, *arguments: str) -> None:
    name = ("-c", "user.name=x", "-c", "user.email=x@example.org")
    subprocess.run(["git", *name, *arguments], cwd=where, check=True, capture_output=True, timeout=60)


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    """Provide a clone on a new branch. Its base branch ``main`` contains ``runbooks/plan.md``."""
    base, clone = tmp_path / "base", tmp_path / "clone"
    (base / "runbooks").mkdir(parents=True)
    target = base / "runbooks" / "plan.md"
    assert ovnswap("plan", "remove", "kube-ovn-control-plane3", *SIM, "-o", "md", "-f", str(target)).exit_code == 0
    git(base, "init", "-q", "-b", "main")
    git(base, "add", ".")
    git(base, "commit", "-q", "-m", "base")
    git(tmp_path, "clone", "-q", str(base), str(clone))
    git(clone, "checkout", "-q", "-b", "change")
    return clone


def run_gate_step(repository: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run the workflow's last shell command with the bash options that GitHub Actions uses."""
    tools = repository.parent / "tools"
    tools.mkdir(exist_ok=True)
    (tools / "ovnswap").write_text(GATE_WRAPPER.format(python=shlex.quote(sys.executable)), encoding="utf-8")
    (tools / "ovnswap").chmod(0o755)
    env = {
        **os.environ,
        **WORKFLOW["env"],
        "PATH": f"{tools}:{os.environ['PATH']}",
        "PYTHONPATH": str(ROOT),
        "SHARD": "1/1",
        "GITHUB_BASE_REF": "main",
        "GITHUB_STEP_SUMMARY": str(repository.parent / "summary.md"),
        **variables,
    }
    command = ["bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", LINES[-1]]
    return subprocess.run(command, cwd=repository, env=env, capture_output=True, text=True, timeout=300, check=False)


def test_workflow_installs_documented_packages_and_runs_gate() -> None:
    assert [line.split()[0] for line in LINES] == ["sudo", "pip", "ovnswap"]
    packages = {word for word in LINES[0].split() if word.startswith(("openvswitch", "ovn"))}
    reference = (ROOT / "docs" / "reference" / "commands.md").read_text(encoding="utf-8")
    assert packages == {"openvswitch-common", "ovn-common", "ovn-central"}
    assert all(package in reference for package in packages)
    assert STEPS[-1]["with"]["path"] == "gate-report"


def list_jobs(event: str) -> set[str]:
    """Return the jobs that run for ``event``. Their conditions use only this part of GitHub's expression syntax."""
    names = set()
    for name, job in WORKFLOW["jobs"].items():
        events = re.findall(r"github\.event_name == '(\w+)'", job.get("if", ""))
        assert "!=" not in job.get("if", ""), "a negation would also match the events that are added later"
        if not events or event in events:
            names.add(name)
    return names


@pytest.mark.parametrize("event", ["pull_request", "merge_group"])
def test_required_job_needs_every_other_job_of_change_and_runs_after_their_failure(event: str) -> None:
    required = WORKFLOW["jobs"]["ovnswap-result"]
    assert event in WORKFLOW[True]  # YAML 1.1 reads the key `on` as true.
    assert list_jobs(event) == {"ovnswap-result", "scenarios", "gate"}
    assert set(required["needs"]) == {"scenarios", "gate"}
    assert required["if"].startswith("always() && ")
    assert list_jobs("schedule") == {"scenarios", "search"}


@pytest.mark.parametrize("job", ["scenarios", "gate"])
@pytest.mark.parametrize("result", ["success", "failure", "cancelled", "skipped"])
def test_required_job_passes_only_if_each_needed_job_succeeded(job: str, result: str) -> None:
    required = WORKFLOW["jobs"]["ovnswap-result"]
    env = {name: result if f"needs.{job}.result" in value else "success" for name, value in required["env"].items()}
    command = ["/bin/bash", "-e", "-c", required["steps"][0]["run"]]
    assert (subprocess.run(command, env=env, capture_output=True, check=False).returncode == 0) is (result == "success")


def test_gate_step_compares_with_base_of_merge_queue(repository: Path) -> None:
    """The earlier entry of the queue has added a file that cannot be evaluated, which is not part of this change."""
    (repository / "runbooks" / "earlier.pdf").write_bytes(b"%PDF-1.7")
    git(repository, "add", "runbooks")
    git(repository, "commit", "-q", "-m", "earlier")
    assert run_gate_step(repository).returncode == 2
    assert run_gate_step(repository, GITHUB_BASE_REF="", QUEUE_BASE="HEAD").returncode == 0


def test_step_passes_if_no_runbook_changed(repository: Path) -> None:
    (repository / "notes.md").write_text("nothing", encoding="utf-8")
    (repository / "runbooks" / "README.md").write_text("Needs kubectl, and ovn-central.\n", encoding="utf-8")
    git(repository, "add", "runbooks")
    process = run_gate_step(repository)
    assert process.returncode == 0
    assert "runbooks/README.md" in process.stderr
    assert "no procedure in runbooks/ has changed" in (repository / "gate-report" / "gate.txt").read_text()


def write_files(directory: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (directory / "runbooks" / name).write_text(text, encoding="utf-8")


def test_step_fails_for_file_it_cannot_evaluate(repository: Path) -> None:
    write_files(repository, {"ours.py": "def remove(:"})
    git(repository, "add", ".")
    assert run_gate_step(repository).returncode == 2


@pytest.mark.slow
def test_step_fails_for_saved_plan_without_sb_kick(repository: Path) -> None:
    plan = plan_from_text(ovnswap("plan", "remove", "kube-ovn-control-plane3", *SIM, "-o", "json").stdout)
    broken_plan = replace(plan, steps=tuple(step for step in plan.steps if "from sb" not in step.title))
    write_files(repository, {"plan.json": json.dumps(broken_plan.as_dict(), indent=2)})
    git(repository, "add", ".")
    process = run_gate_step(repository)
    assert process.returncode == 1
    assert "::error file=runbooks/plan.json,line=" in process.stdout


def test_step_fails_with_annotations_summary_and_reports_for_regressed_runbook(repository: Path) -> None:
    path = repository / "runbooks" / "plan.md"
    text = path.read_text(encoding="utf-8")
    without = re.sub(r"(?m)^## [^\n]*\bremove 172\.18\.0\.5 from sb\n.*?(?=^## )", "", text, flags=re.DOTALL)
    assert without != text
    path.write_text(without, encoding="utf-8")
    (repository / "runbooks" / "unread.md").write_text("```\nkubectl drain net1\n```\n", encoding="utf-8")
    git(repository, "add", ".")
    git(repository, "commit", "-qm", "change")
    process = run_gate_step(repository)
    assert process.returncode == 1, "a failure should take precedence over a runbook that could not be evaluated"
    assert "::error file=runbooks/plan.md,line=" in process.stdout
    report = repository / "gate-report"
    assert {entry.name for entry in report.iterdir()} >= {"gate.html", "gate.json", "junit.xml", "summary.md"}
    assert "plan.md" in (repository.parent / "summary.md").read_text(encoding="utf-8")
    assert "baseline:" in (report / "gate.txt").read_text(encoding="utf-8")


def test_step_ignores_commits_that_base_got_after_branch(repository: Path) -> None:
    git(repository, "checkout", "-q", "main")
    write_files(repository, {"plan.md": "improved"})
    git(repository, "commit", "-qam", "later")
    git(repository, "update-ref", "refs/remotes/origin/main", "HEAD")
    git(repository, "checkout", "-q", "change")
    assert run_gate_step(repository).returncode == 0
    assert "no procedure in runbooks/ has changed" in (repository / "gate-report" / "gate.txt").read_text()


def test_step_asks_for_history_without_merge_base(repository: Path) -> None:
    git(repository, "checkout", "-q", "--orphan", "unrelated")
    git(repository, "commit", "-qm", "unrelated")
    process = run_gate_step(repository)
    assert process.returncode == 2
    assert "--unshallow" in process.stderr


@pytest.mark.parametrize("path", ["ci/github/gate.yaml", ".github/workflows/pull-request.yaml"])
def test_workflow_budget_is_at_most_half_of_job_limit(path: str) -> None:
    job = yaml.safe_load((ROOT / path).read_text(encoding="utf-8"))["jobs"]["gate"]
    (command,) = (step["run"] for step in job["steps"] if "--time-budget" in step.get("run", ""))
    (minutes,) = re.findall(r"--time-budget (\d+)m", command)
    assert int(minutes) <= job["timeout-minutes"] / 2


@pytest.mark.slow
def test_step_gates_unchanged_runbook_on_newly_stated_release(repository: Path) -> None:
    (repository / "ovnswap.toml").write_text('[cluster]\nkube-ovn = "v1.14.5"\nkubernetes = "1.20"\n', encoding="utf-8")
    git(repository, "add", "ovnswap.toml")
    process = run_gate_step(repository)
    report = repository / "gate-report" / "gate.json"
    assert json.loads(report.read_text())["subjects"][0]["kubeOvnReleases"] == ["v1.14.5"], process.stderr
