"""Run ``ovnswap gate --controller``, which evaluates a controller that changes the membership automatically."""

import os
import re
import shlex
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

from harness.cluster.script_caveats import find_unaccepted_scripts
from harness.cluster.spec import ClusterSpec
from harness.cluster.switches import find_worst_restarts
from harness.emulator import machine_events
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.machine_events import MachineEvent
from harness.emulator.practice_report import abbreviate
from harness.emulator.sandbox import bubblewrap
from harness.errors import BadInput, ExitCode
from harness.gate.controllers.controller import Controller
from harness.gate.controllers.single_run import (
    FAULT_DESCRIPTIONS,
    ControllerFailure,
    ControllerFault,
    ControllerRun,
    enumerate_controller_faults,
    run_controller,
    select_suspect_changes,
)
from harness.gate.result import VERDICTS_BY_EXIT_CODE, ControllerReport, overall_exit_code
from harness.invariants.liveness import MAX_STALL_SECONDS
from harness.rehearsal.worker_pool import is_cancelled, run_programs
from harness.report.switch_text import format_run_restarts, serialize_restarts
from harness.util.durations import format_signed_clock
from harness.util.files import TextFiles
from harness.util.limits import MACHINE_EVENTS
from harness.util.phrases import count_noun
from harness.util.progress import Notify, discard
from harness.util.quoting import clean, word
from harness.util.signals import StopFlag, stop_on_signals
from harness.util.timeout import describe_timeout

DEFAULT_FAULT_RUNS = len(FAULT_DESCRIPTIONS)
"""The default for ``--runs``, the number of fault runs per event. It allows one run for each fault type."""
IDLE_RUNS_PER_CPU = 12
"""The number of concurrent runs per CPU for a controller that is not written in Python.

Such a controller cannot use simulated time, so its runs take place in real time and spend most of it waiting.
"""
MAX_CONCURRENT_SEARCH_RUNS = 4
"""The maximum number of concurrent runs in the search for the request that caused one failure."""
MAX_REPEATS = 8
"""The maximum number of extra runs after a bisection for a failure's cause has left several candidate requests.

Extra runs help because a controller sends its requests in a different order in each run.
"""
MAX_TIMESTAMP_LAG = 5.0
"""The simulated seconds by which a request may be logged after a failure and still be suspected of causing it."""
CONTEXT_REQUESTS = 3
"""The number of requests shown before and after the cause of a failure."""
MAX_OUTPUT_LINES, MAX_OUTPUT_LINE_LENGTH = 8, 600
"""The maximum number of output lines, and of characters per line, shown for a controller that crashes or hangs."""
UNTRACEABLE_FAILURES = ("crashes", "restless", "hangs")
"""The kinds of failure for which ovnswap does not search for the request that caused them.

``crashes`` and ``restless`` (never idle) describe the controller and not the cluster. ``hangs`` means that a Node's
finalizers are never removed, so the cause is a request that was never sent. The search terminates the controller early,
which always leaves the finalizers in place. It would therefore wrongly blame the request that added them.
"""

type RequestKey = tuple[str, int]
"""A request's identity across runs: its text without pod names, and the number of identical earlier requests."""


@dataclass(frozen=True, slots=True)
class EventResults:
    """The results of all runs for one machine event, such as a node reboot.

    Attributes:
        run_without_controller: The baseline run, which shows what the event does by itself.
        fault_free: The run with the controller and without faults.
        hurt: The runs with the controller and one injected fault each.
        skipped_fault_runs: The number of fault runs that timed out or were killed.
        event_argument: The command-line argument that selects only this event.
    """

    name: str
    event: MachineEvent
    run_without_controller: ControllerRun
    fault_free: ControllerRun
    hurt: tuple[ControllerRun, ...] = ()
    skipped_fault_runs: int = 0
    causing_request: RecordedRequest | None = None
    """The request that causes the failure in the first failed run."""
    event_argument: str = ""

    def attributed_failures(self, run: ControllerRun) -> list[ControllerFailure]:
        """Return the failures of ``run`` that the controller is responsible for.

        A failure is excluded if it also occurs without the controller, unless it lasts much longer with it.
        """
        return [
            failure
            for failure in run.reasons
            if not any(
                failure.is_same_failure(baseline) and failure.seconds <= baseline.seconds + MAX_STALL_SECONDS
                for baseline in self.run_without_controller.reasons
            )
        ]

    @property
    def failed_runs(self) -> list[ControllerRun]:
        return [
            result
            for result in (self.fault_free, *self.hurt)
            if self.attributed_failures(result) and not result.stopped
        ]

    @property
    def unsupported_changes(self) -> list[str]:
        """The changes in any run that the lab did not simulate."""
        return list(
            dict.fromkeys(change for run in (self.fault_free, *self.hurt) for change in run.unsupported_changes)
        )


