"""``ovnswap gate``: test runbooks and procedures, and pass or fail them before they are used on a cluster."""

import os
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from harness.cli.inputs import programs
from harness.cli.options.budget import depth_option, start_timeout
from harness.cli.options.common import (
    DIRECTORY,
    FILE,
    PATH,
    accept_option,
    details_option,
    from_option,
    max_stall_option,
    output_options,
    shared_option,
)
from harness.cli.options.stubs import load_stubs, stub_option
from harness.errors import BadInput, ExitCode
from harness.gate.baselines.read_files import APPROVALS_FILE
from harness.project.find import CONFIG_FILE
from harness.rehearsal.depth import QUICK_GATE_RUNS, Depth
from harness.util.decoding import preview_text
from harness.util.phrases import count_noun
from harness.util.signals import stop_on_signals
lazy from harness.cli.controller_gate import run_controller_gate
lazy from harness.cli.directory_gate import gate_directory
lazy from harness.cli.ending import ReportWriter, finish
lazy from harness.cli.gate_output import REPORT_FILES, list_report_writers, save_failures
lazy from harness.cli.inputs.files import is_existing_input
lazy from harness.cli.inputs.gate import GateInput, GateJob, build_program, load_job, load_subjects, supervise_gate
lazy from harness.cli.inputs.programs import read_file
lazy from harness.cli.old_reports import delete_old_reports
lazy from harness.cli.options.gate import GateOptions, OptionResolver, load_gate_config
lazy from harness.cli.output import ProgressPrinter, check_writable, make_directory, print_message
lazy from harness.cli.protected_files import check_not_protected
lazy from harness.cluster.procedure_names import ProcedureName
lazy from harness.emulator.stubs import use_stubs
lazy from harness.gate import corpus_stage
lazy from harness.gate.baselines.approvals import add_expired_approvals, read_approvals
lazy from harness.gate.controllers import campaign
lazy from harness.gate.controllers.controller import Controller
lazy from harness.gate.mutation import scoring, scripts
lazy from harness.gate.mutation.runs import MutantResult
lazy from harness.gate.report.github import format_annotations, format_job_summary, format_program_annotation
lazy from harness.gate.report.json_data import gate_data, overall_verdict
lazy from harness.gate.report.junit import format_junit
lazy from harness.gate.report.mutants import format_mutation_scores, mutants_data
lazy from harness.gate.report.page import gate_page
lazy from harness.gate.report.text import format_gate_report
lazy from harness.gate.result import (
    EXIT_CODES,
    INCONCLUSIVE,
    PASSED,
    ControllerReport,
    GateResult,
    overall_exit_code,
)
lazy from harness.gate.settings import CaseSelection, GateSettings, PullRequest, Shard
lazy from harness.gate.subject import Subject, match_built_in_procedures
lazy from harness.operations.settings import state_directory
lazy from harness.pasted.collect import is_cluster_file
lazy from harness.pasted.facts import gather_facts
lazy from harness.pasted.transcript import Text
lazy from harness.rehearsal.faults.catalogue import get_fault
lazy from harness.report import json_data
lazy from harness.runbooks import reader
lazy from harness.runbooks.formats.source_file import is_program, is_saved_plan, read_file_start
lazy from harness.util.output_files import write_atomically
lazy from harness.util.quoting import escape_log_line

_SELECTION_OPTIONS = ("faults", "shard", "dask")


