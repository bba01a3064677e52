"""Run the shell commands of ``ci/github/gate.yaml`` in a repository with changed runbooks."""

from __future__ import annotations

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
    (base / "ci").mkdir()
    shutil.copy(ROOT / "ci" / "gate.sh", base / "ci")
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


def test_workflow_installs_documented_packages_and_runs_gate_script() -> None:
    assert [line.split()[0] for line in LINES] == ["sudo", "pip", "ci/gate.sh"]
    packages = {word for word in LINES[0].split() if word.startswith(("openvswitch", "ovn"))}
    reference = (ROOT / "docs" / "reference" / "commands.md").read_text(encoding="utf-8")
    assert packages == {"openvswitch-common", "ovn-common", "ovn-central"}
    assert all(package in reference for package in packages)
    assert os.access(ROOT / "ci" / "gate.sh", os.X_OK)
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


def test_script_passes_if_no_runbook_changed(repository: Path) -> None:
    (repository / "notes.md").write_text("nothing", encoding="utf-8")
    (repository / "runbooks" / "README.md").write_text("Needs kubectl, and ovn-central.\n", encoding="utf-8")
    git(repository, "add", "runbooks")
    process = run_gate_step(repository)
    assert process.returncode == 0
    assert "runbooks/README.md" in process.stderr
    assert not (repository / "gate-report").exists()


KICK = "kubectl ko nb kick 3f0a"
CHANGED = {
    "steps.md": f"1. {KICK}\n",
    "session.txt": f"[root@net1 ~]# {KICK}\n",
    "page.html": f"<html><body><ul><li><code>{KICK}</code></li></ul></body></html>\n",
    "play.yaml": f"- hosts: net1\n  tasks:\n    - command: {KICK}\n",
    "Makefile": f"out:\n\t{KICK}\n",
    "out.rst": f".. code-block:: bash\n\n   {KICK}\n",
    "tabs.yml": f"- hosts: net1\n\ttasks:\n    - command: {KICK}\n",
    "swap.py": 'import subprocess\nsubprocess.run(["kubectl", "ko", "nb", "kick", "3f0a"])\n',
    "liar.md": f"1. {KICK}\n2. echo is no runbook: or is it\n",
}
OTHERS = {
    "README.md": "```\npip install ansible\n```\n",
    "looks.md": "1. kubectl ko nb status\n",
    "values.yaml": "# kubectl ko nb kick 3f0a\nMASTER_NODES: 10.9.0.15\n",
    "page.py": "print('nothing of a cluster')\n",
    "inventory.ini": "[masters]\nnet1\n",
    "picture.png": "\x89PNG\r\n\0\0",
    "empty.md": "",
}


PROCEDURE = """from harness import procedures
from . import rules

def remove(view, name):
    return rules.adjust(procedures.guarded.remove(view, name))
"""
NO_SB_KICK = """import dataclasses

def adjust(plan):
    return dataclasses.replace(plan, steps=[step for step in plan.steps if "from sb" not in step.title])
"""


def write_files(directory: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (directory / "runbooks" / name).write_text(text, encoding="utf-8")


def list_affected(*names: str) -> tuple[int, list[str]]:
    result = ovnswap("gate", "--list-affected", "runbooks", *(f"runbooks/{name}" for name in names))
    return result.exit_code, result.stdout.split()


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "runbooks").mkdir()
    monkeypatch.chdir(tmp_path)
    return tmp_path


def test_affected_list_omits_only_files_that_do_not_change_cluster(project: Path) -> None:
    write_files(project, {**CHANGED, **OTHERS})
    assert list_affected(*CHANGED, *OTHERS) == (0, [f"runbooks/{name}" for name in CHANGED])


def test_affected_list_includes_script_that_only_calls_another_script(project: Path) -> None:
    write_files(project, {"main.sh": "#!/bin/sh\npython3 swap.py\n", "swap.py": CHANGED["swap.py"]})
    assert list_affected("main.sh") == (0, ["runbooks/main.sh"])


@pytest.mark.parametrize("name", ["plan.json", "plan.yaml"])
def test_affected_list_includes_saved_plan_even_if_damaged(project: Path, name: str) -> None:
    path = project / "runbooks" / name
    assert ovnswap("plan", "remove", "kube-ovn-control-plane3", *SIM, "-f", str(path)).exit_code == 0
    text = path.read_text(encoding="utf-8")
    for content in (text, text[:100], text.replace("Plan", "Plam")):
        path.write_text(content, encoding="utf-8")
        assert list_affected(name) == (0, [f"runbooks/{name}"])


