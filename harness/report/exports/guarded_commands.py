"""Add the checks of the safety rules to the commands of a step.

The checks name the nodes that the plan expects at that point, and query the cluster when the operator runs them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Pod, firewall, health, nb_leader, rollout_order
from harness.cluster.placement import is_reserved
from harness.cluster.transfer_risk import can_transfer_stop_leader, is_release_known_to_be_affected
from harness.procedures import safety_rules, steps
from harness.procedures.safety_rules import SafetyRule
from harness.procedures.steps import Step, command_lines
from harness.procedures.steps.command_comments import PodDeletion
from harness.report.exports import check_commands
from harness.report.exports.leader_files import TransferLoop, add_leader_file_checks
from harness.util.quoting import clean
from harness.util.tagged_text import find_tag, tag


def add_checks(step: Step, view: ClusterView, commands: Sequence[str]) -> tuple[str, ...]:
    """Return ``commands`` with the checks that guard ``step``. ``view`` is the predicted view before the step.

    Each added line is tagged with its :class:`SafetyRule`, and has its purpose as a trailing comment.
    """
    guarded = add_leader_file_checks(step, view, _add_own_checks(step, view, commands), _find_serving_pods(view))
    if not (guarded and isinstance(step, safety_rules.LOCK_FREE.steps)):
        return guarded
    problem = "another run or a node's stop holds the lock -> wait, or check it with ovnswap lock show"
    return (
        _test(safety_rules.LOCK_FREE, check_commands.is_lock_free(view), "check that the lock is free", problem),
        *guarded,
    )


def _add_own_checks(step: Step, view: ClusterView, commands: Sequence[str]) -> tuple[str, ...]:
    match step:
        case steps.RollNextPod():
            return tuple(_guard_roll(step, view, commands))
        case steps.KeepPodForLast():
            return tuple(_guard_restarts(step, view, commands))
        case steps.Remove():
            return tuple(_guard_kick(step, view, commands))
        case steps.ResumeRollout(workload=workload) if workload == CENTRAL:
            # Use one line, because lint would not notice if a separate wait were removed.
            line = " && ".join((check_commands.wait_until(check_commands.are_pods_updated(view)), *commands))
            return (_describe(safety_rules.RESUME_UPDATED, line, "wait until no running pod is outdated, then resume"),)
        case steps.ConfirmAddresses():
            problem = f"NODE_IPS is not {step.value} -> stop the tool that sets it, then create a new plan"
            test = check_commands.has_node_ips(view, step.value)
            unchanged = _test(safety_rules.ADDRESSES_KEPT, test, "check that NODE_IPS is unchanged", problem)
            return (*commands, unchanged, *_build_final_checks(step, view))
    return (*_build_preconditions(step, view), *commands)


def _build_final_checks(step: steps.ConfirmAddresses, view: ClusterView) -> Iterator[str]:
    """Yield the checks of the members' labels and client ports, if ``step`` verifies the plan's final state."""
    # A missing label must not delay a kick, which restores the fault tolerance.
    if not isinstance(step, steps.ConfirmEnd):
        return
    members = [node.name for address in step.addresses if (node := view.node_at(address)) is not None]
    if not members:
        return
    allowed = None if is_reserved(view.label[0]) else members
    problem = f"a member lacks the {CENTRAL} label, or another node has it -> fix the labels"
    yield _test(
        safety_rules.NODE_LABELED, check_commands.are_labeled(view, members, allowed), "check the node labels", problem
    )
    yield from check_client_ports(view, [node.address for node in view.nodes if node.address not in step.addresses])


def _build_preconditions(step: Step, view: ClusterView) -> Iterator[str]:
    """Yield the checks of a step that needs them only before its own commands."""
    match step:
        case steps.MakeRoom():
            yield from _guard_make_room(step, view)
        case steps.ClearFiles():
            yield from _check_not_member(safety_rules.MEMBER_FILES_KEPT, view, step.address)
        case steps.DrainNode() | steps.StopMachine() | steps.ForgetNode():
            yield from _check_not_member(safety_rules.RETIRE_NON_MEMBER, view, step.address)
        case steps.RemoveStale():
            yield from _guard_repair(view, (step.database,), (step.address, *step.down))
        case steps.RestartPod():
            yield from _guard_repair(view, DATABASES, (step.address, *step.following))
        case steps.StopCentral() if step.databases:  # Without databases, the plan expects a leader.
            yield _guard_stop(step, view)
        case steps.FoundCluster():
            yield from _wait_for_pods_to_stop(view, [step.node, *_find_listed_nodes(view)])
        case steps.SetOldAside():
            yield from _wait_for_pods_to_stop(view, [step.node])
        case steps.SetAside():
            yield from _guard_set_aside(step, view)


def _describe(rule: SafetyRule, command: str, purpose: str) -> str:
    return tag(f"{command}  # {rule.id}: {clean(purpose)}", rule)


def _test(rule: SafetyRule, test: str, purpose: str, problem: str) -> str:
    return _describe(rule, check_commands.stop_unless(test, rule, problem), f"{purpose}, and stop if this prints STOP")


def _wait(rule: SafetyRule, test: str, condition: str) -> str:
    return _describe(rule, check_commands.wait_until(test), f"wait until {condition}")


# -- The nodes that a check names --


def _find_listed_nodes(view: ClusterView, ignored: Iterable[str] = ()) -> list[str]:
    """Return the nodes in the Deployment's NODE_IPS, except those at the ``ignored`` addresses."""
    skipped = set(ignored)
    return [node.name for host in view.node_ips if host not in skipped and (node := view.node_at(host)) is not None]


