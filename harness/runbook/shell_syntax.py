"""Questions about a piece of parsed shell."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from harness.runbook.shell_words import source

if TYPE_CHECKING:
    from tree_sitter import Node


LEAVE = ("continue", "break")


def name_of(node: Node) -> str:
    """The name of a command; "" for other statements."""
    name = node.child_by_field_name("name") if node.type == "command" else None
    return source(name) if name is not None else ""


def part(node: Node, name: str) -> Node:
    """The part of that name, which the grammar always gives to this kind of node."""
    found = node.child_by_field_name(name)
    assert found is not None, "a part of the grammar"
    return found


def everything(node: Node) -> Iterator[Node]:
    """The node and all that is in it."""
    yield node
    for child in node.children:
        yield from everything(child)


def outermost(node: Node, kind: str) -> Iterator[Node]:
    """The outermost ones of that kind."""
    for child in node.named_children:
        if child.type == kind:
            yield child
        else:
            yield from outermost(child, kind)


def commands_in(node: Node) -> list[Node]:
    return [node] if node.type == "command" else list(outermost(node, "command"))


def is_test(node: Node) -> bool:
    """``[ ... ]`` and ``(( ... ))``, also where several are combined."""
    if node.type in ("list", "negated_command"):
        return any(map(is_test, node.named_children))
    return node.type == "test_command" or source(node).startswith("((")


def is_sanity(node: Node) -> bool:
    """``[ -n "$ID" ]`` and ``[ -e FILE ]``: so in every run that goes well."""
    return re.match(r"(\[\[?|test) -[nedfsS] ", source(node)) is not None


def agreed(node: Node) -> str:
    """The variable that must be a yes for ``[ "$REPLY" = y ]``; "" for other conditions."""
    found = re.match(r"(?:\[\[?|test) \"?\$\{?(\w+)\}?\"? ==? ['\"]?[yY](?:es|ES)?['\"]?(?: \]|$)", source(node))
    return found[1] if found else ""


def is_negative(node: Node) -> bool:
    """``! look``, ``grep -v``, and ``[ -z "$(look)" ]``."""
    first = node.named_children[0] if node.named_children else node
    turned = "negated_command" in (node.type, first.type)
    empty = node.type == "test_command" and (
        re.search(r"^\[\[? (! -n|-z) | (-eq|-le|==?) \"?0\"? \]", source(node)) is not None
    )
    return turned is not (empty or re.search(r"grep (-\w+ )*-\w*v", source(node)) is not None)


def breaks(body: Node) -> Iterator[tuple[Node, Node, bool]]:
    """(statement, its condition, whether the loop ends when that succeeds) of everything that leaves a loop."""
    for node in body.named_children:
        parts = [child for child in node.named_children if child.type != "comment"]
        if node.type == "list" and name_of(parts[-1]) == "break":
            yield node, parts[0], any(child.type == "&&" for child in node.children)
        elif node.type == "if_statement" and any(name_of(part) == "break" for part in parts[1:]):
            yield node, parts[0], True
