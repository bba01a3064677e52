"""Add the checks of the safety rules to the commands of a step.

Each precondition builds its own check in ``harness.procedures.rules``. This module builds the commands for the rules
about order, and decides where the checks go. The checks name the nodes that the plan expects at that point, and query
the cluster when the operator runs them.

A file check precedes each leadership transfer that can restart the leader. The printed commands cannot know which
member will lead, and one transfer can pass the leadership to the sender of the next one. They therefore check every pod
that a command may ask to transfer.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Pod, health, nb_leader, northd, rollout_order
from harness.cluster.transfer_risk import CHECKER_ROUND, can_transfer_stop_leader, is_release_known_to_be_affected
from harness.procedures import steps
from harness.procedures.rules import (
    address_listed,
    addresses_kept,
    catalogue,
    client_ports,
    disk_space,
    files_intact,
    kick_quorum,
    lock_free,
    member_files_kept,
    node_labeled,
    old_pod_last,
    others_healthy,
    printed,
    recovery_needed,
    remaining_files,
    repair_healthy,
    resume_updated,
    retire_non_member,
    servers_stopped,
)
from harness.procedures.rules.catalogue import LEADERS_LISTED
from harness.procedures.rules.printed import (
    EACH_POD,
    RuleCheck,
    are_following,
    describe_check,
    find_listed_nodes,
    find_serving_pods,
    format_node_patterns,
    format_patterns,
    format_test,
    format_wait,
    in_pods_on,
    list_running_pods,
    select_nodes,
    stop_unless,
    wait_until,
)
from harness.procedures.steps import RemoveStale, RestartPod, Step, command_lines
from harness.procedures.steps.command_lines import PodDeletion, StepCommand
from harness.util.quoting import clean, word

_MAX_TRANSFERS = 16

type PrintedCommand = StepCommand | RuleCheck
"""A step's own command, or a check that an export adds. ``str()`` returns the line to print."""


def add_checks(step: Step, view: ClusterView, commands: Sequence[PrintedCommand]) -> tuple[PrintedCommand, ...]:
    """Return ``commands`` with the checks that guard ``step``. ``view`` is the predicted view before the step."""
    own = _add_own_checks(step, view, commands)
    guarded = _add_leader_file_checks(step, view, own, find_serving_pods(view))
    if not (guarded and isinstance(step, catalogue.LOCK_FREE.steps)):
        return guarded
    return (lock_free.print_check(view), *guarded)


def check_remaining_members(view: ClusterView, old_addresses: Collection[str]) -> Iterator[RuleCheck]:
    """Yield the checks of the client ports and the disk space of the members, except those at ``old_addresses``."""
    yield from client_ports.print_check(view, old_addresses)
    yield from disk_space.print_check(view, old_addresses)


def _add_own_checks(step: Step, view: ClusterView, commands: Sequence[PrintedCommand]) -> tuple[PrintedCommand, ...]:
    match step:
        case steps.RollNextPod():
            return tuple(_guard_roll(step, view, commands))
        case steps.KeepPodForLast():
            return tuple(_guard_restarts(step, view, commands))
        case steps.Remove():
            return tuple(_guard_kick(step, view, commands))
        case steps.ResumeRollout(workload=workload) if workload == CENTRAL:
            return (resume_updated.print_check(view, [str(command) for command in commands]),)
        case steps.AwaitVoter() if step.adds_member(view):
            # The later checks skip a pod that is not Ready, so they would not notice that the node has failed to join.
            wait = others_healthy.print_check(view, [step.node], are_all_members=False)
            return (*wait, *commands, *client_ports.print_check(step.after(view), ()))
        case steps.ConfirmAddresses():
            return (*commands, addresses_kept.print_check(view, step.value), *_build_final_checks(step, view))
    return (*_build_preconditions(step, view), *commands)


def _build_final_checks(step: steps.ConfirmAddresses, view: ClusterView) -> Iterator[RuleCheck]:
    """Yield the checks of the members' labels and client ports, if ``step`` verifies the plan's final state."""
    # A missing label must not delay a kick, which restores the fault tolerance.
    if not isinstance(step, steps.ConfirmEnd):
        return
    members = [node.name for address in step.addresses if (node := view.node_at(address)) is not None]
    if not members:
        return
    yield node_labeled.print_final_check(view, members)
    yield from client_ports.print_check(
        view, [node.address for node in view.nodes if node.address not in step.addresses]
    )


