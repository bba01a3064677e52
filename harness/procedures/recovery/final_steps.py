"""The steps that bring the clients and the pods' ports in line with a database that went back in time."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from harness.cluster import ClusterView, Database
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.recovery.reconnection import add_reconnection
from harness.procedures.steps import Step

_CLIENT_STEPS = (steps.ResetAgents, steps.RestartWriter, steps.AwaitClients, steps.RestartOutdated, steps.ConfirmEnd)


def add_final_steps(view: ClusterView, plan: Plan, databases: Collection[Database]) -> Plan:
    """Return ``plan`` with the steps that must follow the replacement of ``databases``, where it lacks them."""
    if not databases:
        return add_reconnection(view, plan)
    start = find_client_steps(plan)
    existing = plan.steps[start:]
    missing: list[Step] = []
    if Database.NB in databases:
        # This precedes the controller's restart, which re-creates the ports that running pods lack.
        missing.append(steps.RemoveOutdatedPorts())
    if Database.SB in databases and steps.ResetAgents() not in plan.steps:
        missing.append(steps.ResetAgents())
    for client in lookup.find_clients(view):
        updates = [step for step in existing if isinstance(step, steps.SetEnv) and step.workload == client.name]
        is_restarted = steps.RestartWriter(client.app) in existing or any(not step.satisfied(view) for step in updates)
        if client.kind == "Deployment" and not is_restarted:
            missing += [steps.RestartWriter(client.app), steps.AwaitClients(client.name)]
    return add_reconnection(view, replace(plan, steps=(*plan.steps[:start], *missing, *existing)))


def find_client_steps(plan: Plan) -> int:
    """Return the index from which the steps of ``plan`` change only clients."""
    start = len(plan.steps)
    while start and _changes_only_clients(plan.steps[start - 1]):
        start -= 1
    return start


def _changes_only_clients(step: Step) -> bool:
    return isinstance(step, _CLIENT_STEPS) or (isinstance(step, steps.SetEnv) and step.variable == "OVN_DB_IPS")
