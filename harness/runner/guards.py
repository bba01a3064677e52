"""The guards that the runner applies during a run. They are not steps, so they also protect saved plans.

* :class:`ClientPortGuard` enforces the safety rule CLIENT-PORTS.
* :class:`RebuildGuard` checks that ovn-central stays stopped while a plan replaces files, and then serves those files.
* :class:`SuspensionGuard` stops a run that was suspended during a step, if clients cannot write when it wakes up.
* :class:`LockGuard` frees ovn-northd's lock if its holder is on a node that has stopped responding.
"""

import math
from contextlib import suppress

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, nb_leader, northd
from harness.cluster.addresses import host_of
from harness.cluster.backups.restore_records import InstalledCluster
from harness.cluster.installers import describe_suspension
from harness.errors import OvnswapError, StepFailed
from harness.executor import Executor
from harness.procedures.plan import Plan, find_members_unknown_to_clients
from harness.procedures.rules import client_ports
from harness.procedures.rules.base import Problem
from harness.procedures.rules.queries import is_running_member
from harness.procedures.steps import (
    AwaitVoter,
    ConfirmEnd,
    FoundCluster,
    Remove,
    RollNextPod,
    Scale,
    SetOldAside,
    Step,
    StopCentral,
)
from harness.procedures.steps.leadership import find_leader_hosts, transfer_leadership_away
from harness.procedures.steps.transfer import follow_leaders, free_lock, is_lock_stuck
from harness.procedures.steps.waits import sleep_for

_PATCH_SECONDS = 10.0

MIN_SUSPENSION = 120.0
"""The seconds between two polls from which the run counts as suspended."""
GRACE_PERIOD = 10.0
"""The seconds that an election, or the run's own leadership transfer, gets to restore the writes."""

_CHECK_INTERVAL = 5.0
"""The seconds between two checks. A member can be down for the whole run, and each check queries the pods."""

_RETRY_INTERVAL = 60.0
"""The seconds after an attempt to free the lock in which there is no further one. Each attempt disconnects clients."""


class ClientPortGuard:
    """Blocks a membership change while clients cannot connect to a member that remains.

    A check that could not run is only a warning, because the cluster's image or the executor may never support it.
    """

    def __init__(self, executor: Executor, plan: Plan) -> None:
        self.blocked_hosts: tuple[str, ...] = ()
        """The addresses of the members that failed the latest check."""
        self._executor = executor
        self._old_address = plan.old.address if plan.old is not None else ""
        # A new member can be elected immediately, so its ports cannot wait for the end of an addition.
        joins = (index for index, step in enumerate(plan.steps) if _awaits_new_node(plan, step))
        self._steps_after_join = [step for index in joins for step in plan.steps[index + 1 : index + 2]]

    def check(self, step: Step, view: ClusterView, *, is_first_change: bool) -> Problem | None:
        """Return the problem that blocks ``step``, or None."""
        if step not in self._steps_after_join and not _needs_check(step, view, is_first_change=is_first_change):
            return None
        blocked = client_ports.find_blocked_members(self._executor, view, self._old_address)
        self.blocked_hosts = tuple(blocked)
        return next(iter(blocked.values()), None)

    def move_leaders(self, view: ClusterView) -> None:
        """Move the leaders off the members that failed the latest check, so that writes continue during the wait."""
        leaders = find_leader_hosts(view).values()
        for host in self.blocked_hosts:
            if host in leaders:
                transfer_leadership_away(self._executor, view.name_at(host))


def _awaits_new_node(plan: Plan, step: Step) -> bool:
    return isinstance(step, AwaitVoter) and plan.new is not None and step.address == plan.new.address


def _needs_check(step: Step, view: ClusterView, *, is_first_change: bool) -> bool:
    """Return whether ``step`` starts the change, stops a running member, or completes the change."""
    if isinstance(step, Remove):
        # Once the old member is down or has left one database, a wait would only prolong the lower fault tolerance.
        return is_running_member(view, step.address)
    if isinstance(step, RollNextPod) and not step.newcomer:
        return True
    return isinstance(step, ConfirmEnd) or (is_first_change and not step.read_only)


