"""A Kubernetes cluster as kubectl sees it: one method for each command, objects to read, machines that can fail.

Commands return when the API server has accepted them. What follows happens by timers on the clock, so that the same
code runs in virtual and in real time. A refused request raises :class:`KubeError` with kubectl's text.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from fake_kube import api_errors as answers
from fake_kube import budgets, resources
from fake_kube.api import Api
from fake_kube.daemonset import DaemonSetController
from fake_kube.deployment import DeploymentController, ReplicaSetController
from fake_kube.jobs import Jobs
from fake_kube.nodes import NodeController, checked
from fake_kube.objects import APP_LABEL, Node, Object, Pod, Workload, stamp, uid
from fake_kube.profile import KubernetesProfile
from fake_kube.runtime import Choices, Clock, Runtime
from fake_kube.scheduler import Scheduler


class Cluster(Api):
    """The dictionaries of objects are in order of creation; treat what they hold as read-only."""

    def __init__(self, clock: Clock, runtime: Runtime, choices: Choices, kubernetes: KubernetesProfile) -> None:
        super().__init__(clock, choices, kubernetes)
        self._nodes = NodeController(self, runtime)
        replicasets = ReplicaSetController(self)
        deployments, daemonsets = DeploymentController(self, replicasets), DaemonSetController(self)
        self.watchers = [self._nodes, replicasets, deployments, daemonsets, Scheduler(self)]
        self.store.checks |= {
            "Node": checked,
            "Pod": self.checked_pod,
            "Deployment": deployments.checked,
            "DaemonSet": daemonsets.checked,
            "Job": Jobs(self).checked,
        }
        for name in ("default", "kube-node-lease", "kube-public", "kube-system"):
            self.use_namespace(name)

    def use_namespace(self, name: str) -> None:
        """Put workloads and their pods there from now on."""
        self.namespace = name
        if self.store.find("Namespace", "", name) is None:
            now = stamp(self.now())
            meta: Object = {"name": name, "uid": uid("Namespace", name, now), "creationTimestamp": now}
            meta["labels"] = {"kubernetes.io/metadata.name": name}
            rest = {"spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"}}
            self.store.put({"apiVersion": "v1", "kind": "Namespace", "metadata": meta, **rest})

    def pods_of(self, app: str) -> list[Pod]:
        """Pods of Kube-OVN's namespace labelled ``app=<app>``, terminating and Failed ones too."""
        return [pod for pod in self.pods.values() if pod.labels.get(APP_LABEL) == app and "/" not in pod.name]

    def workload(self, kind: str, name: str) -> Workload:
        """``kind`` is ``Deployment`` or ``DaemonSet``."""
        self.store.get(kind, self.namespace, name)
        return (self.deployments if kind == "Deployment" else self.daemonsets)[name]

    # -- nodes --------------------------------------------------------------------------------------------------

    def add_node(self, name: str, address: str, labels: Mapping[str, str] | None = None) -> Node:
        """A machine that runs and is Ready. Raises KubeError if the name is taken."""
        if name in self.nodes:
            raise answers.exists(resources.NODES, name)
        self._nodes.add(name, address, labels or {})
        return self.nodes[name]

    def node_down(self, node: str, *, frozen: bool = False) -> bool:
        """The node loses power, and all its processes with it. ``frozen``: they only stop running, which the caller
        sees to.

        The control plane notices after 30 to 40 s. Returns whether the machine was up.
        """
        machine = self._machine(node)
        if not machine.alive:
            return False
        self._nodes.down(machine, frozen=frozen)
        return True

    def node_up(self, node: str) -> bool:
        """The machine boots, or goes on if it was frozen. Returns whether it was down."""
        machine = self._machine(node)
        if machine.alive:
            return False
        self._nodes.up(machine)
        return True

    def readdress(self, node: str, address: str) -> None:
        """The machine has another address, and so have its pods, which are on its network."""
        self._nodes.readdress(self._machine(node), address)
        for pod in self.pods.values():
            if pod.node == node:
                pod.address = address
                self.report(pod)

    def restart_kubelet(self, node: str) -> None:
        """``systemctl restart kubelet``: Ready anew for every pod, Failed for each pod whose node does not match."""
        machine = self._machine(node)
        if machine.alive:
            self._nodes.restart_kubelet(machine)

    def _machine(self, name: str) -> Node:
        machine = self._nodes.machine(name)
        if machine is None:
            raise answers.not_found(resources.NODES, name)
        return machine

    def evict(self, namespace: str, name: str, **how: Any) -> Object:
        """Delete a pod, unless a PodDisruptionBudget wants it to stay. ``how`` is as for the store."""
        budgets.check_eviction(self, self.pods[self.name_of(self.store.get("Pod", namespace, name))])
        return self.store.delete("Pod", namespace, name, **how)

    # -- end ----------------------------------------------------------------------------------------------------

    def close(self) -> None:
        """Stop all timers. Containers that still run are left to the runtime. Safe to call twice."""
        self.timers.close()
        self._nodes.close()
