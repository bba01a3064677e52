"""Checks that this machine has everything that the kind backend needs. Imports none of those dependencies."""

from __future__ import annotations

import importlib.util
import os
import shutil
import subprocess
from pathlib import Path

from harness.util import extras
from harness.util.shipped import shipped_path

ROOT = Path(__file__).resolve().parents[3]
LAB_SCRIPT = shipped_path("ci/lab.sh")
REQUIRED_PACKAGES = {"kubernetes": "kubernetes", "pytest_kind": "pytest-kind"}
DOCKER_TIMEOUT = 30


def describe_missing() -> str | None:
    """Return every unmet requirement with its fix, separated by semicolons, or None if the backend can run."""
    problems = []
    if packages := [
        package for module, package in REQUIRED_PACKAGES.items() if importlib.util.find_spec(module) is None
    ]:
        problems.append(f"Python packages not installed ({', '.join(packages)}): {extras.install_command('kind')}")
    if not LAB_SCRIPT.exists():
        problems.append("ci/lab.sh not found: reinstall ovnswap")
    if shutil.which("docker") is None:
        problems.append("docker not found: sudo apt-get install docker.io")
    elif not _is_docker_running():
        problems.append("the Docker daemon is not running: start it")
    # A missing kind binary alone is not a problem, because ci/lab.sh can install it. Mention it only if the user has to
    # install other tools anyway.
    if problems and shutil.which(kind_binary()) is None:
        problems.append("kind not found: see https://kind.sigs.k8s.io/docs/user/quick-start/#installation")
    return "; ".join(problems) or None


def kind_binary() -> str:
    """Return the name or path of the kind binary. pytest-kind's option ``--kind-bin`` sets LAB_KIND."""
    return os.environ.get("LAB_KIND") or "kind"


def _is_docker_running() -> bool:
    try:
        return (
            subprocess.run(["docker", "info"], capture_output=True, timeout=DOCKER_TIMEOUT, check=False).returncode == 0
        )
    except (OSError, subprocess.TimeoutExpired):
        return False
