"""A model of ovn-northd's lock, as the servers of sb manage it (see fake_raft/README.md).

Locks are not replicated. Each server has its own queue of requests, and keeps a request until that connection closes.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from harness.executors.sim.container_runtime import SimulatedRuntime
from harness.executors.sim.machine import SimulatedMachine
from harness.executors.sim.ovn_central import SimulatedContainer

TIE_CHOICE = "ovn-northd lock"
"""The name of the schedule's choice among the instances that reach a server at the same time."""


@dataclass(slots=True)
class _Request:
    """One instance's request for the lock. ``unresponsive_since`` is None while the instance responds to the server."""

    container: SimulatedContainer
    unresponsive_since: float | None = None


class LockQueue:
    """The requests for the lock on one server of sb, in the order of their arrival. The first one holds the lock."""

    def __init__(self, machines: SimulatedRuntime, host: SimulatedMachine, timeout: float) -> None:
        """``timeout`` is the number of seconds after which the server drops an unresponsive client."""
        self._machines = machines
        self._host = host
        self._timeout = timeout
        self._requests: list[_Request] = []

    @property
    def containers(self) -> list[SimulatedContainer]:
        return [request.container for request in self._requests]

    @property
    def has_unresponsive_client(self) -> bool:
        return any(request.unresponsive_since is not None for request in self._requests)

    def add(self, containers: Sequence[SimulatedContainer], preferred: SimulatedContainer | None) -> None:
        """Add a request for each of ``containers`` that has none. By default, ``preferred`` wins a tie."""
        waiting = self.containers
        arrivals = sorted((item for item in containers if item not in waiting), key=lambda item: item is not preferred)
        if len(arrivals) > 1 and not self._requests:
            arrivals.insert(0, arrivals.pop(self._machines.world.tape.break_tie(TIE_CHOICE, len(arrivals))))
        self._requests.extend(map(_Request, arrivals))

    def withdraw(self, container: SimulatedContainer) -> None:
        """Remove the request of ``container``, unless its messages cannot reach the server."""
        if self._machines.is_reachable(container.machine, self._host):
            self._requests = [request for request in self._requests if request.container is not container]

    def drop_closed(self, now: float, connected: Collection[SimulatedContainer]) -> None:
        """Remove each request whose connection has closed or timed out.

        ``connected`` are the instances that still have their end of the connection, and still want the lock.
        """
        self._requests = [request for request in self._requests if self._check_connection(request, now, connected)]

    def _check_connection(self, request: _Request, now: float, connected: Collection[SimulatedContainer]) -> bool:
        """Update ``request``, and return whether the server keeps it."""
        container = request.container
        if self._machines.is_reachable(container.machine, self._host):
            # The kernel keeps the connections of a frozen process open, and resets those that it no longer knows.
            if container not in connected:
                return False
            if not container.is_paused:
                request.unresponsive_since = None
                return True
        if request.unresponsive_since is None:
            request.unresponsive_since = now
        return now - request.unresponsive_since < self._timeout
