"""Typed views of the objects in the simulated API server, as used by the controllers.

:class:`fake_kube.cluster.Cluster` owns them, and other code must not modify them. Times are in seconds on the cluster's
clock.
"""

import hashlib
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from enum import Enum
from functools import lru_cache
from typing import Any

type Object = dict[str, Any]

APP_LABEL = "app"
HASH_LABEL = "pod-template-hash"
REVISION_LABEL = "controller-revision-hash"
"""The equivalent of ``HASH_LABEL`` for DaemonSet pods."""
DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
CONTROL_PLANE_LABEL = "node-role.kubernetes.io/control-plane"


EPOCH = datetime(2026, 1, 1, tzinfo=UTC)
"""The timestamp that corresponds to 0 on the cluster's clock."""

SECOND = timedelta(seconds=1)


@lru_cache(maxsize=256)
def format_timestamp(at: float) -> str:
    """Format a time on the cluster's clock as an API timestamp, with microseconds to preserve precision."""
    return f"{(EPOCH + timedelta(microseconds=round(at * 1e6))).isoformat(timespec='microseconds')[:26]}Z"


def parse_timestamp(text: str) -> float:
    """Parse a timestamp from :func:`format_timestamp` into seconds on the cluster's clock, to the microsecond."""
    return (datetime.fromisoformat(text) - EPOCH) / SECOND


class KubeError(Exception):
    """A request rejected by the API server or kubectl. The message is what kubectl prints."""


class Phase(Enum):
    PENDING = "Pending"
    RUNNING = "Running"
    SUCCEEDED = "Succeeded"
    FAILED = "Failed"


class ContainerState(Enum):
    """The state of a pod's only container."""

    WAITING = "waiting"
    RUNNING = "running"
    TERMINATED = "terminated"


class Tolerance(Enum):
    """The taints that a pod tolerates: none, all NoSchedule taints (cordon, unreachable), or all (never evicted)."""

    NOTHING = "nothing"
    NO_SCHEDULE = "no-schedule"
    EVERYTHING = "everything"


@dataclass(frozen=True, slots=True)
class ProbeSpec:
    """Probe settings. All values are in seconds except ``failures``, which is the failureThreshold."""

    period: float = 15.0
    failures: int = 3
    initial_delay: float = 0.0
    timeout: float = 45.0

    def __post_init__(self) -> None:
        """Convert times to floats, so that 15 and 15.0 produce the same pod template hash."""
        for name in ("period", "initial_delay", "timeout"):
            object.__setattr__(self, name, float(getattr(self, name)))


@dataclass(frozen=True, slots=True)
class Selector:
    """The node labels that a pod requires, from its nodeSelector and required nodeAffinity.

    ``terms`` holds pairs of a label key and its allowed values. If no value is listed, the label only has to exist.
    ``affinity`` is whether the pod uses nodeAffinity. The requirements are evaluated only when a pod is scheduled or
    admitted, and when a kubelet starts.
    """

    terms: tuple[tuple[str, tuple[str, ...]], ...] = ()
    affinity: bool = False

    def matches(self, labels: Mapping[str, str]) -> bool:
        return all(key in labels and (not values or labels[key] in values) for key, values in self.terms)


@dataclass(frozen=True, slots=True)
class Template:
    """A pod template. Any change to it results in a different ReplicaSet.

    ``spread_hosts`` is whether required pod anti-affinity keeps the app's pods on different nodes.
    """

    app: str
    env: tuple[tuple[str, str], ...] = ()
    selector: Selector = Selector()
    spread_hosts: bool = False
    tolerance: Tolerance = Tolerance.EVERYTHING
    readiness: ProbeSpec | None = None
    liveness: ProbeSpec | None = None
    item: Object = field(default_factory=dict, repr=False, compare=False)
    """The template as the client wrote it."""
    more: str = field(default="", repr=False)
    """The template fields that the model otherwise ignores, such as the image, as JSON.

    They are part of ``digest``, so that changing them starts a rollout. The value is "" while they are the same as when
    the workload was created.
    """
    init_containers: str = field(default="[]", repr=False)
    """The init containers, as JSON."""
    collisions: int = field(default=0, repr=False)
    """The number of earlier templates of the workload that differ from this one only in their init containers.

    This number is hashed instead of the init containers. A hash determines the names of the pods, and so their order,
    which must stay the same in the replay of a run that was recorded without init containers.
    """
    digest: str = field(init=False, repr=False, compare=False)
    """A stable substitute for pod-template-hash: ten characters from the alphabet that Kubernetes uses."""

    def __post_init__(self) -> None:
        suffix = f"/{self.collisions}" if self.collisions else ""
        object.__setattr__(self, "digest", stable_name(repr(self) + self.more + suffix, 10))


