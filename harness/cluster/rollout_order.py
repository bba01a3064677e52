"""Which ovn-central pod a rollout deletes next, read from the pods before it happens.

The ReplicaSet's ranking is exact on Kubernetes 1.20 and 1.21: NotReady first, then the most recently Ready. From 1.22
on the times are compared on a logarithmic scale with a random tie-break, and ``pod-deletion-cost`` outranks them
(Kubernetes: ``ActivePodsWithRanks``; feature gates ``PodDeletionCost`` and ``LogarithmicScaleDown``). Where nobody has
told the release, it may be either.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from harness.cluster import ClusterView, Fact, Pod, Workload

DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
KEEP_COST = 1000
GO_COST = -1000
COST_SINCE = (1, 22)

BRAKE = 30
"""The ``minReadySeconds`` that ovn-central has while we replace its pods. With it, a paused rollout is our own."""


def has_deletion_cost(view: ClusterView) -> bool:
    """Whether this Kubernetes is known to honour the pod-deletion-cost annotation without a feature gate."""
    return view.knows(Fact.KUBERNETES) and view.versions.kubernetes >= COST_SINCE


def may_have_deletion_cost(view: ClusterView) -> bool:
    """Whether this Kubernetes honours the annotation, or its release is unknown: the annotation harms nowhere."""
    return not view.knows(Fact.KUBERNETES) or view.versions.kubernetes >= COST_SINCE


def outdated(view: ClusterView, workload: Workload) -> tuple[Pod, ...]:
    """Pods whose container was made with another environment than the workload now asks for, not terminating."""
    return tuple(
        pod
        for pod in view.pods_of(workload.app)
        if not pod.terminating and pod.phase in ("Running", "Pending") and not is_updated(pod, workload)
    )


def refused(view: ClusterView, workload: Workload) -> tuple[Pod, ...]:
    """Failed pods with no other pod on their node: a kubelet that starts refuses its pods if the node has lost the
    label. A failed pod on a node with the label is an old object, and is left out."""
    pods = view.pods_of(workload.app)
    served = {pod.node for pod in pods if pod.active} | {node.name for node in view.labelled()}
    return tuple(pod for pod in pods if pod.phase == "Failed" and not pod.terminating and pod.node not in served)


def is_updated(pod: Pod, workload: Workload) -> bool:
    """Whether ``pod`` was made from the workload's present template.

    The environment is compared, not the template hash: a paused Deployment has no ReplicaSet for its new template yet.
    """
    return not pod.behind and all(pod.env.get(name) == value for name, value in workload.env.items())


def cost(pod: Pod) -> int:
    """The pod's deletion cost; Kubernetes reads anything else than a number as 0."""
    try:
        return int(pod.annotations.get(DELETION_COST, "0"))
    except ValueError:
        return 0


def cost_to_keep(view: ClusterView, mine: Pod) -> int:
    """The deletion cost with which ``mine`` outlasts all others, some of which may have one from an earlier run."""
    others = [cost(pod) + 1 for pod in view.pods_of(mine.app) if pod is not mine and pod.active]
    return max([KEEP_COST, *others])


def rank(view: ClusterView, pod: Pod, counts: bool | None = None) -> tuple[bool, bool, int, float]:
    """The ReplicaSet's order of deletion: the least goes first. ``counts``: whether the deletion cost does; None: if
    the release honours it."""
    counted = may_have_deletion_cost(view) if counts is None else counts
    return (
        pod.node is not None,
        pod.ready,
        cost(pod) if counted else 0,
        -(pod.ready_since if pod.ready_since is not None else float("inf")),
    )


def _first(view: ClusterView, pods: Sequence[Pod]) -> tuple[Pod, ...]:
    """The one of ``pods`` that goes first; two, if that depends on a release that nobody has told."""
    if not pods:
        return ()
    ways = dict.fromkeys((may_have_deletion_cost(view), has_deletion_cost(view)))
    found = {pod.name: pod for pod in (min(pods, key=partial(rank, view, counts=counts)) for counts in ways)}
    return tuple(found.values())


def next_victims(view: ClusterView, workload: Workload) -> tuple[Pod, ...]:
    """The outdated pod that the rollout will delete next, or both that it may be; none if there is none."""
    return _first(view, outdated(view, workload))


def next_victim(view: ClusterView, workload: Workload) -> Pod | None:
    """The first of :func:`next_victims`; None if there is none."""
    return next(iter(next_victims(view, workload)), None)


def must_be_chosen(view: ClusterView, workload: Workload, victim: Pod) -> bool:
    """Whether chance decides between ``victim`` and another Ready pod, unless a deletion cost is set."""
    others = [pod for pod in outdated(view, workload) if pod is not victim and pod.ready]
    return may_have_deletion_cost(view) and victim.ready and any(cost(pod) <= cost(victim) for pod in others)


def is_certain(view: ClusterView, victim: Pod) -> bool:
    """Whether no other pod can go before ``victim``, once that has the least deletion cost."""
    return has_deletion_cost(view) or not victim.ready or not alike(view, victim)


def alike(view: ClusterView, victim: Pod) -> tuple[Pod, ...]:
    """Outdated pods that may go before ``victim`` where costs do not count: pods that got Ready in the same second, or
    at an unknown time."""
    workload = view.workload(victim.app)
    others = [pod for pod in (outdated(view, workload) if workload is not None else ()) if pod is not victim]
    return tuple(pod for pod in others if pod.ready and (not view.knows(Fact.READY_SINCE) or _is_close(victim, pod)))


def _is_close(one: Pod, other: Pod) -> bool:
    return one.ready_since is None or other.ready_since is None or abs(one.ready_since - other.ready_since) < 1.0


def scale_in_victims(view: ClusterView, workload: Workload) -> tuple[Pod, ...]:
    """The pod that one replica less would delete; one of each, if ReplicaSets of equal size could shrink.

    In the middle of a rollout the bigger ReplicaSet shrinks, whichever template it has.
    """
    sets: dict[tuple[str, str], list[Pod]] = {}
    for pod in view.pods_of(workload.app):
        if pod.active:
            sets.setdefault((pod.template, pod.env.get("NODE_IPS", "")), []).append(pod)
    biggest = max((len(pods) for pods in sets.values()), default=0)
    return tuple(pod for pods in sets.values() if len(pods) == biggest for pod in _first(view, pods))


def goes_last(view: ClusterView, workload: Workload, node: str) -> bool:
    """Whether every other outdated, Ready pod would be deleted before the one on ``node``."""
    pods = outdated(view, workload)
    mine = next((pod for pod in pods if pod.node == node), None)
    if mine is None or len(pods) == 1:
        return True
    if not mine.ready:
        return False
    others = [pod for pod in pods if pod is not mine and pod.ready]
    if may_have_deletion_cost(view) and any(cost(mine) <= cost(pod) for pod in others):
        return False
    if has_deletion_cost(view):
        return True
    since = mine.ready_since if mine.ready_since is not None else float("inf")
    return all((pod.ready_since or 0.0) > since for pod in others)
