"""Find the scripts, runbooks and modules that read a file, such as a shell library or a settings file."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from harness.errors import BadInput
from harness.runbooks.formats.source_file import find_called_files, read_script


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