def stable_name(text: str, length: int) -> str:
    """Return ``length`` characters derived deterministically from ``text``."""
    alphabet = "bcdfghjklmnpqrstvwxz2456789"
    return "".join(alphabet[byte % len(alphabet)] for byte in hashlib.sha256(text.encode()).digest()[:length])


@lru_cache(maxsize=4096)
def uid(*parts: object) -> str:
    """Return a deterministic UID for the object identified by ``parts``."""
    return str(uuid.uuid5(uuid.NAMESPACE_OID, "/".join(map(str, parts))))


@dataclass(frozen=True, slots=True)
class WorkloadStatus:
    """The pod counts in a workload's ``status``. A Deployment excludes terminating and Failed pods.

    ``desired`` is ``spec.replicas``, or the number of nodes that a DaemonSet should run on.
    """

    desired: int = 0
    current: int = 0
    updated: int = 0
    ready: int = 0
    available: int = 0


class Node:
    """The controllers' view of a Node. ``item`` is the current object.

    ``ready`` is the condition in the API server. ``alive`` is whether the machine is actually running, which kubectl
    cannot see. A ``tainted`` node accepts only pods that tolerate NoSchedule. An ``evicting`` node has a NoExecute
    taint.
    """

    __slots__ = ("address", "alive", "evicting", "item", "labels", "name", "ready", "tainted", "unschedulable")

    def __init__(self, item: Object) -> None:
        self.alive = True
        self.read(item)

    def read(self, item: Object) -> None:
        """Refresh the attributes from ``item``, the latest version of the Node object."""
        meta, spec, status = item["metadata"], item["spec"], item["status"]
        effects = [taint["effect"] for taint in spec.get("taints", ())]
        self.item = item
        self.name: str = meta["name"]
        self.labels: dict[str, str] = meta["labels"]
        self.unschedulable: bool = spec.get("unschedulable", False)
        self.tainted = "NoSchedule" in effects
        self.evicting = "NoExecute" in effects
        self.address: str = next(entry["address"] for entry in status["addresses"] if entry["type"] == "InternalIP")
        self.ready = any(entry["type"] == "Ready" and entry["status"] == "True" for entry in status["conditions"])


