"""Saved plans: they keep their steps and their order, whatever later releases would choose."""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import ClusterView
from harness.procedures.plan import Plan
from harness.procedures.steps import AwaitInOrder


def as_saved(saved: Plan, made: Plan, view: ClusterView) -> Plan:
    """``saved`` with the checks of ``made``, which is the plan for the cluster in ``view``; ``made`` itself if the
    cluster has changed since ``saved`` was made from it."""
    if saved.digest != made.digest:  # it still fits if the members that it relies on are alive, and both ends are alike
        alive = all(step.pending(view) is None for step in saved.steps[:1] if isinstance(step, AwaitInOrder))
        if not alive or _result(saved, view) != _result(made, view):
            return made
    return replace(saved, checks=made.checks)


def _result(plan: Plan, view: ClusterView) -> tuple[object, ...]:
    """What ``plan`` removes and puts back, and the labels, replicas and addresses that it leaves. Of a plan that was
    begun already, less is left to remove."""
    changed = {
        tuple(getattr(step, name, None) for name in ("database", "address", "digest"))
        for step in plan.steps
        if not step.read_only
    }
    for step in plan.steps:
        view = step.after(view)
    labels = {node.name: node.labels for node in view.nodes}
    return changed, labels, {one.name: (one.replicas, one.env) for one in view.workloads}
