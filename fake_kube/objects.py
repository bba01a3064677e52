"""What controllers read of the objects that the modelled API server keeps.

It belongs to :class:`fake_kube.cluster.Cluster`; others only read it. Times are seconds on the cluster's clock.
"""

from __future__ import annotations

import hashlib
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from enum import Enum
from functools import lru_cache
from typing import Any

Object = dict[str, Any]

APP_LABEL = "app"
HASH_LABEL = "pod-template-hash"
REVISION_LABEL = "controller-revision-hash"
"""The same, on the pods of a DaemonSet."""
DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
CONTROL_PLANE_LABEL = "node-role.kubernetes.io/control-plane"


ZERO = datetime(2026, 1, 1, tzinfo=UTC)
"""What the strings say when the cluster's clock shows 0."""

SECOND = timedelta(seconds=1)


@lru_cache(maxsize=256)
def stamp(at: float) -> str:
    """``at``, seconds on the cluster's clock, as the API writes it: here with microseconds, so that nothing is lost."""
    return f"{(ZERO + timedelta(microseconds=round(at * 1e6))).isoformat(timespec='microseconds')[:26]}Z"


def moment(text: str) -> float:
    """The reverse of :func:`stamp`, to the microsecond."""
    return (datetime.fromisoformat(text) - ZERO) / SECOND


class KubeError(Exception):
    """A request that the API server or kubectl refuses; the text is what kubectl prints."""


class Phase(Enum):
    PENDING = "Pending"
    RUNNING = "Running"
    SUCCEEDED = "Succeeded"
    FAILED = "Failed"


class State(Enum):
    """State of a pod's one container."""

    WAITING = "waiting"
    RUNNING = "running"
    TERMINATED = "terminated"


class Tolerance(Enum):
    """What a pod tolerates: nothing, every NoSchedule taint (cordon, unreachable), or every taint (no eviction)."""

    NOTHING = "nothing"
    NO_SCHEDULE = "no-schedule"
    EVERYTHING = "everything"


@dataclass(frozen=True, slots=True)
class ProbeSpec:
    """A probe. Seconds, except ``failures`` (failureThreshold)."""

    period: float = 15.0
    failures: int = 3
    initial_delay: float = 0.0
    timeout: float = 45.0

    def __post_init__(self) -> None:
        """15 and 15.0 are equal, and so must be what is read from them: the digest of a template."""
        for name in ("period", "initial_delay", "timeout"):
            object.__setattr__(self, name, float(getattr(self, name)))


@dataclass(frozen=True, slots=True)
class Selector:
    """Where a pod may run: every key needs one of its values, or any value when the tuple is empty (``Exists``).

    nodeSelector and required nodeAffinity decide alike; both are looked at when a pod is scheduled and when a kubelet
    starts, never in between.
    """

    terms: tuple[tuple[str, tuple[str, ...]], ...] = ()
    affinity: bool = False

    def matches(self, labels: Mapping[str, str]) -> bool:
        return all(key in labels and (not values or labels[key] in values) for key, values in self.terms)