class Pod:
    """The controllers' view of a single-container Pod. ``item`` is the current object.

    ``owner`` is its ReplicaSet or DaemonSet, and ``controller`` is its Deployment or DaemonSet. ``target`` is the node
    that a DaemonSet created it for. A manually created pod has none of these, and no ``app``. Outside Kube-OVN's
    namespace, the names of the pod, its owners and its app start with ``NAMESPACE/``.

    The attributes from ``address`` onward are the status, which the kubelet maintains:

    - ``reason`` applies to the container: ``ContainerCreating``, ``CrashLoopBackOff``, ``Completed`` or ``Error``.
    - ``pod_reason`` applies to the pod. It is ``NodeAffinity`` if a kubelet rejected the pod.
    - ``ready_since`` is the time of the Ready condition's last transition in either direction, or None.
    - ``last_exit`` is the container's last exit code, which is 143 after a signal.
    - ``ovn_remote`` is the value that was set in a running ovs-ovn container, or None. A container start clears it.
    """

    def __init__(self, item: Object, name: str, template: Template, controller: str) -> None:
        owner = item["metadata"]["ownerReferences"][0] if controller else {"kind": "", "name": ""}
        self.name = name
        self.template = template
        self.controller = controller
        self.owner_kind: str = owner["kind"]
        namespace_prefix = name[: name.find("/") + 1]
        self.owner: str = namespace_prefix + owner["name"] if controller else ""
        self.app = namespace_prefix + template.app if controller else ""
        self.env = dict(template.env)
        self.created = parse_timestamp(item["metadata"]["creationTimestamp"])
        self.serial = int(item["metadata"]["resourceVersion"])
        self.target = pinned_node(item["spec"])
        self.address: str | None = None
        self.phase = Phase.PENDING
        self.ready = False
        self.ready_since: float | None = None
        self.restarts = 0
        self.state = ContainerState.WAITING
        self.reason = ""
        self.pod_reason = ""
        self.started: float | None = None
        self.last_exit: int | None = None
        self.ovn_remote: str | None = None
        self.read(item)

    def read(self, item: Object) -> None:
        """Refresh the labels, annotations, node and deletion state from ``item``, the latest version of the Pod."""
        meta = item["metadata"]
        self.item = item
        self.labels: dict[str, str] = meta.get("labels") or {}
        self.annotations: dict[str, str] = meta.get("annotations") or {}
        self.node: str | None = item["spec"].get("nodeName")
        self.terminating = "deletionTimestamp" in meta

    @property
    def template_hash(self) -> str:
        return self.labels.get(HASH_LABEL) or self.template.digest

    @property
    def active(self) -> bool:
        """Whether the pod counts towards its owner's replicas, because it is neither finished nor terminating."""
        return not self.terminating and self.phase not in (Phase.SUCCEEDED, Phase.FAILED)

    @property
    def running(self) -> bool:
        """Whether the container is running, as last reported by the kubelet."""
        return self.state is ContainerState.RUNNING

    def is_available(self, now: float, min_ready_seconds: float) -> bool:
        """Return whether the pod has been Ready for at least ``min_ready_seconds``."""
        if not self.ready or self.ready_since is None:
            return False
        return min_ready_seconds <= 0 or now - self.ready_since >= min_ready_seconds - 1e-9


@dataclass(slots=True, eq=False)
class ReplicaSet:
    """A ReplicaSet of a Deployment.

    ``desired`` and ``maximum`` record the Deployment's replica count at the last resize, without and with ``maxSurge``.
    Kubernetes keeps them in annotations and uses them for proportional scaling. ``revision`` is the rollout revision.
    ``is_rolled`` is true if a rollout made the last resize, and false if a change of the replica count did.
    ``min_ready_seconds`` follows the Deployment's value only while the ReplicaSet has the current template.
    """

    name: str
    deployment: str
    template: Template
    replicas: int
    created: float
    revision: int
    serial: int
    desired: int = 0
    maximum: int = 0
    is_rolled: bool = False
    min_ready_seconds: float = 0

    @property
    def template_hash(self) -> str:
        return self.template.digest

    @property
    def uid(self) -> str:
        return uid("ReplicaSet", self.name, self.created)


