"""Run the test client and the properties around the code of a scenario.

The calls that a scenario makes directly on its cluster are checked as if it had made them through the session. Faults
and deletions that had no effect are found too, because such a scenario has not tested what it names.
"""

import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import replace
from types import TracebackType
from typing import Any

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database
from harness.cluster.client_history import Client, History
from harness.cluster.faults import CLEARING_FAULTS, Fault
from harness.cluster.runs.explanation import Explanation
from harness.errors import BadInput, OvnswapError, WaitTimeout
from harness.executor import Capability, Executor, LabExecutor, Reply
from harness.executors.call_reports import FAULT_METHODS, POLLING_METHODS, LabCall, is_observed, report_calls
from harness.invariants import Invariant
from harness.invariants.base import RunNote
from harness.procedures.plan import Plan
from harness.procedures.rules.client_ports import probe_members
from harness.report.pytest_summary import RunConditions, RunMetrics, current_log
from harness.runner import Pace, RunResult
from harness.runner.evaluation import await_service
from harness.runner.executor_wrapper import ExecutorCall
from harness.runner.explain.failure import hide_own_frames
from harness.runner.session import AttemptResult
from harness.scenario.outcome import Outcome, expected_addresses, read_end_state
from harness.scenario.session import (
    HEALTHY_TIMEOUT,
    MIN_WRITES,
    NORTHD_TIMEOUT,
    OBSERVED,
    REPLICATION_DELAY,
    ScenarioExecutor,
    has_recovered,
    wait_until_healthy,
)

_DELETIONS = ("remove_directory", "set_aside", "delete_pods")
"""The deletions that can return without an effect. The others raise an error if their object is not found."""

_NO_PLAN = Plan("", OBSERVED, None, None, ())


class EffectLog:
    """The faults and deletions that a scenario has requested from ``lab``, whose initial state is ``view``.

    If ``has_own_faults`` is false, the faults may be generated, so only one that names no node is a mistake. A request
    counts as effective if any identical request was, because a scenario may retry it.
    """

    def __init__(self, lab: LabExecutor, view: ClusterView, *, has_own_faults: bool) -> None:
        self._lab, self._view, self._has_own_faults = lab, view, has_own_faults
        self._earlier_faults = len(self._list_fired())
        self._faults: dict[Fault, None] = {}
        self._problems: dict[str, str] = {}
        """The problem of each deletion by its description, or "" if it had an effect."""

    def record_faults(self, faults: Iterable[Fault]) -> None:
        """Record faults that were injected or scheduled. Ending a fault that is not active is harmless."""
        self._faults.update(dict.fromkeys(fault for fault in faults if fault.kind not in CLEARING_FAULTS))

    def record_change(self, action: ExecutorCall[Any], perform: Callable[[], Any]) -> Any:
        """Call ``perform``, which makes the change ``action``, and return its result."""
        if action.method_name not in _DELETIONS:
            return perform()
        missing_files = self._describe_missing_files(action) if action.method_name == "remove_directory" else ""
        result = perform()
        if isinstance(result, Reply):
            problem = missing_files if result.ok else f"was rejected ({result.text}) -> make sure that the node is up"
        else:
            labels = ", ".join(sorted({pod.app for pod in self._view.pods if pod.app}))
            problem = "" if result else f"selected no pod -> pass the value of the label app, one of: {labels}"
        if self._problems.get(call := f"{action.method_name}({', '.join(map(repr, action.arguments))})") != "":
            self._problems[call] = problem
        return result

    def _describe_missing_files(self, action: ExecutorCall[Any]) -> str:
        """Return the problem of a deletion that names only missing files. Clearing an empty directory is routine."""
        node, names = (*action.arguments, ())[:2]
        if not isinstance(node, str) or not isinstance(names, tuple) or not names:
            return ""
        present = self._lab.files(node).names
        if present is None or set(names) & set(present):
            return ""
        return f"selected no file -> the node has: {', '.join(present) or 'no files'}"

    def list_problems(self) -> list[str]:
        problems = [f"{call} {problem}" for call, problem in self._problems.items() if problem]
        return problems + [f"the fault {fault} {problem}" for fault in self._faults if (problem := self._check(fault))]

    def _check(self, fault: Fault) -> str:
        nodes = ", ".join(node.name for node in self._view.nodes)
        if not fault.nodes:
            return f"selected no node -> pass a tuple with any of: {nodes}"
        effects = [had_effect for _, fired, had_effect in self._list_fired()[self._earlier_faults :] if fired == fault]
        if any(effects) or not self._has_own_faults:
            return ""
        if not effects:
            return "was scheduled, but the block ended first -> sleep until it is due"
        members = ", ".join(sorted(pod.node for pod in self._view.pods_of(CENTRAL) if pod.node))
        return f"had no effect -> select a node that it can affect now. At the start, ovn-central ran on: {members}"

    def _list_fired(self) -> tuple[tuple[float, Fault, bool], ...]:
        return self._lab.fired() if Capability.FAULTS in self._lab.capabilities else ()

    @contextmanager
    def expect_no_effect(self) -> Iterator[None]:
        """Assert that a request in the block has no effect, and leave the block's requests out of the problems."""
        __tracebackhide__ = True
        outer = self._faults, self._problems, self._earlier_faults
        self._faults, self._problems, self._earlier_faults = {}, {}, len(self._list_fired())
        try:
            yield
            requests = ", ".join([*map(str, self._faults), *self._problems])
            actual = f"these had an effect: {requests}" if requests else "the block had none"
            assert self.list_problems(), f"expected a fault or a deletion without an effect, but {actual}"
        finally:
            self._faults, self._problems, self._earlier_faults = outer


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


