"""Checks the contract of each step: it acts only while its precondition holds (C1), and counts as done only when it is
(C2).

The runner asks each step the same. This asks again, of the cluster as it is, and so notices a check that was left out,
a wait that was cut short, or an old view. What a step forgets to ask is found at the end of the run, and by the tests
of the steps.
"""

from __future__ import annotations

from harness.cluster import ClusterView
from harness.procedures.steps import Step

ACTS, DONE = "C1", "C2"
"""The two parts of a step's contract, as reports name them."""


class StepContracts:
    """``broken`` has each violation once, as ``C1: ...`` (acted too early) or ``C2: ...`` (counted as done too early);
    ``sent`` are the changes in order, without times."""

    def __init__(self) -> None:
        self.broken: list[str] = []
        self.sent: list[str] = []
        self._step: Step | None = None

    def begins(self, step: Step) -> None:
        self._step = getattr(step, "plain", step)

    def acts(self, view: ClusterView) -> None:
        """Called before the first change of a step."""
        if self._step is not None and (problem := self._step.blocked(view)) is not None:
            self._breaks(f"{ACTS}: {self._step.title} acts although: {problem.seen}")

    def done(self, view: ClusterView) -> None:
        if self._step is not None and (waiting := self._step.pending(view)) is not None:
            self._breaks(f"{DONE}: {self._step.title} is taken for done although: {waiting}")

    def _breaks(self, words: str) -> None:
        if words not in self.broken:
            self.broken.append(words)
