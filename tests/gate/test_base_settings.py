"""Gate pull requests that rename a failing procedure or change its settings. The base must keep its own."""

from contextlib import closing

import pytest

from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.pull_requests import create_repository

pytestmark = [pytest.mark.slow, pytest.mark.needs_system]

SHORT = ("--faults", "stop", "--runs", "1")
CONFIG = "ovnswap.toml"
CLUSTER = '[cluster]\nkube-ovn = "v1.16.2"\nkubernetes = "1.33"\nmembers = 3\n'
SCRIPT, MOVED = "runbooks/freeze.sh", "runbooks/central/hold.sh"
FREEZE = """#!/bin/bash
# Annotate ovn-central for a maintenance window, and pause its rollout.
set -euo pipefail
. "$(dirname "$0")/names.env"
kubectl -n "$NAMESPACE" annotate deployment/ovn-central "window=$1"
kubectl -n "$NAMESPACE" rollout pause deployment/ovn-central
"""
"""This script fails without a fault, because it leaves the rollout paused."""
TABLE = f'[procedures."{SCRIPT}"]\narguments = ["monday"]\n'
DELETE_ALL = "kubectl -n kube-system delete pod -l app=ovn-central\nsleep 90\n"
DELETE_THIRD = "kubectl -n kube-system delete pod -l app=ovn-central --field-selector spec.nodeName={}\nsleep 90\n"
UNPAUSED = FREEZE.rpartition("kubectl")[0]
PYTHON = """from dataclasses import replace

from harness.procedures import documented


def remove(view, name):
    plan = documented.remove(view, name)
    return replace(plan, steps=tuple(step for step in plan.steps if "no such step" not in step.title))
"""


def create_base(tmp_path, script=FREEZE, config=CLUSTER + TABLE, files=None):
    own = {SCRIPT: script, "runbooks/names.env": "NAMESPACE=kube-system\n", CONFIG: config}
    repository = create_repository(tmp_path, own | (files or {}))
    # A change of the cluster would gate the examples too.
    repository.git("rm", "--quiet", "runbooks/ours.py", "runbooks/replacement.py")
    repository.commit()
    repository.git("update-ref", "refs/remotes/origin/main", "HEAD")
    return repository


def gate(repository, code, *options):
    process = repository.run_gate(*(options or SHORT))
    assert process.returncode == code, process.stdout + process.stderr
    repository.output = process.stdout + process.stderr
    (result,) = repository.read_results()
    return result


def move(repository, old, new):
    (repository.project / new).parent.mkdir(exist_ok=True)
    repository.git("mv", old, new)


def move_with_library(repository):
    move(repository, SCRIPT, MOVED)
    move(repository, "runbooks/names.env", "runbooks/central/names.env")
    repository.edit(CONFIG, SCRIPT, MOVED)
    return MOVED


def move_without_library(repository):
    move(repository, SCRIPT, MOVED)
    repository.edit(MOVED, "/names.env", "/../names.env")
    repository.edit(CONFIG, SCRIPT, MOVED)
    return MOVED


def add_stub(repository):
    repository.edit(SCRIPT, "kubectl", "page-team start\nkubectl")
    repository.edit(CONFIG, "arguments", 'stubs = ["page-team"]\narguments')
    return SCRIPT


def bump_release(repository):
    repository.edit(CONFIG, "1.33", "1.35")
    return SCRIPT


@pytest.mark.parametrize("has_bug", [False, True], ids=["harmless", "second-bug"])
@pytest.mark.parametrize("change", [move_with_library, move_without_library, add_stub, bump_release])
def test_maintenance_inherits_old_failure_and_reports_new_bug(change, has_bug, tmp_path):
    repository = create_base(tmp_path)
    name = change(repository)
    if has_bug:
        repository.edit(name, "kubectl", f"{DELETE_ALL}kubectl")
    result = gate(repository, int(has_bug))
    if has_bug:
        assert result["stories"][0]["verdict"] == "unsafe"
        assert result["stories"][0]["baseDifference"].startswith("the base also fails this case, but")
    else:
        assert result["pullRequest"]["inherited"]


@pytest.mark.parametrize(
    ("condition", "old", "new"),
    [
        ('[ "$(ask-mode)" = fast ]', "=slow", "=fast"),
        ("! ask-mode | grep -q slow", '"ask-mode=slow"', '"ask-mode"'),
        ("kubectl version | grep -q 'Server.*v1.35'", "1.33", "1.35"),
    ],
    ids=["stub-output", "empty-stub", "release"],
)
def test_failure_that_only_new_setting_causes_is_new(condition, old, new, tmp_path):
    script = f"{UNPAUSED}if {condition}; then\n{DELETE_ALL}fi\n"
    repository = create_base(tmp_path, script, f'{CLUSTER}{TABLE}stubs = ["ask-mode=slow"]\n')
    repository.edit(CONFIG, old, new)
    assert gate(repository, 1)["stories"][0]["baseDifference"] == "the base passes this case"


