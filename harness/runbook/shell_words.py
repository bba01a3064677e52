"""The words of a shell command as they are when it runs: variables put in, quotes taken away.

A variable that is set nowhere is a placeholder, as ``<NAME>`` is; so are positional parameters of the script itself.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from harness.shell import grammar, words
from harness.shell.words import Piece

if TYPE_CHECKING:
    from tree_sitter import Node

_OPEN, _CLOSE, _BLANK = "\ue000", "\ue001", "\ue002"
_PLACEHOLDER = re.compile(r"(?<!<)<([^\s<>()&|;$`'\"=][^<>()&|;\n]*)(?<!\s)>")
_TEMPLATE = re.compile(r"\{\{-? *[.(\[]*([\w.]+)(?:[ |\[][^{}\n]*)?\}\}")


LONGEST = 128 * 1024
"""Bytes of a value: no command takes a longer one (execve(2)), and a few lines can double one beyond any memory."""


class Unread(Exception):
    """Something whose value or effect can't be told from the file; the words say what was expected."""


def hidden(text: str) -> str:
    """``text`` with every ``<placeholder>`` as one word: for a shell its brackets would name files. A template's
    ``{{ name }}`` is one, too."""
    text = _TEMPLATE.sub(lambda found: f"<{found[1]}>", text)
    return _PLACEHOLDER.sub(lambda found: _OPEN + found[1].replace(" ", _BLANK) + _CLOSE, text)


def shown(text: str) -> str:
    """``text`` with placeholders as they were written."""
    return text.replace(_OPEN, "<").replace(_CLOSE, ">").replace(_BLANK, " ")


def source(node: Node) -> str:
    """What stands there."""
    return shown(grammar.source(node))


def check_length(parts: Sequence[str], written: int = 0) -> None:
    """Raises :class:`Unread` before they are put together to more than :data:`LONGEST`, and the ``written`` bytes."""
    if sum(len(part) + 1 for part in parts) > LONGEST + 2 * written:
        raise Unread(f"a value of at most {LONGEST >> 10} KiB, as a command takes")


class Words(words.Words):
    """``variables``: an array has several values. ``substitute`` gives what ``$(...)`` prints, for a name."""

    def __init__(self, substitute: Callable[[Node, str], str]) -> None:
        self._substitute, self._name = substitute, ""
        self.variables: dict[str, tuple[str, ...]] = {}

    def values(self, name: str) -> tuple[str, ...] | None:
        if name == "#":
            return (str(len(self.variables.get("@", ("",)))),)
        return self.variables.get("@" if name == "*" else name)

    def assign(self, name: str, value: str) -> None:
        self.variables[name] = (value,)

    def missing(self, name: str) -> str:
        return f"<{name}>"

    def said(self, node: Node) -> str:
        return self._substitute(node, self._name or "value")

    def sum(self, text: str) -> str:
        return "<number>"

    def unreadable(self, text: str) -> Exception:
        return Unread("a plain variable" if text.startswith("$") else "a plain word")

    def shown(self, text: str) -> str:
        return shown(text)

    def inside(self, node: Node) -> list[Piece]:
        found = super().inside(node)
        check_length([piece.text for piece in found], len(node.text or b""))
        return found

    def pieces(self, node: Node) -> list[Piece]:
        return [one._replace(splits=one.splits and one.text[:1] != "<") for one in super().pieces(node)]

    def assigned(self, node: Node, name: str) -> str:
        """The value ``node`` of the variable ``name``."""
        before, self._name = self._name, name
        try:
            return self.text(node)
        finally:
            self._name = before
