"""A removal and an addition that have their own code for resuming. The benchmark breaks one part of it at a time."""

from harness import ClusterView, Plan
from harness.cluster import DATABASES, health, rollout_order
from harness.procedures import guarded, steps
from harness.procedures.planning import lookup
from harness.procedures.steps import CENTRAL, Step


def remove(view: ClusterView, name: str, options: guarded.PlanOptions) -> Plan:
    """Remove a node. Restart the other pods while it still votes, and kick it afterwards."""
    if options.reconcile:
        return guarded.remove(view, name, options)
    old = lookup.to_target(lookup.find_old_node(view, name))
    addresses = tuple(address for address in view.node_ips if address != old.address)
    total = len(addresses) + 1  # The pods of the remaining members, and the old node's pod.
    is_running = all(old.address in health.live_hosts(view, database) for database in DATABASES)
    has_node = view.node(old.node) is not None
    outdated = _count_outdated_pods(view, addresses)

    unlabel = [steps.Unlabel(old.node, view.label[0])] if has_node else []
    set_node_ips = steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses)
    kick = [steps.Remove(database, old.address) for database in DATABASES]
    kick_and_scale = [steps.ConfirmAddresses(addresses), *kick, steps.ScaleIn(CENTRAL, len(addresses))]

    if is_running:
        change = [steps.KeepPodForLast(old.node), *unlabel, set_node_ips, *_roll_pods(total), *kick_and_scale]
    elif not outdated:
        # An earlier run has restarted the other pods. At most the old node's pod is left to replace.
        change = [*unlabel, set_node_ips, steps.RollNextPod(total, total, leaver=old.address), *kick_and_scale]
    else:
        # The old node is down, so it adds nothing to the quorum. Its pod is not Ready and is therefore replaced next.
        change = [
            *kick,
            *unlabel,
            steps.AwaitNotReady(old.node),
            set_node_ips,
            steps.RollNextPod(total - outdated, total, leaver=old.address),
            steps.MakeRoom(CENTRAL, len(addresses), old.address),
            *_roll_pods(len(addresses)),
        ]

    plan_steps = [
        *_start(down=() if is_running else (old.address,)),
        *change,
        *_end_rollout(),
        *([steps.ClearFiles(old.node, old.address, view.directory)] if has_node else []),
        *_update_clients(view, addresses, "Deployment"),
        *_update_clients(view, addresses, "DaemonSet"),
        steps.ConfirmEnd(addresses),
    ]
    return Plan("", "remove", old, None, tuple(plan_steps))


def add(view: ClusterView, name: str) -> Plan:
    """Add a node. Let it join first, and restart the other pods once it votes."""
    new = lookup.to_target(lookup.find_node(view, name))
    # Put the new node last, because the first address in NODE_IPS may bootstrap a cluster.
    addresses = (*(address for address in view.node_ips if address != new.address), new.address)
    # Once an earlier run has started the node's servers, its files are no longer old.
    pod = view.central_pod(new.node)
    is_listed = pod is not None and new.address in pod.env["NODE_IPS"].split(",")
    has_started = is_listed or new.address in health.all_member_hosts(view)

    plan_steps = [
        *_start(down=(new.address,)),
        *([] if has_started else [steps.ClearFiles(new.node, new.address, view.directory)]),
        steps.Label(new.node, *view.label),
        steps.Scale(CENTRAL, len(addresses)),
        steps.AwaitPodOn(new.node),
        steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses),
        # The Deployments write only through the leader, so they must know the new node before it can become leader.
        *_update_clients(view, addresses, "Deployment"),
        *_roll_pods(len(addresses)),
        *_end_rollout(),
        *_update_clients(view, addresses, "DaemonSet"),
        steps.ConfirmEnd(addresses),
    ]
    return Plan("", "add", None, new, tuple(plan_steps))


def _start(down: tuple[str, ...]) -> list[Step]:
    """Check all members except those in ``down``, back up, and pause the rollout so that no pod restarts unchecked."""
    return [
        steps.AwaitInOrder(down),
        *(steps.Backup(database) for database in DATABASES),
        steps.SetMinReadySeconds(CENTRAL, 30),
        steps.PauseRollout(CENTRAL),
    ]


def _roll_pods(total: int) -> list[Step]:
    """Replace ``total`` pods one at a time. A step is skipped if that many pods already have the new template."""
    return [steps.RollNextPod(number, total) for number in range(1, total + 1)]


def _end_rollout() -> list[Step]:
    return [
        steps.ResumeRollout(CENTRAL),
        steps.SetMinReadySeconds(CENTRAL, 0),
        steps.RolloutStatus("Deployment", CENTRAL),
        steps.AwaitInOrder(),
    ]


def _update_clients(view: ClusterView, addresses: tuple[str, ...], kind: str) -> list[Step]:
    """Set OVN_DB_IPS of every client of the given kind, and wait until its pods use the new value."""
    updates: list[Step] = []
    for client in lookup.find_clients(view):
        if client.kind == kind:
            wait = steps.RestartOutdated(client.name) if kind == "DaemonSet" else steps.AwaitClients(client.name)
            updates += [steps.SetEnv(kind, client.name, "OVN_DB_IPS", addresses), wait]
    return updates


def _count_outdated_pods(view: ClusterView, addresses: tuple[str, ...]) -> int:
    """Return the number of members at ``addresses`` whose pod must still be replaced."""
    central = lookup.require_central(view)
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and rollout_order.is_updated(pod, central)]
    updated = {pod.address for pod in pods if pod.env["NODE_IPS"] == ",".join(addresses)}
    return len(set(addresses) - updated)
