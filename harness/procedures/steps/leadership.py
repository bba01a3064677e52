"""Transfer leadership before a member stops, so that clients do not have to wait for an election timeout.

A step moves the leaders, and then waits until the cluster is healthy. An election during that wait can undo the
transfers. The next pod might then need a transfer to start, while the cluster cannot tolerate the restart that a
transfer can cause. The leaders are therefore checked again immediately before a member's pod is deleted.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from itertools import cycle
from typing import ClassVar, override

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Pod, bootstrap_risk, health, nb_leader, northd
from harness.cluster.addresses import host_of
from harness.cluster.failed_queries import describe_missing_leader
from harness.cluster.problems import HealthProblem
from harness.cluster.transfer_risk import (
    can_transfer_stop_leader,
    is_release_known_to_be_affected,
    is_sb_stalled_by_lists,
    is_transfer_safe,
    select_databases,
)
from harness.errors import StepFailed, WaitTimeout
from harness.executor import Executor
from harness.procedures.steps import command_lines
from harness.procedures.steps.base import Goal
from harness.procedures.steps.command_lines import StepCommand
from harness.procedures.steps.transfer import (
    follow_leaders,
    free_lock,
    hand_over_before_stop,
    is_lock_stuck,
    request_transfer,
)
from harness.procedures.steps.waits import poll_for, sleep_for

SETTLE_TIMEOUT = 120.0
"""The time, in seconds on the executor's clock, to wait for the outcome of a change to one pod.

Removing a pod can take a minute.
"""

TRANSFER_TIMEOUT = 20.0
"""The timeout for a leadership transfer, in seconds on the executor's clock.

OVSDB chooses the new leader, so the desired server may never be elected.
"""

_MAX_REPEATS = 2


def find_leader_hosts(view: ClusterView) -> dict[Database, str]:
    """Return the host of each database's leader, omitting databases that have no leader."""
    leaders = ((database, view.leader(database)) for database in DATABASES)
    return {database: host_of(leader[1].address) for database, leader in leaders if leader is not None}


def are_leaders_split(hosts: Collection[str], isolated_hosts: tuple[str, ...]) -> bool:
    """Return whether the two hosts in ``isolated_hosts`` lead one database each. ``hosts`` are the leaders' hosts.

    ``isolated_hosts`` is a pair of hosts that no pod lists together in its NODE_IPS. If each of them leads one
    database, no ovn-northd can reach both leaders, and changes in nb do not propagate to sb.
    """
    return len(isolated_hosts) == 2 and set(hosts) == set(isolated_hosts)


_MAX_TRANSFERS = 16
"""The maximum number of transfers before one member stops.

With three members, each transfer has an even chance to choose the only suitable successor. OVS 3.1 before 3.1.5 always
chooses the same one, so the attempts must end.
"""

_MAX_OPTIONAL_TRANSFERS = 4
"""The number of transfers after which a leader may stay on a member that is only likely to cause a stall."""

_MAX_BOOTSTRAP_TRANSFERS = 7
"""The maximum number of transfers off a pod that could bootstrap a second cluster, before one member stops.

Each can return the leadership to the member that stops, so this is less than half of :data:`_MAX_TRANSFERS`.
"""

_NORTHD_RECONNECT_TIME = 3.5
"""The seconds between two transfers of a database. An ovn-northd that has not reconnected doubles its back-off."""


def _find_avoided_hosts(view: ClusterView, tied_nodes: Collection[str]) -> set[str]:
    """Return the hosts that should not lead while a member restarts, unless no other member is left."""
    avoided = {node.address for node in view.nodes if node.name in tied_nodes}
    live = health.live_hosts(view, Database.NB)
    complete, _ = northd.partition_pods(view)
    if not complete:
        # Only the outdated pods list the old node, and none of them could follow the other leader to the new node.
        avoided |= live.difference(view.node_ips)
    return avoided if live - avoided else set()