def _build_preconditions(step: Step, view: ClusterView) -> Iterator[PrintedCommand]:
    """Yield the checks of a step that needs them only before its own commands."""
    match step:
        case steps.MakeRoom():
            yield from _guard_make_room(step, view)
        case steps.ClearFiles():
            yield from member_files_kept.print_check(view, step.address)
        case steps.DrainNode() | steps.StopMachine() | steps.ForgetNode():
            yield from retire_non_member.print_check(view, step.address)
        case steps.RemoveStale():
            yield from repair_healthy.print_check(view, (step.database,), (step.address, *step.down))
        case steps.RestartPod():
            yield from repair_healthy.print_check(view, DATABASES, (step.address, *step.following))
        case steps.StopCentral() if step.databases:  # Without databases, the plan expects a leader.
            yield from recovery_needed.print_checks(view, step.databases, step.founded)
        case steps.FoundCluster():
            yield from servers_stopped.print_check(view, [step.node, *find_listed_nodes(view)])
        case steps.SetOldAside():
            yield from servers_stopped.print_check(view, [step.node])
        case steps.SetAside():
            yield from member_files_kept.print_wait(view, step.database, step.address)


# -- The nodes that a check names --


def _find_unlisted_nodes(view: ClusterView, database: Database, stopping: Sequence[Pod]) -> list[str]:
    """Return the nodes that must not lead ``database``, other than those of the ``stopping`` pods.

    Both leaders must be in the Deployment's NODE_IPS, which the next pod gets. The leader of nb must also be in the
    list of every running pod (see :mod:`harness.cluster.nb_leader`). A condition that no node meets is dropped.
    """
    pods = [pod for pod in find_serving_pods(view) if pod not in stopping]
    allowed = [pod for pod in pods if pod.address in view.node_ips] or pods
    if database is Database.NB:
        # If a transfer can end the container of a stopping pod, that container may need the leader to start again.
        may_restart = can_transfer_stop_leader(view) and nb_leader.is_required_at_start(view)
        lists = [nb_leader.node_ips_of(pod) for pod in ([*pods, *stopping] if may_restart else pods)]
        allowed = [pod for pod in allowed if all(pod.address in listed for listed in lists)] or allowed
    return [pod.node for pod in pods if pod.node is not None and pod not in allowed]


# -- Checks that several steps share --


def _check_pods_can_return(
    view: ClusterView, pods: Sequence[Pod], tolerated: Iterable[str] = ()
) -> Iterator[RuleCheck]:
    """Yield the checks that the replacements of ``pods`` can be scheduled and can start.

    The nodes in ``tolerated`` may have the label or not. Pods that are not meant to return need no checks.
    """
    returning = [pod for pod in pods if pod.node is not None and pod.address in view.node_ips]
    if not returning:
        return
    addresses, nodes = [pod.address or "" for pod in returning], [pod.node or "" for pod in returning]
    yield address_listed.print_check(view, addresses)
    yield node_labeled.print_check(view, nodes, tolerated)
    for pod in returning:
        yield files_intact.print_check(files_intact.RULE, view, pod)


def move_leader_off(view: ClusterView, nodes: Sequence[str], database: Database) -> str:
    """Return a command that moves the leader of ``database`` off ``nodes``, or "" if that could cost quorum."""
    serving = find_serving_pods(view)
    # A predicted view has the original statuses, so its pods show which members have joined or left since then.
    members = {*(pod.address for pod in serving), *health.all_member_hosts(view).intersection(view.node_ips)}
    if can_transfer_stop_leader(view) and len(serving) - 1 < health.majority(len(members)):
        return ""
    addresses = {pod.address for pod in serving}
    names = [pod.node for pod in serving if pod.node is not None]
    incomplete = [pod.node for pod in serving if pod.node and not addresses.issubset(nb_leader.node_ips_of(pod))]
    return _move_leader_with_retries(view, nodes, database, names, incomplete if incomplete != names else ())