class Observation:
    """A run that is being observed. ``outcome`` is available after the ``with`` block."""

    def __init__(self, session: ScenarioExecutor, calls: DirectCalls, effects: EffectLog) -> None:
        self._session = session
        self._calls = calls
        self._effects = effects
        self._results: list[RunResult] = []
        self._outcome: Outcome | None = None

    @property
    def outcome(self) -> Outcome:
        if self._outcome is None:
            raise BadInput("the observation has no outcome yet", todo="read outcome after the with block")
        return self._outcome

    def run(self, plan: Plan, *, pace: Pace = Pace()) -> RunResult:  # noqa: B008
        """Run ``plan``, so that explanations name its steps. Raise the runner's error if the plan stops."""
        __tracebackhide__ = True

        def attempt(session: ScenarioExecutor) -> AttemptResult:
            with session.following(plan):
                return session.attempt(plan, pace=pace, watch=session.note_progress)

        return self.run_attempts(attempt)

    def expect_no_effect(self) -> AbstractContextManager[None]:
        """Assert that a fault or a deletion in the ``with`` block is rejected or selects nothing, and accept that."""
        return self._effects.expect_no_effect()

    def run_attempts(self, execute: Callable[[ScenarioExecutor], AttemptResult]) -> RunResult:
        """Call ``execute`` with the session, and add the steps of its last attempt to the outcome."""
        __tracebackhide__ = True
        if not self._calls.is_active:
            raise BadInput("the observation has ended", todo="call run inside the with block")
        with self._calls.polled_by_session():
            attempt = execute(self._session)
        if attempt.error is not None:
            raise attempt.error
        assert attempt.result is not None
        self._results.append(attempt.result)
        return attempt.result


class ObservedBlock:
    """The context manager of an observation. It removes ovnswap's own frames from the traceback of an error."""

    def __init__(
        self, executor: LabExecutor, plan: Plan | None, *, settle: bool, own: Sequence[type[Invariant]]
    ) -> None:
        self._block = _observe(executor, plan, settle=settle, own=own)

    def __enter__(self) -> Observation:
        __tracebackhide__ = True
        try:
            return self._block.__enter__()
        except Exception as error:
            hide_own_frames(error)
            raise

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        __tracebackhide__ = True
        try:
            self._block.__exit__(kind, error, traceback)
        except Exception as later_error:
            hide_own_frames(later_error)
            raise
        if isinstance(error, Exception):  # contextlib has restored the error's original traceback.
            hide_own_frames(error)


