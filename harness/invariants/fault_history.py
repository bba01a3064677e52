"""The faults of each host, and which of them can have stopped a server or kept it down."""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass

from harness.cluster import Database
from harness.cluster.faults import CLEARING_FAULTS, FAULT_PROPERTIES, Fault, FaultKind, ServerEffect

FAULT_GRACE_SECONDS = 180.0
"""The grace period after a fault, in seconds on the executor's clock.

During it, the kubelet may still restart a server because of probes that failed during the fault.
"""


@dataclass(slots=True)
class FaultPeriod:
    """A fault on one host. ``end`` is infinite while the fault lasts, and equals ``start`` for a crash or a stop."""

    fault: Fault
    start: float
    end: float

    @property
    def effect(self) -> ServerEffect:
        return FAULT_PROPERTIES[self.fault.kind].effect

    def overlaps(self, start: float, end: float) -> bool:
        return self.start <= end and start <= self.end


class FaultHistory:
    """The faults that can affect a server. They may be recorded ahead of other events, so each query takes a time."""

    def __init__(self) -> None:
        self._periods: dict[str, list[FaultPeriod]] = {}

    def record(self, at: float, fault: Fault, hosts: Iterable[str]) -> None:
        """Record a fault that had an effect. HEAL names no host, and ends the network faults of all."""
        kind, properties = fault.kind, FAULT_PROPERTIES[fault.kind]
        if kind in CLEARING_FAULTS:
            for host in self._periods if kind is FaultKind.HEAL else hosts:
                for period in self.list_periods(host):
                    if FAULT_PROPERTIES[period.fault.kind].ended_by is kind:
                        period.end = min(period.end, at)
        elif properties.effect not in (ServerEffect.UNNOTICED, ServerEffect.NOT_A_FAILURE):
            is_lasting = properties.replaces_files or properties.ended_by is not None
            for host in hosts:
                self._periods.setdefault(host, []).append(FaultPeriod(fault, at, math.inf if is_lasting else at))

    def list_periods(self, host: str) -> list[FaultPeriod]:
        """Return the faults of ``host`` in the order of their start."""
        return self._periods.get(host, [])

    def is_partitioned(self, host: str, database: Database, at: float) -> bool:
        """Return whether a fault drops Raft traffic of the server on ``host`` at the time ``at``."""
        active = (period.fault.kind for period in self.list_periods(host) if period.overlaps(at, at))
        return any(database in FAULT_PROPERTIES[kind].partitioned_databases for kind in active)

    def find_cause_of_stop(
        self, host: str, *, started_at: float, stopped_at: float, was_requested: bool
    ) -> FaultPeriod | None:
        """Return the fault that stopped a server which ran from ``started_at`` to ``stopped_at``, or None.

        ``was_requested`` is true if a change, such as a pod deletion, had asked the server to stop.
        """
        periods = self.list_periods(host)[::-1]
        for period in periods:
            if period.effect is ServerEffect.STOPS and started_at <= period.start <= stopped_at:
                return period
        if was_requested:
            return None
        # A server that is partitioned, slow or without files can exit, or fail its liveness probe some time later.
        since = max(started_at, stopped_at - FAULT_GRACE_SECONDS)
        recent = (period for period in periods if period.overlaps(since, stopped_at))
        return next((period for period in recent if period.effect is not ServerEffect.DELAYS_START), None)