def _select_transfer(view: ClusterView, stopping: Collection[str], avoided: Collection[str]) -> Database | None:
    """Return the next database whose leadership has to move before the members at ``stopping`` stop, or None."""
    leaders = find_leader_hosts(view)
    # sb moves first, because its new leader grants ovn-northd's lock again, which would undo a handover for nb.
    for database in (Database.SB, Database.NB):
        if leaders[database] in stopping or leaders[database] in avoided:
            node = view.name_at(leaders[database])
            is_waiting_for_nb = can_transfer_stop_leader(view) and not select_databases(view, node)
            return Database.NB if is_waiting_for_nb else database
    return Database.NB if nb_leader.prevents_start(view, stopping) else None


def _await_leaders(executor: Executor, timeout: float) -> ClusterView | None:
    """Return a view in which both databases have a leader, or None after ``timeout`` seconds."""
    with poll_for(executor, timeout, "nb and sb to have leaders") as polls:
        for _ in polls:
            if len(find_leader_hosts(view := executor.view())) == len(DATABASES):
                return view
    return None


def _await_former_leader(executor: Executor, node: str) -> None:
    """Wait until the member on ``node`` is back, if its transfer has made the leader checker end its container."""
    has_freed_lock = False
    with poll_for(executor, SETTLE_TIMEOUT, f"the former leader on {node} to be a healthy member") as polls:
        for _ in polls:
            view = executor.view()
            # The member's node may be lost instead, and the runner's guards do not run during these polls.
            if not has_freed_lock and is_lock_stuck(executor, view, northd.find_unresponsive_hosts(view)):
                has_freed_lock = True  # Each attempt disconnects the clients.
                if free_lock(executor, view):
                    follow_leaders(executor, view)
            if is_sb_stalled_by_lists(view):
                return  # The member may stay down, and the next transfer is urgent.
            if (pod := view.central_pod(node)) is None or pod.terminating:
                return
            if pod.ready and all(pod.address in health.live_hosts(view, database) for database in DATABASES):
                return


def transfer_leadership_away(
    executor: Executor,
    node: str | None,
    isolated_hosts: tuple[str, ...] = (),
    timeout: float = TRANSFER_TIMEOUT,
    *,
    tied_nodes: Collection[str] = (),
    is_required: bool = False,
) -> None:
    """Move both leaders and ovn-northd's lock away from the member on ``node`` before it stops.

    OVSDB chooses each new leader, so the transfers are repeated until these conditions also hold:

    * The next pod can start (see :func:`harness.cluster.nb_leader.prevents_start`).
    * The two hosts in ``isolated_hosts`` do not lead one database each (see :func:`are_leaders_split`).
    * No leader could bootstrap a second cluster (see :mod:`harness.cluster.bootstrap_risk`).
    * No leader is on ``tied_nodes``, whose pods Kubernetes may delete instead. This gets only a few attempts.

    All transfers happen while the member still runs, because the cluster may not tolerate a failure afterwards.
    They end after ``timeout`` seconds, not counting the waits for the leader checker or the transfers that prevent a
    bootstrap. A failure is ignored, because stopping a server that is still the leader only delays writes by one
    election timeout. See :func:`request_transfer` for ``is_required``.
    """
    if node is None:
        return
    alternating = cycle(isolated_hosts)  # Alternate, because the same server could regain leadership repeatedly.
    deadline = executor.now() + timeout
    next_transfer_at = dict.fromkeys(DATABASES, executor.now())
    exposed_terms: set[tuple[Database, int]] = set()
    for attempt in range(_MAX_TRANSFERS):
        if (view := _await_leaders(executor, deadline - executor.now())) is None:
            return
        leaders = find_leader_hosts(view)
        stopping = {candidate.address for candidate in view.nodes if candidate.name == node}
        avoided = _find_avoided_hosts(view, (node, *tied_nodes)) if attempt < _MAX_OPTIONAL_TRANSFERS else set()
        if are_leaders_split(leaders.values(), isolated_hosts):
            avoided.add(next(alternating))
        exposed = _select_exposed(view, stopping | avoided, exposed_terms)
        # An exposed leader moves first, so that it does not stay exposed during the transfers of the other database.
        database = exposed or _select_transfer(view, stopping, avoided)
        if database is None:
            if _move_northd_lock(executor, node, tied_nodes) or nb_leader.unlisted_leader(view, stopping) is None:
                return
            database = Database.NB  # The lock cannot follow the leader, so the leader has to move instead.
        if not exposed and (delay := min(next_transfer_at[database], deadline) - executor.now()) > 0:
            sleep_for(executor, delay, "ovn-northd to reconnect before the next leadership transfer")
        if (started := executor.now()) >= deadline:
            break
        next_transfer_at[database] = started + _NORTHD_RECONNECT_TIME
        if not request_transfer(executor, view, database, is_required=is_required, is_before_stop=True):
            break
        if can_transfer_stop_leader(view) and not health.all_problems(view):
            _await_former_leader(executor, view.name_at(leaders[database]))
        if exposed or can_transfer_stop_leader(view):
            deadline += executor.now() - started
    _leave_node(executor, node, tied_nodes, is_required=is_required)


