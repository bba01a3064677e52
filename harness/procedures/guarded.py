"""ovnswap's own procedures. They are called guarded because they keep quorum by checking before and after each change.

These functions are the entry points for library users. Each one builds a plan and, unless ``PlanOptions.advised`` is
false, adds a suggested fix to every check that blocks the plan. See :mod:`harness.procedures.membership` for how the
steps are chosen.
"""

from __future__ import annotations

import dataclasses

from harness.cluster import ClusterView
from harness.procedures._installer_notes import add_installer_notes
from harness.procedures.membership import PlanOptions, plan_addition, plan_removal, plan_replacement
from harness.procedures.plan import Plan
from harness.procedures.planning.order_steps import BRAKE
from harness.procedures.readdress import plan_readdress
from harness.procedures.remedies import RemedyFinder
from harness.procedures.retire import plan_retirement

__all__ = ["BRAKE", "PlanOptions", "add", "readdress", "remove", "replace", "retire"]

_DEFAULT_OPTIONS = PlanOptions()


def remove(view: ClusterView, name: str, options: PlanOptions = _DEFAULT_OPTIONS) -> Plan:
    """Return a plan that removes the node ``name`` from ovn-central.

    Raise :class:`NothingToDo` if it is already fully removed, and :class:`BadInput` if the node does not exist.
    """
    return _add_advice(plan_removal(view, name, options), view, options)


def add(view: ClusterView, name: str, options: PlanOptions = _DEFAULT_OPTIONS) -> Plan:
    """Return a plan that adds the node ``name`` to ovn-central.

    Raise :class:`NothingToDo` if it is already fully added, and :class:`BadInput` if the node does not exist.
    """
    return _add_advice(plan_addition(view, name, options), view, options)


def replace(view: ClusterView, old: str, new: str, options: PlanOptions = _DEFAULT_OPTIONS) -> Plan:
    """Return a plan that replaces the member ``old`` with the node ``new``.

    Raise :class:`NothingToDo` if the replacement is already complete. Raise :class:`BadInput` if a node does not exist,
    both names refer to the same node, or neither node belongs to ovn-central.
    """
    return _add_advice(plan_replacement(view, old, new, options), view, options)


def readdress(view: ClusterView, name: str, options: PlanOptions) -> Plan:
    """Return a plan that replaces the previous address of the member ``name`` with its current address."""
    return _add_advice(plan_readdress(view, name, options), view, options)


def retire(view: ClusterView, name: str, options: PlanOptions) -> Plan:
    """Return a plan that removes the node ``name`` from ovn-central and then from Kubernetes."""
    return _add_advice(plan_retirement(view, name, options), view, options)


def _add_advice(plan: Plan, view: ClusterView, options: PlanOptions) -> Plan:
    plan = add_installer_notes(view, plan)
    if not (plan.refusals and options.advised):
        return plan
    finder = RemedyFinder(view, (options.looked or {}).get)
    return dataclasses.replace(plan, checks=tuple(map(finder.add_remedy, plan.checks)))
