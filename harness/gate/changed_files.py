"""Select the procedures of a directory to gate: all of them, or those that a pull request affects.

A file is skipped only if it is known not to be a procedure. Any other file is selected or causes an error, so that the
gate cannot pass a change that was not evaluated.

A procedure is also affected if its settings in ovnswap.toml, its cluster file, or a file that it reads has changed.
"""

import json
import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.errors import BadInput, parsing_file
from harness.gate.base_commit import BaseCommit
from harness.gate.cluster_matrix import FIRST_LEADS, VERSION_PROFILES, ClusterVariant
from harness.gate.subject import Subject
from harness.project.config import GateConfig, Statement, load_config
from harness.project.find import CONFIG_FILE
from harness.project.procedure_modules import find_dependencies, find_procedure_modules, module_name, parse_module
from harness.runbooks import reader, runbook
from harness.runbooks.formats.source_file import (
    NotARunbook,
    find_called_files,
    is_program,
    is_saved_plan,
    preview_file,
    read_file_start,
)
from harness.shell.cmdline.detect import reaches_cluster
from harness.util.decoding import UndecodableFile, decode_text, preview_text

UNREADABLE_DOCUMENTS = (".doc", ".docx", ".odt", ".pdf")
"""Binary formats that may contain a runbook."""
_TEXT_DOCUMENTS = (".adoc", ".htm", ".html", ".markdown", ".md", ".rst", ".txt")
IMAGE_EXTENSIONS = (".gif", ".jpeg", ".jpg", ".png", ".svg", ".webp")


@dataclass(frozen=True, slots=True)
class Selection:
    """The procedures to gate, as arguments of the gate, and the error for each file that cannot be evaluated."""

    procedures: Sequence[str]
    errors: Mapping[str, BadInput]


def select_all_procedures(root: Path, config: GateConfig, on_message: Callable[[str], None]) -> Selection:
    """Select the procedures below ``root``, and those with a table in ``config``."""
    project = _Project(root, config, on_message)
    return project.select(list(map(config.name_procedure, config.procedures)), project.files)


def select_changed_procedures(
    root: Path,
    config: GateConfig,
    base: BaseCommit,
    *,
    cluster_files: Sequence[str] = (),
    on_message: Callable[[str], None],
) -> Selection:
    """Select the procedures below ``root`` or with a table in ``config`` that the changes since ``base`` affect.

    ``cluster_files`` are those of the command line, which replace the stated ones.
    """
    if not base.changed_files:
        return Selection([], {})
    project, settings = _Project(root, config, on_message), _ChangedSettings(config, base, cluster_files)
    files = [*base.changed_files, *project.files] if settings.has_cluster_changed() else base.changed_files
    return project.select(settings.list_procedures(), files)


class _Project:
    """The procedures below ``root`` and in the tables of ``config``, and the files that they depend on."""

    def __init__(self, root: Path, config: GateConfig, on_message: Callable[[str], None]) -> None:
        self._on_message = on_message
        self._root = root
        self._declared = [name for name in map(config.name_procedure, config.procedures) if os.path.isfile(name)]
        self.files = list(dict.fromkeys([*list_files(root), *self._declared]))
        self._readers = FileReaders(self.files)
        self._modules = [(module, find_dependencies(module)) for module in find_procedure_modules(root)]

    def select(self, procedures: Sequence[str], files: Sequence[str]) -> Selection:
        """Select ``procedures``, and the procedures that ``files`` affect. An error in one file hides no other file."""
        selected, errors = list(procedures), dict[str, BadInput]()
        for name in dict.fromkeys(files):
            try:
                selected += self._list_affected(name)
            except BadInput as error:
                errors[name] = error
        for name in filter(_has_invalid_bytes, selected):  # A report could not name such a file.
            errors[name] = BadInput("the file name is not valid UTF-8", todo="rename the file")
        selected = [name for name in selected if not _has_invalid_bytes(name)]
        # In a replay command, a name with a leading dash would be taken for an option.
        names = [f"./{name}" if name.startswith("-") else name for name in dict.fromkeys(selected)]
        return Selection(names, errors)

    def _contains(self, name: str) -> bool:
        return name in self._declared or Path(os.path.abspath(name)).is_relative_to(os.path.abspath(self._root))

    def _list_affected(self, name: str) -> list[str]:
        """Return the procedures that read or import the file ``name``, and the file itself if it is a procedure."""
        importers = self._find_importers(name)
        readers = [subject for reader in self._readers.find(name) for subject in self._list_for_reader(reader)]
        if not os.path.lexists(name):  # The deleted library may have had all of a script's cluster commands.
            scripts = filter(is_program, self._readers.find_sourcing(name))
            readers += [script for script in scripts if not self._is_library(script)]
        # Two libraries can source each other, so a library is left to its readers only if one of them is gated.
        if not self._contains(name) or not os.path.lexists(name) or (readers and self._is_library(name)):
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


def _has_invalid_bytes(name: str) -> bool:
    """Return whether Python has represented a byte of the file name ``name`` as a surrogate."""
    return any("\udc80" <= character <= "\udcff" for character in name)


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
    except UndecodableFile:
        # A document or script in UTF-16 without a byte order mark also has NUL characters.
        if "\0" in preview_text(content) and path.suffix.lower() not in _TEXT_DOCUMENTS and not is_program(name):
            return skip("it is a binary file")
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
        except ValueError, RecursionError:
            return True
    return False


def _calls_cluster_commands(path: Path, content: bytes) -> bool:
    """Return whether a program without cluster commands of its own refers to a file that has some."""
    text = decode_text(content, str(path))
    return bool(runbook.suggest_sandbox(str(path), text)) and any(
        map(reaches_cluster, find_called_files(path, text)[1].values())
    )


class _ChangedSettings:
    """The effect of the changes since ``base`` on ``config``."""

    def __init__(self, config: GateConfig, base: BaseCommit, cluster_files: Sequence[str]) -> None:
        self._config, self._cluster_files = config, cluster_files
        self._changed = {os.path.realpath(name) for name in base.changed_files}
        self._previous = self._load_previous(base.directory)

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
        text = preview_file(Path(name))
        if "\0" in text:
            return None
        paths, texts = find_called_files(Path(name), text, read=preview_file)
    except BadInput, OSError:
        return None  # The gate cannot run such a file either, and reports that if the file itself has changed.
    return _Reader(name, tuple(paths.values()), "\n".join([text, *texts.values()]))


def list_files(root: Path) -> Iterator[str]:
    """Yield the files below ``root``, except hidden ones and those in virtualenvs, bytecode caches or reports."""
    for directory, children, files in os.walk(root):
        children[:] = sorted(name for name in children if not _is_skipped(Path(directory, name)))
        yield from (os.path.relpath(Path(directory, name)) for name in sorted(files) if not name.startswith("."))


def _is_skipped(directory: Path) -> bool:
    if directory.name.startswith(".") or directory.name == "__pycache__":
        return True
    # The gate's own reports quote the commands of procedures, so they would look like runbooks.
    is_report = os.path.exists(directory / "gate.json") and os.path.exists(directory / "gate.html")
    return is_report or os.path.exists(directory / "pyvenv.cfg")