def _move_leaders(view: ClusterView, stopping: Sequence[Pod], *, has_stopped: bool = False) -> Iterator[RuleCheck]:
    """Yield the transfers that keep both leaders listed, and off the ``stopping`` pods unless those have stopped."""
    if has_stopped and can_transfer_stop_leader(view):
        return  # A second member could stop while the first one is down.
    for database in DATABASES:
        if unlisted := _find_unlisted_nodes(view, database, stopping):
            nodes = unlisted if has_stopped else [*(pod.node for pod in stopping if pod.node), *unlisted]
            if command := move_leader_off(view, nodes, database):
                purpose = f"move the leader of {database} off {' and '.join(nodes)}"
                if printed.STOP_PREFIX in command:
                    purpose += ", and stop if this prints STOP"
                yield TransferLoop(catalogue.LEADERS_LISTED.id, command, clean(purpose), nodes=tuple(nodes))


def _recheck_leaders(view: ClusterView, stopping: Sequence[Pod]) -> Iterator[RuleCheck]:
    """Yield a check that no election has undone the transfers, if a later transfer could cost quorum."""
    nodes = _find_unlisted_nodes(view, Database.NB, stopping)
    if not (stopping and nodes and is_release_known_to_be_affected(view) and move_leader_off(view, nodes, Database.NB)):
        return
    nodes = [*(pod.node for pod in stopping if pod.node), *nodes]
    problem = f"the leader of nb may be on {' or '.join(nodes)} again -> repeat this step from its first command"
    test = _is_leader_elsewhere(view, nodes, Database.NB)
    yield format_test(catalogue.LEADERS_LISTED, test, "check that no election has undone the transfers", problem)


def _move_leaders_off(view: ClusterView, pod: Pod) -> Iterator[RuleCheck]:
    for database in DATABASES:
        command = command_lines.transfer_leadership(view, pod.name, database)
        yield describe_check(catalogue.LEADER_MOVED, command, f"move the leader of {database} off {pod.node}")


# -- The checks of each step --


def _guard_roll(
    step: steps.RollNextPod, view: ClusterView, commands: Sequence[PrintedCommand]
) -> Iterator[PrintedCommand]:
    """Yield the commands that replace one pod. Health is checked twice, because checking a file can take a minute."""
    central = view.workload(CENTRAL)
    victim = rollout_order.next_victim(view, central) if central is not None else None
    stopping = [victim] if victim in find_serving_pods(view) and victim is not None and not step.newcomer else []
    waits = [] if step.accept_stall else list(_wait_for_roll_members(step, view))
    candidates = [] if victim is None or step.newcomer else [victim]
    if candidates and not rollout_order.is_deletion_order_certain(view, candidates[0]):
        candidates += rollout_order.tied_pods(view, candidates[0])
    # The old node's pod is not meant to return, even if NODE_IPS still lists it.
    candidates = [pod for pod in candidates if pod.address != step.leaver]
    old_addresses = [step.leaver, *(node.address for node in view.nodes if node.name == step.last)]
    preparations = [
        *(() if step.newcomer else client_ports.print_check(view, old_addresses)),
        *disk_space.print_check(view, old_addresses),
        *_check_pods_can_return(view, candidates, filter(None, (step.last,))),
        *(remaining_files.print_check(view, step.leaver) if step.leaver else ()),
        *old_pod_last.print_check(view, step.last, stopping),
        *_move_leaders(view, stopping),
    ]
    yield from [*waits, *preparations] if preparations else ()
    for command in commands:
        if not isinstance(command, PodDeletion):
            yield command
            continue
        yield from (*waits, *_recheck_leaders(view, stopping))
        yield command
        # A transfer away from the deleted pod may have chosen an unlisted node. Correct that only after the server has
        # stopped, because OVSDB could otherwise choose that server.
        if stopping and (transfers := list(_move_leaders(view, stopping, has_stopped=True))):
            wait = _wait_for_server_stop(view, stopping[0].node or "")
            yield describe_check(catalogue.LEADERS_LISTED, wait, "wait until the deleted pod's server has stopped")
            yield from transfers


