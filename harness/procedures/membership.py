"""Build the plans of ovnswap's own (guarded) procedure, which remove, add, replace, readdress or retire a member.

If a check blocks one of these plans, it may have no suggested fix yet. :mod:`harness.procedures.advice.search` finds
fixes by building candidate plans with this module, so calling it from here would be circular. For library users,
:mod:`harness.procedures.guarded` combines the two.

This module decides whether there is work to do, and assembles the steps. ``planning/order`` decides their order,
``planning/change.py`` has the preflight checks, and ``planning/change_notes.py`` has the notes.

A node that an incomplete change has kicked can still have a pod, which keeps restarting with files that record the
kick. The node can join again only after the pod is gone and the files are cleared.

A member whose node has a new IP address is readdressed by removing the old server and adding a new one.

A retirement removes a node from ovn-central, and then from Kubernetes as described in Kube-OVN's "Delete Work Node".
That procedure is intended for worker nodes. If it ran while the node was still a member, both databases would keep a
member that never returns.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, Node, Pod, health, placement, preflight
from harness.cluster.addresses import is_ip, split_list
from harness.cluster.client_lists import omit_deferrable
from harness.cluster.health import margin
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.saved_fields import is_min_ready_overridden
from harness.errors import BadInput, NothingToDo
from harness.procedures import steps
from harness.procedures.diagnosis import plan_checks
from harness.procedures.diagnosis.base import Files
from harness.procedures.diagnosis.stray_servers import find_orphaned_members
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.planning.change import Change, check_change, find_spare_name
from harness.procedures.planning.change_notes import (
    build_node_notes,
    build_transfer_notes,
    compare_orders,
    explain_order,
    warn_about_rebuilds,
    warn_about_small_cluster,
)
from harness.procedures.planning.client_updates import add_controller_restart, schedule_updates
from harness.procedures.planning.order.to_steps import ChosenOrder, StepBuilder, build_pause_steps, choose_order
from harness.procedures.planning.validation import NO_ORDER, validate_plan
from harness.procedures.steps import DrainNode, ForgetNode, RemoveChassis, Step, StopMachine
from harness.procedures.steps.clients import build_monitor_move
from harness.util.phrases import count_noun

CONTROL_PLANE_LABELS = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")


@dataclass(frozen=True, slots=True)
class PlanOptions:
    """The operator's choices and additional inputs for a plan of ovnswap's own procedure.

    Attributes:
        accept_stall: Whether members of a two-member cluster may be restarted, which loses quorum temporarily.
        files: File names in the new node's database directory, or None if it was not inspected.
        at_once: Number of nodes whose DaemonSet pods restart concurrently. 0 means one for every :data:`BATCH_DIVISOR`
          nodes.
        directories: The database directories that were inspected, by node name.
        forgotten: Whether the old node is also removed from Kubernetes afterwards.
        reconcile: Whether to also reconcile an earlier, incomplete change. Nothing else may be changing the cluster.
        advised: Whether to add a suggested fix to each check that blocks the plan. This is intended for library users.
        defer_ovs_restart: Whether a DaemonSet keeps its OVN_DB_IPS if that lists a member of every quorum.
        fewest_restarts: Whether to restart each member at most once, even if a running pod then lacks a voter in its
          NODE_IPS for a while. The run cannot be left during that time.
    """

    accept_stall: bool = False
    files: tuple[str, ...] | None = None
    at_once: int = 0
    directories: Files | None = None
    forgotten: bool = False
    reconcile: bool = False
    advised: bool = True
    defer_ovs_restart: bool = False
    fewest_restarts: bool = False


def plan_removal(view: ClusterView, name: str, options: PlanOptions) -> Plan:
    """Return the plan of :func:`harness.procedures.guarded.remove`, without searching for fixes if it is blocked."""
    node = lookup.find_old_node(view, name)
    if not view.has_final_steps and not _is_referenced(_select_relevant(view, options), node):
        raise NothingToDo(_describe_non_member(view, node), todo="run ovnswap status to list the members")
    return _build_validated_plan(view, old=node, new=None, options=options)


def plan_addition(view: ClusterView, name: str, options: PlanOptions) -> Plan:
    """Return the plan of :func:`harness.procedures.guarded.add`, without searching for fixes if it is blocked."""
    node = lookup.find_node(view, name)
    if not view.has_final_steps and _is_fully_added(_select_relevant(view, options), node):
        raise NothingToDo(f"node {name} ({node.address}) is already an ovn-central member", todo="ovnswap status")
    return _build_validated_plan(view, old=None, new=node, options=options)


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
    _reject_existing_member(view, old=old_node, new=new_node, options=options)
    return _build_validated_plan(view, old=old_node, new=new_node, options=options)


def _select_relevant(view: ClusterView, options: PlanOptions) -> ClusterView:
    """Return the part of ``view`` that decides whether a change is complete."""
    return omit_deferrable(view) if options.defer_ovs_restart else view


def _build_validated_plan(view: ClusterView, *, old: Node | None, new: Node | None, options: PlanOptions) -> Plan:
    """Build the plan that removes ``old`` and adds ``new``, and add its preflight checks. Either node may be None."""
    reconciled: frozenset[str] = frozenset()
    if options.reconcile:
        reconciled = _find_inconsistent_hosts(view, old, inspected=options.directories or {})
    change = Change(old=old, new=new, after=_choose_final_addresses(view, old=old, new=new, options=options))
    plan = _build_change_plan(view, change, options, reconciled=reconciled)
    plan = add_controller_restart(view, plan)
    plan = validate_plan(view, plan, options.directories, deletes_node=options.forgotten, reconciled_hosts=reconciled)
    # Drop the NO-ORDER refusal if there are others, because they explain why no order of steps exists.
    if any(check.id != NO_ORDER for check in plan.refusals):
        plan = replace(plan, checks=tuple(check for check in plan.checks if check.id != NO_ORDER))
    return plan


def _find_inconsistent_hosts(view: ClusterView, old: Node | None, *, inspected: Files) -> frozenset[str]:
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
    node_ips = lookup.read_node_ips(view)
    listed = frozenset(node_ips)
    labeled = frozenset(node.address for node in view.labelled())
    ready = frozenset(host for host in listed | nb if lookup.is_host_ready(view, host))
    with_pod = {pod.address for pod in view.pods_of(CENTRAL) if pod.active}
    # If the first host in NODE_IPS has an empty disk, treat it as having a pod, so that the plan starts none there.
    # That pod would bootstrap a new cluster if it found no leader.
    first_files = inspected.get(view.name_at(node_ips[0])) if node_ips else None
    if first_files is not None and not first_files.databases:
        with_pod.add(node_ips[0])

    incomplete_members = (nb & sb & ready) - (listed & labeled & with_pod)
    half_added = (listed ^ labeled) - (nb | sb)
    never_joining = listed - (nb | sb) - ready
    inconsistent = incomplete_members | half_added | never_joining
    if old is not None:
        inconsistent -= {old.address}  # The plan removes this node anyway.
    return inconsistent.union(*(health.duplicate_hosts(view, database) for database in DATABASES))


def _reject_existing_member(view: ClusterView, *, old: Node, new: Node, options: PlanOptions) -> None:
    """Raise :class:`BadInput` if the replacement would only remove ``old``, and that would reduce fault tolerance.

    This is the case if ``new`` is already a member. An interrupted replacement can list both nodes too, and must be
    able to continue or roll back. Its NODE_IPS is then longer than the list of the clients that are updated last.
    """
    both = {old.address, new.address}
    current = _find_current_members(view, options)
    if not both.issubset(lookup.read_node_ips(view)) or not both.issubset(current):
        return
    if _has_incomplete_change(view):
        client_lists = (split_list(client.env.get("OVN_DB_IPS", "")) for client in lookup.find_clients(view))
        if not lookup.is_member(view, new) or any(len(listed) < len(current) for listed in client_lists):
            return
    else:
        are_members = all(both.issubset(health.member_hosts(view, database)) for database in DATABASES)
        if not (are_members and both.issubset(node.address for node in view.labelled())):
            return
    remaining = len(current) - 1
    remaining_tolerance = margin(remaining, remaining)
    if remaining_tolerance == margin(len(current), len(current)):
        return
    raise BadInput(
        f"{new.name} cannot replace {old.name} because it is already a member",
        why=f"the cluster would shrink to {count_noun(remaining, 'member')}, "
        f"which reduces its fault tolerance to {remaining_tolerance}",
        todo=f"choose a node that is not a member (--with {find_spare_name(view)}), or only remove {old.name}: "
        f"ovnswap plan remove {old.name}",
    )


def _find_current_members(view: ClusterView, options: PlanOptions) -> tuple[str, ...]:
    """Return the addresses that a plan starts from: NODE_IPS, or with ``--reconcile`` the members of both databases."""
    listed = lookup.read_node_ips(view)
    if not options.reconcile:
        return listed
    nb, sb = (health.member_hosts(view, database) for database in DATABASES)
    return tuple(host for host in dict.fromkeys([*listed, *nb]) if host in nb and host in sb)


def _choose_final_addresses(
    view: ClusterView, *, old: Node | None, new: Node | None, options: PlanOptions
) -> tuple[str, ...]:
    """Return the addresses that NODE_IPS lists after the change, in their final order."""
    after = _find_current_members(view, options)
    if old is not None:
        after = tuple(host for host in after if host != old.address)
    if new is not None:
        has_joined = new.address in after and lookup.is_member(view, new)
        if not has_joined:
            # Put the new node last, because the first address in NODE_IPS may bootstrap a cluster.
            after = (*(host for host in after if host != new.address), new.address)
    return next(_find_reusable_orders(view, after), after)


def _find_reusable_orders(view: ClusterView, hosts: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
    """Yield the orders of ``hosts`` that are in use. Another order would restart pods only to reorder their list."""
    values = [pod.env.get("NODE_IPS", "") for pod in view.pods_of(CENTRAL)]
    values += [workload.env.get("OVN_DB_IPS", "") for workload in view.workloads if workload.kind == "DaemonSet"]
    orders = [addresses for addresses in map(split_list, values) if addresses and sorted(addresses) == sorted(hosts)]
    # A run that has already set NODE_IPS keeps its order when it is resumed.
    if hosts and hosts == view.node_ips and lookup.require_central(view).paused:
        orders.insert(0, hosts)
    for addresses in orders:
        # The first address may bootstrap a cluster, so it must be a node that has the data.
        if all(addresses[0] in health.member_hosts(view, database) for database in DATABASES):
            yield addresses


def _build_change_plan(view: ClusterView, change: Change, options: PlanOptions, *, reconciled: frozenset[str]) -> Plan:
    """Build the plan: prepare, change the members in the best order, clean up, and update the clients."""
    old, new = change.old, change.new
    release_steps = build_release_steps(view, new)
    for step in release_steps:
        view = step.after(view)
    best = choose_order(view, change.after, fewest_restarts=options.fewest_restarts)
    updates = schedule_updates(
        view,
        change.after,
        new,
        batch_size=options.at_once,
        defer=options.defer_ovs_restart,
        is_degraded=change.is_old_node_down(view),
    )
    central_steps = [
        *_build_preparation_steps(view, change, reconciled=reconciled, client_updates=updates.early_steps),
        *release_steps,
        *_build_new_node_steps(view, new),
        *_build_ordered_steps(view, change, best, client_steps=updates.final_steps, accept_stall=options.accept_stall),
    ]
    client_steps = list(updates.final_steps)
    if old is not None and lookup.has_node_object(view, old):
        # A kicked server cannot rejoin with its old files, so they would prevent adding the node again.
        central_steps.append(steps.ClearFiles(old.name, old.address, view.directory, is_down=not old.ready))
        client_steps += build_monitor_move(view, old.name)
    notes = (*build_node_notes(view, change), *updates.notes, *build_transfer_notes(view, central_steps))
    notes += compare_orders(view, change)
    if change.verb == PlanVerb.REMOVE:
        notes += warn_about_small_cluster(view, members=len(change.after))
    notes += warn_about_rebuilds(view, best)
    plan = Plan(
        procedure=ProcedureName.GUARDED,
        verb=change.verb,
        old=lookup.to_target(old) if old is not None else None,
        new=lookup.to_target(new) if new is not None else None,
        steps=(*central_steps, *client_steps),
        order=explain_order(view, change, best),
        notes=notes,
    )
    checks = check_change(
        view,
        change,
        best,
        plan_steps=plan.steps,
        reconciles=options.reconcile,
        accept_stall=options.accept_stall,
        new_node_files=options.files if _must_clear_new_node(view, new) else None,
    )
    return replace(plan, checks=(*checks, *updates.checks))


def _build_preparation_steps(
    view: ClusterView, change: Change, *, reconciled: frozenset[str], client_updates: list[Step]
) -> list[Step]:
    """Return the steps that wait for a healthy cluster and back up the databases."""
    # The health checks skip the members that only the plan itself can fix.
    blocked = change.find_blocked_members(view)
    skipped = [node.address for node in change.list_exempt_nodes(view)]
    skipped += sorted(reconciled)
    skipped += [node.address for node in blocked]
    down = tuple(dict.fromkeys(skipped))
    backups = [steps.Backup(database) for database in DATABASES]
    plan_steps: list[Step] = [
        steps.AwaitInOrder(down),
        *(steps.AwaitVoter(node.name, node.address, down) for node in blocked),
        *backups,
        *client_updates,
    ]
    if any(isinstance(step, steps.RestartOutdated) for step in client_updates):
        # That rollout can take hours, after which the health check and the backups are outdated.
        plan_steps += [steps.AwaitInOrder(down), *backups]
    return plan_steps


def _build_new_node_steps(view: ClusterView, node: Node | None) -> list[Step]:
    if node is None or not _must_clear_new_node(view, node):
        return []
    return [steps.ClearFiles(node.name, node.address, view.directory)]


def _must_clear_new_node(view: ClusterView, node: Node | None) -> bool:
    """Return whether old files could keep the new ``node`` from joining. The files of a running server must stay."""
    if node is None or lookup.is_member(view, node):
        return False
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active]
    has_free_replica = lookup.require_central(view).replicas > sum(bool(pod.node) for pod in pods)
    if not (has_free_replica and node in view.labelled()):  # Otherwise, a copy of any pod can start there now.
        pods = [pod for pod in pods if pod.node == node.name]
    may_be_joining = any(node.address in split_list(pod.env.get("NODE_IPS", "")) for pod in pods)
    return not may_be_joining


def _build_ordered_steps(
    view: ClusterView, change: Change, best: ChosenOrder, *, client_steps: list[Step], accept_stall: bool
) -> list[Step]:
    """Return the steps that change the members, and then return the rollout to Kubernetes."""
    ordered = StepBuilder(view, best, change.after, agents=client_steps, accept_stall=accept_stall).build()
    if not view.knows(Fact.NODE_IPS) and not any(isinstance(step, steps.SetEnv) for step in ordered):
        # The Deployment's NODE_IPS may differ from that of its pods, and resuming the rollout would apply it.
        ordered += build_pause_steps(change.after)
    if steps.ResumeRollout(CENTRAL) not in ordered:
        ordered.append(steps.ResumeRollout(CENTRAL))
    return [
        *ordered,
        steps.SetMinReadySeconds(CENTRAL, 0),
        steps.RolloutStatus("Deployment", CENTRAL),
        steps.AwaitInOrder(),
    ]


def _describe_non_member(view: ClusterView, node: Node) -> str:
    if not lookup.has_node_object(view, node):
        return f"no node or member has the address {node.address}"
    return f"node {node.name} ({node.address}) is not an ovn-central member"


def _is_referenced(view: ClusterView, node: Node) -> bool:
    """Return whether ovn-central or a client still refers to ``node``, so that an interrupted run can be completed.

    Also return True if there is an incomplete change that cannot be attributed to a node, because it may concern this
    one. Return True as well if no server of a database responds, so that the plan's checks can report that.
    """
    if lookup.is_member(view, node) or node in view.labelled():
        return True
    if any(node.address in split_list(value) for env in _list_environments(view) for value in env.values()):
        return True
    if _has_incomplete_change(view) or _has_unlabelled_member(view):
        return True
    return any(not health.members(view, database) for database in DATABASES)


def _is_fully_added(view: ClusterView, node: Node) -> bool:
    """Return whether ``node`` is fully added: labeled, a voter in both databases, and in every address list."""
    listed = lookup.read_node_ips(view)
    if node.address not in listed or node not in view.labelled():
        return False
    if not all(health.is_voter(view, database, node.address) for database in DATABASES):
        return False
    variables = ("NODE_IPS", "OVN_DB_IPS")
    address_lists = {split_list(env[name]) for env in _list_environments(view) for name in variables if name in env}
    if address_lists != {listed}:
        return False
    return not _has_incomplete_change(view) and not _has_unlabelled_member(view)


def _list_environments(view: ClusterView) -> list[Mapping[str, str]]:
    """Return the environment of each workload, and of each pod that a rollout can still replace."""
    return [*(workload.env for workload in view.workloads), *(pod.env for pod in find_restartable_pods(view))]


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


def build_release_steps(view: ClusterView, node: Node | None) -> list[Step]:
    """Return the steps that take the pod off ``node`` if it is such a node, or else no steps."""
    if node is None or not node.ready or not (view.knows(Fact.NODE_IPS) and view.knows(Fact.LABELLED)):
        return []
    pod = view.central_pod(node.name)
    if pod is None or not pod.active or node.address not in split_list(pod.env.get("NODE_IPS", "")):
        return []
    # If NODE_IPS still lists the node, another client has kicked it, and would kick it again.
    members = health.all_member_hosts(view)
    if node.address in view.node_ips or not members or node.address in members:
        return []
    # With the label, Kubernetes would start another pod there before the files are cleared.
    unlabel = [steps.Unlabel(node.name, view.label[0])] if node in view.labelled() else []
    return [*unlabel, steps.DeletePod(node.name, node.address)]


def plan_readdress(view: ClusterView, name: str, options: PlanOptions) -> Plan:
    """Return a plan that replaces the previous address of ``name`` with its current address.

    Raft binds a server to the address that it joined with (see ovsdb(7)), so the node's files cannot be reused.

    Raise :class:`harness.errors.NothingToDo` if the node is already a member at its current address. Raise
    :class:`BadInput` if no previous address is found and the node is neither labeled nor a member.
    """
    node = lookup.find_node(view, name)
    # The previous address belongs to a member without a node. If there are several, pair them in order with the nodes
    # that run ovn-central but are not members. After an interrupted run, the address may remain only in NODE_IPS.
    members, non_members = find_orphaned_members(view)
    old = next(
        (member.host for member, non_member in zip(members, non_members, strict=False) if non_member.name == node.name),
        "",
    )
    if not old and not lookup.is_member(view, node):
        candidates = {
            *(source.host for source in members),
            *(source for source in lookup.read_node_ips(view) if view.node_at(source) is None),
        }
        old = candidates.pop() if len(candidates) == 1 else ""
    if old:
        plan = plan_replacement(view, old, name, options)
        return replace(plan, order=f"the address of {name} changed from {old} to {node.address}: {plan.order}")
    if node in view.labelled() or lookup.is_member(view, node):
        return plan_addition(view, name, options)
    seen = f"{name} is not a member, and no previous address was found for it"
    raise BadInput(seen, todo=f"to add it as a new member, run ovnswap plan add {name}")


def plan_retirement(view: ClusterView, name: str, options: PlanOptions) -> Plan:
    """Return the remaining steps to remove ``name`` from ovn-central and from Kubernetes.

    Raise :class:`NothingToDo` if the node does not exist.
    """
    if not is_ip(name) and view.node(name) is None:
        todo = "if its Node was deleted while it was a member, specify its IP address instead"
        raise NothingToDo(f"node {name} not found", todo=todo, kind=lookup.LookupFailure.NODE_NOT_FOUND)
    node = lookup.find_old_node(view, name)
    try:
        plan = plan_removal(view, name, replace(options, forgotten=True))
        order = f"{plan.order}; then remove {node.name} from Kubernetes"
    except NothingToDo:
        plan = Plan(ProcedureName.GUARDED, PlanVerb.REMOVE, lookup.to_target(node), None, ())
        order = f"{node.name} is not a member of either database, so only remove it from Kubernetes"
    steps: list[Step] = [RemoveChassis(node.name)]
    if lookup.has_node_object(view, node):
        steps = [
            DrainNode(node.name, node.address),
            StopMachine(node.name, node.address, view.directory),
            *steps,
            ForgetNode(node.name, node.address),
        ]
    notes = list(plan.notes)
    if any(key in node.labels for key in CONTROL_PLANE_LABELS):
        notes.append(
            f"{node.name} is a control plane node. Also remove its etcd member, following your installer's "
            "documentation"
        )
    if not node.ready:
        notes.append(f"{node.name} is not Ready. Keep it powered off, or remove Kube-OVN's files before it reconnects")
    return replace(plan, steps=(*plan.steps, *steps), order=order, notes=tuple(notes))
