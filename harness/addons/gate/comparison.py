"""Compares a procedure with the one that it replaces."""

from __future__ import annotations

from harness.addons.gate.result import Figures, GateResult

SURVIVED_LESS = 1.0
"""By how many points of percent the share of runs that end well may fall."""
STALL_MORE = 12.0
"""Cluster seconds by which the longest stall may grow: one election at its longest (twice T of 5 s, and 2 s)."""
AT_ZERO_MORE = 60.0
"""Cluster seconds with no server to spare that may be added: about one pod's restart with its probes."""
WITHOUT_MORE = 0.0
"""Cluster seconds without a majority that may be added: none."""


def compared(new: GateResult, old: GateResult) -> GateResult:
    """``new`` with a list of what is worse than in ``old``. Only clusters that both were tried on are compared."""
    new.base, new.base_figures = old.subject.label, old.figures
    mine, theirs, worse = new.figures, old.figures, list[str]()
    if mine.survived < theirs.survived - SURVIVED_LESS:
        worse.append(f"survives {mine.survived:.1f} % of the runs, {theirs.survived:.1f} % before")
    for words, now, before, more in (
        ("writes stop for", mine.stall, theirs.stall, STALL_MORE),
        ("tolerates nothing for", _tolerating_nothing(mine), _tolerating_nothing(theirs), AT_ZERO_MORE),
        ("has no majority for", mine.without, theirs.without, WITHOUT_MORE),
    ):
        grown = max((shape for shape in now if shape in before), key=lambda one: now[one] - before[one], default=None)
        if grown is not None and now[grown] > before[grown] + more:
            worse.append(f"{words} {now[grown]:.0f} s, {before[grown]:.0f} s before ({grown})")
    new.worse = tuple(worse)
    return new


def _tolerating_nothing(figures: Figures) -> dict[str, float]:
    """Seconds with no server to spare on each cluster. Without a majority there is none to spare either, so a procedure
    that never loses it is not worse than one that does."""
    return {shape: seconds + figures.without[shape] for shape, seconds in figures.at_zero.items()}
