"""The tag that identifies a health problem or a violation, so that no verdict depends on the message's wording."""

from __future__ import annotations

from dataclasses import dataclass

from harness.util.tagged_text import tag


@dataclass(frozen=True)
class Symptom:
    """The kind of a problem, and the nodes that it concerns.

    Two problems with the same ``name`` are the same failure, even in different runs and databases. ``nodes`` holds node
    names or addresses.
    """

    name: str
    nodes: frozenset[str] = frozenset()


QUOTED_ERROR = Symptom("quoted error")
"""The symptom of a violation that quotes the error of a procedure, which can be a user's program."""
WRITE_STALL = Symptom("write stall")
"""The symptom of a write stall above the limit."""
FAILED_SCRIPT = Symptom("failed script")
"""The symptom of a script that exits with an error although no fault was injected."""


def with_symptom(text: str, name: str, *nodes: str) -> str:
    """Return the message ``text`` with a :class:`Symptom` attached."""
    return tag(text, Symptom(name, frozenset(nodes)))
