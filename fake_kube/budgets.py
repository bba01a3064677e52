"""Compute the status of PodDisruptionBudgets and enforce them on eviction.

Sources: pkg/controller/disruption and pkg/registry/core/pod/storage/eviction.go in Kubernetes.
"""

from fake_kube import selectors
from fake_kube.api import Api
from fake_kube.api_errors import Refusal
from fake_kube.objects import Object, Phase, Pod, resolve_int_or_percent


def _selects_pod(budget: Object, pod: Pod) -> bool:
    same_namespace = budget["metadata"]["namespace"] == pod.item["metadata"]["namespace"]
    return same_namespace and selectors.selector_matches(budget["spec"].get("selector"), pod.item)


def budget_status(api: Api, budget: Object) -> dict[str, int]:
    """Compute the ``status`` of the PodDisruptionBudget ``budget``.

    A percentage or ``maxUnavailable`` is relative to the desired replicas of the Deployments that own the selected
    pods.
    """
    pods = [pod for pod in api.pods.values() if _selects_pod(budget, pod)]
    min_available, max_unavailable = budget["spec"].get("minAvailable"), budget["spec"].get("maxUnavailable")
    expected = len(pods)
    if not isinstance(min_available, int):
        owners = {pod.controller for pod in pods}
        expected = sum(deployment.replicas for name, deployment in api.deployments.items() if name in owners)
    if max_unavailable is None:
        desired = resolve_int_or_percent(min_available or 0, expected, up=True)
    else:
        desired = max(0, expected - resolve_int_or_percent(max_unavailable, expected, up=True))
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
    matching = [budget for budget in api.store.list("PodDisruptionBudget") if _selects_pod(budget, pod)]
    if not matching or pod.terminating or pod.phase is not Phase.RUNNING:
        return
    if len(matching) > 1:
        message = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
        raise Refusal(500, "", message)
    current, always_allow = (
        budget_status(api, matching[0]),
        matching[0]["spec"].get("unhealthyPodEvictionPolicy") == "AlwaysAllow",
    )
    healthy, desired = current["currentHealthy"], current["desiredHealthy"]
    if not current["disruptionsAllowed"] and (pod.ready or not (always_allow or healthy >= desired > 0)):
        name = matching[0]["metadata"]["name"]
        cause = f"The disruption budget {name} needs {desired} healthy pods and has {healthy} currently"
        message = "Cannot evict pod as it would violate the pod's disruption budget."
        raise Refusal(429, "TooManyRequests", message, causes=[{"reason": "DisruptionBudget", "message": cause}])
