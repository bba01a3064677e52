"""Collect the runs in which a switch restarted without a flow handover although its DaemonSet surges."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster.ovs_restart.counting import SwitchRestarts
from harness.rehearsal.case import PlannedFault


@dataclass(slots=True)
class SkippedHandovers:
    """The number of runs that skipped a flow handover, and the faults of the simplest such run."""

    runs: int = 0
    faults: tuple[PlannedFault, ...] = ()

    def add(self, restarts: SwitchRestarts | None, faults: tuple[PlannedFault, ...] = ()) -> None:
        """Add the measurement of a run in which ``faults`` were injected."""
        if restarts is None or not restarts.skipped_handovers:
            return
        # Parallel runs finish in any order, so break ties by the faults themselves.
        if not self.runs or (len(faults), str(faults)) < (len(self.faults), str(self.faults)):
            self.faults = faults
        self.runs += 1
