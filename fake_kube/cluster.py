"""A simulated Kubernetes cluster, with objects to read and methods for commands and machine failures.

Commands return once the API server has accepted them. Their consequences run on the clock's timers, so the same code
works in virtual and real time. A rejected request raises :class:`KubeError` with kubectl's message.
"""

from collections.abc import Mapping
from typing import Any

from fake_kube import api_errors, budgets, resources
from fake_kube.api import Api
from fake_kube.daemonset import DaemonSetController
from fake_kube.deployment import DeploymentController, ReplicaSetController
from fake_kube.jobs import JobController
from fake_kube.nodes import NodeController, validate_node
from fake_kube.objects import APP_LABEL, Node, Object, Pod, Workload, format_timestamp, uid
from fake_kube.profile import KubernetesProfile
from fake_kube.runtime import Choices, Clock, Runtime
from fake_kube.scheduler import Scheduler


class Cluster(Api):
    """A simulated API server with its controllers.

    The dictionaries of objects, such as ``nodes`` and ``pods``, are in creation order. Callers must not modify them.
    """

    def __init__(self, clock: Clock, runtime: Runtime, choices: Choices, kubernetes: KubernetesProfile) -> None:
        super().__init__(clock, choices, kubernetes)
        self._nodes = NodeController(self, runtime)
        replicasets = ReplicaSetController(self)
        deployments, daemonsets = DeploymentController(self, replicasets), DaemonSetController(self)
        self.watchers = [self._nodes, replicasets, deployments, daemonsets, Scheduler(self)]
        self.store.checks |= {
            "Node": validate_node,
            "Pod": self.validate_pod,
            "Deployment": deployments.validate,
            "DaemonSet": daemonsets.validate,
            "Job": JobController(self).admit,
        }
        for name in ("default", "kube-node-lease", "kube-public", "kube-system"):
            self.use_namespace(name)

    def use_namespace(self, name: str) -> None:
        """Use this namespace for workloads and their pods from now on, creating it if necessary."""
        self.namespace = name
        if self.store.find("Namespace", "", name) is None:
            now = format_timestamp(self.now())
            meta: Object = {"name": name, "uid": uid("Namespace", name, now), "creationTimestamp": now}
            meta["labels"] = {"kubernetes.io/metadata.name": name}
            rest = {"spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"}}
            self.store.put({"apiVersion": "v1", "kind": "Namespace", "metadata": meta, **rest})

    def pods_of(self, app: str) -> list[Pod]:
        """Return the pods labelled ``app=<app>`` in Kube-OVN's namespace, including terminating and Failed pods."""
        return [pod for pod in self.pods.values() if pod.labels.get(APP_LABEL) == app and "/" not in pod.name]

    def workload(self, kind: str, name: str) -> Workload:
        """Return the named workload. ``kind`` is ``Deployment`` or ``DaemonSet``."""
        self.store.get(kind, self.namespace, name)
        return (self.deployments if kind == "Deployment" else self.daemonsets)[name]

    # -- nodes --------------------------------------------------------------------------------------------------

    def add_node(self, name: str, address: str, labels: Mapping[str, str] | None = None) -> Node:
        """Add a running, Ready node. Raise KubeError if the name is already in use."""
        if name in self.nodes:
            raise api_errors.already_exists(resources.NODES, name)
        self._nodes.add(name, address, labels or {})
        return self.nodes[name]

    def node_down(self, node: str, *, frozen: bool = False) -> bool:
        """Power off a node, killing its processes, and return whether it was up.

        If ``frozen`` is true, the node is paused instead. Its kubelet stops, but its processes are not killed, and the
        caller must suspend them. In both cases, the control plane detects the failure after 30 to 50 seconds.
        """
        machine = self._require_node(node)
        if not machine.alive:
            return False
        self._nodes.stop_machine(machine, frozen=frozen)
        return True

    def node_up(self, node: str) -> bool:
        """Boot a node, or resume it if it was frozen. Return whether it was down."""
        machine = self._require_node(node)
        if machine.alive:
            return False
        self._nodes.start_machine(machine)
        return True

    def readdress(self, node: str, address: str) -> None:
        """Change the address of a node and of its pods, which use the host network."""
        self._nodes.readdress(self._require_node(node), address)
        for pod in self.pods.values():
            if pod.node == node:
                pod.address = address
                self.write_pod_status(pod)

    def restart_kubelet(self, node: str) -> None:
        """Simulate ``systemctl restart kubelet`` on ``node``.

        A pod fails if the node's labels no longer match its node selector or affinity. Before Kubernetes 1.35, all
        other pods lose their Ready condition until their next readiness probe passes.
        """
        machine = self._require_node(node)
        if machine.alive and not self.start_kubelet(node):
            self._nodes.restart_kubelet(machine)

    def stop_kubelet(self, node: str) -> bool:
        """Simulate ``systemctl stop kubelet`` on ``node``, and return whether the kubelet was running."""
        machine = self._require_node(node)
        if not machine.alive or self.is_kubelet_stopped(node):
            return False
        self._nodes.stop_kubelet(machine)
        return True

    def start_kubelet(self, node: str) -> bool:
        """Start a stopped kubelet, and return whether it was stopped. Pods are treated as in a restart."""
        machine = self._require_node(node)
        if not machine.alive or not self.is_kubelet_stopped(node):
            return False
        self._nodes.start_kubelet(machine)
        return True

    def is_kubelet_stopped(self, node: str) -> bool:
        """Return whether the machine ``node`` runs without its kubelet."""
        kubelet = self._nodes.kubelets.get(node)
        return kubelet is not None and kubelet.is_stopped

    def find_kubelet_error(self, node: str) -> str:
        """Return the API server's error for an exec or a log request if the node's kubelet is stopped, or else ""."""
        if not self.is_kubelet_stopped(node):
            return ""
        address = self._require_node(node).address
        host = f"[{address}]" if ":" in address else address
        return f"error dialing backend: dial tcp {host}:10250: connect: connection refused"

    def _require_node(self, name: str) -> Node:
        machine = self._nodes.machine(name)
        if machine is None:
            raise api_errors.not_found(resources.NODES, name)
        return machine

    def evict(self, namespace: str, name: str, **how: Any) -> Object:
        """Delete a pod unless a PodDisruptionBudget blocks it. ``how`` is passed to the store's ``delete``."""
        budgets.check_eviction(self, self.pods[self.object_key(self.store.get("Pod", namespace, name))])
        return self.store.delete("Pod", namespace, name, **how)

    # -- shutdown -----------------------------------------------------------------------------------------------

    def close(self) -> None:
        """Stop all timers. The runtime must stop any running containers. Calling this twice is safe."""
        self.timers.close()
        self._nodes.close()