def _select_exposed(
    view: ClusterView, unsuitable: Collection[str], tried: set[tuple[Database, int]]
) -> Database | None:
    """Return a database whose leader should leave a pod that could bootstrap a second cluster, or None.

    ``tried`` collects the terms of the earlier results. A transfer that has started no new term is not repeated.
    """
    for database in bootstrap_risk.find_exposed_leaders(view, unsuitable):
        leader = view.leader(database)
        if leader is not None and (database, leader[1].term) not in tried and len(tried) < _MAX_BOOTSTRAP_TRANSFERS:
            tried.add((database, leader[1].term))
            return database
    return None


def _leave_node(executor: Executor, node: str, tied_nodes: Collection[str], *, is_required: bool) -> None:
    """Move the leaders and the lock off ``node``, whichever members take them, to avoid an election."""
    for database in (Database.SB, Database.NB):
        view = executor.view()
        if (leader := view.leader(database)) is not None and leader[0] == node:
            request_transfer(executor, view, database, is_required=is_required, is_before_stop=True)
    _move_northd_lock(executor, node, tied_nodes)


def _move_northd_lock(executor: Executor, node: str, tied_nodes: Collection[str]) -> bool:
    """Move ovn-northd's lock off ``node``, and also off ``tied_nodes`` if possible. Return whether that succeeded."""
    if tied_nodes and hand_over_before_stop(executor, (node, *tied_nodes)):
        return True
    return hand_over_before_stop(executor, (node,))


@dataclass(frozen=True)
class KeepTogether(Goal):
    """Ensure that the old node (``leaver``) and the new node (``newcomer``) do not lead one database each.

    During a replacement, no pod's NODE_IPS lists both nodes. If each led one database, no ovn-northd could reach both
    leaders, and changes in nb would not propagate to sb. In that case, the new node transfers its leadership. Both
    fields are addresses.
    """

    leaver: str
    newcomer: str
    stored_as = ("KeepTogether", "leaver", "newcomer")
    deadline: ClassVar[float] = 120.0
    heading = "keep both leaders within one pod's NODE_IPS"
    done = "the leaders of nb and sb are not split between {0.leaver} and {0.newcomer}"
    only_if = "{0.newcomer} leads one database and {0.leaver} the other"
    call = "until_so 120 'both leaders' keep_together"
    reads = ()
    writes = ("raft nb", "raft sb", "pods kube-ovn-controller")
    changed = "LEADERS-APART"

    @override
    def build_commands(self, view: ClusterView) -> tuple[StepCommand, ...]:
        pod = next((pod for pod in view.pods_of(CENTRAL) if pod.address == self.newcomer), None)
        name = pod.name if pod is not None else command_lines.placeholder("NEW POD")
        transfers = (command_lines.transfer_leadership(view, name, database) for database in DATABASES)
        return (*transfers, *command_lines.await_checker(view))

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        self.while_waiting(executor, view)

    @override
    def while_waiting(self, executor: Executor, view: ClusterView) -> None:
        leaders = find_leader_hosts(view)
        if are_leaders_split(leaders.values(), (self.leaver, self.newcomer)):
            database = next(database for database, host in leaders.items() if host == self.newcomer)
            # Two members never tolerate a failure, so waiting would not make the transfer any safer.
            request_transfer(executor, view, database, is_required=len(health.all_member_hosts(view)) < 3)

    @override
    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        leaders = find_leader_hosts(view)
        if missing := [database for database in DATABASES if database not in leaders]:
            return describe_missing_leader(view, missing[0])
        if are_leaders_split(leaders.values(), (self.leaver, self.newcomer)):
            return f"{self.leaver} leads one database and {self.newcomer} the other"
        return None


