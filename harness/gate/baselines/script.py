"""Run a baseline that is a runbook or a program on the cases of the procedure under test."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from functools import cache
from pathlib import Path

from harness.cluster.procedure_names import ProcedureName
from harness.emulator.stubs import use_stubs
from harness.errors import BadInput
from harness.gate import script_campaign
from harness.gate.baselines.case_mapping import group_cases, map_faults
from harness.gate.baselines.command_changes import compare_commands
from harness.gate.baselines.step_changes import StepChanges
from harness.gate.script_campaign import SCRIPT_REQUEST, Script, infer_program_lab
from harness.gate.script_evaluation import summarize_script_run
from harness.gate.subject import KUBECTL_SECONDS, Subject, UnusableBaseline
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.worker_pool import campaign
from harness.runbooks.execution.result import ScriptRun

RunLookup = Callable[[Case], ScriptRun]
"""A function that returns the run of the script under test for a fault-free case."""


class _ScriptBaseline:
    """Runs ``script`` on the cases of the procedure under test, which ``translate`` converts to its own cluster.

    A script's faults are placed at its changes, so the fault-free runs of both versions show where a fault belongs.
    ``find_run`` is None if the procedure is a plan. Only its fault-free cases are then repeated.
    """

    def __init__(self, script: Script, translate: Callable[[Case], Case], find_run: RunLookup | None) -> None:
        self._script, self._translate, self._find_run = script, translate, find_run
        self.fault_free_runs: dict[Case, ScriptRun] = {}

    def run_cases(
        self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]
    ) -> Iterator[tuple[Case, RunSummary]]:
        fault_free = {case: self._translate(replace(case, planned_faults=())) for case in cases}
        missing = [case for case in dict.fromkeys(fault_free.values()) if case not in self.fault_free_runs]
        self.fault_free_runs.update(self._run(missing, jobs, should_stop))
        with_faults: list[tuple[Case, Case]] = []
        for case, own in fault_free.items():
            if own not in self.fault_free_runs:
                continue
            if case.planned_faults:
                with_faults += [(mapped, case) for mapped in self._add_faults(own, case)]
            else:
                yield case, summarize_script_run(own, self.fault_free_runs[own])
        originals = group_cases(with_faults)
        for own, run in self._run(list(originals), jobs, should_stop):
            yield from ((case, summarize_script_run(own, run)) for case in originals[own])

    def run_without_faults(self, case: Case, should_stop: Callable[[], bool]) -> ScriptRun:
        """Run the baseline on the procedure's fault-free ``case``, and keep the result for :meth:`run_cases`."""
        own = self._translate(case)
        run = self._script.run(own, should_stop)
        if not run.stopped:
            self.fault_free_runs[own] = run
        return run

    def _add_faults(self, own: Case, case: Case) -> list[Case]:
        """Return the baseline's fault-free case ``own`` with each placement of the faults of ``case``."""
        nodes = dict(zip(case.spec.node_names(), own.spec.node_names(), strict=False))
        if self._find_run is None or own.spec.members != case.spec.members:
            return []
        faults = [replace(fault, node=nodes.get(fault.node, fault.node)) for fault in case.planned_faults]
        new, old = self._find_run(replace(case, planned_faults=())), self.fault_free_runs[own]
        times = [change.at for change in new.changes]
        placements = map_faults(faults, _identify_changes(new), _identify_changes(old), first_step=0, times=times)
        return [replace(own, planned_faults=planned_faults) for planned_faults in placements]

    def _run(
        self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]
    ) -> Iterator[tuple[Case, ScriptRun]]:
        for case, result in campaign(self._script.run, cases, jobs, should_stop):
            if result is not None and not result.stopped:
                yield case, result


