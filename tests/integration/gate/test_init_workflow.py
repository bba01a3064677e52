"""Create a repository with ``ovnswap init``, and run the gate's command from its workflow as a pull request would.

The command is taken from the workflow file. To keep the tests short, a wrapper of ``ovnswap`` adds options that select
one fault type. It adds no ``--runs`` for scripts and runbooks, because their budget is then divided differently.
"""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from harness.cli.commands.init import WORKFLOW_PATH
from tests.support.cli import ovnswap
from tests.support.paths import RELEASED_DIR, ROOT

pytestmark = pytest.mark.needs_system

RELEASES = ("--kube-ovn", "v1.15.24", "--kubernetes", "1.33", "--members", "3")
WRAPPER = """#!/bin/sh
case "$1 $2" in
  'gate --'*) ;;
  'gate '*:*) set -- "$@" --faults crash --replays 0 --jobs 1 --runs 40 ;;
  'gate '*) set -- "$@" --faults failed-call --replays 0 --jobs 1 ;;
esac
exec {python} -m harness "$@"
"""
SCRIPT = """#!/bin/bash
set -euo pipefail
. "$(dirname "$0")/settings.env"
. "$(dirname "$0")/lib/pods.sh"

kubectl -n kube-system get pods -l app=ovn-central -o name | xargs -n "$PODS_AT_ONCE" | while read -r batch; do
  replace_pods $batch
done
"""
LIBRARY = """replace_pods() {
  kubectl -n kube-system rollout status deployment/ovn-central --timeout=300s
  kubectl -n kube-system delete "$@"
  sleep 45
}
"""
RUNBOOK = """# Restart ovn-central

Check that the rollout has finished, and restart the pods one at a time.

```bash
for pod in $(kubectl -n kube-system get pods -l app=ovn-central -o name); do
  kubectl -n kube-system rollout status deployment/ovn-central --timeout=300s || exit 1
  kubectl -n kube-system delete "$pod" || exit 1
  sleep 45
done
```
"""
STEPS = """from dataclasses import replace

from harness.procedures import guarded

SKIPPED = "no step has this title"


def remove(view, name):
    plan = guarded.remove(view, name)
    return replace(plan, steps=tuple(step for step in plan.steps if SKIPPED not in step.title))
"""
FILES = {
    "runbooks/restart.sh": SCRIPT,
    "runbooks/lib/pods.sh": LIBRARY,
    "runbooks/settings.env": "PODS_AT_ONCE=1\n",
    "runbooks/restart.md": RUNBOOK,
    "runbooks/shrink.py": STEPS,
}


@dataclass
class Repository:
    """A clone whose branch ``origin/main`` has the project from ``ovnswap init`` and :data:`FILES`."""

    root: Path
    project: Path

    def git(self, *arguments: str) -> None:
        identity = ("-c", "user.name=test", "-c", "user.email=test@example.org")
        subprocess.run(["git", *identity, *arguments], cwd=self.root, check=True, capture_output=True)

    def commit(self) -> None:
        self.git("add", "--all")
        self.git("commit", "--quiet", "--message", "change")

    def edit(self, name: str, old: str, new: str) -> None:
        text = (self.project / name).read_text()
        assert old in text
        (self.project / name).write_text(text.replace(old, new, 1))
        self.commit()

    def run_workflow(self) -> subprocess.CompletedProcess[str]:
        """Run the gate's step for the first shard, in the directory and with the shell that GitHub Actions uses."""
        workflow = yaml.safe_load((self.root / WORKFLOW_PATH).read_text())
        job = workflow["jobs"]["gate"]
        *_, gate, upload = job["steps"]
        (tools := self.root.parent / "tools").mkdir(exist_ok=True)
        (tools / "ovnswap").write_text(WRAPPER.format(python=shlex.quote(sys.executable)))
        (tools / "ovnswap").chmod(0o755)
        env = {
            **os.environ,
            **workflow["env"],
            "PATH": f"{tools}:{os.environ['PATH']}",
            "PYTHONPATH": str(ROOT),
            "SHARD": f"1/{len(job['strategy']['matrix']['shard'])}",
            "GITHUB_BASE_REF": "main",
            "GITHUB_WORKSPACE": str(self.root),
            "GITHUB_STEP_SUMMARY": str(self.root.parent / "summary.md"),
        }
        self.reports = self.root / upload["with"]["path"]
        directory = self.root / workflow["defaults"]["run"]["working-directory"]
        command = ["bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", gate["run"]]
        return subprocess.run(command, cwd=directory, env=env, capture_output=True, text=True, check=False)

    def read_results(self) -> list[dict]:
        """Return the result of each procedure from the reports that the workflow uploads."""
        reports = sorted(self.reports.glob("*/gate.json"))
        return [subject for report in reports for subject in json.loads(report.read_text())["subjects"]]


