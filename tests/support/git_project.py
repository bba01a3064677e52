"""Build a Git repository in the current directory."""

import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

import pytest

needs_git = pytest.mark.skipif(shutil.which("git") is None, reason="needs git: apt-get install git")


def git(*arguments: str) -> None:
    identity = ("-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "maintenance.auto=false")
    subprocess.run(["git", *identity, *arguments], check=True, capture_output=True)


def commit_files(files: Mapping[str, str]) -> None:
    """Write ``files``, and commit them with all other changes."""
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text, encoding="utf-8")
    git("add", "--all")
    git("commit", "--quiet", "--message", "change")


def read_tree(root: Path) -> dict[Path, bytes]:
    """Return the content of every file below ``root``, including those in ``.git``."""
    return {path: path.read_bytes() for path in root.rglob("*") if path.is_file()}
