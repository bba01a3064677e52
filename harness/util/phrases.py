"""Format counts and lists of names for use in English sentences."""

from collections.abc import Iterable


def count_noun(count: int, singular: str, plural: str = "") -> str:
    """Return a phrase such as ``1 member`` or ``3 members``. ``plural`` defaults to ``singular`` with an "s"."""
    return f"{count} {singular if count == 1 else plural or f'{singular}s'}"


def join_names(names: Iterable[str]) -> str:
    """Return a phrase such as ``a``, ``a and b`` or ``a, b and c``. Return "" if there are no names."""
    items = list(names)
    return f"{', '.join(items[:-1])} and {items[-1]}" if len(items) > 1 else "".join(items)
