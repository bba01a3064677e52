"""Find the lines in which the files of a procedure differ from those of its baseline."""

import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher
from pathlib import Path

from harness.gate.baselines.read_files import list_read_files
from harness.gate.subject import Subject
from harness.runbooks.formats.source_file import MAX_CALLED_FILE_BYTES
from harness.runbooks.lint.base import SourceLine
from harness.util.decoding import preview_text

_WORD = re.compile(r"\w+")
_ASSIGNED_NAME = re.compile(r"\b(\w+) ?=")
_FUNCTION_START = re.compile(r"(?:def|function) (\w+)|(\w+) *\(\)\s*\{")


@dataclass(frozen=True, slots=True)
class _Version:
    """The lines of one version of a file. Reports call the file ``name``."""

    name: str
    lines: tuple[str, ...]

    def is_file_of(self, source: SourceLine) -> bool:
        return os.path.realpath(self.name) == os.path.realpath(source.file)

    def list_code(self, numbers: range) -> list[int]:
        """Return the line numbers in ``numbers`` that are neither blank nor comments."""
        return [number for number in numbers if self.lines[number - 1].lstrip()[:1] not in ("", "#")]

    def find_function(self, number: int) -> str:
        """Return the name of the function that contains the line ``number``, as its indentation shows, or ""."""
        unindented = (line for line in reversed(self.lines[:number]) if line[:1].strip() not in ("", "#"))
        start = _FUNCTION_START.match(next(unindented, ""))
        return (start[1] or start[2]) if start is not None else ""


@dataclass(frozen=True, slots=True)
class _Edit:
    """The replacement of the lines ``removed`` of ``old`` with the lines ``added`` of ``new``. Either may be empty."""

    old: _Version
    new: _Version
    removed: range
    added: range

    @property
    def location(self) -> SourceLine:
        """The first added line, or else the line that has taken the place of the removed ones."""
        number = next(iter(self.new.list_code(self.added)), self.added.start)
        return SourceLine(self.new.name, max(min(number, len(self.new.lines)), 1))

    @property
    def code(self) -> str:
        old, new = self.old, self.new
        removed = [old.lines[number - 1] for number in old.list_code(self.removed)]
        return "\n".join([*removed, *(new.lines[number - 1] for number in new.list_code(self.added))])

    def find_replacement(self, number: int) -> SourceLine:
        """Return the added line that is most similar to the removed line ``number``, or else :attr:`location`."""

        def rate(added: int) -> float:
            return SequenceMatcher(None, self.old.lines[number - 1], self.new.lines[added - 1]).quick_ratio()

        return SourceLine(self.new.name, max(self.new.list_code(self.added), key=rate, default=self.location.line))


class SourceEdits:
    """The edits that turn the files of ``baseline`` into those of ``subject``, except comments and indentation."""

    def __init__(self, subject: Subject, baseline: Subject) -> None:
        pairs = list(_pair_files(subject, baseline))
        self._versions = [version for pair in pairs for version in pair]
        self._edits = [edit for old, new in pairs for edit in _compare(old, new) if edit.code]

    def find_edit(self, source: SourceLine | None, baseline_source: SourceLine | None = None) -> SourceLine | None:
        """Return the edit of the baseline's line ``baseline_source``, or of the line ``source``, or None.

        A line that was moved to ``source`` is reported at its new position.
        """
        added, added_text = None, None
        if source is not None:
            for edit in self._edits:
                if edit.new.is_file_of(source) and source.line in edit.added:
                    added, added_text = SourceLine(edit.new.name, source.line), edit.new.lines[source.line - 1].strip()
        if baseline_source is not None:
            for edit in self._edits:
                if edit.old.is_file_of(baseline_source) and baseline_source.line in edit.removed:
                    is_moved = edit.old.lines[baseline_source.line - 1].strip() == added_text
                    return added if is_moved else edit.find_replacement(baseline_source.line)
        return added

    def find_related_edit(
        self, source: SourceLine | None, baseline_source: SourceLine | None = None
    ) -> SourceLine | None:
        """Return the edit that most likely affects a line which was not edited, or None if there are no edits.

        That is an edit of one of the line's variables or of a call of its function, or else the closest edit.
        """
        if indirect := self._find_indirect_edit(baseline_source or source):
            return indirect
        nearby = [edit.location for edit in self._edits if source is not None and edit.new.is_file_of(source)]
        if source is not None and nearby:
            return min(nearby, key=lambda location: abs(location.line - source.line))
        return next((edit.location for edit in self._edits), None)

    def _find_indirect_edit(self, source: SourceLine | None) -> SourceLine | None:
        if source is None:
            return None
        version = next((version for version in self._versions if version.is_file_of(source)), None)
        if version is None or not 0 < source.line <= len(version.lines):
            return None
        line = version.lines[source.line - 1]
        variables = set(_WORD.findall(line)) - set(_ASSIGNED_NAME.findall(line))
        function = version.find_function(source.line)
        for edit in self._edits:
            if variables.intersection(_ASSIGNED_NAME.findall(edit.code)) or function in _WORD.findall(edit.code):
                return edit.location
        return None


def _compare(old: _Version, new: _Version) -> Iterator[_Edit]:
    if old.lines == new.lines:
        return
    matcher = SequenceMatcher(None, [line.strip() for line in old.lines], [line.strip() for line in new.lines])
    for kind, old_start, old_end, new_start, new_end in matcher.get_opcodes():
        if kind != "equal":
            yield _Edit(old, new, range(old_start + 1, old_end + 1), range(new_start + 1, new_end + 1))


def _pair_files(subject: Subject, baseline: Subject) -> Iterator[tuple[_Version, _Version]]:
    """Yield both versions of the main file, and then of each file that it reads."""
    read_files: Sequence[Path] = list_read_files(subject)
    if subject.function is not None and baseline.function is not None:
        module, *read_files = read_files
        old, new = _read(list_read_files(baseline)[0]), _read(Path(os.path.relpath(module)))
    elif not subject.is_plan and not baseline.is_plan:
        old, new = _decode(baseline.file, baseline.data), _decode(subject.file, subject.data)
    else:
        return  # A built-in procedure has no file, and a saved or exported plan has a known line for each step.
    yield old, new
    old_directory, new_directory = Path(old.name).parent, Path(new.name).parent
    for path in read_files:
        relative = os.path.relpath(path, new_directory.resolve())
        yield _read(old_directory / relative), _read(new_directory / relative)


def _read(path: Path) -> _Version:
    """Return the text of ``path``. A file that is missing, or too large to be code, has no lines."""
    try:
        data = path.read_bytes() if path.stat().st_size < MAX_CALLED_FILE_BYTES else b""
    except OSError:
        data = b""
    return _decode(os.path.normpath(path), data)


def _decode(name: str, data: bytes) -> _Version:
    return _Version(name, tuple(line.decode() for line in preview_text(data).encode().splitlines()))