@contextmanager
def _observe(
    executor: LabExecutor, plan: Plan | None, *, settle: bool, own: Sequence[type[Invariant]]
) -> Iterator[Observation]:
    """Let a client write during the block, then collect the outcome and record it for pytest's summary.

    ``plan`` is the change that the block is meant to complete, if there is one. Every error gets the explanation of the
    failure as a note.
    """
    __tracebackhide__ = True
    if is_observed(executor):
        todo = "use the method run of the observation for a plan"
        raise BadInput("swap and observe cannot be used inside an observe block", todo=todo)
    session = ScenarioExecutor(executor, plan, own)
    assert session.before is not None
    effects = EffectLog(executor, session.before, has_own_faults=plan is None)
    calls = DirectCalls(session, effects)
    observation, earlier_faults = Observation(session, calls, effects), _count_faults(executor)
    is_in_block = False
    try:
        client = executor.client()
        client.start()
        try:
            _wait_for_first_row(session, client, plan)
            # A lab reports only the servers that it has seen running, and the block may stop one before its first poll.
            session.observer.catch_up()
            started = executor.now()
            with calls.observed():
                is_in_block = True
                yield observation
                is_in_block = False
            steps = tuple(step for result in observation._results for step in result.outcomes)
            result = (
                observation._results[-1] if plan is not None else RunResult(_NO_PLAN, steps, started, executor.now())
            )
            session.ended("done")
            if settle:
                _settle(session, client, plan)
                if all(map(session.view().leader, DATABASES)):
                    await_service(session, client, session.before)
        finally:
            history = session.history = client.stop()
        if settle:
            session.sleep(REPLICATION_DELAY)
        end = replace(read_end_state(executor, plan or _NO_PLAN, history), before=session.before)
        end = replace(end, port_probes=probe_members(executor, end.view))
        if session.defers_ovs_restart:
            end = replace(end, defers_ovs_restart=True)
        if settle and plan is not None:  # An incomplete change must fail even if the test does not call assert_end.
            expected_addresses(end.view, plan)
        session.observer.look(end.view)
    except Exception as error:
        _explain_error(session, error, is_own_code=is_in_block and plan is None and not isinstance(error, OvnswapError))
        raise
    session.monitor.context.ineffective_requests = effects.list_problems()
    conditions = _classify_conditions(session, had_faults=_count_faults(executor) > earlier_faults)
    session.finish()
    _record_metrics(session, conditions, history)
    observation._outcome = Outcome(
        result,
        history,
        end,
        worst_margin=session.worst,
        monitor=session.monitor,
        quorum_losses=tuple(session.quorum_losses),
        _session=session,
        switch_restarts=session.observer.read_switch_restarts(),
        lab_events=_read_lab_events(session),
    )


def _wait_for_first_row(session: ScenarioExecutor, client: Client, plan: Plan | None) -> None:
    assert session.before is not None
    is_broken = bool(session.monitor.context.divided) or not all(map(session.before.leader, DATABASES))
    if plan is None and is_broken:
        return  # The incident has already started, so a row may never arrive.
    reason = "ovn-northd to write a row to sb"
    session.inner.wait(lambda: client.history().acknowledged(Database.SB), NORTHD_TIMEOUT, reason)


def _settle(session: ScenarioExecutor, client: Client, plan: Plan | None) -> None:
    """Keep monitoring until the cluster is healthy, because a rollout that outlasts the code can still lose quorum."""
    if plan is not None:
        wait_until_healthy(session)
        return

    def is_settled() -> bool:
        return has_recovered(session.view()) and len(client.history().acknowledged(Database.NB)) >= MIN_WRITES

    with suppress(WaitTimeout):  # A cluster that stays broken is a result, which the test may expect.
        session.wait(is_settled, HEALTHY_TIMEOUT, "the cluster to recover")


def _explain_error(session: ScenarioExecutor, error: Exception, *, is_own_code: bool) -> None:
    """Add the run's events to ``error``. If it is a Python error in the user's code, no change or fault caused it."""
    session.trace.record_crash(session.now(), error, session.observer.last)
    session.finish()
    explanation = session.explain(session.monitor.violations, [RunNote(str(error) or repr(error))])
    if is_own_code:
        problem = f"the block raised {type(error).__name__} after these events"
        explanation = Explanation(problem, events=explanation.events)
    if explanation.events or not is_own_code:
        error.add_note(f"\n{explanation}")
    if session.acts and session.history is not None:
        _record_metrics(session, RunConditions.STOPPED, session.history)


def _read_lab_events(session: ScenarioExecutor) -> tuple[tuple[float, str], ...]:
    return tuple(
        (action.at, action.description) for action in session.list_events() if action.at >= session.trace.started
    )


def _record_metrics(session: ScenarioExecutor, conditions: RunConditions, history: History) -> None:
    stall = max(history.longest_stall(database) for database in DATABASES)
    current_log().runs.append(RunMetrics(session.name, session.procedure, conditions.value, session.worst, stall))


def _count_faults(executor: LabExecutor) -> int:
    """Count the injected faults that had an effect."""
    return sum(had_effect for _, _, had_effect in executor.fired()) if Capability.FAULTS in executor.capabilities else 0


def _classify_conditions(session: ScenarioExecutor, *, had_faults: bool) -> RunConditions:
    assert session.before is not None
    if any(session.before.leader(database) is None for database in DATABASES):
        return RunConditions.NO_QUORUM
    if session.has_accepted_outage:
        return RunConditions.STALL_ACCEPTED
    return RunConditions.FAULTS if had_faults else RunConditions.NO_FAULTS
