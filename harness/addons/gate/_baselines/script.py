"""Run a baseline that is a runbook or a program on the cases of the procedure under test."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from difflib import SequenceMatcher
from pathlib import Path

from harness.addons.gate import script_campaign
from harness.addons.gate._baselines.error import UnusableBaseline
from harness.addons.gate._baselines.step_changes import StepChanges
from harness.addons.gate._scripts.program_lab import infer_program_lab
from harness.addons.gate._scripts.summary import summarize_script_run
from harness.addons.gate.script_campaign import SCRIPT_REQUEST, Script
from harness.addons.gate.subject import KUBECTL_SECONDS, Subject
from harness.addons.runbooks.execution.script_run import ScriptRun, describe_change
from harness.cluster.procedure_names import ProcedureName
from harness.errors import BadInput
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.worker_pool import campaign


class RunbookBaseline:
    """The runner for a baseline that is a parsed runbook. It repeats only fault-free cases."""

    def __init__(self, baseline: Subject) -> None:
        self._baseline = baseline
        self._script = Script.from_procedure(Path(baseline.file), baseline.data, baseline.verb)

    def __call__(
        self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]
    ) -> Iterator[tuple[Case, RunSummary]]:
        originals = {_to_script_case(case): case for case in cases if not case.hits and self._applies_to(case)}
        return _run_script_cases(self._script, originals, jobs, should_stop)

    def _applies_to(self, case: Case) -> bool:
        try:
            with closing(open_lab(case)) as lab:
                self._baseline.bind(lab.view(), case.wanted.node)
        except BadInput:
            return False
        return True


class ProgramBaseline:
    """The runner for a baseline that is a program. It repeats only fault-free cases.

    The constructor runs the procedure's first case ``case``, and raises :class:`UnusableBaseline` if that fails to
    test the baseline. ``way`` is the procedure's required execution method, which keeps their timing comparable.
    """

    def __init__(self, baseline: Subject, case: Case, should_stop: Callable[[], bool], *, way: str = "") -> None:
        self._script = Script(Path(baseline.file), baseline.arguments, baseline.data, way)
        try:
            self._spec = infer_program_lab(baseline)
            self._first_case = case
            self._first = self._script.run(self._translate(case), should_stop)
            if not should_stop():
                script_campaign.require_changes(self._script.path, self._first)
                script_campaign.require_lab_dependencies(baseline, self._first)
        except BadInput as error:
            raise UnusableBaseline.because(baseline, error.seen) from error

    def __call__(
        self, cases: Sequence[Case], jobs: int, should_stop: Callable[[], bool]
    ) -> Iterator[tuple[Case, RunSummary]]:
        originals = {self._translate(case): case for case in cases if not case.hits and case != self._first_case}
        if self._first_case in cases:
            yield self._first_case, summarize_script_run(self._first_case, self._first)
        yield from _run_script_cases(self._script, originals, jobs, should_stop)

    def _translate(self, case: Case) -> Case:
        """Return ``case``, but on the baseline's own nodes if it was written for other nodes."""
        if self._spec.node_names() == case.spec.node_names():
            return replace(case, spec=replace(self._spec, versions=case.spec.versions, begin=case.spec.begin))
        return replace(case, spec=replace(self._spec, versions=case.spec.versions))

    def has_other_addresses(self, case: Case) -> bool:
        """Return whether the baseline's lab has other member addresses than that of ``case``."""
        own, other = ({*spec.addresses()[: spec.members]} for spec in (self._spec, case.spec))
        return own != other

    def compare_changes(self, run: ScriptRun) -> StepChanges:
        """Compare the cluster changes of the procedure's first run ``run`` with those of the baseline."""
        old, new = self._first.changes, run.changes
        matcher = SequenceMatcher(None, [change.what for change in old], [change.what for change in new], False)
        lines, numbers = list[str](), list[int]()
        for kind, old_start, old_end, new_start, new_end in matcher.get_opcodes():
            if kind == "equal":
                continue
            lines += [f"- baseline {describe_change(change)}" for change in old[old_start:old_end]]
            lines += [f"+ {describe_change(change)}" for change in new[new_start:new_end]]
            # A dropped change is represented by the change that follows the gap.
            numbers += range(new_start + 1, new_end + 1) or [min(new_start + 1, len(new))]
        return StepChanges(tuple(dict.fromkeys(lines)), (), tuple(numbers))


def _to_script_case(case: Case) -> Case:
    if case.wanted.procedure == ProcedureName.SCRIPT:
        return case
    # For a script, a pace of 0 would select the default pause.
    request = replace(SCRIPT_REQUEST, node=case.wanted.node)
    return replace(case, wanted=request, pace=max(case.pace, KUBECTL_SECONDS))


def _run_script_cases(
    script: Script, originals: Mapping[Case, Case], jobs: int, should_stop: Callable[[], bool]
) -> Iterator[tuple[Case, RunSummary]]:
    """Run ``script`` on each key of ``originals``, and yield the corresponding value with the run's summary."""
    for case, result in campaign(script.run, originals, jobs, should_stop):
        if result is not None and not result.stopped:
            yield originals[case], summarize_script_run(case, result)
