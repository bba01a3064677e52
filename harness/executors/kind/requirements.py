"""Checks that this machine has everything that the kind backend needs. Imports none of those dependencies."""

import importlib.util
import os
import shutil
from pathlib import Path

from harness.executors.kind import host
from harness.util import extras
from harness.util.shipped import shipped_path

ROOT = Path(__file__).resolve().parents[3]
LAB_SCRIPT = shipped_path("ci/lab.sh")
REQUIRED_PACKAGES = {"kubernetes": "kubernetes", "pytest_kind": "pytest-kind"}
DOCKER_TIMEOUT = 30


def describe_missing() -> str | None:
    """Return every unmet requirement with its fix, separated by semicolons, or None if the backend can run."""
    if problem := host.find_platform_problem():
        return problem
    problems = []
    if packages := [
        package for module, package in REQUIRED_PACKAGES.items() if importlib.util.find_spec(module) is None
    ]:
        problems.append(f"Python packages not installed ({', '.join(packages)}): {extras.install_command('kind')}")
    if not LAB_SCRIPT.exists():
        problems.append("ci/lab.sh not found: reinstall ovnswap")
    if shutil.which("docker") is None:
        problems.append("docker not found: sudo apt-get install docker.io")
    elif problem := host.find_docker_problem(DOCKER_TIMEOUT):
        problems.append(problem)
    # The kind binary is not a requirement, because it is downloaded or installed when the cluster is created.
    return "; ".join(problems) or None


def kind_binary() -> str:
    """Return the name or path of the kind binary. pytest-kind's option ``--kind-bin`` sets LAB_KIND."""
    return os.environ.get("LAB_KIND") or "kind"