def load_events(names: Sequence[str]) -> dict[str, MachineEvent]:
    """Load the events in ``names``, keyed by the argument that selects each one.

    A name is a built-in event, ``FILE.toml`` or ``FILE.toml:NAME``. The default is all built-in events. Raise
    :class:`BadInput` for an unknown event or an invalid file.
    """
    built_in = machine_events.parse_events(
        machine_events.BUILTIN_EVENTS.read_text(encoding="utf-8"), machine_events.BUILTIN_EVENTS.name
    )
    selected = dict[str, MachineEvent]()
    for argument in names or built_in:
        file, name = (argument, "") if argument.endswith(".toml") else argument.rpartition(":")[::2]
        events = machine_events.parse_events(TextFiles().read(file, "gate", MACHINE_EVENTS), file) if file else built_in
        if not events or (name and name not in events):
            raise BadInput(
                f"event {argument!r} not found",
                todo=f"pass a FILE.toml or one of these events: {', '.join(events or built_in)}",
            )
        selected |= {
            f"{file}:{event_name}" if file else event_name: events[event_name]
            for event_name in ([name] if name else events)
        }
    return selected


@dataclass(frozen=True, slots=True)
class CampaignSettings:
    """The settings of a controller test.

    Attributes:
        runs: The number of fault runs per event.
        fault: A single fault to inject instead of these runs, as ``NAME@CHANGE``, or ``none`` for no faults.
        budget_seconds: The timeout. It never selects runs.
        options: The command-line arguments that specify the controller and its cluster.
        log_directory: The directory for the controller's output from failed runs.
    """

    spec: ClusterSpec
    runs: int | None
    fault: str | None
    budget_seconds: float | None
    jobs: int | None
    options: Sequence[str]
    log_directory: Path

    def select_faults(self, changes: Sequence[RecordedRequest]) -> list[ControllerFault]:
        """Return the faults to inject at the controller's write requests, ``changes``.

        Raise :class:`BadInput` if the ``fault`` setting is invalid.
        """
        if self.fault is None:
            return enumerate_controller_faults(changes)[: DEFAULT_FAULT_RUNS if self.runs is None else self.runs]
        name, _, number = self.fault.partition("@")
        if self.fault == "none":
            return []
        if name not in FAULT_DESCRIPTIONS or not number.isdecimal():
            raise BadInput(
                f"invalid fault {self.fault!r}",
                todo=f"pass --fault none or --fault NAME@CHANGE, where NAME is one of: {', '.join(FAULT_DESCRIPTIONS)}",
            )
        return [
            ControllerFault(
                name, int(number), next((change.what for change in changes if change.number == int(number)), "unknown")
            )
        ]

    def rerun_command(self, event_results: EventResults, run: ControllerRun) -> str:
        """Return the ovnswap command that repeats the run ``run`` and no other run."""
        fault = f"{run.injected_fault.fault}@{run.injected_fault.number}" if run.injected_fault else "none"
        return " ".join(map(word, ["ovnswap", "gate", event_results.event_argument, *self.options, "--fault", fault]))

    def log_path(self, event_results: EventResults, run: ControllerRun) -> Path:
        fault = f"-{run.injected_fault.fault}-{run.injected_fault.number}" if run.injected_fault else ""
        return self.log_directory / f"{re.sub(r'[^-.A-Za-z0-9]', '_', event_results.event_argument)[-100:]}{fault}.log"


