"""Decide whether each client gets its new OVN_DB_IPS before a membership change, after it, or not at all.

In some releases, kube-ovn-controller fails after a leader change. A plan then also restarts it.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from harness.cluster import ClusterView, Fact, Node, Workload
from harness.cluster.addresses import split_list
from harness.cluster.client_lists import DEFER_OPTION, can_defer, read_lists
from harness.cluster.names import CONTROLLER
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.running_releases import find_failing_controller_release
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import Step

BATCH_DIVISOR = 50
"""Divisor for the default batch size of DaemonSet pod restarts.

One node in this many restarts its pod at a time. Small clusters therefore restart one pod at a time, and a cluster of
any size finishes within about half an hour. A DaemonSet that rolls by itself sets its own pace.
"""

_LARGE_CLUSTER_NODES = 50
"""The number of nodes from which a plan mentions that the restart could be deferred."""

_RISKS = (
    "the ovn-controllers use only the members that they list, and can all end up on one server",
    "the ovn-controllers keep trying the address of a removed member. Do not reuse it in another OVN cluster",
    "a later change may have to restart ovs-ovn first. A Helm or GitOps sync of the new addresses restarts it too",
    f"to update the list later, apply the same change again without {DEFER_OPTION}",
)

_CLIENT_STEPS = (steps.RestartOutdated, steps.MoveMonitor, steps.ScaleMonitor, steps.ResetAgents, steps.RestartWriter)
"""The steps that change only clients, and therefore cannot cause an election."""


@dataclass(slots=True)
class ClientUpdates:
    """The steps before and after the membership change, with their notes and preflight checks."""

    early_steps: list[Step] = field(default_factory=list)
    final_steps: list[Step] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    checks: list[Check] = field(default_factory=list)


def build_update(client: Workload, addresses: tuple[str, ...], batch_size: int) -> tuple[Step, Step]:
    """Return the step that sets OVN_DB_IPS of ``client``, and the step that waits for its pods."""
    set_addresses = steps.SetEnv(client.kind, client.name, "OVN_DB_IPS", addresses)
    if client.kind != "DaemonSet":
        return set_addresses, steps.AwaitClients(client.name)
    return set_addresses, steps.RestartOutdated(client.name, batch_size or max(1, client.current // BATCH_DIVISOR))


def schedule_updates(
    view: ClusterView, after: tuple[str, ...], new: Node | None, *, batch_size: int, defer: bool, is_degraded: bool
) -> ClientUpdates:
    """Return the client updates of a change to the members ``after``, of which ``new`` is joining.

    An early update precedes the whole change, because it can take hours, and the time between the join and the kick is
    not a safe point. If the old node is down (``is_degraded``), the plan starts that update but waits for it only at
    the end. Restoring fault tolerance is then more urgent.
    """
    updates, deferred = ClientUpdates(), []
    staying = {host for host in after if new is None or host != new.address}
    for client in lookup.find_clients(view):
        set_addresses, wait = build_update(client, after, batch_size)
        # Both the old and the new node are members for a while.
        is_sufficient = can_defer(view, client, after) and can_defer(view, client, {*after, *view.node_ips})
        if is_sufficient and defer:
            deferred.append(client.name)
        elif not is_sufficient and _lacks_member(view, client, staying):
            updates.early_steps.append(set_addresses)
            (updates.final_steps if is_degraded else updates.early_steps).append(wait)
            updates.notes.append(f"{client.name} is updated first, because its OVN_DB_IPS would list too few members")
        else:
            updates.final_steps += (set_addresses, wait)
            updates.notes += _explain_restart(client, is_sufficient=is_sufficient, defer=defer)
    updates.final_steps.append(steps.ConfirmEnd(after, tuple(deferred)))
    if deferred:
        updates.notes += [f"no restart of {' or '.join(deferred)}: OVN_DB_IPS lists a member of every quorum", *_RISKS]
    if defer and not view.knows(Fact.CLIENTS):
        seen = f"{DEFER_OPTION} needs OVN_DB_IPS of the DaemonSets, which is not in the input"
        todo = "run ovnswap collect | sh >cluster.txt and plan from that file, or omit the option"
        updates.checks.append(Check("DRIFT", REFUSED, seen, "an earlier change may have left it outdated", todo))
    return updates


def _lacks_member(view: ClusterView, client: Workload, members: set[str]) -> bool:
    """Return whether ``client`` is a DaemonSet that an earlier change has left without one of ``members``."""
    if client.kind != "DaemonSet" or not view.knows(Fact.CLIENTS):
        return False
    return any(listed and not members <= listed for listed in read_lists(view, client))


def _explain_restart(client: Workload, *, is_sufficient: bool, defer: bool) -> list[str]:
    if defer and client.kind == "DaemonSet":
        return [f"{client.name} restarts despite {DEFER_OPTION}, because its OVN_DB_IPS may list too few members"]
    if is_sufficient and client.current >= _LARGE_CLUSTER_NODES:
        return [f"each of the {client.current} new {client.name} pods downloads sb. To avoid that, add {DEFER_OPTION}"]
    return []


def add_controller_restart(view: ClusterView, plan: Plan) -> Plan:
    """Return ``plan`` with a restart of kube-ovn-controller after the last step that can change a leader.

    Return ``plan`` unchanged if the release is not affected, or if a later step already restarts the controller.
    """
    controller = view.workload(CONTROLLER)
    if controller is None or not controller.replicas or not find_failing_controller_release(view):
        return plan
    if not _needs_restart(plan.steps, split_list(controller.env.get("OVN_DB_IPS", ""))):
        return plan
    position = len(plan.steps) - isinstance(plan.steps[-1], steps.ConfirmEnd)
    # A DaemonSet can roll for hours, and new pods need the controller in the meantime.
    while _is_daemonset_update(plan.steps[position - 1]):
        position -= 1
    restart = (steps.RestartWriter(controller.app), steps.AwaitClients(CONTROLLER))
    return replace(plan, steps=(*plan.steps[:position], *restart, *plan.steps[position:]))


def _is_daemonset_update(step: Step) -> bool:
    """Return whether ``step`` sets the addresses of a DaemonSet or waits for its pods."""
    return isinstance(step, steps.RestartOutdated) or (isinstance(step, steps.SetEnv) and step.kind == "DaemonSet")


def _needs_restart(plan_steps: Sequence[Step], addresses: tuple[str, ...]) -> bool:
    """Check whether a leader can change after the controller's last restart. ``addresses`` is its OVN_DB_IPS."""
    needs_restart = False
    for step in plan_steps:
        if isinstance(step, steps.SetEnv) and step.variable == "OVN_DB_IPS":
            if step.workload == CONTROLLER and set(step.addresses) != set(addresses):
                addresses, needs_restart = step.addresses, False
        elif step == steps.RestartWriter(CONTROLLER):
            needs_restart = False
        elif not step.read_only and not isinstance(step, _CLIENT_STEPS):
            needs_restart = True
    return needs_restart
