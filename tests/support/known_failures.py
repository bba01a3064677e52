"""Read ``tests/known_failures.toml``, the only list of failures that a test may exempt.

A test describes each failure with a signature: one line with the symptom and the facts that identify its cause. It
replays the states from :func:`stored_cases`, and passes their signatures to :meth:`KnownFailure.raise_if_reproduced`.
A test whose other inputs can fail in a listed way asserts that :func:`find_unlisted` returns nothing.

Assert that no rows are lost and that no "safe" verdict is false before you call this module.
"""

import re
import tomllib
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

import pytest

from tests.support.paths import ROOT

TABLE = ROOT / "tests" / "known_failures.toml"


class KnownFailureReproduced(Exception):
    """The only exception that counts as the expected failure of a stored state."""


@dataclass(frozen=True)
class KnownFailure:
    """An entry of the table. ``signature`` is a regular expression that must match a whole signature."""

    search: str
    name: str
    cause: str
    signature: str
    state: dict[str, Any]

    def matches(self, signature: str) -> bool:
        return re.fullmatch(self.signature, signature) is not None

    def raise_if_reproduced(self, signatures: Iterable[str]) -> None:
        """Raise the expected exception if the stored state failed as listed. Any other failure fails the test."""
        signatures = list(signatures)
        others = [signature for signature in signatures if not self.matches(signature)]
        assert not others, f"{self.name} fails in a way that {TABLE.name} does not list: {others}"
        if signatures:
            raise KnownFailureReproduced(self.cause)


def load_table() -> list[KnownFailure]:
    table = tomllib.loads(TABLE.read_text(encoding="utf-8"))
    return [
        KnownFailure(search, name, **fields) for search, entries in table.items() for name, fields in entries.items()
    ]


def stored_cases(search: str) -> list[Any]:
    """Return a strict xfail parameter for each known failure of ``search``."""
    cases = []
    for failure in load_table():
        if failure.search == search:
            mark = pytest.mark.xfail(reason=failure.cause, raises=KnownFailureReproduced, strict=True)
            cases.append(pytest.param(failure, id=failure.name, marks=mark))
    return cases


def find_unlisted(search: str, signatures: Iterable[str]) -> list[str]:
    """Return the signatures that match no known failure of ``search``."""
    known = [failure for failure in load_table() if failure.search == search]
    return [signature for signature in signatures if not any(failure.matches(signature) for failure in known)]
