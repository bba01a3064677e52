"""Write the advice for each result of :mod:`.search`: an allowed plan, a refusal, an error or nodes that are down."""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, health
from harness.cluster.preflight import Advice, Check
from harness.errors import NeedsAccess, NeedsOutput, OvnswapError
from harness.procedures.advice.candidates import (
    SPARE,
)
from harness.procedures.advice.remedy import Remedy, request_output
from harness.procedures.plan import Plan
from harness.procedures.recover_damaged import EMPTY_SB
from harness.procedures.recover_errors import CopyProblem
from harness.procedures.request import PlanRequest
from harness.util.phrases import join_names

PLAN_DESCRIPTIONS = {
    "repair": "rebuild its databases from the other members",
    "readdress": "replace the old address with the new one",
    "replace": "replace it with another node",
    "add": "add the node",
    "remove": "remove the node",
    "recover": "rebuild the databases from the most recent copy",
}
"""A description of how each operation's plan fixes a problem."""
NAMED_PLAN_DESCRIPTIONS = {
    "repair": "rebuild the databases on {} from the other members",
    "replace": "replace {} with another node",
    "add": "add {}",
    "remove": "remove {}",
}
"""Variants of :data:`PLAN_DESCRIPTIONS` with a placeholder for the node's name."""
CHECKS_WITHOUT_REMEDY = ("AWAY", "MAJORITY", "LEFT", "FIRST", "Q-ROLL")
"""The IDs of preflight checks whose advice is normally not passed on as a fix, because no plan has verified it."""


def recommend_plan(view: ClusterView, request: PlanRequest, plan: Plan) -> Remedy:
    """Return the fix that runs ``plan``, which has passed its preflight checks."""
    if EMPTY_SB in plan.checks:
        return Remedy(f"create an empty sb, which ovn-northd fills again: ovnswap plan {request.quoted_arguments}")
    shown = replace(request, spare="SPARE") if request.spare == SPARE.name else request
    return Remedy(f"{_describe_plan(view, request)}: ovnswap plan {shown.quoted_arguments}")


def _describe_plan(view: ClusterView, request: PlanRequest) -> str:
    """Describe the plan for ``request``. Name its node if "it" could also refer to another node that is down."""
    members = health.all_member_hosts(view)
    down = {node.name for node in view.nodes if node.address in members and not node.ready}
    if down - {request.node} and request.verb in NAMED_PLAN_DESCRIPTIONS:
        return NAMED_PLAN_DESCRIPTIONS[request.verb].format(request.node)
    return PLAN_DESCRIPTIONS[request.verb]


def drop_unverified_advice(refusal: Check) -> Check:
    """Return ``refusal`` without its advice if no plan has verified that advice."""
    has_remedy = refusal.advice in (Advice.READ_FILES, Advice.WAIT)
    # Waiting does not help a pod without a node, which may exist only in the plan's forecast.
    is_unscheduled_pod = refusal.id == "PODS" and not refusal.hosts
    if (refusal.id in CHECKS_WITHOUT_REMEDY or is_unscheduled_pod) and not has_remedy:
        return refusal.with_fix("")
    return refusal


def advise_on_error(request: PlanRequest, error: OvnswapError) -> Remedy | None:
    """Return the fix for the ``error`` that prevented planning ``request``, or None if the request does not apply."""
    if error.kind is CopyProblem.CHOICE_NEEDED:  # Only the operator can choose the authoritative copy.
        return Remedy(f"{PLAN_DESCRIPTIONS[request.verb]} (ovnswap plan {request.quoted_arguments}): {error.todo}")
    if isinstance(error.needs, NeedsAccess):
        return Remedy(f"{error.seen}: {error.needs.recommendation}", needs_access=True)
    if request.gone or error.kind is CopyProblem.NONE_LEFT:
        return Remedy(f"{error.seen}: {error.todo}")
    if isinstance(error.needs, NeedsOutput):
        return request_output((error.needs.command,), error.needs.suffix)
    return None


def offer_old_addresses(view: ClusterView, check: Check, remedy: Remedy, *, is_first_problem: bool) -> Remedy:
    """Return ``remedy`` as the alternative to restoring the nodes' old addresses, if that applies."""
    if is_first_problem and (advice := _suggest_old_addresses(view)):
        return remedy.as_alternative_to(advice, "otherwise")
    return _offer_old_address(view, check, remedy) if check.id == "address-changed" else remedy


def _suggest_old_addresses(view: ClusterView) -> str:
    """Return the advice to restore the old node addresses, or "" if it does not apply.

    The advice applies if the members' addresses have changed and a database has no leader. Without a leader, the
    nodes cannot join again at their new addresses.
    """
    old = [host for host in view.node_ips if view.node_at(host) is None]
    new = [node.name for node in view.labelled() if node.address not in view.node_ips]
    if not (old and new) or all(view.leader(database) is not None for database in DATABASES):
        return ""
    advice = f"restore the previous address{'es' * (len(new) > 1)} of {join_names(new)} ({', '.join(old)})"
    return f"{advice}, unless NODE_IPS is wrong"


def _offer_old_address(view: ClusterView, check: Check, remedy: Remedy) -> Remedy:
    """Return ``remedy`` as the alternative to restoring the old address in the address-changed finding ``check``.

    A kubelet can pick an address by mistake, such as that of ovn0. Raft must not move to such a network.
    """
    old, new = check.hosts
    restore = f"if {view.name_at(new)} should still have {old}, restore that address (the kubelet's --node-ip)"
    return remedy.as_alternative_to(restore, "otherwise")


def offer_node_start(down: list[str], remedy: Remedy) -> Remedy:
    """Return the advice to start the nodes ``down``, with ``remedy`` as the alternative if they are lost."""
    if remedy.kind is Advice.START_NODES_OR_ELSE:
        return remedy
    start = f"start {join_names(down)} again"
    if not remedy.text or remedy.kind is Advice.ONLY_START_NODES:
        return Remedy(start, remedy.commands, Advice.ONLY_START_NODES)
    if_gone = f"{start}; if {'it is' if len(down) == 1 else 'they are'} permanently lost, "
    return remedy.with_prefix(if_gone, Advice.START_NODES_OR_ELSE)
