"""Find and read the files named on the command line, and distinguish cluster files from plans and runbooks.

Every command accepts the same paths as cluster input, including a directory instead of a file.
"""

import os
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from harness.errors import BadInput, OvnswapError
from harness.util import limits
from harness.util.decoding import preview_text
from harness.util.files import STDIN, TextFiles, read_bounded
lazy from harness.pasted.collect import is_cluster_file
lazy from harness.pasted.facts import gather_facts
lazy from harness.pasted.transcript import Text
lazy from harness.pasted.truncation import trim_truncated
lazy from harness.procedures.plan import to_json

_TEXT_SUFFIXES = (".txt", ".log", ".json", ".yaml", ".yml", ".out")
_BINARY_SUFFIXES = (".bz2", ".gif", ".gz", ".jpeg", ".jpg", ".pdf", ".png", ".tar", ".tgz", ".xz", ".zip", ".zst")
"""The archives and attachments that are recognized by their name. Their content may include text."""
_EXAMINED_BYTES = 65536
"""The number of bytes at the start of a file that decide whether it is an attachment."""

MAX_DEPTH = 3
"""The maximum number of subdirectory levels to search."""

_DATE_PATTERN = re.compile(r"(?<!\d)20\d\d([-_.]?)[01]\d\1[0-3]\d(?:[-_T.:]?\d\d){0,3}")


def plan_as_json(text: str) -> str:
    """Convert a YAML plan to JSON, and return any other text unchanged. Raises ValueError for invalid YAML."""

    return to_json(text)


def contains_cluster_state(path: Path) -> bool:
    """Return whether the file ``path`` contains full or partial cluster state that a command could read."""
    try:
        if not path.is_file() or not path.stat().st_size:
            return False
        # A file must be protected from being overwritten even if it has invalid bytes.
        return _has_cluster_state(preview_text(read_bounded(path, limits.CLUSTER_FILE)))
    except OSError, BadInput:
        return False


def _has_cluster_state(text: str) -> bool:
    try:
        return gather_facts([Text("", text)]).has_state
    except BadInput:  # The file is damaged or has no cluster information.
        return is_cluster_file(text)


def reject_cluster_file(content: bytes | str, name: str, command: str) -> None:
    """Raise :class:`BadInput` if a cluster file was passed instead of a plan or runbook."""
    if is_cluster_file(content):
        raise BadInput(f"{name} is a cluster file, not a runbook or plan", todo=f"ovnswap {command} {name}")


def has_path_syntax(word: str) -> bool:
    """Check whether ``word`` is written like a path instead of a node name. The path need not exist."""
    return word == STDIN or "/" in word or Path(word).suffix.lower() in _TEXT_SUFFIXES


def is_existing_input(word: str) -> bool:
    """Check whether ``word`` names stdin, or an existing file, directory or pipe."""
    return word == STDIN or os.path.exists(word)


def expand_directories(paths: Iterable[str]) -> tuple[str, ...]:
    """Replace each directory with its input files. Keep an empty directory, so that reading it reports an error."""
    return tuple(file for path in paths for file in [*map(str, read_directory(Path(path)).inputs)] or [path])


def list_attachments(paths: Iterable[str]) -> tuple[str, ...]:
    """Return the files that :func:`expand_directories` skips because they are not text."""
    return tuple(str(file) for path in paths for file in read_directory(Path(path)).attachments)


def select_input_paths(arguments: Sequence[str], other_inputs: Sequence[str]) -> tuple[str, ...]:
    """Return the paths in ``arguments``, which are node names followed by paths.

    A word such as ``cp2`` can name both a node and a directory. It counts as a path only if it has cluster information,
    and if the input lists all nodes and has none with that name.
    """
    paths = [word for word in arguments if has_path_syntax(word)]
    ambiguous = [word for word in arguments[1:] if word not in paths and is_existing_input(word)]
    if ambiguous:
        listed = {word: _read_node_names(word) for word in (*other_inputs, *paths, *ambiguous)}
        nodes = {name for names in listed.values() for name in names or ()}
        paths += [word for word in ambiguous if listed[word] is not None and nodes and word not in nodes]
    return tuple(word for word in arguments if word in paths)


def _read_node_names(path: str) -> set[str] | None:
    """Return the names and addresses in the node listings at ``path``, or None if it has no cluster information."""

    found = []
    for file in filter(os.path.isfile, expand_directories([path])):  # A pipe can be read only once.
        with suppress(OvnswapError):
            found.append(gather_facts(trim_truncated([Text(file, TextFiles().read(file, ""))]).texts))
    if not found:
        return None
    nodes = [row.node for facts in found for listing in facts.nodes if listing.is_all for row in listing.rows]
    return {name for node in nodes for name in (node.name, node.address)}


@contextmanager
def suggesting_path(names: Iterable[str]) -> Iterator[None]:
    """Add advice to a :class:`BadInput` if one of the node names in ``names`` is also an existing path."""
    try:
        yield
    except BadInput as error:
        name = next(filter(is_existing_input, names), None)
        if name is None:
            raise
        todo = f"to read {name} as input, write ./{name}; otherwise {error.todo}"
        raise BadInput(error.seen, why=error.why, todo=todo, kind=error.kind) from None


class DirectoryContent(NamedTuple):
    """The files of a directory that are cluster input, and those that are archives, images or other binary files."""

    inputs: list[Path]
    attachments: list[Path]


def read_directory(directory: Path, depth: int = MAX_DEPTH) -> DirectoryContent:
    """Return the files of ``directory``, or no files if it is not a readable directory.

    If subdirectories have dates in their names, also include the files of the newest one. The others describe an older
    state of the cluster. Subdirectories without dates are searched only if the directory has neither files nor dated
    subdirectories.
    """
    try:
        entries = sorted(entry for entry in directory.iterdir() if not entry.name.startswith("."))
        files = [entry for entry in entries if entry.is_file()]
        subdirectories = [entry for entry in entries if depth and entry.is_dir()]
    except OSError:
        return DirectoryContent([], [])
    content = DirectoryContent([], [])
    for file in files:
        (content.attachments if _is_attachment(file) else content.inputs).append(file)
    dates = {
        entry: re.sub(r"\D", "", match[0]) for entry in subdirectories if (match := _DATE_PATTERN.search(entry.name))
    }
    if dates:
        newest = max(dates.values())
        subdirectories = [entry for entry, date in dates.items() if date == newest]
    elif content.inputs:
        return content
    for entry in subdirectories:
        nested = read_directory(entry, depth - 1)
        content.inputs.extend(nested.inputs)
        content.attachments.extend(nested.attachments)
    return content


def _is_attachment(file: Path) -> bool:
    """Check whether ``file`` is binary, as opposed to text that is damaged or has an unsupported encoding.

    Such text may be the newest status, so it must cause an error instead of being skipped.
    """
    suffixes = [suffix.lower() for suffix in file.suffixes]
    if suffixes and suffixes[-1] in _BINARY_SUFFIXES:
        return True
    if not suffixes or any(suffix in _TEXT_SUFFIXES for suffix in suffixes):
        return False
    try:
        with file.open("rb") as stream:
            start = preview_text(stream.read(_EXAMINED_BYTES))
    except OSError:
        return False  # Reading the file reports the error.
    # A binary file also has control characters other than NUL, which UTF-16 and text after a power loss lack.
    is_binary = "\0" in start and re.search(r"[\x01-\x06\x0e-\x1a]", start) is not None
    return is_binary and not _has_cluster_state(start)
