"""``ovnswap gate DIRECTORY`` and ``gate --base``: gate the selected procedures, and write one report for all."""

from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness.errors import BadInput, ExitCode, Inconclusive, OvnswapError
from harness.util.phrases import count_noun
from harness.util.quoting import quote_path
from harness.util.timeout import STUCK_ADVICE, Stuck
lazy from harness.cli.ending import finish
lazy from harness.cli.gate_output import REPORT_FILES, list_report_writers, save_failures
lazy from harness.cli.inputs.gate import load_job, supervise_gate
lazy from harness.cli.options.gate import GateOptions, OptionResolver, find_ignored_config, load_gate_config
lazy from harness.cli.output import make_directory, print_message
lazy from harness.cli.protected_files import check_different_files
lazy from harness.gate.base_commit import BaseCommit, list_untracked_files, open_merge_base
lazy from harness.gate.baselines.approvals import add_expired_approvals, read_approvals
lazy from harness.gate.changed_files import Selection, select_all_procedures, select_changed_procedures
lazy from harness.gate.directory_result import DirectoryResult
lazy from harness.gate.report.directory import (
    build_directory_page,
    format_directory_report,
    format_directory_summary,
    format_overall_verdict,
)
lazy from harness.gate.result import PASSED, GateResult
lazy from harness.gate.settings import GateSettings, PullRequest
lazy from harness.project.config import GateConfig


def gate_directory(arguments: Sequence[str], options: GateOptions, settings: GateSettings) -> ExitCode:
    """Gate the directory in ``arguments``, which defaults to the current one, and return the exit code."""
    mode = "a directory" if options.base_reference is None else "--base"
    options.reject_options(mode, "against", "controller", "mutants")
    if len(arguments) > 1:
        raise BadInput(f"cannot gate {arguments[1]} together with a directory", todo="pass only the directory")
    root = Path(arguments[0]) if arguments else Path()
    options = replace(options, verb=options.verb or "all")
    config = load_gate_config(options)
    if ignored := find_ignored_config(options, config, root):
        raise BadInput(
            f"{ignored} does not apply in the current directory",
            why="the procedures would be gated on another cluster",
            todo=f"run the gate from {quote_path(ignored.parent)}, or pass --config",
        )
    resolver = OptionResolver(options, config)
    with nullcontext() if options.base_reference is None else open_merge_base(options.base_reference) as base:
        selection = _select_all(root, config) if base is None else _select_changed(root, config, base, options)
        _prepare_outputs(selection, options)
        result = _run_selection(root, selection, resolver, settings=settings, base=base, dask=options.dask)
        return _finish_directory(result, options)


def _select_all(root: Path, config: GateConfig) -> Selection:
    selection = select_all_procedures(root, config, print_message)
    if not selection.procedures and not selection.errors:
        raise BadInput(f"no procedure found in {root}", todo="pass the directory that has your runbooks or scripts")
    return selection


def _select_changed(root: Path, config: GateConfig, base: BaseCommit, options: GateOptions) -> Selection:
    if root.is_file():
        raise BadInput(f"{root} is not a directory", todo="pass its directory, or compare one file with --against")
    if not root.exists() and not (base.directory / root).is_dir():  # A pull request may delete the directory.
        raise BadInput(f"{root} not found", todo="run the gate from the project's directory")
    if untracked := list_untracked_files(root):
        count = count_noun(len(untracked), "untracked file")
        print_message(f"note: {count} not compared, such as {untracked[0]} -> to gate a new procedure, run git add")
    return select_changed_procedures(root, config, base, cluster_files=options.froms, on_message=print_message)


def _prepare_outputs(selection: Selection, options: GateOptions) -> None:
    """Check that no output replaces a selected file. The other checks only know the files on the command line."""
    reports = [] if options.report is None else [options.report / name for name in REPORT_FILES]
    for output in filter(None, [options.path, options.job_summary, *reports]):
        for name in selection.procedures:
            check_different_files(output, Path(name))
    make_directory(options.report, REPORT_FILES)


def _run_selection(
    root: Path,
    selection: Selection,
    resolver: OptionResolver,
    *,
    settings: GateSettings,
    base: BaseCommit | None,
    dask: str | None,
) -> DirectoryResult:
    """Gate each selected procedure. An error in one procedure does not hide the verdicts of the others."""
    results, errors = list[GateResult](), dict[str, OvnswapError](selection.errors)
    pull_request = None if base is None else PullRequest(read_approvals(), base.directory)
    with supervise_gate(replace(settings, pull_request=pull_request), dask) as (supervised, stop):
        for name in selection.procedures:
            try:
                results += _gate_procedure(name, resolver, supervised, base=base)
            except OvnswapError as error:
                errors[name] = error
            except Stuck as stuck:  # The import of a Python procedure did not end.
                errors[name] = Inconclusive("timed out", why=str(stuck), todo=STUCK_ADVICE)
            if stop.signal_received:
                break
    if pull_request is not None:
        results = add_expired_approvals(results, pull_request)
    merge_base = None if base is None else base.short_id
    return DirectoryResult(str(root), merge_base, results, errors, is_interrupted=bool(stop.signal_received))


def _gate_procedure(
    name: str, resolver: OptionResolver, settings: GateSettings, *, base: BaseCommit | None
) -> list[GateResult]:
    """Gate ``name`` against its version in ``base``, or else as a new procedure if that version cannot run."""
    job = load_job(name, resolver)
    previous_name = None if base is None else base.find_previous_name(name)
    if base is None or previous_name is None:
        return job.run(settings)
    if Path(previous_name) != Path(name):
        print_message(f"{name} was renamed from {previous_name}")
    try:
        old_options = resolver.resolve_in_base(name, base.directory, previous_name)
        return job.with_base(base.locate(previous_name), old_options).run(settings)
    except OvnswapError as error:
        if error.exit_code != ExitCode.USAGE:
            raise
        # If the procedure itself has caused the error, this raises it again.
        results = job.run(settings)
        print_message(f"note: {name} was gated alone, because its version in {base.short_id} cannot run: {error}")
        return results


def _finish_directory(result: DirectoryResult, options: GateOptions) -> ExitCode:
    save_failures(result.results, options.report)
    writers = list_report_writers(
        options,
        format_report=partial(format_directory_report, result),
        format_summary=partial(format_directory_summary, result),
        build_page=partial(build_directory_page, result),
    )
    text = format_directory_report(result, options.form, details=options.details)
    # A short pass already has a fixed width.
    folds = options.form == "text" and (options.details or result.verdict != PASSED)
    code = finish(result.exit_code, text, options.path, folds=folds, writers=writers)
    if options.path is not None or options.report is not None or options.form not in ("text", "github"):
        print_message(format_overall_verdict(result))  # The log of a CI job must end with it in every format.
    return code
