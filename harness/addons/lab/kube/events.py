"""Convert the trace of the simulated Kubernetes to the Event objects that controllers and kubelets would create."""

from __future__ import annotations

import re
from typing import NamedTuple

from fake_kube.api import Event
from fake_kube.cluster import Cluster
from fake_kube.objects import Object, stamp, uid

KEPT = 500
"""The maximum number of Events to keep. The oldest are dropped first."""


class Told(NamedTuple):
    """An event with its Kubernetes reason and message. ``about`` is the kind and name of the involved object."""

    about: tuple[str, str]
    reason: str
    message: str
    source: str
    warning: bool = False


class Events:
    """The Events for the trace of ``cluster``. As in Kubernetes, a repeated event increments ``count``."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._read = 0
        self._found: dict[Told, Object] = {}

    def objects(self) -> list[Object]:
        """Process new trace entries and return the current Events, oldest first."""
        for event in self._cluster.events[self._read :]:
            told = self._told(event)
            if told is not None:
                before = self._found.pop(told, None) or self._new(told, event.at)
                self._found[told] = {**before, "count": before["count"] + 1, "lastTimestamp": stamp(event.at)}
        self._read = len(self._cluster.events)
        for told in list(self._found)[:-KEPT]:
            del self._found[told]
        return list(self._found.values())

    def _new(self, told: Told, at: float) -> Object:
        """Create an Event with a count of 0. If the involved object no longer exists, use its name as the UID."""
        (kind, known), cluster = told.about, self._cluster
        where, name = ("default", known) if kind == "Node" else cluster.place(known)
        about = {"apiVersion": "apps/v1" if kind in _APPS else "v1", "kind": kind, "name": name, "uid": known}
        about |= {"namespace": where} if kind != "Node" else {}
        if kind == "ReplicaSet":
            about["uid"] = cluster.replicasets[known].uid if known in cluster.replicasets else known
        elif found := cluster.store.find(kind, *cluster.place(known)):
            about["uid"] = found["metadata"]["uid"]
        digits = uid(*told.about, told.reason, told.message, at).replace("-", "")
        meta = {"name": f"{name}.{digits[:16]}", "namespace": where, "uid": uid("Event", digits)}
        return {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {**meta, "creationTimestamp": stamp(at)},
            "involvedObject": about,
            "reason": told.reason,
            "message": told.message,
            "source": {"component": told.source},
            "reportingComponent": told.source,
            "reportingInstance": "",
            "firstTimestamp": stamp(at),
            "eventTime": None,
            "count": 0,
            "type": "Warning" if told.warning else "Normal",
        }

    def _told(self, event: Event) -> Told | None:
        first, _, rest = event.text.partition(" ")
        pod = "Pod", first.removesuffix(":")
        match event.kind:
            case "Created":
                owner = first.rpartition("-")[0]  # Infer the owner from the name in case the pod was deleted.
                kind = "DaemonSet" if owner in self._cluster.daemonsets else "ReplicaSet"
                if (known := self._cluster.pods.get(first)) is not None:
                    kind, owner = known.owner_kind, known.owner
                if not owner:
                    return None
                return Told((kind, owner), "SuccessfulCreate", f"Created pod: {first}", f"{kind.lower()}-controller")
            case "Scheduled":
                where = rest.removeprefix("on ")
                message = f"Successfully assigned {'/'.join(self._cluster.place(first))} to {where}"
                return Told(pod, "Scheduled", message, "default-scheduler")
            case "FailedScheduling":
                return Told(pod, event.kind, f"{rest}.", "default-scheduler", True)
            case "ScalingReplicaSet":
                owner = re.sub(r"-[a-z0-9]+$", "", rest.split()[-3])
                return Told(("Deployment", owner), event.kind, event.text, "deployment-controller")
            case "NodeReady" | "NodeNotReady":
                message = f"Node {first} status is now: {event.kind}"
                return Told(("Node", first), event.kind, message, "node-controller")
            case "Cordon" | "Uncordon":
                status = "NodeNotSchedulable" if event.kind == "Cordon" else "NodeSchedulable"
                return Told(("Node", first), status, f"Node {first} status is now: {status}", "kubelet")
        if event.kind in _OF_PODS:
            reason, message, warning = _OF_PODS[event.kind]
            return Told(pod, reason, message or rest, "kubelet", warning)
        return None


_APPS = ("Deployment", "ReplicaSet", "DaemonSet")
_OF_PODS = {
    "Deleting": ("Killing", "Stopping container", False),
    "Started": ("Started", "Started container", False),
    "CrashLoopBackOff": ("BackOff", "Back-off restarting failed container", True),
    "Unhealthy": ("Unhealthy", "Liveness probe failed", True),
    "NotReady": ("Unhealthy", "Readiness probe failed", True),
    "NodeAffinity": ("NodeAffinity", "", True),
}
"""The reason, message and warning flag for each simulated pod event. An empty message selects the event's own text."""
