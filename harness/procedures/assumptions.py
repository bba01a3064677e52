"""Checks what a membership change assumes about the workloads and nodes. docs/assumptions.md lists them.

A check is only reported when it fails or warns. A setting that the input does not show is never reported as ok.
"""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import CENTRAL, ClusterView, Workload
from harness.cluster.kube_objects import same
from harness.cluster.preflight import REFUSED, Check
from harness.procedures.plan import Plan, Target
from harness.steps import RollNextPod, SetEnv
from harness.util.shell import word

ADDRESS, STRATEGY = "ADDRESS", "STRATEGY"
STRATEGY_PATCH = '{"spec":{"strategy":{"type":"RollingUpdate","rollingUpdate":{"maxSurge":0,"maxUnavailable":1}}}}'


def check_assumptions(view: ClusterView, plan: Plan) -> list[Check]:
    """Return a refusal or a warning for each assumption of ``plan`` that does not hold in ``view``."""
    checks: list[Check] = []
    if plan.new is not None and plan.verb not in ("repair", "recover", "restore"):
        checks += _check_address(view, plan.new)
    central = view.workload(CENTRAL)
    if central is not None and _rolls_central(plan):
        checks += _check_strategy(view, central)
    return checks


def _check_address(view: ClusterView, new: Target) -> Iterator[Check]:
    """Refuse a new node whose address cannot be added to NODE_IPS."""
    set_address = f"set the kubelet's --node-ip on {new.node}, then check it: kubectl get node {word(new.node)} -o wide"
    if not new.address:
        why = "NODE_IPS and OVN_DB_IPS would get an empty entry"
        todo = f"wait until the cloud controller has initialized the node, or {set_address}"
        yield Check(ADDRESS, REFUSED, f"node {new.node} has no InternalIP", why, todo)
        return
    others = (node for node in view.nodes if node.name != new.node and same(node.address) == same(new.address))
    if (other := next(others, None)) is not None:
        seen = f"nodes {new.node} and {other.name} have the same InternalIP, {new.address}"
        todo = f"delete the Node object that is stale, or {set_address}"
        yield Check(ADDRESS, REFUSED, seen, "members are matched to nodes by address", todo)
    members = [address for address in view.node_ips if address != new.address]
    if members and all((":" in address) != (":" in new.address) for address in members):
        seen = f"node {new.node} has no InternalIP in the IP family of NODE_IPS"
        yield Check(ADDRESS, REFUSED, seen, "it could not connect to the other members", set_address)


def _rolls_central(plan: Plan) -> bool:
    """Check whether the plan replaces running pods with a rollout. Repairs and recoveries do not."""
    changes_template = any(isinstance(step, SetEnv) and step.workload == CENTRAL for step in plan.steps)
    continues_rollout = any(isinstance(step, RollNextPod) for step in plan.steps)
    return plan.verb not in ("repair", "recover") and (changes_template or continues_rollout)


def _patch_command(view: ClusterView, patch: str) -> str:
    return f"kubectl patch deployment {CENTRAL} -n {word(view.namespace)} -p {word(patch)}"


def _check_strategy(view: ClusterView, central: Workload) -> Iterator[Check]:
    """Refuse any strategy that does not replace exactly one pod at a time, deleting the old pod first."""
    values = central.settings or central
    surge, unavailable = str(values.max_surge), str(values.max_unavailable)
    if central.strategy == "RollingUpdate" and surge in ("0", "0%") and unavailable == "1":
        return
    found = f"maxSurge {surge} and maxUnavailable {unavailable}"
    yield Check(
        STRATEGY,
        REFUSED,
        f"{central.ref} has {found if central.strategy == 'RollingUpdate' else f'the strategy {central.strategy}'}",
        "only maxSurge 0 and maxUnavailable 1 restart one member at a time; other values can lose quorum or deadlock",
        f"set these values, which restarts no pod: {_patch_command(view, STRATEGY_PATCH)}",
    )
