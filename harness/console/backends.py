"""The nodes and the clock of a lab, for each backend that it can have."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from harness.console.cluster import LabCluster, Nodes, Sleep
from harness.console.files import MachineTree, Tree
from harness.console.ovn import Ovn
from harness.console.shell import Program
from harness.console.times import TICK, Times
from harness.executors.sim.executor import SimulatedExecutor


def nodes_of(cluster: LabCluster) -> Nodes:
    if isinstance(cluster, SimulatedExecutor):
        return SimulatedNodes(cluster)
    from harness.console.real_nodes import RealNodes
    from harness.executors.ovsdb.executor import OvsdbExecutor

    assert isinstance(cluster, OvsdbExecutor), "there are no others with a modelled Kubernetes"
    return RealNodes(cluster)


def times_of(cluster: LabCluster, speed: float) -> Times:
    """``speed``: of a cluster whose time does not pass by itself."""
    return Times(cluster, speed) if isinstance(cluster, SimulatedExecutor) else RealTimes(cluster)


class SimulatedNodes:
    """See :class:`harness.console.cluster.Nodes`."""

    def __init__(self, cluster: SimulatedExecutor) -> None:
        self._cluster = cluster
        self._without = set[str]()
        self._files = {one.name: MachineTree(one, cluster.spec.directory) for one in cluster.machines}

    def files(self, node: str) -> Tree:
        return self._files[node]

    def new_files(self) -> Tree:
        return Tree()

    def programs(self, node: str, sleep: Sleep) -> dict[str, Program]:
        return Ovn(self._cluster, self._cluster.machines.hosts[node], sleep, self._without).programs()


class RealTimes(Times):
    """Nobody has to let time pass. Servers take a while to answer, so whoever asks them does it on a thread."""

    def __init__(self, cluster: LabCluster) -> None:
        super().__init__(cluster, 1 / cluster.spec.time_scale)

    def advance(self) -> None:
        """Nothing."""

    def skip(self, seconds: float) -> None:
        self._cluster.sleep(seconds)

    async def ask(self, question: Callable[[], Any]) -> Any:
        return await asyncio.to_thread(question)

    async def go(self) -> None:
        await asyncio.gather(self._tell(), self._look())

    async def _tell(self) -> None:
        while True:
            for call in self.passed:
                call()
            await asyncio.sleep(TICK)

    async def _look(self) -> None:
        while True:
            for look in self.looks:
                await asyncio.to_thread(look)
            await asyncio.sleep(TICK)