def _wait_for_roll_members(step: steps.RollNextPod, view: ClusterView) -> Iterator[RuleCheck]:
    serving = find_serving_pods(view)
    listed = find_listed_nodes(view, (step.newcomer, "" if step.last else step.leaver))
    # NODE_IPS can list a new node that gets its pod only after this rollout. If that node was just removed, its
    # previous pod may still be terminating.
    nodes_with_pod = {pod.node for pod in view.pods_of(CENTRAL) if pod.active}
    nodes = [node for node in listed if node in nodes_with_pod or _is_member(view, node)]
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
    return others_healthy.print_check(view, nodes, are_all_members=not has_others)


def _guard_restarts(
    step: steps.KeepPodForLast, view: ClusterView, commands: Sequence[PrintedCommand]
) -> Iterator[PrintedCommand]:
    """Yield the commands that restart pods one at a time, as Kubernetes before 1.22 requires."""
    nodes = [*dict.fromkeys([*(pod.node for pod in find_serving_pods(view) if pod.node), step.node])]
    nodes += [node for node in find_listed_nodes(view) if node not in nodes and _is_member(view, node)]
    waits = list(others_healthy.print_check(view, nodes, are_all_members=True))
    first_transfers = {
        command_lines.transfer_leadership(view, pod.name, DATABASES[0]) for pod in find_serving_pods(view)
    }
    for command in commands:
        if command in first_transfers and can_transfer_stop_leader(view):
            yield from waits  # The transfer can already stop the pod that is about to be deleted.
        if isinstance(command, PodDeletion) and (pod := view.central_pod(command.node)) is not None:
            yield from disk_space.print_check(view, [node.address for node in view.nodes if node.name == step.node])
            yield from (*waits, *_check_pods_can_return(view, [pod], (step.node,)), *waits)
        yield command


def _is_member(view: ClusterView, node: str) -> bool:
    return any(view.name_at(host) == node for host in health.all_member_hosts(view))


def _guard_make_room(step: steps.MakeRoom, view: ClusterView) -> Iterator[PrintedCommand]:
    central = view.workload(step.workload)
    victims = rollout_order.scale_in_victims(view, central) if central is not None else ()
    serving = find_serving_pods(view)
    # Kubernetes may choose any pod of a ReplicaSet, because the step sets no deletion cost.
    candidates = [pod for pod in serving if any(pod.template == victim.template for victim in victims)]
    waits = list(others_healthy.print_check(view, find_listed_nodes(view, (step.leaver,)), are_all_members=False))
    yield from (*waits, *disk_space.print_check(view, [step.leaver]), *_check_pods_can_return(view, candidates))
    for pod in victims:
        yield from _move_leaders_off(view, pod) if pod in serving else ()
    if any(pod in serving for pod in victims):
        yield from command_lines.await_checker(view)
    yield from waits


def _guard_kick(step: steps.Remove, view: ClusterView, commands: Sequence[PrintedCommand]) -> Iterator[PrintedCommand]:
    """Yield the commands of a kick.

    After the kick from nb, the old node's pod fails its health check, which also stops its sb server. The kick from sb
    must then not wait for a minority of unresponsive members.
    """
    nodes = find_listed_nodes(view, (step.address,))
    if not nodes:
        yield from commands
        return
    is_first_kick = step.database is Database.NB and step.address in health.member_hosts(view, Database.SB)
    if is_first_kick:
        if any(pod.address == step.address for pod in find_serving_pods(view)):
            yield from client_ports.print_check(view, [step.address])
            yield from disk_space.print_check(view, [step.address])
        yield from remaining_files.print_check(view, step.address)
    if step.database is Database.NB:
        yield from _move_leaders(view, ())
    yield kick_quorum.print_check(view, nodes, step.database, is_first_kick=is_first_kick)
    yield from commands
    if is_first_kick:
        # A rollback can kick before it restores NODE_IPS, so the leader may be a member that the list lacks.
        serving = [pod.node for pod in find_serving_pods(view) if pod.node and pod.address != step.address]
        is_removed = is_removed_by_leader(view, [*dict.fromkeys([*nodes, *serving])], step.database, step.address)
        yield format_wait(catalogue.KICKS_TOGETHER, is_removed, f"the leader of nb does not list {step.address}")
    else:
        is_removed = printed.is_not_member(view, nodes, (step.database,), step.address)
        yield format_wait(catalogue.KICK_QUORUM, is_removed, f"no {step.database} member lists {step.address}")


