"""List the commands that are possible in a state of the model, each with its result and its cost."""

from collections.abc import Iterator

from harness.procedures.planning.order import kubernetes
from harness.procedures.planning.order.model import (
    COMMAND,
    KICK,
    NO_COST,
    NO_NODES,
    NO_POD,
    RESTART,
    CommandKind,
    MembershipChange,
    ModelCommand,
    ModelState,
    ModelStep,
    OrderCost,
    Template,
    compute_cost,
    contains,
    count_pods,
    count_tolerated_failures,
    get_addresses,
    get_planned_template,
    has_address,
    is_subset,
    members_of_both,
    members_of_either,
    only,
    size,
    to_set,
    without,
)

COMMANDS_PER_ROLL = 3
"""Replacing one pod takes a resume, a wait and a pause."""


def list_possible_moves(change: MembershipChange, state: ModelState) -> list[ModelStep]:
    """Return a step for each candidate command in ``state``, before the guarded procedure's rules are applied."""
    moves = [
        *_list_kicks(change, state),
        *_list_label_changes(change, state),
        *_list_scalings(change, state),
        *_list_deletion_order_changes(change, state),
        *_list_address_changes(change, state),
        *_list_rollout_commands(change, state),
    ]
    if not change.lists_first or not change.is_every_voter_listed(state):
        return moves
    unlisted = OrderCost(unlisted=1)
    return [move if change.is_every_voter_listed(move.state) else _add_cost(move, unlisted) for move in moves]


def _apply(
    change: MembershipChange, command: ModelCommand, *, before: ModelState, after: ModelState, seconds: int = COMMAND
) -> ModelStep:
    """Return the step of a command that takes ``seconds``, and whose direct effect is the state ``after``."""
    settled = kubernetes.settle(change, after)
    cost = compute_cost(change, before, seconds=seconds).plus(settled.cost).plus(OrderCost(commands=1))
    return ModelStep(command, settled.state, cost)


def _add_cost(step: ModelStep, cost: OrderCost) -> ModelStep:
    return step._replace(cost=step.cost.plus(cost))


def _compute_restart_cost(change: MembershipChange, state: ModelState, node: int) -> OrderCost:
    return compute_cost(change, state, seconds=RESTART, down=only(node)).plus(OrderCost(restarts=1))


# -- Raft --


def _list_kicks(change: MembershipChange, state: ModelState) -> Iterator[ModelStep]:
    live = change.find_live(state)
    for verb, members in ((CommandKind.KICK_NB, state.nb), (CommandKind.KICK_SB, state.sb)):
        if count_tolerated_failures(live=live, members=members) < 0:
            continue  # A kick needs a leader.
        if size(members) == 1:
            continue  # The last server never finishes leaving, and can block writes until it restarts.
        departing = without(members, change.target_members)
        for node in change.nodes:
            if contains(departing, node):
                yield _kick(change, state, ModelCommand(verb, node))


def _kick(change: MembershipChange, state: ModelState, command: ModelCommand) -> ModelStep:
    node = command.what
    if command.verb is CommandKind.KICK_NB:
        kicked = state._replace(nb=without(state.nb, only(node)))
    else:
        kicked = state._replace(sb=without(state.sb, only(node)))
    # Raft uses a configuration as soon as it is in the log, so the time of a kick counts for the new members.
    step = _apply(change, command, before=state, after=kicked, seconds=0)
    step = _add_cost(step, compute_cost(change, step.state, seconds=KICK))
    if not contains(change.find_live(state), node):
        return step
    step = _add_cost(step, OrderCost(commands=1))  # A live server may have to transfer leadership first.
    if _is_kick_early(change, state):
        step = _add_cost(step, OrderCost(early=1))
    # A kicked node that NODE_IPS still lists looks like a damaged member, and not like one that is being removed.
    if change.lists_first and has_address(state.listed, node):
        step = _add_cost(step, OrderCost(early=1))
    return step


def _is_kick_early(change: MembershipChange, state: ModelState) -> bool:
    """Return whether a remaining member still has to restart, and only to drop the departing node's address.

    This must depend on ``state``, and not on where the search started. Otherwise a resumed run could change its order.
    """
    # Without deletion costs, kicking last needs additional restarts, which one order for all sizes does not justify.
    if not change.has_deletion_cost:
        return False
    templates = [state.pods[node] for node in change.nodes if contains(change.target_members, node)]
    address_lists = [get_addresses(template, node_count=len(state.pods)) for template in templates]
    # In a replacement, no pod lists both the old and the new node. Postponing the kick could then stall sb.
    if not all(is_subset(change.target_members, addresses) for addresses in address_lists):
        return False
    final_template = get_planned_template(change.target_members)
    return any(template != final_template for template in templates)


# -- Labels and replicas --


def _list_label_changes(change: MembershipChange, state: ModelState) -> Iterator[ModelStep]:
    members = members_of_either(state)
    for node in change.nodes:
        has_label = contains(state.labels, node)
        needs_label = contains(change.target_members, node)
        # A new node that is labeled in advance would attract the pod of a restarting member.
        is_labeled_early = change.lists_first and state.pods[node] == NO_POD and not contains(members, node)
        if has_label and (is_labeled_early or not needs_label):
            unlabeled = state._replace(labels=without(state.labels, only(node)))
            yield _apply(change, ModelCommand(CommandKind.UNLABEL, node), before=state, after=unlabeled)
        elif needs_label and not has_label:
            labeled = state._replace(labels=state.labels | only(node))
            yield _apply(change, ModelCommand(CommandKind.LABEL, node), before=state, after=labeled)


