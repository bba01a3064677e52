"""The rules that restrict the guarded procedure to some of the possible commands.

The costs only compare orders that succeed. These rules also keep the cluster safe if a node fails, if Kubernetes makes
another choice than the model, or if the run stops between two commands.
"""

from harness.procedures.planning.order import kubernetes
from harness.procedures.planning.order.model import (
    KICKS,
    NO_NODES,
    NO_POD,
    CommandKind,
    MembershipChange,
    ModelCommand,
    ModelState,
    ModelStep,
    contains,
    count_tolerated_failures,
    get_addresses,
    get_planned_template,
    has_address,
    is_subset,
    members_of_both,
    members_of_either,
    only,
    size,
    without,
)


def select_guarded_moves(change: MembershipChange, state: ModelState, moves: list[ModelStep]) -> list[ModelStep]:
    """Return those of the ``moves`` from ``state`` that the guarded procedure may make."""
    allowed = [
        _forget_deletion_order(change, state, move)
        for move in moves
        if _is_command_allowed(change, state, move.command)
        and _is_result_safe(change, state, move.state)
        and not _is_join_during_rollout(change, state, move)
    ]
    # A pod that was kicked from one database fails its liveness probe, and the kubelet then also stops its server of
    # the other database. The second kick therefore comes next, unless another rule blocks it.
    is_between_kicks = not is_subset(state.nb ^ state.sb, change.target_members)
    kicks = [move for move in allowed if move.command.verb in KICKS]
    if is_between_kicks and kicks:
        return kicks
    return allowed


def _is_command_allowed(change: MembershipChange, state: ModelState, command: ModelCommand) -> bool:
    # An active rollout would restart members whenever it can, so ovn-central changes only while it is paused.
    if not state.paused:
        return command.verb in (CommandKind.HOLD, CommandKind.TELL)
    match command.verb:
        case CommandKind.KICK_NB | CommandKind.KICK_SB:
            return _can_kick(change, state, command)
        case CommandKind.UNLABEL:
            return _can_unlabel(change, state, command.what)
        case CommandKind.SCALE if command.what < state.replicas:
            return _can_scale_down(change, state)
        case CommandKind.KEEP:
            # Without deletion costs, this command restarts the remaining members.
            return _are_other_members_live(change, state, command.what)
        case CommandKind.ROLL:
            return _can_roll(change, state, command.what)
        case CommandKind.RELEASE:
            # The rollout is resumed only when it has no pod left to replace.
            return change.is_done(state._replace(paused=False))
    return True


def _is_result_safe(change: MembershipChange, before: ModelState, after: ModelState) -> bool:
    if _is_scheduling_ambiguous(before, after):
        return False  # The following steps would wait for a pod on the wrong node.
    if change.find_unlisted(after) != NO_NODES:
        return False  # Any voter can become the leader, and writes stall if a client does not list it.
    if change.is_standalone_with_one_address and change.starts_non_member_with_one_address(before, after):
        return False  # That pod would become Ready as the leader of two empty databases.
    return not change.can_bootstrap_second_cluster(before, after)


def _is_join_during_rollout(change: MembershipChange, before: ModelState, move: ModelStep) -> bool:
    """Return whether a label or a replica starts the new node although the members could finish their rollout first.

    Kubernetes chooses the order of the restarts, so a pod that is still outdated may be one that lacks the new node.
    """
    members = members_of_either(before)
    if not change.lists_first or move.command.verb not in (CommandKind.LABEL, CommandKind.SCALE):
        return False
    can_restart = count_tolerated_failures(live=change.find_live(before), members=members) > 0
    has_mixed_pods = len(set(before.pods) - {NO_POD}) > 1
    return can_restart and has_mixed_pods and members_of_either(move.state) != members


def _is_scheduling_ambiguous(before: ModelState, after: ModelState) -> bool:
    """Return whether a new pod could also have been scheduled onto another labeled node that has no pod."""
    has_new_pod = any(new not in (NO_POD, old) for old, new in zip(before.pods, after.pods, strict=True))
    has_free_node = any(contains(after.labels, node) and pod == NO_POD for node, pod in enumerate(after.pods))
    return has_new_pod and has_free_node


def _are_other_members_live(change: MembershipChange, state: ModelState, node: int) -> bool:
    """Return whether all members except ``node`` run.

    Restarts and kicks require this, because stopping a second member could cost quorum. A scale-down has its own
    quorum check in ``moves._scale_down``.
    """
    return is_subset(without(members_of_either(state), only(node)), change.find_live(state))


def _have_new_nodes_joined(change: MembershipChange, state: ModelState) -> bool:
    return is_subset(change.target_members, members_of_both(state))