def is_removed_by_leader(view: ClusterView, nodes: Sequence[str], database: Database, address: str) -> str:
    """Return a test that the leader is on one of ``nodes``, and has committed the removal of the server at ``address``.

    Until then, the leader's status has the address in the line ``Removing server``.
    """
    patterns = format_patterns(("Role: leader", f":[{address}]:", f":{address}:"))
    summary = f"{command_lines.query_status(view, EACH_POD, database)} | grep -oF {patterns} | tr -d '\\n'; echo"
    return f"{in_pods_on(view, nodes, summary)} | grep -cx 'Role: leader' | grep -qx 1"


def _is_leader_elsewhere(view: ClusterView, nodes: Sequence[str], database: Database) -> str:
    """Return a test that a server outside ``nodes`` reports that it is the leader of ``database``."""
    pods = f"{list_running_pods(view)} | grep -vF {format_node_patterns(nodes)}"
    statuses = f"{pods} | while read -r p rest; do {command_lines.query_status(view, EACH_POD, database)}; done"
    return f"{statuses} | grep -c '^Role: leader' | grep -qx 1"


def _move_leader_with_retries(
    view: ClusterView, nodes: Sequence[str], database: Database, members: Sequence[str], outdated: Sequence[str] = ()
) -> str:
    """Return a command that transfers leadership until the leader of ``database`` is not on one of ``nodes``.

    The attempts are limited, because older OVS releases always choose the same successor. Two of the nodes can then
    pass the leadership back and forth. If a transfer cannot stop the leader, a failed request also ends the attempts,
    because a later transfer is safe.

    If a transfer can stop the leader, each attempt first waits for the pods on ``members``. Only one node then
    transfers, and the command waits for the leader checker. These releases choose a random successor, so they get more
    attempts. During the wait, ovn-northd's lock leaves the ``outdated`` nodes, whose pods may not list the successor.
    Only a leader on another node ends the attempts early. On a release that is known to be affected, the command fails
    if it finds no such leader, because leadership would then have to move while another member is down.
    """
    is_leader = f"{command_lines.query_status(view, EACH_POD, database)} | grep -q '^Role: leader'"
    if not can_transfer_stop_leader(view):
        transfers = in_pods_on(
            view, nodes, f"{is_leader} && {command_lines.transfer_leadership(view, EACH_POD, database)}"
        )
        return f"for try in 1 2 3 4; do {transfers} | grep . || break; sleep 2; done"
    wait = wait_until(are_following(view, members, DATABASES, is_ready=True))
    # Move both databases, because the other one would need an election if the container exited. If pods need the
    # leader of nb to start, nb moves alone (see harness.cluster.transfer_risk.select_databases).
    databases = (database,) if nb_leader.is_required_at_start(view) else DATABASES
    transfers = "; ".join(command_lines.transfer_leadership(view, EACH_POD, selected) for selected in databases)
    from_one_node = in_pods_on(view, nodes, f"{is_leader} || continue; {transfers}; break")
    pause = f"sleep {CHECKER_ROUND}"
    if outdated:
        script = word(northd.build_northd_script(*northd.REQUEUE))
        requeue = in_pods_on(view, outdated, command_lines.in_pod(view, EACH_POD, f"sh -c {script}"))
        pause = f"sleep 1; {requeue}; {pause}"
    has_moved = _is_leader_elsewhere(view, nodes, database)
    loop = f"for try in $(seq {_MAX_TRANSFERS}); do {wait}; {has_moved} && break; {from_one_node}; {pause}; done"
    if not is_release_known_to_be_affected(view):
        # So many failed attempts indicate an OVS with a fixed successor, which only the unaffected releases ship.
        # A failure would stop their operators at every retry.
        return loop
    problem = (
        f"the leader of {database} may still be on {' or '.join(nodes)}, so the next restart could cost quorum -> "
        "fix any kubectl error above, check whether the other members lag behind, and run this command again"
    )
    return f"{loop}; {stop_unless(has_moved, LEADERS_LISTED, problem)}"


