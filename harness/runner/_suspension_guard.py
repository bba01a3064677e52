"""Stop a run that was suspended during a step, if clients cannot write when it wakes up."""

from __future__ import annotations

from harness.cluster import DATABASES, ClusterView, nb_leader
from harness.cluster.addresses import host_of
from harness.errors import StepFailed
from harness.procedures.plan import find_members_unknown_to_clients

MIN_SUSPENSION = 120.0
"""The seconds between two polls from which the run counts as suspended."""
GRACE_PERIOD = 10.0
"""The seconds that an election, or the run's own leadership transfer, gets to restore the writes."""


class SuspensionGuard:
    """Ends the wait of a step whose plan may be outdated.

    The cluster has had the whole suspension to recover. If writes still fail, waiting for the step's timeout only
    prolongs the stall. A new plan starts from the actual state instead.
    """

    def __init__(self) -> None:
        self._polled_at: float | None = None
        self._suspension = 0.0
        self._blocked_since: float | None = None

    def start_step(self) -> None:
        """Forget the earlier polls. The time before a step includes prompts and ``--pace``."""
        self._polled_at, self._suspension, self._blocked_since = None, 0.0, None

    def observe(self, view: ClusterView) -> None:
        """Record a poll of the current step."""
        if self._polled_at is not None and view.at - self._polled_at >= MIN_SUSPENSION:
            self._suspension, self._blocked_since = view.at - self._polled_at, view.at
        self._polled_at = view.at
        # A later stall has another cause, such as a restart that the step waits for.
        if self._blocked_since is not None and not _describe_blocked_writes(view):
            self._blocked_since = None

    def check(self, view: ClusterView) -> None:
        """Raise :class:`StepFailed` if writes have been blocked ever since the run woke up."""
        if self._blocked_since is None or view.at - self._blocked_since < GRACE_PERIOD:
            return
        raise StepFailed(
            f"the run was suspended for {self._suspension:.0f} s, and {_describe_blocked_writes(view)}",
            why="writes are not arriving, and the plan may be outdated",
            todo="plan the remaining steps from the current state: ovnswap resume",
        )


def _describe_blocked_writes(view: ClusterView) -> str:
    """Return the reason why a client's write cannot reach sb, or "" if the view shows none."""
    unknown = find_members_unknown_to_clients(view)
    for database in DATABASES:
        if (leader := view.leader(database)) is None:
            return f"{database} has no leader"
        if host_of(leader[1].address) in unknown:
            return f"the clients' OVN_DB_IPS does not list the leader of {database}"
    if nb_leader.unlisted_leader(view) is not None:
        return "a pod's NODE_IPS does not list the leader of nb"
    return ""
