"""List the files that a procedure reads, such as libraries, settings and imported modules."""

import ast
import hashlib
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from harness.util.decoding import preview_text
lazy from harness.gate.subject import Subject
lazy from harness.procedures.custom.python_procedure import PythonProcedure
lazy from harness.runbooks.formats.source_file import find_called_files, preview_file

APPROVALS_FILE = "gate-approvals.txt"
"""The file that the gate reads from the current directory, if it exists."""
_GATE_FILES = (APPROVALS_FILE, "gate-report", "__pycache__", ".git")
"""These change when a procedure is gated or approved, so a digest that covered them could never match."""
_RELATIVE_PATH = re.compile(r"(\.{1,2}/)*\w[\w./ -]*")


def list_read_files(subject: Subject) -> list[Path]:
    """Return the files that ``subject`` may read, except the file whose content is ``subject.data``."""
    if subject.function is not None:
        paths = _list_python_files(subject.function)
    elif subject.saved_plan is None and os.path.isfile(subject.file):
        paths = [*find_called_files(Path(subject.file), preview_text(subject.data), read=preview_file)[0].values()]
    else:
        return []
    files = dict.fromkeys(file for path in paths for file in _expand_directory(path))
    return [file for file in files if file != Path(subject.file).resolve()]


def hash_file(path: Path) -> str:
    """Return the digest of a file, or "" if it cannot be read. Git may convert line endings, so they do not count."""
    digest = hashlib.sha256()
    try:
        with path.open("rb") as file:
            for line in file:
                digest.update(line.replace(b"\r\n", b"\n"))
    except OSError:
        return ""
    return digest.hexdigest()


def has_same_code(subject: Subject, baseline: Subject) -> bool:
    """Return whether two versions of a procedure differ only in blank lines and in lines that are comments."""
    return _list_code_lines(subject) == _list_code_lines(baseline)


def _list_code_lines(subject: Subject) -> list[bytes]:
    name = subject.function.function if subject.function is not None else subject.procedure
    contents = [os.fsencode(name), subject.data, *(path.read_bytes() for path in list_read_files(subject))]
    return [line for content in contents for line in content.splitlines() if not re.match(rb"\s*(#|$)", line)]


def find_shared_change(baseline: Subject, base_directory: Path) -> str:
    """Return a changed file that ``baseline`` reads from the current directory instead of ``base_directory``, or ""."""
    for path in list_read_files(baseline):
        if path.is_relative_to(Path.cwd()) and not path.is_relative_to(base_directory.resolve()):
            name = os.path.relpath(path)
            if hash_file(path) != hash_file(base_directory / name):
                return name
    return ""


def _expand_directory(path: Path) -> Iterator[Path]:
    if path.name in _GATE_FILES or not os.access(path, os.R_OK):
        return
    if path.is_file():
        yield path
    elif path.is_dir() and not path.is_symlink():
        for child in sorted(path.iterdir()):
            yield from _expand_directory(child)


def _list_python_files(function: PythonProcedure) -> list[Path]:
    """Return the procedure's module, and the project's files that it imports or names, also through other modules."""
    function.load()
    paths = [Path(sys.modules[function.module].__file__ or "").resolve()]
    for path in paths:  # The list grows during the loop.
        if path.suffix == ".py":
            references = _list_references(path, Path(function.directory))
            existing = dict.fromkeys(reference.resolve() for reference in references if os.path.exists(reference))
            paths += [reference for reference in existing if reference not in paths]
    return paths


def _list_references(module: Path, project: Path) -> Iterator[Path]:
    """Yield the paths that the imports and the strings in ``module`` may refer to."""
    try:
        tree = ast.parse(module.read_bytes())
    except OSError, SyntaxError, ValueError, RecursionError:
        return  # The procedure has loaded, so it does not import this file.
    yield module.with_name("__init__.py")
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield from _list_module_paths(project, alias.name)
        elif isinstance(node, ast.ImportFrom):
            root = module.parent.joinpath(*[os.pardir] * (node.level - 1)) if node.level else project
            for alias in node.names:
                yield from _list_module_paths(root, f"{node.module or ''}.{alias.name}")
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and _RELATIVE_PATH.fullmatch(node.value):
            yield from (module.parent / node.value, project / node.value)


def _list_module_paths(root: Path, name: str) -> Iterator[Path]:
    if name.partition(".")[0] == "harness":  # In ovnswap's own repository, this package is part of the project.
        return
    for part in filter(None, name.split(".")):
        yield from (root / f"{part}.py", root / part / "__init__.py")
        root /= part