@pytest.mark.parametrize("changed", ["ours.py", "rules.py", "limits.py", "deleted.py", "__init__.py"])
def test_affected_list_includes_procedure_that_imports_changed_module(project: Path, changed: str) -> None:
    unrelated = "import harness\nraise SystemExit(1)\ndef add(view, name): ...\n"
    rules = "import harness, runbooks.limits\nfrom .deleted import adjust\n"
    write_files(
        project, {"ours.py": PROCEDURE, "rules.py": rules, "limits.py": "", "__init__.py": "", "b.py": unrelated}
    )
    both = ["runbooks.b:add"] * (changed == "__init__.py")
    assert list_affected(changed) == (0, [*both, "runbooks.ours:remove"])


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("syntax.py", "def remove(:"),
        ("unnamed.py", "import harness\ndef drain(cluster, name): ...\n"),
        ("not-a-module.py", PROCEDURE),
        ("runbook.pdf", "%PDF\0"),
    ],
)
def test_affected_list_fails_for_file_that_cannot_be_evaluated(project: Path, name: str, text: str) -> None:
    write_files(project, {name: text})
    assert list_affected(name) == (2, [])


def test_script_fails_for_file_it_cannot_evaluate(repository: Path) -> None:
    write_files(repository, {"ours.py": "def remove(:"})
    git(repository, "add", ".")
    assert run_gate_step(repository).returncode == 2


@pytest.mark.slow
def test_script_fails_for_saved_plan_without_sb_kick(repository: Path) -> None:
    plan = plan_from_text(ovnswap("plan", "remove", "kube-ovn-control-plane3", *SIM, "-o", "json").stdout)
    broken_plan = replace(plan, steps=tuple(step for step in plan.steps if "from sb" not in step.title))
    write_files(repository, {"plan.json": json.dumps(broken_plan.as_dict(), indent=2)})
    git(repository, "add", ".")
    process = run_gate_step(repository)
    assert process.returncode == 1
    assert "::error file=runbooks/plan.json,line=" in process.stdout


@pytest.mark.slow
def test_script_compares_python_procedure_with_base_when_helper_changes(repository: Path) -> None:
    write_files(repository, {"ours.py": PROCEDURE, "rules.py": "def adjust(plan):\n    return plan\n"})
    git(repository, "add", ".")
    git(repository, "commit", "-qm", "procedure")
    git(repository, "update-ref", "refs/remotes/origin/main", "HEAD")
    write_files(repository, {"rules.py": NO_SB_KICK})
    assert run_gate_step(repository).returncode == 1
    report = repository / "gate-report" / "1-runbooks.ours-remove" / "gate.json"
    (subject,) = json.loads(report.read_text(encoding="utf-8"))["subjects"]
    assert subject["against"]["worse"], "the base must use its own version of the helper"


def test_script_fails_with_annotations_summary_and_reports_for_regressed_runbook(repository: Path) -> None:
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
    report = repository / "gate-report" / "1-plan.md"
    assert {entry.name for entry in report.iterdir()} >= {"gate.html", "gate.json", "junit.xml", "summary.md"}
    assert "plan.md" in (repository.parent / "summary.md").read_text(encoding="utf-8")
    assert "baseline:" in (report / "gate.txt").read_text(encoding="utf-8")


RECORDING_GATE = """#!/bin/sh
[ "$2" != --list-affected ] || exec printf 'runbooks.ours:%s\\n' remove add replace
echo "$*"
"""
"""A replacement for ``ovnswap`` that lists three procedures, and prints the arguments of each gate."""


