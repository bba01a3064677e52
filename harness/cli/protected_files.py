"""Prevent a command's output from overwriting one of its inputs or a kubeconfig."""

import json
import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

import click

from harness.errors import BadInput
from harness.util import limits
from harness.util.decoding import preview_text
from harness.util.files import read_bounded
lazy from harness.cli.suggestions import ARGUMENTS_KEY

_OUTPUT_PARAMETERS = ("path", "report", "job_summary")

_NAME_METAVARS = ("NAME", "NODE", "OLD", "NEW", "UID", "STEP", "[ID]")
"""The placeholders of values that are not files, even if a file has the same name.

Every other text or path parameter counts as an input, so a new option is protected by default.
"""

_KUBECONFIG_LINE = re.compile(r"""^(kind: *["']?Config["']?|(contexts|users):( *\[.*)?)\s*(#.*)?$""", re.MULTILINE)


def check_not_protected(path: Path, *, ignored_parameters: tuple[str, ...] = ()) -> None:
    """Raise :class:`BadInput` if ``path`` is a kubeconfig or an input of the current command."""
    if not os.path.isfile(path):
        return
    if _is_kubeconfig(path):
        todo = "choose another file for the output; to select a cluster, use --kubeconfig"
        raise BadInput(f"{path} is a kubeconfig", why="the output would overwrite it", todo=todo)
    for input_path in _list_inputs((*_OUTPUT_PARAMETERS, *ignored_parameters)):
        check_different_files(path, input_path)


def check_different_files(path: Path, input_path: Path) -> None:
    """Raise :class:`BadInput` if the output ``path`` is the regular file ``input_path``, under any name."""
    if os.path.isfile(path) and os.path.isfile(input_path) and path.samefile(input_path):
        todo = "choose another path for the output"
        raise BadInput(f"{path} is an input of this command", why="the output would overwrite it", todo=todo)


def check_journal(journal: Path, outputs: Iterable[Path | None]) -> None:
    """Raise :class:`BadInput` if the journal would damage a protected file, or one of ``outputs`` would replace it."""
    # A resumed run may append to the journal that it reads.
    check_not_protected(journal, ignored_parameters=("journal", "journal_file"))
    for path in filter(None, outputs):
        # check_writable has compared the files that already exist.
        if not os.path.exists(path) and os.path.realpath(path) == os.path.realpath(journal):
            todo = "choose another path for the output"
            raise BadInput(f"{path} is also the --journal file", why="the output would overwrite it", todo=todo)


def _is_kubeconfig(path: Path) -> bool:
    """Check the content, because a kubeconfig can have any name and need not be the one in use."""
    content = _read_if_possible(path)
    try:
        values = json.loads(content)
    except ValueError, RecursionError:
        return _KUBECONFIG_LINE.search(content) is not None
    return isinstance(values, dict) and (values.get("kind") == "Config" or "contexts" in values)


def _list_inputs(ignored_parameters: tuple[str, ...]) -> Iterator[Path]:
    """Yield every path that the current command's parameters may refer to. The paths need not exist."""
    context = click.get_current_context(silent=True)
    if context is None:
        return
    arguments = context.meta.get(ARGUMENTS_KEY, ())
    if "--" in arguments:  # A program and its arguments follow.
        yield from map(Path, arguments[arguments.index("--") + 1 :])
    for parameter in context.command.params:
        name = parameter.name or ""
        if name in ignored_parameters or parameter.metavar in _NAME_METAVARS:
            continue
        if parameter.type is not click.STRING and not isinstance(parameter.type, click.Path):
            continue
        value = context.params.get(name)
        for item in filter(None, value if isinstance(value, tuple) else (value,)):
            yield from _list_paths_in(str(item))
    yield from _list_paths_in(str(context.params.get("procedure") or ""))
    if corpus := context.params.get("corpus"):
        yield from corpus.glob("*.json")
    if manifests := context.params.get("manifests"):
        yield from filter(_is_manifest, manifests.rglob("*"))


def _is_manifest(path: Path) -> bool:
    """Check for Kubernetes objects, because the ``--manifests`` directory may also contain earlier reports."""
    if path.suffix not in (".yaml", ".yml", ".json") or not os.path.isfile(path):
        return False
    return re.search(r'\bmetadata"? *:', _read_if_possible(path)) is not None


def _read_if_possible(path: Path) -> str:
    try:
        return preview_text(read_bounded(path, limits.MANIFEST))
    except OSError, BadInput:
        return ""


def _list_paths_in(value: str) -> Iterator[Path]:
    """Yield the paths in a file name, a command line, ``FILE.toml:NAME`` or ``package.module:function``."""
    yield Path("/dev/stdin" if value == "-" else value)
    yield from map(Path, value.split())
    if prefix := value.rpartition(":")[0]:
        yield Path(prefix)
        yield Path(prefix.replace(".", "/") + ".py")
