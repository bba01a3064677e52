"""Find the Kube-OVN releases that a workload runs or is about to run. They differ while an upgrade is unfinished."""

from __future__ import annotations

from harness.cluster import CENTRAL, DATABASES, ClusterView, Pod
from harness.cluster.kube_ovn_releases import controller_fails_after_leader_change
from harness.cluster.names import CONTROLLER
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES


def find_running_pods(view: ClusterView) -> list[Pod]:
    """Return the ovn-central pods whose servers run or can start again.

    A deleted pod stays Terminating on a dead node. It counts only if one of its servers responds.
    """
    responding = {node for database in DATABASES for node, _ in view.statuses(database)}
    return [pod for pod in view.pods_of(CENTRAL) if pod.active or (pod.terminating and pod.node in responding)]


def find_template_releases(view: ClusterView) -> tuple[str, ...]:
    """Return the release of ovn-central's template, and the one that the user specified if it differs."""
    central = view.workload(CENTRAL)
    return _distinct(view.versions.kube_ovn, central.release if central is not None else "")


def find_central_releases(view: ClusterView) -> tuple[str, ...]:
    """Return the known releases of ovn-central's template and pods, starting with that of the template."""
    return _distinct(*find_template_releases(view), *(pod.release for pod in find_running_pods(view)))


def find_controller_releases(view: ClusterView) -> tuple[str, ...]:
    """Return the releases of kube-ovn-controller's template and pods. If they are unknown, assume ovn-central's."""
    controller, central = view.workload(CONTROLLER), view.workload(CENTRAL)
    pods = (pod for pod in view.pods_of(CONTROLLER) if pod.active)
    own = _distinct(controller.release if controller is not None else "", *(pod.release for pod in pods))
    is_specified_by_user = central is None or central.release != view.versions.kube_ovn
    return _distinct(*own, view.versions.kube_ovn if is_specified_by_user else "") or find_central_releases(view)


def find_deleting_release(view: ClusterView) -> str:
    """Return a release of ovn-central in which the leader deletes its database after an early kick, or ""."""
    return next((release for release in find_central_releases(view) if release in INTEGRITY_CHECK_RELEASES), "")


def find_failing_controller_release(view: ClusterView) -> str:
    """Return a release of kube-ovn-controller that stops working after a leader change, or ""."""
    return next(filter(controller_fails_after_leader_change, find_controller_releases(view)), "")


def select_simulated_release(view: ClusterView) -> str:
    """Return the release for a simulated copy of the cluster, or "" if it is unknown.

    A lab runs a single release. A release with a known bug takes precedence, so that a rehearsal includes that bug.
    """
    known = find_central_releases(view)
    return find_deleting_release(view) or find_failing_controller_release(view) or next(iter(known), "")


def _distinct(*releases: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(filter(None, releases)))
