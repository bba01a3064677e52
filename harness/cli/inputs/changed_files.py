"""``ovnswap gate --list-affected``: decide which runbooks and procedures to test after files have changed.

A file is skipped only if it is known not to be a procedure. Any other file is listed or causes an error, so that
``ci/gate.sh`` cannot pass a change that was not evaluated.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Sequence
from pathlib import Path

from harness.addons.cmdline.detect import reaches_cluster
from harness.addons.gate.cluster_matrix import FIRST_LEADS, VERSION_PROFILES, ClusterVariant
from harness.addons.gate.procedure_modules import find_dependencies, find_procedure_modules, module_name, parse_module
from harness.addons.gate.subject import Subject
from harness.addons.runbooks import reader as runbook
from harness.addons.runbooks.formats.source_file import NotARunbook, find_called_files
from harness.cli.inputs.programs import is_saved_plan, read_bytes
from harness.cli.output import print_message
from harness.errors import BadInput, parsing_file

UNREADABLE_DOCUMENTS = (".doc", ".docx", ".odt", ".pdf")
"""Binary formats that may contain a runbook."""
IMAGE_EXTENSIONS = (".gif", ".jpeg", ".jpg", ".png", ".svg", ".webp")


def list_affected(changed: Sequence[str], root: Path) -> list[str]:
    """Return the arguments to pass to ``ovnswap gate`` so that it tests all ``changed`` files.

    These include the Python procedures below ``root`` that import a changed file. A file that does not exist is treated
    as deleted. Raise :class:`BadInput` for a file that cannot be evaluated.
    """
    has_python = any(name.endswith(".py") for name in changed)
    modules = [(module, find_dependencies(module)) for module in find_procedure_modules(root)] if has_python else []
    affected: list[str] = []
    for name in changed:
        path = Path(name)
        if "\n" in name:
            raise BadInput(f"the file name {name!r} contains a line break", todo="rename the file")
        users = [module for module, imports in modules if path.suffix == ".py" and module_name(path) in imports]
        affected += [procedure for module in users for procedure in module.procedures]
        if os.path.lexists(name):
            affected += _list_subjects(name, is_imported=bool(users))
    return list(dict.fromkeys(affected))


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


def _list_subjects(name: str, *, is_imported: bool) -> list[str]:
    path, content = Path(name), read_bytes(name)
    if path.suffix.lower() in UNREADABLE_DOCUMENTS:
        raise BadInput(f"cannot evaluate {name}", why="the format is not supported", todo="convert it to Markdown")
    if path.suffix.lower() in IMAGE_EXTENSIONS:
        return _report_skipped(name, "it is an image")
    if is_saved_plan(content) or _is_damaged_plan(path, content):
        return [name]
    if path.suffix == ".py":
        module = parse_module(path)
        if module.functions or (is_imported and not module.is_script):
            return module.procedures
        if "harness" in module.imports and not module.is_script:
            if path.name == "conftest.py" or path.name.startswith("test_"):
                return _report_skipped(name, "it is a pytest file")
            why = "it imports harness, but it defines no procedure and no procedure imports it"
            raise BadInput(f"cannot evaluate {name}", why=why, todo="name its function remove, add or replace")
    try:
        with parsing_file(name):
            runbook.read_runbook(
                content, name, Subject.view(ClusterVariant(3, FIRST_LEADS, False, VERSION_PROFILES[0])), lab=True
            )
    except NotARunbook:
        if not _calls_cluster_commands(path, content):
            return _report_skipped(name, "it has no commands that change a cluster")
    except BadInput:
        pass  # The gate either runs the file as a program or reports the problem.
    return [name]


def _report_skipped(name: str, reason: str) -> list[str]:
    print_message(f"skipped {name}: {reason}")
    return []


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
