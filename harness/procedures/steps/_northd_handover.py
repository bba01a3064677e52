"""Hand ovn-northd's lock to an instance that can follow the leader of nb to any member."""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from harness.cluster import CENTRAL, ClusterView, Database, Pod, _northd_lock, health, nb_leader
from harness.errors import Inconclusive
from harness.executor import Executor, Reply, WaitTimeout, control_northd

_HANDOVER_TIMEOUT = 20.0
"""The time for an instance to reconnect to a new leader of sb and take the lock, in seconds on the executor's clock."""


def _send(executor: Executor, pod: Pod, *commands: str) -> Reply:
    try:
        return control_northd(executor, pod.node or "", *commands)
    except Inconclusive as error:  # The commands are safe to repeat.
        return Reply(1, error.seen)


def _is_active(executor: Executor, pod: Pod) -> bool:
    return _northd_lock.ACTIVE_STATUS in _send(executor, pod, "status").text


def can_postpone_nb_transfer(executor: Executor, view: ClusterView) -> bool:
    """Return whether a member is down, while the active ovn-northd and all starting pods list the leader of nb.

    OVSDB could choose that member as the successor, and nb would then have to wait for an election timeout.
    """
    if health.live_hosts(view, Database.NB).issuperset(health.member_hosts(view, Database.NB)):
        return False
    leader = nb_leader.leader_host(view)
    listing = [pod for pod in view.pods_of(CENTRAL) if pod.active and leader in nb_leader.node_ips_of(pod)]
    if leader not in view.node_ips or any(pod not in listing for pod in nb_leader.starting_pods(view)):
        return False
    return any(_is_active(executor, pod) for pod in listing if pod.ready)


def hand_over_northd_lock(executor: Executor) -> bool:
    """Requeue each ovn-northd whose NODE_IPS lacks a member. Return whether another instance has become active.

    A failure is not an error, because the handover only shortens a stall.
    """
    complete, incomplete = _northd_lock.partition_pods(executor.view())
    is_active = partial(_is_active, executor)
    if not any(_send(executor, pod, "status").ok for pod in complete):
        return False  # An unresponsive instance must not get the lock.

    def try_handover() -> bool:
        # The active instance goes last, because every instance that gets the lock recomputes sb.
        replies = [_send(executor, pod, *_northd_lock.REQUEUE) for pod in sorted(incomplete, key=is_active)]
        return all(reply.ok for reply in replies) and any(map(is_active, complete))

    with suppress(WaitTimeout):
        return executor.wait(try_handover, _HANDOVER_TIMEOUT, "an updated pod's ovn-northd to become active")
    return False
