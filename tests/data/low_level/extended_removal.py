"""A removal that appends steps to the guarded plan."""

import dataclasses

from harness import ClusterView, Plan
from harness.cluster import DATABASES
from harness.procedures import guarded, steps


def remove(view: ClusterView, name: str, options: guarded.PlanOptions | None = None) -> Plan:
    """Remove a node with ovnswap's guarded procedure, and back up both databases again afterwards."""
    plan = guarded.remove(view, name, options or guarded.PlanOptions())
    backups = [steps.Backup(database) for database in DATABASES]
    return dataclasses.replace(plan, steps=(*plan.steps, *backups))
