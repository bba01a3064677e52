"""Generate API objects on demand from the state of the simulated Kubernetes.

Its event log becomes the Event objects that controllers and kubelets would create.
"""

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from fake_kube.api import Event
from fake_kube.cluster import Cluster
from fake_kube.deployment import REVISION_ANNOTATION
from fake_kube.objects import (
    HASH_LABEL,
    REVISION_LABEL,
    Object,
    format_timestamp,
    owner_reference,
    parse_timestamp,
    uid,
)
from harness.emulator.clock import LabClock

LAST_APPLIED_ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration"

MAX_EVENTS = 500
"""The maximum number of Events to keep. The oldest are dropped first."""


class DerivedObjects:
    """Builds the API objects that the simulation does not store, such as ReplicaSets and Leases.

    Each public method yields all objects of one kind.
    """

    def __init__(self, cluster: Cluster, times: LabClock) -> None:
        self._kube = cluster
        self._clock = times
        self._history: dict[str, dict[str, tuple[float, Object]]] = {}
        """For each DaemonSet, its templates by hash with the time they were first seen, oldest first."""
        self._annotations: dict[str, Object] = {}
        """For each ReplicaSet, the annotations that its Deployment had when the ReplicaSet was the current one."""

    def _build_metadata(self, kind: str, name: str, created: float, labels: Mapping[str, str] | None = None) -> Object:
        namespace, short = self._kube.split_key(name)
        meta = {"name": short, "namespace": namespace, "uid": uid(kind, name, created)}
        return {**meta, "creationTimestamp": format_timestamp(created), **({"labels": labels} if labels else {})}

    def replicasets(self) -> Iterator[Object]:
        for replicaset in self._kube.replicasets.values():
            template = replicaset.template.item
            labels = {**(template["metadata"].get("labels") or {}), HASH_LABEL: replicaset.template_hash}
            pods = [pod for pod in self._kube.pods.values() if pod.owner == replicaset.name and pod.active]
            annotations = {
                "desired-replicas": replicaset.desired,
                "max-replicas": replicaset.maximum,
                "revision": replicaset.revision,
            }
            prefix, owner = REVISION_ANNOTATION.rpartition("/")[0], self._kube.deployments.get(replicaset.deployment)
            meta = self._build_metadata("ReplicaSet", replicaset.name, replicaset.created, labels) | {"generation": 1}
            selector, wait = {"matchLabels": labels}, replicaset.min_ready_seconds
            if owner is not None:
                meta["ownerReferences"] = [owner_reference(owner)]
                selector = owner.item["spec"]["selector"]
                if owner.template_hash == replicaset.template_hash:
                    self._annotations[replicaset.uid] = owner.item["metadata"].get("annotations") or {}
            copied = {
                key: text
                for key, text in self._annotations.get(replicaset.uid, {}).items()
                if key != LAST_APPLIED_ANNOTATION
            }
            meta["annotations"] = copied | {f"{prefix}/{name}": str(number) for name, number in annotations.items()}
            counts = {"fullyLabeledReplicas": len(pods), "readyReplicas": sum(pod.ready for pod in pods)}
            counts |= {
                "availableReplicas": sum(pod.is_available(self._kube.now(), wait) for pod in pods),
                "observedGeneration": 1,
            }
            yield {
                "apiVersion": "apps/v1",
                "kind": "ReplicaSet",
                "metadata": meta,
                "spec": {
                    "replicas": replicaset.replicas,
                    **({"minReadySeconds": wait} if wait else {}),
                    "selector": selector
                    | {"matchLabels": selector.get("matchLabels", {}) | {HASH_LABEL: replicaset.template_hash}},
                    "template": {**template, "metadata": {**template["metadata"], "labels": labels}},
                },
                "status": {"replicas": len(pods), **{name: number for name, number in counts.items() if number}},
            }

    def controller_revisions(self) -> Iterator[Object]:
        """Yield the ControllerRevisions that ``rollout history`` and ``rollout undo`` read for DaemonSets.

        If a DaemonSet returns to an earlier pod template, that template becomes the newest revision.
        """
        for daemonset in self._kube.daemonsets.values():
            history = self._history.setdefault(daemonset.uid, {})
            if not history or [*history][-1] != daemonset.template_hash:
                history.pop(daemonset.template_hash, None)
                history[daemonset.template_hash] = self._kube.now(), daemonset.template.item
            for number, (digest, (at, template)) in enumerate(history.items(), start=1):
                labels = {**template["metadata"]["labels"], REVISION_LABEL: digest}
                meta = self._build_metadata("ControllerRevision", f"{daemonset.name}-{digest}", at, labels)
                yield {
                    "apiVersion": "apps/v1",
                    "kind": "ControllerRevision",
                    "metadata": {**meta, "ownerReferences": [owner_reference(daemonset)]},
                    "data": {"spec": {"template": {**template, "$patch": "replace"}}},
                    "revision": number,
                }

    def per_namespace(self, kind: str, name: str, **rest: Object) -> Iterator[Object]:
        """Yield an object of the given ``kind`` and ``name`` for each namespace that is not terminating.

        Kubernetes creates such objects automatically, for example the ``default`` ServiceAccount.
        """
        for namespace in self._kube.store.list("Namespace"):
            if "deletionTimestamp" not in (meta := namespace["metadata"]):
                metadata = self._build_metadata(
                    kind, f"{meta['name']}/{name}", parse_timestamp(meta["creationTimestamp"])
                )
                yield {"apiVersion": "v1", "kind": kind, "metadata": metadata, **rest}

    def leases(self) -> Iterator[Object]:
        """Yield the node Leases, which kubelets renew every ten seconds."""
        for node in self._kube.nodes.values():
            meta = self._build_metadata("Lease", node.name, 0.0) | {"namespace": "kube-node-lease"}
            renewed = self._kube.now() // 10 * 10
            # A node is marked NotReady one grace period after its last renewal, so derive the renewal time from that.
            if not node.alive or self._kube.is_kubelet_stopped(node.name):
                marked_at = parse_timestamp(node.item["status"]["conditions"][-1]["lastTransitionTime"])
                renewed = max(marked_at - self._kube.kubernetes.node_grace_period, 0.0)
            when = self._clock.stamp(renewed).replace("Z", ".000000Z")
            spec = {"holderIdentity": node.name, "leaseDurationSeconds": 40, "renewTime": when}
            yield {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": meta, "spec": spec}


class EventDetails(NamedTuple):
    """An event with its Kubernetes reason and message. ``about`` is the kind and name of the involved object."""

    about: tuple[str, str]
    reason: str
    message: str
    source: str
    warning: bool = False


class Events:
    """The Event objects for the event log of ``cluster``. As in Kubernetes, a repeated event increments ``count``."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._trace_offset = 0
        self._events: dict[EventDetails, Object] = {}

    def objects(self) -> list[Object]:
        """Process the new entries of the cluster's event log, and return the current Events, oldest first."""
        for event in self._cluster.events[self._trace_offset :]:
            details = self._to_event_details(event)
            if details is not None:
                before = self._events.pop(details, None) or self._create_event(details, event.at)
                self._events[details] = {
                    **before,
                    "count": before["count"] + 1,
                    "lastTimestamp": format_timestamp(event.at),
                }
        self._trace_offset = len(self._cluster.events)
        for details in list(self._events)[:-MAX_EVENTS]:
            del self._events[details]
        return list(self._events.values())

    def _create_event(self, details: EventDetails, at: float) -> Object:
        """Create an Event with a count of 0. If the involved object no longer exists, use its name as the UID."""
        (kind, key), cluster = details.about, self._cluster
        namespace, name = ("default", key) if kind == "Node" else cluster.split_key(key)
        involved = {
            "apiVersion": "apps/v1" if kind in _APPS_GROUP_KINDS else "v1",
            "kind": kind,
            "name": name,
            "uid": key,
        }
        involved |= {"namespace": namespace} if kind != "Node" else {}
        if kind == "ReplicaSet":
            involved["uid"] = cluster.replicasets[key].uid if key in cluster.replicasets else key
        elif item := cluster.store.find(kind, *cluster.split_key(key)):
            involved["uid"] = item["metadata"]["uid"]
        digits = uid(*details.about, details.reason, details.message, at).replace("-", "")
        meta = {"name": f"{name}.{digits[:16]}", "namespace": namespace, "uid": uid("Event", digits)}
        return {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {**meta, "creationTimestamp": format_timestamp(at)},
            "involvedObject": involved,
            "reason": details.reason,
            "message": details.message,
            "source": {"component": details.source},
            "reportingComponent": details.source,
            "reportingInstance": "",
            "firstTimestamp": format_timestamp(at),
            "eventTime": None,
            "count": 0,
            "type": "Warning" if details.warning else "Normal",
        }

    def _to_event_details(self, event: Event) -> EventDetails | None:
        first, _, rest = event.text.partition(" ")
        pod = "Pod", first.removesuffix(":")
        match event.kind:
            case "Created":
                owner = first.rpartition("-")[0]  # Infer the owner from the name in case the pod was deleted.
                kind = "DaemonSet" if owner in self._cluster.daemonsets else "ReplicaSet"
                if (existing := self._cluster.pods.get(first)) is not None:
                    kind, owner = existing.owner_kind, existing.owner
                if not owner:
                    return None
                return EventDetails(
                    (kind, owner), "SuccessfulCreate", f"Created pod: {first}", f"{kind.lower()}-controller"
                )
            case "Scheduled":
                where = rest.removeprefix("on ")
                message = f"Successfully assigned {'/'.join(self._cluster.split_key(first))} to {where}"
                return EventDetails(pod, "Scheduled", message, "default-scheduler")
            case "FailedScheduling":
                return EventDetails(pod, event.kind, f"{rest}.", "default-scheduler", True)
            case "ScalingReplicaSet":
                owner = re.sub(r"-[a-z0-9]+$", "", rest.split()[-3])
                return EventDetails(("Deployment", owner), event.kind, event.text, "deployment-controller")
            case "NodeReady" | "NodeNotReady":
                message = f"Node {first} status is now: {event.kind}"
                return EventDetails(("Node", first), event.kind, message, "node-controller")
            case "Cordon" | "Uncordon":
                status = "NodeNotSchedulable" if event.kind == "Cordon" else "NodeSchedulable"
                return EventDetails(("Node", first), status, f"Node {first} status is now: {status}", "kubelet")
        if event.kind in _POD_EVENTS:
            reason, message, warning = _POD_EVENTS[event.kind]
            return EventDetails(pod, reason, message or rest, "kubelet", warning)
        return None


_APPS_GROUP_KINDS = ("Deployment", "ReplicaSet", "DaemonSet")
_POD_EVENTS = {
    "Deleting": ("Killing", "Stopping container", False),
    "Started": ("Started", "Started container", False),
    "CrashLoopBackOff": ("BackOff", "Back-off restarting failed container", True),
    "Unhealthy": ("Unhealthy", "Liveness probe failed", True),
    "NotReady": ("Unhealthy", "Readiness probe failed", True),
    "NodeAffinity": ("NodeAffinity", "", True),
}
"""The reason, message and warning flag for each simulated pod event. An empty message selects the event's own text."""
