"""Decide whether ``ovnswap rehearse`` executes the text of an export, and report it if only the steps are tested."""

from contextlib import closing
from dataclasses import replace

lazy from harness.cli.inputs.runbooks import SelectedRunbook
lazy from harness.cli.output import print_message
lazy from harness.gate.subject import translate_plan
lazy from harness.rehearsal import single_run
lazy from harness.rehearsal.campaign import BaselineFailed
lazy from harness.rehearsal.case import Case
lazy from harness.rehearsal.lab_setup import open_lab
lazy from harness.rehearsal.replay import replay_case
lazy from harness.rehearsal.single_run import RunSummary
lazy from harness.rehearsal.verdict import Verdict
lazy from harness.runbooks.execution.exports.operators import UnsupportedExport
lazy from harness.runbooks.execution.exports.text import ExportedText
lazy from harness.runbooks.reader import read_saved_plan


def add_export(case: Case, selected: SelectedRunbook, backend: str) -> Case:
    """Return ``case`` with the text of the file ``selected``, if it is an export and the backend can execute it."""
    saved = None if selected.plan else read_saved_plan(selected.content, selected.name)
    if saved is None:
        return case
    if backend != "sim":
        return remove_export(case, selected.name, "its text can be executed only with --backend sim")
    original, lines = saved
    plan = original
    if selected.node:
        with closing(open_lab(Case(case.request, case.spec))) as lab:
            plan = translate_plan(original, lab.view(), selected.node)
    text = selected.content.decode()
    return replace(case, export=ExportedText(selected.name, text, original, lines, plan, case.spec.members))


def remove_export(case: Case, name: str, reason: str) -> Case:
    """Return ``case`` without its export, and print that the file ``name`` itself is not tested."""
    print_message(f"note: {name} is not executed; this tests only its steps, as ovnswap apply runs them ({reason})")
    return replace(case, export=None)


def run_once(case: Case) -> RunSummary:
    """Run a case with an export. Run its steps instead if the lab cannot execute the text."""
    assert case.export is not None
    try:
        return replay_case(case)
    except UnsupportedExport as error:
        summary = replay_case(remove_export(case, case.export.name, f"{error.seen}: {error.why}"))
        return replace(summary, skipped_command=f"{case.export.name}: {error.why}")


def check_export(case: Case) -> Case:
    """Run the export of ``case`` without faults. Return the case without the export if the lab cannot execute it.

    After a fault, the operator may finish the change with ovnswap, so an export that always stops would pass. Raise
    :class:`BaselineFailed` for such an export.
    """
    assert case.export is not None
    try:
        summary = single_run.run(case)
    except UnsupportedExport as error:
        return remove_export(case, case.export.name, f"{error.seen}: {error.why}")
    # An unsafe text that completes the change is rehearsed, so that the report shows its failures and their replays.
    if summary.verdict not in (Verdict.DONE, Verdict.UNSAFE) or summary.ends != ("done",):
        reason = next(iter(summary.reasons), "the text did not complete the change by itself")
        raise BaselineFailed(
            f"{case.export.name} failed without any injected fault, so no faults were tried",
            why=reason,
        )
    return case
