"""Transfer leadership before a member stops, so that clients do not have to wait for an election timeout."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from itertools import cycle
from typing import ClassVar

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, _northd_lock, health, nb_leader
from harness.cluster.addresses import host_of
from harness.cluster.health import majority
from harness.errors import Inconclusive
from harness.executor import Executor, WaitTimeout
from harness.procedures.steps import command_lines as lines
from harness.procedures.steps._northd_handover import hand_over_northd_lock
from harness.procedures.steps.base import Goal, Problem

SETTLE_TIMEOUT = 120.0
"""The time, in seconds on the executor's clock, to wait for the outcome of a change to one pod.

Removing a pod can take a minute (docs/internals/facts.md).
"""


def check_restart_keeps_quorum(view: ClusterView, host: str) -> Problem | None:
    """Return a problem if restarting the member on ``host`` would lose quorum, or else None."""
    for database in DATABASES:
        hosts = health.member_hosts(view, database)
        alive, quorum = len((health.live_hosts(view, database) - {host}).intersection(hosts)), majority(len(hosts))
        if host in hosts and alive < quorum:
            seen = (
                f"{database}: without {host}, only {alive} of {len(hosts)} servers would be live, and quorum is "
                f"{quorum}"
            )
            todo = "add a member first: ovnswap plan add SPARE"
            return Problem(seen, why="restarting it would block all writes", todo=todo, fatal=True)
    return None


TRANSFER_TIMEOUT = 20.0
"""The timeout for a leadership transfer, in seconds on the executor's clock.

