"""Record when kube-ovn-controller or a node's ovn-controller keeps new pods from getting a network.

The test client needs no pod, so its writes do not show these outages. The watch sets no timer and makes no choice, so
it cannot affect a run.
"""

from math import inf

from fake_kube.cluster import Cluster
from fake_kube.objects import Pod
from fake_kube.ovn_remote import read_ovn_remote
from harness.cluster import Database
from harness.cluster.addresses import host_of, split_list
from harness.cluster.client_history import Blockage, Obstacle
from harness.cluster.names import CONTROLLER
from harness.cluster.switches import OVS_APP, SWITCH_APPS
from harness.executors.sim.container_runtime import SimulatedRuntime
from harness.executors.sim.controller_connection import ControllerConnection

type _Key = tuple[Obstacle, str]
"""An obstacle, and the node that it affects."""


class PodNetworkWatch:
    """A watch on the clients that run when it starts. The test client updates it at each of its reads."""

    def __init__(self, machines: SimulatedRuntime, kube: Cluster, hang_seconds: float) -> None:
        self._connection = ControllerConnection(machines, hang_seconds)
        self._controllers: list[Pod] = []
        self._machines = machines
        self._kube = kube
        self._ended: list[Blockage] = []
        self._open: dict[_Key, float] = {}
        """The start of each current blockage."""
        self._needs_controller = False
        self._switch_nodes: list[str] = []
        self._event_count = -1
        """The number of Kubernetes events at the last scan of the pods."""
        self._stopped: list[_Key] = []
        self._nodes_by_remote: dict[tuple[str, ...], list[str]] = {}
        """The nodes whose ovn-controller connects to each list of addresses."""

    def start(self) -> None:
        self._ended, self._open, self._event_count = [], {}, -1
        self._connection.reset()
        pods = self._list_working_pods()
        self._needs_controller = any(pod.controller == CONTROLLER for pod in pods)
        self._switch_nodes = list(dict.fromkeys([str(pod.node) for pod in pods if pod.app in SWITCH_APPS]))

    def list_blockages(self) -> tuple[Blockage, ...]:
        current = [Blockage(obstacle, node, start, inf) for (obstacle, node), start in self._open.items()]
        return (*self._ended, *current, *self._connection.hangs)

    def update(self, now: float) -> None:
        # A command in an ovs-ovn pod can correct its addresses without an event.
        if self._open or self._event_count != len(self._kube.events):
            self._scan_pods()
        self._connection.update(now, self._controllers)
        current = self._stopped
        for addresses, nodes in self._nodes_by_remote.items():
            if self._lacks_serving_member(addresses):
                current = [*current, *[(Obstacle.SB_NOT_LISTED, node) for node in nodes]]
        if current or self._open:
            starts = {key: self._open.pop(key, now) for key in current}
            self._ended += [Blockage(obstacle, node, start, now) for (obstacle, node), start in self._open.items()]
            self._open = starts

    def _scan_pods(self) -> None:
        self._event_count = len(self._kube.events)
        pods = self._list_working_pods()
        self._stopped, self._nodes_by_remote = [], {}
        self._controllers = [pod for pod in pods if pod.controller == CONTROLLER]
        if self._needs_controller and not self._controllers:
            self._stopped.append((Obstacle.NO_CONTROLLER, ""))
        switches = {pod.node: pod for pod in pods if pod.app in SWITCH_APPS}
        for name in self._switch_nodes:
            node, pod = self._kube.nodes.get(name), switches.get(name)
            if node is None or not (node.alive and node.ready):
                continue  # New pods start on other nodes.
            if pod is None:
                self._stopped.append((Obstacle.NO_SWITCH, name))
            elif pod.app == OVS_APP:  # ovs-ovn-dpdk connects to the Service of sb.
                addresses = tuple([host_of(remote) for remote in split_list(read_ovn_remote(pod))])
                self._nodes_by_remote.setdefault(addresses, []).append(name)

    def _list_working_pods(self) -> list[Pod]:
        return [pod for pod in self._kube.pods.values() if pod.active and self._is_working(pod)]

    def _is_working(self, pod: Pod) -> bool:
        node = self._kube.nodes.get(pod.node or "")
        if node is None or not node.alive:
            return False
        # A container keeps running without its kubelet, although the pod is no longer Ready.
        return pod.ready or (pod.running and self._kube.is_kubelet_stopped(node.name))

    def _lacks_serving_member(self, addresses: tuple[str, ...]) -> bool:
        """Return whether sb serves clients, but not at ``addresses``. The write stall shows an outage of all of sb."""
        for address in addresses:
            machine = self._machines.find_by_address(address)
            server = machine.listening_server(Database.SB) if machine is not None else None
            if server is not None and server.connected and not server.paused:
                return False
        return bool(addresses) and self._machines.find_leader(Database.SB) is not None
