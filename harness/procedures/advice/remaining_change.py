"""Infer an incomplete membership change from the cluster alone, if no run record describes it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, health
from harness.cluster.addresses import split_list
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.saved_fields import has_temporary_min_ready
from harness.procedures.plan import find_write_clients
from harness.procedures.request import PlanRequest


def find_remaining_change(view: ClusterView, is_allowed: Callable[[PlanRequest], bool]) -> PlanRequest | None:
    """Infer the request of an incomplete membership change that has no run record.

    Return None if no plan that completes the change passes its checks. The previous membership is read from
    OVN_DB_IPS of the DaemonSets, because plans update that value last.
    """
    old, new = _infer_departing_and_joining(view)
    if len(old) > 1 or len(new) > 1 or not (old or new):
        return None
    if (
        old
        and not _is_listed_last_by_plan(view, old[0], new)
        and _may_be_mistake(view, old[0], has_successor=bool(new))
    ):
        return None
    node, spare, *_ = (*old, *new, "")
    request = PlanRequest(ProcedureName.GUARDED, "replace" if spare else "remove" if old else "add", node, spare)
    return next(
        (candidate for candidate in (request, replace(request, accept_stall=True)) if is_allowed(candidate)),
        None,
    )


def _infer_departing_and_joining(view: ClusterView) -> tuple[list[str], list[str]]:
    """Return the names of the nodes that have begun to leave or join since the DaemonSets were last updated."""
    daemonset_values = (
        workload.env.get("OVN_DB_IPS", "") for workload in view.workloads if workload.kind == "DaemonSet"
    )
    before = {host for listed in daemonset_values for host in split_list(listed)}
    if not before:
        return [], []
    before = _apply_completed_changes(view, before)
    # If NODE_IPS has only lost addresses while no plan controls the rollout, assume that it was edited manually.
    current = [
        {*view.node_ips} if {*view.node_ips} - before or _is_controlled_by_plan(view) else before,
        {node.address for node in view.labelled()},
    ]
    current += [{*health.member_hosts(view, database)} for database in DATABASES]
    old, new = (
        [*map(view.name_at, hosts)] for hosts in (before - set.intersection(*current), set.union(*current) - before)
    )
    if not old and view.node_ips and _is_listed_last_by_plan(view, last := view.name_at(view.node_ips[-1]), new):
        old = [last]
    return old, new


def _is_controlled_by_plan(view: ClusterView) -> bool:
    central = view.workload(CENTRAL)
    return central is not None and has_temporary_min_ready(central)


def _is_listed_last_by_plan(view: ClusterView, name: str, new: list[str]) -> bool:
    """Return whether a plan has put ``name`` after the ``new`` node, as a replacement does with the old node."""
    return _is_controlled_by_plan(view) and len(new) == 1 and [*map(view.name_at, view.node_ips[-2:])] == [*new, name]


def _apply_completed_changes(view: ClusterView, listed: set[str]) -> set[str]:
    """Return the DaemonSets' addresses ``listed``, updated with the earlier changes that deferred their restart.

    Such a change is complete in all other lists. If those lists all agree, it is the latest change and is not applied.
    """
    others = [{*view.node_ips}, {node.address for node in view.labelled()}]
    others += [{*health.member_hosts(view, database)} for database in DATABASES]
    others += [{*split_list(pod.env["NODE_IPS"])} for pod in view.pods_of(CENTRAL) if "NODE_IPS" in pod.env]
    others += [{*split_list(client.env["OVN_DB_IPS"])} for client in find_write_clients(view)]
    everywhere, anywhere = set.intersection(*others), set.union(*others)
    return listed if everywhere == anywhere else (listed & anywhere) | everywhere


def _may_be_mistake(view: ClusterView, name: str, *, has_successor: bool) -> bool:
    """Check whether a Ready, listed member only seems to be leaving, because of a single kick or a missing label."""
    node = view.node(name)
    if node is None or not node.ready or node.address not in view.node_ips:
        return False
    memberships = [node.address in health.member_hosts(view, database) for database in DATABASES]
    if node in view.labelled():
        return any(memberships)
    return all(memberships) and not has_successor
