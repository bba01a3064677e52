"""Decide for each failed run of a script or runbook whether it is exempt from failing the gate."""

from collections.abc import Callable
from pathlib import Path

from harness.gate.exemptions import CANNOT_RESUME, find_pair_exemption, is_stuck_pair
from harness.gate.scripts import SCRIPT_REQUEST, Script
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.control_run import is_same_failure
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict
from harness.runbooks.execution.result import INTERPRETED

_IDLE_SCRIPT = Script(Path("control.sh"), data=b"#!/bin/bash\nsleep 1\n", execution_method=INTERPRETED)


class ScriptExemptions:
    """The exemption check for scripts and runbooks. Its control run is a script that changes nothing.

    ``has_stopped`` returns whether the script exited with an error or kept waiting in a case, and may leave its change
    incomplete.
    """

    def __init__(self, should_stop: Callable[[], bool], has_stopped: Callable[[Case], bool] = lambda _: False) -> None:
        self._should_stop, self._has_stopped = should_stop, has_stopped
        self._controls: dict[Case, RunSummary] = {}

    def __call__(self, stage: str, run: RunSummary) -> str:
        if is_stuck_pair(stage, run):
            return find_pair_exemption(run, map(self._run_control, [run.case]))
        if len(run.case.planned_faults) != 1 or not run.has_failed:
            return ""
        # A run that loses rows, or in which the script causes a quorum loss, is unsafe instead of stuck.
        is_intact = run.verdict is Verdict.STUCK and not run.ends_without_quorum
        if is_intact and run.case.planned_faults[0].node and self._has_stopped(run.case):
            return CANNOT_RESUME
        control = self._run_control(run.case)
        if control.has_failed and is_same_failure(run, control):
            fault_name = run.case.planned_faults[0].fault_name
            return f"{fault_name} causes the same failure in the initial cluster without a procedure"
        return ""

    def _run_control(self, case: Case) -> RunSummary:
        planned_faults = tuple(
            PlannedFault(0, Position.BEFORE, fault.fault_name, fault.node) for fault in case.planned_faults
        )
        control = Case(SCRIPT_REQUEST, case.spec, planned_faults, moved=case.moved)
        if control not in self._controls:
            self._controls[control] = _IDLE_SCRIPT.run(control, self._should_stop).summary(control)
        return self._controls[control]
