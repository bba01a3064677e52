"""Check that released commands, options, Python names, JSON keys and saved plans keep working.

The releases themselves wrote the fixtures in ``tests/data/released``. Do not edit or remove them.
"""

from __future__ import annotations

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

from ci.pinned import V1_13_OVS_3_1
from harness import compat
from harness.cli import cli
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.procedures.plan import load
from harness.procedures.request import PlanRequest
from harness.procedures.steps import SetEnv
from harness.procedures.steps.base import identify_step
from harness.rehearsal.case import Case
from scenarios import support
from tests.support.cli import OLD_NODE, SIM, ovnswap
from tests.support.paths import RELEASE_RECORDS_DIR, ROOT
from tests.support.released_files import RELEASED_DIR, read_additions, read_scenarios
from tests.support.releases import RELEASES

NAMES = json.loads((RELEASE_RECORDS_DIR / "names.json").read_text(encoding="utf-8"))
FIRST_RELEASES = RELEASES[: RELEASES.index("ea76eb52")]
"""The commits of version 0.1.0, whose modules have since been reorganized."""
MODULES = read_additions("modules.txt", FIRST_RELEASES)
"""The public names of each of their modules, including a package's re-exports. Type variables are omitted."""
OPTIONS = read_additions("options.txt", FIRST_RELEASES)
LEFT_OUT = {("harness.commands.twin", "Given")}
"""An intermediate value that only the functions of one command could create and use."""
PLANS = sorted((RELEASED_DIR / "plans").glob("*.json"))
SPARE = "kube-ovn-control-plane4"


def command(path: str) -> click.Command:
    """Return the subcommand at ``path``, such as ``plan remove``."""
    current: click.Command = cli
    for name in path.split():
        assert isinstance(current, click.Group)
        subcommand = current.get_command(click.Context(current), name)
        assert subcommand is not None, f"ovnswap {path} was removed"
        current = subcommand
    return current


def keys(data: Any, path: str = "") -> Iterator[str]:
    """Yield the dotted path of every key in ``data``. ``[]`` stands for a list."""
    if isinstance(data, dict):
        for key, value in data.items():
            yield f"{path}.{key}"
            yield from keys(value, f"{path}.{key}")
    elif isinstance(data, list):
        for value in data:
            yield from keys(value, f"{path}[]")


@pytest.mark.parametrize("table", ["modules.txt", "options.txt"])
def test_record_has_each_name_once_and_every_release(table: str) -> None:
    assert all(len(names) == len(set(names)) for names in read_additions(table, RELEASES).values())
    lines = (RELEASE_RECORDS_DIR / table).read_text(encoding="utf-8").splitlines()
    assert {line.split()[0].removesuffix(":") for line in lines} <= set(RELEASES)
    readme = (RELEASE_RECORDS_DIR / "README.md").read_text(encoding="utf-8")
    assert all((RELEASED_DIR / commit).is_dir() and f"`{commit}`" in readme for commit in RELEASES)


def test_old_simulator_module_names_import_without_importing_harness_first() -> None:
    command = "import fake_raft.journal, fake_kube.hostpath"
    subprocess.run([sys.executable, "-c", command], cwd=ROOT, check=True, timeout=60)


@pytest.mark.parametrize("path", OPTIONS)
def test_command_keeps_released_options(path: str) -> None:
    options = {name for parameter in command(path).params for name in (*parameter.opts, *parameter.secondary_opts)}
    assert set(OPTIONS[path]) <= options


def test_documented_names_are_importable() -> None:
    for module, names in NAMES["names"].items():
        for name in names:
            assert hasattr(import_module(module), name) or import_module(f"{module}.{name}")


@pytest.mark.sampled("type checks", 4)
def test_type_checkers_know_released_names(tmp_path: Path) -> None:
    """Existing modules must define the name. Removed modules are covered by generated stubs."""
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


def test_all_released_modules_and_names_are_importable() -> None:
    missing = [
        (module, name)
        for module, names in MODULES.items()
        for name in names
        if not hasattr(import_module(module), name)
    ]
    assert set(missing) == LEFT_OUT