@click.command(cls=programs.PassthroughCommand)
@click.argument("subjects", metavar="RUNBOOK|PLAN|PROCEDURE|DIR... [-- ARGUMENT...]", nargs=-1)
@click.option(
    "--base",
    "base_reference",
    metavar="REF",
    help="Gate the procedures in DIR (default: the current directory) that have changed since the merge base of this "
    "Git commit and HEAD, each against its version there.",
)
@click.option(
    "--against",
    metavar="BASE",
    help="Compare the steps and the runs with this runbook or procedure, and fail only if the result is worse. "
    f"To accept an intended difference, add the digest that the gate prints to ./{APPROVALS_FILE}.",
)
@click.option(
    "--node", default="", metavar="NAME", help="The target node, for a runbook written for a specific cluster."
)
@click.option(
    "--verb",
    type=click.Choice(("remove", "add", "replace", "repair", "recover", "all")),
    help="Test only this procedure. With `all`, test each procedure in the file. "
    "For MODULE:FUNCTION, the verb that it implements.",
)
@click.option(
    "--members",
    type=click.IntRange(1, 9),
    help="Test only this cluster size. Default: 3 and 5 members (2 and 4 before an add); "
    "for a script, 3 or the size in its text.",
)
@from_option
@click.option(
    "--config",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Read the cluster, and each procedure's arguments, size and stubs, from this file. Options override it. "
    f"Default: {CONFIG_FILE} in the current directory or its Git repository.",
)
@max_stall_option
@shared_option(
    "--kubernetes",
    metavar="RELEASE",
    help="Test only this Kubernetes release. Default: 1.36. A failure on older ones is a warning.",
)
@shared_option(
    "--kube-ovn",
    metavar="RELEASE",
    help="Test only this Kube-OVN release. Default: the newest examined release. A failure on others is a warning.",
)
@shared_option(
    "--ovs",
    metavar="RELEASE",
    help="Test only this OVS release. Default: the one that the Kube-OVN release ships.",
)
@depth_option(
    Depth.STANDARD,
    f"The fixed list of cases to run. standard injects each fault type at each step, quick is {QUICK_GATE_RUNS} runs "
    "of that list, and full runs every case.",
)
@click.option(
    "--runs",
    type=click.IntRange(1),
    metavar="N",
    help="After one fault-free run for each release and hazard, run only N cases of the list, "
    "of which two thirds are its first single faults.",
)
@click.option(
    "--time-budget",
    metavar="DURATION",
    callback=start_timeout,
    help="Timeout for the whole command, such as 30m. It does not select cases. Default: none.",
)
@click.option(
    "--faults",
    metavar="A,B",
    help="Inject only these fault types, which `ovnswap explain faults` lists. "
    "Default: all except those that no procedure survives.",
)
@click.option(
    "--shard",
    metavar="I/N",
    help="Run share I of N fixed shares of the cases, and give the verdict for that share. Use it in a CI matrix.",
)
@click.option("--dask", metavar="ADDRESS", help="Distribute the runs on a Dask cluster, such as tcp://SCHEDULER:8786.")
@click.option("--jobs", type=click.IntRange(1, 256), help="Number of worker processes. Default: one per CPU.")
@click.option(
    "--replays",
    type=click.IntRange(0, 99),
    default=1,
    show_default=True,
    help="Number of simulated runs to replay on real ovsdb-server processes.",
)
@click.option(
    "--time-scale",
    type=click.FloatRange(0.01, 10),
    default=0.1,
    show_default=True,
    help="Real seconds per cluster second in those replays.",
)
@click.option(
    "--corpus",
    type=PATH,
    metavar="DIR",
    help="Directory of known failures to test against. Default: scenarios/corpus if it exists, or else the "
    "built-in corpus.",
)
@click.option("--mutants", is_flag=True, help="Test the gate itself: inject bugs and count how many it detects.")
@click.option("--as-is", is_flag=True, help="Run each file as written, and never fill in its nodes or only analyze it.")
@click.option(
    "--controller",
    metavar="COMMAND",
    help="Test a controller that manages the membership while machines are added, removed or fail "
    "(see `ovnswap explain controllers`). The arguments are then event names from `ovnswap lab event`. "
    "Default: all events.",
)
@click.option(
    "--manifests",
    type=click.Path(exists=True, path_type=Path),
    metavar="PATH",
    help="With --controller: apply these manifests first. "
    "The controller gets the permissions, environment and files of the pod that they define.",
)
@click.option(
    "--fault",
    metavar="NAME@CHANGE|none",
    help="With --controller: inject only this fault. Copy its name from a report.",
)
@click.option(
    "--accept-stall",
    is_flag=True,
    help="Allow a plan or procedure to lose quorum temporarily while it restarts members. "
    "A plan that was saved with this option fails the gate without it.",
)
@accept_option
@stub_option
@click.option(
    "--strict",
    is_flag=True,
    help="Also fail on lint findings, on a failure on any default release, "
    "and if a script cannot resume after a fault.",
)
@click.option(
    "--sandbox",
    is_flag=True,
    help="Require the sandbox. If it is unavailable, exit with code 2 instead of only analyzing programs.",
)
@click.option(
    "--report",
    type=DIRECTORY,
    metavar="DIR",
    help="Write gate.txt, gate.html, gate.json, junit.xml, summary.md and replays.json to DIR, which is created "
    "if needed. With --mutants, write only gate.txt and gate.json.",
)
@click.option(
    "--summary",
    "job_summary",
    type=FILE,
    envvar="GITHUB_STEP_SUMMARY",
    metavar="FILE",
    help="Append a GitHub job summary to this file. Default: $GITHUB_STEP_SUMMARY.",
)
@output_options("text", "json", "junit", "github")
@details_option
@click.pass_context
def gate(context: click.Context, /, subjects: tuple[str, ...], **_: object) -> None:
    """Check whether each RUNBOOK, saved PLAN or PROCEDURE is safe to use.

    PROCEDURE is guarded, documented, one of their verbs (guarded:remove), or your own Python function as
    package.module:function. The function is imported from the current directory and runs without a sandbox.

    A directory DIR stands for all procedures below it and in ovnswap.toml, which get one overall verdict.

    The gate simulates each argument on the cluster that ovnswap.toml or the options state, or else on the newest
    examined releases. It runs a fixed list of cases: fault-free runs, random schedules, single faults and known
    failures. The most revealing faults run first. It then replays the worst run on real ovsdb-server processes. The
    runs decide, and lint only adds warnings.

    Documents and shell scripts are interpreted as written, with each ARGUMENT, on clusters that have the nodes they
    name. So are the files that `ovnswap plan` exports. Playbooks, Makefiles and Python programs run in a bubblewrap
    sandbox. Without one, they are only analyzed.

    With --base or --against, each failed case is repeated on the previous version. A failure that it has too is a
    warning, unless it loses writes.

    With --mutants, the gate injects one bug at a time, and counts the mutants that it fails in a short test. Add
    --against to measure it with a baseline. --runs N samples N mutants. The exit code is 1 if the gate fails fewer than
    95% of the non-equivalent mutants, which is usual without a baseline.

    Exit codes: 0 passed, 1 failed (a failed run, an unreadable line, or worse than BASE), 2 invalid input,
    7 inconclusive (a timeout, no effective fault, a failure that did not repeat, or a change to the cluster that was
    not simulated), 130 interrupted.
    """
    delete_old_reports(context.params["report"], REPORT_FILES)
    options = GateOptions.from_params(context.params | {"form": context.params["form"] or "text"})
    check_writable(options.path)
    if options.job_summary is not None:
        check_not_protected(options.job_summary)
    needs_subject = options.controller is None and options.base_reference is None
    if not subjects and needs_subject:
        raise click.MissingParameter(ctx=context, param=context.command.params[0])
    subjects, cluster_files = _split_arguments(subjects, needed=options.controller is None)
    options = replace(options, froms=(*options.froms, *cluster_files), arguments=context.meta[programs.ARGUMENTS])
    if options.controller is not None:
        options.reject_options("--controller", "stub")
    elif options.fault:
        raise BadInput("--fault has no effect without --controller", todo="to select fault types, use --faults")
    if options.as_is:
        options.reject_options("--as-is", "accept_stall", "node", "verb", "mutants")
    if options.base_reference is not None or (needs_subject and _is_directory_argument(subjects[0])):
        context.exit(gate_directory(subjects, options, _build_settings(options)))
    resolver = OptionResolver(options, load_gate_config(options))
    resolve = resolver.resolve
    if options.controller is not None:
        context.exit(_run_controller(options.controller, subjects, resolve("")))
    make_directory(options.report, REPORT_FILES)
    settings = _build_settings(options)
    if options.mutants:
        context.exit(run_mutation_tests(subjects, options, settings, resolve))
    context.exit(_run_gates([load_job(name, resolver) for name in subjects], options, settings))


