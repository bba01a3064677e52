"""The depth of a gate or a rehearsal, which determines how many cases it runs.

Each depth is a fixed list of cases, so a verdict does not depend on the speed of the machine.
"""

from enum import StrEnum

QUICK_GATE_RUNS = 60
"""The gate's quick list is its standard list with this limit on the runs."""


class Depth(StrEnum):
    """A level of coverage. The members are in ascending order, and each one includes the cases of those before it."""

    QUICK = "quick"
    """A short prefix of the standard list."""
    STANDARD = "standard"
    """The first round, which injects each fault type at each step."""
    FULL = "full"
    """Every case."""

    def covers(self, other: Depth) -> bool:
        """Return whether this depth includes all cases of ``other``."""
        depths = list(Depth)
        return depths.index(self) >= depths.index(other)
