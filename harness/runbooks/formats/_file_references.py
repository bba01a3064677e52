"""Find the files that a script's text refers to, and decide which of them the script may read."""

from __future__ import annotations

import os
import posixpath
import re
from collections.abc import Iterator
from pathlib import Path

from harness.emulator.script_paths import count_parents, join_path

_WORD = re.compile(r"\$?[\w./-]+")
_COMPUTED_PREFIX = re.compile(r"^(?:\$\w+)?/*")
"""The start of a path whose directory is only known at run time, as in ``$ROOT/lib`` or ``$(dirname "$0")/lib``."""
_PARENT_DIRECTORY = re.compile(r"\.\.(?:/\.\.)*/?")
_COMMENT = re.compile(r"(?:^|\s)#(?:\s.*|[^\"']*)$")
_DOCUMENT_SUFFIXES = (".adoc", ".html", ".md", ".pdf", ".rst")


def find_repository(directory: Path) -> Path:
    """Return the root of the Git repository that contains ``directory``, or ``directory`` if there is none."""
    for parent in (directory, *directory.parents):
        if os.path.exists(parent / ".git") or _is_extracted_commit(parent):
            return parent
    return directory


def _is_extracted_commit(directory: Path) -> bool:
    """Return whether ``ci/gate.sh`` extracted the base commit to ``directory``.

    Users keep released copies of that script. These create no .git, but leave the commit's Git index next to its files.
    """
    index = directory.parent / "index"
    if directory.name != "base" or not os.path.isfile(index) or not os.access(index, os.R_OK):
        return False
    with index.open("rb") as file:
        return file.read(4) == b"DIRC"  # The signature in gitformat-index(5).


class FileReferences:
    """The resolver for the paths in the script ``path`` and in its files. All names are relative to ``directory``."""

    def __init__(self, path: Path) -> None:
        self._script = path.resolve()
        parent = self._script.parent
        self.directory = parent.parents[1] if parent.parts[-2:] == (".github", "workflows") else parent
        self._repository = find_repository(self.directory)
        self._depth = len(self.directory.relative_to(self._repository).parts)
        self.siblings = {entry.name for entry in self.directory.iterdir() if not entry.name.startswith(".")}
        self.siblings.discard(path.name)
        self._bases = ["."]
        """The directories that a variable may hold, or that may be the working directory."""

    def add_parent_directories(self, name: str, text: str) -> bool:
        """Record the parents that the file ``name`` computes, as in ``ROOT=$DIR/..``. Return whether any is new."""
        before = len(self._bases)
        for word in _list_code_words(text):
            literal = _COMPUTED_PREFIX.sub("", word)
            base = join_path(posixpath.dirname(name), literal)
            if _PARENT_DIRECTORY.fullmatch(literal) and base not in self._bases:
                self._bases.append(base)
        return len(self._bases) > before

    def find(self, name: str, text: str) -> Iterator[str]:
        """Yield the readable files and directories that ``text``, the content of the file ``name``, refers to."""
        bases = list(dict.fromkeys([*self._bases, posixpath.dirname(name) or "."]))
        code_words = _list_code_words(text)
        for word in dict.fromkeys(_WORD.findall(text)):
            # Each file that is read also affects the inferred cluster, so a comment must not add distant files.
            matches = list(self._match_whole_path(word, bases)) if word in code_words else []
            bare = word.lstrip("$./-")
            yield from matches or filter(self.can_read, self._match_siblings(bare))
            if bare and "roles" in self.siblings:
                yield from filter(self.can_read, [f"roles/{bare.removeprefix('roles/')}"])

    def can_read(self, name: str) -> bool:
        """Return whether ``name`` exists inside the repository and is not hidden, also after resolving links."""
        if _is_hidden(name) or count_parents(name) > self._depth or not os.access(self.directory / name, os.R_OK):
            return False
        target = (self.directory / name).resolve()
        # A directory that contains the script would expose everything else too, including .git.
        if self._script.is_relative_to(target):
            return False
        if target.is_relative_to(self.directory):
            return True
        return target.is_relative_to(self._repository) and not _is_hidden(os.path.relpath(target, self.directory))

    def _match_whole_path(self, word: str, bases: list[str]) -> Iterator[str]:
        literal = _COMPUTED_PREFIX.sub("", word)
        # A script names documents in its messages, and their commands are not part of it.
        if not literal.strip("./") or literal.endswith(_DOCUMENT_SUFFIXES):
            return
        for base in bases:
            name = join_path(base, literal)
            # A plain word such as "backup" is usually not a path, even if a directory has that name.
            is_path = "/" in word or os.path.isfile(f"{self.directory}/{name}")
            if is_path and name != "roles" and self.can_read(name):  # Only the roles that a playbook names count.
                yield name

    def _match_siblings(self, word: str) -> Iterator[str]:
        """Yield each end of the path ``word`` that starts next to the script, such as lib/a.sh for opt/ovn/lib/a.sh."""
        parts = word.split("/")
        for at, part in enumerate(parts):
            if part in self.siblings and part != "roles":
                yield posixpath.normpath("/".join(parts[at:]))


def _list_code_words(text: str) -> dict[str, None]:
    """Return the distinct words outside comments, in order."""
    return dict.fromkeys(word for line in text.split("\n") for word in _WORD.findall(_COMMENT.sub("", line)))


def _is_hidden(name: str) -> bool:
    return any(part.startswith(".") and part != ".." for part in name.split("/"))