def _find_serving_pods(view: ClusterView) -> list[Pod]:
    """Return the Ready pods, except those of members that are down. A dead node's pod can still appear to be Ready.

    A predicted view has the original statuses, which do not apply to a pod that an earlier step starts.
    """
    down = {host for host in health.all_member_hosts(view) if health.is_down(view, host)}
    ready = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.ready and pod.node]
    return [pod for pod in ready if pod.address not in down or (pod.ready_since or 0.0) > view.at]


def _find_unlisted_nodes(view: ClusterView, database: Database, stopping: Sequence[Pod]) -> list[str]:
    """Return the nodes that must not lead ``database``, other than those of the ``stopping`` pods.

    Both leaders must be in the Deployment's NODE_IPS, which the next pod gets. The leader of nb must also be in the
    list of every running pod (see :mod:`harness.cluster.nb_leader`). A condition that no node meets is dropped.
    """
    pods = [pod for pod in _find_serving_pods(view) if pod not in stopping]
    allowed = [pod for pod in pods if pod.address in view.node_ips] or pods
    if database is Database.NB:
        # If a transfer can end the container of a stopping pod, that container may need the leader to start again.
        may_restart = can_transfer_stop_leader(view) and nb_leader.is_required_at_start(view)
        lists = [nb_leader.node_ips_of(pod) for pod in ([*pods, *stopping] if may_restart else pods)]
        allowed = [pod for pod in allowed if all(pod.address in listed for listed in lists)] or allowed
    return [pod.node for pod in pods if pod.node is not None and pod not in allowed]


# -- Checks that several steps share --


def _wait_for_members(view: ClusterView, nodes: Sequence[str], *, are_all_members: bool) -> Iterator[str]:
    if not nodes:
        return
    if are_all_members:
        test = check_commands.are_all_healthy(view, nodes)
    else:
        test = check_commands.are_following(view, nodes, DATABASES, is_ready=True)
    yield _wait(
        safety_rules.OTHERS_HEALTHY, test, f"the pods on {', '.join(nodes)} are Ready and their servers are healthy"
    )