def gate_controller(
    controller: Controller, names: Sequence[str], settings: CampaignSettings, notify: Notify = discard
) -> ControllerReport:
    """Test ``controller`` against the machine events in ``names``, such as a node reboot, and return the verdict.

    Each event runs without the controller and then with it. If that run passes, the event also runs with faults.

    If no sandbox is available, raise :class:`BadInput` before running anything.
    """
    bubblewrap.require_sandbox()
    settings.select_faults(())
    started_at, events, spec = time.monotonic(), load_events(names), settings.spec
    jobs = settings.jobs or (os.cpu_count() or 1) * (1 if controller.is_python else IDLE_RUNS_PER_CPU)
    if not spec.nodes:
        spec = replace(spec, spares=spec.members)
        spares = spec.node_names()[spec.members :]
        spec = replace(spec, down=spares, deleted=spares)  # Spares are new machines without a Node object.
    with stop_on_signals() as stop:
        stop.set_deadline(started_at + settings.budget_seconds if settings.budget_seconds else None)
        results = _run_without_faults(controller, spec, events, jobs=jobs, stop=stop)
        for result in results:
            notify(f"{result.name}: {_baseline_verdict(result)}")
        cases = [
            _ControllerCase(index, controller, result.event, spec, fault)
            for index, result in enumerate(results)
            if settings.fault is not None or not result.failed_runs
            for fault in settings.select_faults(result.fault_free.changes)
        ]
        fault_runs = list(run_programs(_ControllerCase.run, cases, jobs, stop))
        for index, result in enumerate(results):
            completed = tuple(run for case, run in fault_runs if case.event_index == index)
            selected = sum(case.event_index == index for case in cases)
            results[index] = replace(result, hurt=completed, skipped_fault_runs=selected - len(completed))
        results = add_causes(controller, spec, results, jobs, stop)
    tested = {result.event_argument for result in results}
    untested = [argument for argument in events if argument not in tested]
    codes = [*map(_event_exit_code, results), *(ExitCode.INCONCLUSIVE for _ in untested)]
    if find_unaccepted_scripts([spec.versions]) is not None:
        codes.append(ExitCode.INCONCLUSIVE)
    code = ExitCode.INTERRUPTED if stop.signal_received else overall_exit_code(codes)
    logs = {settings.log_path(result, outcome): outcome.output for result in results for outcome in result.failed_runs}
    lines = list(_format_report(controller, results, code, time.monotonic() - started_at, settings))
    if untested and not stop.signal_received:
        lines.append(f"not tested: {clean(', '.join(untested))} ({describe_timeout(settings.budget_seconds)})")
    return ControllerReport(
        shlex.split(controller.command)[0], code, tuple(lines), _report_data(controller, results, code, settings), logs
    )


class _ControllerCase(NamedTuple):
    """The arguments of one run, and the position of its event in the list of events."""

    event_index: int
    controller: Controller | None
    event: MachineEvent
    spec: ClusterSpec
    fault: ControllerFault | None = None
    request_limit: int | None = None

    def run(self) -> ControllerRun:
        return run_controller(
            self.controller, self.event, self.spec, self.fault, stopped=is_cancelled, until=self.request_limit
        )


def _run_without_faults(
    controller: Controller, spec: ClusterSpec, events: Mapping[str, MachineEvent], *, jobs: int, stop: StopFlag
) -> list[EventResults]:
    """Run each event without and with ``controller``. Omit the events that ``stop`` has left incomplete."""
    cases = [
        _ControllerCase(index, candidate, event, spec)
        for index, event in enumerate(events.values())
        for candidate in (None, controller)
    ]
    runs, results = list(run_programs(_ControllerCase.run, cases, jobs, stop)), list[EventResults]()
    for index, (argument, event) in enumerate(events.items()):
        match [run for case, run in runs if case.event_index == index]:
            case [alone, fault_free]:
                name = argument.rpartition(":")[2]
                results.append(EventResults(name, event, alone, fault_free, event_argument=argument))
            case _ if not stop():
                why = "the machine may have run out of memory"
                raise BadInput(f"a test process for the event {argument} was killed", why=why, todo="lower --jobs")
    return results


