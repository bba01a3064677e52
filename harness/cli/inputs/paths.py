"""Decide which arguments are paths of cluster input, so that every command accepts the same ones."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.cli.inputs.directories import list_input_files
from harness.errors import BadInput, OvnswapError
from harness.util.text_files import STDIN, TextFiles

_TEXT_SUFFIXES = (".txt", ".log", ".json", ".yaml", ".yml", ".out")


def has_path_syntax(word: str) -> bool:
    """Check whether ``word`` is written like a path instead of a node name. The path need not exist."""
    return word == STDIN or "/" in word or Path(word).suffix.lower() in _TEXT_SUFFIXES


def is_existing_input(word: str) -> bool:
    """Check whether ``word`` names stdin, or an existing file, directory or pipe."""
    return word == STDIN or os.path.exists(word)


def expand_directories(paths: Iterable[str]) -> tuple[str, ...]:
    """Replace each directory with its input files. Keep an empty directory, so that reading it reports an error."""
    return tuple(file for path in paths for file in [*map(str, list_input_files(Path(path)))] or [path])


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
    from harness.pasted.facts import gather_facts
    from harness.pasted.transcript import Text
    from harness.pasted.truncation import trim_truncated  # Imported lazily because the parsers load slowly.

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
