"""Make one leadership transfer without risking quorum, and hand ovn-northd's lock to a connected instance."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from enum import Enum, auto

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Pod, health, nb_leader, northd
from harness.cluster.addresses import host_of
from harness.cluster.transfer_risk import CHECKER_ROUND, can_transfer_stop_leader, is_transfer_safe, select_databases
from harness.errors import Inconclusive, StepFailed
from harness.executor import Executor, Reply
from harness.procedures.rules.files_intact import require_leader_files
from harness.procedures.steps.waits import POLL_INTERVAL, poll_for, sleep_for, waiting_for
from harness.procedures.steps.warnings import report_warning

_HANDOVER_TIMEOUT = 45.0
"""The time for an instance to reconnect and take the lock, in seconds on the executor's clock.

An instance that has backed off tries one address every 8 s, so it needs up to 40 s with five members.
"""

_MAX_WATCH_TIME = 20.0
"""The longest time for which a transfer is watched, in seconds on the executor's clock.

It is below the 30 s of ``minReadySeconds``, because the caller may have to pause a running rollout afterwards.
"""

_IS_PAUSE_DUE = ContextVar("is_pause_due", default=False)


class Handover(Enum):
    """The result of one attempt to hand over the lock."""

    DONE = auto()
    """A suitable instance is active and connected to both leaders."""
    PENDING = auto()
    """A suitable instance exists, but it is still reconnecting or does not have the lock yet."""
    IMPOSSIBLE = auto()
    """No suitable instance exists or responds, or the lock cannot be freed."""


def _send(executor: Executor, pod: Pod, *commands: str) -> Reply:
    try:
        return executor.control_northd(pod.node or "", *commands)
    except Inconclusive as error:  # The commands are safe to repeat.
        return Reply(1, error.seen)


def _is_active(executor: Executor, pod: Pod) -> bool:
    return northd.ACTIVE_STATUS in _send(executor, pod, "status").text


def is_lock_stuck(executor: Executor, view: ClusterView, unresponsive_hosts: Collection[str]) -> bool:
    """Return whether an instance on one of ``unresponsive_hosts`` holds the lock, without using it.

    No command shows the holder of a lock. It must be on an unresponsive host if an instance waits for the lock, and no
    instance elsewhere can have it.
    """
    if not unresponsive_hosts:
        return False
    if len(view.leaders(Database.SB)) > 1:
        return False  # Each leader has its own lock, and the servers of a second cluster only seem unresponsive.
    unreachable = {report.node for report in view.reports if report.has_exec_failed}
    is_waiting = False
    for pod in view.pods_of(CENTRAL):
        is_unresponsive = pod.address in unresponsive_hosts
        if view.node(pod.node or "") is None or (is_unresponsive and pod.node in unreachable):
            continue  # An exec would fail, or wait for its timeout.
        status = _send(executor, pod, "status").text
        if northd.ACTIVE_STATUS in status:
            return False
        if is_unresponsive:
            continue
        if pod.ready and pod.active and northd.STATUS_PREFIX not in status:
            return False  # The active instance does not respond while it recomputes a large sb.
        if northd.is_running(status) and not is_waiting:
            is_waiting = _send(executor, pod, "sb-connection-status").text.strip() == northd.CONNECTED
    return is_waiting


def free_lock(executor: Executor, view: ClusterView) -> bool:
    """Make the leader of sb disconnect its clients, which ends all their locks. Return whether an instance took over.

    The clients reconnect, as they do when a pod restarts, and Raft is not affected. A leadership transfer would also
    free the lock, but it can restart the leader's container while another member is already down.
    """
    if (leader := view.leader(Database.SB)) is None:
        return False
    try:
        if not executor.reconnect_sb_clients(leader[0]).ok:
            return False
    except Inconclusive:
        pass  # The instances show whether the command has arrived.
    unresponsive_hosts = northd.find_unresponsive_hosts(view)
    names = ", ".join(sorted(map(view.name_at, unresponsive_hosts)))
    report_warning(
        f"writes to sb had stopped (ovn-northd held its lock on an unresponsive node: {names}) -> "
        f"ovnswap has freed the lock by making the sb clients of {leader[0]} reconnect"
    )
    listing, _ = northd.partition_pods(view, [host_of(leader[1].address)])
    return _await_new_holder(executor, [pod for pod in listing if pod.ready and pod.address not in unresponsive_hosts])


def _await_new_holder(executor: Executor, pods: Collection[Pod]) -> bool:
    """Wait until the instance of one of ``pods`` holds the lock, and return whether that has happened.

    If the holder cannot reach nb, also wait for the other instances, because a handover needs their connections.
    """
    holders: list[str] = []
    with poll_for(executor, _HANDOVER_TIMEOUT, "another ovn-northd to take the freed lock") as polls:
        for _ in polls:
            replies = [_send(executor, pod, *northd.STATUS_COMMANDS).text for pod in pods]
            holders = [text for text in replies if northd.ACTIVE_STATUS in text]
            is_working = any(northd.NOT_CONNECTED not in text for text in holders)
            is_searching_for_sb = any(text.rstrip().endswith(northd.NOT_CONNECTED) for text in replies)
            if is_working or (holders and not is_searching_for_sb):
                break
    return bool(holders)


def _try_handover(executor: Executor, view: ClusterView, hosts: Collection[str], stopping: Collection[str]) -> Handover:
    """Call :func:`_requeue_unsuitable`. Free the lock if an unresponsive instance has it, or was next in the queue."""
    result = _requeue_unsuitable(executor, view, hosts, stopping)
    if result is not Handover.PENDING or not is_lock_stuck(executor, view, northd.find_unresponsive_hosts(view)):
        return result
    if not free_lock(executor, view):
        return Handover.IMPOSSIBLE  # Further attempts would only disconnect the clients again.
    return _requeue_unsuitable(executor, view, hosts, stopping)


def _requeue_unsuitable(
    executor: Executor, view: ClusterView, hosts: Collection[str], stopping: Collection[str]
) -> Handover:
    """Make one attempt to give the lock to a connected instance that lists ``hosts`` and is not on ``stopping``."""
    listing, others = northd.partition_pods(view, hosts)
    states = {pod.name: _send(executor, pod, *northd.STATUS_COMMANDS) for pod in listing if pod.node not in stopping}
    responding = {name: reply.text for name, reply in states.items() if northd.is_running(reply.text)}
    if not responding:
        return Handover.IMPOSSIBLE
    connected = {name: text for name, text in responding.items() if northd.NOT_CONNECTED not in text}
    if not connected:
        return Handover.PENDING  # The lock stays where it is, because its holder may still be working.
    if any(northd.ACTIVE_STATUS in text for text in connected.values()):
        return Handover.DONE
    pods = [*listing, *others, *northd.find_kicked_pods(view), *northd.find_pods_of_failed_members(view)]
    unsuitable = [pod for pod in pods if pod.name not in connected]
    # The active instance goes last, because every instance that gets the lock recomputes sb.
    for pod in sorted(unsuitable, key=lambda pod: _is_active(executor, pod)):
        if not _send(executor, pod, *northd.REQUEUE).ok:
            _send(executor, pod, "resume")  # The connection may have failed between the two commands.
    has_moved = any(_is_active(executor, pod) for pod in pods if pod.name in connected)
    return Handover.DONE if has_moved else Handover.PENDING


def follow_leaders(executor: Executor, view: ClusterView, stopping: Collection[str] = ()) -> Handover:
    """Make one attempt to give the lock to an instance that reaches the current leaders and is not on ``stopping``."""
    if not northd.has_incomplete_pods(view):
        return Handover.DONE
    hosts = [host_of(pair[1].address) for pair in map(view.leader, DATABASES) if pair is not None]
    if len(hosts) < len(DATABASES):
        return Handover.PENDING
    return _try_handover(executor, view, hosts, stopping)


def hand_over_before_stop(executor: Executor, nodes: Collection[str]) -> bool:
    """Give the lock to an instance that keeps working if the pods on ``nodes`` stop. Return whether one has it.

    The next instance in the queue may lack a leader in its NODE_IPS, or may still be backing off.
    """
    with poll_for(executor, _HANDOVER_TIMEOUT, "an ovn-northd on another node to take the lock") as polls:
        for _ in polls:
            result = follow_leaders(executor, executor.view(), nodes)
            if result is not Handover.PENDING:
                break
    return result is Handover.DONE


def hand_over_northd_lock(executor: Executor) -> bool:
    """Give the lock to an instance that lists every member, so that any member may lead nb. Return whether one has it.

    A failure is not an error, because the handover only shortens a stall.
    """
    with poll_for(executor, _HANDOVER_TIMEOUT, "an ovn-northd that lists every member to take the lock") as polls:
        for _ in polls:
            view = executor.view()
            result = _try_handover(executor, view, health.live_hosts(view, Database.NB), ())
            if result is not Handover.PENDING:
                break
    return result is Handover.DONE


def can_postpone_nb_transfer(executor: Executor, view: ClusterView) -> bool:
    """Return whether a transfer of nb would do more harm than an unlisted leader that the active ovn-northd reaches.

    OVSDB could choose a member that is down, and nb would then have to wait for an election timeout. If no pod lists
    every member, it could also choose one that only the instances that are backing off can reach.
    """
    is_member_down = not health.live_hosts(view, Database.NB).issuperset(health.member_hosts(view, Database.NB))
    complete, _ = northd.partition_pods(view)
    if complete and not is_member_down:
        return False
    leader = nb_leader.leader_host(view)
    if leader not in view.node_ips:
        return False
    if any(leader not in nb_leader.node_ips_of(pod) for pod in nb_leader.starting_pods(view)):
        return False
    return follow_leaders(executor, view) is Handover.DONE


@contextmanager
def postpone_slow_transfers() -> Iterator[None]:
    """Skip the transfers that need a file check in this block, unless they are required.

    Use this while a resumed rollout has to be paused again. Checking a large file can outlast ``minReadySeconds``, and
    the rollout would then delete a second pod.
    """
    token = _IS_PAUSE_DUE.set(True)
    try:
        yield
    finally:
        _IS_PAUSE_DUE.reset(token)


def send_transfer(executor: Executor, database: Database, node: str) -> None:
    """Ask the server on ``node`` to transfer leadership. Ignore a lost response, because callers check the result."""
    with suppress(Inconclusive), waiting_for(f"{node} to transfer the leadership of {database}"):
        executor.move_leadership(database, node)


def can_transfer(view: ClusterView, database: Database) -> bool:
    """Return whether ``database`` has a leader that can transfer leadership without risking quorum."""
    if (leader := view.leader(database)) is None:
        return False
    if not can_transfer_stop_leader(view):
        return True
    node, status = leader
    return bool(select_databases(view, node)) and is_transfer_safe(view, (host_of(status.address),))


def request_transfer(
    executor: Executor,
    view: ClusterView,
    database: Database,
    *,
    is_required: bool = False,
    is_before_stop: bool = False,
) -> bool:
    """Ask the leader of ``database`` to transfer leadership. Return whether the request was sent.

    If the transfer can stop the leader (see :mod:`harness.cluster.transfer_risk`), it is sent only if quorum would
    survive that, and this function returns only after the leader checker has had its chance. The caller's next health
    check therefore sees the result. The node's other database may move too, or first. Such a transfer also needs intact
    files on the leader, even if it is required. Damage raises :class:`StepFailed`, except between two kicks.

    Pass ``is_required`` if the cluster cannot recover without the transfer, and ``is_before_stop`` if the caller is
    about to stop a member. In both cases, damage raises the error even between two kicks.
    """
    if (leader := view.leader(database)) is None:
        return False
    node = leader[0]
    if not can_transfer_stop_leader(view):
        if database is Database.NB and not is_required and northd.has_incomplete_pods(view):
            hand_over_northd_lock(executor)
        send_transfer(executor, database, node)
        _watch_transfer(executor, view, node, min_seconds=0)
        return True
    databases = [database]
    if not is_required and (_IS_PAUSE_DUE.get() or not can_transfer(view, database)):
        return False
    try:
        require_leader_files(executor, view, node)
    except StepFailed as error:
        if is_required or is_before_stop or not is_between_kicks(view):
            raise
        # The old node's sb server is about to stop, so the second kick must go ahead (see the rule KICKS-TOGETHER).
        report_warning(f"skipped a leadership transfer: {error}")
        return False
    if not is_required:
        if select_databases(view, node) == [Database.NB] and northd.has_incomplete_pods(view):
            hand_over_northd_lock(executor)
        view = executor.view()  # The file check takes time, so another transfer or a failure may have occurred.
        if database not in _find_led_databases(view, node) or not can_transfer(view, database):
            return False
        databases = select_databases(view, node)
    for selected in databases:
        send_transfer(executor, selected, node)
    _watch_transfer(executor, view, node, min_seconds=CHECKER_ROUND)
    return True


def is_between_kicks(view: ClusterView) -> bool:
    """Return whether a member has left nb, but not sb yet."""
    return not set(health.member_hosts(view, Database.SB)).issubset(health.member_hosts(view, Database.NB))


def _find_led_databases(view: ClusterView, node: str) -> list[Database]:
    return [database for database in DATABASES if (pair := view.leader(database)) is not None and pair[0] == node]


def _watch_transfer(executor: Executor, view: ClusterView, node: str, *, min_seconds: float) -> None:
    """Keep ovn-northd's lock with an instance that reaches the leaders, until the transfer from ``node`` is over."""
    if not min_seconds and not northd.has_incomplete_pods(view):
        return
    earliest_end = executor.now() + min_seconds
    sleep_for(executor, POLL_INTERVAL, "the election to finish, and each ovn-northd to notice it")
    reason = (
        f"the leader checker on {node} to notice the transfer" if min_seconds else "ovn-northd to follow the leaders"
    )
    with poll_for(executor, _MAX_WATCH_TIME, reason) as polls:
        for _ in polls:
            view = executor.view()
            is_northd_settled = follow_leaders(executor, view) is not Handover.PENDING
            is_checker_done = not min_seconds or (executor.now() >= earliest_end and not has_stale_label(view, node))
            if is_northd_settled and is_checker_done:
                return


def has_stale_label(view: ClusterView, node: str) -> bool:
    """Return whether the pod on ``node`` still has the leader label of a database that it no longer leads.

    The checker removes that label in its first poll after the transfer. Until then, an earlier poll may be waiting for
    a slow API server, and can still end the container.
    """
    pod = view.central_pod(node)
    if pod is None or not pod.ready:
        return False
    led = _find_led_databases(view, node)
    return any(pod.labels.get(f"ovn-{database}-leader") == "true" for database in DATABASES if database not in led)
