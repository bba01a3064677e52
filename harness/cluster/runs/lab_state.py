"""The state that only a lab can report: the servers that a procedure cannot query, and the reasons why pods stopped."""

from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import NamedTuple

from harness.cluster import ClusterView
from harness.cluster.runs.events import Event


def with_lab_reports(view: ClusterView) -> ClusterView:
    """Return ``view`` with the lab's own reports in place of the queries that failed because of a stopped kubelet.

    Without them, a property would count a voting member as down, and report a quorum loss that did not happen.
    """
    if not view.lab_reports:
        return view
    reports = {(report.database, report.node): report for report in (*view.reports, *view.lab_reports)}
    return replace(view, reports=tuple(reports.values()), lab_reports=())


class StopReason(Enum):
    """The reason why Kubernetes deleted a pod or restarted its container. The values are those of ``fake_kube``."""

    ROLLOUT = "rollout"
    SCALE_DOWN = "scale-down"
    REQUEST = "request"
    NODE_LOST = "node-lost"
    NODE_AFFINITY = "node-affinity"
    LIVENESS = "liveness"
    EXITED = "exited"

    @property
    def is_requested(self) -> bool:
        """Whether a change to the cluster stopped the pod, instead of a failure of the pod or its node."""
        return self not in (StopReason.NODE_LOST, StopReason.LIVENESS, StopReason.EXITED)


class PodStop(NamedTuple):
    """A stop of the ovn-central pod on ``node``. ``at`` is in seconds on the executor's clock."""

    at: float
    node: str
    reason: StopReason


class CheckerActionKind(Enum):
    """The actions of Kube-OVN's leader checker that a cluster view does not show."""

    DELETE_DATABASE = auto()
    """It deletes a database file, because NODE_IPS lists more servers than the cluster has."""
    EXIT = auto()
    """It exits, which ends its container."""
    KICK = auto()
    """It kicks a stale member whose node has rejoined with a new server ID."""


@dataclass(frozen=True)
class CheckerAction:
    """An action of the leader checker on ``host``. ``at`` is in seconds on the executor's clock."""

    at: float
    kind: CheckerActionKind
    host: str
    description: str

    @property
    def event(self) -> Event:
        """The entry for an event log."""
        return Event(self.at, self.description)
