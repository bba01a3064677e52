"""Tests for the release scripts that need no build. ``make nightly-install`` runs the others."""

import os
import runpy
import shutil
import subprocess
import sys
import tomllib
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

import harness
from tests.support.paths import ROOT

WORKFLOW = yaml.safe_load((ROOT / ".github" / "workflows" / "release.yaml").read_text(encoding="utf-8"))
CHANGELOG = "## [Unreleased]\n- later\n## [1.2.3] - 2030-01-02\n### Added\n- this\n## [1.2.2] - 2030-01-01\n- earlier\n"


def run(root: Path, script: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = ["bash", str(root / "ci" / "release" / script), *arguments]
    env = {**os.environ, "PYTHON": sys.executable}
    return subprocess.run(command, env=env, capture_output=True, text=True, check=False)


def create_checkout(root: Path, changelog: str) -> Path:
    shutil.copytree(ROOT / "ci" / "release", root / "ci" / "release")
    (root / "harness").mkdir()
    (root / "harness" / "__init__.py").write_text('__version__ = "1.2.3"\n')
    (root / "CHANGELOG.md").write_text(changelog)
    return root


def test_check_tag_accepts_current_version() -> None:
    assert run(ROOT, "check-tag.sh", f"v{harness.__version__}").returncode == 0


def test_check_tag_prints_only_section_of_that_version(tmp_path: Path) -> None:
    process = run(create_checkout(tmp_path, CHANGELOG), "check-tag.sh", "v1.2.3")
    assert (process.returncode, process.stdout) == (0, "### Added\n- this\n")


@pytest.mark.parametrize("tag", ["v1.2.2", "1.2.3", "v1.2.30", ""])
def test_check_tag_rejects_other_tag(tmp_path: Path, tag: str) -> None:
    assert run(create_checkout(tmp_path, CHANGELOG), "check-tag.sh", tag).returncode == 1


@pytest.mark.parametrize(
    "changelog", ["## [Unreleased]\n- this\n", "## [1.2.3]\n- this\n", "## [1.2.3] - 2030-01-02\n"]
)
def test_check_tag_rejects_missing_undated_or_empty_section(tmp_path: Path, changelog: str) -> None:
    assert run(create_checkout(tmp_path, changelog), "check-tag.sh", "v1.2.3").returncode == 1


def test_assemble_adds_krew_files_and_checksums(tmp_path: Path) -> None:
    assert run(ROOT, "assemble.sh", str(tmp_path), "https://example.org/v").returncode == 1
    wheel = tmp_path / f"ovnswap-{harness.__version__}-py3-none-any.whl"
    wheel.write_bytes(b"wheel")
    assert run(ROOT, "assemble.sh", str(tmp_path), "https://example.org/v").returncode == 0
    assert yaml.safe_load((tmp_path / "ovnswap.yaml").read_text())["spec"]["version"] == f"v{harness.__version__}"
    listed = {line.split()[1] for line in (tmp_path / "SHA256SUMS").read_text().splitlines()}
    assert listed == {wheel.name, "ovnswap.yaml", "kubectl-ovnswap.tar.gz"}


def test_workflow_builds_wheel_for_each_supported_python() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    supported = [text.rpartition(" ")[2] for text in project["classifiers"] if "Python :: 3." in text]
    assert WORKFLOW["jobs"]["compiled"]["strategy"]["matrix"]["python"] == supported


def test_workflow_job_with_write_access_has_no_checkout() -> None:
    assert WORKFLOW["permissions"] == {"contents": "read"}
    (job,) = (job for job in WORKFLOW["jobs"].values() if "permissions" in job)
    assert job["permissions"] == {"contents": "write"}
    assert not any("checkout" in step.get("uses", "") for step in job["steps"])


@pytest.mark.parametrize(
    "difference",
    [
        {"plan_digest": "other"},
        {"is_compiled": False},
        {"runs": [["1:before:crash", "stuck", "a"]]},
        {"runs": [["1:before:crash", "done", "b"]]},
        {"runs": []},
    ],
)
def test_wheel_benchmark_rejects_different_results(difference: dict, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(ROOT / "bench")
    benchmark = runpy.run_path(str(ROOT / "bench" / "wheels.py"))
    pure = benchmark["Measurement"]("plan", 2.0, False, [["1:before:crash", "done", "a"]])
    compiled = replace(pure, seconds=1.0, is_compiled=True)
    assert not benchmark["find_problem"](pure, compiled, 1)
    assert benchmark["find_problem"](pure, compiled, 2)
    assert benchmark["find_problem"](pure, replace(compiled, **difference), 1)