def _check_pods_can_return(view: ClusterView, pods: Sequence[Pod], tolerated: Iterable[str] = ()) -> Iterator[str]:
    """Yield the checks that the replacements of ``pods`` can be scheduled and can start.

    The nodes in ``tolerated`` may have the label or not. Pods that are not meant to return need no checks.
    """
    returning = [pod for pod in pods if pod.node is not None and pod.address in view.node_ips]
    if not returning:
        return
    addresses, nodes = [pod.address or "" for pod in returning], [pod.node or "" for pod in returning]
    yield _test(
        safety_rules.ADDRESS_LISTED,
        check_commands.are_addresses_listed(view, addresses),
        f"check that NODE_IPS lists {' and '.join(addresses)}",
        "NODE_IPS lacks a member, whose new pod could not start -> stop the tool that sets it, then create a new plan",
    )
    allowed = [*dict.fromkeys([*_find_listed_nodes(view), *(node.name for node in view.labelled()), *tolerated])]
    yield _test(
        safety_rules.NODE_LABELED,
        check_commands.are_labeled(view, nodes, None if is_reserved(view.label[0]) else allowed),
        "check the node labels",
        f"{' or '.join(nodes)} lacks the {CENTRAL} label, or an unrelated node has it -> fix the labels",
    )
    for pod in returning:
        yield _check_files(safety_rules.FILES_INTACT, view, pod)


def _check_files(rule: SafetyRule, view: ClusterView, pod: Pod) -> str:
    return _test(
        rule,
        check_commands.are_files_intact(view, pod.name),
        f"check the database files on {pod.node}",
        f"the files on {pod.node} are damaged or could not be checked, so a restart could lose writes -> "
        f"run ovnswap check with the arguments of this plan, and see ovnswap explain {safety_rules.FILES_INTACT.id}",
    )


def _check_remaining_files(view: ClusterView, old_address: str) -> Iterator[str]:
    """Yield the checks of the other members' files, if the member at ``old_address`` is expected to be running."""
    serving = _find_serving_pods(view)
    if any(pod.address == old_address for pod in serving):
        yield from (
            _check_files(safety_rules.REMAINING_FILES, view, pod) for pod in serving if pod.address != old_address
        )


def check_client_ports(view: ClusterView, old_addresses: Collection[str]) -> Iterator[str]:
    """Yield a check that clients can connect to the running members, except those at ``old_addresses``."""
    serving = _find_serving_pods(view)
    remaining = [pod for pod in serving if pod.address not in old_addresses]
    if not remaining or len(serving) < 2:
        return
    sources = remaining if len(remaining) > 1 else serving  # Only another member's pod can test a firewall.
    test = check_commands.are_client_ports_open(
        view, [pod.node or "" for pod in sources], [p.address or "" for p in remaining]
    )
    members = ", ".join(f"{pod.node} is {pod.address}" for pod in remaining)
    problem = (
        f"clients cannot connect to a member, so writes stop whenever it is elected ({members}) -> in the firewall of "
        f"the node that is reported as blocked, allow {firewall.describe_rules('that node')}, "
        "then run this command again"
    )
    yield _test(safety_rules.CLIENT_PORTS, test, "check that clients can connect to the members", problem)


def move_leader_off(view: ClusterView, nodes: Sequence[str], database: Database) -> str:
    """Return a command that moves the leader of ``database`` off ``nodes``, or "" if that could cost quorum."""
    serving = _find_serving_pods(view)
    # A predicted view has the original statuses, so its pods show which members have joined or left since then.
    members = {*(pod.address for pod in serving), *health.all_member_hosts(view).intersection(view.node_ips)}
    if can_transfer_stop_leader(view) and len(serving) - 1 < health.majority(len(members)):
        return ""
    addresses = {pod.address for pod in serving}
    names = [pod.node for pod in serving if pod.node is not None]
    incomplete = [pod.node for pod in serving if pod.node and not addresses.issubset(nb_leader.node_ips_of(pod))]
    return check_commands.move_leader_off(view, nodes, database, names, incomplete if incomplete != names else ())


