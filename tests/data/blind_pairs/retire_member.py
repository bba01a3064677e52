"""A removal that restarts the remaining members while the old node is still a voter."""

from harness import ClusterView, Plan, resumable
from harness.cluster import DATABASES
from harness.procedures import steps
from harness.procedures.planning import lookup
from harness.procedures.steps import CENTRAL


@resumable
def remove(view: ClusterView, name: str) -> Plan:
    old = lookup.to_target(lookup.find_old_node(view, name))
    remaining = tuple(address for address in view.node_ips if address != old.address)
    total = len(remaining) + 1

    plan = [steps.AwaitInOrder()]
    plan += [steps.Backup(database) for database in DATABASES]
    plan += [
        steps.SetMinReadySeconds(CENTRAL, 30),
        steps.KeepPodForLast(old.node),
        steps.PauseRollout(CENTRAL),
        steps.Unlabel(old.node, view.label[0]),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", remaining),
    ]
    plan += [steps.RollNextPod(number, total) for number in range(1, total + 1)]
    plan += [steps.Remove(database, old.address) for database in DATABASES]
    plan += [
        steps.ScaleIn(CENTRAL, len(remaining)),
        steps.ResumeRollout(CENTRAL),
        steps.SetMinReadySeconds(CENTRAL, 0),
        steps.RolloutStatus("Deployment", CENTRAL),
        steps.AwaitInOrder(),
    ]

    # The clients keep the old address until here, because the old node could be the leader until it stopped.
    for client in lookup.find_clients(view):
        plan.append(steps.SetEnv(client.kind, client.name, "OVN_DB_IPS", remaining))
        if client.kind == "DaemonSet":
            plan.append(steps.RestartOutdated(client.name))
        else:
            plan.append(steps.AwaitClients(client.name))

    plan += [
        steps.MoveMonitor(old.node),
        steps.ClearFiles(old.node, old.address, view.directory),
        steps.ConfirmEnd(remaining),
    ]
    return Plan("", "remove", old, None, tuple(plan))
