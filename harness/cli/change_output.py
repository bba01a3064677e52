"""Prompts, progress display and final output of the commands that apply, resume and abort a change."""

import contextlib
import sys
from dataclasses import replace
from pathlib import Path

import click

from harness.errors import BadInput, ExitCode, Interrupted
from harness.util.files import TextFiles
from harness.util.quoting import word
lazy from harness.cli.options.run_values import RunOptions
lazy from harness.cli.output import ReaderGone, can_redraw, print_message, progress_console, write, write_with_fallback
lazy from harness.cli.suggestions import add_cluster_arguments
lazy from harness.cluster import ClusterView
lazy from harness.executors.kube.executor import KubernetesExecutor
lazy from harness.operations.callbacks import Callbacks, Proposal
lazy from harness.operations.changes import ChangeResult, ResultKind
lazy from harness.operations.stop_control import RunControl
lazy from harness.procedures.plan import NoteTiming, Plan, select_tasks
lazy from harness.rehearsal.durations import estimate_durations
lazy from harness.report import json_data
lazy from harness.report.page import render
lazy from harness.report.plan_changes import list_changes
lazy from harness.report.plan_text import plan_lines
lazy from harness.report.run_live import LiveReporter, PlainReporter, Reporter
lazy from harness.report.run_outcome import RunOutcome, outcome_data, outcome_lines, outcome_page
lazy from harness.report.status_text import format_checklist
lazy from harness.util import limits


def terminal_callbacks(options: RunOptions) -> Callbacks:
    """Return the callbacks that print to stderr and prompt on the terminal."""

    def confirm_proposal(proposal: Proposal) -> bool:
        confirm(proposal.plan, proposal.executor, options.yes, proposal.until)  # This raises unless the user confirms.
        return True

    return Callbacks(
        confirm=confirm_proposal,
        on_message=print_message,
        confirm_step=confirm_step,
        create_reporter=create_reporter,
        read_receipt=read_receipt,
    )


def read_receipt(path: Path) -> str:
    """Read the rehearsal receipt (the saved result of ``rehearse``) from ``path``, or from stdin if it is ``-``."""
    return TextFiles().read(str(path), "--require-rehearsal", limits.RECEIPT)


def confirm(plan: Plan, executor: KubernetesExecutor, yes: bool, until: str = "") -> None:
    """Print the plan, and ask the user to confirm it by entering the node's name, unless ``yes`` is set.

    ``until`` describes the condition at which the run will stop early, if any. Raises :class:`BadInput` if stdin is not
    a terminal, and :class:`Interrupted` if the name does not match.
    """
    view = executor.view()
    durations = estimate_durations(plan, view)
    # The run's outcome lists the tasks that follow it.
    later_tasks = select_tasks(plan.tasks, NoteTiming.AFTER)
    shown = replace(plan, notes=tuple(note for note in plan.notes if note not in later_tasks))
    for line in plan_lines(shown, plan.forecast(view), durations=durations, changes=list_changes(plan, view)):
        print_message(line.text)
    if until:
        print_message(f"Not all of these steps will run. The run stops as soon as {until}.")
    # A plan that failed its preflight checks needs no confirmation, because the runner rejects it and reports why.
    if yes or plan.refusals:
        return
    node_names = [target.node for target in (plan.old, plan.new) if target is not None and not target.is_address_only]
    name = next(iter(node_names), plan.target.node)
    connection = executor.api.connection
    if not sys.stdin.isatty():
        why = "this changes a real cluster, and stdin is not a terminal"
        raise BadInput("not confirmed", why=why, todo="review the plan above, then add --yes")
    question = f"To apply this plan to {connection.context} ({connection.server}), type the node's name ({name})"
    if click.prompt(question, default="", show_default=False, err=True).strip() != name:
        raise Interrupted("not confirmed", why="nothing was changed", todo="rerun the command to try again")


def confirm_step(question: str) -> bool:
    """Ask whether to continue. A closed terminal counts as "no", so that the run still reaches a safe point."""
    try:
        return click.confirm(question, default=True, err=True)
    except OSError:
        return False
    except click.Abort as abort:  # click raises this for both Ctrl-C and the end of input.
        if isinstance(abort.__context__, EOFError):
            return False
        raise KeyboardInterrupt from None  # The runner stops immediately only for this exception.


def print_result(context: click.Context, result: ChangeResult, options: RunOptions) -> None:
    """Print the result of an operation, and exit with its code if it failed."""
    if result.kind is ResultKind.DRY_RUN:
        write(format_checklist(list(result.checks)), None)
        raise click.exceptions.Exit(result.exit_code)
    if result.kind is ResultKind.PLAN_RAN and result.outcome is not None:
        report_outcome(context, result.outcome, options)


def create_reporter(plan: Plan, control: RunControl, view: ClusterView, log: Path) -> Reporter:
    """Return a live display on a terminal, or a line-based reporter otherwise."""
    console = progress_console()
    if not can_redraw(console) or control.conditions.ask:  # A live display would overwrite prompts.
        return PlainReporter(print_message)
    completion_conditions = [step.done_when(view) for step in plan.steps]
    # A manual step has no usual duration, so the remaining time is unknown too.
    first_manual = next((index for index, step in enumerate(plan.steps) if step.manual), len(plan.steps))
    seconds = estimate_durations(plan, view).seconds[:first_manual]
    return LiveReporter(console, plan, control, seconds, completion_conditions, str(log))


def report_outcome(context: click.Context, outcome: RunOutcome, options: RunOptions) -> None:
    """Print a run's outcome and write the HTML report if requested. If the run failed, raise its error or exit."""
    text = (
        json_data.dump(outcome_data(outcome))
        if options.form == "json"
        else add_cluster_arguments("\n".join(outcome_lines(outcome)))
    )
    with contextlib.suppress(ReaderGone):  # A closed pipe must not hide the run's exit code.
        write_with_fallback(text, options.path, folds=options.form != "json")
    if options.report is not None:
        try:
            write(render(outcome_page(outcome, options.command)), options.report, is_private=True)
        except BadInput as error:
            print_message(
                f"note: {error.seen}; to create the report later: ovnswap history {word(outcome.journal)} --report "
                "FILE.html"
            )
    if outcome.error is not None:
        raise outcome.error
    if outcome.exit_code is not ExitCode.OK:
        problems = (*outcome.failures, *map(str, outcome.end.problems if outcome.end is not None else ()))
        summary = (
            "there was an outage"
            if outcome.end is None or problems[0] in outcome.quorum_loss_messages
            else "the final check failed"
        )
        print_message(f"ovnswap: failed: all steps completed, but {summary}: {problems[0]} -> ovnswap status")
        context.exit(outcome.exit_code)
