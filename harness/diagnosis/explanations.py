"""What ``ovnswap explain`` tells of each finding and check: the sections of explanations.md."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache

from harness.util.page_sections import page_sections


@dataclass(frozen=True, slots=True)
class Explanation:
    """``title`` is what the finding is in a few words; ``cause`` how it comes about, ``look`` how to see it for
    oneself, ``mend`` the way out, all in whole sentences; ``sources`` are public pages or source files. ``forbids``:
    whether no plan is granted because of it."""

    id: str
    forbids: bool
    title: str
    cause: str
    look: str
    mend: str
    sources: tuple[str, ...]


@cache
def explanations() -> tuple[Explanation, ...]:
    """All of them, in the page's order: the most dangerous first, then the checks of plans."""
    found = []
    for name, told in page_sections(__package__, "explanations.md").items():
        (kind, title), (_, cause), (_, look), (_, mend), (_, links) = told.items()
        sources = tuple(links.removeprefix("- ").split(" - "))
        found.append(Explanation(name, kind == "Forbids changes", title, cause, look, mend, sources))
    return tuple(found)
