"""What was released goes on working: commands and options, names that are imported, JSON keys, and saved plans.

``tests/released`` was written by the first release, and the scenarios of each come from git. Take nothing away.
"""

from __future__ import annotations

import ast
import inspect
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any

import click
import pytest
from support_cli import LEAVER, SIM, ovnswap
from support_releases import RELEASES, ROOT, git, unpack

from harness import compat
from harness.cli import cli
from harness.errors import ExitCode
from harness.procedures.plan import load

RELEASED = Path(__file__).parents[1] / "released"
NAMES = json.loads((RELEASED / "names.json").read_text(encoding="utf-8"))
MODULES = dict(line.split(":") for line in (RELEASED / "modules.txt").read_text(encoding="utf-8").splitlines())
"""Names by module: what it defined, and what a package offered from its modules. Type variables are left out."""
LEFT_OUT = {("harness.commands.twin", "Given")}
"""What one function of a command handed to the next, and nobody could use."""
PLANS = sorted((RELEASED / "plans").glob("*.json"))
SPARE = "kube-ovn-control-plane4"


def command(path: str) -> click.Command:
    """The command that is typed as ``path``, such as ``plan remove``."""
    found: click.Command = cli
    for word in path.split():
        assert isinstance(found, click.Group)
        below = found.get_command(click.Context(found), word)
        assert below is not None, f"ovnswap {path} is gone"
        found = below
    return found


def keys(data: Any, path: str = "") -> Iterator[str]:
    """Every key of ``data`` with those above it; ``[]`` stands for a list."""
    if isinstance(data, dict):
        for key, value in data.items():
            yield f"{path}.{key}"
            yield from keys(value, f"{path}.{key}")
    elif isinstance(data, list):
        for value in data:
            yield from keys(value, f"{path}[]")


def test_modules_of_the_models_are_found_without_the_harness() -> None:
    command = "import fake_raft.journal, fake_kube.hostpath"
    subprocess.run([sys.executable, "-c", command], cwd=ROOT, check=True, timeout=60)


@pytest.mark.parametrize("path", NAMES["commands"])
def test_a_command_keeps_its_options(path: str) -> None:
    options = {name for parameter in command(path).params for name in (*parameter.opts, *parameter.secondary_opts)}
    assert set(NAMES["commands"][path]) <= options


def test_names_that_docs_and_scenarios_import_are_there() -> None:
    for module, names in NAMES["names"].items():
        for name in names:
            assert hasattr(import_module(module), name) or import_module(f"{module}.{name}")


@pytest.mark.sampled("type checks", 4)
def test_type_checkers_know_released_names(tmp_path: Path) -> None:
    """A name of a module that exists has to be there, others get a stub."""
    stubs = tmp_path / "harness-stubs"
    for name, text in [("py.typed", "partial\n"), *compat.stubs()]:
        (stubs / name).parent.mkdir(parents=True, exist_ok=True)
        (stubs / name).write_text(text)
    program = tmp_path / "program.py"
    imports = [
        f"from {module} import {name} as name_{number}_{name}\n"
        for number, (module, names) in enumerate(NAMES["names"].items())
        for name in names
        if module != "harness.steps.base"
    ]
    program.write_text("".join(imports))
    command = [sys.executable, "-m", "mypy", "--strict", "--config-file", "", str(program)]
    path = os.pathsep.join([str(tmp_path), str(ROOT)])
    ran = subprocess.run(
        command, cwd=tmp_path, env={**os.environ, "PYTHONPATH": path}, capture_output=True, text=True, check=False
    )
    assert ran.returncode == 0, ran.stdout


def test_every_module_and_its_names_are_there() -> None:
    missing = [
        (module, name)
        for module, names in MODULES.items()
        for name in names.split()
        if not hasattr(import_module(module), name)
    ]
    assert set(missing) == LEFT_OUT


@pytest.mark.parametrize("name", NAMES["members"])
def test_a_class_that_docs_and_scenarios_use_keeps_its_members(name: str) -> None:
    """Also those that only an object has: its source sets them."""
    module, _, own = name.partition(":")
    kind = getattr(import_module(module), own)
    sources = "".join(inspect.getsource(base) for base in kind.__mro__ if base.__module__.startswith("harness"))
    members = {*dir(kind), *re.findall(r"self\.(\w+)(?:: .*)? = ", sources), *re.findall(r"(?m)^    (\w+): ", sources)}
    assert set(NAMES["members"][name]) <= members


def scenarios() -> list[tuple[str, str]]:
    """(commit, file) of each release's scenarios; those of its corpus test the project itself. None without history."""
    try:
        paths = [(commit, git("ls-tree", "--name-only", commit, "scenarios/").decode().split()) for commit in RELEASES]
    except (OSError, subprocess.CalledProcessError):
        return []
    return [
        (commit, path)
        for commit, there in paths
        for path in there
        if path.startswith("scenarios/test_") and path != "scenarios/test_corpus.py"
    ]


