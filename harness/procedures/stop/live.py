"""Check and prepare the stop of nodes through an executor. The checks themselves are in :mod:`.checks`.

A series of views shows which servers acknowledge log entries slowly.

A follower behind a slow link or disk lags by only a few entries, so one status shows it as caught up. It can still fail
to elect a leader in time once its vote is needed. A leader acknowledges its own entries when it has synced them, so
the same test shows whether its disk works.
"""

import math
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, Database, MemberStatus, Node, health
from harness.cluster.addresses import host_of
from harness.cluster.evidence import Symptom, SymptomKind
from harness.cluster.file_checks import with_file_damage
from harness.cluster.preflight import OK, WARN, Check
from harness.cluster.transfer_risk import CHECKER_ROUND, can_transfer_stop_leader, is_transfer_safe
from harness.errors import WaitTimeout
from harness.executor import Executor
from harness.procedures.steps.leadership import TRANSFER_TIMEOUT, find_leader_hosts
from harness.procedures.steps.transfer import send_transfer
from harness.procedures.stop.checks import RESTART, check_stop, is_allowed, resolve_nodes, select_members
from harness.util.phrases import join_names

LEADERSHIP = "LEADERSHIP"
"""The ID of the check that reports the leadership transfers."""

POLL_INTERVAL = 5.0
"""The time between two checks while waiting for a stop to be allowed, in seconds."""

SETTLE_TIMEOUT = 30.0
"""The time that the servers get to follow the new leaders after the transfers, in seconds."""

type FileCheck = Callable[[ClusterView], ClusterView]
"""A function that checks the members' files, and returns a new view that includes the results."""

WATCH_INTERVAL = 0.5
"""The minimum time between two views, in seconds. A follower must acknowledge an entry within that time."""

_TOLERATED_DELAYS = 1
"""The number of late acknowledgements that a follower may have, for example during a compaction."""


def check_live_stop(
    executor: Executor, names: Sequence[str], verify_files: FileCheck | None = None, *, accept_stall: bool = False
) -> list[Check]:
    """Return the checks for stopping the nodes ``names``. This changes nothing.

    Servers need some time to notice a broken connection, so a yes must hold again after :func:`observe`.
    """
    view = executor.view()
    nodes = resolve_nodes(view, names)
    checks = check_stop(view, nodes, accept_stall=accept_stall)
    if not is_allowed(checks) or not select_members(view, nodes):
        return checks
    watch = ReplicationWatch()
    for pause in observe(executor, watch):
        executor.sleep(pause)
    return check_stop_once(executor, names, verify_files, watch.slow_hosts, accept_stall=accept_stall)


def check_stop_quickly(view: ClusterView, nodes: Sequence[Node], *, accept_stall: bool = False) -> list[Check]:
    """Return the checks that need only ``view``, for callers that poll. They do not replace :func:`check_live_stop`."""
    checks = check_stop(view, nodes, accept_stall=accept_stall)
    if not select_members(view, nodes):
        return checks
    seen = "--quick does not verify the database files, and does not observe the connections"
    warning = Check(RESTART, WARN, seen, todo="run ovnswap apply stop before the node goes down")
    return [*(check for check in checks if (check.id, check.verdict) != (RESTART, OK)), warning]


def observe(executor: Executor, watch: ReplicationWatch) -> Iterator[float]:
    """Add views to ``watch`` for :func:`_observation_seconds`, and yield each pause that the caller must make."""
    seconds = _observation_seconds(executor.view())
    end = executor.now() + seconds
    for _ in range(math.ceil(seconds / WATCH_INTERVAL)):  # Count the pauses too, because lint runs on a frozen clock.
        if executor.now() >= end:
            return
        watch.add(executor.view())
        yield WATCH_INTERVAL


def _observation_seconds(view: ClusterView) -> float:
    """Return the time within which the servers notice that a connection between two of them has failed.

    Followers exchange only inactivity probes. A probe is sent after one interval without traffic, and fails after a
    second one. The interval is the election timer plus one second (ovsdb/raft.c).
    """
    timers = [status.election_timer for database in DATABASES for _, status in view.statuses(database)]
    return 2 * (max(timers, default=0) / 1000 + 1) + 1


def check_stop_once(
    executor: Executor,
    names: Sequence[str],
    verify_files: FileCheck | None = None,
    slow_hosts: frozenset[str] = frozenset(),
    *,
    accept_stall: bool = False,
) -> list[Check]:
    """Return the checks for stopping the nodes ``names``, from the cluster's current state alone.

    Reading the database files is expensive, so ``verify_files`` runs only if every other check has passed. By default,
    it is the executor's own file check.
    """
    view = executor.view()
    nodes = resolve_nodes(view, names)
    checks = check_stop(view, nodes, slow_hosts=slow_hosts, accept_stall=accept_stall)
    if not is_allowed(checks) or not select_members(view, nodes):
        return checks
    view = verify_files(view) if verify_files is not None else _with_file_checks(executor, view)
    return check_stop(view, nodes, slow_hosts=slow_hosts, accept_stall=accept_stall)


