"""Free ovn-northd's lock during a run if its holder is on a node that has stopped responding."""

from __future__ import annotations

import math
from contextlib import suppress

from harness.cluster import ClusterView, Database, northd_lock
from harness.errors import OvnswapError
from harness.executor import Executor
from harness.procedures.steps.northd_handover import follow_leaders, free_lock, is_lock_stuck

_CHECK_INTERVAL = 5.0
"""The seconds between two checks. A member can be down for the whole run, and each check queries the pods."""

_RETRY_INTERVAL = 60.0
"""The seconds after an attempt to free the lock in which there is no further one. Each attempt disconnects clients."""


class LockGuard:
    """Ends the stall of sb that would otherwise last until the holder's connection times out, after up to 120 s."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._next_check_at = -math.inf

    def check(self, view: ClusterView) -> None:
        """Free the lock if it is stuck, unless the previous check was recent."""
        if view.at >= self._next_check_at and northd_lock.find_unresponsive_hosts(view):
            self._next_check_at = view.at + _CHECK_INTERVAL
            self._free_if_stuck(view)

    def check_before_stop(self) -> None:
        """Free the lock if it is stuck, even if its holder has only just failed."""
        with suppress(OvnswapError):  # This must not replace the error that stopped the run.
            view = self._executor.view()
            if (leader := view.leader(Database.SB)) is None:
                return
            suspects = northd_lock.find_suspect_hosts(view)
            if suspects and not northd_lock.find_unresponsive_hosts(view):
                if not is_lock_stuck(self._executor, view, suspects):
                    return
                # Only the leader's status can tell a lost node from one whose kubelet is down, and that takes time.
                self._executor.sleep(2 * leader[1].election_timer / 1000)
                view = self._executor.view()
            self._free_if_stuck(view)

    def _free_if_stuck(self, view: ClusterView) -> None:
        if not is_lock_stuck(self._executor, view, northd_lock.find_unresponsive_hosts(view)):
            return
        self._next_check_at = view.at + _RETRY_INTERVAL
        if free_lock(self._executor, view):
            follow_leaders(self._executor, view)  # The new holder may not list the leader of nb.
