"""Find the commands that the base of a pull request does not reach either."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from harness.cluster.procedure_names import ProcedureName
from harness.emulator.stubs import use_stubs
from harness.errors import BadInput
from harness.gate._scripts.program_lab import infer_program_lab
from harness.gate.branches import check_branches
from harness.gate.script_campaign import Script
from harness.gate.subject import Subject
from harness.rehearsal.case import Case
from harness.runbooks.lint.rules import NOT_REACHED


def list_unreached_commands(
    baseline: Subject, case: Case, should_stop: Callable[[], bool], *, execution_method: str
) -> tuple[str, ...]:
    """Return the text of each destructive command that ``baseline`` does not run, and of the calls that lead to it.

    ``case`` is the procedure's first fault-free case, and ``execution_method`` is the method it requires. The text of
    the base is not enough, because a pull request may move a command that used to run into a branch that never does.
    """
    if baseline.is_plan:
        return ()
    path, case, spec = Path(baseline.file), baseline.to_own_cluster(case), None
    try:
        with use_stubs(baseline.stubs):
            if baseline.procedure == ProcedureName.SCRIPT:
                script = Script(path, baseline.arguments, baseline.data, execution_method)
                spec = replace(infer_program_lab(baseline), versions=case.spec.versions)
            else:
                script = Script.from_procedure(path, baseline.data, baseline.verb)
            run = script.run(replace(case, spec=spec or case.spec), should_stop)
            report = check_branches(
                path,
                baseline.data,
                script.arguments,
                [run],
                spec,
                should_stop,
                execution_method=script.execution_method,
            )
    except BadInput:
        return ()
    if should_stop():  # An interrupted run leaves commands unreached that the base does run.
        return ()
    return tuple(finding.seen for finding in (*report.findings, *report.calls) if finding.rule == NOT_REACHED)
