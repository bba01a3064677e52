"""Predict which ovn-central pod a rollout will delete next.

On Kubernetes 1.20 and 1.21, the ReplicaSet's order is deterministic: NotReady pods first, then the pod that became
Ready most recently. Since 1.22, times are compared on a logarithmic scale with a random tie-break, and
``pod-deletion-cost`` takes precedence over them. See ``ActivePodsWithRanks`` and the feature gates ``PodDeletionCost``
and ``LogarithmicScaleDown``. If the version is unknown, both behaviors are considered possible.
"""

from collections.abc import Sequence
from functools import partial

from harness.cluster import ClusterView, Fact, Pod, Workload
from harness.cluster.workload_fields import have_same_addresses

DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
DELETE_LAST_COST = 1000
DELETE_FIRST_COST = -1000
COST_SINCE = (1, 22)
"""The first Kubernetes version that honors pod-deletion-cost by default."""

BRAKE = 30
"""The ``minReadySeconds`` of ovn-central while ovnswap replaces its pods.

It leaves enough time to pause the rollout before the next pod is deleted, and is far below the Deployment's progress
deadline of 600 s. A paused Deployment with this value is assumed to have been paused by ovnswap.
"""
HOLD_SECONDS = 365 * 24 * 3600
"""The ``minReadySeconds`` of ovn-central while a run has resumed its rollout for the first pod."""


def has_deletion_cost(view: ClusterView) -> bool:
    """Check whether the Kubernetes version is known to honor pod-deletion-cost without a feature gate."""
    return view.knows(Fact.KUBERNETES) and view.versions.kubernetes >= COST_SINCE


def may_have_deletion_cost(view: ClusterView) -> bool:
    """Check whether Kubernetes may honor pod-deletion-cost, because its version supports it or is unknown.

    Setting the annotation is harmless on a version that ignores it.
    """
    return not view.knows(Fact.KUBERNETES) or view.versions.kubernetes >= COST_SINCE


def outdated_pods(view: ClusterView, workload: Workload) -> tuple[Pod, ...]:
    """Return the running or pending pods that do not match the workload's template and are not terminating."""
    return tuple(
        pod
        for pod in view.pods_of(workload.app)
        if not pod.terminating and pod.phase in ("Running", "Pending") and not is_updated(pod, workload)
    )


def rejected_pods(view: ClusterView, workload: Workload) -> tuple[Pod, ...]:
    """Return the Failed pods that a kubelet has rejected because their node lost the ovn-central label.

    A kubelet rejects such pods when it restarts. Nodes that have the label or an active pod are skipped, because a
    Failed pod there is only a leftover object.
    """
    pods = view.pods_of(workload.app)
    served = {pod.node for pod in pods if pod.active} | {node.name for node in view.labelled()}
    return tuple(pod for pod in pods if pod.phase == "Failed" and not pod.terminating and pod.node not in served)


def is_updated(pod: Pod, workload: Workload) -> bool:
    """Check whether ``pod`` was created from the workload's current template.

    This cannot compare template hashes, because a paused Deployment has no ReplicaSet for its new template yet.
    """
    return workload.env.items() <= pod.env.items() and not has_other_changes(pod, workload)


def has_other_changes(pod: Pod, workload: Workload) -> bool:
    """Check whether ``pod`` differs from the workload's template outside the variables of its main container."""
    return pod.behind or not have_same_addresses(pod.other_addresses, workload.other_addresses)


def deletion_cost(pod: Pod) -> int:
    """Return the pod's deletion cost. Like Kubernetes, treat a non-numeric value as 0."""
    try:
        return int(pod.annotations.get(DELETION_COST, "0"))
    except ValueError:
        return 0


def cost_to_keep(view: ClusterView, mine: Pod) -> int:
    """Return a pod deletion cost that makes the pod ``mine`` the last one deleted.

    It exceeds the cost of every other pod, because an earlier run may have left a high cost on one of them.
    """
    others = [deletion_cost(pod) + 1 for pod in view.pods_of(mine.app) if pod is not mine and pod.active]
    return max([DELETE_LAST_COST, *others])


def deletion_sort_key(view: ClusterView, pod: Pod, counts: bool | None = None) -> tuple[bool, bool, int, float]:
    """Return the ReplicaSet's sort key for ``pod``. The pod with the lowest key is deleted first.

    ``counts`` specifies whether the key includes the pod's deletion cost. By default,
    :func:`may_have_deletion_cost` decides.
    """
    counted = may_have_deletion_cost(view) if counts is None else counts
    return (
        pod.node is not None,
        pod.ready,
        deletion_cost(pod) if counted else 0,
        -(pod.ready_since if pod.ready_since is not None else float("inf")),
    )