@dataclass(frozen=True, slots=True)
class Template:
    """A pod template: everything that makes a new ReplicaSet when it changes."""

    app: str
    env: tuple[tuple[str, str], ...] = ()
    selector: Selector = Selector()
    spread_hosts: bool = False
    tolerance: Tolerance = Tolerance.EVERYTHING
    readiness: ProbeSpec | None = None
    liveness: ProbeSpec | None = None
    item: Object = field(default_factory=dict, repr=False, compare=False)
    """The template as somebody has written it."""
    more: str = field(default="", repr=False)
    """What else tells it apart from the template that its workload began with."""
    digest: str = field(init=False, repr=False, compare=False)
    """A stable stand-in for pod-template-hash: ten characters of the alphabet that Kubernetes uses."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "digest", stable_name(repr(self) + self.more, 10))


def stable_name(text: str, length: int) -> str:
    """``length`` characters that depend on ``text`` alone."""
    alphabet = "bcdfghjklmnpqrstvwxz2456789"
    return "".join(alphabet[byte % len(alphabet)] for byte in hashlib.sha256(text.encode()).digest()[:length])


@lru_cache(maxsize=4096)
def uid(*words: object) -> str:
    """An id that stays the same as long as the object does."""
    return str(uuid.uuid5(uuid.NAMESPACE_OID, "/".join(map(str, words))))


@dataclass(frozen=True, slots=True)
class Status:
    """Counts as in a workload's ``status``: pods being deleted and Failed pods do not count.

    ``desired`` is ``spec.replicas``, or the nodes that a DaemonSet should run on.
    """

    desired: int = 0
    current: int = 0
    updated: int = 0
    ready: int = 0
    available: int = 0


class Node:
    """What controllers read of a Node object. ``item`` is the object as it is now.

    ``ready`` is what the API server says; whether the machine runs is ``alive`` (not visible to kubectl). A ``tainted``
    node takes only pods that tolerate everything or cordons; one that is ``evicting`` none but the first.
    """

    __slots__ = ("address", "alive", "evicting", "item", "labels", "name", "ready", "tainted", "unschedulable")

    def __init__(self, item: Object) -> None:
        self.alive = True
        self.read(item)

    def read(self, item: Object) -> None:
        meta, spec, status = item["metadata"], item["spec"], item["status"]
        effects = [taint["effect"] for taint in spec.get("taints", ())]
        self.item = item
        self.name: str = meta["name"]
        self.labels: dict[str, str] = meta["labels"]
        self.unschedulable: bool = spec.get("unschedulable", False)
        self.tainted = "NoSchedule" in effects
        self.evicting = "NoExecute" in effects
        self.address: str = next(one["address"] for one in status["addresses"] if one["type"] == "InternalIP")
        self.ready = any(one["type"] == "Ready" and one["status"] == "True" for one in status["conditions"])


class Pod:
    """What controllers read of a Pod, which has one container. ``item`` is the object as it is now.

    ``owner`` is its ReplicaSet or DaemonSet, ``controller`` its Deployment or DaemonSet, ``target`` the node for which
    a DaemonSet has made it. A pod that somebody has made by hand has none of them, and no ``app``. Outside Kube-OVN's
    namespace all these names begin with ``NAMESPACE/``.

    The status is its kubelet's, from ``address`` on. ``reason`` is the container's: ``ContainerCreating``,
    ``CrashLoopBackOff``, ``Completed`` or ``Error``; ``pod_reason`` the pod's (``NodeAffinity`` when a kubelet refused
    it). ``ready_since`` is the Ready condition's lastTransitionTime, also of a change to False; None before the first.
    ``last_exit`` is the exit code of the container's last life (143 after a signal).
    """

    def __init__(self, item: Object, name: str, template: Template, controller: str) -> None:
        owner = item["metadata"]["ownerReferences"][0] if controller else {"kind": "", "name": ""}
        self.name = name
        self.template = template
        self.controller = controller
        self.owner_kind: str = owner["kind"]
        space = name[: name.find("/") + 1]
        self.owner: str = space + owner["name"] if controller else ""
        self.app = space + template.app if controller else ""
        self.env = dict(template.env)
        self.created = moment(item["metadata"]["creationTimestamp"])
        self.serial = int(item["metadata"]["resourceVersion"])
        self.target = target(item["spec"])
        self.address: str | None = None
        self.phase = Phase.PENDING
        self.ready = False
        self.ready_since: float | None = None
        self.restarts = 0
        self.state = State.WAITING
        self.reason = ""
        self.pod_reason = ""
        self.started: float | None = None
        self.last_exit: int | None = None
        self.read(item)

    def read(self, item: Object) -> None:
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
        """Counts for its owner: neither finished nor being deleted."""
        return not self.terminating and self.phase not in (Phase.SUCCEEDED, Phase.FAILED)

    @property
    def running(self) -> bool:
        """Its container's processes run, as far as the kubelet knows."""
        return self.state is State.RUNNING

    def available(self, now: float, min_ready_seconds: float) -> bool:
        """Ready for at least ``min_ready_seconds``."""
        if not self.ready or self.ready_since is None:
            return False
        return min_ready_seconds <= 0 or now - self.ready_since >= min_ready_seconds - 1e-9


@dataclass(slots=True, eq=False)
class ReplicaSet:
    """``desired`` and ``maximum`` are the annotations that proportional scaling reads; ``revision`` the rollout's."""

    name: str
    deployment: str
    template: Template
    replicas: int
    created: float
    revision: int
    serial: int
    desired: int = 0
    maximum: int = 0

    @property
    def template_hash(self) -> str:
        return self.template.digest

    @property
    def uid(self) -> str:
        return uid("ReplicaSet", self.name, self.created)


class Workload:
    """What controllers read of a Deployment or a DaemonSet. ``item`` is the object as it is now.

    ``status`` and ``observed`` are the controller's; ``observed`` follows ``generation`` when it has seen a change.
    ``first`` is the template that the workload began with.
    """

    paused = False
    replicas = 0
    """As many pods should run."""

    def __init__(self, item: Object, name: str, template: Template) -> None:
        self.name = name
        self.uid: str = item["metadata"]["uid"]
        self.created = moment(item["metadata"]["creationTimestamp"])
        self.first = template
        self.observed = 0
        self.status = Status()
        self.read(item, template)

    def read(self, item: Object, template: Template) -> None:
        spec = item["spec"]
        how = spec.get("strategy") or spec.get("updateStrategy") or {}
        rolling = how.get("rollingUpdate") or {}
        self.item = item
        self.template = template
        self.generation: int = item["metadata"]["generation"]
        self.min_ready_seconds: float = spec.get("minReadySeconds", 0)
        self.strategy: str = how["type"]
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
        """Whole pods: percents are rounded up."""
        return resolve(self.surge, self.replicas, up=True)

    @property
    def max_unavailable(self) -> int:
        return resolve(self.unavailable, self.replicas, up=True)


