"""Looks at a cluster that is too big to be listed every two seconds: 2,000 nodes and their agents are 45 MB.

Everything is listed once. Later looks ask for the pods of the Deployments and for the nodes that matter, and take the
other nodes and their agents (the pods of DaemonSets, such as ovs-ovn) from memory. A restart of the agents is followed
by the status of their DaemonSet. No decision about a database depends on what is remembered.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from dataclasses import replace

from harness.cluster import CENTRAL, Pod, Workload, kube_objects
from harness.cluster.addresses import split_list
from harness.cluster.rollout_order import is_updated
from harness.executors.backend import Objects
from harness.executors.base import Look

NODES = 50
"""The most nodes of a cluster that each look lists whole, which takes fewer requests."""

STANDS_STILL = 300.0
"""Seconds after which a DaemonSet's status that is not complete tells nothing any more: a node may have died."""


class BigCluster:
    """The nodes and agents of the look ``whole``, as they were last seen. ``origin``: when the executor's clock was
    0."""

    def __init__(self, objects: Objects, namespace: str, origin: float, whole: Look) -> None:
        self._objects, self._namespace, self._origin = objects, namespace, origin
        self._listed = self._daemons = _daemons(whole)
        self._status_changed = math.inf
        self._addresses: tuple[str, ...] = ()
        self._nodes = {node.name: node for node in whole.nodes}
        self._agents = {pod.name: pod for pod in whole.pods if pod.app in self._daemons}
        self._restarting: set[str] = set()

    def completed(self, part: Look, named: set[str], hosts: Collection[str], now: float) -> Look | None:
        """``part``, which has the labelled nodes and the pods of Deployments, with all the rest; None if everything has
        to be listed again. The nodes ``named`` are asked for. Nodes that have a part in ovn-central, or one of the
        members' ``hosts``, are added to ``named``."""
        central = next((one.env.get("NODE_IPS", "") for one in part.workloads if one.name == CENTRAL), "")
        self._addresses, labelled = split_list(central), {node.name: node for node in part.nodes}
        named.update(labelled, (pod.node for pod in part.pods if pod.app == CENTRAL and pod.node))
        named.update(one.name for one in self._nodes.values() if one.address in hosts or one.address in self._addresses)
        self._nodes.update(labelled)
        for name in sorted(named.union(pod.node for pod in part.pods if pod.node).difference(labelled)):
            self._ask_node(name)
        if (daemons := _daemons(part)) != self._daemons:
            self._daemons, self._status_changed = daemons, now
        self._restarting = {name for name in sorted(self._restarting) if self._is_restarting(name)}
        if not all(self._follow(daemon, now) for daemon in self._daemons.values()):
            return None
        nodes = tuple(self._nodes[name] for name in sorted(self._nodes))
        return part._replace(nodes=nodes, pods=(*part.pods, *(self._agents[name] for name in sorted(self._agents))))

    def restarts(self, pod: str) -> bool:
        """Hear that ``pod`` is to be deleted: each look asks for an agent's node until its successor is Ready. False
        for an agent that its DaemonSet has replaced already."""
        if (agent := self._agents.get(pod)) is None or agent.node is None:
            return True
        self._restarting.add(agent.node)
        self._is_restarting(agent.node)
        return pod in self._agents

    def _follow(self, daemon: Workload, now: float) -> bool:
        """Take from its status what has become of its pods; False if the status and the memory do not fit."""
        old = [pod for pod in self._agents.values() if pod.app == daemon.app and not self._is_new(pod)]
        if self._restarting or daemon == self._listed.get(daemon.app):
            return True
        if not any(self._is_up(pod.node) for pod in old):  # old pods that nobody remembers are on new nodes
            changed = daemon.app not in self._listed or daemon.env != self._listed[daemon.app].env
            return not changed or daemon.replicas - daemon.updated <= len(old)
        if daemon.updated == daemon.ready == daemon.replicas:
            item = self._objects.find("DaemonSet", self._namespace, daemon.name)
            if item is not None and kube_objects.is_rolled_out(item):  # otherwise the status is of the old template
                new = (replace(pod, env=daemon.env, phase="Running", ready=True, terminating=False) for pod in old)
                self._agents |= {pod.name: pod for pod in new}  # each stands for its successor, whose name nobody needs
        return now - self._status_changed < STANDS_STILL

    def _is_new(self, pod: Pod) -> bool:
        daemon = self._daemons.get(pod.app)
        return daemon is None or (pod.ready and pod.active and is_updated(pod, daemon))

    def _is_up(self, node: str | None) -> bool:
        return node in self._nodes and self._nodes[node].ready

    def _ask_node(self, name: str) -> None:
        self._nodes.pop(name, None)
        if (item := self._objects.find("Node", "", name)) is not None:
            self._nodes[name] = kube_objects.node(item, self._addresses)

    def _is_restarting(self, node: str) -> bool:
        """Ask for the agents on ``node``: whether it is up, and they are not all new and Ready yet."""
        chosen = f"app in ({','.join(sorted(self._daemons))})", f"spec.nodeName={node}"
        items = self._objects.list("Pod", self._namespace, *chosen)
        pods = [
            kube_objects.pod(one, kube_objects.container_with(one["spec"], "OVN_DB_IPS"), self._origin) for one in items
        ]
        others = [pod for pod in self._agents.values() if pod.node != node]
        self._agents = {pod.name: pod for pod in (*others, *pods)}
        if pods and not any(pod.ready for pod in pods):
            self._ask_node(node)
        return self._is_up(node) and not (pods and all(map(self._is_new, pods)))


def _daemons(look: Look) -> dict[str, Workload]:
    return {one.app: one for one in look.workloads if one.kind == "DaemonSet" and one.app}
