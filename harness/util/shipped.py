"""Locate the repository files that ship with the package."""

from pathlib import Path

PACKAGE = Path(__file__).parents[1]


def shipped_path(name: str) -> Path:
    """Return the path of a repository file or directory such as ``examples``, in the installed package or a clone."""
    installed = PACKAGE / "shipped" / name
    return installed if installed.exists() else PACKAGE.parent / name
