"""A write outage that fails a run, and the violation that reports it."""

from __future__ import annotations

from typing import NamedTuple

from harness.cluster import Database
from harness.cluster.runs.symptom import WRITE_STALL, Symptom
from harness.invariants._procedure.quorum import WorstMargin
from harness.invariants.base import Violation
from harness.invariants.liveness import Terminates
from harness.util.durations import format_clock


class WriteOutage(NamedTuple):
    """A period without a fault in which ``database`` acknowledged no writes, and which the caller has not accepted.

    It exceeded ``limit`` seconds, or the database lost quorum at the time ``lost_quorum_at``.
    """

    database: Database
    start: float
    seconds: float
    limit: float
    lost_quorum_at: float | None

    @property
    def at(self) -> float:
        """The time of the quorum loss, or else the start of the stall."""
        return self.start if self.lost_quorum_at is None else self.lost_quorum_at

    @property
    def violation(self) -> Violation:
        if self.lost_quorum_at is not None:
            text = f"{self.database} lost quorum at {format_clock(self.lost_quorum_at)}"
            text += f", and acknowledged no writes for {self.seconds:.0f} s"
            return Violation(WorstMargin.id, text, self.database, symptom=Symptom("quorum lost"))
        text = f"{self.database} acknowledged no writes for {self.seconds:.0f} s without a fault"
        text += f" (limit: {self.limit:g} s)"
        return Violation(Terminates.id, text, self.database, symptom=WRITE_STALL)
