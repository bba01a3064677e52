"""A membership change: its nodes, their state before it, and the selection of its preflight checks.

:mod:`harness.procedures.diagnosis.plan_checks` defines the checks.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Node, health, nb_leader, placement, preflight
from harness.cluster.failed_queries import find_unqueried_voters
from harness.cluster.preflight import Check
from harness.procedures.diagnosis import node_lists, plan_checks
from harness.procedures.planning import lookup
from harness.procedures.planning.order.model import CommandKind
from harness.procedures.planning.order.to_steps import ChosenOrder
from harness.procedures.planning.validation import NO_ORDER
from harness.procedures.steps import AwaitVoter, RollNextPod, SetEnv, Step

MEMBERS_FOR_RESTART = 3
"""The number of members that a cluster needs to keep quorum while one of them restarts."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """A change that removes ``old``, adds ``new``, or both. ``after`` is the final value of NODE_IPS."""

    old: Node | None
    new: Node | None
    after: tuple[str, ...]

    @property
    def verb(self) -> str:
        if self.old is None:
            return "add"
        if self.new is None:
            return "remove"
        return "replace"

    def is_old_node_down(self, view: ClusterView) -> bool:
        return self.old is not None and not is_alive(view, self.old)

    def list_exempt_nodes(self, view: ClusterView) -> list[Node]:
        """Return the nodes that need not be healthy: an old node that is down, the new node and lost ones."""
        exempt = []
        if self.old is not None and not is_alive(view, self.old):
            exempt.append(self.old)
        if self.new is not None:
            exempt.append(self.new)
        return [*exempt, *(node for node in _find_lost_nodes(view) if node not in exempt)]

    def find_blocked_members(self, view: ClusterView) -> list[Node]:
        """Return the remaining members whose pod cannot start until the run has moved the leadership of nb."""
        nodes = map(view.node_at, nb_leader.blocked_hosts(view))
        return [node for node in nodes if node is not None and node != self.old]


def _find_lost_nodes(view: ClusterView) -> list[Node]:
    """Return the dead nodes that an earlier change has removed, and of which only a pod remains."""
    if not (members := health.all_member_hosts(view)):
        return []
    used = {*view.node_ips, *members, *(node.address for node in view.labelled())}
    with_pod = {pod.node for pod in view.pods_of(CENTRAL) if pod.phase == "Running"}
    return [node for node in view.nodes if node.name in with_pod and not node.ready and node.address not in used]


def is_alive(view: ClusterView, node: Node) -> bool:
    """Return whether ``node`` is Ready and a live member of both databases."""
    return node.ready and all(node.address in health.live_hosts(view, database) for database in DATABASES)


def find_spare_name(view: ClusterView) -> str:
    """Return the name of a Ready node that ovn-central does not use, or a placeholder."""
    used = {*lookup.read_node_ips(view), *health.all_member_hosts(view), *(node.address for node in view.labelled())}
    return next((node.name for node in view.nodes if node.ready and node.address not in used), "SPARE")


def check_change(
    view: ClusterView,
    change: Change,
    best: ChosenOrder,
    *,
    plan_steps: Sequence[Step],
    reconciles: bool,
    accept_stall: bool,
    new_node_files: tuple[str, ...] | None,
) -> Iterator[Check]:
    """Yield the preflight checks of the plan with ``plan_steps``, in the order in which they are reported."""
    new_values = [step.addresses for step in plan_steps if isinstance(step, SetEnv) and step.workload == CENTRAL]
    final_value = new_values[-1] if new_values else lookup.read_node_ips(view)
    yield from _check_cluster_health(view, change)
    # With --reconcile, the operator has confirmed that an unfinished rollout is not another change in progress.
    if change.old is not None and not reconciles:
        if is_alive(view, change.old):
            yield from plan_checks.check_rollout(view, final_value)
        else:
            yield from plan_checks.check_old_node_starting(view, final_value, change.old)
            yield from _warn_if_old_node_votes(view, change.old)
    if change.new is not None:
        yield from plan_checks.check_new_node(view, change.new, new_node_files)
    if change.new is not None or CommandKind.ROLL in best.verbs:
        members = len(final_value)
        if not best.order.cost.without:
            # The order keeps quorum, for example because the old node stays a member during the restarts.
            members = max(members, MEMBERS_FOR_RESTART)
        for check in plan_checks.check_restart_quorum(view, members, accept_stall=accept_stall):
            yield _adapt_restart_advice(view, change, check)
    first_new_value = next((value for value in new_values if value != view.node_ips), final_value)
    yield from _check_first_address(view, change, plan_steps, first_new_value)
    only_clients_remain = best.change.is_done(best.change.initial_state)
    may_kick_first = not only_clients_remain and not best.change.leader_deletes_database
    yield from plan_checks.check_version(view, kick_first=may_kick_first)
    yield from _check_single_address(view, change, best)
    yield from plan_checks.check_drift(view)
    if not best.order.steps and not only_clients_remain:
        seen = "no order of commands was found that makes this change without losing quorum"
        yield Check(NO_ORDER, preflight.REFUSED, seen, why="the search starts from the cluster's current state")


def _check_first_address(
    view: ClusterView, change: Change, plan_steps: Sequence[Step], node_ips: tuple[str, ...]
) -> list[Check]:
    is_new_node_alone = change.new is not None and node_ips == (change.new.address,)
    if is_new_node_alone and _is_set_after_join(plan_steps, node_ips):
        node_ips = view.node_ips  # The new node has the data by the time that it becomes the first address.
    return plan_checks.check_first_address(view, node_ips)


def _is_set_after_join(plan_steps: Sequence[Step], node_ips: tuple[str, ...]) -> bool:
    """Return whether the plan waits for the first node in ``node_ips`` to join before it sets that value."""
    for index, step in enumerate(plan_steps):
        if isinstance(step, SetEnv) and step.workload == CENTRAL and step.addresses == node_ips:
            return not find_joined_addresses(plan_steps[:index]).isdisjoint(node_ips[:1])
    return False


def find_joined_addresses(plan_steps: Sequence[Step]) -> set[str]:
    """Return the addresses that are voters after ``plan_steps``, because one of those steps waits for that."""
    awaited = {step.address for step in plan_steps if isinstance(step, AwaitVoter)}
    return awaited | {step.newcomer for step in plan_steps if isinstance(step, RollNextPod) and step.newcomer}


def _check_single_address(view: ClusterView, change: Change, best: ChosenOrder) -> Iterator[Check]:
    """Report a change of a single member whose order cannot rule out an empty standalone server on the new node."""
    if change.new is None or len(health.all_member_hosts(view)) != 1:
        return
    why = "since Kube-OVN v1.17.0, a pod with one address and no files becomes the leader of empty standalone databases"
    if not view.versions.kube_ovn and best.starts_non_member_with_one_address:
        seen = f"the first pod on {change.new.name} has only one address in NODE_IPS, and the release is unknown"
        todo = "specify the release with --kube-ovn, so that the plan can extend NODE_IPS first"
        yield Check("VERSION", preflight.WARN, seen, why, todo)
    has_no_order = not best.order.steps and not best.change.is_done(best.change.initial_state)
    if has_no_order and best.change.is_standalone_with_one_address and placement.is_reserved(view.label[0]):
        seen = (
            f"the only member must restart with a longer NODE_IPS first, but the platform manages the label "
            f"{view.label[0]}, so its pod could start on {change.new.name}"
        )
        yield Check("VERSION", preflight.REFUSED, seen, why, placement.dedicated_label_advice(view))


def _warn_if_old_node_votes(view: ClusterView, old: Node) -> Iterator[Check]:
    if all(old.address in find_unqueried_voters(view, database) for database in DATABASES):
        seen = f"{old.name} still votes, but the plan treats it as down because it cannot be queried"
        why = "it is kicked first, so the cluster tolerates fewer failures during the change"
        yield Check("ALIVE", preflight.WARN, seen, why, f"if you can, fix the kubelet on {old.name} first")


def _check_cluster_health(view: ClusterView, change: Change) -> Iterator[Check]:
    """Check the quorum, the Raft members and the pods. The new node is exempt, and so is an old node that is down."""
    old = change.old
    blocked = change.find_blocked_members(view)
    is_old_node_down = change.is_old_node_down(view)
    # A working member is replaced only after the new node has joined, so the current members need not outlast it.
    shrinks_first = change.new is None or is_old_node_down
    # Blocked members are not live yet, so this check would fail. The plan waits for them first, and its quorum
    # forecast (Q-PLAN) covers the removal instead.
    if old is not None and shrinks_first and not blocked:
        yield from plan_checks.check_quorum(view, (old.address,))
    targets = [node.address for node in (old, change.new) if node is not None]
    yield from plan_checks.check_incomplete_changes(view, targets)
    exempt = [*change.list_exempt_nodes(view), *blocked]
    yield from plan_checks.check_raft_health(view, ignore=[node.address for node in exempt])
    down_node = old.name if old is not None and is_old_node_down else ""
    yield from plan_checks.check_pods(view, _find_pod_node_names(view, exempt), down_node)


def _find_pod_node_names(view: ClusterView, nodes: list[Node]) -> list[str]:
    """Return the node names by which pods refer to ``nodes``.

    A deleted Node is named by its address, but its pod keeps the original name until Kubernetes removes the pod.
    """
    deleted = {node.address for node in nodes if not lookup.has_node_object(view, node)}
    orphaned = [pod.node for pod in view.pods_of(CENTRAL) if pod.node and pod.address in deleted]
    return [*(node.name for node in nodes), *orphaned]


def _adapt_restart_advice(view: ClusterView, change: Change, check: Check) -> Check:
    """Return the restart quorum ``check`` with a suggested fix that suits the requested change."""
    if change.old is None or check.verdict == preflight.OK:
        return check
    if change.new is not None:  # This is already a replacement, so do not suggest one.
        return replace(check, todo="add --accept-stall to allow it")
    if check.verdict == preflight.REFUSED and (restore_commands := _build_restore_commands(view, change.old)):
        todo = f"if {change.old.name} is up, restore its pod and rerun this command once its servers respond; or "
        return replace(check, todo=todo + check.todo, commands=restore_commands)
    return check


def _build_restore_commands(view: ClusterView, node: Node) -> tuple[str, ...]:
    """Return the commands that bring back a member's pod, if the label, NODE_IPS or the replica count prevents it.

    Return no commands if the node is not Ready. Also return none for a node that was kicked, because its servers could
    not rejoin.
    """
    if not node.ready or is_alive(view, node) or not lookup.is_member(view, node):
        return ()
    # The node's files were not read, so the commands must keep quorum even if the member does not return.
    commands, stall = node_lists.advise_reconciliation(view, (node.address,), lost=frozenset({node.address}))
    return () if stall else commands
