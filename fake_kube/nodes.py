"""Model the machines, their kubelets, and the control plane's delayed detection of node failures."""

from collections.abc import Mapping
from functools import partial

from fake_kube import api_errors
from fake_kube._pod_stops import StopReason
from fake_kube.api import Api, ChangeType, Watcher
from fake_kube.kubelet import Kubelet
from fake_kube.objects import CONTROL_PLANE_LABEL, Node, Object, Phase, Pod, Tolerance, format_timestamp, uid
from fake_kube.profile import ORIGINAL_NODE_GRACE_PERIOD
from fake_kube.runtime import Runtime, Timer
from fake_kube.store import MANAGED_CONDITION_TYPES

OS_LABEL = "kubernetes.io/os"
HOST_LABEL = "kubernetes.io/hostname"
UNSCHEDULABLE_TAINT = "node.kubernetes.io/unschedulable"
UNREACHABLE_TAINT = "node.kubernetes.io/unreachable"
NODE_CAPACITY = {"cpu": "8", "ephemeral-storage": "100Gi", "memory": "32Gi", "pods": "110"}
HEALTHY_CONDITIONS = (
    ("MemoryPressure", "False", "KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
    ("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
    ("PIDPressure", "False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
    ("Ready", "True", "KubeletReady", "kubelet is posting ready status"),
)
UNREACHABLE_CONDITION = "Unknown", "NodeStatusUnknown", "Kubelet stopped posting node status."


def validate_node(old: Object | None, new: Object) -> Object:
    """Validate a Node written by a client, and keep its unschedulable taint in sync with the cordon."""
    if old is None and new["status"].get("addresses"):
        raise api_errors.not_allowed("creating a node with addresses")
    effects = ("NoSchedule",) if new["spec"].get("unschedulable") else ()
    labels = {"labels": new["metadata"].get("labels") or {}}
    return {
        **new,
        "metadata": {**new["metadata"], **labels},
        "spec": _with_taints(new["spec"], UNSCHEDULABLE_TAINT, effects),
    }


def _with_taints(spec: Object, key: str, effects: tuple[str, ...]) -> Object:
    """Return ``spec`` with its taints for ``key`` replaced by one taint for each of ``effects``."""
    taints = [taint for taint in spec.get("taints") or () if taint["key"] != key]
    taints += [{"effect": effect, "key": key} for effect in effects]
    rest = {name: value for name, value in spec.items() if name != "taints"}
    return {**rest, "taints": taints} if taints else rest


def _node_conditions(ready: bool, at: float) -> list[Object]:
    rows = [(kind, *(rest if ready else UNREACHABLE_CONDITION)) for kind, *rest in HEALTHY_CONDITIONS]
    times = {"lastHeartbeatTime": format_timestamp(at), "lastTransitionTime": format_timestamp(at)}
    return [
        {"type": kind, "status": status, **times, "reason": reason, "message": text}
        for kind, status, reason, text in rows
    ]


class NodeController(Watcher):
    """The controller for node heartbeats, taints and pod garbage collection."""

    def __init__(self, api: Api, runtime: Runtime) -> None:
        self._api = api
        self._runtime = runtime
        self.kubelets: dict[str, Kubelet] = {}
        self._machines: dict[str, Node] = {}
        self._pending: dict[str, Timer] = {}
        self._evictions: dict[str, list[Timer]] = {}

    def add(self, name: str, address: str, labels: Mapping[str, str]) -> None:
        """Register a running machine as its kubelet would, with ``labels`` in addition to the default labels."""
        now, (major, minor) = self._api.now(), self._api.kubernetes.version
        meta = {
            "name": name,
            "uid": uid("Node", name, now),
            "creationTimestamp": format_timestamp(now),
            "labels": {OS_LABEL: "linux", HOST_LABEL: name, **labels},
        }
        addresses = [{"address": address, "type": "InternalIP"}, {"address": name, "type": "Hostname"}]
        system = {
            "architecture": "amd64",
            "bootID": uid("boot", name, now),
            "containerRuntimeVersion": "containerd://1.7.0",
            "kernelVersion": "6.1.0-lab",
            "kubeProxyVersion": f"v{major}.{minor}.0",
            "kubeletVersion": f"v{major}.{minor}.0",
            "machineID": uid("machine", name).replace("-", ""),
            "operatingSystem": "linux",
            "osImage": "Simulated (ovnswap lab)",
            "systemUUID": uid("machine", name),
        }
        status = {"addresses": addresses, "allocatable": NODE_CAPACITY, "capacity": NODE_CAPACITY, "nodeInfo": system}
        status["conditions"] = _node_conditions(True, now)
        node = {"apiVersion": "v1", "kind": "Node", "metadata": meta, "spec": {"podCIDR": "10.244.0.0/24"}}
        self._api.store.put({**node, "status": status})

    def node_changed(self, node: Node, change: ChangeType) -> None:
        if change is ChangeType.ADDED:
            self._machines[node.name] = node
            self._cancel_evictions(node)
            if node.name in self.kubelets:
                self.kubelets[node.name].node = node
            else:
                self.kubelets[node.name] = Kubelet(self._api, self._runtime, node)
        elif change is ChangeType.REMOVED:  # The machine keeps running, and its pods are garbage-collected later.
            self._cancel_timers(node)
            self._api.call_later(self._api.choose_delay("orphan collected"), partial(self._collect_orphaned_pods, node))

    def pod_changed(self, pod: Pod, change: ChangeType) -> None:
        kubelet = self.kubelets.get(pod.node or "")
        if kubelet is None:
            return
        if change is ChangeType.BOUND:
            kubelet.on_pod_bound(pod)
            if kubelet.node.name in self._evictions:
                self._schedule_eviction(kubelet.node, [pod])
        elif change is ChangeType.DELETING:
            kubelet.on_pod_deleting(pod)
        elif change is ChangeType.REMOVED:
            kubelet.on_pod_removed(pod)

    # -- machines -----------------------------------------------------------------------------------------------

    def machine(self, name: str) -> Node | None:
        """Return the named machine, even if its Node object has been deleted."""
        return self._machines.get(name)

    def stop_machine(self, node: Node, *, frozen: bool) -> None:
        """Power off the machine, or only suspend it if ``frozen``. The control plane detects this later."""
        node.alive = False
        self._api.record_event("NodeDown", node.name)
        kubelet = self.kubelets[node.name]
        had_heartbeats = not kubelet.is_stopped
        if frozen:
            kubelet.freeze()
        else:
            kubelet.power_off()
        if had_heartbeats:
            self._schedule_not_ready(node)

    def stop_kubelet(self, node: Node) -> None:
        """Stop only the kubelet. The control plane cannot distinguish this from a machine that is powered off."""
        self._api.record_event("KubeletStop", node.name)
        self.kubelets[node.name].stop()
        self._schedule_not_ready(node)

    def start_kubelet(self, node: Node) -> None:
        self._api.record_event("KubeletStart", node.name)
        self.kubelets[node.name].start()
        self._cancel_timers(node)
        mark_ready = partial(self._mark_ready, node, is_new_kubelet=True, has_booted=False)
        self._pending[node.name] = self._api.call_later(self._api.choose_delay("kubelet restarts"), mark_ready)

    def _schedule_not_ready(self, node: Node) -> None:
        self._cancel_timers(node)
        # The delay was measured with the original grace period.
        extension = self._api.kubernetes.node_grace_period - ORIGINAL_NODE_GRACE_PERIOD
        self._pending[node.name] = self._api.call_later(
            self._api.choose_delay("node declared lost") + extension, partial(self._mark_not_ready, node)
        )

    def start_machine(self, node: Node) -> None:
        node.alive = True
        self._api.record_event("NodeUp", node.name)
        kubelet = self.kubelets[node.name]
        frozen = kubelet.frozen
        kubelet.power_on()
        boot = 0.0 if frozen else self._api.choose_delay("kubelet boots")
        ready = self._api.choose_delay("node ready after freeze" if frozen else "node ready after boot")
        self._cancel_timers(node)
        mark_ready = partial(self._mark_ready, node, is_new_kubelet=not frozen, has_booted=not frozen)
        self._pending[node.name] = self._api.call_later(boot + ready, mark_ready)

    def readdress(self, node: Node, address: str) -> None:
        """Change the node's InternalIP."""
        addresses = [{"address": address, "type": "InternalIP"}, *node.item["status"]["addresses"][1:]]
        self._write_node(node, {**node.item, "status": {**node.item["status"], "addresses": addresses}})

    def restart_kubelet(self, node: Node) -> None:
        self._api.record_event("KubeletRestart", node.name)
        self.kubelets[node.name].restart()

    def _cancel_timers(self, node: Node) -> None:
        pending = self._pending.pop(node.name, None)
        if pending is not None:
            pending.cancel()

    def _mark_not_ready(self, node: Node) -> None:
        self._api.record_event("NodeNotReady", node.name)
        for pod in self._api.pods_on(node.name):
            self._api.set_ready(pod, False)
        effects: tuple[str, ...] = ("NoSchedule",)
        if any(CONTROL_PLANE_LABEL not in other.labels for other in self._api.nodes.values()):
            effects = ("NoSchedule", "NoExecute")
            self._schedule_eviction(node, self._api.pods_on(node.name))
        self._write_status(node, False, effects)

    def _mark_ready(self, node: Node, *, is_new_kubelet: bool, has_booted: bool) -> None:
        """Report the node as Ready. ``is_new_kubelet`` is false if its kubelet was only frozen."""
        self._api.record_event("NodeReady", node.name)
        self._cancel_evictions(node)
        if node.name in self._api.nodes or not is_new_kubelet:
            self._write_status(node, True, (), has_booted=has_booted)
        else:  # The Node object was deleted, so the starting kubelet registers it again, without its former labels.
            self.add(node.name, node.address, {})

    def _write_status(self, node: Node, ready: bool, effects: tuple[str, ...], *, has_booted: bool = False) -> None:
        others = [
            condition
            for condition in node.item["status"]["conditions"]
            if condition["type"] not in MANAGED_CONDITION_TYPES
        ]
        status = {**node.item["status"], "conditions": [*others, *_node_conditions(ready, self._api.now())]}
        if has_booted:
            status["nodeInfo"] = {**status["nodeInfo"], "bootID": uid("boot", node.name, self._api.now())}
        self._write_node(
            node, {**node.item, "spec": _with_taints(node.item["spec"], UNREACHABLE_TAINT, effects), "status": status}
        )

    def _write_node(self, node: Node, item: Object) -> None:
        if self._api.nodes.get(node.name) is node:
            self._api.store.put(item)
        else:  # The Node object was deleted, so update only the machine.
            node.read(item)
            self._api.notify_node_watchers(node, ChangeType.UPDATED)

    def _schedule_eviction(self, node: Node, pods: list[Pod]) -> None:
        timer = self._api.call_later(self._api.choose_delay("eviction"), partial(self._evict_pods, pods))
        self._evictions.setdefault(node.name, []).append(timer)

    def _cancel_evictions(self, node: Node) -> None:
        for eviction in self._evictions.pop(node.name, ()):
            eviction.cancel()

    def _evict_pods(self, pods: list[Pod]) -> None:
        for pod in pods:
            if pod.name not in self._api.pods:
                continue
            if pod.template.tolerance is not Tolerance.EVERYTHING and pod.phase is not Phase.FAILED:
                self._api.delete_pod(pod, StopReason.NODE_LOST)

    def _collect_orphaned_pods(self, node: Node) -> None:
        if node.name in self._api.nodes:
            return
        for pod in self._api.pods_on(node.name):
            self._api.record_stop(pod, StopReason.NODE_LOST)
            self._api.remove_pod(pod)

    def close(self) -> None:
        for kubelet in self.kubelets.values():
            kubelet.close()
