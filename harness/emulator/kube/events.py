"""Convert the simulated cluster's event log to the Event objects that controllers and kubelets would create."""

from __future__ import annotations

import re
from typing import NamedTuple

from fake_kube.api import Event
from fake_kube.cluster import Cluster
from fake_kube.objects import Object, format_timestamp, uid

MAX_EVENTS = 500
"""The maximum number of Events to keep. The oldest are dropped first."""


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
