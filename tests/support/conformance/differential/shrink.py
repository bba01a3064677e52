"""Shrink a failing script by removing operations and waits."""

from collections.abc import Callable, Iterator

from tests.support.conformance.language import Create, Join, Script, Until, Wait


def shorter_scripts(script: Script) -> Iterator[Script]:
    """Yield shorter scripts, largest removals first. Each keeps the cluster formation and the final wait."""
    start = next((n for n, step in enumerate(script) if not isinstance(step, Create | Join | Until)), len(script))
    indexes = range(len(script) - 2, start - 1, -1)
    middle = (start + len(script) - 1) // 2
    if middle > start:
        yield script[:start] + script[middle:]
        yield script[:middle] + script[-1:]
    for index in indexes:
        if not isinstance(script[index], Wait):
            yield script[:index] + script[index + 1 :]
    for index in indexes:
        if isinstance(script[index], Wait):
            yield script[:index] + script[index + 1 :]


def shrink(script: Script, differs: Callable[[Script], bool], tries: int) -> Script:
    """Return the shortest script that still differs, testing at most ``tries`` candidates."""
    remaining = tries
    has_shrunk = True
    while has_shrunk:
        has_shrunk = False
        for candidate in shorter_scripts(script):
            if remaining == 0:
                return script
            remaining -= 1
            if differs(candidate):
                script, has_shrunk = candidate, True
                break
    return script
