"""Read ``tests/tiers.toml``, which assigns pytest markers to tests by their IDs."""

from __future__ import annotations

import re
import tomllib
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

FILE = "tests/tiers.toml"


@dataclass(frozen=True)
class Entry:
    """A marker and the tests that get it.

    The pattern is a file, a test function or a single case, written as a pytest node ID. After the file name, ``*``
    matches any text.
    """

    marker: str
    pattern: str

    @property
    def file(self) -> str:
        return self.pattern.partition("::")[0]

    def matches(self, test_id: str) -> bool:
        if "*" not in self.pattern:
            return test_id == self.pattern or test_id.startswith((self.pattern + "::", self.pattern + "["))
        return re.fullmatch(".*".join(map(re.escape, self.pattern.split("*"))), test_id, re.DOTALL) is not None


class Selection:
    """The entries of the file, and a record of those that have not matched a test yet."""

    def __init__(self, entries: Iterable[Entry]) -> None:
        self.entries = tuple(entries)
        self.unmatched = set(self.entries)
        self._by_file: dict[str, list[Entry]] = defaultdict(list)
        for entry in self.entries:
            self._by_file[entry.file].append(entry)

    def match(self, test_id: str) -> list[str]:
        """Return the markers for a test, and record which entries matched."""
        matching = [entry for entry in self._by_file.get(test_id.partition("::")[0], ()) if entry.matches(test_id)]
        self.unmatched.difference_update(matching)
        return [entry.marker for entry in matching]


def load(root: Path) -> Selection:
    table = tomllib.loads((root / FILE).read_text(encoding="utf-8"))
    return Selection(Entry(marker, pattern) for marker, patterns in table.items() for pattern in patterns)
