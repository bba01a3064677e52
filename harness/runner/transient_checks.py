"""Decide whether a resumed run waits for the preflight checks that refuse its plan."""

from harness.cluster import ClusterView
from harness.procedures.diagnosis import plan_checks
from harness.procedures.diagnosis.conditions import access
from harness.procedures.plan import Plan

TRANSIENT_CHECKS = (
    "LEADER",
    "MAJORITY",
    "PODS",
    "ALIVE",
    "Q-STRICT",
    "ROLLOUT",
    "leader-alone",
    "no-connection",
    "pending-addition",
    access.EXEC_FAILED,
)
"""The IDs of the preflight checks that can fail temporarily, for example during an election or a pod restart."""
SETTLE_TIMEOUT = 90.0
"""Seconds that a resumed run waits for the preflight checks in :data:`TRANSIENT_CHECKS` to pass."""

RESTART_BACKOFF = 300.0
"""The kubelet's longest CrashLoopBackOff delay, in seconds.

If the pod of the joining member keeps restarting, a resumed run waits this much longer for it.
"""


def find_restart_backoff(plan: Plan, view: ClusterView) -> float:
    """Return :data:`RESTART_BACKOFF` if ``plan`` is refused while its joining member keeps restarting, or else 0."""
    new = view.node(plan.new.node) if plan.new is not None else None
    is_restarting = new is not None and plan_checks.is_joining_member_restarting(view, new)
    return RESTART_BACKOFF if is_restarting and any(check.id == "MEMBER" for check in plan.refusals) else 0.0


def is_refused_temporarily(plan: Plan, view: ClusterView) -> bool:
    """Check whether ``plan`` is refused, but only by checks that can pass without the operator."""
    transient = (*TRANSIENT_CHECKS, "MEMBER") if find_restart_backoff(plan, view) else TRANSIENT_CHECKS
    return bool(plan.refusals) and all(check.id in transient for check in plan.refusals)