SCENARIOS = scenarios()


def test_the_releases_are_in_the_history() -> None:
    if SCENARIOS:
        return
    missing = "the released scenarios are in git's history, which is not here: git fetch --unshallow"
    if os.environ.get("CI") or os.environ.get("OVN_REQUIRE"):
        pytest.fail(missing)
    pytest.skip(missing)


@pytest.mark.sampled("released scenarios", 8)
@pytest.mark.parametrize(("commit", "path"), SCENARIOS)
def test_a_released_scenario_runs(commit: str, path: str, tmp_path: Path) -> None:
    """In a project that has copied the release's scenarios, as people do."""
    unpack(commit, tmp_path, "conftest.py", "scenarios", "ci")
    (tmp_path / "less_gc.py").write_text("import gc\ngc.set_threshold(100_000)\n")  # as in our own conftest.py
    command = [sys.executable, "-W", "error::DeprecationWarning", "-m", "pytest", "-q", path, "--ovn-backend", "sim"]
    command += ["-p", "less_gc"]
    env = {name: value for name, value in os.environ.items() if name != "OVN_SAMPLE"} | {"PYTHONPATH": str(ROOT)}
    ran = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, ran.stdout[-5000:]


@pytest.mark.parametrize("commit", RELEASES if SCENARIOS else ())
def test_what_a_release_imported_in_its_scenarios_and_documentation_is_there(commit: str) -> None:
    paths = (
        git("ls-tree", "-r", "--name-only", commit, "scenarios", "docs", "README.md", "conftest.py").decode().split()
    )
    texts = {path: git("show", f"{commit}:{path}").decode() for path in paths if path.endswith((".py", ".md"))}
    sources = [text for path, text in texts.items() if path.endswith(".py")]
    sources += [block for text in texts.values() for block in re.findall(r"(?ms)^```python\n(.*?)^```", text)]
    names = {
        (node.module, alias.name)
        for source in sources
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.ImportFrom) and (node.module or "").startswith(compat.PACKAGES)
        for alias in node.names
    }
    assert len(names) > 50
    for module, name in sorted(names):
        exec(f"from {module} import {name}", {})


def test_only_released_names_are_kept() -> None:
    """What was never released needs no second name."""
    released = {**MODULES}
    for module, there in compat.table().items():
        if module in released:
            assert {*there.names, *there.gone} <= {*released[module].split()}


def test_an_old_name_is_the_new_thing() -> None:
    from harness.steps import clients, nodes

    assert nodes.AwaitClients is clients.AwaitClients
    with pytest.raises(AttributeError, match="no attribute 'AwaitNobody'"):
        nodes.AwaitNobody  # noqa: B018


def test_a_name_without_a_successor_says_what_does_its_work() -> None:
    from harness.search.explore import explore

    with pytest.raises(NotImplementedError, match=r"harness\.rehearse does its work"):
        explore()


@pytest.mark.parametrize("module", [module for module, there in compat.table().items() if there.gone])
def test_a_name_that_never_was_is_not_found(module: str) -> None:
    with pytest.raises(AttributeError):
        import_module(module).never_was  # noqa: B018


def test_a_module_of_today_is_no_old_name() -> None:
    """``harness.executors.ovsdb`` was a module that imported some of those that are in the package now."""
    for module in ("harness.executors.ovsdb", "harness.executors.kind"):
        found = subprocess.run(
            [sys.executable, "-W", "error::DeprecationWarning", "-c", f"from {module} import executor, faults"],
            capture_output=True,
            text=True,
            check=False,
        )
        assert found.returncode == 0, found.stderr


@pytest.mark.parametrize(
    ("kind", "arguments"),
    [
        ("status", ["status"]),
        ("plan", ["plan", "replace", LEAVER, "--with", SPARE]),
        ("run", ["apply", "replace", LEAVER, "--with", SPARE]),
    ],
)
def test_json_keeps_its_keys(kind: str, arguments: list[str], tmp_path: Path) -> None:
    result = ovnswap(*arguments, *SIM, "-o", "json", env={"XDG_STATE_HOME": str(tmp_path)})
    assert result.exit_code == ExitCode.OK
    assert set(NAMES["keys"][kind]) <= set(keys(json.loads(result.stdout)))


@pytest.mark.parametrize("path", PLANS, ids=lambda path: path.stem)
def test_a_saved_plan_opens_whole(path: Path) -> None:
    """The digest is that of the file: no step has lost or gained a field that counts."""
    text = path.read_text(encoding="utf-8")
    steps = json.loads(text)["steps"]
    assert [step.as_dict() for step in load(text, path.name).steps] == steps


def test_a_saved_plan_is_carried_out(tmp_path: Path) -> None:
    saved = str(RELEASED / "plans" / "guarded-remove.json")
    assert ovnswap("apply", saved, *SIM, env={"XDG_STATE_HOME": str(tmp_path)}).exit_code == ExitCode.OK