class RunbookBaseline:
    """The runner for a baseline that is a parsed runbook."""

    def __init__(self, baseline: Subject, find_run: RunLookup | None = None) -> None:
        self._baseline, self._find_run = baseline, find_run
        with use_stubs(baseline.stubs):
            script = Script.from_procedure(Path(baseline.file), baseline.data, baseline.verb)
        self._runs = _ScriptBaseline(script, lambda case: _to_script_case(baseline.to_own_cluster(case)), find_run)

    def __call__(
        self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]
    ) -> Iterator[tuple[Case, RunSummary]]:
        applies_to = cache(self._applies_to)
        return self._runs.run_cases(
            [case for case in cases if applies_to(replace(case, planned_faults=()))], jobs, should_stop
        )

    def compare_changes(self, cases: Sequence[Case], path: Path, should_stop: Callable[[], bool]) -> StepChanges:
        """Compare the commands of the runbook ``path`` with the baseline's, on the first of ``cases`` that both run.

        Raise :class:`UnusableBaseline` if the baseline applies to none of these fault-free cases.
        """
        assert self._find_run is not None, "the procedure must be a runbook"
        case = next(filter(self._applies_to, cases), None)
        if case is None:
            raise UnusableBaseline.because(self._baseline, self._find_obstacle(cases[0]))
        old = self._runs.run_without_faults(case, should_stop)
        return compare_commands(old, self._find_run(case), Path(self._baseline.file), path)

    def _applies_to(self, case: Case) -> bool:
        return not self._find_obstacle(case)

    def _find_obstacle(self, case: Case) -> str:
        """Return the reason why the baseline does not apply to the cluster of ``case``, or ""."""
        try:
            with closing(open_lab(self._baseline.to_own_cluster(case))) as lab:
                self._baseline.bind(lab.view(), case.request.node)
        except BadInput as error:
            return error.seen
        return ""


class ProgramBaseline:
    """The runner for a baseline that is a program.

    The constructor runs the procedure's first case ``case``, and raises :class:`UnusableBaseline` if that fails to
    test the baseline. ``execution_method`` is the method that the procedure requires, which keeps their timing
    comparable.
    """

    def __init__(
        self,
        baseline: Subject,
        case: Case,
        should_stop: Callable[[], bool],
        *,
        find_run: RunLookup,
        execution_method: str = "",
    ) -> None:
        self._baseline = baseline
        self._script = Script(
            Path(baseline.file), baseline.arguments, baseline.data, execution_method, stubs=baseline.stubs
        )
        try:
            with use_stubs(baseline.stubs):
                self._spec = infer_program_lab(baseline)
            self._first = self._script.run(self._translate(case), should_stop)
            if not should_stop():
                script_campaign.require_changes(self._script.path, self._first)
                script_campaign.require_lab_dependencies(baseline, self._first)
        except BadInput as error:
            raise UnusableBaseline.because(baseline, error.seen) from error
        self._runs = _ScriptBaseline(self._script, self._translate, find_run)
        self._runs.fault_free_runs[self._translate(case)] = self._first

    def __call__(
        self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]
    ) -> Iterator[tuple[Case, RunSummary]]:
        return self._runs.run_cases(cases, jobs, should_stop)

    def _translate(self, case: Case) -> Case:
        """Return ``case``, but on the baseline's own nodes if it was written for other nodes."""
        case = self._baseline.to_own_cluster(case)
        if self._spec.node_names() == case.spec.node_names():
            return replace(case, spec=replace(self._spec, versions=case.spec.versions, begin=case.spec.begin))
        return replace(case, spec=replace(self._spec, versions=case.spec.versions))

    def has_other_addresses(self, case: Case) -> bool:
        """Return whether the baseline's lab has other member addresses than that of ``case``."""
        own, other = ({*spec.addresses()[: spec.members]} for spec in (self._spec, case.spec))
        return own != other

    def compare_changes(self, run: ScriptRun, path: Path) -> StepChanges:
        """Compare the commands in ``run``, the first run of the program ``path``, with those of the baseline."""
        return compare_commands(self._first, run, self._script.path, path)


def _to_script_case(case: Case) -> Case:
    if case.request.procedure == ProcedureName.SCRIPT:
        return case
    # For a script, a pace of 0 would select the default pause.
    request = replace(SCRIPT_REQUEST, node=case.request.node)
    return replace(case, request=request, pace=max(case.pace, KUBECTL_SECONDS))


def _identify_changes(run: ScriptRun) -> list[str]:
    return [change.what for change in run.changes]
