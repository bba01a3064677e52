"""The events of a script's run, in the form in which the failures of a plan are explained."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from harness.cluster.event_tags import Event
from harness.cluster.faults import Fault
from harness.emulator.kube.requests import RecordedRequest
from harness.invariants._procedure.quorum import WorstMargin
from harness.runbooks.execution.plan_executor import PLAN_CLIENT
from harness.runner.explain.causes import CauseFinder
from harness.runner.explain.trace import Change
from harness.runner.session import Observer


class ScriptEvidence(CauseFinder):
    """The evidence of a finished script run that ``observer`` has traced. The script's lines take the place of steps.

    ``requests`` are the script's changes, and ``calls`` are all of its commands. ``numbers`` maps the index of each
    traced action to the number of the request that made it. ``faults`` are the injected faults.
    ``delayed_actions`` are the indexes of the stops that a ``shutdown`` command scheduled. Unlike the observer, this
    object can be sent to another process.
    """

    def __init__(
        self,
        observer: Observer,
        requests: Sequence[RecordedRequest],
        numbers: Mapping[int, int],
        *,
        calls: Sequence[RecordedRequest],
        faults: Collection[Fault],
        delayed_actions: Collection[int] = (),
    ) -> None:
        assert observer.trace is not None, "the run must have been traced"
        self.requests, self.calls = requests, calls
        self.changes = observer.trace.changes
        self.samples = observer.monitor.get_property(WorstMargin).samples
        self.end = observer.lab.view()
        self._numbers = numbers
        self._delayed = [self.changes[index] for index in sorted(delayed_actions)]
        super().__init__(
            observer.lab, observer.trace, self.samples, self.end, is_injected=lambda fault: fault in faults
        )

    def find_request(self, change: Change | None) -> RecordedRequest | None:
        """Return the request that made ``change``, or None if the script did not make it."""
        for index, number in self._numbers.items():
            if self.changes[index] is change:
                return self.requests[number - 1]
        return None

    def is_delayed(self, change: Change | None) -> bool:
        """Return whether ``change`` is a stop that a ``shutdown`` command scheduled for later."""
        return any(delayed is change for delayed in self._delayed)

    def list_ineffective_requests(self) -> list[RecordedRequest]:
        """Return the requests that changed no member, workload, label or database file."""
        effective = set(self._numbers.values())
        return [request for request in self.requests if request.number not in effective]

    def describe(self, change: Change) -> Event:
        request = self.find_request(change)
        if request is not None and self.is_delayed(change):
            where = f" of line {request.line}" if request.line else ""
            return Event(change.action.at, f"the pending shutdown{where} stopped {change.action.arguments[0]}")
        return super().describe(change) if request is None else Event(request.at, describe_change(request))


def describe_change(request: RecordedRequest) -> str:
    """Describe a change, including its source line if known."""
    where = f"line {request.line}{request.file and f' of {request.file}'}: " if request.line else ""
    if request.client_name == PLAN_CLIENT:
        return f"{where}{PLAN_CLIENT}, change {request.number:02}: {request.what}"
    return where + (request.typed or f"{request.what} by {request.client_name}")
