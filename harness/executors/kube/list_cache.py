"""A cache for clusters that are too large to list every two seconds: 2,000 nodes and their pods take 45 MB.

A run polls the cluster state repeatedly while it waits. The first poll lists all objects. Later polls read only the
Deployments' pods and the nodes involved in the change. The other nodes and the DaemonSet pods, such as ovs-ovn, come
from the cache. A DaemonSet rollout is tracked through the DaemonSet's status. No decision about a database depends on
cached data.
"""

import math
from collections.abc import Collection
from dataclasses import replace

from harness.cluster import CENTRAL, Pod, Workload, kube_objects
from harness.cluster.addresses import split_list
from harness.cluster.rollout_order import is_updated
from harness.executors.backend import ObjectApi
from harness.executors.base import ObjectSnapshot

MAX_UNCACHED_NODES = 50
"""The largest number of nodes for which the cache is not used. For few nodes, listing takes fewer requests."""

STALL_TIMEOUT = 300.0
"""The time for which a DaemonSet rollout may make no progress before all objects are listed again, in seconds.

The rollout may be stuck on a failed node that the cache still shows as Ready.
"""


class LargeClusterCache:
    """The cached nodes and DaemonSet pods, initialized from the full list ``whole``.

    ``origin`` is the Unix time at which the executor's clock was 0.
    """

    def __init__(self, objects: ObjectApi, namespace: str, origin: float, whole: ObjectSnapshot) -> None:
        self._objects, self._namespace, self._origin = objects, namespace, origin
        self._listed_daemons = self._daemons = _daemon_sets(whole)
        self._status_changed = math.inf
        self._addresses: tuple[str, ...] = ()
        self._nodes = {node.name: node for node in whole.nodes}
        self._daemon_pods = {pod.name: pod for pod in whole.pods if pod.app in self._daemons}
        self._restarting: set[str] = set()

    def merge_into(
        self, part: ObjectSnapshot, named: set[str], hosts: Collection[str], now: float
    ) -> ObjectSnapshot | None:
        """Complete the partial snapshot ``part`` with cached objects. Return None if everything must be listed again.

        ``part`` contains the nodes with ovn-central's label and the Deployments' pods. ``hosts`` are the addresses of
        the Raft members. ``named`` is the set of nodes to read from the API server instead of the cache.

        This method extends ``named`` with the nodes that have the label, run ovn-central, or have an address in
        ``hosts`` or NODE_IPS.
        """
        central = next(
            (workload.env.get("NODE_IPS", "") for workload in part.workloads if workload.name == CENTRAL), ""
        )
        self._addresses, labelled = split_list(central), {node.name: node for node in part.nodes}
        named.update(labelled, (pod.node for pod in part.pods if pod.app == CENTRAL and pod.node))
        named.update(
            cached.name
            for cached in self._nodes.values()
            if cached.address in hosts or cached.address in self._addresses
        )
        self._nodes.update(labelled)
        for name in sorted(named.union(pod.node for pod in part.pods if pod.node).difference(labelled)):
            self._refresh_node(name)
        if (daemons := _daemon_sets(part)) != self._daemons:
            self._daemons, self._status_changed = daemons, now
        self._restarting = {name for name in sorted(self._restarting) if self._is_restarting(name)}
        if not all(self._follow_status(daemon, now) for daemon in self._daemons.values()):
            return None
        nodes = tuple(self._nodes[name] for name in sorted(self._nodes))
        return part._replace(
            nodes=nodes, pods=(*part.pods, *(self._daemon_pods[name] for name in sorted(self._daemon_pods)))
        )

    def track_restart(self, pod: str) -> bool:
        """Prepare for the deletion of ``pod``, and return whether the caller still needs to delete it.

        The name of a DaemonSet pod comes from the cache and may be outdated. The pods on its node are therefore read
        again, and the result is False if the pod no longer exists. :meth:`merge_into` then keeps rereading that node's
        pods until the replacement is Ready.
        """
        if (agent := self._daemon_pods.get(pod)) is None or agent.node is None:
            return True
        self._restarting.add(agent.node)
        self._is_restarting(agent.node)
        return pod in self._daemon_pods

    def _follow_status(self, daemon: Workload, now: float) -> bool:
        """Update the cached pods from the DaemonSet's status. Return False if a full list is required."""
        old = [pod for pod in self._daemon_pods.values() if pod.app == daemon.app and not self._is_new(pod)]
        if self._restarting or daemon == self._listed_daemons.get(daemon.app):
            return True
        # The cache has no outdated pod on a Ready node. If the status counts more outdated pods than the cache has,
        # they must be on new nodes, which only a full list can find.
        if not any(self._is_up(pod.node) for pod in old):
            changed = daemon.app not in self._listed_daemons or daemon.env != self._listed_daemons[daemon.app].env
            return not changed or daemon.replicas - daemon.updated <= len(old)
        if daemon.updated == daemon.ready == daemon.replicas:
            item = self._objects.find("DaemonSet", self._namespace, daemon.name)
            # Check the full object, because the pod counts above may still describe the previous template.
            if item is not None and kube_objects.is_rolled_out(item):
                updated = (replace(pod, env=daemon.env, other_addresses=daemon.other_addresses) for pod in old)
                new = (replace(pod, phase="Running", ready=True, terminating=False) for pod in updated)
                # Mark the cached pods as updated instead of listing their replacements. They keep their old names.
                self._daemon_pods |= {pod.name: pod for pod in new}
        return now - self._status_changed < STALL_TIMEOUT

    def _is_new(self, pod: Pod) -> bool:
        daemon = self._daemons.get(pod.app)
        return daemon is None or (pod.ready and pod.active and is_updated(pod, daemon))

    def _is_up(self, node: str | None) -> bool:
        return node in self._nodes and self._nodes[node].ready

    def _refresh_node(self, name: str) -> None:
        self._nodes.pop(name, None)
        if (item := self._objects.find("Node", "", name)) is not None:
            self._nodes[name] = kube_objects.parse_node(item, self._addresses)

    def _is_restarting(self, node: str) -> bool:
        """Refresh the DaemonSet pods on ``node``. Return whether the node is up and still lacks updated, Ready pods."""
        selectors = f"app in ({','.join(sorted(self._daemons))})", f"spec.nodeName={node}"
        items = self._objects.list("Pod", self._namespace, *selectors)
        pods = [
            kube_objects.parse_pod(item, kube_objects.container_with_variable(item["spec"], "OVN_DB_IPS"), self._origin)
            for item in items
        ]
        others = [pod for pod in self._daemon_pods.values() if pod.node != node]
        self._daemon_pods = {pod.name: pod for pod in (*others, *pods)}
        if pods and not any(pod.ready for pod in pods):
            self._refresh_node(node)
        return self._is_up(node) and not (pods and all(map(self._is_new, pods)))


def _daemon_sets(objects: ObjectSnapshot) -> dict[str, Workload]:
    return {workload.app: workload for workload in objects.workloads if workload.kind == "DaemonSet" and workload.app}