def _move_leaders(view: ClusterView, stopping: Sequence[Pod], *, has_stopped: bool = False) -> Iterator[str]:
    """Yield the transfers that keep both leaders listed, and off the ``stopping`` pods unless those have stopped."""
    if has_stopped and can_transfer_stop_leader(view):
        return  # A second member could stop while the first one is down.
    for database in DATABASES:
        if unlisted := _find_unlisted_nodes(view, database, stopping):
            nodes = unlisted if has_stopped else [*(pod.node for pod in stopping if pod.node), *unlisted]
            if command := move_leader_off(view, nodes, database):
                purpose = f"move the leader of {database} off {' and '.join(nodes)}"
                if check_commands.STOP_PREFIX in command:
                    purpose += ", and stop if this prints STOP"
                yield tag(_describe(safety_rules.LEADERS_LISTED, command, purpose), TransferLoop(tuple(nodes)))


def _recheck_leaders(view: ClusterView, stopping: Sequence[Pod]) -> Iterator[str]:
    """Yield a check that no election has undone the transfers, if a later transfer could cost quorum."""
    nodes = _find_unlisted_nodes(view, Database.NB, stopping)
    if not (stopping and nodes and is_release_known_to_be_affected(view) and move_leader_off(view, nodes, Database.NB)):
        return
    nodes = [*(pod.node for pod in stopping if pod.node), *nodes]
    problem = f"the leader of nb may be on {' or '.join(nodes)} again -> repeat this step from its first command"
    test = check_commands.is_leader_elsewhere(view, nodes, Database.NB)
    yield _test(safety_rules.LEADERS_LISTED, test, "check that no election has undone the transfers", problem)


def _move_leaders_off(view: ClusterView, pod: Pod) -> Iterator[str]:
    for database in DATABASES:
        command = command_lines.transfer_leadership(view, pod.name, database)
        yield _describe(safety_rules.LEADER_MOVED, command, f"move the leader of {database} off {pod.node}")


# -- The checks of each step --


def _guard_roll(step: steps.RollNextPod, view: ClusterView, commands: Sequence[str]) -> Iterator[str]:
    """Yield the commands that replace one pod. Health is checked twice, because checking a file can take a minute."""
    central = view.workload(CENTRAL)
    victim = rollout_order.next_victim(view, central) if central is not None else None
    stopping = [victim] if victim in _find_serving_pods(view) and victim is not None and not step.newcomer else []
    waits = [] if step.accept_stall else list(_wait_for_roll_members(step, view))
    candidates = [] if victim is None or step.newcomer else [victim]
    if candidates and not rollout_order.is_deletion_order_certain(view, candidates[0]):
        candidates += rollout_order.tied_pods(view, candidates[0])
    # The old node's pod is not meant to return, even if NODE_IPS still lists it.
    candidates = [pod for pod in candidates if pod.address != step.leaver]
    old_addresses = [step.leaver, *(node.address for node in view.nodes if node.name == step.last)]
    preparations = [
        *(() if step.newcomer else check_client_ports(view, old_addresses)),
        *_check_pods_can_return(view, candidates, filter(None, (step.last,))),
        *(_check_remaining_files(view, step.leaver) if step.leaver else ()),
        *_mark_next_pod(step, view, stopping),
        *_move_leaders(view, stopping),
    ]
    yield from [*waits, *preparations] if preparations else ()
    for command in commands:
        if find_tag(command, PodDeletion) is None:
            yield command
            continue
        yield from (*waits, *_recheck_leaders(view, stopping), command)
        # A transfer away from the deleted pod may have chosen an unlisted node. Correct that only after the server has
        # stopped, because OVSDB could otherwise choose that server.
        if stopping and (transfers := list(_move_leaders(view, stopping, has_stopped=True))):
            wait = check_commands.wait_for_server_stop(view, stopping[0].node or "")
            yield _describe(safety_rules.LEADERS_LISTED, wait, "wait until the deleted pod's server has stopped")
            yield from transfers


