"""Run a base that is a runbook or a program, and compare its commands with those of the procedure under test."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

from harness.cluster.spec import ClusterSpec
from harness.emulator.stubs import use_stubs
from harness.errors import BadInput
from harness.gate.baselines.case_mapping import (
    change_lab,
    list_affected_nodes,
    map_faults,
    pair_nodes,
    rename_affected_nodes,
)
from harness.gate.baselines.command_changes import compare_commands
from harness.gate.baselines.runner import BaseRunner, Placements, is_script_case
from harness.gate.baselines.step_changes import StepChanges
from harness.gate.branches import check_branches
from harness.gate.script_change import create_script_controls
from harness.gate.scripts import SCRIPT_REQUEST, Script, infer_program_lab, require_changes, require_lab_dependencies
from harness.gate.subject import KUBECTL_SECONDS, Subject, UnusableBaseline
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.worker_pool import campaign, never
from harness.runbooks.execution.result import ScriptRun
from harness.runbooks.lint.rules import NOT_REACHED
from harness.util.signals import Halted, allow_interruption

type RunLookup = Callable[[Case], ScriptRun]
"""A function that returns the run of the script under test for a fault-free case."""


class ScriptBaseline(BaseRunner):
    """The runner for a base that runs as ``script``. ``find_run`` is None if the procedure under test is a plan."""

    def __init__(self, baseline: Subject, script: Script, find_run: RunLookup | None) -> None:
        super().__init__(baseline)
        self._script, self._find_run = script, find_run
        self._fault_free_runs: dict[Case, ScriptRun] = {}
        self._controls = create_script_controls(lambda case: self._run_without_faults(case, never))

    def compare_changes(self, cases: Sequence[Case], path: Path, should_stop: Callable[[], bool]) -> StepChanges:
        """Compare the commands of the script ``path`` with the base's, on the first of ``cases`` that both run.

        Raise :class:`UnusableBaseline` if the base applies to none of these fault-free cases.
        """
        assert self._find_run is not None, "the procedure must be a script"
        obstacles = []
        for case in cases:
            try:
                (own,) = self.translate(case, should_stop)
                base_run = self._run_without_faults(own, should_stop)
                self._require_usable(base_run, should_stop)
            except BadInput as error:
                obstacles.append(error.seen)
            else:
                return compare_commands(base_run, self._find_run(case), self._script.path, path)
        raise UnusableBaseline.because(self.baseline, obstacles[0])

    def list_unreached_commands(self, case: Case, should_stop: Callable[[], bool]) -> tuple[str, ...]:
        """Return the text of each destructive command that the base does not run, and of the calls that lead to it.

        ``case`` is the procedure's first fault-free case. The text of the base is not enough, because a pull request
        may move a command that used to run into a branch that never does.
        """
        script = self._script
        try:
            (own,) = self.translate(case, should_stop)
            with use_stubs(script.stubs):
                report = check_branches(
                    script.path,
                    self.baseline.data,
                    script.arguments,
                    [self._run_without_faults(own, should_stop)],
                    None if script.home else own.spec,
                    should_stop,
                    execution_method=script.execution_method,
                )
        except BadInput:
            return ()
        if should_stop():  # An interrupted run leaves commands unreached that the base does run.
            return ()
        return tuple(finding.seen for finding in (*report.findings, *report.calls) if finding.rule == NOT_REACHED)

    def _require_usable(self, run: ScriptRun, should_stop: Callable[[], bool]) -> None:
        """Raise :class:`BadInput` if the fault-free ``run`` shows that the lab cannot test the base."""

    def _place_faults(
        self, faults: Sequence[PlannedFault], case: Case, own: Case, should_stop: Callable[[], bool]
    ) -> Placements:
        assert self._find_run is not None, "the procedure must be a script"
        # A script's faults are placed at its changes, so the fault-free runs of both versions show where they belong.
        runs = self._find_run(case), self._run_without_faults(own, should_stop)
        changes, base_changes = ([change.what for change in run.changes] for run in runs)
        times = [change.at for change in runs[0].changes]
        return map_faults(faults, changes, base_changes, first_step=0, times=times)

    def _run(self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]) -> Iterator[RunSummary]:
        known = self._fault_free_runs
        missing = [case for case in cases if case not in known]
        yield from (known[case].summary(case) for case in cases if case in known)
        # A killed worker must raise, because a missing run would look like a case that the base cannot run.
        for case, run in campaign(self._script.run, missing, jobs, should_stop, continue_after_error=False):
            if run is not None and not run.stopped:
                self._remember(case, run)
                yield self._judge_damage(run.summary(case))

    def _judge_damage(self, summary: RunSummary) -> RunSummary:
        """Fail a passed run whose damage is avoidable, so that a pull request can inherit that failure."""
        if not summary.has_failed and summary.damage.is_lasting:
            with suppress(Halted), allow_interruption():
                return self._controls.judge(summary)
        return summary

    def _run_without_faults(self, own: Case, should_stop: Callable[[], bool]) -> ScriptRun:
        run = self._fault_free_runs.get(own) or self._script.run(own, should_stop)
        self._remember(own, run)
        return run

    def _remember(self, own: Case, run: ScriptRun) -> None:
        if not own.planned_faults and not run.stopped:
            self._fault_free_runs[own] = run


class RunbookBaseline(ScriptBaseline):
    """The runner for a base that is a parsed runbook. It is adapted to the cluster and the target node of each case."""

    def __init__(self, baseline: Subject, find_run: RunLookup | None = None) -> None:
        with use_stubs(baseline.stubs):
            script = Script.from_procedure(Path(baseline.file), baseline.data, baseline.verb)
        super().__init__(baseline, script, find_run)

    def _bind(self, case: Case) -> Case:
        with closing(open_lab(case)) as lab:
            self.baseline.bind(lab.view(), case.request.node)  # This fails if the base does not apply to the cluster.
        if is_script_case(case):
            return case
        request = replace(SCRIPT_REQUEST, node=case.request.node)
        # For a script, a pace of 0 would select the default pause.
        return replace(case, request=request, export=None, pace=max(case.pace, KUBECTL_SECONDS))


class ProgramBaseline(ScriptBaseline):
    """The runner for a base that is a program. It runs as written, so its lab has the nodes that it names.

    ``lab`` is the lab of the program under test. ``execution_method`` is the method that this program requires, which
    keeps the timing of both versions comparable.
    """

    def __init__(self, baseline: Subject, lab: ClusterSpec, *, find_run: RunLookup, execution_method: str = "") -> None:
        script = Script(Path(baseline.file), baseline.arguments, baseline.data, execution_method, stubs=baseline.stubs)
        super().__init__(baseline, script, find_run)
        try:
            with use_stubs(baseline.stubs):
                self._lab, self._own_lab = lab, infer_program_lab(baseline)
        except BadInput as error:
            raise UnusableBaseline.because(baseline, error.seen) from error

    @property
    def has_other_addresses(self) -> bool:
        """Whether the members of the two labs have different addresses."""
        own, other = ({*spec.addresses()[: spec.members]} for spec in (self._own_lab, self._lab))
        return own != other

    def _move_to_own_cluster(self, case: Case) -> Case:
        case, names = super()._move_to_own_cluster(case), pair_nodes(self._lab, self._own_lab)
        # The faults that a lab states are replaced by those of the base's lab, so they need no counterpart.
        hazards = tuple(fault for fault in case.spec.begin if fault not in self._lab.begin)
        case = replace(case, spec=replace(case.spec, begin=hazards))
        if missing := [node for node in list_affected_nodes(case) if node not in names]:
            raise BadInput(f"the base's lab has no counterpart of the node {missing[0]}")
        return change_lab(rename_affected_nodes(case, names), replace(self._lab, begin=()), self._own_lab)

    def _bind(self, case: Case) -> Case:
        return case  # The case of a program does not name its file.

    def _require_usable(self, run: ScriptRun, should_stop: Callable[[], bool]) -> None:
        if not should_stop():
            require_changes(self._script.path, run)
            require_lab_dependencies(self.baseline, run)
