"""The executor on which a script's ``ovnswap apply`` runs its plan."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from harness.cluster import ClusterView, Database, health
from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import Over, ScriptClock
from harness.errors import OvnswapError, WaitTimeout
from harness.invariants.actions import OPERATOR, OperatorAction
from harness.procedures.request import build_plan
from harness.runner.executor_wrapper import ExecutorCall
from harness.runner.runner import Runner
from harness.runner.session import ObservedExecutor, Observer

PLAN_CLIENT = "ovnswap apply"
"""The client name of the changes that a plan makes."""


class PlanExecutor(ObservedExecutor):
    """An executor that waits on the script's clock, and logs each change so that faults are injected there too."""

    def __init__(self, changes: ChangeLog, observer: Observer) -> None:
        super().__init__(observer.lab, observer)
        assert isinstance(changes.clock, ScriptClock), "scripts run in simulated time"
        self._changes, self._clock = changes, changes.clock

    def perform[T](self, action: ExecutorCall[T]) -> T:
        request = self._changes.record_request(self._describe(action), PLAN_CLIENT, is_retried=True)
        try:
            return super().perform(action)
        finally:
            self._changes.after_change(request)

    def _describe[T](self, action: ExecutorCall[T]) -> str:
        match action.method_name, action.arguments:
            case "kick", (Database() as database, _, server):
                return f"cluster/kick {database.schema} {server}"  # Lint finds kicks by this command.
        return str(OperatorAction(self.now(), OPERATOR, action.method_name, action.arguments, self.inner.view()))

    def view(self) -> ClusterView:
        view = self.inner.view()
        if view is not self.observer.last:
            self.observer.look(view)
        return view

    def sleep(self, seconds: float) -> None:
        self._clock.block(seconds)

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        deadline = self.now() + timeout
        while not (result := condition()):
            if self.now() >= deadline:
                raise WaitTimeout(reason, timeout)
            self.sleep(self.timing.poll)
        return result


def resume_stopped_change(changes: ChangeLog, observer: Observer) -> None:
    """Run ``resume --reconcile`` as an operator would, if a stopped ``apply`` has left the cluster unhealthy."""
    if changes.stopped_request is None or not health.all_problems(changes.cluster.view()):
        return
    executor = PlanExecutor(ChangeLog(changes.cluster, changes.clock), observer)  # These are not the script's changes.
    request = replace(changes.stopped_request, is_resumed=True, reconcile=True)
    with suppress(OvnswapError, Over):  # The check of the final state reports the problems that remain.
        Runner(executor, build_plan(request, executor.view(), executor.files)).run()
