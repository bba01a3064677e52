"""Tests for ``ovnswap init`` and the packaged files that it copies."""

import os
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
import yaml

from harness.errors import ExitCode
from harness.rehearsal import corpus
from harness.util.shipped import shipped_path
from tests.support.cli import error_message, ovnswap
from tests.support.paths import ROOT


@pytest.mark.slow
def test_init_creates_passing_scenario_and_ci_files(tmp_path: Path) -> None:
    result = ovnswap("init", str(tmp_path))
    assert result.exit_code == 0
    command = [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "scenarios/test_replace.py"]
    assert "1 passed" in subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True).stdout
    assert result.stdout.count("written: ") == 9
    assert len(corpus.load(shipped_path("scenarios/corpus"))) > 50, "the gate's corpus is part of the package"
    workflow = (tmp_path / ".github" / "workflows" / "ovnswap-gate.yaml").read_text()
    jobs = yaml.safe_load(workflow)["jobs"]
    assert jobs["scenarios"]["steps"][-1]["run"].endswith("pytest scenarios/")
    assert any(step.get("run", "").startswith("ovnswap gate --base") for step in jobs["gate"]["steps"])


def test_init_does_not_overwrite_existing_files(tmp_path: Path) -> None:
    (tmp_path / "runbooks").mkdir()
    (tmp_path / "runbooks" / "ours.py").write_text("mine")
    result = ovnswap("init", str(tmp_path))
    assert f"{tmp_path}/runbooks/ours.py" in result.stderr
    assert (tmp_path / "runbooks" / "ours.py").read_text() == "mine"
    assert "written" not in ovnswap("init", str(tmp_path)).stdout


def test_init_creates_missing_directory(tmp_path: Path) -> None:
    project = tmp_path / "team" / "ovn changes"
    result = ovnswap("init", str(project))
    assert result.exit_code == 0
    assert (project / "runbooks" / "ours.py").is_file()
    assert f"cd '{project}'" in result.stdout


def test_init_fails_if_file_has_name_of_needed_directory(tmp_path: Path) -> None:
    (tmp_path / "runbooks").write_text("mine")
    result = ovnswap("init", str(tmp_path))
    assert result.exit_code == ExitCode.USAGE
    assert str(tmp_path / "runbooks") in error_message(result)
    assert (tmp_path / "runbooks").read_text() == "mine"


def test_init_does_not_write_through_broken_link(tmp_path: Path) -> None:
    (tmp_path / "pytest.ini").symlink_to("target")
    assert ovnswap("init", str(tmp_path)).exit_code == 0
    assert not (tmp_path / "target").exists()


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("project/pyproject.toml", "[tool.pytest.ini_options]\naddopts = '-x'\n"),
        ("project/pyproject.toml", "[tool]\npytest.addopts = ['-x']\n"),
        ("project/tox.ini", "[tox]\n[pytest]\n"),
        ("project/setup.cfg", "[tool:pytest]\n"),
        ("project/.pytest.ini", ""),
        ("pytest.ini", ""),
    ],
)
def test_init_does_not_override_existing_pytest_configuration(tmp_path: Path, name: str, content: str) -> None:
    (tmp_path / "project").mkdir()
    (tmp_path / name).write_text(content)
    result = ovnswap("init", str(tmp_path / "project"))
    assert not (tmp_path / "project" / "pytest.ini").exists()
    assert (tmp_path / name).read_text() == content
    assert str(tmp_path / name) in result.stderr
    assert "python -m pytest" in result.stdout


def test_init_writes_pytest_configuration_if_pyproject_has_none(tmp_path: Path) -> None:
    (tmp_path / "pyproject.toml").write_text("[project]\ndependencies = ['pytest']\n")
    first, second = ovnswap("init", str(tmp_path)), ovnswap("init", str(tmp_path))
    assert (tmp_path / "pytest.ini").is_file()
    assert second.stdout.partition("next:")[2] == first.stdout.partition("next:")[2]


@pytest.mark.slow
@pytest.mark.parametrize("directory", [".", "scenarios"])
def test_plain_pytest_imports_generated_procedure(tmp_path: Path, directory: str) -> None:
    """The quickstart also runs the generated scenarios and gates the procedure; see test_doc_examples.py."""
    ovnswap("init", str(tmp_path))
    env = {name: value for name, value in os.environ.items() if not name.startswith(("OVN", "PYTEST_"))}
    command = [str(Path(sys.executable).with_name("pytest")), "--collect-only", "-q"]
    result = subprocess.run(command, cwd=tmp_path / directory, env=env, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout
    assert "test_remove_never_loses_quorum" in result.stdout


def test_wheel_includes_shipped_files() -> None:
    build = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["tool"]["hatch"]["build"]
    included = build["targets"]["wheel"]["force-include"]
    assert included == {name: f"harness/shipped/{name}" for name in included}
    assert all(shipped_path(name).exists() for name in included)
    assert {f"!{name}" for name in included if not name.startswith("ci/")} <= set(
        (ROOT / ".dockerignore").read_text(encoding="utf-8").split()
    )
