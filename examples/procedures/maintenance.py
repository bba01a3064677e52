"""Example procedures for a site with its own maintenance rules. See docs/how-to/write-a-procedure.md.

Run them from the root of the repository:

    ovnswap plan examples.procedures.maintenance:remove kube-ovn-control-plane3 --backend sim -v
    ovnswap gate examples.procedures.maintenance:remove
"""

import dataclasses

from harness import ClusterView, Plan
from harness.cluster import DATABASES
from harness.cluster.preflight import REFUSED, Check
from harness.procedures import guarded, steps

FREEZE_LABEL = "example.org/change-freeze"


def remove(view: ClusterView, name: str, options: guarded.PlanOptions) -> Plan:
    """Remove a node under the site's maintenance rules."""
    return _apply_site_rules(view, guarded.remove(view, name, options))


def add(view: ClusterView, name: str, options: guarded.PlanOptions) -> Plan:
    """Add a node under the site's maintenance rules."""
    return _apply_site_rules(view, guarded.add(view, name, options))


def replace(view: ClusterView, old: str, new: str, options: guarded.PlanOptions) -> Plan:
    """Replace a node under the site's maintenance rules."""
    return _apply_site_rules(view, guarded.replace(view, old, new, options))


def _apply_site_rules(view: ClusterView, plan: Plan) -> Plan:
    """Back up both databases again after the change, and block the plan during a change freeze."""
    backups = [steps.Backup(database) for database in DATABASES]
    freezes = [
        Check("FREEZE", REFUSED, f"{node.name} is in a change freeze", todo=f"remove the label {FREEZE_LABEL}")
        for node in view.nodes
        if FREEZE_LABEL in node.labels
    ]
    return dataclasses.replace(plan, steps=(*plan.steps, *backups), checks=(*plan.checks, *freezes))
