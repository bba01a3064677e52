"""Find out whether kube-ovn-controller may hang, because nb's leader was lost without closing its connections.

The controller's health check sends an echo without a deadline, and holds a read lock of libovsdb while it waits
(``dbStatus`` in pkg/controller/controller.go). libovsdb's inactivity check needs the write lock to disconnect, so the
controller cannot move to the new leader. It stays Ready, so only the circumstances indicate the hang.
"""

from dataclasses import dataclass

from harness.cluster import ClusterView, Database, MemberStatus, Pod
from harness.cluster.addresses import host_of
from harness.cluster.kube_ovn_releases import get_controller_hang_seconds
from harness.cluster.names import CONTROLLER
from harness.cluster.northd import find_unresponsive_hosts
from harness.cluster.running_releases import find_controller_releases

_MAX_ELECTION_TIMERS = 4
"""The election timers from a leader's last message to the start of the last election, allowing for a split vote."""


@dataclass(frozen=True, slots=True)
class SuspectedHang:
    """The loss of nb's leader at ``host``, and the Ready pods of the controller that may still be connected to it.

    Attributes:
        seconds_ago: The age of the former leader's last message.
        max_seconds: The time after that message at which the controller exits by itself.
        pods: The pods that may be the active one. It is empty if the input does not list the controller's pods.
    """

    host: str
    seconds_ago: float
    max_seconds: float
    pods: tuple[Pod, ...]


def find_suspected_hang(view: ClusterView) -> SuspectedHang | None:
    """Return the hang that a recent loss of nb's leader has probably caused, or None."""
    controller = view.workload(CONTROLLER)
    if controller is None or not controller.replicas or view.leader(Database.NB) is None:
        return None
    max_seconds = max(map(get_controller_hang_seconds, find_controller_releases(view)), default=0.0)
    unresponsive = find_unresponsive_hosts(view)
    for _, status in view.statuses(Database.NB):
        for host, seconds_ago in _list_former_leaders(status):
            if host not in unresponsive or seconds_ago >= max_seconds:
                continue
            pods = view.pods_of(controller.app)
            suspects = tuple(pod for pod in pods if _may_be_connected(view, pod, host, lost_at=view.at - seconds_ago))
            if suspects or not pods:
                return SuspectedHang(host, seconds_ago, max_seconds, suspects)
    return None


def _list_former_leaders(status: MemberStatus) -> list[tuple[str, float]]:
    """Return the host and the age in seconds of each last message that this server's last election followed."""
    if status.election_started_ms is None or status.election_reason != "timeout":
        return []
    earliest_ms = status.election_started_ms + _MAX_ELECTION_TIMERS * status.election_timer
    return [
        (host_of(entry.address), entry.last_msg_ms / 1000)
        for entry in status.servers
        if entry.last_msg_ms is not None and status.election_started_ms <= entry.last_msg_ms <= earliest_ms
    ]


def _may_be_connected(view: ClusterView, pod: Pod, host: str, *, lost_at: float) -> bool:
    """Return whether ``pod`` still works, and may have been the active controller at the time ``lost_at``."""
    if not (pod.active and pod.ready) or pod.node == view.name_at(host):
        return False
    if pod.ready_since is not None and pod.ready_since > lost_at:
        return False
    lease = view.controller_lease
    return lease is None or (lease.holder == pod.name and lease.acquired_at <= lost_at)
