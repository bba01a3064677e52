"""Reboot and power off the lab's nodes, immediately or after the delay of a ``shutdown`` command."""

from __future__ import annotations

from collections.abc import Callable, Sequence, Set
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial

from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.emulator.protocols import LabCluster

REBOOT_DURATION = 60.0
"""The downtime of a rebooting machine, in simulated seconds."""


@dataclass(frozen=True, slots=True, eq=False)
class PendingShutdown:
    """A shutdown of ``node`` that starts at the simulated time ``due_at``.

    ``earlier_faults`` is the number of faults that had fired when the shutdown was scheduled.
    """

    node: str
    due_at: float
    reboots: bool
    earlier_faults: int


def describe_overlapping_shutdowns(nodes: Sequence[str]) -> str:
    """Return the warning for a script that passed although ``nodes`` had pending shutdowns at the same time."""
    return (
        f"{len(nodes)} members had pending shutdowns at the same time; a reboot that takes longer than the lab's "
        f"{REBOOT_DURATION:g} s can cause quorum loss, so use shutdown -r now"
    )


class NodePower:
    """The power switches of all nodes. Like systemd-logind, each node keeps at most one pending shutdown.

    ``watch_shutdown`` returns a context manager that encloses the moment at which a pending shutdown stops its node.
    """

    def __init__(self, cluster: LabCluster) -> None:
        self.watch_shutdown: Callable[[PendingShutdown], AbstractContextManager[object]] = nullcontext
        self._cluster = cluster
        self._scheduled: dict[str, PendingShutdown] = {}
        self._pending_sets: set[frozenset[str]] = set()

    def stop(self, node: str, *, reboots: bool, is_clean: bool = True) -> None:
        """Power off ``node`` immediately. If ``reboots`` is set, power it on after :data:`REBOOT_DURATION` seconds.

        Without ``is_clean``, no process gets to close its connections.
        """
        if reboots:
            self._cluster.arm(FaultPlan((TimedFault(REBOOT_DURATION, Fault(FaultKind.NODE_UP, (node,))),)))
        self._cluster.inject(Fault(FaultKind.NODE_DOWN, (node,), is_clean=is_clean))

    def schedule(self, node: str, delay: float, *, reboots: bool) -> None:
        """Stop ``node`` in ``delay`` simulated seconds, instead of any shutdown that is pending there."""
        cluster = self._cluster
        shutdown = PendingShutdown(node, cluster.now() + delay, reboots=reboots, earlier_faults=len(cluster.fired()))
        with cluster.guard():
            self._scheduled[node] = shutdown
            cluster.kube.clock.call_later(delay, partial(self._start_shutdown, shutdown))
        self._pending_sets.add(frozenset(pending.node for pending in self.list_pending()))

    def cancel(self, node: str) -> None:
        self._scheduled.pop(node, None)

    def find_pending(self, node: str) -> PendingShutdown | None:
        """Return the pending shutdown of ``node``, if any."""
        shutdown = self._scheduled.get(node)
        if shutdown is None:
            return None
        # systemd keeps the schedule in /run, so a node that has gone down in the meantime has forgotten it.
        for _, fault, _ in self._cluster.fired()[shutdown.earlier_faults :]:
            if fault.kind is FaultKind.NODE_DOWN and node in fault.nodes:
                return None
        return shutdown

    def list_pending(self) -> list[PendingShutdown]:
        return [shutdown for node in self._scheduled if (shutdown := self.find_pending(node)) is not None]

    def list_overlapping(self, nodes: Set[str]) -> tuple[str, ...]:
        """Return those of ``nodes`` that have had a pending shutdown at the same time as another one of them."""
        groups = (pending & nodes for pending in self._pending_sets)
        return tuple(sorted({node for group in groups if len(group) > 1 for node in group}))

    def _start_shutdown(self, shutdown: PendingShutdown) -> None:
        if self.find_pending(shutdown.node) is shutdown:
            with self.watch_shutdown(shutdown):
                self.stop(shutdown.node, reboots=shutdown.reboots)
