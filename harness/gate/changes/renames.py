"""Find the name that a procedure had in the base commit, with Git's rename detection."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.procedures.plan import is_python_procedure
from harness.project.procedure_modules import module_name


def find_previous_name(name: str, base: Path) -> str | None:
    """Return the previous name of the file or Python procedure ``name``, or None if it was not renamed.

    ``base`` is a copy of the current directory from the base commit.
    """
    if os.path.exists(name) or not is_python_procedure(name):
        return _find_previous_file(os.path.relpath(name), base)
    module, _, function = name.partition(":")
    path = module.replace(".", os.sep)
    for file in (f"{path}.py", os.path.join(path, "__init__.py")):
        previous = _find_previous_file(file, base)
        if previous is not None and previous.endswith(".py"):
            return f"{module_name(Path(previous))}:{function}"
    return None


def _find_previous_file(name: str, base: Path) -> str | None:
    if not os.path.isfile(name) or os.path.lexists(base / name):
        return None
    old_files = (os.path.relpath(path, base) for path in base.rglob("*"))
    deleted = [file for file in old_files if not os.path.lexists(file)]
    if not deleted:
        return None
    # Git needs all added files, because another one may be more similar to the deleted file.
    added = [file for file in _run_git(Path.cwd(), "ls-files", "-z") if not os.path.lexists(base / file)]
    # ci/gate.sh passes only the files of the base commit, and not its ID, so compare two directories.
    with TemporaryDirectory() as temporary:
        root = Path(temporary)
        _copy_files(deleted, base, root / "old")
        _copy_files(added, Path.cwd(), root / "new")
        options = ("--no-index", "--find-renames", "--diff-filter=R", "--name-status", "-z")
        fields = _run_git(root, "diff", *options, "old", "new")
    previous = dict(zip(fields[2::3], fields[1::3], strict=True)).get(f"new/{name}")
    return previous and previous.removeprefix("old/")


def _copy_files(names: Iterable[str], source: Path, destination: Path) -> None:
    destination.mkdir()
    for name in names:
        if (source / name).is_file() and not (source / name).is_symlink():
            (destination / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source / name, destination / name)


def _run_git(directory: Path, *arguments: str) -> list[str]:
    """Return the fields that Git prints. If Git fails, there are none, so the procedure is gated as a new one."""
    try:
        process = subprocess.run(["git", *arguments], cwd=directory, capture_output=True, check=False)
    except OSError:
        return []
    return os.fsdecode(process.stdout).split("\0")[:-1]
