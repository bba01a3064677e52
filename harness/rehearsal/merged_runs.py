"""Speed up runs that reach the same state by sharing the rest of the run.

Many steps take no simulated time, so several injection points are at the same instant. A fault at each of them often
leaves the same state when the operator next waits. Only the first of those runs continues. The others end there, and
take its result.
"""

import pickle
import zlib
from collections.abc import Iterable
from dataclasses import dataclass, replace

from harness.cluster.procedure_names import ProcedureName
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults import catalogue
from harness.rehearsal.faults.catalogue import OperatorFault
from harness.rehearsal.single_run import RunState, RunSummary, Trace

MAX_ENDINGS = 20_000
"""The maximum number of results that are kept, at a few KiB each. A rehearsal with one schedule needs about 2,500."""

_PASSIVE_OPERATOR_FAULTS = (OperatorFault.LOST_ANSWER, OperatorFault.LOST_EXEC, OperatorFault.LOCK, OperatorFault.CLOCK)
"""The faults that do nothing until the operator's next call, and do not change the cluster."""


def can_merge(case: Case) -> bool:
    """Return whether the fingerprint of a state covers everything that decides the rest of a run of ``case``.

    It does not cover the variables of a user's code or of a script, or the actions of other operators. It also omits
    the address lists that the runner remembers in order to detect a revert. A run in which automation has already sent
    a kick gets no fingerprint.
    """
    if len(case.planned_faults) != 1 or case.export is not None or case.request.procedure != ProcedureName.GUARDED:
        return False
    (planned,) = case.planned_faults
    fault = catalogue.get_fault(planned.fault_name)
    return (
        planned.position in (Position.BEFORE, Position.DURING)
        and fault.operator_fault in (None, OperatorFault.KICKS, *_PASSIVE_OPERATOR_FAULTS)
        and fault not in catalogue.MISCONFIGURATIONS
    )


@dataclass(frozen=True, slots=True)
class Ending:
    """The result of a run that passed through ``state``."""

    state: RunState
    summary: RunSummary
    packed_trace: bytes

    @classmethod
    def of(cls, state: RunState, summary: RunSummary, trace: Trace, *, has_checked_quorum_loss: bool) -> Ending:
        if not has_checked_quorum_loss:  # Only the blame for a quorum loss depends on which outages were ignored.
            state = replace(state, ignored_outages=None)
        return cls(state, summary, zlib.compress(pickle.dumps(trace), level=1))

    def summarize(self, case: Case, trace: Trace, cpu: float) -> RunSummary:
        """Return the summary of ``case``, whose run has reached the same state with the given ``trace``."""
        finished: Trace = pickle.loads(zlib.decompress(self.packed_trace))
        # The traces differ only in the position of the fault among the events that both runs have already logged.
        events = [*trace.events, *finished.events[len(trace.events) :]]
        return replace(self.summary, case=case, digest=replace(finished, events=events).digest, cpu=cpu)


class KnownEndings:
    """The results of earlier runs, by their fault and the state that it left."""

    def __init__(self) -> None:
        self._by_fault: dict[Case, tuple[Case, dict[RunState, Ending]]] = {}
        self._count = 0

    def add(self, ending: Ending) -> None:
        if self._count >= MAX_ENDINGS:
            return
        key = _without_injection_point(ending.summary.case)
        shared_case, endings = self._by_fault.setdefault(key, (key, {}))
        # Each result from a worker has its own copy of the case, which can contain a whole plan.
        endings[ending.state] = replace(ending, summary=replace(ending.summary, case=shared_case))
        self._count += 1

    def find(self, case: Case, state: RunState) -> Ending | None:
        _, endings = self._by_fault.get(_without_injection_point(case), (case, {}))
        return endings.get(state) or endings.get(replace(state, ignored_outages=None))

    def select(self, cases: Iterable[Case]) -> KnownEndings:
        """Return a copy with only the results that ``cases`` can use, to send it to a worker."""
        selected = KnownEndings()
        for key in map(_without_injection_point, filter(can_merge, cases)):
            if key in self._by_fault:
                shared_case, endings = self._by_fault[key]
                selected._by_fault[key] = shared_case, dict(endings)
        return selected


def _without_injection_point(case: Case) -> Case:
    (planned,) = case.planned_faults
    return replace(case, planned_faults=(PlannedFault(0, Position.BEFORE, planned.fault_name, planned.node),))
