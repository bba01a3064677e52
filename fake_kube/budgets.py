"""Compute the status of PodDisruptionBudgets and enforce them on eviction.

Sources: pkg/controller/disruption and pkg/registry/core/pod/storage/eviction.go in Kubernetes.
"""

from __future__ import annotations

from fake_kube import selectors
from fake_kube.api import Api
from fake_kube.api_errors import Refusal
from fake_kube.objects import Object, Phase, Pod, resolve


def _covers(budget: Object, pod: Pod) -> bool:
    is_there = budget["metadata"]["namespace"] == pod.item["metadata"]["namespace"]
    return is_there and selectors.chooses(budget["spec"].get("selector"), pod.item)


def status(api: Api, budget: Object) -> dict[str, int]:
    """Return the budget's status. Percentages and ``maxUnavailable`` refer to the Deployments' replica counts."""
    pods = [pod for pod in api.pods.values() if _covers(budget, pod)]
    least, most = budget["spec"].get("minAvailable"), budget["spec"].get("maxUnavailable")
    expected = len(pods)
    if not isinstance(least, int):
        owners = {pod.controller for pod in pods}
        expected = sum(one.replicas for name, one in api.deployments.items() if name in owners)
    if most is None:
        desired = resolve(least or 0, expected, up=True)
    else:
        desired = max(0, expected - resolve(most, expected, up=True))
    healthy = sum(pod.ready and not pod.terminating for pod in pods)
    allowed = max(0, healthy - desired) if expected else 0
    return {
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "disruptionsAllowed": allowed,
        "expectedPods": expected,
    }


def check_eviction(api: Api, pod: Pod) -> None:
    """Raise :class:`Refusal` if a PodDisruptionBudget blocks the pod's eviction."""
    found = [one for one in api.store.list("PodDisruptionBudget") if _covers(one, pod)]
    if not found or pod.terminating or pod.phase is not Phase.RUNNING:
        return
    if len(found) > 1:
        why = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
        raise Refusal(500, "", why)
    now, always = status(api, found[0]), found[0]["spec"].get("unhealthyPodEvictionPolicy") == "AlwaysAllow"
    healthy, desired = now["currentHealthy"], now["desiredHealthy"]
    if not now["disruptionsAllowed"] and (pod.ready or not (always or healthy >= desired > 0)):
        name = found[0]["metadata"]["name"]
        cause = f"The disruption budget {name} needs {desired} healthy pods and has {healthy} currently"
        why = "Cannot evict pod as it would violate the pod's disruption budget."
        raise Refusal(429, "TooManyRequests", why, causes=[{"reason": "DisruptionBudget", "message": cause}])
