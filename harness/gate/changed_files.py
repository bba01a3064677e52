"""``ovnswap gate --list-affected``: decide which runbooks and procedures to test after files have changed.

A file is skipped only if it is known not to be a procedure. Any other file is listed or causes an error, so that
``ci/gate.sh`` cannot pass a change that was not evaluated.

A procedure is also affected if its settings in ovnswap.toml, its cluster file, or a file that it reads has changed.
Git's rename detection finds the name that it had in the base commit.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.errors import BadInput, parsing_file
from harness.gate.cluster_matrix import FIRST_LEADS, VERSION_PROFILES, ClusterVariant
from harness.gate.subject import Subject
from harness.procedures.plan import is_python_procedure
from harness.project.config import GateConfig, Statement, load_config
from harness.project.find import CONFIG_FILE
from harness.project.procedure_modules import find_dependencies, find_procedure_modules, module_name, parse_module
from harness.runbooks import reader, runbook
from harness.runbooks.formats.source_file import (
    NotARunbook,
    find_called_files,
    is_program,
    is_saved_plan,
    read_file_start,
    read_script,
)
from harness.shell.cmdline.detect import reaches_cluster

UNREADABLE_DOCUMENTS = (".doc", ".docx", ".odt", ".pdf")
"""Binary formats that may contain a runbook."""
IMAGE_EXTENSIONS = (".gif", ".jpeg", ".jpg", ".png", ".svg", ".webp")


def select_procedures(
    changed: Sequence[str],
    root: Path,
    config: GateConfig,
    settings: ChangedSettings | None,
    on_message: Callable[[str], None],
) -> tuple[list[str], list[BadInput]]:
    """Return the procedures to gate, and an error for each file that cannot be evaluated.

    Without ``settings``, each of the ``changed`` files can be a procedure. With it, they are all changes of a
    repository, and only those below ``root`` or with a table in ``config`` can be.
    """
    project, subjects, errors = _Project(root, config, on_message), list[str](), list[BadInput]()
    names = [os.path.relpath(name) for name in changed]
    if settings is not None:
        subjects += settings.list_procedures()
        names += project.files if settings.has_cluster_changed() else []
    for name in dict.fromkeys(names):
        try:
            subjects += project.list_affected(name, is_candidate=settings is None or project.contains(name))
        except BadInput as error:
            errors.append(error)
    if settings is None:  # Callers compare the result with the names that they passed.
        given = {os.path.relpath(name): name for name in changed}
        subjects = [given.get(name, name) for name in subjects]
    # The gate would take a name with a leading dash for an option.
    return [f"./{name}" if name.startswith("-") else name for name in dict.fromkeys(subjects)], errors


class _Project:
    """The procedures below ``root`` and in the tables of ``config``, and the files that they depend on."""

    def __init__(self, root: Path, config: GateConfig, on_message: Callable[[str], None]) -> None:
        self._on_message = on_message
        self._root = root
        self._declared = [name for name in map(config.name_procedure, config.procedures) if os.path.isfile(name)]
        self.files = list(dict.fromkeys([*list_files(root), *self._declared]))
        self._readers = FileReaders(self.files)
        self._modules = [(module, find_dependencies(module)) for module in find_procedure_modules(root)]

    def contains(self, name: str) -> bool:
        return name in self._declared or Path(os.path.abspath(name)).is_relative_to(os.path.abspath(self._root))

    def list_affected(self, name: str, *, is_candidate: bool = True) -> list[str]:
        """Return the procedures that read or import the file ``name``, and the file itself if it is a procedure."""
        if "\n" in name and is_candidate:
            raise BadInput(f"the file name {name!r} contains a line break", todo="rename the file")
        importers = self._find_importers(name)
        readers = [subject for reader in self._readers.find(name) for subject in self._list_for_reader(reader)]
        if not os.path.lexists(name):  # The deleted library may have had all of a script's cluster commands.
            scripts = filter(is_program, self._readers.find_sourcing(name))
            readers += [script for script in scripts if not self._is_library(script)]
        # Two libraries can source each other, so a library is left to its readers only if one of them is gated.
        if not is_candidate or not os.path.lexists(name) or (readers and self._is_library(name)):
            return [*importers, *readers]
        own = _list_subjects(name, self._on_message, is_imported=bool(importers), is_quiet=bool(readers))
        return [*importers, *own, *readers]

    def _find_importers(self, name: str) -> list[str]:
        if not name.endswith(".py"):
            return []
        users = (module for module, imports in self._modules if module_name(Path(name)) in imports)
        return [procedure for module in users for procedure in module.procedures]

    def _is_library(self, name: str) -> bool:
        return os.path.relpath(name) not in self._declared and bool(self._readers.find_sourcing(name))

    def _list_for_reader(self, name: str) -> list[str]:
        if self._is_library(name):
            return []  # The scripts that source it are readers too.
        importers = self._find_importers(name)
        return [*importers, *_list_subjects(name, self._on_message, is_imported=bool(importers), is_quiet=True)]


def check_not_procedure_module(name: str) -> None:
    """Reject the file ``name`` if it is a Python module that defines procedure functions and is not a script.

    The gate takes such procedures as ``module:function``. The :class:`BadInput` error suggests that command.
    """
    if not name.endswith(".py"):
        return
    try:
        module = parse_module(Path(name))
    except BadInput:
        return  # The caller reports the problem when it reads or runs the file.
    if module.functions and not module.is_script:
        todo = f"pass its functions instead: ovnswap gate {' '.join(module.procedures)}"
        raise BadInput(f"{name} is a module of Python procedures", todo=todo)


def _list_subjects(name: str, on_message: Callable[[str], None], *, is_imported: bool, is_quiet: bool) -> list[str]:
    def skip(reason: str) -> list[str]:
        if not is_quiet:
            on_message(f"skipped {name}: {reason}")
        return []

    path, content = Path(name), read_file_start(name)
    if path.suffix.lower() in UNREADABLE_DOCUMENTS:
        raise BadInput(f"cannot evaluate {name}", why="the format is not supported", todo="convert it to Markdown")
    if path.suffix.lower() in IMAGE_EXTENSIONS:
        return skip("it is an image")
    if is_saved_plan(content) or _is_damaged_plan(path, content):
        return [name]
    if path.suffix == ".py":
        module = parse_module(path)
        if module.functions or (is_imported and not module.is_script):
            return module.procedures
        if "harness" in module.imports and not module.is_script:
            if path.name == "conftest.py" or path.name.startswith("test_"):
                return skip("it is a pytest file")
            why = "it imports harness, but it defines no procedure and no procedure imports it"
            raise BadInput(f"cannot evaluate {name}", why=why, todo="name its function remove, add or replace")
    try:
        with parsing_file(name):
            reader.read_runbook(
                content, name, Subject.view(ClusterVariant(3, FIRST_LEADS, False, VERSION_PROFILES[0])), lab=True
            )
    except NotARunbook:
        if not _calls_cluster_commands(path, content):
            return skip("it has no commands that change a cluster")
    except BadInput:
        pass  # The gate either runs the file as a program or reports the problem.
    return [name]


def _is_damaged_plan(path: Path, content: bytes) -> bool:
    """Return whether a data file looks like a plan that was truncated, or whose header was edited."""
    if path.suffix.lower() not in (".json", ".yaml", ".yml"):
        return False
    if b"ovnswap/v" in content[:100] and path.suffix.lower() != ".json":
        return True
    if re.search(rb"\bsteps\W", content) and re.search(rb"\bdigest\W", content) and re.search(rb"\bverb\W", content):
        return True
    if path.suffix.lower() == ".json":
        try:
            json.loads(content)
        except (ValueError, RecursionError):
            return True
    return False


def _calls_cluster_commands(path: Path, content: bytes) -> bool:
    """Return whether a program without cluster commands of its own refers to a file that has some."""
    text = content.decode(errors="replace")
    return bool(runbook.suggest_sandbox(str(path), text)) and any(
        map(reaches_cluster, find_called_files(path, text)[1].values())
    )


class ChangedSettings:
    """The effect of the ``changed`` files on ``config``.

    ``base`` is a copy of the current directory from the base commit. ``cluster_files`` are those of the command line,
    which replace the stated ones.
    """

    def __init__(self, config: GateConfig, base: Path, changed: Sequence[str], cluster_files: Sequence[str]) -> None:
        self._config, self._cluster_files = config, cluster_files
        self._changed = {os.path.realpath(name) for name in changed}
        self._previous = self._load_previous(base)

    def _load_previous(self, base: Path) -> GateConfig | None:
        """Return the configuration of the base commit, or None if it is unknown."""
        deleted = (directory / CONFIG_FILE for directory in (Path.cwd(), *Path.cwd().parents))
        if any(self._has_changed(str(path)) and not path.exists() for path in deleted):
            return None
        if self._config.path is None or not self._has_changed(str(self._config.path)):
            return self._config
        try:
            return load_config(base / os.path.relpath(self._config.path))
        except BadInput:
            return None

    def _has_changed(self, name: str) -> bool:
        return os.path.realpath(name) in self._changed

    def _has_cluster_file_changed(self, table: Statement) -> bool:
        return table.file is not None and not self._cluster_files and self._has_changed(self._config.locate(table.file))

    def has_cluster_changed(self) -> bool:
        """Return whether every procedure may now be tested on another cluster."""
        if self._previous is None or self._previous.cluster != self._config.cluster:
            return True
        return self._has_cluster_file_changed(self._config.cluster) or any(map(self._has_changed, self._cluster_files))

    def list_procedures(self) -> list[str]:
        """Return the declared procedures that are affected, and those that have lost their table."""
        tables, previous = self._config.procedures, self._previous.procedures if self._previous else {}
        keys = [
            key
            for key, table in tables.items()
            if self.has_cluster_changed() or table != previous.get(key) or self._has_cluster_file_changed(table)
        ]
        keys += [key for key in previous if key not in tables and not self._config.explain_missing(key)]
        return [self._config.name_procedure(key) for key in keys]


@dataclass(frozen=True, slots=True)
class _Reader:
    """A file, the real paths of the files and directories that it refers to, and the text of all these files."""

    name: str
    paths: tuple[Path, ...]
    text: str

    def reads(self, name: str) -> bool:
        path = Path(os.path.realpath(name))
        if any(path.is_relative_to(known) for known in self.paths):
            return True
        # A deleted file appears only in the text, where its directory may be a variable.
        if not os.path.lexists(name) and self.sources(name):
            return True
        relative = os.path.relpath(name, os.path.dirname(self.name) or os.curdir)
        return re.search(rf"(?<![\w.-]){re.escape(relative)}(?![\w-])", self.text) is not None

    def sources(self, name: str) -> bool:
        pattern = rf"(?m)^[^#\n]*?(?<![^\s;&|])(?:source|\.) +[^;&|\n]*(?<![\w.-]){re.escape(os.path.basename(name))}"
        return re.search(pattern, self.text) is not None


class FileReaders:
    """An index of the references in the files ``names``. A file that only mentions another counts as its reader."""

    def __init__(self, names: Iterable[str]) -> None:
        self._readers = [reader for name in names if (reader := _read_references(name)) is not None]

    def find(self, name: str) -> list[str]:
        """Return the other files that read the file ``name``, directly or through further files."""
        return [reader.name for reader in self._list_others(name) if reader.reads(name)]

    def find_sourcing(self, name: str) -> list[str]:
        """Return the readers that include ``name`` with the shell's ``source`` command."""
        return [reader.name for reader in self._list_others(name) if reader.reads(name) and reader.sources(name)]

    def _list_others(self, name: str) -> Iterator[_Reader]:
        return (reader for reader in self._readers if reader.name != os.path.relpath(name))


def _read_references(name: str) -> _Reader | None:
    try:
        text = read_script(Path(name))
        if "\0" in text:
            return None
        paths, texts = find_called_files(Path(name), text)
    except (BadInput, OSError):
        return None  # The gate cannot run such a file either, and reports that if the file itself has changed.
    return _Reader(name, tuple(paths.values()), "\n".join([text, *texts.values()]))


def list_files(root: Path) -> Iterator[str]:
    """Yield the files below ``root``, except hidden ones and those in virtualenvs or bytecode caches."""
    for directory, children, files in os.walk(root):
        children[:] = sorted(name for name in children if not _is_skipped(Path(directory, name)))
        yield from (os.path.relpath(Path(directory, name)) for name in sorted(files) if not name.startswith("."))


def _is_skipped(directory: Path) -> bool:
    return directory.name.startswith(".") or directory.name == "__pycache__" or (directory / "pyvenv.cfg").exists()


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
