"""An executor wrapper that transfers leadership if a pod needs a leader but does not list it.

It also ends a stall of sb in which no ovn-northd lists both leaders, even if the transfer can cost quorum for a moment.
Transfers outside a step's action are marked, so that they can be distinguished from the step's own changes.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any, cast

from harness.cluster import DATABASES, ClusterView, Database, bootstrap_risk, nb_leader
from harness.cluster.transfer_risk import can_end_stall, is_sb_stalled_by_lists
from harness.errors import StepFailed, WaitTimeout
from harness.executor import Executor, LabExecutor
from harness.procedures.steps.leadership import SETTLE_TIMEOUT, TRANSFER_TIMEOUT, find_leader_hosts
from harness.procedures.steps.transfer import can_postpone_nb_transfer, can_transfer, follow_leaders, request_transfer
from harness.procedures.steps.waits import waiting_for
from harness.procedures.steps.warnings import report_warning
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper

_MAX_OPTIONAL_TRANSFERS = 4
"""The maximum number of consecutive transfers of one database that only prevent ovn-northd from backing off.

The count restarts when a step begins with a suitable leader. The limit keeps a transfer that has no effect from
delaying every step.
"""

_STALL_GRACE = 30.0
"""The seconds for which sb stalls before a transfer may risk quorum. A member that only restarts is back by then."""

_MAX_TRANSFERS = 4
"""The attempts of a stopping run. If the former leader restarts, the next elections can split the leaders again."""

_IS_OUTSIDE_ACTION = ContextVar("is_outside_action", default=False)


class StartGuard(ExecutorWrapper):
    """Keeps both leaders where starting pods and ovn-northd find them (see :mod:`harness.cluster.nb_leader`).

    The guard is not a step, so it also protects saved plans. While a step waits, the guard inspects the cluster views
    that the step requests, and passes each of them to the callback ``on_poll``. If ``enabled`` is false, the guard
    never transfers leadership. If a step's action has to wait, ``on_wait`` is called after each failed poll.
    ``on_view`` receives every view. With ``avoids_bootstrap``, both leaders also leave a pod that could bootstrap
    a second cluster.
    """

    def __init__(
        self,
        inner: Executor,
        on_poll: Callable[[ClusterView], None],
        *,
        enabled: bool,
        avoids_bootstrap: bool = False,
        on_wait: Callable[[], None] = lambda: None,
        on_view: Callable[[ClusterView], None] = lambda _view: None,
    ) -> None:
        super().__init__(cast(LabExecutor, inner))
        self.transfers = 0
        """The number of leadership transfers that the guard has requested."""
        self._on_poll = on_poll
        self._on_wait = on_wait
        self._on_view = on_view
        self._enabled = enabled
        self._avoids_bootstrap = avoids_bootstrap
        self._latest: ClusterView | None = None
        self._kicked: set[Database] = set()
        self._optional_transfers: Counter[Database] = Counter()
        self._is_step_acting = False
        self._stalled_since: float | None = None

    def __getattr__(self, name: str) -> Any:
        """Expose the rest of the executor, because a custom step may use attributes of its own backend."""
        return getattr(self.inner, name)

    def perform[T](self, action: ExecutorCall[T]) -> T:
        if action.method_name == "kick":
            self._kicked.update(argument for argument in action.arguments if isinstance(argument, Database))
        return super().perform(action)

    def view(self) -> ClusterView:
        self._latest = self.inner.view()
        self._on_view(self._latest)
        return self._latest

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        with waiting_for(reason):
            return self.poll_until(condition, timeout, reason)

    def poll_until[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        """Wait without displaying ``reason``, because ``condition`` reports a more specific one."""

        def poll() -> T | None:
            self._latest = None
            result = condition()
            if not result and self._is_step_acting:
                self._on_wait()
            if not result and (view := self._unused_view()) is not None:
                if not self._end_lasting_stall(view):
                    self._transfer_if_unlisted(view)
                self._on_poll(view)
            return result

        return self.inner.wait(poll, timeout, reason)

    @contextmanager
    def acting(self) -> Iterator[None]:
        """Postpone optional transfers during a step's action.

        The step may have just moved the leaders off a server that it is about to stop, and OVSDB could choose that
        server again.
        """
        self._is_step_acting = True
        try:
            yield
        finally:
            self._is_step_acting = False

    def settle(self, view: ClusterView) -> ClusterView:
        """Before a step, move each leader that a pod needs but lacks in NODE_IPS. Return the new view.

        A timeout is not an error, because the guard tries again while the step waits.
        """
        for database in list(self._optional_transfers):
            if database not in self._find_misplaced(view):
                del self._optional_transfers[database]
        if not (databases := self._databases_to_transfer(view)):
            return view

        def is_settled() -> bool:
            now = self.view()
            # A leader that has not committed an entry yet may still turn out to need a transfer.
            has_leaders = all(_has_established_leader(now, database) for database in databases)
            return has_leaders and not self._databases_to_transfer(now)

        with suppress(WaitTimeout):
            self.wait(is_settled, TRANSFER_TIMEOUT, "the leaders to be in NODE_IPS")
        return self.view()

    def _unused_view(self) -> ClusterView | None:
        """Return the view that was requested since the previous call, or None if there is none."""
        view, self._latest = self._latest, None
        return view

    def _find_misplaced(self, view: ClusterView) -> list[Database]:
        """Return the databases whose leader should move."""
        databases = list(nb_leader.unlisted_leaders(view))
        if self._avoids_bootstrap and not nb_leader.is_server_about_to_stop(view):
            databases += bootstrap_risk.find_exposed_leaders(view)
        return databases

    def _databases_to_transfer(self, view: ClusterView) -> dict[Database, bool]:
        """Return the databases whose leadership has to move now, each with whether the transfer is optional."""
        if not self._enabled:
            return {}
        unlisted = [] if self._is_step_acting else self._find_misplaced(view)
        databases = {db: True for db in unlisted if self._optional_transfers[db] < _MAX_OPTIONAL_TRANSFERS}
        if (self._is_step_acting or Database.NB in unlisted) and nb_leader.unlisted_leader(view) is not None:
            databases[Database.NB] = False
        if Database.NB in databases and can_postpone_nb_transfer(self.inner, view):
            del databases[Database.NB]
        unsafe = [database for database in databases if not can_transfer(view, database)]
        if Database.NB in unsafe and nb_leader.is_start_blocked(view):
            unsafe.remove(Database.NB)
        if Database.NB in unsafe:
            follow_leaders(self.inner, view)  # The leader has to stay, so ovn-northd's lock moves instead.
        return {database: is_optional for database, is_optional in databases.items() if database not in unsafe}

    def _are_kicks_settled(self, view: ClusterView) -> bool:
        """Return whether the outcome of each kick is known. A new leader could drop an uncommitted removal."""
        return all(nb_leader.is_membership_settled(view, kicked) for kicked in self._kicked)

    def _end_lasting_stall(self, view: ClusterView) -> bool:
        """Move the leader of nb if no ovn-northd has listed both leaders for a while. Return whether it was asked."""
        if not self._enabled or not is_sb_stalled_by_lists(view):
            self._stalled_since = None
            return False
        if self._stalled_since is None:
            self._stalled_since = view.at
        if view.at - self._stalled_since < _STALL_GRACE or not can_end_stall(view) or not self._are_kicks_settled(view):
            return False
        self._stalled_since = None
        with mark_transfer(is_outside_action=not self._is_step_acting):
            is_sent = end_stall(self.inner, view)
        self.transfers += is_sent
        return is_sent

    def _transfer_if_unlisted(self, view: ClusterView) -> None:
        # sb moves first, because its new leader grants ovn-northd's lock again. A pod that waits for nb is more urgent.
        order = (Database.NB, Database.SB) if nb_leader.is_start_blocked(view) else (Database.SB, Database.NB)
        databases = self._databases_to_transfer(view)
        for database in order:
            if database not in databases:
                continue
            if not self._are_kicks_settled(view):
                return
            self.transfers += 1
            self._optional_transfers[database] += databases[database]
            is_required = database is Database.NB and nb_leader.is_start_blocked(view)
            with mark_transfer(is_outside_action=not self._is_step_acting):
                request_transfer(self.inner, view, database, is_required=is_required)
            view = self.inner.view()  # The transfer may have moved both leaders, or stopped a member.
            databases = self._databases_to_transfer(view)


def _has_established_leader(view: ClusterView, database: Database) -> bool:
    pair = view.leader(database)
    return pair is not None and pair[1].own_term_committed


def end_stall(executor: Executor, view: ClusterView) -> bool:
    """Transfer the leadership of nb if :func:`can_end_stall` allows it. Return whether the request was sent."""
    if not can_end_stall(view):
        return False
    try:
        return request_transfer(executor, view, Database.NB, is_required=True)
    except StepFailed as error:  # A leader with a damaged file could not restart.
        report_warning(f"skipped a leadership transfer: {error}")
        return False


def end_stall_before_stop(executor: Executor) -> None:
    """End the stall, if there is one, and wait for both leaders. Warn if the stall remains."""
    view = executor.view()
    for _ in range(_MAX_TRANSFERS):
        if not end_stall(executor, view):
            break
        with suppress(WaitTimeout), waiting_for(reason := "nb and sb to have leaders"):
            executor.wait(lambda: _is_settled(executor.view()), SETTLE_TIMEOUT, reason)
        view = executor.view()
    if is_sb_stalled_by_lists(view):
        leaders = find_leader_hosts(view).items()
        places = " and ".join(f"{database} on {view.name_at(host)}" for database, host in leaders)
        report_warning(f"new pods get no network (no ovn-northd lists both leaders: {places}) -> run ovnswap status")


def _is_settled(view: ClusterView) -> bool:
    """Return whether both databases have a leader whose pod is Ready."""
    leaders = [view.leader(database) for database in DATABASES]
    pods = [view.central_pod(pair[0]) if pair is not None else None for pair in leaders]
    return all(pod is not None and pod.ready for pod in pods)


@contextmanager
def mark_transfer(*, is_outside_action: bool) -> Iterator[None]:
    """Mark the leadership transfer that the runner requests in this block."""
    token = _IS_OUTSIDE_ACTION.set(is_outside_action)
    try:
        yield
    finally:
        _IS_OUTSIDE_ACTION.reset(token)


def is_transfer_outside_action() -> bool:
    """Return whether the current executor call is a transfer that the runner requests outside a step's action."""
    return _IS_OUTSIDE_ACTION.get()
