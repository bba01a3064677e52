"""``ovnswap replay``: run a failed case of a rehearsal or a gate again, always in the simulator."""

from dataclasses import replace
from pathlib import Path

import click

from harness import __version__
from harness.cli.help_text import SectionCommand
from harness.cli.options.common import PATH, output_options
from harness.errors import BadInput
from harness.util.quoting import clean, word
lazy from harness.cli.commands.rehearse import exit_unless_passed, report_releases, run_once, run_script
lazy from harness.cli.options.stubs import select_stubs
lazy from harness.cli.output import check_writable, print_message
lazy from harness.cli.replay_records import ReplayRecord, digest_code, find_record
lazy from harness.cluster.procedure_names import ProcedureName
lazy from harness.gate.scripts import Script
lazy from harness.procedures.custom.python_procedure import PythonProcedure
lazy from harness.rehearsal.single_run import RunSummary


@click.command(cls=SectionCommand)
@click.argument("run_id", metavar="[ID]", default="")
@click.option("--report", type=PATH, metavar="DIR", help="Read the run from this report directory.")
@click.option(
    "--procedure",
    metavar="FILE|MODULE:FUNCTION",
    allow_from_autoenv=False,
    help="The script, document or Python procedure to run. With --report, no other code is run.",
)
@output_options("text", "json")
@click.pass_context
def replay(
    context: click.Context,
    /,
    run_id: str,
    report: Path | None,
    procedure: str | None,
    form: str,
    path: Path | None,
) -> None:
    """Run a failed case of a rehearsal or a gate again, and show its event log and its cause.

    ID is printed with each failure, and a unique prefix is enough. The default is the worst run of the last rehearsal
    or gate that had a failure. The run uses the recorded cluster in the simulator, and the current version of your
    script, document or Python procedure.

    Exit codes: 0 the run now passes, 1 it fails, 2 unknown or ambiguous ID, damaged record or missing code,
    7 inconclusive.
    """
    check_writable(path)
    record = find_record(run_id, report)
    case, is_script = record.case, record.case.request.procedure == ProcedureName.SCRIPT
    code = _select_code(record, procedure, report, needs_code=is_script or record.is_python)
    if record.is_python:
        case = replace(case, request=replace(case.request, function=PythonProcedure.from_argument(code)))
    elif is_script and not Path(code).is_file():
        raise BadInput(f"{code} not found", todo="change to the project's directory, or pass --procedure FILE")
    print_message(clean(f"replaying {record.id}: {code}, in the simulator"))
    report_releases(case.spec.versions)
    if record.code_digest and digest_code(case, code) != record.code_digest:
        if is_script or record.is_python:
            print_message(clean(f"note: {code} has changed since the run was recorded; this runs its current version"))
        else:
            print_message(clean(f"note: {code} is missing or has changed; this runs the recorded steps"))
    if is_script:
        arguments = replace(record.arguments, subject=code)
        select_stubs(context, arguments.stubs, [code])
        script = Script.from_selection(
            Path(code),
            arguments.arguments,
            verb=arguments.verb,
            node=arguments.node,
            uses_sandbox=arguments.uses_sandbox,
        )
        summary, exit_code = run_script(script, case, arguments, form=form, path=path)
        _compare_traces(record, summary)
        context.exit(exit_code)
    summary = run_once(case, "sim", record.arguments, form=form, path=path)
    _compare_traces(record, summary)
    exit_unless_passed(context, summary)


def _select_code(record: ReplayRecord, procedure: str | None, report: Path | None, *, needs_code: bool) -> str:
    """Return the name of the tested code. A report can come from anywhere, so it never selects the code to run."""
    if procedure and not needs_code:
        raise BadInput("--procedure has no effect on this run", why="its record has the plan", todo="remove the option")
    if needs_code and report is not None and not procedure:
        raise BadInput(
            f"this run needs the code of {record.code}",
            why="a report cannot select the code to run",
            todo=f"if that is your procedure, add --procedure {word(record.code)}",
        )
    return procedure or record.code


def _compare_traces(record: ReplayRecord, summary: RunSummary) -> None:
    if summary.digest == record.trace:
        print_message("the trace is the same as the recorded one")
        return
    message = "note: the trace differs from the recorded one"
    if record.release != __version__:
        message += f" (recorded with ovnswap {record.release}; this is {__version__})"
    print_message(clean(message))