def _can_kick(change: MembershipChange, state: ModelState, command: ModelCommand) -> bool:
    node = command.what
    if not _are_other_members_live(change, state, node):
        return False
    # A working member is kicked only after its successor has joined. If that never happens, the members are unchanged.
    if contains(change.find_ready(state), node) and not _have_new_nodes_joined(change, state):
        return False
    # nb always comes first, so that an interrupted change has only one possible intermediate state.
    if command.verb is CommandKind.KICK_SB and contains(state.nb, node):
        return False
    members = state.nb if command.verb is CommandKind.KICK_NB else state.sb
    remaining = without(members, only(node))
    live = change.find_live(state)
    # The remaining members must commit the kick themselves.
    if count_tolerated_failures(live=live, members=remaining) < 0:
        return False
    if not change.leader_deletes_database:
        return True
    # On these releases, a leader deletes its database if there are fewer members than addresses in its own pod's
    # NODE_IPS. Any live server can become the leader, so check all of their pods.
    templates = (state.pods[other] for other in change.nodes if contains(live, other))
    address_counts = (size(get_addresses(template, node_count=len(state.pods))) for template in templates)
    return all(count <= size(remaining) for count in address_counts)


def _can_unlabel(change: MembershipChange, state: ModelState, node: int) -> bool:
    """Return whether the departing ``node`` may lose its label.

    After a reboot, a kubelet rejects the pod of an unlabeled node. A running member therefore keeps its label until
    its own pod is the next one to be replaced. Until then, anti-affinity keeps other pods off its node.
    """
    if not contains(members_of_either(state), node):
        return True
    # If the rollout deleted this member's pod early, the replacement could not be scheduled and would stall it.
    # Only a Ready pod can be kept for last, so a member that is down from the start keeps its label until its kick.
    if not state.kept:
        return False
    if not contains(change.find_ready(state), node):
        return True
    remaining = (other for other in change.nodes if contains(change.target_members, other))
    final_template = get_planned_template(change.target_members)
    return all(state.pods[other] == final_template for other in remaining)


def _can_scale_down(change: MembershipChange, state: ModelState) -> bool:
    """Return False if a departing member's pod was replaced early, and crash-loops on its node that has the label.

    Scaling down and up again would not restore that pod reliably, because either ReplicaSet can grow.
    """
    departing = without(members_of_either(state), change.target_members)
    stopped = without(departing & state.labels, change.find_live(state) | change.dead_nodes)
    return all(state.pods[node] == NO_POD for node in change.nodes if contains(stopped, node))


def _can_roll(change: MembershipChange, state: ModelState, node: int) -> bool:
    if not _are_other_members_live(change, state, node):
        return False
    if not contains(change.find_ready(state), node):
        # The step must know which pod it replaces, so Kubernetes must not have a choice among NotReady pods.
        return len(kubernetes.find_next_to_replace(change, state)) == 1
    if change.lists_first and _can_any_pod_return(change, state):
        return True
    # Otherwise, a working member restarts only after the new node has joined, which keeps a failed join harmless.
    if not _have_new_nodes_joined(change, state):
        return change.can_restart_before_join and _is_earlier_rollout(change, state)
    # The new pod of a remaining member would exit if NODE_IPS lacked its address.
    if contains(change.target_members, node) and not has_address(state.listed, node):
        return False
    return _is_roll_predictable(change, state)


def _can_any_pod_return(change: MembershipChange, state: ModelState) -> bool:
    """Return whether the new pod of any member would start and list every voter, so that their order is irrelevant."""
    members = members_of_either(state)
    if not is_subset(members, without(state.labels, change.damaged_nodes)):
        return False
    return state.listed == get_planned_template(change.find_possible_voters(state))


def _is_earlier_rollout(change: MembershipChange, state: ModelState) -> bool:
    """Return whether a roll continues the rollout of an earlier change, and can only restart a remaining member."""
    if state.listed != change.initial_state.listed:
        return False
    outdated = change.find_outdated(state)
    return all(contains(change.target_members, node) and has_address(state.listed, node) for node in outdated)


def _is_roll_predictable(change: MembershipChange, state: ModelState) -> bool:
    """Return whether the rollout cannot delete a departing member's Ready pod before the other outdated pods."""
    if is_subset(change.find_ready(state), change.target_members):
        return True
    outdated = change.find_outdated(state)
    if len(outdated) == 1:
        return True
    # A deletion cost only orders the pods of one ReplicaSet. With several old ones, the oldest shrinks first.
    old_templates = {state.pods[node] for node in outdated}
    return state.kept and len(old_templates) == 1


def _forget_deletion_order(change: MembershipChange, before: ModelState, step: ModelStep) -> ModelStep:
    """Return ``step`` with ``kept`` cleared if a departing member gets a new pod.

    The new pod has no deletion cost and is the youngest, so the next rollout would not delete it last.
    """
    if not before.kept:
        return step
    departing = without(change.find_ready(step.state), change.target_members)
    for node in change.nodes:
        if contains(departing, node) and before.pods[node] != step.state.pods[node]:
            return step._replace(state=step.state._replace(kept=False))
    return step
