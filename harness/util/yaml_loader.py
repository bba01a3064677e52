"""How YAML is read. Apart, because it is imported only for texts that have some."""

from __future__ import annotations

from typing import Any

import yaml

MOST_NODES = 1_000_000
"""Most values that a text with aliases may come to: each use of one counts as if it were written out."""


class TooManyValues(ValueError):
    """Aliases make a text too large: a few lines can come to more than any memory holds, as soon as somebody looks at
    each value."""


class Loader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]
    """Times stay text, as they are in JSON."""


Loader.yaml_implicit_resolvers = {
    first: [(tag, pattern) for tag, pattern in resolvers if tag != "tag:yaml.org,2002:timestamp"]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}


def load(text: str) -> Any:
    """The text's only document. Raises yaml.YAMLError if it is damaged, and :class:`TooManyValues`."""
    loader = Loader(text)
    try:
        root = loader.get_single_node()
        if "*" in text and root is not None and _size(root, {}) > MOST_NODES:
            raise TooManyValues(f"the aliases in this YAML text come to more than {MOST_NODES:,} values")
        return loader.construct_document(root) if root is not None else None
    finally:
        loader.dispose()


def _size(node: yaml.Node, known: dict[int, int]) -> int:
    """How many values ``node`` comes to. Each is counted once, and kept in ``known``: it takes as long as the text."""
    if id(node) not in known:
        known[id(node)] = 1  # of one that contains itself
        inside = node.value if isinstance(node.value, list) else ()
        parts = [part for one in inside for part in (one if isinstance(one, tuple) else (one,))]
        known[id(node)] = 1 + sum(_size(part, known) for part in parts)
    return known[id(node)]