def add_causes(
    controller: Controller, spec: ClusterSpec, results: Sequence[EventResults], jobs: int, stop: StopFlag
) -> list[EventResults]:
    """Return ``results``, with the request that caused each event's first failed run filled in if it can be found.

    The failed run is repeated several times, and the controller is terminated after a different request each time. A
    request is the cause if the failure occurs when the controller stops after it, but not when it stops before it.
    """
    failures = {
        at: result.attributed_failures(result.failed_runs[0])[0]
        for at, result in enumerate(results)
        if result.failed_runs
    }
    searches = {
        at: _CauseSearch(results[at].failed_runs[0], failure)
        for at, failure in failures.items()
        if failure.end not in UNTRACEABLE_FAILURES
    }
    while pending := {at: search for at, search in searches.items() if search.next_limits(1)}:
        cases = [
            _ControllerCase(at, controller, results[at].event, spec, results[at].failed_runs[0].injected_fault, limit)
            for at, search in pending.items()
            for limit in search.next_limits(max(1, min(MAX_CONCURRENT_SEARCH_RUNS, jobs // len(pending))))
        ]
        for case, run in list(run_programs(_ControllerCase.run, cases, jobs, stop)):
            pending[case.event_index].record_result(case.request_limit or 0, run)
            cases.remove(case)
        for lost in cases:
            searches.pop(lost.event_index, None)
    return [
        replace(result, causing_request=searches[at].cause if at in searches else None)
        for at, result in enumerate(results)
    ]


class _CauseSearch:
    """A search for the controller request that causes the failure ``harm`` in the run ``ran``.

    The suspects are the requests that may affect a member (see :func:`select_suspect_changes`). The search repeats the
    run, and stops the controller after a varying number of them. A controller may send its requests in a different
    order in each run, so a sequence number cannot identify the cause. Instead, the cause is the one request that
    appears in every run with the failure and in no run without it.
    """

    def __init__(self, ran: ControllerRun, harm: ControllerFailure) -> None:
        self._failure = harm
        self._suspects = [
            change
            for change in select_suspect_changes(ran.changes)
            if not harm.at or change.at <= ran.event_started_at + harm.at + MAX_TIMESTAMP_LAG
        ]
        self._good, self._bad = 0, len(self._suspects) + 1
        """The bisection bounds, as numbers of suspect requests: the highest that passed, the lowest that failed."""
        self._failing_runs, self._passing_runs = list[set[RequestKey]](), list[set[RequestKey]]()
        self._repeats = 0

    @property
    def cause(self) -> RecordedRequest | None:
        candidates = self._candidates()
        return next(
            (self._suspects[at] for at, key in enumerate(_request_keys(self._suspects)) if candidates == {key}), None
        )

    def next_limits(self, count: int) -> list[int]:
        """Choose where to stop the controller in up to ``count`` more runs. Return [] if the search is finished.

        Each returned limit is a number of requests that may affect a member. The run stops the controller after that
        many, to see whether the failure still occurs. The highest limits are tried first, because the last requests
        before a failure are its most likely cause. The search then bisects between a limit that passed and one that
        failed. If several requests could still be the cause after that, the highest passing limit is repeated.
        """
        if self._bad > len(self._suspects):
            return [*range(self._good + 1, self._bad)][-count:]
        if (span := self._bad - self._good) > 1:
            return sorted({self._good + span * part // (count + 1) for part in range(1, count + 1)} - {self._good})
        return [self._good] * min(count, MAX_REPEATS - self._repeats) if len(self._candidates()) > 1 else []

    def record_result(self, request_limit: int, rerun: ControllerRun) -> None:
        """Record the outcome of the run ``rerun``.

        That run stopped the controller after ``request_limit`` requests that may affect a member.
        """
        self._repeats += request_limit == self._good
        requests = set(_request_keys(select_suspect_changes(rerun.changes)))
        if requests and any(map(self._failure.is_same_failure, rerun.reasons)):
            self._failing_runs.append(requests)
            self._bad = min(self._bad, request_limit)
        else:
            self._passing_runs.append(requests)
            self._good = max(self._good, request_limit) if request_limit < self._bad else self._good

    def _candidates(self) -> set[RequestKey]:
        """Return the requests that may still be the cause: those in every failing run and in no passing run.

        A passing run is ignored if it contains all the requests that the failing runs have in common. Such a run can
        only have passed because of its timing.
        """
        needed = set.intersection(*self._failing_runs) if self._failing_runs else set()
        return needed.difference(*(requests for requests in self._passing_runs if not needed <= requests))


def _request_keys(changes: Sequence[RecordedRequest]) -> list[RequestKey]:
    requests = [re.sub(r"ovn-central-[-\w]+", "POD", change.what) for change in changes]
    return [(request, requests[:at].count(request)) for at, request in enumerate(requests)]


def _event_exit_code(result: EventResults) -> ExitCode:
    if result.failed_runs:
        return ExitCode.FAILED
    return ExitCode.INCONCLUSIVE if result.skipped_fault_runs or result.unsupported_changes else ExitCode.OK


def _baseline_verdict(result: EventResults) -> str:
    default = "unknown" if result.fault_free.unsupported_changes else "passed"
    return next((reason.end for reason in result.attributed_failures(result.fault_free)), default)


def _format_unsupported_changes(results: Sequence[EventResults]) -> Iterable[str]:
    changes = list(dict.fromkeys(change for entry in results for change in entry.unsupported_changes))
    yield from (f"not supported by the lab: {clean(change)}" for change in changes[:MAX_OUTPUT_LINES])
    if changes:
        yield "next: disable these changes to get a verdict on the rest, or test them on a disposable cluster"


def _format_report(
    controller: Controller, results: Sequence[EventResults], code: ExitCode, seconds: float, settings: CampaignSettings
) -> Iterable[str]:
    """Yield the lines of the human-readable report."""
    if not results:
        yield f"{VERDICTS_BY_EXIT_CODE[code]}: {clean(controller.command)}: no event was tested completely"
        return
    count = sum(2 + len(entry.hurt) for entry in results)
    totals = f"{count_noun(len(results), 'event')}, {count_noun(count, 'run')} in {seconds:.0f} s"
    yield f"{VERDICTS_BY_EXIT_CODE[code]}: {clean(controller.command)}: {totals}"
    yield ""
    width = max(len(entry.name) for entry in results) + 2
    yield f"{'EVENT':{width}}{'NO CONTROLLER':15}{'CONTROLLER':12}CONTROLLER AND FAULTS"
    for entry in results:
        without_controller = next((reason.end for reason in entry.run_without_controller.reasons), "healthy")
        passed = len(entry.hurt) - sum(outcome.injected_fault is not None for outcome in entry.failed_runs)
        fault_summary = [f"{passed} of {len(entry.hurt)} passed"] if entry.hurt else []
        fault_summary += (
            [f"{entry.skipped_fault_runs} not run (raise --time-budget or lower --jobs)"]
            if entry.skipped_fault_runs
            else []
        )
        with_faults = ", ".join(fault_summary) or "not run"
        yield f"{entry.name:{width}}{without_controller:15}{_baseline_verdict(entry):12}{with_faults}"
    yield ""
    yield from format_run_restarts(find_worst_restarts(entry.fault_free.switch_restarts for entry in results))
    account = results[0].fault_free.service_account
    yield f"permissions: {f'ServiceAccount {account}' if account else 'unrestricted'}"
    yield from (
        f"not applied: {clean(entry)} (the lab does not support this kind)"
        for entry in results[0].fault_free.unsupported_objects
    )
    yield from (
        f"not tested: {clean(entry)} (the lab does not call webhooks)" for entry in results[0].fault_free.webhooks
    )
    yield from _format_unsupported_changes(results)
    yield from (
        f"denied by RBAC: {clean(request)}"
        for request in dict.fromkeys(request for entry in results for request in entry.fault_free.denied_requests)
    )
    for entry in results:
        if entry.fault_free.reasons and not entry.attributed_failures(entry.fault_free):
            yield (
                f"note: the outcome of {entry.name} is {entry.fault_free.reasons[0].end} with or without the "
                "controller, so the controller neither causes nor fixes it"
            )
    for entry in results:
        for outcome in entry.failed_runs:
            yield ""
            yield f"{entry.name}{f', {clean(str(outcome.injected_fault))}' if outcome.injected_fault else ''}"
            yield from (f"  {reason.end}: {clean(reason.description)}" for reason in entry.attributed_failures(outcome))
            worst, printed = entry.attributed_failures(outcome)[0], list[str]()
            if entry.causing_request is not None and outcome is entry.failed_runs[0]:
                yield (
                    "  cause: the request marked > (the first failure does not occur if the controller is "
                    "stopped before it)"
                )
                yield from (f"    {line}" for line in _format_cause_context(entry.causing_request, outcome))
                yield f"  at the time of that request, {outcome.state_by_change[entry.causing_request.number]}"
            elif worst.end == "hangs":
                yield "  cause: the controller never sends the request that removes the finalizers"
                node = re.compile(rf"(?<![-\w]){re.escape(worst.node)}(?![-\w])")
                printed = [*filter(node.search, outcome.output.splitlines())]
            elif outcome.changes:
                yield f"  cause: unknown. The last request before the failure was: {clean(worst.last)}"
            if printed := outcome.output.splitlines() if worst.end == "crashes" else printed:
                yield f"  last lines of the controller's output{' that mention this Node' if worst.node else ''}:"
                yield from (f"    {clean(line)[:MAX_OUTPUT_LINE_LENGTH]}" for line in printed[-MAX_OUTPUT_LINES:])
            yield f"  log:   {clean(str(settings.log_path(entry, outcome)))}"
            yield f"  rerun: {clean(settings.rerun_command(entry, outcome))}"


def _format_cause_context(cause: RecordedRequest, outcome: ControllerRun) -> Iterable[str]:
    """Format the request that caused a failure, with the requests and machine event steps around it."""
    at = outcome.changes.index(cause)
    context = outcome.changes[max(0, at - CONTEXT_REQUESTS) : at + CONTEXT_REQUESTS + 1]
    lines = [(change.at, ">" if change is cause else " ", abbreviate(change.what)) for change in context]
    steps = [step for step in outcome.event_steps if step[0] <= context[0].at][-1:]
    steps += [step for step in outcome.event_steps if context[0].at < step[0] <= context[-1].at]
    lines = sorted([*((when, " ", f"(event: {message})") for when, message in steps), *lines], key=lambda line: line[0])
    return (f"{mark} {format_signed_clock(when)} {clean(message)}" for when, mark, message in lines)


def _report_data(
    controller: Controller, results: Sequence[EventResults], code: ExitCode, settings: CampaignSettings
) -> dict[str, object]:
    """Return the report as JSON data."""

    def run_data(event_results: EventResults, outcome: ControllerRun) -> dict[str, object]:
        reasons = [
            {"end": failure.end, "reason": failure.description, "lastRequest": failure.last}
            for failure in outcome.reasons
        ]
        failure_details = (
            {
                "log": str(settings.log_path(event_results, outcome)),
                "again": settings.rerun_command(event_results, outcome),
            }
            if outcome in event_results.failed_runs
            else {}
        )
        results = {
            "fault": str(outcome.injected_fault) if outcome.injected_fault else None,
            "reasons": reasons,
            "digest": outcome.digest,
            "switchRestarts": serialize_restarts(outcome.switch_restarts),
        }
        skipped = {"notApplied": list(outcome.unsupported_objects), "webhooksNotCalled": list(outcome.webhooks)}
        skipped["notSimulated"] = list(outcome.unsupported_changes)
        return {**results, "refused": list(outcome.denied_requests), **skipped, **failure_details}

    events = [
        {
            "event": result.name,
            "verdict": VERDICTS_BY_EXIT_CODE[_event_exit_code(result)],
            "alone": run_data(result, result.run_without_controller),
            "runs": [run_data(result, outcome) for outcome in (result.fault_free, *result.hurt)],
            "cause": result.causing_request
            and {
                "request": result.causing_request.what,
                "at": result.causing_request.at,
                "seen": result.failed_runs[0].state_by_change[result.causing_request.number],
            },
        }
        for result in results
    ]
    return {
        "apiVersion": "ovnswap/v1",
        "kind": "ControllerRuns",
        "controller": controller.command,
        "verdict": VERDICTS_BY_EXIT_CODE[code],
        "events": events,
    }
