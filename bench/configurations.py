"""Run the bounded model checks of membership changes: ``python bench/configurations.py [quick]``.

For each search, print the bounds, the number of distinct states, the CPU seconds and any counterexample.
"""

import sys

from bench.model_checker.checker import GATED, OVSDB, explore
from bench.model_checker.model import SAFETY, Bounds, Property, Rules
from bench.model_checker.text import rendered

COMMITS = (Property.STATE_MACHINE,)
QUICK: tuple[tuple[Rules, Bounds, tuple[Property, ...]], ...] = (
    (OVSDB, Bounds(4), SAFETY),
    (OVSDB, Bounds(4), (Property.COMPLETENESS, Property.STATE_MACHINE)),
    (OVSDB, Bounds(4), COMMITS),
    (OVSDB, Bounds(3, 1, changes=3), COMMITS),
    (OVSDB, Bounds(3, changes=3), SAFETY),
    (GATED, Bounds(4), SAFETY),
    (GATED, Bounds(3, 1), SAFETY),
    (GATED, Bounds(5), SAFETY),
)
LONGER = (
    (OVSDB, Bounds(5), SAFETY),
    (OVSDB, Bounds(3, 1), SAFETY),
    (GATED, Bounds(4, terms=4, changes=3, entries=7), SAFETY),
    (GATED, Bounds(3, 1, terms=4, changes=3, entries=7), SAFETY),
    (GATED, Bounds(4, 1), SAFETY),
    (GATED, Bounds(4, writes=1, entries=6), SAFETY),
    (OVSDB, Bounds(5, changes=1, entries=3), SAFETY),
    (GATED, Bounds(5, changes=3), SAFETY),
    (GATED, Bounds(5, terms=4, entries=5), SAFETY),
    (GATED, Bounds(5, 1, entries=5), SAFETY),
)


def main() -> None:
    searches = (*QUICK, *(() if "quick" in sys.argv else LONGER))
    for rules, bounds, properties in searches:
        print(rendered(explore(rules, bounds, properties)), flush=True)


if __name__ == "__main__":
    main()