@pytest.mark.parametrize("commit", RELEASES[len(FIRST_RELEASES) :])
def test_release_keeps_its_names_and_options(commit: str) -> None:
    """Check the names and options that ``commit`` added. The cases of the earlier releases check the others."""
    missing = []
    for module, names in read_additions("modules.txt", (commit,)).items():
        imported = import_module(module)
        missing += [f"{module}.{name}" for name in names if not hasattr(imported, name)]
    for path, names in read_additions("options.txt", (commit,)).items():
        options = {name for parameter in command(path).params for name in (*parameter.opts, *parameter.secondary_opts)}
        missing += [f"{path} {name}" for name in names if name not in options]
    assert missing == []


@pytest.mark.parametrize("name", NAMES["members"])
def test_documented_class_keeps_released_members(name: str) -> None:
    """Instance attributes are found in the source of the class."""
    module, _, own = name.partition(":")
    kind = getattr(import_module(module), own)
    sources = "".join(inspect.getsource(base) for base in kind.__mro__ if base.__module__.startswith("harness"))
    members = {*dir(kind), *re.findall(r"self\.(\w+)(?:: .*)? = ", sources), *re.findall(r"(?m)^    (\w+): ", sources)}
    assert set(NAMES["members"][name]) <= members


SCENARIOS = [
    (commit, path)
    for commit in RELEASES
    for path in read_scenarios(commit)
    # These two test the project itself, with internal modules.
    if path.startswith("scenarios/test_") and not path.endswith(("/test_corpus.py", "/test_installer_rerun.py"))
]
CORRECTED_SCENARIOS = (
    # This one expects a refusal that was caused by unlabeling the old node too early.
    "scenarios/test_remove.py::test_guarded_remove_keeps_quorum_if_old_pod_crashes_as_rollout_resumes",
    # These two names are one scenario. It expects an update of ovs-ovn-dpdk, which restarted its switches for nothing.
    "scenarios/test_hazards.py::test_guarded_with_deletion_cost_and_affinity",
    "scenarios/test_hazards.py::test_guarded_change_keeps_quorum_with_deletion_cost_and_affinity",
)
"""The released scenarios that assert a wrong result, which a later release has corrected."""


@pytest.mark.sampled("released scenarios", 8)
@pytest.mark.parametrize(("commit", "path"), SCENARIOS)
def test_released_scenario_passes(commit: str, path: str, tmp_path: Path) -> None:
    """Run the scenario in a project that has copied it from the release."""
    for name, content in read_scenarios(commit).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(content)
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests" / "tiers.toml").touch()  # Since ea76eb52, conftest.py loads a plugin that reads this file.
    (tmp_path / "less_gc.py").write_text("import gc\ngc.set_threshold(100_000)\n")  # as in our own conftest.py
    command = [sys.executable, "-W", "error::DeprecationWarning", "-m", "pytest", "-q", path, "--ovn-backend", "sim"]
    command += ["-p", "less_gc", *(f"--deselect={scenario}" for scenario in CORRECTED_SCENARIOS)]
    env = {name: value for name, value in os.environ.items() if name != "OVN_SAMPLE"} | {"PYTHONPATH": str(ROOT)}
    ran = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, ran.stdout[-5000:]


def test_scenario_support_keeps_released_names() -> None:
    """A scenario that was added to a clone imports today's ``scenarios/support.py``, not a copy from its release."""
    released: dict[str, Any] = {}
    exec(read_scenarios("10adf100")["scenarios/support.py"], released)
    assert "in_order" in released["__all__"]
    assert [name for name in released["__all__"] if not hasattr(support, name)] == []


@pytest.mark.parametrize("commit", RELEASES)
def test_imports_from_released_scenarios_and_docs_work(commit: str) -> None:
    statements = (RELEASED_DIR / commit / "imports.txt").read_text(encoding="utf-8").splitlines()
    assert len(statements) > 50
    for statement in statements:
        exec(statement, {})


def test_only_released_names_have_aliases() -> None:
    """A module also needs aliases for the names of the released modules that it replaced."""
    released = {module: set(names) for module, names in MODULES.items()}
    for module, names in MODULES.items():
        current = module
        while (entry := compat.table().get(current)) and entry.module:
            current = entry.module
            released.setdefault(current, set()).update(names)
    for module, entry in compat.table().items():
        if module in MODULES:
            assert {*entry.names, *entry.gone} <= released[module], module


