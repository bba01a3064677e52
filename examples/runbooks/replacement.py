"""Your procedure for replacing an ovn-central node, as a plain list of steps. scenarios/test_replace.py tests it.

Run these commands in the directory that contains runbooks/:

    ovnswap plan runbooks.replacement:replace kube-ovn-control-plane3 --with kube-ovn-control-plane4 --backend sim -v
    ovnswap gate runbooks.replacement:replace
"""

from __future__ import annotations

from harness import ClusterView, Plan, resumable
from harness.cluster import DATABASES
from harness.procedures import steps
from harness.procedures.planning import lookup
from harness.procedures.steps import CENTRAL, Step


@resumable  # After an interruption or a node failure, the guarded procedure finishes the change.
def replace(view: ClusterView, old_name: str, new_name: str) -> Plan:
    """Add the new node before removing the old one, so that the cluster never has fewer members than at the start."""
    old = lookup.to_target(lookup.find_old_node(view, old_name))
    new = lookup.to_target(lookup.find_node(view, new_name))
    both = (*view.node_ips, new.address)
    final = tuple(address for address in both if address != old.address)
    roll_pods = [steps.RollNextPod(number, len(both)) for number in range(1, len(both) + 1)]

    plan_steps = (
        steps.AwaitInOrder(),
        *(steps.Backup(database) for database in DATABASES),
        # From here on, only RollNextPod replaces a pod.
        steps.SetMinReadySeconds(CENTRAL, 30),
        steps.PauseRollout(CENTRAL),
        # Add the new node. The clients must list it before it can become leader.
        steps.ClearFiles(new.node, new.address, view.directory),
        steps.Label(new.node, *view.label),
        steps.Scale(CENTRAL, len(both)),
        steps.AwaitPodOn(new.node),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", both),
        *_update_clients(view, "Deployment", both),
        *roll_pods,
        # Remove the old node. It keeps voting while the other pods restart.
        steps.KeepPodForLast(old.node),
        steps.Unlabel(old.node, view.label[0]),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", final),
        *roll_pods,
        *(steps.Remove(database, old.address) for database in DATABASES),
        steps.ScaleIn(CENTRAL, len(final)),
        # Clean up.
        steps.ResumeRollout(CENTRAL),
        steps.SetMinReadySeconds(CENTRAL, 0),
        steps.RolloutStatus("Deployment", CENTRAL),
        steps.ClearFiles(old.node, old.address, view.directory),
        *_update_clients(view, "Deployment", final),
        *_update_clients(view, "DaemonSet", final),
        steps.ConfirmEnd(final),
    )
    return Plan("", "replace", old, new, plan_steps)


def _update_clients(view: ClusterView, kind: str, addresses: tuple[str, ...]) -> list[Step]:
    """Set OVN_DB_IPS of every client of the given kind, and wait until its pods use the new value."""
    updates: list[Step] = []
    for client in lookup.find_clients(view):
        if client.kind == kind:
            wait = steps.RestartOutdated(client.name) if kind == "DaemonSet" else steps.AwaitClients(client.name)
            updates += [steps.SetEnv(kind, client.name, "OVN_DB_IPS", addresses), wait]
    return updates