def _is_directory_argument(name: str) -> bool:
    return os.path.isdir(name) and not match_built_in_procedures(name)


def _run_gates(jobs: Sequence[GateJob], options: GateOptions, settings: GateSettings) -> ExitCode:
    pull_request = PullRequest(read_approvals())
    if options.against is not None:
        settings = replace(settings, pull_request=pull_request)
    results: list[GateResult] = []
    with supervise_gate(settings, options.dask) as (supervised, stop):
        for job in jobs:
            results += job.run(supervised)
            # If the signal arrived between two jobs, the next one records it. Otherwise the reports would say "passed".
            if any(result.is_interrupted for result in results):
                break
    results = add_expired_approvals(results, pull_request)
    save_failures(results, options.report)
    verdict = overall_verdict(results)
    code = ExitCode.INTERRUPTED if stop.signal_received else EXIT_CODES[verdict]
    text = _format_results(results, [], options.form, details=options.details)
    # A short pass already has a fixed width.
    folds = options.form == "text" and (options.details or verdict != PASSED)
    return finish(code, text, options.path, folds=folds, writers=_list_writers(results, [], options))


def _build_settings(options: GateOptions) -> GateSettings:
    directory = options.corpus or corpus_stage.find_default_corpus()
    return GateSettings(
        depth=options.depth,
        budget=options.budget_seconds,
        runs=options.runs,
        jobs=options.jobs or os.cpu_count() or 1,
        corpus=corpus_stage.load_corpus(directory) if directory is not None else (),
        max_real_replays=options.replays,
        time_scale=options.time_scale,
        strict=options.strict,
        selection=_build_selection(options),
    )


