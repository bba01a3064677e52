"""Raise the election timer of a large database during a change, and restore it afterwards.

The ovn-northd of each new pod downloads both databases from their leaders. Before OVS 3.3, a leader sends no heartbeats
in the meantime. If it is deposed, the download starts again on the next leader, which causes a series of elections.

This is not a step, so plans and their digests do not depend on the size. The original timer is saved in an annotation
of the Deployment, so that another run can restore it if this one is killed.
"""

from collections.abc import Callable
from contextlib import suppress

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.costs import next_timer_ms, saved_timer_ms, suggested_timer_ms
from harness.errors import Inconclusive, OvnswapError, WaitTimeout
from harness.runner.executor_wrapper import ExecutorWrapper
from harness.runner.northd_probe import CHANGE_TIMEOUT, ProbeOverride


class TimerOverride:
    """The timers that a run has to restore: those for elections, and ovn-northd's probe interval.

    ``notify`` receives a description of each change.
    """

    def __init__(self, executor: ExecutorWrapper, notify: Callable[[str], None]) -> None:
        self._executor = executor
        self._notify = notify
        self._originals: dict[Database, int] = {}
        self._probe = ProbeOverride(executor, notify)

    def adopt(self, view: ClusterView) -> None:
        """Take responsibility for the timers that an interrupted run has left raised."""
        for database in DATABASES:
            if (saved := saved_timer_ms(view, database)) is not None:
                self._originals.setdefault(database, saved)
        self._probe.adopt(view)

    def raise_if_needed(self, view: ClusterView) -> ClusterView:
        """Raise each timer that is too short for its database, and return the current view.

        A timeout is not an error, because the longer timer only shortens stalls. The next step tries again.
        """
        for database in DATABASES:
            if (target := suggested_timer_ms(view, database)) is None or (leader := view.leader(database)) is None:
                continue
            self._executor.save_election_timer(database, self._originals.setdefault(database, leader[1].election_timer))
            with suppress(WaitTimeout):
                self._set_timer(database, target)
                self._notify(f"raised the election timer of {database} to {target / 1000:g} s until this run ends")
            view = self._executor.view()
        return self._probe.raise_if_needed(view)

    def restore(self) -> None:
        """Restore the timers. If that fails, the annotation remains, and ``ovnswap status`` reports it."""
        for database, original in self._originals.items():
            timer = f"the election timer of {database} to {original / 1000:g} s"
            try:
                self._set_timer(database, original)
                self._executor.save_election_timer(database, None)
            except (WaitTimeout, OvnswapError) as error:
                self._notify(f"warning: failed to restore {timer} ({error}) -> run ovnswap status for the commands")
            else:
                self._notify(f"restored {timer}")
        self._originals.clear()
        self._probe.restore()

    def _set_timer(self, database: Database, target: int) -> None:
        """Change the timer until the leader reports ``target``. A server uses a new timer once it is committed."""

        def is_committed() -> bool:
            if (leader := self._executor.view().leader(database)) is None:
                return False
            node, current = leader[0], leader[1].election_timer
            if current != target:
                with suppress(Inconclusive):
                    self._executor.set_election_timer(database, node, next_timer_ms(current, target))
            return current == target

        self._executor.wait(is_committed, CHANGE_TIMEOUT, f"the election timer of {database} to change")
