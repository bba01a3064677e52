"""Read the base of a pull request from Git, for ``ovnswap gate --base``.

A baseline must get its libraries and settings from its own commit, so the whole commit is copied to a temporary
directory. Git only gets temporary indexes, so the user's repository and working tree stay unchanged.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.errors import BadInput
from harness.procedures.plan import is_python_procedure
from harness.project.procedure_modules import module_name

_PACKAGE = "gate_base"
"""The package name of the base's Python modules. One process imports both versions, so their names must differ."""
_SHORT_ID_LENGTH = 8


@dataclass(frozen=True, slots=True)
class BaseCommit:
    """The merge base of a pull request. All file names are relative to the current directory.

    Attributes:
        id: The full ID of the commit.
        directory: A copy of the current directory from that commit.
        changed_files: The tracked files of the whole repository that differ from the commit, including deleted ones.
        renamed_files: The previous name of each renamed file, by its current name.
    """

    id: str
    directory: Path
    changed_files: tuple[str, ...]
    renamed_files: Mapping[str, str] = field(default_factory=dict)

    @property
    def short_id(self) -> str:
        return self.id[:_SHORT_ID_LENGTH]

    def find_previous_name(self, name: str) -> str | None:
        """Return the name that the file or Python procedure ``name`` has in this commit, or None if it is new."""
        if os.path.exists(name) or not is_python_procedure(name):
            return self._find_previous_file(os.path.relpath(name))
        module, _, function = name.partition(":")
        path = module.replace(".", os.sep)
        for file in (f"{path}.py", os.path.join(path, "__init__.py")):
            previous = self._find_previous_file(file)
            if previous is not None and previous.endswith(".py"):
                return f"{module_name(Path(previous))}:{function}"
        return None

    def _find_previous_file(self, name: str) -> str | None:
        return name if os.path.isfile(self.directory / name) else self.renamed_files.get(name)

    def locate(self, previous_name: str) -> str:
        """Return the gate's argument for this commit's version of a file or Python procedure."""
        copy = self.directory / previous_name
        return str(copy) if os.path.isfile(copy) else f"{_PACKAGE}.{previous_name}"


@contextmanager
def open_merge_base(reference: str) -> Iterator[BaseCommit]:
    """Provide the merge base of ``reference`` and HEAD. Raise :class:`BadInput` if Git cannot find or read it.

    The commit's files exist, and its Python procedures can be imported, until the ``with`` block ends.
    """
    root = Path(_run_git("rev-parse", "--show-toplevel").removesuffix("\n"))
    commit = _find_merge_base(reference)
    with TemporaryDirectory(prefix="ovnswap-base.") as name:
        temporary = Path(name).resolve()
        changed, renamed = _list_changes(commit, root, temporary / "current-index")
        _copy_commit(commit, root, temporary / "base", temporary / "base-index")
        directory = temporary / "base" / os.path.relpath(Path.cwd(), root)
        # The pull request may have created the project's directory, or replaced a file with it.
        with suppress(FileExistsError, NotADirectoryError):
            directory.mkdir(parents=True)
        with _provide_package(directory, temporary / "python"):
            yield BaseCommit(commit, directory, changed, renamed)


def list_untracked_files(directory: Path) -> list[str]:
    """Return the files below ``directory`` that Git neither tracks nor ignores."""
    pathspec = f":(literal){directory}"
    return _run_git("ls-files", "-z", "--others", "--exclude-standard", "--", pathspec).split("\0")[:-1]


def _find_merge_base(reference: str) -> str:
    """Return the commit at which HEAD left ``reference``, whose newer commits are not part of the pull request."""
    try:
        commit = _run_git("rev-parse", "--quiet", "--verify", f"{reference}^{{commit}}").strip()
    except _GitFailed:
        raise BadInput(f"commit {reference!r} not found", todo="check --base, or fetch that commit first") from None
    try:
        return _run_git("merge-base", commit, "HEAD").strip()
    except _GitFailed:
        raise BadInput(
            f"no merge base of {reference} and HEAD found",
            why="the clone is shallow, or the histories are unrelated",
            todo="run git fetch --unshallow, or check --base",
        ) from None


def _list_changes(commit: str, root: Path, index: Path) -> tuple[tuple[str, ...], dict[str, str]]:
    """Return the files in which the working tree differs from ``commit``, and the previous names of renamed files."""
    # git diff refreshes the index that it reads, so it gets a copy.
    with suppress(FileNotFoundError):
        shutil.copy2(_run_git("rev-parse", "--git-path", "index").removesuffix("\n"), index)
    output = _run_git("diff", "-z", "--name-status", "--find-renames", commit, "--", directory=root, index=index)
    fields = iter(output.split("\0")[:-1])
    changed, renamed = list[str](), dict[str, str]()
    for status in fields:
        name = os.path.relpath(root / next(fields))
        changed.append(name)
        if status.startswith("R"):
            new_name = os.path.relpath(root / next(fields))
            changed.append(new_name)
            renamed[new_name] = name
    return tuple(changed), renamed


def _copy_commit(commit: str, root: Path, destination: Path, index: Path) -> None:
    # A script can read the files of its repository, whose root is recognized by this directory.
    (destination / ".git").mkdir(parents=True)
    _run_git("read-tree", commit, directory=root, index=index)
    _run_git("checkout-index", "--all", f"--prefix={destination}/", directory=root, index=index)


@contextmanager
def _provide_package(directory: Path, import_path: Path) -> Iterator[None]:
    """Make ``directory`` importable as a package. Worker processes inherit ``sys.path``, so they find it too."""
    import_path.mkdir()
    (import_path / _PACKAGE).symlink_to(directory)
    sys.path.append(str(import_path))
    try:
        yield
    finally:
        sys.path[:] = [entry for entry in sys.path if entry != str(import_path)]
        for name in [name for name in sys.modules if name.partition(".")[0] == _PACKAGE]:
            del sys.modules[name]


class _GitFailed(BadInput):
    """Git has run, and has exited with an error."""


def _run_git(*arguments: str, directory: Path | None = None, index: Path | None = None) -> str:
    """Run Git with the index file ``index``, and return its output."""
    environment = dict(os.environ)
    if index is not None:
        environment["GIT_INDEX_FILE"] = str(index)
    # Git would store a part of a split index in the repository.
    command = ["git", "-c", "core.splitIndex=false", *arguments]
    try:
        process = subprocess.run(
            command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, capture_output=True, check=False
        )
    except OSError as error:
        raise BadInput("cannot run git", why=error.strerror or "", todo="install Git, which --base needs") from None
    if process.returncode != 0:
        why = process.stderr.decode(errors="replace").strip().partition("\n")[0]
        raise _GitFailed(f"git {arguments[0]} failed", why=why, todo="use --base in a complete clone of your project")
    return os.fsdecode(process.stdout)
