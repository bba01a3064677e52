"""Tests that run and gate scripts whose libraries are elsewhere in their repository."""

import os
import re
import subprocess
import sys

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.runbooks.execution.result import INTERPRETED, SANDBOX
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(members=3, versions=V1_16_2)
EXECUTION_METHODS = [INTERPRETED, pytest.param(SANDBOX, marks=in_a_sandbox)]
ONE_POD = " --field-selector spec.nodeName=kube-ovn-control-plane3"
LIBRARY = f"bounce() {{\n  kubectl -n kube-system delete pod -l app=ovn-central{ONE_POD}\n  sleep 60\n}}\n"
SOURCE = '. "$(dirname "$0")/../../lib/pods.sh"'


@pytest.fixture
def repository(tmp_path):
    files = {
        "lib/pods.sh": LIBRARY,
        "lib/all.sh": '. "$(dirname "${BASH_SOURCE[0]}")/pods.sh"\n',
        "lib/root.sh": 'TOP="$(dirname "${BASH_SOURCE[0]}")/.."\n',
        "ops/lib/pods.sh": "bounce() { false; }\n",
        "ops/ovn/lib/pods.sh": "bounce() { false; }\n",
        "../outside.sh": LIBRARY,
    }
    root = tmp_path / "repository"
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    (root / ".git").mkdir()
    return root


def write_script(repository, source: str):
    (path := repository / "ops/ovn/bounce.sh").write_text(f"#!/bin/bash\nset -eu\n{source}\nbounce\n")
    return path


@pytest.mark.parametrize("execution_method", EXECUTION_METHODS)
@pytest.mark.parametrize(
    "source",
    [
        SOURCE,
        ". lib/pods.sh; . ../lib/pods.sh; . ../../lib/pods.sh",
        'TOP=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd); . "$TOP/lib/pods.sh"',
        'cd "$(dirname "$0")/../.."; . lib/all.sh',
        'LIB="${0%/*}/../../lib"; . "$LIB/pods.sh"',
        '. ../../lib/root.sh; . "${TOP}/lib/pods.sh"',
    ],
)
def test_change_is_attributed_to_library_in_parent(repository, source: str, execution_method: str) -> None:
    run = run_script(write_script(repository, source), SPEC, execution_method=execution_method)
    assert (run.code, run.failures, run.refused) == (0, (), ()), run.output
    assert [(change.file, change.line) for change in run.changes] == [(str(repository / "lib/pods.sh"), 2)]


@pytest.mark.parametrize("execution_method", EXECUTION_METHODS)
def test_runbook_sources_library_in_parent(repository, execution_method: str) -> None:
    (path := repository / "ops/bounce.md").write_text("```bash\nsource ../lib/pods.sh\nbounce\n```\n")
    run = run_script(path, SPEC, execution_method=execution_method)
    assert (run.code, len(run.changes)) == (0, 1), run.output


@in_a_sandbox
def test_script_cannot_source_file_outside_repository(repository) -> None:
    path = write_script(repository, f"{SOURCE}\nbounce\n. ../../../outside.sh")
    with pytest.raises(BadInput, match=r"outside\.sh"):
        run_script(path, SPEC, execution_method=INTERPRETED)
    run = run_script(path, SPEC, execution_method=SANDBOX)
    assert (run.code, len(run.changes), "outside.sh" in run.output) == (1, 1, True)


@in_a_sandbox
def test_stub_replaces_program_in_parent(repository) -> None:
    (repository / "lib/page").write_text("#!/bin/sh\nexit 1\n")
    path = write_script(repository, f'{SOURCE}\n"$(dirname "$0")/../../lib/page"')
    command = ("rehearse", str(path), "--as-is", "--use-sandbox", "--no-faults", "--members", "3")
    result = ovnswap(*command, "--stub", "page")
    assert result.exit_code == 0, result.output
    assert ovnswap(*command).exit_code == 1


@pytest.mark.needs_system
@pytest.mark.parametrize(("selector", "code"), [("=kube-ovn-control-plane2", 0), ("!=kube-ovn-control-plane3", 1)])
def test_change_of_library_gates_script_against_library_of_base(repository, selector: str, code: int) -> None:
    write_script(repository, SOURCE)
    git = ["git", "-c", "user.name=x", "-c", "user.email=x@example.org"]
    for arguments in (["init"], ["add", "."], ["commit", "-m", "base"]):
        subprocess.run([*git, *arguments], cwd=repository, check=True, capture_output=True)
    (repository / "lib/pods.sh").write_text(LIBRARY.replace("=kube-ovn-control-plane3", selector))
    options = ["--members", "3", "--faults", "stop", "--runs", "1", "--jobs", "1", "--replays", "0"]
    process = subprocess.run(
        [sys.executable, "-m", "harness", "gate", "--base", "HEAD", "ops", "-v", *options],
        cwd=repository,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )
    output = " ".join((process.stdout + process.stderr).split())
    assert process.returncode == code, output
    # Only the base's library restarts the third member.
    assert re.search(r"- baseline [^+]*plane3", output), output
