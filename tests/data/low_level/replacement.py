"""A resumable replacement from low-level steps, in the guarded order with the fewest restarts."""

import dataclasses

from harness import ClusterView, Plan, resumable
from harness.cluster import DATABASES
from harness.procedures import guarded, steps
from harness.procedures.planning import lookup
from harness.procedures.steps import CENTRAL, Step


@resumable  # After an interruption or a node failure, the guarded procedure finishes the change.
def replace(view: ClusterView, old_name: str, new_name: str, options: guarded.PlanOptions) -> Plan:
    """Replace a node while its alerts are silenced. Put your own programs in the place of echo."""
    plan = _change_members(view, old_name, new_name, options)
    # A lab only records these commands. On a real cluster, each can run twice if the run is interrupted.
    plan_steps = (
        steps.RunCommand("silence the alerts", ("echo", "silence", "ovn-central")),
        *plan.steps,
        steps.RunCommand("check the workloads", ("echo", "healthy"), timeout=300, until_success=True),
        steps.RunCommand("remove the silence", ("echo", "unsilence", "ovn-central"), cleanup=True),
    )
    return dataclasses.replace(plan, steps=plan_steps)


def _change_members(view: ClusterView, old_name: str, new_name: str, options: guarded.PlanOptions) -> Plan:
    """Add the new node, kick the old node, and then restart each other member once."""
    if len(view.node_ips) in (1, 2, 4):  # These sizes need another order, with restarts before the kick.
        return guarded.replace(view, old_name, new_name, options)

    old = lookup.to_target(lookup.find_old_node(view, old_name))
    new = lookup.to_target(lookup.find_node(view, new_name))
    # The new address is last, because the first address in NODE_IPS may bootstrap a cluster.
    both = (*(address for address in view.node_ips if address != new.address), new.address)
    final = tuple(address for address in both if address != old.address)
    members = len(final)

    plan_steps = (
        steps.AwaitInOrder(down=(new.address,)),
        *(steps.Backup(database) for database in DATABASES),
        steps.ClearFiles(new.node, new.address, view.directory),
        # From here on, only RollNextPod replaces a pod.
        steps.SetMinReadySeconds(CENTRAL, 30),
        steps.PauseRollout(CENTRAL),
        # Add the new node. The clients must list it before it can become leader.
        steps.Label(new.node, *view.label),
        steps.Scale(CENTRAL, members + 1),
        steps.AwaitPodOn(new.node),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", final),
        *_update_clients(view, "Deployment", both),
        steps.RollNextPod(1, members + 1),  # The rollout replaces the new node's pod first, because it is not Ready.
        # Remove the old node before any member restarts, so that quorum does not depend on it.
        steps.ConfirmAddresses(final),
        *(steps.Remove(database, old.address) for database in DATABASES),
        steps.Unlabel(old.node, view.label[0]),
        steps.AwaitNotReady(old.node),
        steps.ScaleIn(CENTRAL, members),
        # Restart the other members with the new NODE_IPS.
        *(steps.RollNextPod(number, members) for number in range(2, members + 1)),
        steps.ResumeRollout(CENTRAL),
        steps.SetMinReadySeconds(CENTRAL, 0),
        steps.RolloutStatus("Deployment", CENTRAL),
        steps.AwaitInOrder(),
        # Remove the old node's files and address, and move kube-ovn-monitor if it runs there.
        steps.ClearFiles(old.node, old.address, view.directory),
        *_update_clients(view, "Deployment", final),
        *_update_clients(view, "DaemonSet", final),
        steps.ConfirmEnd(final),
        steps.MoveMonitor(old.node),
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