def create_repository(tmp_path: Path, subdirectory: str = ".") -> Repository:
    repository = Repository(tmp_path / "clone", tmp_path / "clone" / subdirectory)
    repository.root.mkdir()
    repository.git("init", "--quiet")
    result = ovnswap("init", str(repository.project), *RELEASES)
    assert result.exit_code == 0
    for command in (line.strip() for line in result.stdout.splitlines() if line.strip().startswith("mkdir ")):
        subprocess.run(["sh", "-c", command], cwd=repository.project, check=True)
    for name, text in FILES.items():
        (repository.project / name).parent.mkdir(exist_ok=True)
        (repository.project / name).write_text(text)
    repository.commit()
    repository.git("update-ref", "refs/remotes/origin/main", "HEAD")
    return repository


COMMENT = "# Reviewed.\n"
CHANGES = {
    "script": ("restart.sh", ("set -euo", f"{COMMENT}set -euo"), ('"$PODS_AT_ONCE"', "2")),
    "library": ("lib/pods.sh", ("replace_pods", f"{COMMENT}replace_pods"), ('"$@"', "pods -l app=ovn-central")),
    "settings": ("settings.env", ("PODS", f"{COMMENT}PODS"), ("=1", "=2")),
    "runbook": ("restart.md", ("Check that", "First check that"), ('"$pod" ||', "pods -l app=ovn-central ||")),
    "python": ("shrink.py", ("SKIPPED =", f"{COMMENT}SKIPPED ="), ("no step has this title", "from sb")),
}
"""A changed file, with the old and the new text of a harmless and of a harmful edit."""


@pytest.mark.parametrize("is_harmful", [False, True], ids=["harmless", "harmful"])
@pytest.mark.parametrize(
    ("kind", "subdirectory"), [*((kind, ".") for kind in CHANGES), ("settings", "net work"), ("python", "infra/ovn")]
)
def test_workflow_fails_only_harmful_change(kind: str, subdirectory: str, is_harmful: bool, tmp_path: Path) -> None:
    repository = create_repository(tmp_path, subdirectory)
    name, harmless, harmful = CHANGES[kind]
    repository.edit(f"runbooks/{name}", *(harmful if is_harmful else harmless))
    process = repository.run_workflow()
    assert process.returncode == int(is_harmful), process.stdout + process.stderr
    (result,) = repository.read_results()
    assert result["kubeOvnReleases"] == ["v1.15.24"]
    assert bool(result["against"]["worse"]) == is_harmful, "the baseline must get its files from the base commit"
    if is_harmful and kind != "python":  # The failure of a Python procedure has no line.
        assert f"::error file={os.path.normpath(f'{subdirectory}/runbooks')}/" in process.stdout


@pytest.mark.parametrize("is_harmful", [False, True], ids=["harmless", "harmful"])
@pytest.mark.parametrize("script", sorted((RELEASED_DIR / "gate-scripts").glob("*.sh")), ids=lambda path: path.stem)
def test_released_copy_of_gate_script_still_works(script: Path, is_harmful: bool, tmp_path: Path) -> None:
    """Each file is ``ci/gate.sh`` of the commit in its name. Users keep the copy that ``init`` wrote."""
    repository = create_repository(tmp_path)
    (repository.project / "ci/gate.sh").write_bytes(script.read_bytes())
    name, harmless, harmful = CHANGES["runbook"]
    repository.edit(f"runbooks/{name}", *(harmful if is_harmful else harmless))
    process = repository.run_workflow()
    assert process.returncode == int(is_harmful), process.stdout + process.stderr
    assert len(repository.read_results()) == 1


def test_workflow_does_not_pass_deleted_library(tmp_path: Path) -> None:
    repository = create_repository(tmp_path)
    (repository.project / "runbooks/lib/pods.sh").unlink()
    repository.commit()
    process = repository.run_workflow()
    assert process.returncode in (1, 2)
    assert "pods.sh" in process.stdout + process.stderr


def test_workflow_gates_nothing_for_unrelated_change(tmp_path: Path) -> None:
    repository = create_repository(tmp_path, "network")
    (repository.root / "restart.sh").write_text("#!/bin/sh\nkubectl -n kube-system delete pods -l app=ovn-central\n")
    repository.commit()
    process = repository.run_workflow()
    assert (process.returncode, repository.read_results()) == (0, [])
