"""Find out whether the guarded procedure avoids the damage that a fault does to another procedure for the same change.

The damage counts as avoidable only if the fault causes it at no injection point of the guarded plan, on any node.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace

from harness.cluster.procedure_names import ProcedureName
from harness.errors import BadInput, Refused
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run, worker_pool
from harness.rehearsal.case import Case
from harness.rehearsal.faults import catalogue
from harness.rehearsal.search import single_faults
from harness.rehearsal.single_run import RunSummary

type ChangeFinder = Callable[[Case], PlanRequest | None]
"""A function that returns the request for the guarded procedure that makes the change of a case, if there is one."""


def is_built_in_guarded(case: Case) -> bool:
    request = case.request
    return request.procedure == ProcedureName.GUARDED and not (request.given or case.mutation or case.export)


def find_planned_change(case: Case) -> PlanRequest:
    """Implement :data:`ChangeFinder` for a plan, whose request names its change."""
    return replace(case.request, procedure=ProcedureName.GUARDED, given=None, saved=None, function=None)


class GuardedReference:
    """The runs of the guarded procedure with single faults. They are made on demand, in this process."""

    def __init__(self, find_change: ChangeFinder = find_planned_change) -> None:
        self._find_change = find_change
        self._points: dict[Case, list[single_faults.InjectionPoint]] = {}
        self._results: dict[Case, RunSummary] = {}

    def is_available(self, case: Case) -> bool:
        """Return whether the guarded procedure can make the change of ``case``."""
        return self._find_guarded_case(case) is not None

    def run_same_fault(self, case: Case) -> Iterator[RunSummary]:
        """Yield the guarded procedure's runs with the only fault of ``case``. The caller may stop early."""
        guarded, (planned,) = self._find_guarded_case(case), case.planned_faults
        assert guarded is not None, "the caller must check is_available"
        fault, points = catalogue.get_fault(planned.fault_name), self._points[guarded]
        if single_run.is_permanent(planned):
            # The lasting effect of a lost node depends on the members that run, and not on the instant.
            points = list({(point.member_count, point.running_members): point for point in points}.values())
        cases = single_faults.pseudorandom_order(single_faults.single_faults(guarded, points, [fault]))
        # A procedure with the same steps has the same result at the same point, also with an unusual schedule.
        same_point = replace(case, request=guarded.request, mutation="", export=None, max_stall=None)
        cases = list(dict.fromkeys([same_point, *cases]))
        yield from [self._results[known] for known in cases if known in self._results]
        for summary in worker_pool.run([pending for pending in cases if pending not in self._results]):
            self._results[summary.case] = replace(summary, story=(), explanation=None)
            yield summary

    def _find_guarded_case(self, case: Case) -> Case | None:
        if (request := self._find_change(case)) is None:
            return None
        guarded = Case(request, case.spec, moved=case.moved)
        if guarded not in self._points:
            points = []
            with suppress(BadInput, Refused):
                points = single_faults.find_injection_points(guarded)
            self._points[guarded] = points
        return guarded if self._points[guarded] else None
