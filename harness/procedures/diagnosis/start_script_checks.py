"""Preflight checks for plans that rely on behavior that the scripts of some Kube-OVN releases lack."""

from __future__ import annotations

from collections.abc import Iterable

from harness.cluster import ClusterView
from harness.cluster.kube_ovn_releases import keeps_kicked_pod_ready, omits_tls_keys
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.running_releases import find_central_releases, find_running_pods, find_template_releases
from harness.cluster.tls import is_tls_enabled
from harness.procedures.steps.base import Step
from harness.procedures.steps.raft import AwaitNotReady
from harness.procedures.steps.repair import find_allowed_leaders


def check_readiness_after_kick(view: ClusterView, steps: Iterable[Step]) -> list[Check]:
    """Refuse a plan that waits for a kicked member's pod to become NotReady if that never happens (VERSION)."""
    release = next(filter(keeps_kicked_pod_ready, find_central_releases(view)), "")
    if not release:
        return []
    return [
        Check(
            "VERSION",
            REFUSED,
            f"the pod on {step.node} would stay Ready after its servers are kicked, so the plan could not remove it",
            f"the health check of Kube-OVN {release} only tests that the processes are running",
            "upgrade Kube-OVN to v1.10.7 or later first",
        )
        for step in steps
        if isinstance(step, AwaitNotReady) and not step.satisfied(view)
    ]


def check_leader_lookup(view: ClusterView, joining: Iterable[str]) -> list[Check]:
    """Refuse to let the first address in NODE_IPS join if the start script cannot find the leader (VERSION).

    ``joining`` lists the addresses that start without a database file while the other members keep running.
    """
    checks = []
    for host in dict.fromkeys(joining) if is_tls_enabled(view) else ():
        # Only the script of the joining server matters. It comes from the template, or from the pod that is there.
        own = (pod.release for pod in find_running_pods(view) if pod.node == view.name_at(host))
        release = next(filter(omits_tls_keys, (*find_template_releases(view), *own)), "")
        if release and find_allowed_leaders(view, host) is not None:
            seen = f"{view.name_at(host)} is first in NODE_IPS, and would bootstrap a second cluster instead of joining"
            why = f"with TLS enabled, the start script of Kube-OVN {release} cannot query the other members"
            todo = "upgrade Kube-OVN to v1.12.20 or later first, or replace this node with another one"
            checks.append(Check("VERSION", REFUSED, seen, why, todo))
    return checks