class Workload:
    """The controllers' view of a Deployment or DaemonSet. ``item`` is the current object.

    The controller maintains ``status`` and ``observed_generation``, which is the last ``generation`` that it processed.
    ``first_template`` is the template that the workload was created with.
    """

    paused = False
    replicas = 0
    """The desired number of pods."""

    def __init__(self, item: Object, name: str, template: Template) -> None:
        self.name = name
        self.uid: str = item["metadata"]["uid"]
        self.created = parse_timestamp(item["metadata"]["creationTimestamp"])
        self.first_template = template
        self.observed_generation = 0
        self.status = WorkloadStatus()
        self._init_containers_by_digest: dict[str, list[str]] = {}
        self.read(item, self.resolve_collision(template))

    def resolve_collision(self, template: Template) -> Template:
        """Return a newly parsed ``template`` with a hash that no other template of this workload has had."""
        earlier = self._init_containers_by_digest.setdefault(template.digest, [])
        if template.init_containers not in earlier:
            earlier.append(template.init_containers)
        return replace(template, collisions=earlier.index(template.init_containers))

    def read(self, item: Object, template: Template) -> None:
        """Refresh the attributes from ``item``, the latest version of the object, and from its parsed ``template``."""
        spec = item["spec"]
        strategy = spec.get("strategy") or spec.get("updateStrategy") or {}
        rolling = strategy.get("rollingUpdate") or {}
        self.item = item
        self.template = template
        self.generation: int = item["metadata"]["generation"]
        self.min_ready_seconds: float = spec.get("minReadySeconds", 0)
        self.strategy: str = strategy["type"]
        self.surge: int | str = rolling.get("maxSurge", 0)
        self.unavailable: int | str = rolling.get("maxUnavailable", 1)

    @property
    def app(self) -> str:
        return self.template.app

    @property
    def env(self) -> dict[str, str]:
        return dict(self.template.env)

    @property
    def template_hash(self) -> str:
        return self.template.digest

    @property
    def max_surge(self) -> int:
        """``maxSurge`` as a number of pods. Percentages are rounded up."""
        return resolve_int_or_percent(self.surge, self.replicas, up=True)

    @property
    def max_unavailable(self) -> int:
        return resolve_int_or_percent(self.unavailable, self.replicas, up=True)


class Deployment(Workload):
    """The controllers' view of a Deployment.

    ``last_progress_at`` is the time when the rollout last made progress, and ``complete`` is whether it has finished.
    ``was_paused`` is whether the Deployment was paused at the controller's last sync.
    """

    def __init__(self, item: Object, name: str, template: Template) -> None:
        self.last_progress_at = 0.0
        self.complete = self.was_paused = False
        super().__init__(item, name, template)

    def read(self, item: Object, template: Template) -> None:
        """Refresh the attributes from ``item``, the latest version of the Deployment, and its parsed ``template``."""
        super().read(item, template)
        self.replicas = item["spec"]["replicas"]
        self.paused = item["spec"].get("paused", False)
        self.progress_deadline: float = item["spec"]["progressDeadlineSeconds"]

    @property
    def max_unavailable(self) -> int:
        """``maxUnavailable`` as a number of pods, at most ``replicas``.

        Percentages are rounded down. If this and ``max_surge`` would both be 0 in a rolling update, the value is 1.
        """
        if self.strategy == "Recreate":
            return 0
        unavailable = resolve_int_or_percent(self.unavailable, self.replicas, up=False)
        if unavailable == 0 and self.max_surge == 0:
            unavailable = 1
        return min(unavailable, self.replicas)


class DaemonSet(Workload):
    """The controllers' view of a DaemonSet. ``replicas`` is the number of matching nodes."""


def owner_reference(owner: Workload | ReplicaSet) -> Object:
    """Return the ``ownerReferences`` entry that points to ``owner``."""
    identity = {
        "apiVersion": "apps/v1",
        "kind": type(owner).__name__,
        "name": owner.name.rpartition("/")[2],
        "uid": owner.uid,
    }
    return {**identity, "blockOwnerDeletion": True, "controller": True}


def resolve_int_or_percent(value: int | str, of: int, *, up: bool) -> int:
    """Convert ``value``, a count or a percentage such as ``"25%"``, to a number of pods.

    A percentage refers to the total ``of``, and is rounded up if ``up`` is true. Raise ValueError for an invalid value.
    """
    if isinstance(value, int):
        number = value
    else:
        digits = value.removesuffix("%")
        if digits == value or not digits.isdigit():
            raise ValueError(f"invalid value {value!r}: must be an integer or a percentage (e.g '5%')")
        number = -(-int(digits) * of // 100) if up else int(digits) * of // 100
    if number < 0:
        raise ValueError(f"invalid value {value!r}: must be non-negative")
    return number


def pin_to_node(spec: Object, node: str) -> Object:
    """Return a pod spec with the node affinity that the DaemonSet controller uses to pin it to ``node``."""
    terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}]
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    return {**spec, "affinity": (spec.get("affinity") or {}) | affinity}


