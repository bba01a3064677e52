"""A resumable removal from low-level steps, which restarts the pods before the kick."""

from harness import ClusterView, Plan, resumable
from harness.cluster import DATABASES
from harness.procedures import steps
from harness.procedures.planning import lookup
from harness.procedures.steps import CENTRAL, CONTROLLER


@resumable
def remove(view: ClusterView, name: str) -> Plan:
    """Remove a node. Restart the other pods while it still votes, and kick it afterwards."""
    old = lookup.to_target(lookup.find_old_node(view, name))
    addresses = tuple(address for address in view.node_ips if address != old.address)
    total = len(addresses) + 1
    plan_steps = (
        steps.AwaitInOrder(),
        *(steps.Backup(database) for database in DATABASES),
        steps.SetMinReadySeconds(CENTRAL, 30),
        steps.PauseRollout(CENTRAL),
        steps.KeepPodForLast(old.node),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses),
        *(steps.RollNextPod(number, total) for number in range(1, total)),
        steps.Unlabel(old.node, view.label[0]),
        steps.RollNextPod(total, total),
        *(steps.Remove(database, old.address) for database in DATABASES),
        steps.ScaleIn(CENTRAL, len(addresses)),
        steps.ResumeRollout(CENTRAL),
        steps.SetMinReadySeconds(CENTRAL, 0),
        steps.RolloutStatus("Deployment", CENTRAL),
        steps.ClearFiles(old.node, old.address, view.directory),
        steps.SetEnv("Deployment", CONTROLLER, "OVN_DB_IPS", addresses),
        steps.AwaitClients(CONTROLLER),
        steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", addresses),
        steps.RestartOutdated("ovs-ovn"),
        steps.ConfirmEnd(addresses),
    )
    return Plan("", "remove", old, None, plan_steps)