def test_renamed_member_is_readable_and_writable_under_old_name() -> None:
    from harness.invariants import OneClusterId

    invariant, context = OneClusterId.__new__(OneClusterId), object()
    invariant.world = context
    assert invariant.context is context
    assert invariant.broken == invariant.report_violation
    assert OneClusterId.broken is OneClusterId.report_violation


def test_member_aliases_refer_to_existing_members() -> None:
    for module, entry in compat.table().items():
        for old_path, new_name in entry.members.items():
            owner = getattr(import_module(module), old_path.partition(".")[0])
            assert hasattr(owner, new_name) or re.search(rf"\b{new_name}\b", inspect.getsource(owner)), old_path


def test_old_name_resolves_to_current_object() -> None:
    from harness.steps import clients, nodes

    assert nodes.AwaitClients is clients.AwaitClients
    with pytest.raises(AttributeError, match="no attribute 'AwaitNobody'"):
        nodes.AwaitNobody  # noqa: B018


def test_shared_module_is_importable_with_its_former_underscore() -> None:
    paths = [path for path in compat.table() if "._" in path and compat.table()[path].module]
    assert "harness.cluster._backups.loading" in paths
    for path in paths:
        old, new = import_module(path), import_module(compat.table()[path].module)
        assert all(getattr(old, name) is value for name, value in vars(new).items() if inspect.isclass(value)), path


def test_star_import_from_moved_module_binds_its_names() -> None:
    old: dict[str, Any] = {}
    new: dict[str, Any] = {}
    exec("from harness.cluster._backups.loading import *", old)
    exec("from harness.cluster.backups.loading import *", new)
    assert len(new) > 1
    assert old == new


def test_removed_function_names_its_replacement() -> None:
    from harness.search.explore import explore

    with pytest.raises(NotImplementedError, match=r"harness\.rehearse"):
        explore()


@pytest.mark.parametrize("module", [module for module, there in compat.table().items() if there.gone])
def test_unknown_name_raises_attribute_error(module: str) -> None:
    with pytest.raises(AttributeError):
        import_module(module).never_was  # noqa: B018


def test_submodule_import_from_former_module_does_not_warn() -> None:
    """``harness.executors.ovsdb`` used to be a module, and is now a package with submodules."""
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
        ("plan", ["plan", "replace", OLD_NODE, "--with", SPARE]),
        ("run", ["apply", "replace", OLD_NODE, "--with", SPARE]),
    ],
)
def test_json_output_keeps_released_keys(kind: str, arguments: list[str], tmp_path: Path) -> None:
    result = ovnswap(*arguments, *SIM, "-o", "json", env={"XDG_STATE_HOME": str(tmp_path)})
    assert result.exit_code == ExitCode.OK
    assert set(NAMES["keys"][kind]) <= set(keys(json.loads(result.stdout)))


@pytest.mark.parametrize("path", PLANS, ids=lambda path: path.stem)
def test_saved_plan_loads_without_losing_fields(path: Path) -> None:
    """No step may lose or gain a field that is part of the plan's digest."""
    text = path.read_text(encoding="utf-8")
    steps, plan = json.loads(text)["steps"], load(text, path.name)
    assert [identify_step(step) for step in plan.steps] == steps
    # The documented commands have never named a container.
    changes_all = {step.all_containers for step in plan.steps if isinstance(step, SetEnv)}
    assert changes_all <= {plan.procedure == "documented"}


def test_saved_plan_applies(tmp_path: Path) -> None:
    saved = str(RELEASED_DIR / "plans" / "guarded-remove.json")
    assert ovnswap("apply", saved, *SIM, env={"XDG_STATE_HOME": str(tmp_path)}).exit_code == ExitCode.OK


def test_mutation_scoring_from_first_manual_still_runs() -> None:
    from harness.search import power, trial

    case = Case(PlanRequest("guarded", "remove", "kube-ovn-control-plane3"), ClusterSpec(versions=V1_13_OVS_3_1))
    assert [len(variant.hits) for variant in power.cases(case, 2)] == [0, 0, 0, 1, 1]
    mutations = power.all_mutations(case)
    harmful = next(name for name in mutations if name.startswith("drop") and "Remove" in name)
    assert power.fate(harmful, [trial.run(case)]).killed_by
    first = next(power.score(case, faults=0))
    assert (first.mutation, first.killed_by, first.runs) == (mutations[0], "", 3)
