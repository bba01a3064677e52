"""Model how Kubernetes and the servers react to a command. Wherever Kubernetes has a choice, assume the worst one.

fake_kube/README.md has the sources for the order of pod deletions, rollouts and the start script.
"""

from collections.abc import Sequence
from typing import NamedTuple

from harness.procedures.planning.order.model import (
    JOIN,
    NO_COST,
    NO_NODES,
    NO_POD,
    RESTART,
    MembershipChange,
    ModelState,
    NodeSet,
    OrderCost,
    Template,
    compute_cost,
    compute_tolerance,
    contains,
    count_pods,
    get_addresses,
    get_planned_template,
    has_address,
    members_of_both,
    members_of_either,
    only,
    to_set,
    without,
)


class Transition(NamedTuple):
    """A new state and the cost of reaching it. The worse of two transitions compares as greater."""

    cost: OrderCost
    state: ModelState


def settle(change: MembershipChange, state: ModelState) -> Transition:
    """Advance the model until it is stable."""
    if state.paused:
        return _schedule_pods(change, state, counts_startup=True)
    cost, state = _schedule_pods(change, state._replace(made=state.listed), counts_startup=True)
    # The rollout continues as soon as a new pod is Ready, which can be before its servers have caught up.
    catching_up = NO_NODES
    while candidates := find_next_to_replace(change, state):
        outcomes = {node: replace_pod(change, state, node, also_down=catching_up) for node in candidates}
        worst_node = max(outcomes, key=outcomes.__getitem__)
        cost = cost.plus(outcomes[worst_node].cost)
        state = outcomes[worst_node].state
        catching_up = only(worst_node)
    return Transition(cost, state)


# -- Rollouts --


def find_next_to_replace(change: MembershipChange, state: ModelState) -> list[int]:
    """Return the nodes whose pod the rollout may replace next, with one node for each group of equivalent pods."""
    ready = change.find_ready(state)
    outdated = change.find_outdated(state)
    # maxUnavailable is 1, so an updated pod that is not Ready stops the rollout. So does a Pending pod.
    updated = [node for node in change.nodes if state.pods[node] != NO_POD and node not in outdated]
    if not all(contains(ready, node) for node in updated):
        return []
    if count_pods(state.pods) < state.replicas:
        return _find_displaced_member(change, state)
    # A ReplicaSet deletes its NotReady pods first, regardless of their deletion cost.
    if unready := [node for node in outdated if not contains(ready, node)]:
        return unready
    staying = [node for node in outdated if contains(change.target_members, node)]
    if state.kept and staying:
        return _select_representatives(change, state, staying)
    return _select_representatives(change, state, outdated)


def _select_representatives(change: MembershipChange, state: ModelState, nodes: list[int]) -> list[int]:
    """Return the first of each group of equivalent ``nodes``. Trying the others would only multiply the states."""
    representatives: dict[tuple[Template, bool, bool], int] = {}
    for node in nodes:
        group = (state.pods[node], contains(state.labels, node), contains(change.target_members, node))
        representatives.setdefault(group, node)
    return list(representatives.values())


def _find_displaced_member(change: MembershipChange, state: ModelState) -> list[int]:
    """Return the departing member if the only outdated pod is the Pending replacement of its pod, or else no node.

    This happens if the node reboots after it has lost its label.
    """
    has_one_pending_pod = state.replicas - count_pods(state.pods) == 1
    is_pending_pod_outdated = state.made != state.listed
    are_others_updated = state.listed == get_planned_template(change.target_members) and not change.find_outdated(state)
    if not (has_one_pending_pod and is_pending_pod_outdated and are_others_updated):
        return []
    departing = without(members_of_either(state), change.target_members)
    return [node for node in change.nodes if contains(departing, node) and state.pods[node] == NO_POD][:1]


def replace_pod(change: MembershipChange, state: ModelState, node: int, *, also_down: NodeSet = NO_NODES) -> Transition:
    """Replace the pod on ``node``. The new pod runs on any labeled node without a pod, which may be the same node."""
    cost = compute_cost(change, state, seconds=RESTART, down=also_down | only(node))
    if contains(change.find_live(state), node):
        cost = cost.plus(OrderCost(restarts=1))
    pods = list(state.pods)
    pods[node] = NO_POD
    deleted = state._replace(pods=tuple(pods), made=state.listed)
    scheduled = _schedule_pods(change, deleted, counts_startup=False)  # The restart includes the startup.
    return Transition(cost.plus(scheduled.cost), scheduled.state)


# -- New pods --


def _schedule_pods(change: MembershipChange, state: ModelState, *, counts_startup: bool) -> Transition:
    """Schedule the Pending pods, and add the servers that can join."""
    pods, cost = list(state.pods), NO_COST
    # Anti-affinity allows one pod per node. The scheduler may pick a dead node, which is the worst case.
    free = [node for node in change.nodes if contains(state.labels, node) and pods[node] == NO_POD]
    free.sort(key=lambda node: not contains(change.dead_nodes, node))
    for node in free:
        if count_pods(pods) >= state.replicas:
            break
        pods[node] = state.made
        if counts_startup and has_address(state.made, node):
            cost = cost.plus(compute_cost(change, state, seconds=RESTART, down=only(node)))
    joined = _join_servers(change, state._replace(pods=tuple(pods)))
    return Transition(cost.plus(joined.cost), joined.state)


def _join_servers(change: MembershipChange, state: ModelState) -> Transition:
    """Add the new nodes whose servers run. A join needs the address of a member, and quorum to commit it."""
    members = members_of_both(state)
    addresses = [get_addresses(template, node_count=len(state.pods)) for template in state.pods]
    knows_member = to_set(node for node in change.nodes if addresses[node] & members)
    joining = without(knows_member & change.find_live(state) & change.target_members, members)
    if joining == NO_NODES or compute_tolerance(change, state) < 0:
        return Transition(NO_COST, state)
    joined = state._replace(nb=state.nb | joining, sb=state.sb | joining)
    # A joining server raises the quorum size before it has caught up.
    return Transition(compute_cost(change, joined, seconds=JOIN, down=joining), joined)


# -- Scaling --


def choose_growing_template(state: ModelState) -> Template:
    """Return the template of the pods that a scale-up creates.

    In a paused Deployment, the larger ReplicaSet grows, or the newer one if they are the same size.
    """
    if not state.paused:
        return state.made

    def rank(template: Template) -> tuple[int, bool, bool]:
        return state.pods.count(template), template == state.listed, template == state.made

    return max((template for template in state.pods if template != NO_POD), key=rank, default=state.made)


def find_scale_down_victims(
    state: ModelState, pods: Sequence[Template], *, pending: int, ready: NodeSet
) -> list[int | None]:
    """Return the nodes whose pod a scale-down by one may delete, most likely first. None stands for a Pending pod.

    The largest ReplicaSet shrinks, or the older one in a tie. It deletes Pending pods first, and then NotReady ones.
    """
    sizes = {template: pods.count(template) for template in (state.made, *pods) if template != NO_POD}
    if not sizes:
        return [None]
    if state.made != NO_POD:
        sizes[state.made] += pending
    largest = [template for template in sizes if sizes[template] == max(sizes.values())]
    largest.sort(key=lambda template: (template == state.listed, template))
    victims: list[int | None] = []
    for template in largest:
        if template == state.made and pending:
            victims.append(None)
            continue
        nodes = [node for node, pod in enumerate(pods) if pod == template]
        victims.append(min(nodes, key=lambda node: contains(ready, node), default=None))
    return victims
