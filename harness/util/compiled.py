"""Lets ``rehearse`` and ``gate`` use the C extensions that ``make compiled`` has made of the simulator in a clone.

A command and its worker processes use them all or not at all: what a compiled class has pickled, the plain class can't
read.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Sequence
from importlib.machinery import EXTENSION_SUFFIXES, ModuleSpec
from importlib.util import spec_from_file_location
from pathlib import Path

ROOT = Path(__file__).parents[2]
FOLDER = ROOT / ".make" / "compiled"
PACKAGES = ("fake_raft", "fake_kube", "harness")
COMPLETE = "made-by.py"
"""The file that ``bench/compile.py`` writes last."""
VARIABLE = "OVNSWAP_COMPILED"
"""1: this process uses the extensions, as the command that has started it does. 0: a user wants plain Python."""


def is_fresh(folder: Path) -> bool:
    """Whether ``folder`` is complete, and was made of today's sources, of which it has copies."""
    sources = (path.relative_to(ROOT) for package in PACKAGES for path in (ROOT / package).rglob("*.py"))
    return (folder / COMPLETE).exists() and all(
        (folder / path).exists() and (folder / path).read_bytes() == (ROOT / path).read_bytes() for path in sources
    )


def use_for(words: Sequence[str]) -> None:
    """Use fresh extensions for the command line ``words``, if it makes many runs in the simulator of this machine. The
    workers of Dask have no extensions, and the executor for real clusters can't inherit from a compiled class."""
    typed = re.search(r"--dask|--backend[ =](?!sim)", " ".join(words))
    elsewhere = typed or "OVNSWAP_DASK" in os.environ or os.environ.get("OVNSWAP_BACKEND", "sim") != "sim"
    if words and words[0] in ("rehearse", "gate") and not elsewhere and VARIABLE not in os.environ and is_fresh(FOLDER):
        os.environ[VARIABLE] = "1"
        install()


def install() -> None:
    """Prefer the extensions to their sources from now on, if the command has decided so."""
    if os.environ.get(VARIABLE) == "1" and is_fresh(FOLDER):
        sys.meta_path.insert(1, Extensions)  # behind harness.compat's finder, which asks the others


class Extensions:
    """Finds the modules that have an extension for this Python. All other files are those of the clone."""

    @classmethod
    def find_spec(cls, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        file = FOLDER / f"{name.replace('.', '/')}{EXTENSION_SUFFIXES[0]}"
        return spec_from_file_location(name, file) if file.exists() else None
