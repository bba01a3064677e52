"""Find the ovn-central pods that a rollout replaces although they have the addresses of the current template.

Kubernetes compares the Deployment's template with that of each ReplicaSet. ovnswap reads only the pods, in which
admission webhooks can change any field. It therefore relies on the Deployment's count of updated pods.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace

from harness.cluster import Pod, Workload
from harness.cluster.rollout_order import is_updated


def mark_pods_behind(
    pods: Sequence[Pod], central: Workload, find_differences: Callable[[Pod], Collection[str]] = lambda _pod: ()
) -> Sequence[Pod]:
    """Return ``pods``, with :attr:`Pod.behind` set for the outdated pods of ``central``.

    ``find_differences`` returns the fields of the template that differ in a pod, if the input has both in full.
    """
    active = [pod for pod in pods if pod.app == central.app and pod.active]
    if central.updated >= len(active):
        return pods
    behind = _find_changed(active, central, find_differences)
    behind |= _find_uncounted([pod for pod in active if pod.name not in behind], central)
    return [replace(pod, behind=True) if pod.name in behind else pod for pod in pods]


def _find_changed(pods: list[Pod], central: Workload, find_differences: Callable[[Pod], Collection[str]]) -> set[str]:
    """Return the names of the pods that differ from the template in more fields than an updated pod does."""
    differences = {pod.name: set(find_differences(pod)) for pod in pods}
    changed_by_webhooks: set[str] = set()
    if central.updated:
        candidates = (differences[pod.name] for pod in pods if is_updated(pod, central))
        changed_by_webhooks = min(candidates, key=len, default=set())
    return {name for name, fields in differences.items() if fields - changed_by_webhooks}


def _find_uncounted(pods: list[Pod], central: Workload) -> set[str]:
    """Return the names of the pods that appear to be updated, but that the Deployment does not count as updated.

    This finds a field that was removed from the template, or that a cluster file does not contain.
    """
    candidates = [pod for pod in pods if pod.other_addresses is not None and is_updated(pod, central)]
    # The status may not include a new pod yet, but it includes every pod that is old enough to be Ready.
    if not central.is_status_current or sum(pod.ready for pod in candidates) <= central.updated:
        return set()
    if not central.updated:
        return {pod.name for pod in candidates}
    hashes = [pod.template for pod in candidates]
    # The current ReplicaSet has the counted number of pods. Among several such sets, it has the youngest pod.
    current = max(candidates, key=lambda pod: (hashes.count(pod.template) == central.updated, _find_start(pod)))
    return {pod.name for pod in candidates if pod.template != current.template}


def _find_start(pod: Pod) -> float:
    """Return the creation time of ``pod``. A cluster file only shows when it became Ready."""
    return next((time for time in (pod.created, pod.ready_since) if time is not None), float("inf"))
