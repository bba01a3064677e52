"""The reasons for which Kubernetes deletes a pod or stops its container."""

from dataclasses import dataclass
from enum import Enum


class StopReason(Enum):
    ROLLOUT = "rollout"
    SCALE_DOWN = "scale-down"
    REQUEST = "request"
    """A client deleted or evicted the pod, or deleted its owner."""
    NODE_LOST = "node-lost"
    """The pod's node was unreachable for too long, or its Node object was deleted."""
    NODE_AFFINITY = "node-affinity"
    LIVENESS = "liveness"
    EXITED = "exited"
    """The container exited without a signal from the kubelet."""


@dataclass(frozen=True, slots=True)
class PodStop:
    """The decision to delete a pod or to restart its container. ``at`` is in seconds on the cluster's clock."""

    at: float
    app: str
    node: str
    reason: StopReason