class Deployment(Workload):
    """``progressed`` is when the rollout last got on, ``complete`` whether it has ended, ``held`` whether it was paused
    when its controller looked last."""

    def __init__(self, item: Object, name: str, template: Template) -> None:
        self.progressed = 0.0
        self.complete = self.held = False
        super().__init__(item, name, template)

    def read(self, item: Object, template: Template) -> None:
        super().read(item, template)
        self.replicas = item["spec"]["replicas"]
        self.paused = item["spec"].get("paused", False)
        self.progress_deadline: float = item["spec"]["progressDeadlineSeconds"]

    @property
    def max_unavailable(self) -> int:
        """Whole pods: percents are rounded down; 1 when both would be 0, never more than the replicas."""
        if self.strategy == "Recreate":
            return 0
        unavailable = resolve(self.unavailable, self.replicas, up=False)
        if unavailable == 0 and self.max_surge == 0:
            unavailable = 1
        return min(unavailable, self.replicas)


class DaemonSet(Workload):
    """``replicas`` are the nodes that match."""


def reference(owner: Workload | ReplicaSet) -> Object:
    """An entry of ``ownerReferences``."""
    named = {
        "apiVersion": "apps/v1",
        "kind": type(owner).__name__,
        "name": owner.name.rpartition("/")[2],
        "uid": owner.uid,
    }
    return {**named, "blockOwnerDeletion": True, "controller": True}


def resolve(value: int | str, of: int, *, up: bool) -> int:
    """Pods meant by ``value`` (pods, or a percentage like ``"25%"``) among ``of``. Raises ValueError for nonsense."""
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


def pinned(spec: Object, node: str) -> Object:
    """The spec of a pod with the affinity by which a DaemonSet's controller sends it to its node."""
    terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}]
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    return {**spec, "affinity": (spec.get("affinity") or {}) | affinity}


def target(spec: Object) -> str | None:
    """The node to which :func:`pinned` sends a pod."""
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    terms: Sequence[Object] = (affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or {}).get(
        "nodeSelectorTerms"
    ) or ({},)
    fields = terms[0].get("matchFields")
    return fields[0]["values"][0] if fields else None


def container_env(pod: Pod) -> dict[str, str]:
    """What the container sees: the template's variables, and the variables that Kubernetes fills in from the pod's
    status."""
    address = pod.address or ""
    return {**pod.env, "POD_IP": address, "POD_IPS": address, "POD_NAME": pod.name}


NEW_POD: Object = {"phase": "Pending", "qosClass": "BestEffort"}


def pod_status(pod: Pod) -> Object:
    """What the object says of a pod that is bound to a node, or that no node takes."""
    created = stamp(pod.created)
    status: Object = {**NEW_POD, "phase": pod.phase.value}
    status |= {"reason": pod.pod_reason} if pod.pod_reason else {}
    if pod.node is None:
        text = "no node is available: they don't match or have one."
        return status | {"conditions": [_condition("PodScheduled", False, created, "Unschedulable", text)]}
    since = stamp(pod.ready_since) if pod.ready_since is not None else created
    why = () if pod.ready else ("ContainersNotReady", "containers with unready status")
    return {
        **status,
        "conditions": [
            _condition("Initialized", True, created),
            _condition("Ready", pod.ready, since, *why),
            _condition("ContainersReady", pod.ready, since, *why),
            _condition("PodScheduled", True, created),
        ],
        "hostIP": pod.address,
        "podIP": pod.address,
        "podIPs": [{"ip": pod.address}],
        "startTime": created,
        "containerStatuses": [_container(pod, container) for container in pod.item["spec"]["containers"]],
    }


def _condition(kind: str, holds: bool, since: str, reason: str = "", message: str = "") -> Object:
    found = {"type": kind, "status": str(holds), "lastTransitionTime": since}
    return found | ({"reason": reason, "message": message} if reason else {})


def _container(pod: Pod, container: Object) -> Object:
    started = stamp(pod.started if pod.started is not None else pod.created)
    code = pod.last_exit or 0
    ended = {"exitCode": code, "reason": "Error" if code else "Completed", "finishedAt": started}
    state: Object = {"waiting": {"reason": pod.reason or "ContainerCreating"}}
    if pod.state is State.RUNNING:
        state = {"running": {"startedAt": started}}
    elif pod.state is State.TERMINATED:
        state = {"terminated": ended}
    return {
        "containerID": f"containerd://{pod.item['metadata']['uid'].replace('-', '')}{pod.restarts}",
        "image": container.get("image", ""),
        "imageID": container.get("image", ""),
        "lastState": {"terminated": ended} if pod.restarts else {},
        "name": container["name"],
        "ready": pod.ready,
        "restartCount": pod.restarts,
        "started": pod.state is State.RUNNING,
        "state": state,
    }
