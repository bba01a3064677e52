"""Tests that each command imports only the modules that it needs."""

import importlib
import subprocess
import sys

import click
import pytest

from harness.cli import app
from tests.support.cli import OLD_NODE, TEXT, ovnswap
from tests.support.paths import ROOT

HEAVY = {
    "rich",
    "jinja2",
    "yaml",
    "kubernetes",
    "fake_raft",
    "fake_kube",
    "multiprocessing",
    "harness.rehearsal.search",
    "harness.gate.result",
}
"""Packages that are slow to import, including their own imports."""


def imported_modules(*arguments: str) -> set[str]:
    """Run ``ovnswap`` in a new process, and return the names of the modules that it imported."""
    script = (
        "import atexit, sys\n"
        "atexit.register(lambda: print('modules:', *sys.modules, file=sys.stderr))\n"
        "from harness.__main__ import main\n"
        "main()\n"
    )
    command = [sys.executable, "-c", script, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, cwd=ROOT, check=True)
    return set(done.stderr.rpartition("modules: ")[2].split())


@pytest.mark.parametrize("option", ["--version", "--help"])
def test_version_and_help_import_no_subcommand(option: str) -> None:
    modules = imported_modules(option)
    assert not HEAVY & modules
    assert not {f"harness.cli.commands.{name}" for name in app.COMMANDS} & modules


@pytest.mark.parametrize("name", sorted({*app.COMMANDS} - {"guide", "rehearse"}))
def test_help_of_command_imports_neither_procedures_nor_heavy_package(name: str) -> None:
    """The other commands declare their options or classes with values from the procedures."""
    modules = imported_modules(name, "--help")
    assert f"harness.cli.commands.{name}" in modules
    assert not {*HEAVY, "harness.procedures", "harness.runner"} & modules


@pytest.mark.slow
def test_json_plan_from_files_imports_no_heavy_package() -> None:
    """Other formats import the simulator to estimate durations."""
    modules = imported_modules("plan", "remove", OLD_NODE, *TEXT, "-o", "json")
    assert "harness.cli.commands.plan" in modules
    assert not HEAVY & modules


@pytest.mark.slow
def test_status_from_files_imports_neither_simulator_nor_runner() -> None:
    modules = imported_modules("status", *TEXT)
    assert "harness.cli.inputs.snapshot" in modules
    assert not {*HEAVY, "harness.cli.inputs.new_cluster", "harness.runner"} & modules


@pytest.mark.slow
def test_explain_does_not_import_runbook_reader() -> None:
    modules = imported_modules("explain", "NO-KICK")
    assert "harness.cli.commands.explain" in modules
    assert "harness.runbooks.reader" not in modules


@pytest.mark.parametrize("name", app.COMMANDS)
def test_each_listed_command_exists(name: str) -> None:
    command = getattr(importlib.import_module(f"harness.cli.commands.{name}"), name)
    assert isinstance(command, click.Command)
    assert f"  {name} " in ovnswap("-h").stdout
    assert ovnswap(name, "-h").stdout.partition("\n")[0].split()[2] == name


def test_every_lazy_import_resolves() -> None:
    """A misspelled lazy import would otherwise fail only when its name is first used."""
    script = (
        "import importlib, pkgutil, harness.cli\n"
        "names = [module.name for module in pkgutil.walk_packages(harness.cli.__path__, 'harness.cli.')]\n"
        "for module in map(importlib.import_module, ['harness', *names]):\n"
        "    for name in dir(module):\n"
        "        getattr(module, name)\n"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, cwd=ROOT, check=False)
    assert (done.returncode, done.stderr) == (0, "")


def test_unknown_command_is_usage_error() -> None:
    result = ovnswap("plam")
    assert result.exit_code == 2
    assert "'plam'" in result.stderr
