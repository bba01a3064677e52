"""Load YAML safely. This is a separate module so that it is only imported for input that contains YAML."""

from typing import Any

import yaml

MAX_VALUES = 1_000_000
"""The maximum number of values in a document with aliases, counted as if every alias were expanded."""


class TooManyValues(ValueError):
    """The YAML document is too large once its aliases are expanded.

    Nested aliases can make a short document expand until memory is exhausted.
    """


class Loader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]
    """A safe loader that keeps timestamps as strings, as they are in JSON."""


Loader.yaml_implicit_resolvers = {
    first: [(tag, pattern) for tag, pattern in resolvers if tag != "tag:yaml.org,2002:timestamp"]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}


def load(text: str) -> Any:
    """Parse a single document. Raise yaml.YAMLError if it is invalid, or :class:`TooManyValues` if it is too large."""
    loader = Loader(text)
    try:
        root = loader.get_single_node()
        if "*" in text and root is not None and _count_values(root, {}) > MAX_VALUES:
            raise TooManyValues(f"the aliases in this YAML document expand to more than {MAX_VALUES:,} values")
        return loader.construct_document(root) if root is not None else None
    finally:
        loader.dispose()


def _count_values(node: yaml.Node, cache: dict[int, int]) -> int:
    """Count the values in the expanded ``node``. Results are cached in ``cache``, so this takes linear time."""
    if id(node) not in cache:
        cache[id(node)] = 1  # This placeholder ends the recursion if the node contains itself.
        children = node.value if isinstance(node.value, list) else ()
        parts = [part for child in children for part in (child if isinstance(child, tuple) else (child,))]
        cache[id(node)] = 1 + sum(_count_values(part, cache) for part in parts)
    return cache[id(node)]
