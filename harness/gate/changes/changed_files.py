"""``ovnswap gate --list-affected``: decide which runbooks and procedures to test after files have changed.

A file is skipped only if it is known not to be a procedure. Any other file is listed or causes an error, so that
``ci/gate.sh`` cannot pass a change that was not evaluated.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Sequence
from pathlib import Path

from harness.errors import BadInput, parsing_file
from harness.gate.changes.changed_settings import ChangedSettings
from harness.gate.changes.file_readers import FileReaders, list_files
from harness.gate.cluster_matrix import FIRST_LEADS, VERSION_PROFILES, ClusterVariant
from harness.gate.subject import Subject
from harness.project.config import GateConfig
from harness.project.procedure_modules import find_dependencies, find_procedure_modules, module_name, parse_module
from harness.runbooks import reader
from harness.runbooks.formats.program_files import is_program, is_saved_plan, read_file_start
from harness.runbooks.formats.source_file import NotARunbook, find_called_files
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
    return bool(reader.suggest_sandbox(str(path), text)) and any(
        map(reaches_cluster, find_called_files(path, text)[1].values())
    )