def _wait_for_server_stop(view: ClusterView, node: str) -> str:
    """Return a command that waits up to a minute until the nb server in the terminating pod on ``node`` has stopped."""
    pods = f"kubectl get pod -n {word(view.namespace)} -l app={CENTRAL} -o wide | grep ' Terminating '"
    query = command_lines.query_status(view, EACH_POD, Database.NB)
    statuses = f"{pods} | {select_nodes([node])} | while read -r p rest; do {query}; done"
    return f"for try in $(seq 60); do {statuses} | grep ^Role: || break; sleep 1; done"


@dataclass(frozen=True, slots=True)
class TransferLoop(RuleCheck):
    """A command that waits for healthy members, and then asks any leader on ``nodes`` to transfer."""

    nodes: tuple[str, ...]


def check_leader_files(view: ClusterView, pod: str, node: str, databases: Sequence[Database] = DATABASES) -> RuleCheck:
    """Return the check of the files in ``pod``, which runs on ``node`` and may be asked to transfer leadership."""
    rule = catalogue.FILES_INTACT
    problem = (
        f"the files on {node} are damaged or could not be checked, and a leadership transfer can restart its servers "
        f"-> follow ovnswap explain {rule.id}"
    )
    test = printed.stop_unless(files_intact.are_files_intact(view, pod, databases), rule, problem)
    return RuleCheck(rule.id, test, f"check the database files on {clean(node)}, and stop if this prints STOP")


def _add_leader_file_checks(
    step: Step, view: ClusterView, commands: Sequence[PrintedCommand], serving: Sequence[Pod]
) -> tuple[PrintedCommand, ...]:
    """Return ``commands`` with a check of each leader or ``serving`` pod before its first transfer, if it has none."""
    if not can_transfer_stop_leader(view):
        return tuple(commands)
    # A repair has renamed the files that it rebuilds.
    rebuilt = step.databases if isinstance(step, RestartPod) else ()
    databases = [database for database in DATABASES if database.value not in rebuilt]
    # A pod that was kicked from one database is not Ready, but can still lead the other one.
    leaders = {leader[0] for database in databases if (leader := view.leader(database)) is not None}
    running = [pod for pod in view.pods_of(CENTRAL) if pod in serving or (pod.active and pod.node in leaders)]
    guarded = _check_before_own_kick(step, view, running)
    for command in commands:
        senders = [pod for pod in running if _may_transfer(view, pod, command)]
        unchecked = [pod for pod in senders if not _is_checked(view, pod, databases, guarded)]
        added = [check_leader_files(view, pod.name, pod.node or "", databases) for pod in unchecked]
        waits = [index for index, line in enumerate(guarded) if _is_health_wait(line)]
        if added and waits and not isinstance(command, TransferLoop):
            # Repeat the latest wait after the checks, because checking a large file can take a minute.
            latest = waits[-1]
            guarded[latest:latest] = [guarded[latest], *added]
        else:
            guarded += added
        guarded.append(command)
    return tuple(guarded)


def _check_before_own_kick(step: Step, view: ClusterView, running: Sequence[Pod]) -> list[PrintedCommand]:
    """Return the check of a leader to which a repair sends its own kick, because that kick makes it transfer."""
    if not isinstance(step, RemoveStale):
        return []
    recipient = command_lines.find_leader_pod_name(view, step.database)
    pods = [pod for pod in running if pod.name == recipient and pod.node == step.node]
    return [check_leader_files(view, pod.name, step.node, (step.database,)) for pod in pods]


def _may_transfer(view: ClusterView, pod: Pod, command: PrintedCommand) -> bool:
    if isinstance(command, TransferLoop):
        return pod.node in command.nodes
    return any(command_lines.transfer_leadership(view, pod.name, database) in str(command) for database in DATABASES)


def _is_checked(view: ClusterView, pod: Pod, databases: Sequence[Database], commands: Sequence[PrintedCommand]) -> bool:
    test = files_intact.are_files_intact(view, pod.name, databases)
    return any(str(command).startswith(test) for command in commands)


def _is_health_wait(command: PrintedCommand) -> bool:
    health_rules = (catalogue.OTHERS_HEALTHY.id, catalogue.REPAIR_HEALTHY.id)
    return isinstance(command, RuleCheck) and command.rule_id in health_rules
