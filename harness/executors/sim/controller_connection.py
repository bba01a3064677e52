"""A model of the active kube-ovn-controller's connection to nb, which hangs if the leader is lost silently.

:mod:`harness.cluster.controller_hang` explains the bug. The lab has no Lease, so the model assumes the worst case: the
active pod is on another node than the lost leader, if any pod is. The model only measures, and restarts no pod.
"""

from dataclasses import replace
from math import inf

from fake_kube.objects import Pod
from fake_raft import Process
from harness.cluster import Database
from harness.cluster.client_history import Blockage, Obstacle
from harness.executors.sim.container_runtime import SimulatedRuntime
from harness.executors.sim.machine import SimulatedMachine


class ControllerConnection:
    """The connection of a controller that exits after it has hung for ``hang_seconds``. With 0, it never hangs."""

    def __init__(self, machines: SimulatedRuntime, hang_seconds: float) -> None:
        self.hangs: list[Blockage] = []
        self._machines = machines
        self._hang_seconds = hang_seconds
        self._leader: tuple[SimulatedMachine, Process] | None = None
        self._suspects: list[tuple[str, int]] = []
        """The name and the restart count of each pod that may be the hanging one. It is empty without a hang."""

    def reset(self) -> None:
        self.hangs, self._leader, self._suspects = [], None, []

    def update(self, now: float, pods: list[Pod]) -> None:
        """Follow the leader of nb. ``pods`` are the working pods of the controller."""
        if not self._hang_seconds:
            return
        if self._leader is not None:
            machine, server = self._leader
            if self._is_unresponsive(machine, server):
                if self._update_hang(now, [(pod.name, pod.restarts) for pod in pods if pod.node != machine.name]):
                    return
            elif not self._suspects and server.alive and server.is_leader:
                return
        if self._suspects:
            hang = self.hangs[-1]
            self.hangs[-1], self._suspects = replace(hang, end=min(now, hang.expires_at)), []
        leader = self._machines.find_leader(Database.NB)
        self._leader = None if leader is None or self._is_unresponsive(leader[0], leader[1]) else leader

    def _update_hang(self, now: float, containers: list[tuple[str, int]]) -> bool:
        """Start a hang unless one is in progress, and return whether one of ``containers`` may still hang."""
        if containers and not self._suspects:
            self._suspects = containers
            self.hangs.append(Blockage(Obstacle.HUNG_CONTROLLER, "", now, inf, expires_at=now + self._hang_seconds))
        return any(suspect in containers for suspect in self._suspects) and now < self.hangs[-1].expires_at

    def _is_unresponsive(self, machine: SimulatedMachine, server: Process) -> bool:
        """Return whether the server neither responds nor has closed the connection."""
        if not machine.powered:
            return not machine.was_shut_down
        return (server.alive and server.paused) or self._machines.is_isolated(machine)
