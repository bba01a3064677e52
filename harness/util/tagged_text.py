"""Messages that carry machine-readable tags, so that no decision depends on their wording.

Many public functions and stored records represent a problem or a piece of advice as a plain string. A tagged message is
still such a string: it compares, hashes, prints and serializes to JSON as its text. Its tags are enum members or frozen
dataclasses. The code that writes the message adds them, and the code that makes a decision reads them.

Tags survive copying and pickling. String operations and JSON drop them, so use :func:`keep_tags` when you derive one
message from another, and do not expect tags on text that was read from a file.

A formatted ``Violation`` has the object itself as its tag. A health problem or a violation also has a ``Symptom`` tag,
with its kind and the nodes that it concerns. Control runs and partial healing compare these tags.

One check reads a message on purpose: a procedure that stops because of a node that was left broken must name that node
in its error. That error can come from a user's script, so it cannot have a tag.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import TypeVar

_Tag = TypeVar("_Tag")


class _TaggedText(str):
    tags: tuple[Hashable, ...] = ()


def _tags_of(text: str) -> tuple[Hashable, ...]:
    return text.tags if isinstance(text, _TaggedText) else ()


def tag(text: str, *tags: Hashable) -> str:
    """Return a copy of ``text`` that has ``tags`` in addition to its own."""
    tagged = _TaggedText(text)
    tagged.tags = (*_tags_of(text), *tags)
    return tagged


def keep_tags(text: str, source: str) -> str:
    """Return ``text`` with the tags of ``source``, the message from which it was derived."""
    tags = _tags_of(source)
    return tag(text, *tags) if tags else text


def has_tag(text: str, *tags: Hashable) -> bool:
    """Return whether ``text`` has at least one of ``tags``."""
    return any(candidate in tags for candidate in _tags_of(text))


def find_tag(text: str, tag_type: type[_Tag]) -> _Tag | None:
    """Return the first tag of ``text`` that is an instance of ``tag_type``, or None."""
    return next((candidate for candidate in _tags_of(text) if isinstance(candidate, tag_type)), None)
