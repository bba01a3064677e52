"""Your procedure for replacing an ovn-central node. scenarios/test_replace*.py test it.

Put your own steps between the blocks. Run these commands in the directory that contains runbooks/:

    ovnswap plan runbooks.replacement:replace kube-ovn-control-plane3 --with kube-ovn-control-plane4 --backend sim -v
    ovnswap gate runbooks.replacement:replace
"""

from harness import ClusterView, MemberChange, Plan
from harness.procedures import guarded, steps


def replace(view: ClusterView, old: str, new: str, options: guarded.PlanOptions | None = None) -> Plan:
    """Replace a node while its alerts are silenced. Put your own programs in the place of echo."""
    change = MemberChange(view, old=old, new=new, options=options)
    # A lab only records the commands. On a real cluster, each can run twice if the run is interrupted.
    return change.plan(
        steps.RunCommand("silence the alerts", ("echo", "silence", "ovn-central")),
        change.start(),
        change.join_member(),
        change.remove_member(),
        change.restart_central(),
        change.update_clients(),
        change.finish(),
        steps.RunCommand("check the workloads", ("echo", "healthy"), timeout=300, until_success=True),
        steps.RunCommand("remove the silence", ("echo", "unsilence", "ovn-central"), cleanup=True),
    )
