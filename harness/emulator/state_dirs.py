"""The state directories of running labs, each named after its process ID, and the programs installed in them."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from importlib import resources
from pathlib import Path

import platformdirs

HOST = "127.0.0.1"
KUBECONFIG, COMMAND_LOG, INFO_FILE = "kubeconfig", "typed", "lab.json"
"""Files in a state directory: the kubeconfig, the command log, and a marker that the lab is ready."""

KUBECTL_PLUGIN = "kubectl-ko"
"""Kube-OVN's kubectl plugin. The lab provides a minimal version if it is not installed."""
PROGRAMS_MODULE = "programs.py"


def labs_directory() -> Path:
    """Return the parent of the current user's lab state directories."""
    return platformdirs.user_state_path("ovnswap") / "labs"


def base_python_path() -> str:
    """Return the path of the base Python interpreter, outside any virtual environment."""
    return str(Path(sys.base_prefix, "bin", "python3"))


def read_bundled_file(name: str) -> str:
    """Return the contents of a bundled file that the lab installs in its state directory."""
    folder = "programs" if name in ("helm", "talosctl", KUBECTL_PLUGIN) else "sandbox/inside"
    return resources.files("harness.emulator").joinpath(folder, name).read_text(encoding="utf-8")


def build_launcher_script(function: str, directory: str) -> str:
    """Return a script that imports :data:`PROGRAMS_MODULE` from the directory ``directory`` and calls ``function``."""
    start = f"#!{base_python_path()} -IS\nimport sys\nsys.path.insert(0, {directory!r})\nimport programs\n"
    return f"{start}programs.{function}()\n"


def install_programs(programs: Mapping[str, str], folder: Path) -> None:
    """Write each program to ``folder`` as an executable file."""
    for name, text in programs.items():
        (folder / name).write_text(text, encoding="utf-8")
        (folder / name).chmod(0o755)