def test_failure_that_member_stated_as_down_causes_is_new(tmp_path):
    repository = create_base(tmp_path, UNPAUSED + DELETE_THIRD.format("kube-ovn-control-plane3"))
    repository.edit(CONFIG, "arguments", 'down = "kube-ovn-control-plane2"\narguments')
    assert gate(repository, 1)["stories"][0]["baseDifference"] == "the base passes this case"


@pytest.mark.parametrize(
    ("script", "code"),
    [(FREEZE, 1), (UNPAUSED + DELETE_THIRD.format("kube-ovn-control-plane3"), 0)],
    ids=["failing", "correct"],
)
def test_other_size_inherits_nothing_and_blocks_only_failing_script(script, code, tmp_path):
    repository = create_base(tmp_path, script, CLUSTER.replace("= 3", "= 5") + TABLE)
    repository.edit(CONFIG, "members = 5", "members = 3")
    assert gate(repository, code)["pullRequest"]["inherited"] == []
    assert ("cannot be matched" in (tmp_path / "summary.md").read_text()) == bool(code)


def collect(directory, names, kubernetes):
    nodes = tuple((name, f"10.7.0.{number}") for number, name in enumerate(names, 1))
    spec = ClusterSpec(3, 1, Versions(kubernetes, "v1.16.2", "3.5"), nodes=nodes)
    directory.mkdir()
    with closing(SimulatedExecutor(spec)) as cluster:
        return create_fake_kubectl(cluster, directory).collect().stdout


@pytest.mark.parametrize(("first", "code"), [("east1", 0), ("west1", 1)], ids=["same-nodes", "other-nodes"])
def test_base_runs_on_its_own_cluster_file(first, code, tmp_path):
    others = ("east2", "east3", "east4")
    files = {"cluster.txt": collect(tmp_path / "old", ("east1", *others), (1, 33))}
    repository = create_base(tmp_path, config=f'[cluster]\nfile = "cluster.txt"\n{TABLE}', files=files)
    (repository.project / "cluster.txt").write_text(collect(tmp_path / "new", (first, *others), (1, 35)))
    repository.commit()
    gate(repository, code)
    assert ("other node names" in repository.output) == bool(code)


@pytest.mark.parametrize(("skipped", "code"), [("no such step", 0), ("ovs-ovn", 1)], ids=["harmless", "second-bug"])
def test_moved_python_module_is_compared_with_its_previous_version(skipped, code, tmp_path):
    config = f'{CLUSTER}{TABLE}[procedures."runbooks.shrink:remove"]\nmembers = 3\n'
    repository = create_base(tmp_path, config=config, files={"runbooks/shrink.py": PYTHON})
    move(repository, "runbooks/shrink.py", "runbooks/central/smaller.py")
    repository.edit(CONFIG, "runbooks.shrink", "runbooks.central.smaller")
    if code:
        repository.edit("runbooks/central/smaller.py", "no such step", skipped)
    result = gate(repository, code, "--faults", "crash", "--runs", "4")
    assert result["against"]["comparedRuns"]
    assert result["stories"] if code else result["pullRequest"]["inherited"]


def test_python_procedure_that_fails_only_on_new_release_blocks(tmp_path):
    source = PYTHON.replace("documented", "guarded").replace(
        '"no such step" not in step.title', 'view.versions.kubernetes < (1, 35) or "from sb" not in step.title'
    )
    repository = create_base(tmp_path, config=CLUSTER, files={"runbooks/shrink.py": source})
    repository.git("rm", "--quiet", SCRIPT)
    repository.edit(CONFIG, "1.33", "1.35")
    result = gate(repository, 1, "--faults", "crash", "--runs", "1")
    assert result["stories"][0]["baseDifference"] == "the base passes this case"


def test_copy_of_failing_script_inherits_nothing(tmp_path):
    repository = create_base(tmp_path)
    (repository.project / "runbooks/copy.sh").write_text(FREEZE)
    repository.edit(CONFIG, TABLE, TABLE + TABLE.replace("freeze", "copy"))
    assert gate(repository, 1)["against"] is None


def test_renamed_script_is_gated_alone_if_its_base_cannot_run(tmp_path):
    repository = create_base(tmp_path, UNPAUSED + DELETE_THIRD.format("kube-ovn-control-plane3"), CLUSTER)
    move(repository, SCRIPT, "runbooks/hold.sh")
    repository.edit(CONFIG, CLUSTER, CLUSTER + TABLE.replace("freeze", "hold"))
    assert gate(repository, 0)["against"] is None
    assert "gated alone" in repository.output
