"""Tests that the built-in interpreter and the sandbox, which runs real bash and kubectl, give the same result.

To compare the mutants for a range of seeds, run ``python -m tests.runbooks.test_interpreter_against_sandbox
FIRST LAST``.
"""

import random
import re
import shutil
import sys
import tempfile
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.gate.scripts import build_script_case
from harness.runbooks.execution import result, sandbox_lab, script_run
from tests.support.paths import RUNBOOKS_DIR

NODE = "kube-ovn-control-plane3"
ARGUMENTS = {"functions.sh": [NODE], "menu.sh": ["remove", NODE], "remove-node.sh": [NODE]}
NON_SHELL_FILES = ("Makefile", "add.py", "main.yml", "all.yml", "add.yml", "site.yml")
FILES = sorted(str(entry.relative_to(RUNBOOKS_DIR)) for entry in RUNBOOKS_DIR.rglob("*") if entry.is_file())
FILES = [name for name in FILES if not name.endswith(NON_SHELL_FILES)]
SANDBOX_ONLY = {
    "literal/applied.md": "kubectl apply",
    "literal/in-from-windows.sh": "line endings",
    "operators/add.zh.md": "-o yaml",
}
"""Files that the interpreter rejects, with the reason that its error must mention."""
INTERPRETER_ONLY = {
    "steps.md": "only the interpreter fills in placeholders",
    "operators/helm-remove.md": "only the interpreter fills in placeholders",
    "literal/inside-a-pod.md": "only the interpreter continues in a pod's interactive shell",
}
"""Files that need a feature which the sandbox lacks."""
SANDBOX_UNAVAILABLE = sandbox_lab.sandbox_unavailable_reason()
pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(bool(SANDBOX_UNAVAILABLE), reason=f"the sandbox is unavailable: {SANDBOX_UNAVAILABLE}"),
]


def run_outcome(path: Path, spec: ClusterSpec, method: str) -> tuple[object, ...]:
    """Run a file and return its changes, the lines that delete pods, whether it failed, and the problems found."""
    run = script_run.run_script(path, spec, arguments=ARGUMENTS.get(path.name, ()), execution_method=method)
    changes = [(run.changes[number - 1].line, step.title) for number, step in run.made if not step.read_only]
    deleted = {
        entry.line for entry in run.changes if re.search("^DELETE |/eviction$", entry.what)
    }  # These have no step.
    return (
        changes,
        deleted,
        run.code and 1,
        sorted({re.sub(r"\b\d+ s\b|ovn-central-\S+", "", entry) for entry in run.failures}),
    )


def run_both_ways(path: Path) -> list[tuple[object, ...]]:
    spec = build_script_case(path, ClusterSpec(spares=1, versions=V1_17_6), None, ARGUMENTS.get(path.name, ())).spec
    return [run_outcome(path, spec, method) for method in (result.INTERPRETED, result.SANDBOX)]


def write_mutant(seed: int, folder: Path) -> Path:
    """Write a copy of a random sample in which one command is dropped, repeated, moved down or altered."""
    rng = random.Random(seed)
    name = rng.choice(
        [entry for entry in FILES if entry not in {**SANDBOX_ONLY, **INTERPRETER_ONLY} and "lib.sh" not in entry]
    )
    shutil.copytree((RUNBOOKS_DIR / name).parent, folder, dirs_exist_ok=True)
    lines = (RUNBOOKS_DIR / name).read_text(encoding="utf-8").splitlines()
    commands = [
        index for index, line in enumerate(lines) if re.search(r"\b(kubectl|ssh|kc|K|bash|helm|restart) ", line)
    ]
    index = rng.choice(commands)
    line, after = lines[index], lines[index + 1 : index + 2]
    altered = re.sub(r"\b[ns]b\b|(?<==)\d\b", lambda entry: {"nb": "sb", "sb": "nb"}.get(entry[0], "1"), line, count=1)
    lines[index : index + 2] = rng.choice(
        [after, [line, line, *after], [*after, line], *[[altered, *after]] * (altered != line)]
    )
    (path := folder / Path(name).name).write_text("\n".join(lines) + "\n", encoding="utf-8")
    return path


@pytest.mark.sampled("played against the sandbox", 3)
@pytest.mark.parametrize("name", [entry for entry in FILES if entry not in {**SANDBOX_ONLY, **INTERPRETER_ONLY}])
def test_interpreter_and_sandbox_give_same_outcome(name: str) -> None:
    interpreted, in_sandbox = run_both_ways(RUNBOOKS_DIR / name)
    assert interpreted == in_sandbox


@pytest.mark.parametrize("name", SANDBOX_ONLY)
def test_interpreter_error_explains_why_runbook_must_run_in_sandbox(name: str) -> None:
    with pytest.raises(BadInput, match=f"{SANDBOX_ONLY[name]}.*-> .*ovnswap gate "):
        run_both_ways(RUNBOOKS_DIR / name)


if __name__ == "__main__":
    for number in range(int(sys.argv[1]), int(sys.argv[2]) + 1):
        with tempfile.TemporaryDirectory() as place:
            file = write_mutant(number, Path(place)) if number >= 0 else RUNBOOKS_DIR / FILES[number]
            try:
                ours, real = run_both_ways(file)
                print(number, file.name, "same" if ours == real else f"DIFFERENT\n  {ours}\n  {real}", flush=True)
            except BadInput as error:
                print(number, file.name, f"not interpreted: {error}".replace(place, ""), flush=True)