def _first_to_delete(view: ClusterView, pods: Sequence[Pod]) -> tuple[Pod, ...]:
    """Return the pod that is deleted first, or both candidates if that depends on an unknown Kubernetes version."""
    if not pods:
        return ()
    cost_modes = dict.fromkeys((may_have_deletion_cost(view), has_deletion_cost(view)))
    candidates = {
        pod.name: pod
        for pod in (min(pods, key=partial(deletion_sort_key, view, counts=counts)) for counts in cost_modes)
    }
    return tuple(candidates.values())


def _pods_of_next_replica_set(pods: Sequence[Pod]) -> Sequence[Pod]:
    """Return those of the outdated ``pods`` whose ReplicaSet the Deployment scales down next.

    That is the oldest ReplicaSet that has a NotReady pod, or else the oldest one. The view has no ReplicaSets, so the
    oldest pod stands in for its ReplicaSet's age. If a creation time is unknown, return all pods.
    """
    created: dict[str, float] = {}
    for pod in pods:
        if pod.created is None:
            return pods
        created[pod.template] = min(pod.created, created.get(pod.template, pod.created))
    candidates = [pod.template for pod in pods if not pod.ready] or created
    oldest = min(candidates, key=created.__getitem__, default="")
    return [pod for pod in pods if pod.template == oldest]


def next_victims(view: ClusterView, workload: Workload) -> tuple[Pod, ...]:
    """Return the outdated pods that the rollout may delete next. There are at most two candidates."""
    return _first_to_delete(view, _pods_of_next_replica_set(outdated_pods(view, workload)))


def next_victim(view: ClusterView, workload: Workload) -> Pod | None:
    """Return the first of :func:`next_victims`, or None."""
    return next(iter(next_victims(view, workload)), None)


def needs_deletion_cost(view: ClusterView, workload: Workload, victim: Pod) -> bool:
    """Check whether a deletion cost must be set so that ``victim`` is deleted before every other Ready pod."""
    others = [pod for pod in outdated_pods(view, workload) if pod is not victim and pod.ready]
    return (
        may_have_deletion_cost(view)
        and victim.ready
        and any(deletion_cost(pod) <= deletion_cost(victim) for pod in others)
    )


def is_deletion_order_certain(view: ClusterView, victim: Pod) -> bool:
    """Check whether ``victim`` is certain to be deleted first once it has the lowest deletion cost."""
    return has_deletion_cost(view) or not victim.ready or not tied_pods(view, victim)


def tied_pods(view: ClusterView, victim: Pod) -> tuple[Pod, ...]:
    """Return the outdated pods that may be deleted before ``victim`` if deletion costs are ignored.

    These pods became Ready within a second of ``victim``, or at an unknown time.
    """
    workload = view.workload(victim.app)
    others = [pod for pod in (outdated_pods(view, workload) if workload is not None else ()) if pod is not victim]
    return tuple(pod for pod in others if pod.ready and (not view.knows(Fact.READY_SINCE) or _is_close(victim, pod)))


def _is_close(first: Pod, second: Pod) -> bool:
    return first.ready_since is None or second.ready_since is None or abs(first.ready_since - second.ready_since) < 1.0


def scale_in_victims(view: ClusterView, workload: Workload) -> tuple[Pod, ...]:
    """Return the pods that may be deleted when the workload is scaled down by one replica.

    During a rollout, the larger ReplicaSet shrinks regardless of its template. If several ReplicaSets have that size,
    the result includes the pod that each of them would delete first.
    """
    sets: dict[tuple[str, str], list[Pod]] = {}
    for pod in view.pods_of(workload.app):
        if pod.active:
            sets.setdefault((pod.template, pod.env.get("NODE_IPS", "")), []).append(pod)
    biggest = max((len(pods) for pods in sets.values()), default=0)
    return tuple(pod for pods in sets.values() if len(pods) == biggest for pod in _first_to_delete(view, pods))


def is_deleted_last(view: ClusterView, workload: Workload, node: str) -> bool:
    """Check whether every other outdated, Ready pod would be deleted before the pod on ``node``."""
    pods = outdated_pods(view, workload)
    mine = next((pod for pod in pods if pod.node == node), None)
    if mine is None or len(pods) == 1:
        return True
    if not mine.ready:
        return False
    ready = [pod for pod in pods if pod.ready]
    while mine not in (first := _pods_of_next_replica_set(ready)):
        ready = [pod for pod in ready if pod not in first]
    if len(first) < len(ready):  # A newer ReplicaSet is scaled down later, regardless of deletion costs.
        return False
    return _outranks(view, mine, [pod for pod in first if pod is not mine])


def _outranks(view: ClusterView, mine: Pod, others: Sequence[Pod]) -> bool:
    """Check whether a ReplicaSet deletes all of its Ready pods ``others`` before ``mine``."""
    if may_have_deletion_cost(view) and any(deletion_cost(mine) <= deletion_cost(pod) for pod in others):
        return False
    if has_deletion_cost(view):
        return True
    since = mine.ready_since if mine.ready_since is not None else float("inf")
    return all((pod.ready_since or 0.0) > since for pod in others)
