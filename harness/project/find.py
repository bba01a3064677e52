"""Locate ovnswap.toml. This module is cheap to import, so a command outside a project does not load the parser."""

import os
from pathlib import Path

CONFIG_FILE = "ovnswap.toml"


def find_config(directory: Path) -> Path | None:
    """Return the configuration in ``directory`` or the nearest parent, without leaving its Git repository."""
    paths = (parent / CONFIG_FILE for parent in list_config_directories(directory))
    return next(filter(os.path.lexists, paths), None)


def list_config_directories(directory: Path) -> list[Path]:
    """Return ``directory`` and its parents in the same Git repository, the nearest first."""
    parents = [directory, *directory.parents]
    root = next((index for index, parent in enumerate(parents) if os.path.exists(parent / ".git")), 0)
    return parents[: root + 1]