def recheck_leaders(
    executor: Executor,
    find_pod: Callable[[ClusterView], Pod | None],
    await_restart: Callable[[], object],
    isolated_hosts: tuple[str, ...] = (),
) -> None:
    """Repeat the transfers and the wait while a leader is misplaced for the deletion of a pod.

    Raise :class:`StepFailed` if the transfers have no effect, and a later one could cost quorum.

    Args:
        find_pod: A function that returns the pod to delete. A crash can change which pod Kubernetes chooses.
        await_restart: A function that waits until that pod may be deleted.
    """
    for _ in range(_MAX_REPEATS):
        view = executor.view()
        if _find_misplaced_leader(view, find_pod(view)) is None:
            return
        try:
            view = executor.wait(lambda: _read_if_ready(executor, find_pod), SETTLE_TIMEOUT, "the pods to be Ready")
        except WaitTimeout:
            await_restart()  # A pod that stays NotReady may need the restart, so it must not block the step.
            return
        is_futile = False
        if (pod := find_pod(view)) is not None:
            transfer_leadership_away(executor, pod.node, isolated_hosts)
            _require_effect(view, after := executor.view(), pod)
            # OVS 3.1 before 3.1.5 can pass the leadership between two unsuitable members forever.
            is_futile = _find_misplaced_leader(after, pod) is not None and not is_release_known_to_be_affected(after)
        await_restart()
        if is_futile:
            return


def _find_misplaced_leader(view: ClusterView, pod: Pod | None) -> Database | None:
    """Return a database whose leader runs in ``pod``, or would keep the next pod from starting."""
    live = health.live_hosts(view, Database.NB)
    # A transfer needs a successor. If it can stop the former leader, it also needs a quorum without that leader.
    required_members = 3 if can_transfer_stop_leader(view) else 2
    if pod is None or pod.address not in live or len(live) < required_members:
        return None
    leaders = find_leader_hosts(view)
    successors = live.intersection(view.node_ips) - {pod.address}
    if nb_leader.is_required_at_start(view) and successors and leaders.get(Database.NB) not in (None, *view.node_ips):
        return Database.NB
    return next((database for database, host in leaders.items() if host == pod.address), None)


def _read_if_ready(executor: Executor, find_pod: Callable[[ClusterView], Pod | None]) -> ClusterView | None:
    """Return the current view, unless a transfer has to wait for the pod of a crashed member to be Ready again."""
    view = executor.view()
    if (database := _find_misplaced_leader(view, find_pod(view))) is None:
        return view
    leader = find_leader_hosts(view)[database]
    is_starting = any(pod.address != leader for pod in nb_leader.starting_pods(view))
    return view if is_transfer_safe(view, (leader,)) and not is_starting else None


def _read_terms(view: ClusterView) -> list[int | None]:
    return [leader[1].term if (leader := view.leader(database)) is not None else None for database in DATABASES]


def _require_effect(before: ClusterView, after: ClusterView, pod: Pod) -> None:
    """Raise :class:`StepFailed` if a leader still has to move, and no transfer has started an election."""
    database = _find_misplaced_leader(after, pod)
    if database is None or _read_terms(before) != _read_terms(after) or not is_release_known_to_be_affected(after):
        return
    raise StepFailed(
        f"failed to move the leader of {database} off {after.name_at(find_leader_hosts(after)[database])}",
        why=f"no leadership transfer had an effect, and restarting the pod on {pod.node} could now cost quorum",
        todo="check that exec works in the leader's pod and that no member lags behind, then rerun this command",
    )