def pinned_node(spec: Object) -> str | None:
    """Return the node that :func:`pin_to_node` assigned to the pod spec, or None."""
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    terms: Sequence[Object] = (affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or {}).get(
        "nodeSelectorTerms"
    ) or ({},)
    fields = terms[0].get("matchFields")
    return fields[0]["values"][0] if fields else None


def container_env(pod: Pod) -> dict[str, str]:
    """Return the container's environment: the template's variables plus those from the downward API."""
    address = pod.address or ""
    return {**pod.env, "POD_IP": address, "POD_IPS": address, "POD_NAME": pod.name}


NEW_POD_STATUS: Object = {"phase": "Pending", "qosClass": "BestEffort"}


def pod_status(pod: Pod) -> Object:
    """Build the ``status`` of a pod that is either bound to a node or unschedulable."""
    created = format_timestamp(pod.created)
    status: Object = {**NEW_POD_STATUS, "phase": pod.phase.value}
    status |= {"reason": pod.pod_reason} if pod.pod_reason else {}
    if pod.node is None:
        text = "no nodes are available: none satisfies the pod's node affinity, tolerations and anti-affinity rules."
        return status | {"conditions": [_pod_condition("PodScheduled", False, created, "Unschedulable", text)]}
    since = format_timestamp(pod.ready_since) if pod.ready_since is not None else created
    unready_reason = () if pod.ready else ("ContainersNotReady", "containers with unready status")
    if init_containers := pod.item["spec"].get("initContainers"):
        status["initContainerStatuses"] = [_init_container_status(container, created) for container in init_containers]
    return {
        **status,
        "conditions": [
            _pod_condition("Initialized", True, created),
            _pod_condition("Ready", pod.ready, since, *unready_reason),
            _pod_condition("ContainersReady", pod.ready, since, *unready_reason),
            _pod_condition("PodScheduled", True, created),
        ],
        "hostIP": pod.address,
        "podIP": pod.address,
        "podIPs": [{"ip": pod.address}],
        "startTime": created,
        "containerStatuses": [_container_status(pod, container) for container in pod.item["spec"]["containers"]],
    }


def _pod_condition(kind: str, is_true: bool, since: str, reason: str = "", message: str = "") -> Object:
    condition = {"type": kind, "status": str(is_true), "lastTransitionTime": since}
    return condition | ({"reason": reason, "message": message} if reason else {})


def _init_container_status(container: Object, finished: str) -> Object:
    """Build the status of an init container. In the model, it succeeds immediately."""
    return {
        "image": container.get("image", ""),
        "imageID": container.get("image", ""),
        "lastState": {},
        "name": container["name"],
        "ready": True,
        "restartCount": 0,
        "state": {"terminated": {"exitCode": 0, "reason": "Completed", "finishedAt": finished}},
    }


def _container_status(pod: Pod, container: Object) -> Object:
    started = format_timestamp(pod.started if pod.started is not None else pod.created)
    code = pod.last_exit or 0
    ended = {"exitCode": code, "reason": "Error" if code else "Completed", "finishedAt": started}
    state: Object = {"waiting": {"reason": pod.reason or "ContainerCreating"}}
    if pod.state is ContainerState.RUNNING:
        state = {"running": {"startedAt": started}}
    elif pod.state is ContainerState.TERMINATED:
        state = {"terminated": ended}
    return {
        "containerID": f"containerd://{pod.item['metadata']['uid'].replace('-', '')}{pod.restarts}",
        "image": container.get("image", ""),
        "imageID": container.get("image", ""),
        "lastState": {"terminated": ended} if pod.restarts else {},
        "name": container["name"],
        "ready": pod.ready,
        "restartCount": pod.restarts,
        "started": pod.state is ContainerState.RUNNING,
        "state": state,
    }
