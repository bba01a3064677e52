"""The faults of each host, from which the properties decide whether a fault can still explain a failure."""

from __future__ import annotations

from collections.abc import Iterable

from harness.cluster.faults import CLEARING_FAULTS, FAULT_PROPERTIES, FaultKind


class FaultHistory:
    def __init__(self) -> None:
        self._times: dict[str, list[float]] = {}
        self._endings: dict[str, set[FaultKind]] = {}
        """The fault kinds that must still be injected on each host to end its lasting faults."""
        self._damaged: set[str] = set()
        self._kubelet_faults: set[str] = set()

    def record(self, at: float, kind: FaultKind, hosts: Iterable[str]) -> None:
        """Record a fault that had an effect. HEAL names no host, and ends the network faults of all."""
        if kind in (FaultKind.KUBELET_STOP, FaultKind.KUBELET_START):
            self._kubelet_faults.update(hosts)
            return
        if kind is FaultKind.HEAL:
            hosts = [host for host, endings in self._endings.items() if kind in endings]
        for host in hosts:
            self._times.setdefault(host, []).append(at)
            endings = self._endings.setdefault(host, set())
            if kind in CLEARING_FAULTS:
                endings.discard(kind)
            elif (ending := FAULT_PROPERTIES[kind].ended_by) is not None:
                endings.add(ending)
            if FAULT_PROPERTIES[kind].loses_acknowledged_data:
                self._damaged.add(host)

    def list_times(self, host: str) -> list[float]:
        """Return the times at which a fault on ``host`` started or ended, in order."""
        return self._times.get(host, [])

    def has_only_kubelet_faults(self, host: str) -> bool:
        """Return whether only the kubelet of ``host`` was affected. That stops no server, so it explains no outage."""
        return host in self._kubelet_faults and host not in self._times

    def is_active(self, host: str) -> bool:
        """Return whether ``host`` has a lasting fault that has not been ended.

        A loss of data never ends. A running server notices it only at its next restart, which may be much later.
        """
        return host in self._damaged or bool(self._endings.get(host))
