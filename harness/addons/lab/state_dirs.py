"""Where a lab that runs can be found: a folder for each, named by its process; and the programs in it."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from importlib import resources
from pathlib import Path

import platformdirs

HOST = "127.0.0.1"
KUBECONFIG, TYPED, ABOUT = "kubeconfig", "typed", "lab.json"
"""Files in the folder: the kubeconfig, what was typed, and that the lab is ready."""

PLUGIN = "kubectl-ko"
"""Kube-OVN's plugin, of which a lab has a small one for those who have not installed it."""
MODULE = "programs.py"


def folders() -> Path:
    """Where the folders of all labs of this user are."""
    return platformdirs.user_state_path("ovnswap") / "labs"


def python() -> str:
    """The interpreter without its virtual environment."""
    return str(Path(sys.base_prefix, "bin", "python3"))


def own(name: str) -> str:
    """A file that a lab puts into such a folder."""
    room, folder = ("addons.lab", "programs") if name in ("helm", PLUGIN) else ("addons.lab.sandbox", "inside")
    return resources.files(f"harness.{room}").joinpath(folder, name).read_text(encoding="utf-8")


def launcher(function: str, place: str) -> str:
    """A program that calls a function of :data:`MODULE`, which is in the directory ``place``."""
    start = f"#!{python()} -IS\nimport sys\nsys.path.insert(0, {place!r})\nimport programs\n"
    return f"{start}programs.{function}()\n"


def install(programs: Mapping[str, str], folder: Path) -> None:
    """Write them there, by name."""
    for name, text in programs.items():
        (folder / name).write_text(text, encoding="utf-8")
        (folder / name).chmod(0o755)
