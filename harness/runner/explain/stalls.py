"""Find the longest write stall of a run, and detect a leader that the write clients cannot reach."""

from __future__ import annotations

from typing import NamedTuple

from harness.cluster import ClusterView, Database
from harness.cluster.addresses import host_of, split_list
from harness.cluster.client_history import History
from harness.cluster.names import CONTROLLER
from harness.invariants.write_outage import WriteOutage
from harness.util.durations import format_clock


class Stall(NamedTuple):
    """A period in which ``database`` acknowledged no writes. ``sb_seconds`` is the length of sb's longest stall."""

    database: Database
    start: float
    end: float
    sb_seconds: float

    def __str__(self) -> str:
        seconds = self.end - self.start
        in_sb = f" (sb: {self.sb_seconds:.0f} s)" if round(self.sb_seconds) > round(seconds) else ""
        return f"{self.database} acknowledged no writes for {seconds:.0f} s{in_sb}, from {format_clock(self.start)}"


def find_longest_stall(history: History) -> Stall:
    """Return the longest stall. Rows reach sb through nb, so return nb's stall if it covers most of sb's."""
    sb_start, sb_end = max(history.gaps(Database.SB), key=lambda gap: gap[1] - gap[0])
    sb_seconds = sb_end - sb_start
    for start, end in sorted(history.gaps(Database.NB), key=lambda gap: gap[0] - gap[1]):
        overlap = min(end, sb_end) - max(start, sb_start)
        if end - start >= sb_seconds or overlap > sb_seconds / 2:
            return Stall(Database.NB, start, end, sb_seconds)
    return Stall(Database.SB, sb_start, sb_end, sb_seconds)


def select_stall(history: History, outage: WriteOutage | None) -> Stall:
    """Return the stall that explains ``outage``, or else the longest one."""
    longest = find_longest_stall(history.without_backoff())
    if outage is None:
        return longest
    end = outage.start + outage.seconds
    # The longest stall may be another one, which a fault caused or the operator accepted.
    is_same_stall = longest.start < end and outage.start < longest.end
    if is_same_stall and longest.end - longest.start > outage.limit:
        return longest
    return Stall(outage.database, outage.start, end, 0.0)


def find_unlisted_leader(view: ClusterView) -> str | None:
    """Return the node of nb's leader if kube-ovn-controller's OVN_DB_IPS does not list it, or else None."""
    leader, controller = view.leader(Database.NB), view.workload(CONTROLLER)
    if leader is None or controller is None:
        return None
    running = (pod.env for pod in view.pods_of(CONTROLLER) if pod.ready and pod.active)
    listed = split_list(next(running, controller.env).get("OVN_DB_IPS", ""))
    node, status = leader
    return node if listed and host_of(status.address) not in listed else None
