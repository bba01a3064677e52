"""Installing ovnswap must not affect a project that has its own module named ``harness``."""

import os
import subprocess
import sys
import tomllib

import pytest

from harness import pytest_plugin
from harness.report import pytest_summary
from tests.support.paths import ROOT

ENTRY_POINT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["entry-points"]["pytest11"]["ovnswap"]


def run_pytest(project, files):
    for name, content in files.items():
        (project / name).parent.mkdir(exist_ok=True)
        (project / name).write_text(content)
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-p", ENTRY_POINT]
    return subprocess.run(command, cwd=project, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.slow
@pytest.mark.parametrize("module", ["checks/harness.py", "harness/__init__.py"])
def test_project_imports_its_own_harness(tmp_path, module):
    tests = "from harness import WIRES\ndef test_a(): assert WIRES == 4\ndef test_b(): assert WIRES == 5\n"
    result = run_pytest(tmp_path, {module: "WIRES = 4\n", "checks/test_wires.py": tests})
    assert "1 failed, 1 passed" in result.stdout, result.stdout + result.stderr


@pytest.mark.slow
def test_fixtures_work_without_importing_harness(tmp_path):
    result = run_pytest(tmp_path, {"test_lab.py": "def test_lab(ovn): assert len(ovn().view().node_ips) == 3\n"})
    assert (result.returncode, "sim 1" in result.stdout) == (0, True), result.stdout + result.stderr


def test_plugin_and_summary_list_same_backends():
    assert pytest_plugin.BACKENDS == pytest_summary.BACKENDS