def _build_selection(options: GateOptions) -> CaseSelection:
    names = [] if options.faults is None else [get_fault(name.strip()).name for name in options.faults.split(",")]
    return CaseSelection(tuple(dict.fromkeys(names)), Shard() if options.shard is None else Shard.parse(options.shard))


def _run_controller(command: str, events: Sequence[str], gate_options: GateOptions) -> ExitCode:
    """Implement ``--controller``: test a program that changes the membership autonomously."""
    gate_options.reject_options("--controller", "accept_stall", "as_is", "mutants", "node", "strict", "verb")
    gate_options.reject_depth("--controller")
    gate_options.reject_options("--controller", *_SELECTION_OPTIONS)
    make_directory(gate_options.report, REPORT_FILES)
    if reason := programs.unavailable_reason():
        raise BadInput(f"cannot run a controller on this machine: {reason}")

    manifests = gate_options.manifests and gate_options.manifests.absolute()
    controller = Controller(command, Path.cwd(), manifests, gate_options.max_stall)
    budget, spec = gate_options.budget_seconds, gate_options.program_lab
    option_values = [
        (name, getattr(gate_options, name))
        for name in ("controller", "manifests", "members", "kubernetes", "kube_ovn", "ovs", "max_stall")
    ]
    option_values += [("from", name) for name in gate_options.froms]
    options = [word for name, value in option_values if value for word in (f"--{name.replace('_', '-')}", str(value))]
    logs = gate_options.report or state_directory() / f"gate-{time.strftime('%Y%m%d-%H%M%S')}-{os.getpid()}"
    trial = campaign.CampaignSettings(
        spec, gate_options.runs, gate_options.fault, budget, gate_options.jobs, options, logs
    )
    result = run_controller_gate(controller, events, trial)
    text = _format_results([], [result], gate_options.form)
    return finish(result.code, text, gate_options.path, writers=_list_writers([], [result], gate_options))


