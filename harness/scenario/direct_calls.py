"""Check the calls that a scenario makes directly on its cluster, as if it had made them through the session."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from harness.executor import Executor
from harness.executors.call_reports import FAULT_METHODS, POLLING_METHODS, LabCall, report_calls
from harness.runner.executor_wrapper import ExecutorCall
from harness.scenario.effects import EffectLog
from harness.scenario.session import ScenarioExecutor


class _StartedCall(ExecutorCall[Any]):
    """A change that has already reached the lab, so it must not pass through the lab's wrappers again."""

    __slots__ = ("_call",)

    def __init__(self, call: LabCall) -> None:
        super().__init__(call.implementation, *call.ordered, **call.options)
        # The properties do not depend on which containers get a variable.
        self.method_name = "set_env" if call.name == "set_env_in_all_containers" else call.name
        self._call = call

    def apply_to(self, executor: Executor) -> Any:
        return self._call.proceed()


class DirectCalls:
    """The observer of the lab behind ``session``. ``effects`` records whether the faults and deletions had one."""

    def __init__(self, session: ScenarioExecutor, effects: EffectLog) -> None:
        self._session, self._effects = session, effects
        self._scenario_thread = threading.get_ident()
        self._is_session_polling = False
        self._injecting_threads: set[int] = set()
        self.is_active = False

    @contextmanager
    def observed(self) -> Iterator[None]:
        with report_calls(self._session.inner, self._handle_call):
            self.is_active = True
            try:
                yield
            finally:
                self.is_active = False

    @contextmanager
    def polled_by_session(self) -> Iterator[None]:
        """Leave the polls and pauses in the block to the session, which makes them. Changes are still checked."""
        before, self._is_session_polling = self._is_session_polling, True
        try:
            yield
        finally:
            self._is_session_polling = before

    def _handle_call(self, call: LabCall) -> Any:
        if call.name in POLLING_METHODS:
            return self._poll(call)
        if call.name in FAULT_METHODS:
            return self._inject(call)
        # The session has already reported its own change, and one method of a lab may be implemented with another.
        if self._session.is_changing or threading.get_ident() in self._injecting_threads:
            return call.proceed()
        action = _StartedCall(call)
        return self._effects.record_change(action, lambda: self._session.perform(action))

    def _poll(self, call: LabCall) -> Any:
        # A backend's own threads, such as its test client, also poll and sleep.
        is_scenario = threading.get_ident() == self._scenario_thread
        if not is_scenario or self._is_session_polling or self._session.is_changing:
            return call.proceed()
        with self.polled_by_session():
            return getattr(self._session, call.name)(*call.ordered, **call.options)

    def _inject(self, call: LabCall) -> Any:
        if (thread := threading.get_ident()) in self._injecting_threads:
            return call.proceed()
        (argument,) = (*call.ordered, *call.options.values())
        faults = [timed.fault for timed in argument.faults] if call.name == "arm" else [argument]
        # On a real backend, a poll can see the effect of a fault before the lab has recorded it.
        self._session.expect_faults(faults)
        self._injecting_threads.add(thread)
        try:
            result = call.proceed()
        finally:
            self._injecting_threads.remove(thread)
        self._effects.record_faults(faults)
        return result
