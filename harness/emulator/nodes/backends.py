"""Provide the nodes and the clock of a lab for each supported backend."""

import asyncio
from collections.abc import Callable
from typing import Any

from fake_kube.kube_ovn import auxiliary_workloads
from fake_kube.profile import kube_ovn_profile
from harness.emulator.clock import TICK_SECONDS, LabClock
from harness.emulator.nodes.ovn_tools import OvnTools
from harness.emulator.protocols import LabCluster, Nodes
from harness.executors.sim.executor import SimulatedExecutor
from harness.shell.filesystem import FileTree, MachineTree
from harness.shell.interpreter import ShellProgram, Sleep

INITIAL_CLUSTER_AGE_SECONDS = 3600.0
"""The age of the cluster at the start of a session, in simulated seconds."""

CONTROL_PLANE = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")
"""Both labels of control plane nodes. kubeadm sets only ``master`` before 1.20, and only ``control-plane`` from 1.24.
"""

READY_TIMEOUT = 60.0
"""The timeout for the pods to become Ready, in simulated seconds."""


def prepare(cluster: LabCluster, age: float = INITIAL_CLUSTER_AGE_SECONDS) -> None:
    """Create Kube-OVN's auxiliary workloads, and label the members' nodes as control plane nodes.

    A simulated cluster then runs for ``age`` simulated seconds. That would take too long with real servers, so for
    those only wait until the pods are Ready.
    """
    spec, store = cluster.spec, cluster.kube.store
    with cluster.guard():
        profile = kube_ovn_profile(spec.versions.kube_ovn)
        for item in auxiliary_workloads(profile, spec.label, chart_v2=spec.chart_v2):
            store.create(item["kind"], cluster.kube.namespace, item)
        for node in spec.node_names()[: spec.members]:
            if cluster.kube.nodes.get(node) is not None:
                store.patch("Node", "", node, {"metadata": {"labels": dict.fromkeys(CONTROL_PLANE, "")}})
    if isinstance(cluster, SimulatedExecutor):
        cluster.sleep(age)
        cluster.reset_time_origin()
    else:
        cluster.wait(lambda: all(pod.ready for pod in cluster.view().pods), READY_TIMEOUT, "the lab's pods to be Ready")


def create_nodes(cluster: LabCluster) -> Nodes:
    if isinstance(cluster, SimulatedExecutor):
        return SimulatedNodes(cluster)
    from harness.emulator.nodes.real import RealNodes
    from harness.executors.ovsdb.executor import OvsdbExecutor

    assert isinstance(cluster, OvsdbExecutor), "only the sim and ovsdb backends simulate Kubernetes"
    return RealNodes(cluster)


def create_clock(cluster: LabCluster, speed: float) -> LabClock:
    """Return the clock for ``cluster``. ``speed`` applies only to simulated clusters."""
    return LabClock(cluster, speed) if isinstance(cluster, SimulatedExecutor) else RealServerClock(cluster)


class SimulatedNodes:
    """The simulated implementation of :class:`harness.emulator.protocols.Nodes`."""

    def __init__(self, cluster: SimulatedExecutor) -> None:
        self._cluster = cluster
        self._deleted_chassis = set[str]()
        self._inconsistent = set[str]()
        self._files = {machine.name: MachineTree(machine, cluster.spec.directory) for machine in cluster.machines}

    def files(self, node: str) -> FileTree:
        return self._files[node]

    def new_files(self) -> FileTree:
        return FileTree()

    def programs(self, node: str, sleep: Sleep) -> dict[str, ShellProgram]:
        machine = self._cluster.machines.hosts[node]
        return OvnTools(self._cluster, machine, sleep, self._deleted_chassis, self._inconsistent).programs()

    def report_inconsistent_data(self, node: str) -> None:
        """Make the servers on ``node`` report inconsistent data until they rejoin with new server IDs."""
        self._inconsistent.update(disk.sid for disk in self._cluster.machines.hosts[node].disks.values())


class RealServerClock(LabClock):
    """The clock for real servers, where time passes by itself. Queries can be slow, so they run in a thread."""

    def __init__(self, cluster: LabCluster) -> None:
        super().__init__(cluster, 1 / cluster.spec.time_scale)

    def advance(self) -> None:
        """Do nothing, because the cluster follows wall-clock time by itself."""

    def skip(self, seconds: float) -> None:
        self._cluster.sleep(seconds)

    async def run_query(self, query: Callable[[], Any]) -> Any:
        return await asyncio.to_thread(query)

    async def run_forever(self) -> None:
        async def repeat(calls: list[Callable[[], None]], *, ask_servers: bool) -> None:
            while True:
                for call in calls:
                    await self.run_query(call) if ask_servers else call()
                await asyncio.sleep(TICK_SECONDS)

        await asyncio.gather(
            repeat(self.tick_callbacks, ask_servers=False), repeat(self.query_callbacks, ask_servers=True)
        )