OVSDB chooses the new leader, so the desired server may never be elected.
"""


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


def request_transfer(executor: Executor, view: ClusterView, database: Database) -> None:
    """Ask the leader of ``database`` to transfer leadership.

    A lost response is ignored, because callers check the result and try again.
    """
    if (leader := view.leader(database)) is not None:
        with suppress(Inconclusive):
            executor.move_leadership(database, leader[0])


_MAX_TIED_TRANSFERS = 4
"""The maximum number of attempts to move a leader off all tied pods. OVSDB may keep choosing among them."""

_NORTHD_RECONNECT_TIME = 3.5
"""The seconds between those attempts. An ovn-northd that has not reconnected in between doubles its back-off."""


def _move_leader_off(
    executor: Executor, database: Database, node: str, tied_nodes: Collection[str], timeout: float
) -> None:
    """Move the leadership of ``database`` off ``node``, and off ``tied_nodes`` if a few transfers achieve that."""
    transfers, next_transfer_at = 0, executor.now()

    def has_moved() -> bool:
        nonlocal transfers, next_transfer_at
        view = executor.view()
        if (leader := view.leader(database)) is None:
            return False
        is_avoided = leader[0] in tied_nodes and transfers < _MAX_TIED_TRANSFERS
        if leader[0] != node and not is_avoided:
            return True
        if executor.now() >= next_transfer_at:
            request_transfer(executor, view, database)
            transfers, next_transfer_at = transfers + 1, executor.now() + _NORTHD_RECONNECT_TIME
        return False

    with suppress(WaitTimeout):
        executor.wait(has_moved, timeout, f"the leadership of {database} to move away from {node}")


def _transfer_with_handover(executor: Executor, node: str, tied_nodes: Collection[str], timeout: float) -> bool:
    """Move both leaders off ``node`` if some pods do not list the new node yet. Return whether that was done.

    OVSDB may choose the new node as the next leader of nb. An active ovn-northd that does not list it would keep the
    lock and back off, so the lock is handed over before nb moves. sb moves first, because its new leader grants the
    lock again.
    """
    if not _northd_lock.is_handover_needed(executor.view(), (node, *tied_nodes)):
        return False
    _move_leader_off(executor, Database.SB, node, tied_nodes, timeout)
    if not hand_over_northd_lock(executor):
        return False
    _move_leader_off(executor, Database.NB, node, tied_nodes, timeout)
    leaders = map(executor.view().leader, DATABASES)
    return all(leader is not None and leader[0] != node for leader in leaders)


def transfer_leadership_away(
    executor: Executor,
    node: str | None,
    isolated_hosts: tuple[str, ...] = (),
    timeout: float = TRANSFER_TIMEOUT,
    *,
    tied_nodes: Collection[str] = (),
) -> None:
    """Transfer leadership away from the server on ``node`` before it stops.

    OVSDB chooses the new leader, so repeat the transfer until two further conditions hold. The two hosts in
    ``isolated_hosts`` must not lead one database each (see :func:`are_leaders_split`), and the pods that need the
    leader of nb must list it (see :func:`harness.cluster.nb_leader.unlisted_leader`).

    If ovn-northd's lock can be handed to a pod that lists every member, any other member may lead. The leaders then
    also avoid ``tied_nodes``, whose pods Kubernetes may delete instead of the pod on ``node``.

    A timeout is ignored, because stopping a server that is still the leader only delays writes by one election
    timeout.
    """
    alternating = cycle(isolated_hosts)  # Alternate, because the same server could regain leadership repeatedly.

    def try_transfer() -> bool:
        view = executor.view()
        leaders = find_leader_hosts(view)
        leaving = {candidate.address for candidate in view.nodes if candidate.name == node}
        must_transfer = leaving | (
            {next(alternating)} if are_leaders_split(leaders.values(), isolated_hosts) else set()
        )
        for database, host in leaders.items():
            if host in must_transfer or (database is Database.NB and nb_leader.unlisted_leader(view, stopping=leaving)):
                request_transfer(executor, view, database)
        after = find_leader_hosts(now := executor.view())
        has_leaders = len(after) == len(DATABASES) and nb_leader.unlisted_leader(now, stopping=leaving) is None
        return (
            has_leaders and leaving.isdisjoint(after.values()) and not are_leaders_split(after.values(), isolated_hosts)
        )

    if node is None or _transfer_with_handover(executor, node, tied_nodes, timeout):
        return
    with suppress(WaitTimeout):
        executor.wait(try_transfer, timeout, f"leadership to move away from {node}")


@dataclass(frozen=True)
class KeepTogether(Goal):
    """Ensure that the old node (``leaver``) and the new node (``newcomer``) do not lead one database each.

    During a replacement, no pod's NODE_IPS lists both nodes. If each led one database, no ovn-northd could reach both
    leaders, and changes in nb would not propagate to sb. In that case, the new node transfers its leadership. Both
    fields are addresses.
    """

    leaver: str
    newcomer: str
    deadline: ClassVar[float] = 120.0
    heading = "keep both leaders within one pod's NODE_IPS"
    done = "the leaders of nb and sb are not split between {0.leaver} and {0.newcomer}"
    only_if = "{0.newcomer} leads one database and {0.leaver} the other"
    call = "until_so 120 'both leaders' keep_together"
    reads = ()
    writes = ("raft nb", "raft sb", "pods kube-ovn-controller")
    changed = "LEADERS-APART"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        pod = next((pod for pod in view.pods_of(CENTRAL) if pod.address == self.newcomer), None)
        name = pod.name if pod is not None else lines.placeholder("NEW POD")
        return tuple(lines.transfer_leadership(view, name, database) for database in DATABASES)

    def act(self, executor: Executor, view: ClusterView) -> None:
        self.tend(executor, view)

    def tend(self, executor: Executor, view: ClusterView) -> None:
        leaders = find_leader_hosts(view)
        if are_leaders_split(leaders.values(), (self.leaver, self.newcomer)):
            request_transfer(
                executor, view, next(database for database, host in leaders.items() if host == self.newcomer)
            )

    def pending(self, view: ClusterView) -> str | None:
        leaders = find_leader_hosts(view)
        if missing := [database for database in DATABASES if database not in leaders]:
            return f"{missing[0]} has no leader"
        if are_leaders_split(leaders.values(), (self.leaver, self.newcomer)):
            return f"{self.leaver} leads one database and {self.newcomer} the other"
        return None
