"""Estimates how long a rehearsal will take, before it starts."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from dataclasses import dataclass

from harness.rehearsal import single_run
from harness.rehearsal.case import Case


@dataclass(frozen=True, slots=True)
class Estimate:
    """The seconds that one run takes, and the number of runs that proceed in parallel."""

    seconds_per_run: float
    parallel: int

    def seconds(self, runs: int) -> float:
        return self.seconds_per_run * max(1.0, runs / self.parallel)


def estimate_simulated(sample: Sequence[Case], workers: int) -> Estimate:
    """Estimate the cost of a simulated run by measuring the CPU time of the runs in ``sample``.

    The estimate counts at most one parallel worker per CPU.
    """
    started = time.process_time()
    for case in sample:
        single_run.run(case)
    return Estimate((time.process_time() - started) / max(1, len(sample)), min(workers, os.cpu_count() or 1))


def estimate_real(sample: Sequence[Case], workers: int) -> Estimate:
    """Estimate the wall time of a run on real servers from the simulated duration of the runs in ``sample``."""
    seconds = 0.0
    for case in sample:
        recording = single_run.run_recorded(case)[1]
        seconds += (recording.ended - recording.started) * case.spec.time_scale
    return Estimate(seconds / max(1, len(sample)), workers)
