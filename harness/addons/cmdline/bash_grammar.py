"""Bash's own grammar, as tree-sitter has it (tree-sitter-bash 0.25).

It reads four things otherwise than a shell. Within double quotes it counts blanks to the expansion behind them; it
takes a ``$`` before a blank for the beginning of one; of a line with two assignments it makes the beginning of the
command below, unless it ends with a semicolon; and ``a | b | c || d`` is ``a | { b | c || d; }`` to it.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator
from functools import lru_cache
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tree_sitter import Node, Parser, Tree

_DOLLAR = "\ue003"
"""Stands for a ``$`` that begins nothing."""
_RESERVED = (b"then", b"elif", b"else", b"fi", b"do", b"done", b"esac", b"}")
EXPANSIONS = frozenset({"simple_expansion", "expansion", "command_substitution", "arithmetic_expansion"})


@lru_cache(maxsize=1)
def _parser() -> Parser:
    """Loaded when the first script is read."""
    import tree_sitter_bash
    from tree_sitter import Language, Parser

    return Parser(Language(tree_sitter_bash.language()))


@lru_cache(maxsize=256)  # a wait runs the same lines again and again
def parse(text: str) -> Tree:
    """``text`` as a tree. :func:`shown` and :func:`source` give its parts as they were written."""
    text = re.sub(r"(?m)^<<(?=-? ?['\"]?\w)", ": <<", text)  # a here-document as a long comment
    script = re.sub(r"\$(?=\s)", _DOLLAR, re.sub(r"\b(fi|done|esac)[ \t](?=[ \t]*\})", r"\1;", text)).encode()
    tree = _parser().parse(script)
    missing = sorted(_missing(tree.root_node, script), reverse=True)
    for at, signs in missing:
        script = script[:at] + signs + script[at:]
    return _parser().parse(script) if missing else tree


def _missing(root: Node, script: bytes) -> Iterator[tuple[int, bytes]]:
    """Signs, and where they have to stand, so that the grammar ends an assignment and a pipe where a shell does."""
    nodes, inner = [root], set[int]()
    while nodes:
        node = nodes.pop()
        nodes += node.children
        if node.type == "pipeline" and node.id not in inner:
            chain = [node]
            while chain[-1].type == "list" or (
                chain[-1].type == "pipeline" and chain[-1].named_children[-1].type == "list"
            ):
                chain.append(chain[-1].named_children[0 if chain[-1].type == "list" else -1])
            inner |= {one.id for one in chain}
            if len(chain) > 1:
                yield from ((node.start_byte, b"{ "), (chain[-1].end_byte, b";}"))
        for one, after in itertools.pairwise(node.children if node.type == "command" else ()):
            between = script[one.end_byte : after.start_byte].replace(b"\\\n", b"")
            if one.type == "variable_assignment" and b"\n" in between:
                yield one.end_byte, b";"


def is_wrong(node: Node) -> bool:
    """Whether bash finds a syntax error in a statement, which it reads as a whole before it runs any of it. The grammar
    takes a ``fi`` without its ``if`` for a command."""
    nodes = [node] if node.parent is not None and node.parent.type == "program" else []
    while nodes:
        if (one := nodes.pop()).type == "command_name" and one.text in _RESERVED:
            return True
        nodes += one.children
    return node.has_error


def shown(part: bytes | None) -> str:
    """A part of what was parsed, as it was written."""
    return (part or b"").decode(errors="replace").replace(_DOLLAR, "$")


def source(node: Node) -> str:
    """What stands there, without the blanks before an expansion."""
    text = shown(node.text)
    return text.lstrip() if node.type in EXPANSIONS else text


def blanks(node: Node) -> str:
    """The blanks before an expansion within quotes."""
    text = shown(node.text)
    return text[: len(text) - len(text.lstrip())] if node.type in EXPANSIONS else ""
