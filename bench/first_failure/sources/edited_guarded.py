"""The guarded procedures, with a function ``edit`` that a bug of the benchmark replaces."""

import dataclasses

from harness import ClusterView, Plan
from harness.procedures import guarded, steps
from harness.procedures.steps import Step


def edit(step: Step, view: ClusterView) -> list[Step]:
    return [step]


def _apply(plan: Plan, view: ClusterView) -> Plan:
    edited = [new for step in plan.steps for new in edit(step, view)]
    return dataclasses.replace(plan, steps=(*edited, steps.Sleep(1)))


def remove(view: ClusterView, name: str, options: guarded.PlanOptions) -> Plan:
    return _apply(guarded.remove(view, name, options), view)


def add(view: ClusterView, name: str, options: guarded.PlanOptions) -> Plan:
    return _apply(guarded.add(view, name, options), view)


def replace(view: ClusterView, old: str, new: str, options: guarded.PlanOptions) -> Plan:
    return _apply(guarded.replace(view, old, new, options), view)