def run_with_recording_gate(
    repository: Path, *options: str, base: str = "origin/main"
) -> subprocess.CompletedProcess[str]:
    write_files(repository, {"plan.md": "changed"})
    (repository.parent / "gate").write_text(RECORDING_GATE, encoding="utf-8")
    env = {**os.environ, "OVNSWAP_COMMAND": "sh ../gate"}
    command = ["ci/gate.sh", base, "runbooks", *options]
    return subprocess.run(command, cwd=repository, env=env, capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.parametrize(
    ("options", "total"),
    [(("--time-budget", "1.5h"), 5400), (("--time-budget=50m",), 3000), (("--time-budget", "0900"), 900)],
)
def test_script_gives_each_subject_remaining_time_of_job(
    repository: Path, options: tuple[str, ...], total: int
) -> None:
    calls = run_with_recording_gate(repository, *options, "--strict", "--", "--time-budget").stdout.splitlines()
    pattern = r"gate .* --pull-request .* --time-budget (\d+)s --strict -- --time-budget"
    budgets = [int(match[1]) for call in calls if (match := re.fullmatch(pattern, call))]
    assert budgets == pytest.approx([total] * 3, rel=0.1)


def test_search_divides_remaining_time_among_subjects(repository: Path) -> None:
    output = run_with_recording_gate(repository, "--time-budget", "1h", base="--search").stdout
    budgets = list(map(int, re.findall(r"--share-budget --time-budget (\d+)s", output)))
    assert budgets == pytest.approx([1200, 1800, 3600], rel=0.1)
    assert "--pull-request" not in output


def test_script_ignores_commits_that_base_got_after_branch(repository: Path) -> None:
    git(repository, "checkout", "-q", "main")
    write_files(repository, {"plan.md": "improved"})
    git(repository, "commit", "-qam", "later")
    git(repository, "update-ref", "refs/remotes/origin/main", "HEAD")
    git(repository, "checkout", "-q", "change")
    assert run_gate_step(repository).returncode == 0
    assert not (repository / "gate-report").exists()


def test_script_asks_for_history_without_merge_base(repository: Path) -> None:
    git(repository, "checkout", "-q", "--orphan", "unrelated")
    git(repository, "commit", "-qm", "unrelated")
    process = run_gate_step(repository)
    assert process.returncode == 2
    assert "--unshallow" in process.stderr


@pytest.mark.parametrize("value", ["soon", "0s", ""])
def test_script_rejects_invalid_time_budget(repository: Path, value: str) -> None:
    process = run_with_recording_gate(repository, "--time-budget", value)
    assert (process.returncode, process.stdout) == (2, "")


@pytest.mark.parametrize("path", ["ci/github/gate.yaml", ".github/workflows/pull-request.yaml"])
def test_workflow_budget_is_at_most_half_of_job_limit(path: str) -> None:
    job = yaml.safe_load((ROOT / path).read_text(encoding="utf-8"))["jobs"]["gate"]
    (command,) = (step["run"] for step in job["steps"] if "--time-budget" in step.get("run", ""))
    (minutes,) = re.findall(r"--time-budget (\d+)m", command)
    assert int(minutes) <= job["timeout-minutes"] / 2


@pytest.mark.slow
def test_script_gates_unchanged_runbook_on_newly_stated_release(repository: Path) -> None:
    (repository / "ovnswap.toml").write_text('[cluster]\nkube-ovn = "v1.14.5"\nkubernetes = "1.20"\n', encoding="utf-8")
    git(repository, "add", "ovnswap.toml")
    process = run_gate_step(repository)
    (report,) = (repository / "gate-report").glob("*/gate.json")
    assert json.loads(report.read_text())["subjects"][0]["kubeOvnReleases"] == ["v1.14.5"], process.stderr


LISTING_GATE = f"""#!/bin/sh
case $2 in --list-*) exec {shlex.quote(sys.executable)} -m harness.cli "$@" ;; esac
echo "$*"
"""
"""A replacement for ``ovnswap`` that really selects the files, but only prints the arguments of each gate."""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("named", "changed", "is_gated"),
    [("./prod [1].txt", "prod [1].txt", True), ("link.txt", "prod [1].txt", True), ("prod [1].txt", "other", False)],
)
def test_script_gates_unchanged_runbook_only_if_stated_cluster_file_changed(
    repository: Path, named: str, changed: str, is_gated: bool
) -> None:
    (repository / "ovnswap.toml").write_text(f"cluster = {{ file = '{named}' }}\n", encoding="utf-8")
    (repository / "prod [1].txt").write_text("3 members", encoding="utf-8")
    (repository / "link.txt").symlink_to("prod [1].txt")
    git(repository, "add", ".")
    git(repository, "commit", "-q", "-m", "cluster")
    (repository / changed).write_text("5 members", encoding="utf-8")
    git(repository, "add", ".")
    (repository.parent / "gate").write_text(LISTING_GATE, encoding="utf-8")
    env = {**os.environ, "OVNSWAP_COMMAND": "sh ../gate", "PYTHONPATH": str(ROOT)}
    command = ["ci/gate.sh", "HEAD", "runbooks", "--strict"]
    process = subprocess.run(command, cwd=repository, env=env, capture_output=True, text=True, timeout=60, check=True)
    assert ("gate runbooks/plan.md" in process.stdout) is is_gated
