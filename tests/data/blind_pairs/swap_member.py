"""A replacement in one rollout, in which the new node joins first and the old node stops last."""

from harness import ClusterView, Plan, resumable
from harness.cluster import DATABASES
from harness.procedures import steps
from harness.procedures.planning import lookup
from harness.procedures.steps import CENTRAL


def update_clients(view: ClusterView, kind: str, addresses: tuple[str, ...]) -> list:
    """Return the steps that set OVN_DB_IPS in all clients of one kind, and wait for their pods."""
    wait = steps.RestartOutdated if kind == "DaemonSet" else steps.AwaitClients
    result = []
    for client in lookup.find_clients(view):
        if client.kind == kind:
            result += [steps.SetEnv(kind, client.name, "OVN_DB_IPS", addresses), wait(client.name)]
    return result


@resumable
def replace(view: ClusterView, old_name: str, new_name: str) -> Plan:
    old = lookup.to_target(lookup.find_old_node(view, old_name))
    new = lookup.to_target(lookup.find_node(view, new_name))
    kept = tuple(address for address in view.node_ips if address not in (old.address, new.address))
    final = (*kept, new.address)
    total = len(final) + 1
    apart = (old.address, new.address)

    prepare = (
        steps.AwaitInOrder(),
        *(steps.Backup(database) for database in DATABASES),
        steps.ClearFiles(new.node, new.address, view.directory),
        # Either node can become leader during the rollout, so the write clients need both addresses.
        *update_clients(view, "Deployment", (*final, old.address)),
        steps.SetMinReadySeconds(CENTRAL, 30),
        steps.KeepPodForLast(old.node),
        steps.PauseRollout(CENTRAL),
        steps.Label(new.node, *view.label),
        steps.Scale(CENTRAL, total),
        steps.AwaitPodOn(new.node),
        steps.Unlabel(old.node, view.label[0]),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", final),
    )
    change = (
        *(steps.RollNextPod(number, total, apart=apart) for number in range(1, total + 1)),
        *(steps.Remove(database, old.address) for database in DATABASES),
        steps.ScaleIn(CENTRAL, len(final)),
        steps.ResumeRollout(CENTRAL),
        steps.SetMinReadySeconds(CENTRAL, 0),
        steps.RolloutStatus("Deployment", CENTRAL),
        steps.AwaitInOrder(),
    )
    finish = (
        *update_clients(view, "Deployment", final),
        *update_clients(view, "DaemonSet", final),
        steps.MoveMonitor(old.node),
        steps.ClearFiles(old.node, old.address, view.directory),
        steps.ConfirmEnd(final),
    )
    return Plan("", "replace", old, new, prepare + change + finish)
