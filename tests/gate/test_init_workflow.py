"""Create a repository with ``ovnswap init``, and run the gate's command from its workflow as a pull request would.

The command is taken from the workflow file. To keep the tests short, most add options that select one fault type. They
add no ``--runs`` for scripts and runbooks, because their budget is then divided differently.
"""

import os
from pathlib import Path

import pytest

from tests.support.pull_requests import SHARDS, create_repository

pytestmark = [pytest.mark.slow, pytest.mark.needs_system]

RELEASES = ("--kube-ovn", "v1.15.24", "--kubernetes", "1.33", "--members", "3")
FUNCTION_OPTIONS = "--faults crash --replays 0 --jobs 1 --runs 40"
FILE_OPTIONS = "--faults failed-call --replays 0 --jobs 1"
SCRIPT = """#!/bin/bash
set -euo pipefail
. "$(dirname "$0")/settings.env"
. "$(dirname "$0")/lib/pods.sh"

kubectl -n kube-system get pods -l app=ovn-central -o name | xargs -n "$PODS_AT_ONCE" | while read -r batch; do
  replace_pods $batch
done
"""
LIBRARY = """replace_pods() {
  for pod in "$@"; do
    ovnswap check stop "$(kubectl -n kube-system get "$pod" -o jsonpath='{.spec.nodeName}')" --backend kube
  done
  kubectl -n kube-system delete "$@"
  sleep 45
}
"""
RUNBOOK = """# Restart ovn-central

Check that each member may stop, and restart the pods one at a time.

```bash
for pod in $(kubectl -n kube-system get pods -l app=ovn-central -o name); do
  ovnswap check stop "$(kubectl -n kube-system get "$pod" -o jsonpath='{.spec.nodeName}')" --backend kube || exit 1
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


COMMENT = "# Reviewed.\n"
CHANGES = {
    "script": ("restart.sh", ("set -euo", f"{COMMENT}set -euo"), ('"$PODS_AT_ONCE"', "2")),
    "library": (
        "lib/pods.sh",
        ("replace_pods", f"{COMMENT}replace_pods"),
        ('delete "$@"', "delete pods -l app=ovn-central"),
    ),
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
    repository = create_repository(tmp_path, FILES, *RELEASES, subdirectory=subdirectory)
    name, harmless, harmful = CHANGES[kind]
    repository.edit(f"runbooks/{name}", *(harmful if is_harmful else harmless))
    process = repository.run_workflow(options=FUNCTION_OPTIONS if kind == "python" else FILE_OPTIONS)
    assert process.returncode == int(is_harmful), process.stdout + process.stderr
    (result,) = repository.read_results()
    assert result["kubeOvnReleases"] == ["v1.15.24"]
    is_worse = bool(result["against"]["worse"]) or any(failure["baseDifference"] for failure in result["stories"])
    assert is_worse == is_harmful, "the baseline must get its files from the base commit"
    if is_harmful and kind != "python":  # The failure of a Python procedure has no line.
        assert f"::error file={os.path.normpath(f'{subdirectory}/runbooks')}/" in process.stdout


@pytest.mark.needs_full_budget
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("shard", SHARDS)
@pytest.mark.parametrize("is_harmful", [False, True], ids=["harmless", "harmful"])
@pytest.mark.parametrize(("kind", "subdirectory"), [("settings", "network"), ("runbook", "."), ("python", ".")])
def test_unchanged_workflow_fails_only_harmful_change(
    kind: str, subdirectory: str, is_harmful: bool, shard: int, tmp_path: Path
) -> None:
    """Each harmful change fails without a fault, so it must fail on every shard."""
    repository = create_repository(tmp_path, FILES, *RELEASES, subdirectory=subdirectory)
    name, harmless, harmful = CHANGES[kind]
    repository.edit(f"runbooks/{name}", *(harmful if is_harmful else harmless))
    process = repository.run_workflow(shard)
    assert process.returncode == int(is_harmful), process.stdout + process.stderr
    assert len(repository.read_results()) == 1


def test_workflow_does_not_pass_deleted_library(tmp_path: Path) -> None:
    repository = create_repository(tmp_path, FILES, *RELEASES)
    (repository.project / "runbooks/lib/pods.sh").unlink()
    repository.commit()
    process = repository.run_workflow(options=FILE_OPTIONS)
    assert process.returncode in (1, 2)
    assert "pods.sh" in process.stdout + process.stderr


def test_workflow_gates_nothing_for_unrelated_change(tmp_path: Path) -> None:
    repository = create_repository(tmp_path, FILES, *RELEASES, subdirectory="network")
    (repository.root / "restart.sh").write_text("#!/bin/sh\nkubectl -n kube-system delete pods -l app=ovn-central\n")
    repository.commit()
    process = repository.run_workflow(options=FILE_OPTIONS)
    assert (process.returncode, repository.read_results()) == (0, [])