def _split_arguments(names: Sequence[str], *, needed: bool = True) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Split the arguments into the procedures or scripts to test, and the files that describe the cluster."""
    files = tuple(name for name in names if _is_cluster_input(name, first=needed and name == names[0]))
    subjects = tuple(name for name in names if name not in files)
    if files and not subjects and needed:
        raise BadInput(f"{files[0]} is a cluster file, not a runbook or plan", todo=f"ovnswap gate RUNBOOK {files[0]}")
    return subjects, files


def _is_cluster_input(name: str, *, first: bool) -> bool:
    """Return whether the argument ``name`` describes the cluster, as opposed to a procedure to test.

    A file from ``ovnswap collect`` always does. A directory, a pipe or saved kubectl output also does, unless
    ``first`` is true, because the first argument is expected to be a procedure.
    """
    if not Path(name).is_file():
        return not first and is_existing_input(name) and not match_built_in_procedures(name)
    content = read_file_start(name)
    if is_cluster_file(content):
        return True
    if first or is_saved_plan(content) or is_program(name) or Path(name).suffix in (".md", ".sh"):
        return False

    try:
        gather_facts([Text(name, preview_text(content))])
        return not reader.infer_clusters(content, name)
    except BadInput:
        return False


def run_mutation_tests(
    subjects: Sequence[str],
    options: GateOptions,
    settings: GateSettings,
    resolve: Callable[[str], GateOptions] | None = None,
) -> ExitCode:
    """Implement ``--mutants``: measure how many injected bugs the gate detects.

    ``resolve`` returns the options for one of the ``subjects``, if they differ from ``options``.
    """
    options.reject_options("--mutants", *_SELECTION_OPTIONS)
    options.reject_depth("--mutants")
    if options.form not in ("text", "json"):
        raise BadInput(f"-o {options.form} is not supported with --mutants", todo="use -o text or -o json")
    chosen, scores = list[tuple[Subject, Subject | None, GateSettings]](), list[scoring.MutationScore]()
    for text in subjects:
        own = resolve(text) if resolve is not None else options
        with use_stubs(load_stubs(own.stub, [text, own.against or ""])):
            for subject in _load_original(text, own):
                chosen.append((subject, _load_mutants_baseline(subject, own), own.apply_releases(settings)))
    with stop_on_signals() as stop:
        for subject, baseline, selected in chosen:
            with use_stubs(subject.stubs):
                scores.append(_score_mutants(subject, baseline, selected, stop))
            if stop.signal_received:
                break
    text, data = "\n".join(format_mutation_scores(scores)), json_data.dump(mutants_data(scores))

    def write_files(directory: Path) -> None:
        write_atomically(directory / "gate.txt", text + "\n")
        write_atomically(directory / "gate.json", data)
        print_message(f"report written to {directory}")

    code = ExitCode.INTERRUPTED if stop.signal_received else _select_mutants_exit_code(scores)
    writers = [] if options.report is None else [partial(write_files, options.report)]
    return finish(code, data if options.form == "json" else text, options.path, writers=writers)


def _select_mutants_exit_code(scores: Sequence[scoring.MutationScore]) -> ExitCode:
    if any(score.percent < scoring.MIN_SCORE_PERCENT for score in scores if not score.has_too_few_mutants):
        return ExitCode.FAILED
    return ExitCode.INCONCLUSIVE if any(score.has_too_few_mutants for score in scores) else ExitCode.OK


def _load_original(text: str, options: GateOptions) -> list[Subject]:
    """Return the procedures to mutate. If a program can run here, its mutants are executed instead of analyzed."""
    if not is_program(text) or is_saved_plan(read_file_start(text)):
        return load_subjects(text, options)
    if reason := programs.unavailable_reason(text) or programs.find_placeholder(read_file(text), text):
        print_message(f"note: {text} is only analyzed, not run: {reason}")
        return load_subjects(text, options)
    return [build_program(text, read_file(text), options)]


def _load_mutants_baseline(subject: Subject, options: GateOptions) -> Subject | None:
    """Return the procedure of ``--against`` with which to compare the mutants of ``subject``, if the option is set."""
    if options.against is None:
        return None
    if subject.procedure == ProcedureName.SCRIPT:
        raise BadInput(f"--mutants does not support --against for the program {subject.file}", todo="remove --against")
    return GateInput(load_subjects(options.against, replace(options, verb="all"))).select_baseline(subject)


def _score_mutants(
    subject: Subject, baseline: Subject | None, settings: GateSettings, stopped: Callable[[], bool]
) -> scoring.MutationScore:
    started, show = time.monotonic(), ProgressPrinter()

    def report_progress(results: tuple[MutantResult, ...], total: int) -> None:
        killed = sum(result.killed for result in results)
        tested = f"{len(results)} of {count_noun(total, 'mutant')}"
        show(f"{subject.label}: {tested}, {killed} killed, {time.monotonic() - started:.0f} s")

    print_message(f"testing mutants of {subject.label}")
    if subject.procedure == ProcedureName.SCRIPT:
        return scripts.score_script_mutants(
            subject, replace(settings, should_stop=stopped), report_progress, print_message
        )
    return scoring.score_plan_mutants(subject, settings, stopped, report_progress, baseline=baseline)


def _format_results(
    results: Sequence[GateResult], program_runs: Sequence[ControllerReport], output_format: str, *, details: bool = True
) -> str:
    match output_format:
        case "json":
            result = gate_data(results)
            if program_runs:
                code = overall_exit_code(
                    [EXIT_CODES[overall_verdict(results)], *(program.code for program in program_runs)]
                )
                verdicts = {code: verdict for verdict, code in EXIT_CODES.items()}
                result |= {
                    "verdict": verdicts.get(code, INCONCLUSIVE),
                    "programs": [dict(program.data) for program in program_runs],
                }
            return json_data.dump(result)
        case "junit":
            return format_junit(
                results, {program.name: "\n".join(program.lines) if program.code else "" for program in program_runs}
            )
    lines = [
        *format_gate_report(results, details=details),
        *(escape_log_line(line) for program in program_runs for line in ["", *program.lines]),
    ]
    if output_format == "github":
        lines[:0] = [
            *(
                format_program_annotation(program.name, program.lines, failed=bool(program.code))
                for program in program_runs
            ),
            *format_annotations(results),
        ]
    return "\n".join(lines if results else lines[1:] if lines[:1] == [""] else lines)


def _list_writers(
    results: Sequence[GateResult], program_runs: Sequence[ControllerReport], options: GateOptions
) -> list[ReportWriter]:
    program_lines = [line for program in program_runs for line in program.lines]
    return list_report_writers(
        options,
        format_report=partial(_format_results, results, program_runs),
        format_summary=partial(format_job_summary, results, programs=program_lines),
        build_page=partial(gate_page, results),
    )
