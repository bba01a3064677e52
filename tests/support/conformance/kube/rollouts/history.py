"""The actions and observed states of one workload, which has its own namespace and nodes."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from fake_kube.objects import DELETION_COST, Object, Selector, Tolerance, pinned_node
from tests.support.fake_kube.commands import daemonset, deployment

NAME = "workload"
NODE_LABEL = "history"
UNREACHABLE_TAINTS = [
    {"key": "node.kubernetes.io/unreachable", "effect": effect} for effect in ("NoSchedule", "NoExecute")
]
CORDON_TAINT = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
LONG_MIN_READY_SECONDS = 86400
"""A ``minReadySeconds`` that no pod reaches during a test."""


class Shape(NamedTuple):
    """A workload and its nodes, one letter each. ``replicas`` and ``spread_hosts`` apply only to a Deployment."""

    kind: str
    strategy: str = "RollingUpdate"
    surge: int | str = 0
    unavailable: int | str = 1
    nodes: str = "abc"
    replicas: int = 3
    tolerance: str = Tolerance.EVERYTHING.value
    spread_hosts: bool = True


class PodState(NamedTuple):
    """A pod without its random name. ``node`` is the node that it is bound to or was created for, or else empty."""

    node: str
    template: int
    phase: str
    ready: bool
    terminating: bool
    bound: bool
    cost: int


class State(NamedTuple):
    """The sorted pods of a workload, and the nonzero counts in its status."""

    pods: list[PodState]
    status: dict[str, int]


class Action(NamedTuple):
    """A call of the :class:`Driver` method ``name``."""

    name: str
    argument: Any = None


SETUP_ACTIONS = (Action("create_workload"), Action("start_all_pods"))


@dataclass
class History:
    """The actions on a workload so far, each with the state in which the controllers came to rest."""

    name: str
    shape: Shape
    steps: list[tuple[Action, State]] = field(default_factory=list)

    @property
    def state(self) -> State:
        return self.steps[-1][1]


class Script(NamedTuple):
    """A workload and a generator of actions, which may read the history so far. All pods are Ready when it starts."""

    name: str
    shape: Shape
    actions: Callable[[History], Iterator[Action]]


def read_pod(item: Object) -> PodState:
    meta, spec, status = item["metadata"], item["spec"], item["status"]
    node = spec.get("nodeName") or pinned_node(spec) or ""
    return PodState(
        node=node[-1:],
        template=int(spec["containers"][0]["env"][0]["value"]),
        phase=status["phase"],
        ready=any(entry["type"] == "Ready" and entry["status"] == "True" for entry in status.get("conditions", ())),
        terminating="deletionTimestamp" in meta,
        bound="nodeName" in spec,
        cost=int(meta.get("annotations", {}).get(DELETION_COST, 0)),
    )


def read_state(workload: Object, pods: list[Object]) -> State:
    counts = {name: value for name, value in workload["status"].items() if isinstance(value, int) and value}
    counts.pop("observedGeneration", None)
    return State(sorted(map(read_pod, pods)), counts)


class Driver(ABC):
    """The operator, the kubelets and the node controllers of one workload. Subclasses provide the API access."""

    def __init__(self, namespace: str, shape: Shape) -> None:
        self.namespace, self.shape = namespace, shape
        self._lost: set[str] = set()
        self._cordoned: set[str] = set()

    @abstractmethod
    def list_pods(self) -> list[Object]: ...

    @abstractmethod
    def create(self, item: Object) -> None: ...

    @abstractmethod
    def patch(self, kind: str, name: str, patch: Object) -> None: ...

    @abstractmethod
    def delete(self, kind: str, name: str, *, force: bool = False) -> None: ...

    @abstractmethod
    def create_node(self, name: str, labels: dict[str, str]) -> None: ...

    @abstractmethod
    def report_node(self, name: str, ready: str) -> None:
        """Set the status of the node's Ready condition."""

    @abstractmethod
    def report_pod(self, name: str, phase: str, *, ready: bool) -> None: ...

    def perform(self, action: Action) -> None:
        arguments = () if action.argument is None else (action.argument,)
        getattr(self, action.name)(*arguments)

    # -- the workload ---------------------------------------------------------------------------------------------

    def create_workload(self) -> None:
        shape = self.shape
        for node in shape.nodes:
            self.register_node(node)
        common: dict[str, Any] = {
            "env": {"TEMPLATE": "0"},
            "selector": Selector(((NODE_LABEL, (self.namespace,)),)),
            "tolerance": Tolerance(shape.tolerance),
            "max_surge": shape.surge,
            "max_unavailable": shape.unavailable,
        }
        if shape.kind == "DaemonSet":
            item = daemonset(NAME, NAME, strategy=shape.strategy, **common)
        else:
            item = deployment(NAME, NAME, shape.replicas, spread_hosts=shape.spread_hosts, **common)
            item["spec"]["progressDeadlineSeconds"] = LONG_MIN_READY_SECONDS + 1
            if shape.strategy == "Recreate":
                item["spec"]["strategy"] = {"type": "Recreate"}
        item["spec"]["template"]["spec"]["containers"][0]["image"] = "unused"
        self.create({"apiVersion": "apps/v1", **item})

    def set_spec(self, fields: Object) -> None:
        self.patch(self.shape.kind, NAME, {"spec": fields})

    def set_template(self, number: int) -> None:
        container = {"name": NAME, "env": [{"name": "TEMPLATE", "value": str(number)}]}
        self.set_spec({"template": {"spec": {"containers": [container]}}})

    # -- nodes ----------------------------------------------------------------------------------------------------

    def node_name(self, node: str) -> str:
        return f"{self.namespace}-{node}"

    def register_node(self, node: str) -> None:
        self._cordoned.discard(node)
        self.create_node(self.node_name(node), {NODE_LABEL: self.namespace})
        self.recover_node(node)

    def delete_node(self, node: str) -> None:
        self.delete("Node", self.node_name(node))

    def lose_node(self, node: str) -> None:
        """Mark the node as unreachable. Its pods become NotReady in separate actions."""
        self._lost.add(node)
        self.report_node(self.node_name(node), "Unknown")
        self._write_taints(node)

    def recover_node(self, node: str) -> None:
        self._lost.discard(node)
        self.report_node(self.node_name(node), "True")
        self._write_taints(node)

    def cordon(self, node: str) -> None:
        self._cordoned.add(node)
        self._write_taints(node)

    def uncordon(self, node: str) -> None:
        self._cordoned.discard(node)
        self._write_taints(node)

    def label(self, node: str) -> None:
        self.patch("Node", self.node_name(node), {"metadata": {"labels": {NODE_LABEL: self.namespace}}})

    def unlabel(self, node: str) -> None:
        self.patch("Node", self.node_name(node), {"metadata": {"labels": {NODE_LABEL: None}}})

    def _write_taints(self, node: str) -> None:
        taints = list(UNREACHABLE_TAINTS) if node in self._lost else []
        if node in self._cordoned:
            taints.append(CORDON_TAINT)
        spec = {"taints": taints or None, "unschedulable": node in self._cordoned}
        self.patch("Node", self.node_name(node), {"spec": spec})

    # -- pods -----------------------------------------------------------------------------------------------------

    def start_all_pods(self) -> None:
        for item in self.list_pods():
            self.report_pod(item["metadata"]["name"], "Running", ready=True)

    def mark_ready(self, pod: PodState) -> None:
        self.report_pod(self._find_pod(pod), "Running", ready=True)

    def mark_not_ready(self, pod: PodState) -> None:
        self.report_pod(self._find_pod(pod), "Running", ready=False)

    def mark_failed(self, pod: PodState) -> None:
        self.report_pod(self._find_pod(pod), "Failed", ready=False)

    def delete_pod(self, pod: PodState) -> None:
        self.delete("Pod", self._find_pod(pod))

    def remove_pod(self, pod: PodState) -> None:
        """Remove the Pod object, as its kubelet or the garbage collector does."""
        self.delete("Pod", self._find_pod(pod), force=True)

    def raise_deletion_cost(self, pod: PodState) -> None:
        self.patch("Pod", self._find_pod(pod), {"metadata": {"annotations": {DELETION_COST: str(pod.cost + 1)}}})

    def _find_pod(self, pod: PodState) -> str:
        """Return the name of the oldest pod in this state."""
        matches = [item["metadata"] for item in self.list_pods() if read_pod(item) == pod]
        return str(min(matches, key=lambda meta: meta["creationTimestamp"])["name"])
