"""Locate ovnswap.toml. This module is cheap to import, so a command outside a project does not load the parser."""

from __future__ import annotations

import os
from pathlib import Path

CONFIG_FILE = "ovnswap.toml"


def find_config(directory: Path) -> Path | None:
    """Return the configuration in ``directory`` or the nearest parent, without leaving its Git repository."""
    parents = [directory, *directory.parents]
    root = next((index for index, parent in enumerate(parents) if os.path.exists(parent / ".git")), 0)
    return next((parent / CONFIG_FILE for parent in parents[: root + 1] if os.path.lexists(parent / CONFIG_FILE)), None)
