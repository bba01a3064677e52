"""Parse Bash with tree-sitter-bash 0.25, and work around its differences from a real shell.

The grammar differs in five ways:

- Inside double quotes, it includes preceding whitespace in an expansion.
- It treats a ``$`` followed by whitespace as the start of an expansion.
- It joins a line with two assignments to the next command, unless the line ends with a semicolon.
- It parses ``a | b | c || d`` as ``a | { b | c || d; }``.
- In an assignment such as ``a=$b.$c.$d``, it can take a ``$`` as literal text, and the rest as a command.
"""

import itertools
import re
from collections.abc import Iterator
from functools import lru_cache

lazy import tree_sitter_bash
lazy from tree_sitter import Language, Node, Parser, Tree

_DOLLAR_PLACEHOLDER = "\ue003"
"""A placeholder for a literal ``$`` that does not start an expansion."""
_RESERVED_WORDS = (b"then", b"elif", b"else", b"fi", b"do", b"done", b"esac", b"}")
_SPLIT_EXPANSION = re.compile(rb"\$([A-Za-z_]\w*|[\d$])")
EXPANSION_NODE_TYPES = frozenset({"simple_expansion", "expansion", "command_substitution", "arithmetic_expansion"})
NODE_CACHE_SIZE = 16_384
"""The size of each cache of facts about syntax nodes. A polling loop evaluates the same nodes thousands of times."""


@lru_cache(maxsize=1)
def _parser() -> Parser:
    """Create the parser. The grammar is imported lazily, when the first script is parsed."""
    return Parser(Language(tree_sitter_bash.language()))


@lru_cache(maxsize=1024)  # Polling loops parse the same lines repeatedly.
def parse(text: str) -> Tree:
    """Parse ``text``. Use :func:`decode_source` and :func:`node_source` to get the source text of the tree's nodes."""
    # Scripts use a here-document without a command as a block comment. Add the no-op command so that it parses.
    text = re.sub(r"(?m)^<<(?=-? ?['\"]?\w)", ": <<", text)
    script = re.sub(
        r"(?<!\$)\$(?=\s)", _DOLLAR_PLACEHOLDER, re.sub(r"\b(fi|done|esac)[ \t](?=[ \t]*\})", r"\1;", text)
    ).encode()
    tree = _parser().parse(script)
    missing = sorted(_find_missing_punctuation(tree.root_node, script), reverse=True)
    for at, signs in missing:
        script = script[:at] + signs + script[at:]
    return _parser().parse(script) if missing else tree


def _find_missing_punctuation(root: Node, script: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield (offset, text) insertions that make the grammar end assignments and pipelines where Bash ends them."""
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
            inner |= {link.id for link in chain}
            if len(chain) > 1:
                yield from ((node.start_byte, b"{ "), (chain[-1].end_byte, b";}"))
        for child, after in itertools.pairwise(node.children if node.type == "command" else ()):
            between = script[child.end_byte : after.start_byte].replace(b"\\\n", b"")
            if child.type == "variable_assignment" and b"\n" in between:
                yield child.end_byte, b";"
            elif child.type == "variable_assignment" and (name := _SPLIT_EXPANSION.match(script, child.end_byte - 1)):
                yield from ((name.start(1), b"{"), (name.end(), b"}"))


def has_syntax_error(node: Node) -> bool:
    """Return whether Bash would report a syntax error in a statement.

    Bash parses a whole statement before it runs any part. The grammar accepts stray reserved words, such as ``fi``
    without ``if``, as commands, so they are checked separately.
    """
    nodes = [node] if node.parent is not None and node.parent.type == "program" else []
    while nodes:
        if (descendant := nodes.pop()).type == "command_name" and descendant.text in _RESERVED_WORDS:
            return True
        nodes += descendant.children
    return node.has_error


def decode_source(part: bytes | None) -> str:
    """Decode part of a parsed script and restore its literal dollar signs."""
    return (part or b"").decode(errors="replace").replace(_DOLLAR_PLACEHOLDER, "$")


@lru_cache(maxsize=NODE_CACHE_SIZE)
def node_source(node: Node) -> str:
    """Return a node's source text, without the whitespace that precedes an expansion."""
    text = decode_source(node.text)
    return text.lstrip() if node.type in EXPANSION_NODE_TYPES else text


def leading_whitespace(node: Node) -> str:
    """Return the whitespace that precedes an expansion inside quotes."""
    text = decode_source(node.text)
    return text[: len(text) - len(text.lstrip())] if node.type in EXPANSION_NODE_TYPES else ""