def _with_file_checks(executor: Executor, view: ClusterView) -> ClusterView:
    """Check the file of every responding server, and return ``view`` with the damaged and the unverified files."""
    reports, symptoms = [], list(view.symptoms)
    for report in view.reports:
        database, node = report.database, report.node
        damage = executor.file_damage(database, node) if report.status is not None else ""
        if damage is None:
            cause = f"the {executor.name} backend could not check it"
            symptoms.append(Symptom(SymptomKind.UNVERIFIED_FILE, node, cause, node, database.value))
        reports.append(with_file_damage(report, damage) if damage else report)
    return replace(view, reports=tuple(reports), symptoms=tuple(symptoms))


def request_transfers(executor: Executor, nodes: Sequence[Node]) -> bool:
    """Ask each leader on ``nodes`` to transfer leadership. Return whether no transfer is needed or possible."""
    view = executor.view()
    leaders = find_leader_hosts(view)
    stopping = {node.address for node in nodes}
    if stopping >= health.all_member_hosts(view):
        return True
    # The leadership can pass through several of the nodes, and the leader checker may then stop all of them.
    if not is_transfer_safe(view, stopping):
        return True
    for database, host in leaders.items():
        if host in stopping:
            send_transfer(executor, database, view.name_at(host))
    return len(leaders) == len(DATABASES) and stopping.isdisjoint(leaders.values())


def prepare_stop(
    executor: Executor, names: Sequence[str], verify_files: FileCheck | None = None, *, accept_stall: bool = False
) -> list[Check]:
    """Move both leaderships off the nodes ``names`` if they may stop, and return the checks of the resulting state.

    Call :func:`check_live_stop` first. OVSDB chooses the new leader, so a transfer may have to be repeated. A leader
    that stays is only a warning, because its stop costs one election.
    """
    checks = check_stop_once(executor, names, verify_files, accept_stall=accept_stall)
    view = executor.view()
    members = select_members(view, resolve_nodes(view, names))
    if not is_allowed(checks) or not members:
        return checks
    with suppress(WaitTimeout):
        executor.wait(lambda: request_transfers(executor, members), TRANSFER_TIMEOUT, "the leadership transfers")
    executor.sleep(find_checker_delay(view, members))
    with suppress(WaitTimeout):
        executor.wait(lambda: has_settled(executor.view(), members), SETTLE_TIMEOUT, "the new leaders")
    return [
        *check_stop_once(executor, names, verify_files, accept_stall=accept_stall),
        check_leaders(executor.view(), members),
    ]


def find_checker_delay(view: ClusterView, members: Sequence[Node]) -> float:
    """Return the seconds after their transfers in which ``members`` may exit. ``view`` is from before the transfers.

    The caller must wait that long, or it could report a healthy member that is about to stop.
    """
    is_leading = not {node.address for node in members}.isdisjoint(find_leader_hosts(view).values())
    return CHECKER_ROUND if is_leading and can_transfer_stop_leader(view) else 0


def has_settled(view: ClusterView, members: Sequence[Node]) -> bool:
    """Check that the servers follow the new leaders, and that the labels which the Services select have moved."""
    checks = check_stop(view, members, accept_stall=True)  # The caller's final check decides on a stall.
    return is_allowed(checks) and all(check.id != "leader-label" for check in checks)


def check_leaders(view: ClusterView, members: Sequence[Node]) -> Check:
    """Report whether a leader is still on one of ``members``."""
    stopping = {node.address for node in members}
    leaders = find_leader_hosts(view)
    remaining = [str(database) for database, host in leaders.items() if host in stopping]
    if remaining:
        seen = f"failed to move the leadership of {join_names(remaining)}"
        return Check(LEADERSHIP, WARN, seen, "writes will pause for one election when the node stops")
    seen = join_names(f"{database} is led by {view.name_at(host)}" for database, host in leaders.items())
    return Check(LEADERSHIP, OK, seen or "neither database has a leader")


class ReplicationWatch:
    """A comparison of each view with the previous one. It detects nothing while no client writes."""

    def __init__(self) -> None:
        self._leaders: dict[Database, MemberStatus] = {}
        self._delays: Counter[str] = Counter()

    @property
    def slow_hosts(self) -> frozenset[str]:
        return frozenset(host for host, count in self._delays.items() if count > _TOLERATED_DELAYS)

    def add(self, view: ClusterView) -> None:
        """Count the servers that have not yet stored an entry which their leader had in the previous view."""
        for database in DATABASES:
            previous, pair = self._leaders.pop(database, None), view.leader(database)
            if pair is None:
                continue
            leader = self._leaders[database] = pair[1]
            if previous is None or previous.term != leader.term:
                continue
            for entry in leader.servers:
                if entry.match_index is not None and entry.match_index < previous.log_end - 1:
                    self._delays[host_of(entry.address)] += 1
