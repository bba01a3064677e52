"""Run a procedure's base on the very same cases as the procedure.

:meth:`BaseRunner.translate` starts from the procedure's case, and changes only the settings that the base states, the
procedure, and the step numbers of the faults. Any other field of a case therefore reaches the base unchanged.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import cache

from harness.cluster.procedure_names import ProcedureName
from harness.errors import BadInput
from harness.gate.baselines.case_mapping import map_faults
from harness.gate.exemptions import GateJudge
from harness.gate.stages import READING_SECONDS
from harness.gate.subject import Subject
from harness.procedures.mutations import make_step_keys
from harness.procedures.request import build_plan
from harness.rehearsal import worker_pool
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict
from harness.util.signals import Halted, allow_interruption

type Placements = list[tuple[PlannedFault, ...]]
"""The positions in the base that the faults of one case can have."""


class BaseRunner(ABC):
    """Runs ``baseline`` on the cases of the procedure under test. A subclass knows how to run one kind of base."""

    def __init__(self, baseline: Subject) -> None:
        self.baseline = baseline

    def __call__(
        self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]
    ) -> Iterator[tuple[Case, RunSummary]]:
        """Yield each of ``cases`` with the base's run. Omit the cases that the base cannot run, and its exempt runs.

        A case has several runs if its fault has no exact position in the base.
        """
        originals: dict[Case, list[Case]] = {}
        for case in cases:
            with suppress(BadInput):
                for translated in self.translate(case, should_stop):
                    originals.setdefault(translated, []).append(case)
        for summary in self._run(list(originals), jobs, should_stop):
            yield from ((case, summary) for case in originals[summary.case])

    def translate(self, case: Case, should_stop: Callable[[], bool]) -> list[Case]:
        """Return the base's cases for ``case``. Raise :class:`BadInput` if the base does not apply to its cluster."""
        moved = self._move_to_own_cluster(case)
        own = self._bind(replace(moved, planned_faults=()))
        if not case.planned_faults:
            return [own]
        if is_script_case(own) != is_script_case(case):
            return []  # A script's faults are placed at its changes, which do not correspond to the steps of a plan.
        if own.spec.members != case.spec.members:
            return []
        placements = self._place_faults(moved.planned_faults, replace(case, planned_faults=()), own, should_stop)
        return [replace(own, planned_faults=planned_faults) for planned_faults in placements]

    def _move_to_own_cluster(self, case: Case) -> Case:
        return self.baseline.to_own_cluster(case)

    @abstractmethod
    def _bind(self, case: Case) -> Case:
        """Return the fault-free ``case`` with the base as its procedure."""

    @abstractmethod
    def _place_faults(
        self, faults: Sequence[PlannedFault], case: Case, own: Case, should_stop: Callable[[], bool]
    ) -> Placements:
        """Renumber ``faults`` from the procedure's fault-free ``case`` to the base's counterpart ``own``."""

    @abstractmethod
    def _run(self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]) -> Iterator[RunSummary]:
        """Run the base's own ``cases``."""


class PlanBaseline(BaseRunner):
    """The runner for a base that is a plan or a Python procedure."""

    def __init__(self, baseline: Subject) -> None:
        super().__init__(baseline)
        self._judge = GateJudge()
        self._list_steps = cache(_list_step_keys)

    def _bind(self, case: Case) -> Case:
        with closing(open_lab(case)) as lab:
            view = lab.view()
            request = self.baseline.bind(view, case.request.node)
            export = self.baseline.bind_export(view, case.request.node, case)
            build_plan(request, view, lab.files)  # This fails if the base does not apply to the cluster.
        # For a script, a pace of 0 selects the default pause.
        pace = READING_SECONDS if is_script_case(case) and not case.pace else case.pace
        return replace(case, request=request, export=export, pace=pace)

    def _place_faults(
        self, faults: Sequence[PlannedFault], case: Case, own: Case, should_stop: Callable[[], bool]
    ) -> Placements:
        return map_faults(faults, self._list_steps(case), self._list_steps(own), first_step=1)

    def _run(self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]) -> Iterator[RunSummary]:
        for summary in worker_pool.run(cases, jobs, should_stop=should_stop):
            judged = summary
            with suppress(Halted), allow_interruption():
                judged = self._judge("faults", summary)
            if judged.verdict is not Verdict.LAID:
                yield judged


def is_script_case(case: Case) -> bool:
    return case.request.procedure == ProcedureName.SCRIPT


def _list_step_keys(case: Case) -> Sequence[str]:
    with closing(open_lab(case)) as lab:
        return make_step_keys(build_plan(case.request, lab.view(), lab.files))
