"""Your procedure for removing an ovn-central node. scenarios/test_remove_property.py tests it.

Run these commands in the directory that contains runbooks/:

    pytest scenarios/
    ovnswap plan runbooks.ours:remove kube-ovn-control-plane3 --backend sim -v
    ovnswap gate runbooks.ours:remove
"""

from harness import ClusterView, MemberChange, Plan
from harness.cluster import Database
from harness.procedures import guarded, steps


def remove(view: ClusterView, name: str, options: guarded.PlanOptions | None = None) -> Plan:
    """Remove a node, and back up both databases again afterwards."""
    change = MemberChange(view, old=name, options=options)
    return change.plan(
        change.start(),
        change.remove_member(),
        change.restart_central(),
        change.update_clients(),
        change.finish(),
        steps.Backup(Database.NB),
        steps.Backup(Database.SB),
    )