class RebuildGuard:
    """The checks around the steps of one run. They raise :class:`StepFailed`."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._is_stopped = False
        self._installed: list[InstalledCluster] = []

    def check_before(self, step: Step, view: ClusterView) -> None:
        """Check the cluster before the runner decides whether ``step`` has any work."""
        if self._changes_file(step):
            _require_stopped(view, f"before step {step.title!r}")
        elif not self._is_stopped:
            self._require_installed_clusters(view)

    def check_waiting(self, step: Step, view: ClusterView, seconds: float) -> None:
        """Check the cluster while ``step`` has been waiting for ``seconds``. The first views can predate its patch."""
        if isinstance(step, StopCentral) and seconds >= _PATCH_SECONDS:
            _require_stopped(view, f"during step {step.title!r}")

    def check_after(self, step: Step, installed: InstalledCluster | None) -> None:
        """Check the cluster after ``step`` has finished or was skipped. It may have ``installed`` a new one."""
        if installed is not None:
            self._installed.append(installed)
        if isinstance(step, StopCentral):
            self._is_stopped = True
        elif isinstance(step, Scale) and step.workload == CENTRAL:
            self._is_stopped = self._is_stopped and step.replicas == 0
        elif self._changes_file(step):
            _require_stopped(self._executor.view(), f"during step {step.title!r}")

    def check_end(self) -> None:
        """Check the cluster after the last step."""
        if self._installed:
            self._require_installed_clusters(self._executor.view())

    def _changes_file(self, step: Step) -> bool:
        return self._is_stopped and isinstance(step, FoundCluster | SetOldAside)

    def _require_installed_clusters(self, view: ClusterView) -> None:
        for installed in self._installed:
            if problem := installed.describe_mismatch(view):
                raise StepFailed(problem, why="the servers do not have the data of this run", todo="ovnswap resume")


def _require_stopped(view: ClusterView, when: str) -> None:
    central = view.workload(CENTRAL)
    if central is not None and central.replicas:
        raise StepFailed(
            f"another client scaled {CENTRAL} to {central.replicas} {when}",
            why="no server may run while the database files are replaced",
            todo=f"{describe_suspension(central)}, then run ovnswap resume",
        )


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


class LockGuard:
    """Ends the stall of sb that would otherwise last until the holder's connection times out, after up to 120 s."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._next_check_at = -math.inf

    def check(self, view: ClusterView) -> None:
        """Free the lock if it is stuck, unless the previous check was recent."""
        if view.at >= self._next_check_at and northd.find_unresponsive_hosts(view):
            self._next_check_at = view.at + _CHECK_INTERVAL
            self._free_if_stuck(view)

    def check_before_stop(self) -> None:
        """Free the lock if it is stuck, even if its holder has only just failed."""
        with suppress(OvnswapError):  # This must not replace the error that stopped the run.
            view = self._executor.view()
            if (leader := view.leader(Database.SB)) is None:
                return
            suspects = northd.find_suspect_hosts(view)
            if suspects and not northd.find_unresponsive_hosts(view):
                if not is_lock_stuck(self._executor, view, suspects):
                    return
                # Only the leader's status can tell a lost node from one whose kubelet is down, and that takes time.
                reason = "the leader of sb to show whether the holder of ovn-northd's lock is lost"
                sleep_for(self._executor, 2 * leader[1].election_timer / 1000, reason)
                view = self._executor.view()
            self._free_if_stuck(view)

    def _free_if_stuck(self, view: ClusterView) -> None:
        if not is_lock_stuck(self._executor, view, northd.find_unresponsive_hosts(view)):
            return
        self._next_check_at = view.at + _RETRY_INTERVAL
        if free_lock(self._executor, view):
            follow_leaders(self._executor, view)  # The new holder may not list the leader of nb.
