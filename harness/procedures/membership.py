"""Build the plans of ovnswap's own (guarded) procedure, which remove, add or replace a member.

If a check blocks one of these plans, it may have no suggested fix yet. :mod:`harness.procedures.remedies` finds fixes
by building candidate plans with this module, so calling it from here would be circular. For library users,
:mod:`harness.procedures.guarded` combines the two.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Fact,
    Node,
    Pod,
    health,
    nb_leader,
    placement,
    preflight,
)
from harness.cluster._deferred_lists import omit_deferrable
from harness.cluster.addresses import split_list
from harness.cluster.health import margin
from harness.cluster.preflight import Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.saved_fields import is_min_ready_overridden
from harness.errors import BadInput, NothingToDo
from harness.procedures import steps
from harness.procedures.diagnosis import node_lists, plan_checks
from harness.procedures.diagnosis.base import Files
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.planning._client_updates import BATCH_DIVISOR as BATCH_DIVISOR  # noqa: PLC0414
from harness.procedures.planning._client_updates import build_update, schedule_updates
from harness.procedures.planning._controller_restart import add_controller_restart
from harness.procedures.planning._transfer_notes import build_transfer_notes
from harness.procedures.planning.order_search import CommandKind
from harness.procedures.planning.order_steps import ChosenOrder, StepBuilder, build_pause_steps, choose_order
from harness.procedures.planning.validation import NO_ORDER, validate_plan
from harness.procedures.steps import Step
from harness.procedures.steps.clients import build_monitor_move


@dataclass(frozen=True, slots=True)
class PlanOptions:
    """The operator's choices and additional inputs for a plan of ovnswap's own procedure.

    Attributes:
        accept_stall: Whether members of a two-member cluster may be restarted, which loses quorum temporarily.
        files: File names in the new node's database directory, or None if it was not inspected.
        at_once: Number of nodes whose DaemonSet pods restart concurrently. 0 means one for every :data:`BATCH_DIVISOR`
          nodes.
        looked: The database directories that were inspected, by node name.
        forgotten: Whether the old node is also removed from Kubernetes afterwards.
        mend: Whether to also reconcile an earlier, incomplete change. Nothing else may be changing the cluster.
        advised: Whether to add a suggested fix to each check that blocks the plan. This is intended for library users.
        defer_ovs_restart: Whether a DaemonSet keeps its OVN_DB_IPS if that lists a member of every quorum.
    """

    accept_stall: bool = False
    files: tuple[str, ...] | None = None
    at_once: int = 0
    looked: Files | None = None
    forgotten: bool = False
    mend: bool = False
    advised: bool = True
    defer_ovs_restart: bool = False


def plan_removal(view: ClusterView, name: str, options: PlanOptions) -> Plan:
    """Return the plan of :func:`harness.procedures.guarded.remove`, without searching for fixes if it is blocked."""
    node = lookup.find_old_node(view, name)
    if not (view.has_final_steps or _is_referenced(_select_relevant(view, options), node)):
        raise NothingToDo(_describe_non_member(view, node), todo="run ovnswap status to list the members")
    return _build_validated_plan(view, node, None, options)


def plan_addition(view: ClusterView, name: str, options: PlanOptions) -> Plan:
    """Return the plan of :func:`harness.procedures.guarded.add`, without searching for fixes if it is blocked."""
    node = lookup.find_node(view, name)
    if not view.has_final_steps and _is_fully_added(_select_relevant(view, options), node):
        raise NothingToDo(f"node {name} ({node.address}) is already an ovn-central member", todo="ovnswap status")
    return _build_validated_plan(view, None, node, options)


def plan_replacement(view: ClusterView, old: str, new: str, options: PlanOptions) -> Plan:
    """Return the plan of :func:`harness.procedures.guarded.replace`, without searching for fixes if it is blocked."""
    old_node, new_node = lookup.find_old_node(view, old), lookup.find_node(view, new)
    relevant = _select_relevant(view, options)
    if old_node.name == new_node.name and _is_referenced(relevant, old_node):
        why = "a damaged database on a healthy node can be repaired in place; ovnswap status shows how"
        todo = f"to remove the node and add it again, run ovnswap apply remove {old}, then ovnswap apply add {old}"
        raise BadInput(f"{old} cannot replace itself", why=why, todo=todo)
    if not _is_referenced(relevant, old_node):
        problem, todo = _describe_non_member(view, old_node), "run ovnswap status to list the members"
        if not view.has_final_steps and _is_fully_added(relevant, new_node):
            raise NothingToDo(problem, todo=todo)
        if not _is_referenced(relevant, new_node):
            # A recovery may have removed the old node during this replacement, which then cannot be resumed.
            raise BadInput(problem, todo=f"{todo}; or, if it was already removed: ovnswap plan add {new_node.name}")
    _reject_existing_member(view, old_node, new_node, options)
    return _build_validated_plan(view, old_node, new_node, options)


def _select_relevant(view: ClusterView, options: PlanOptions) -> ClusterView:
    """Return the part of ``view`` that decides whether a change is complete."""
    return omit_deferrable(view) if options.defer_ovs_restart else view


def _build_validated_plan(view: ClusterView, old: Node | None, new: Node | None, options: PlanOptions) -> Plan:
    """Build the plan, and add its preflight checks."""
    reconciled = _find_inconsistent_hosts(view, old, options.looked) if options.mend else frozenset()
    plan = _build_change_plan(view, old, new, options, reconciled)
    plan = add_controller_restart(view, plan)
    plan = validate_plan(view, plan, options.looked, deletes_node=options.forgotten, reconciled_hosts=reconciled)
    # Drop the NO-ORDER refusal if there are others, because they explain why no order of steps exists.
    if {check.id for check in plan.refusals} > {NO_ORDER}:
        plan = replace(plan, checks=tuple(check for check in plan.checks if check.id != NO_ORDER))
    return plan


def _find_inconsistent_hosts(view: ClusterView, old: Node | None, inspected: Files | None) -> frozenset[str]:
    """Return the hosts that an incomplete change left inconsistent, if the correct state is unambiguous.

    The result includes:

    * Members on a Ready node that lack the label, an entry in NODE_IPS or a pod.
    * Non-members that have either the label or an entry in NODE_IPS, but not both.
    * Non-members that are in NODE_IPS and are down.
    * Hosts that have a stale server ID.
    """
    if not (view.knows(Fact.LABELLED) and view.knows(Fact.NODE_IPS)):
        return frozenset()
    nb, sb = (frozenset(health.member_hosts(view, database)) for database in DATABASES)
    listed, labelled = frozenset(lookup.read_node_ips(view)), frozenset(node.address for node in view.labelled())
    running = {pod.address for pod in view.pods_of(CENTRAL) if pod.active}
    # If the first host in NODE_IPS has an empty disk, treat it as having a pod, so that the plan starts none there.
    # That pod would bootstrap a new cluster if it found no leader.
    for first in lookup.read_node_ips(view)[:1]:
        files = (inspected or {}).get(view.name_at(first))
        running |= {first} if files is not None and not files.databases else set()
    inconsistent = {
        host for host in nb & sb - (listed & labelled & running) if (node := view.node_at(host)) and node.ready
    }
    inconsistent |= {host for host in listed - nb - sb if not ((node := view.node_at(host)) and node.ready)}
    inconsistent = (inconsistent | (listed ^ labelled) - nb - sb) - ({old.address} if old is not None else set())
    return frozenset(inconsistent.union(*(health.duplicate_hosts(view, database) for database in DATABASES)))


def _reject_existing_member(view: ClusterView, old: Node, new: Node, options: PlanOptions) -> None:
    """Raise :class:`BadInput` if the replacement would only remove ``old``, and that would reduce fault tolerance.

    This is the case if ``new`` is already a member, or if another, incomplete change is adding it. An interrupted run
    of the same replacement is not rejected, because it removes ``old`` from NODE_IPS when it adds ``new``.
    """
    both, current = {old.address, new.address}, _find_current_members(view, options)
    if not (both <= set(lookup.read_node_ips(view)) and both <= set(current)):
        return
    host_lists = [health.member_hosts(view, database) for database in DATABASES]
    host_lists.append(tuple(node.address for node in view.labelled()))
    if not _has_incomplete_change(view) and not all(both <= set(hosts) for hosts in host_lists):
        return
    remaining = len(current) - 1
    if margin(remaining, remaining) == margin(remaining + 1, remaining + 1):
        return
    spare = _find_spare_name(view)
    reason = "it is already a member" if lookup.is_member(view, new) else "an incomplete change is already adding it"
    raise BadInput(
        f"{new.name} cannot replace {old.name} because {reason}",
        why=f"the cluster would shrink to {remaining} member{'s' * (remaining != 1)}, "
        "which reduces its fault tolerance to "
        f"{margin(remaining, remaining)}",
        todo=f"choose a node that is not a member (--with {spare}), or only remove {old.name}: ovnswap plan remove "
        f"{old.name}",
    )


def _find_current_members(view: ClusterView, options: PlanOptions) -> tuple[str, ...]:
    """Return the addresses that a plan starts from: NODE_IPS, or with ``--reconcile`` the members of both databases."""
    listed = lookup.read_node_ips(view)
    if not options.mend:
        return listed
    nb, sb = (health.member_hosts(view, database) for database in DATABASES)
    return tuple(host for host in dict.fromkeys([*listed, *nb]) if host in nb and host in sb)


def _build_change_plan(
    view: ClusterView, old: Node | None, new: Node | None, options: PlanOptions, reconciled: frozenset[str]
) -> Plan:
    """Build the plan that removes ``old`` and adds ``new`` in the best order. Either node may be None."""
    after = _choose_final_addresses(view, old, new, options)
    best = choose_order(view, after)
    is_degraded = old is not None and not _is_alive(view, old)
    updates = schedule_updates(
        view, after, new, batch_size=options.at_once, defer=options.defer_ovs_restart, is_degraded=is_degraded
    )
    clients = updates.final_steps
    plan_steps = _build_preparation_steps(view, old, new, reconciled, updates.early_steps)
    ordered_steps = StepBuilder(view, best, after, clients, accept_stall=options.accept_stall).build()
    if not view.knows(Fact.NODE_IPS) and not any(isinstance(step, steps.SetEnv) for step in ordered_steps):
        # The Deployment's NODE_IPS may differ from that of its pods, and resuming the rollout would apply it.
        ordered_steps += build_pause_steps(after)
    plan_steps += ordered_steps
    if steps.ResumeRollout(CENTRAL) not in plan_steps:
        plan_steps.append(steps.ResumeRollout(CENTRAL))
    plan_steps += [
        steps.SetMinReadySeconds(CENTRAL, 0),
        steps.RolloutStatus("Deployment", CENTRAL),
        steps.AwaitInOrder(),
    ]
    if old is not None and lookup.has_node_object(view, old):
        plan_steps.append(steps.ClearFiles(old.name, old.address, view.directory, is_down=not old.ready))
        clients += build_monitor_move(view, old.name)
    verb = "add" if old is None else "remove" if new is None else "replace"
    targets = [lookup.to_target(node) if node is not None else None for node in (old, new)]
    notes = (*_build_node_notes(view, old, new), *updates.notes)
    notes += build_transfer_notes(view, plan_steps)
    if verb == PlanVerb.REMOVE:
        notes += _warn_about_small_cluster(view, len(after))
    order = _explain_order(view, old, new, best)
    plan = Plan(ProcedureName.GUARDED, verb, targets[0], targets[1], (*plan_steps, *clients), order, notes)
    return replace(plan, checks=(*_run_checks(view, old, new, plan, best, options), *updates.checks))


def _choose_final_addresses(
    view: ClusterView, old: Node | None, new: Node | None, options: PlanOptions
) -> tuple[str, ...]:
    """Return the addresses that NODE_IPS lists after the change, in their final order."""
    members = _find_current_members(view, options)
    after = tuple(host for host in members if old is None or host != old.address)
    if new is not None and not (new.address in after and lookup.is_member(view, new)):
        # Put the new node last, because the first address in NODE_IPS may bootstrap a cluster.
        after = (*(host for host in after if host != new.address), new.address)
    # Reuse the address order of a running pod, so that Kubernetes does not replace the pods that have this order.
    if options.mend:
        running = (split_list(pod.env.get("NODE_IPS", "")) for pod in view.pods_of(CENTRAL))
        after = next((addresses for addresses in running if {*addresses} == {*after}), after)
    return after


def _build_preparation_steps(
    view: ClusterView, old: Node | None, new: Node | None, reconciled: frozenset[str], client_updates: list[Step]
) -> list[Step]:
    """Return the steps that wait for a healthy cluster, back up the databases and clear the new node's files.

    If ``client_updates`` wait for a rollout, which can take hours, the health check and the backups are repeated.
    """
    alive = old is not None and _is_alive(view, old)
    ignored = [node.address for node in (None if alive else old, new) if node is not None]
    blocked = _find_blocked_members(view, old)
    down = tuple(dict.fromkeys([*ignored, *sorted(reconciled), *(node.address for node in blocked)]))
    plan_steps: list[Step] = [
        steps.AwaitInOrder(down),
        *(steps.AwaitVoter(node.name, node.address, down) for node in blocked),
        *map(steps.Backup, DATABASES),
        *client_updates,
    ]
    if any(isinstance(step, steps.RestartOutdated) for step in client_updates):
        plan_steps += [steps.AwaitInOrder(down), *map(steps.Backup, DATABASES)]
    if new is not None:
        plan_steps += _clear_new_node(view, new)
    return plan_steps


def _build_node_notes(view: ClusterView, old: Node | None, new: Node | None) -> tuple[str, ...]:
    """Return the notes for the operator about the old and the new node."""
    notes: tuple[str, ...] = ()
    if old is not None and not lookup.has_node_object(view, old):
        notes = (f"no Node has the address {old.address}. Clear that machine's database files before it reconnects",)
    if new is not None:
        notes += (f"stop any automation that kicks unknown servers; it would remove {new.name}",)
    return notes


def _find_blocked_members(view: ClusterView, old: Node | None) -> list[Node]:
    """Return the nodes other than ``old`` whose pod cannot start until the run has moved the leadership of nb."""
    nodes = map(view.node_at, nb_leader.blocked_hosts(view))
    return [node for node in nodes if node is not None and node != old]


def _explain_order(view: ClusterView, old: Node | None, new: Node | None, best: ChosenOrder) -> str:
    """Explain the position of the kicks in the plan."""
    addition = (
        "start the new node's pod, wait until it is a caught-up voter in both databases, then restart the other "
        "pods one at a time"
    )
    if old is None:
        return addition
    if not lookup.is_member(view, old):
        return f"{old.name} is already removed from Raft: {addition if new else 'run the remaining cleanup steps'}"
    if not _is_alive(view, old):
        why = "adding a member first would only raise the quorum" if new else "its pod would block the rollout"
        return f"{'remove' if new else 'kick'} first, because {old.name} is down in at least one database and {why}"
    # Count at least one remaining member. Removing the only member is refused.
    voters = max(best.change.target_members.bit_count(), 1) + 1
    tolerance, reduced_tolerance = margin(voters, voters), margin(voters - 1, voters - 1)
    tolerated = f"{voters} servers tolerate {tolerance} failure{'s' * (tolerance != 1)}"
    commands = [
        step.command for step in best.order.steps if step.command.verb in (CommandKind.KICK_SB, CommandKind.ROLL)
    ]
    others = [verb for verb, node in commands if verb is CommandKind.KICK_SB or best.change.target_members >> node & 1]
    if others[-1:] != [CommandKind.ROLL]:
        when = (
            "the other pods have restarted"
            if commands and commands[-1].verb is CommandKind.ROLL
            else f"the pod on {old.name} is deleted"
        )
        summary = f"{'add' if new else 'update the addresses'} first, and kick after {when}"
        why = (
            f" ({tolerated}, but {voters - 1} would tolerate {reduced_tolerance})"
            if reduced_tolerance < tolerance
            else ""
        )
        return f"{summary}. This keeps all voters during the restarts{why}"
    summary = f"add first, and kick {old.name} before the other pods restart" if new else "kick first"
    if reduced_tolerance < tolerance:
        return f"{summary}. This is the safest order from the cluster's current state"
    return f"{summary}. Keeping the old member would only add restarts, because {tolerated} and so do {voters - 1}"


def _run_checks(
    view: ClusterView, old: Node | None, new: Node | None, plan: Plan, best: ChosenOrder, options: PlanOptions
) -> Iterator[Check]:
    node_ips_values = [
        step.addresses for step in plan.steps if isinstance(step, steps.SetEnv) and step.workload == CENTRAL
    ]
    after = node_ips_values[-1] if node_ips_values else lookup.read_node_ips(view)
    yield from _check_cluster_health(view, old, new)
    if old is not None and not options.mend:
        if _is_alive(view, old):
            yield from plan_checks.check_rollout(view, after)
        else:
            yield from plan_checks.check_old_node_starting(view, after, old)
    if new is not None:
        yield from plan_checks.check_new_node(view, new, options.files if _clear_new_node(view, new) else None)
    if new is not None or CommandKind.ROLL in best.verbs:
        members = len(after) if best.order.cost.without else max(3, len(after))
        for check in plan_checks.check_restart_quorum(view, members, options.accept_stall):
            yield _adapt_restart_advice(view, old, new, check)
    yield from plan_checks.check_first_address(
        view, next((addresses for addresses in node_ips_values if addresses != view.node_ips), after)
    )
    is_done = best.change.is_done(best.change.initial_state)  # Only the clients remain, so nothing is kicked.
    yield from plan_checks.check_version(view, kick_first=not (is_done or best.change.leader_deletes_database))
    yield from plan_checks.check_drift(view)
    if not best.order.steps and not is_done:
        yield _build_no_order_refusal(view, old, new, after)


def _check_cluster_health(view: ClusterView, old: Node | None, new: Node | None) -> Iterator[Check]:
    """Check the quorum, the Raft members and the pods. The new node is exempt, and so is an old node that is down."""
    alive = old is not None and _is_alive(view, old)
    targets = [node for node in (old, new) if node is not None]
    ignored = [node for node in targets if node is new or not alive] + _find_blocked_members(view, old)
    # Members whose pod waits for a transfer of the nb leadership are not live yet, so this check would fail. The plan
    # waits for them first, and its quorum forecast (Q-PLAN) covers the removal instead.
    if old is not None and not (alive and new is not None) and not _find_blocked_members(view, old):
        yield from plan_checks.check_quorum(view, (old.address,))
    yield from plan_checks.check_incomplete_changes(view, [node.address for node in targets])
    yield from plan_checks.check_raft_health(view, ignore=[node.address for node in ignored])
    yield from plan_checks.check_pods(
        view, _find_pod_node_names(view, ignored), old.name if old is not None and not alive else ""
    )


def _adapt_restart_advice(view: ClusterView, old: Node | None, new: Node | None, check: Check) -> Check:
    """Return the restart quorum ``check`` with a suggested fix that suits the requested change."""
    if old is None:
        return check
    if new is not None:  # This is already a replacement, so do not suggest one.
        return check if check.verdict == preflight.OK else replace(check, todo="add --accept-stall to allow it")
    if check.verdict == preflight.REFUSED and (restore_commands := _build_restore_commands(view, old)):
        todo = f"if {old.name} is up, restore its pod and rerun this command once its servers respond; or "
        return replace(check, todo=todo + check.todo, commands=restore_commands)
    return check


def _build_no_order_refusal(view: ClusterView, old: Node | None, new: Node | None, after: tuple[str, ...]) -> Check:
    seen = "no order of commands was found that makes this change without losing quorum"
    todo = _suggest_replacement(view, old, after) if old is not None and new is None else ""
    return Check(NO_ORDER, preflight.REFUSED, seen, "the search starts from the cluster's current state", todo)


def _suggest_replacement(view: ClusterView, old: Node, after: tuple[str, ...]) -> str:
    """Return advice for a removal to two members whose rollout is stuck because the old Node was deleted, or "".

    The pod that replaced the old node's pod cannot be scheduled. Scaling down to unblock it would lose quorum.
    """
    is_stuck = any(pod.active and pod.node is None for pod in view.pods_of(CENTRAL))
    if len(after) != 2 or lookup.has_node_object(view, old) or not is_stuck:
        return ""
    return f"replace the member instead: ovnswap plan replace {old.address} --with {_find_spare_name(view)}"


def _find_spare_name(view: ClusterView) -> str:
    """Return the name of a Ready node that ovn-central does not use, or a placeholder."""
    used = {*lookup.read_node_ips(view), *health.all_member_hosts(view), *(node.address for node in view.labelled())}
    return next((node.name for node in view.nodes if node.ready and node.address not in used), "SPARE")


def _find_pod_node_names(view: ClusterView, nodes: list[Node]) -> list[str]:
    """Return the node names by which pods refer to ``nodes``.

    A deleted Node is named by its address, but its pod keeps the original name until Kubernetes removes the pod.
    """
    deleted = {node.address for node in nodes if not lookup.has_node_object(view, node)}
    orphaned = [pod.node for pod in view.pods_of(CENTRAL) if pod.node and pod.address in deleted]
    return [*(node.name for node in nodes), *orphaned]


def _build_restore_commands(view: ClusterView, node: Node) -> tuple[str, ...]:
    """Return the commands that bring back a member's pod, if the label, NODE_IPS or the replica count prevents it.

    Return no commands if the node is not Ready. Also return none for a node that was kicked, because its servers could
    not rejoin.
    """
    if not node.ready or _is_alive(view, node) or not lookup.is_member(view, node):
        return ()
    # The node's files were not read, so the commands must keep quorum even if the member does not return.
    commands, stall = node_lists.advise_reconciliation(view, (node.address,), lost=frozenset({node.address}))
    return () if stall else commands


def _describe_non_member(view: ClusterView, node: Node) -> str:
    if not lookup.has_node_object(view, node):
        return f"no node or member has the address {node.address}"
    return f"node {node.name} ({node.address}) is not an ovn-central member"


def _is_referenced(view: ClusterView, node: Node) -> bool:
    """Return whether ovn-central or a client still refers to ``node``, so that an interrupted run can be completed.

    Also return True if there is an incomplete change that cannot be attributed to a node, because it may concern this
    one. Return True as well if no server of a database responds, so that the plan's checks can report that.
    """
    listed = any(node.address in split_list(value) for workload in view.workloads for value in workload.env.values())
    old_pods = any(
        node.address in split_list(value) for pod in find_restartable_pods(view) for value in pod.env.values()
    )
    if listed or old_pods or lookup.is_member(view, node) or node in view.labelled() or _has_incomplete_change(view):
        return True
    if _has_unlabelled_member(view):
        return True
    return any(not health.members(view, database) for database in DATABASES)


def _is_fully_added(view: ClusterView, node: Node) -> bool:
    """Return whether ``node`` is fully added: labeled, a voter in both databases, and in every address list."""
    listed = lookup.read_node_ips(view)
    environments = [owner.env for owner in view.workloads] + [owner.env for owner in find_restartable_pods(view)]
    address_lists = [
        split_list(env[name]) for env in environments for name in ("NODE_IPS", "OVN_DB_IPS") if name in env
    ]
    is_listed = node.address in listed and {*address_lists} == {listed} and not _has_incomplete_change(view)
    is_voter = all(health.is_voter(view, database, node.address) for database in DATABASES)
    return is_listed and is_voter and node in view.labelled() and not _has_unlabelled_member(view)


def _has_unlabelled_member(view: ClusterView) -> bool:
    """Return whether a node in NODE_IPS lacks the label. A run fails its last step then, so a rerun must not pass."""
    return bool(placement.find_unlabelled_members(view, lookup.read_node_ips(view)))


def find_restartable_pods(view: ClusterView) -> tuple[Pod, ...]:
    """Return the pods that a rollout can still replace, which are the active pods on Ready nodes."""
    return tuple(
        pod for pod in view.pods if pod.active and (node := view.node(pod.node or "")) is not None and node.ready
    )


def _has_incomplete_change(view: ClusterView) -> bool:
    """Return whether ovn-central has an incomplete change that cannot be attributed to a node.

    The signs are a paused rollout, a replica count that differs from NODE_IPS, or an overridden minReadySeconds.
    Callers assume that such a change concerns the node that the user named.
    """
    if any(check.verdict == preflight.REFUSED for check in plan_checks.check_incomplete_changes(view, ())):
        return False
    workload = lookup.require_central(view)
    return workload.paused or workload.replicas != len(lookup.read_node_ips(view)) or is_min_ready_overridden(workload)


def _is_alive(view: ClusterView, node: Node) -> bool:
    return node.ready and all(node.address in health.live_hosts(view, database) for database in DATABASES)


def _clear_new_node(view: ClusterView, node: Node) -> list[Step]:
    """Return the step that clears the new node's database files, unless it is a member or already runs its pod."""
    pod = view.central_pod(node.name)
    running = pod is not None and pod.active and node.address in split_list(pod.env.get("NODE_IPS", ""))
    if running or lookup.is_member(view, node):
        return []
    return [steps.ClearFiles(node.name, node.address, view.directory)]


def build_client_updates(view: ClusterView, after: tuple[str, ...], options: PlanOptions = PlanOptions()) -> list[Step]:
    """Return the steps that set OVN_DB_IPS on every client of ovn-central and then verify the final state."""
    plan_steps: list[Step] = []
    for workload in lookup.find_clients(view):
        plan_steps += build_update(workload, after, options.at_once)
    return [*plan_steps, steps.ConfirmEnd(after)]


def _warn_about_small_cluster(view: ClusterView, members: int) -> tuple[str, ...]:
    if members >= 3:
        return ()
    remaining = "the remaining member" if members == 1 else f"the {members} remaining members"
    instead = ", or keep 3 voters throughout by replacing this one instead: ovnswap plan replace NODE --with SPARE"
    return (
        f"{remaining} cannot tolerate a failure. Add a node soon"
        + instead * (not placement.is_reserved(view.label[0])),
    )