def _wait_for_roll_members(step: steps.RollNextPod, view: ClusterView) -> Iterator[str]:
    serving = _find_serving_pods(view)
    nodes = _find_listed_nodes(view, (step.newcomer, "" if step.last else step.leaver))
    if step.newcomer:  # The old node still votes, although NODE_IPS no longer lists it.
        voters = health.live_hosts(view, Database.NB) - {step.newcomer, step.leaver}
        nodes += [pod.node for pod in serving if pod.node is not None and pod.address in voters]
    # If the old node was kicked before its pod is replaced, that pod never becomes Ready again.
    is_kicked = step.last == view.name_at(step.leaver) and all(pod.node != step.last for pod in serving)
    if step.last and not is_kicked:
        nodes.append(step.last)
    nodes = [*dict.fromkeys(nodes)]
    # The step's own node may be a member that is down.
    has_others = step.newcomer in health.all_member_hosts(view) or bool(step.leaver and not step.last)
    has_others = has_others or any(pod.node not in nodes for pod in serving)
    return _wait_for_members(view, nodes, are_all_members=not has_others)


def _mark_next_pod(step: steps.RollNextPod, view: ClusterView, stopping: Sequence[Pod]) -> Iterator[str]:
    """Yield a deletion cost for the next pod, if the step relies only on the cost of the old node's pod."""
    central = view.workload(CENTRAL)
    if central is None or not step.last or not rollout_order.may_have_deletion_cost(view):
        return
    for pod in stopping:
        if pod.node != step.last and not rollout_order.needs_deletion_cost(view, central, pod):
            command = command_lines.set_deletion_cost(view, pod.name, rollout_order.DELETE_FIRST_COST)
            yield _describe(safety_rules.OLD_POD_LAST, command, f"make the rollout delete the pod on {pod.node} next")


def _guard_restarts(step: steps.KeepPodForLast, view: ClusterView, commands: Sequence[str]) -> Iterator[str]:
    """Yield the commands that restart pods one at a time, as Kubernetes before 1.22 requires."""
    nodes = [*dict.fromkeys([*(pod.node for pod in _find_serving_pods(view) if pod.node), step.node])]
    nodes += [node for node in _find_listed_nodes(view) if node not in nodes and _is_member(view, node)]
    waits = list(_wait_for_members(view, nodes, are_all_members=True))
    first_transfers = {
        command_lines.transfer_leadership(view, pod.name, DATABASES[0]) for pod in _find_serving_pods(view)
    }
    for command in commands:
        if command in first_transfers and can_transfer_stop_leader(view):
            yield from waits  # The transfer can already stop the pod that is about to be deleted.
        deletion = find_tag(command, PodDeletion)
        if deletion is not None and (pod := view.central_pod(deletion.node)) is not None:
            yield from (*waits, *_check_pods_can_return(view, [pod], (step.node,)), *waits)
        yield command


def _is_member(view: ClusterView, node: str) -> bool:
    return any(view.name_at(host) == node for host in health.all_member_hosts(view))


def _guard_make_room(step: steps.MakeRoom, view: ClusterView) -> Iterator[str]:
    central = view.workload(step.workload)
    victims = rollout_order.scale_in_victims(view, central) if central is not None else ()
    serving = _find_serving_pods(view)
    # Kubernetes may choose any pod of a ReplicaSet, because the step sets no deletion cost.
    candidates = [pod for pod in serving if any(pod.template == victim.template for victim in victims)]
    waits = list(_wait_for_members(view, _find_listed_nodes(view, (step.leaver,)), are_all_members=False))
    yield from (*waits, *_check_pods_can_return(view, candidates))
    for pod in victims:
        yield from _move_leaders_off(view, pod) if pod in serving else ()
    if any(pod in serving for pod in victims):
        yield from command_lines.await_checker(view)
    yield from waits


