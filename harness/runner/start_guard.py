"""An executor wrapper that transfers the leadership of nb if a pod needs the leader but does not list it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeVar, cast

from harness.cluster import ClusterView, Database, nb_leader
from harness.executor import Executor, LabExecutor, WaitTimeout
from harness.procedures.steps.leadership import TRANSFER_TIMEOUT, request_transfer
from harness.runner.executor_wrapper import ExecutorCall, ExecutorWrapper

T = TypeVar("T")


class StartGuard(ExecutorWrapper):
    """Keeps the leader of nb where starting pods and ovn-northd find it (see :mod:`harness.cluster.nb_leader`).

    The guard is not a step, so it also protects saved plans. While a step waits, the guard inspects the cluster views
    that the step requests, and passes each of them to the callback ``on_poll``. If ``enabled`` is false, the guard
    never transfers leadership.
    """

    def __init__(self, inner: Executor, on_poll: Callable[[ClusterView], None], *, enabled: bool) -> None:
        super().__init__(cast(LabExecutor, inner))
        self.transfers = 0
        """The number of leadership transfers that the guard has requested."""
        self._on_poll = on_poll
        self._enabled = enabled
        self._latest: ClusterView | None = None
        self._kicked: set[Database] = set()

    def __getattr__(self, name: str) -> Any:
        """Expose the rest of the executor, because a custom step may use attributes of its own backend."""
        return getattr(self.inner, name)

    def perform(self, action: ExecutorCall[T]) -> T:
        if action.method_name == "kick":
            self._kicked.update(argument for argument in action.arguments if isinstance(argument, Database))
        return super().perform(action)

    def view(self) -> ClusterView:
        self._latest = self.inner.view()
        return self._latest

    def wait(self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        def poll() -> T | None:
            self._latest = None
            result = condition()
            if not result and (view := self._unused_view()) is not None:
                self._transfer_if_unlisted(view)
                self._on_poll(view)
            return result

        return self.inner.wait(poll, timeout, reason)

    def settle(self, view: ClusterView) -> ClusterView:
        """Transfer the leadership of nb if a pod that needs the leader lacks it in NODE_IPS. Return the new view.

        A timeout is not an error, because the guard tries again while the step waits.
        """
        if not self._enabled or nb_leader.unlisted_leader(view) is None:
            return view

        def is_settled() -> bool:
            now = self.view()
            return now.leader(Database.NB) is not None and nb_leader.unlisted_leader(now) is None

        with suppress(WaitTimeout):
            self.wait(is_settled, TRANSFER_TIMEOUT, "the leader of nb to be in NODE_IPS")
        return self.view()

    def _unused_view(self) -> ClusterView | None:
        """Return the view that was requested since the previous call, or None if there is none."""
        view, self._latest = self._latest, None
        return view

    def _transfer_if_unlisted(self, view: ClusterView) -> None:
        if not self._enabled or nb_leader.unlisted_leader(view) is None:
            return
        # A new leader could drop an uncommitted removal, so wait until the outcome of each kick is known.
        if all(nb_leader.is_membership_settled(view, database) for database in self._kicked):
            self.transfers += 1
            request_transfer(self.inner, view, Database.NB)