def _list_scalings(change: MembershipChange, state: ModelState) -> Iterator[ModelStep]:
    """Yield the commands that scale to the final size, to the current members, or to every node that is involved."""
    with_pod = to_set(node for node in change.nodes if state.pods[node] != NO_POD)
    involved = change.target_members | members_of_either(state) | with_pod
    # The replacement of a dead node's pod stays Pending and blocks the rollout, until a scale-down deletes it.
    for replicas in sorted({size(change.target_members), size(members_of_either(state)), size(involved)}):
        command = ModelCommand(CommandKind.SCALE, replicas)
        if replicas > state.replicas:
            scaled = state._replace(replicas=replicas, made=kubernetes.choose_growing_template(state))
            yield _apply(change, command, before=state, after=scaled)
        elif replicas < state.replicas and (shrunk := _scale_down(change, state, replicas)):
            yield _add_cost(_apply(change, command, before=state, after=shrunk.state), shrunk.cost)


def _scale_down(change: MembershipChange, state: ModelState, replicas: int) -> kubernetes.Transition | None:
    """Delete the surplus pods. Return None if that can cost quorum, or leave a Ready member without a pod."""
    ready = change.find_ready(state)
    pods, cost = list(state.pods), NO_COST
    pending = max(0, state.replicas - count_pods(pods))
    for _ in range(state.replicas - replicas):
        victim, *alternatives = kubernetes.find_scale_down_victims(state, pods, pending=pending, ready=ready)
        if victim is not None and contains(ready, victim):
            # Deleting a member's pod is only a restart if a Pending pod can take its place on that node.
            if not pending or not contains(state.labels, victim):
                return None
            cost = cost.plus(_compute_restart_cost(change, state, victim))
            if cost.without:
                return None
            pods[victim] = state.made
            pending -= 1
        elif any(node is not None and contains(ready, node) for node in alternatives):
            return None  # Kubernetes might shrink another ReplicaSet, and delete a member's pod.
        elif victim is None:
            pending -= 1
        else:
            pods[victim] = NO_POD
    return kubernetes.Transition(cost, state._replace(replicas=replicas, pods=tuple(pods)))


# -- The rollout --


def _list_deletion_order_changes(change: MembershipChange, state: ModelState) -> Iterator[ModelStep]:
    """Yield the command that keeps a departing member's pod for last, if there is such a pod."""
    ready = change.find_ready(state)
    departing = [node for node in change.nodes if contains(without(ready, change.target_members), node)]
    if state.kept or not departing:
        return
    step = _apply(change, ModelCommand(CommandKind.KEEP, departing[-1]), before=state, after=state._replace(kept=True))
    if not change.has_deletion_cost:
        # The pod that has been Ready the longest is deleted last, so the remaining members must restart first.
        for node in change.nodes:
            if contains(ready & change.target_members, node):
                step = _add_cost(step, _compute_restart_cost(change, state, node))
    yield step


def _list_address_changes(change: MembershipChange, state: ModelState) -> Iterator[ModelStep]:
    desired = change.target_members
    if (desired & members_of_both(state)) == NO_NODES:
        # NODE_IPS must keep an existing member, because a new node would otherwise bootstrap its own cluster.
        desired |= members_of_both(state)
    templates = {get_planned_template(desired), *change.earlier_node_ips}
    if change.lists_first:
        templates.add(get_planned_template(change.find_possible_voters(state)))
    for template in sorted(templates):
        if template != state.listed:
            command = ModelCommand(CommandKind.LIST, template)
            step = _apply(change, command, before=state, after=state._replace(listed=template))
            yield _add_cost(step, OrderCost(early=1)) if _is_list_shortened_early(change, state, template) else step
    # Clients write only to the leader, so they need the address of every server that can become the leader.
    possible_leaders = members_of_either(state) | change.target_members
    if not is_subset(possible_leaders, state.known):
        updated = state._replace(known=state.known | possible_leaders)
        yield _apply(change, ModelCommand(CommandKind.TELL, possible_leaders), before=state, after=updated)


def _is_list_shortened_early(change: MembershipChange, state: ModelState, template: Template) -> bool:
    """Return whether ``template`` drops the old node while the new one, which may still fail, has yet to join."""
    if not change.lists_first or is_subset(change.target_members, members_of_both(state)):
        return False
    return not is_subset(change.find_possible_voters(state), get_addresses(template, node_count=len(state.pods)))


def _list_rollout_commands(change: MembershipChange, state: ModelState) -> Iterator[ModelStep]:
    if not state.paused:
        yield _apply(change, ModelCommand(CommandKind.HOLD), before=state, after=state._replace(paused=True))
        return
    yield _apply(change, ModelCommand(CommandKind.RELEASE), before=state, after=state._replace(paused=False))
    for node in kubernetes.find_next_to_replace(change, state):
        rolled = kubernetes.replace_pod(change, state, node)
        cost = rolled.cost.plus(OrderCost(commands=COMMANDS_PER_ROLL))
        yield ModelStep(ModelCommand(CommandKind.ROLL, node), rolled.state, cost)
