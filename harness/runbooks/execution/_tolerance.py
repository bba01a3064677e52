"""Follow the fault tolerance while a script runs, and inject faults when it is lowest.

A script has no steps, so each of its changes to the cluster counts as a step that lasts until the next change.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from harness.cluster import DATABASES
from harness.cluster.forecast import Standing
from harness.executors.sim.executor import SimulatedExecutor
from harness.rehearsal.faults.tolerance import CHECK_INTERVAL, ToleranceWatch
from harness.rehearsal.search.tolerance_log import Period


class ScriptTolerance:
    """The fault tolerance of ``cluster`` during one run of a script."""

    def __init__(self, cluster: SimulatedExecutor) -> None:
        self._cluster = cluster
        self._watch = ToleranceWatch(cluster)
        self._read_samples = cluster.watch_quorum()
        self._standings = dict.fromkeys(DATABASES, Standing((), frozenset()))
        self._periods: list[Period] = []
        self._change = 0

    def start_change(self, number: int) -> None:
        """Record that the script makes the change ``number``. Faults that wait for the previous one are discarded."""
        self._record_samples()
        self._change = number
        self._start_period(self._cluster.now())

    def inject_at(self, tolerance: int, inject: Callable[[], None]) -> None:
        """Call ``inject`` as soon as the fault tolerance is at most ``tolerance``, before the next change."""
        self._check(self._change, tolerance, inject)

    def finish(self) -> tuple[Period, ...]:
        """Discard the waiting faults and return the periods of the run. Their titles are empty."""
        self._record_samples()
        self._change = 0
        self._start_period(self._cluster.now())
        return tuple(self._periods)

    def _check(self, change: int, tolerance: int, inject: Callable[[], None]) -> None:
        if change != self._change:
            return
        if self._watch.tolerance() <= tolerance:
            inject()
        else:
            self._cluster.kube.clock.call_later(CHECK_INTERVAL, partial(self._check, change, tolerance, inject))

    def _record_samples(self) -> None:
        for sample in self._read_samples():
            self._standings[sample.database] = Standing(sample.members, sample.running)
            self._start_period(sample.at)

    def _start_period(self, at: float) -> None:
        """End the current period at the time ``at``, and start the next one unless the script has ended."""
        if self._periods:
            self._periods[-1].seconds = at - self._periods[-1].started_at
        if self._change:
            self._periods.append(Period(self._change, "", at, tuple(self._standings.values())))