def _guard_kick(step: steps.Remove, view: ClusterView, commands: Sequence[str]) -> Iterator[str]:
    """Yield the commands of a kick.

    After the kick from nb, the old node's pod fails its health check, which also stops its sb server. The kick from sb
    must then not wait for a minority of unresponsive members.
    """
    nodes = _find_listed_nodes(view, (step.address,))
    if not nodes:
        yield from commands
        return
    is_first_kick = step.database is Database.NB and step.address in health.member_hosts(view, Database.SB)
    if is_first_kick:
        if any(pod.address == step.address for pod in _find_serving_pods(view)):
            yield from check_client_ports(view, [step.address])
        yield from _check_remaining_files(view, step.address)
    if step.database is Database.NB:
        yield from _move_leaders(view, ())
    if is_first_kick:
        test, subject = check_commands.are_following(view, nodes, (step.database,)), "the nb servers"
    else:
        test, subject = (
            check_commands.is_majority_following(view, nodes, step.database),
            f"most of the {step.database} servers",
        )
    yield _wait(safety_rules.KICK_QUORUM, test, f"{subject} on {', '.join(nodes)} know a leader")
    yield from commands
    if is_first_kick:
        is_removed = check_commands.is_removed_by_leader(view, nodes, step.database, step.address)
        yield _wait(safety_rules.KICKS_TOGETHER, is_removed, f"the leader of nb does not list {step.address}")
    else:
        is_removed = check_commands.is_not_member(view, nodes, (step.database,), step.address)
        yield _wait(safety_rules.KICK_QUORUM, is_removed, f"no {step.database} member lists {step.address}")


def _check_not_member(rule: SafetyRule, view: ClusterView, address: str) -> Iterator[str]:
    if nodes := _find_listed_nodes(view, (address,)):
        test = check_commands.is_not_member(view, nodes, DATABASES, address)
        problem = f"{address} may still be a member -> run ovnswap status"
        yield _test(rule, test, f"check that {address} is not a member", problem)


def _guard_set_aside(step: steps.SetAside, view: ClusterView) -> Iterator[str]:
    """Yield a wait for the kick. Members that need a repair too are not queried, because they may not learn of it."""
    broken = set(view.node_ips) - health.live_hosts(view, step.database)
    if nodes := _find_listed_nodes(view, (step.address, *broken)):
        test = check_commands.is_not_member(view, nodes, (step.database,), step.address)
        yield _wait(safety_rules.MEMBER_FILES_KEPT, test, f"no {step.database} member lists {step.address}")


def _guard_stop(step: steps.StopCentral, view: ClusterView) -> str:
    databases = [database for database in DATABASES if database.value in step.databases]
    test = check_commands.has_no_leader(view, databases, step.founded)
    problem = "a database has a leader again, so it needs no recovery -> run ovnswap status"
    return _test(safety_rules.RECOVERY_NEEDED, test, "check that the recovery is still needed", problem)


def _wait_for_pods_to_stop(view: ClusterView, names: Sequence[str]) -> Iterator[str]:
    """Yield a wait for the pods on the Ready nodes among ``names``. The pod of a dead node never disappears."""
    if nodes := [node.name for node in view.nodes if node.name in names and node.ready]:
        yield _wait(
            safety_rules.SERVERS_STOPPED,
            check_commands.are_pods_gone(view, nodes),
            f"no pod runs on {', '.join(nodes)}",
        )


def _guard_repair(view: ClusterView, databases: Sequence[Database], ignored: Sequence[str]) -> Iterator[str]:
    duplicated = [host for database in databases for host in health.duplicate_hosts(view, database)]
    members = set.intersection(*(set(health.member_hosts(view, database)) for database in databases))
    others = [host for host in view.node_ips if host not in members]
    if nodes := _find_listed_nodes(view, (*ignored, *duplicated, *others)):
        test = check_commands.are_following(view, nodes, databases)
        yield _wait(safety_rules.REPAIR_HEALTHY, test, f"the servers on {', '.join(nodes)} know a leader")
