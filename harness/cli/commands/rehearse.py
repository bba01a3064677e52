"""``ovnswap rehearse``: test a procedure in a lab by injecting faults, by default one per run."""

import time
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import replace
from functools import wraps
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from harness import executors, tape
from harness.cli.help_text import ADVANCED_SECTION
from harness.cli.inputs.programs import ARGUMENTS, PassthroughCommand
from harness.cli.options.budget import depth_option, parse_duration, start_timeout
from harness.cli.options.common import (
    DIRECTORY,
    FILE,
    accept_option,
    combine_options,
    details_option,
    files_argument,
    help_section,
    max_stall_option,
    output_options,
    run_options,
)
from harness.cli.options.stubs import select_stubs, stub_option
from harness.cli.options.verbs import PLAN_EXTENSIONS, FileGroup, adapt_lab_to_request, add_verbs
from harness.errors import BadInput, ExitCode, OvnswapError, WaitTimeout, parsing_file
from harness.rehearsal.depth import Depth
from harness.rehearsal.faults.catalogue import FAULTS, NODE_ROLES, SELECTABLE_FAULTS
from harness.rehearsal.search import fault_plans
from harness.util.files import TextFiles
lazy from harness.cli import export_rehearsal, kind_rehearsal, rehearsal_output
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.inputs.files import plan_as_json, reject_cluster_file
lazy from harness.cli.inputs.lab_spec import build_lab_from_source
lazy from harness.cli.inputs.new_cluster import copy_to_lab
lazy from harness.cli.inputs.rehearsal_lab import find_recorded_releases, select_leaders, with_plan_size
lazy from harness.cli.inputs.runbooks import SelectedRunbook, select_procedure_and_lab
lazy from harness.cli.inputs.scripts import choose_script
lazy from harness.cli.inputs.stated_cluster import list_stated_options, read_procedure_settings
lazy from harness.cli.interrupts import START_TIME_KEY
lazy from harness.cli.old_reports import delete_old_reports
lazy from harness.cli.options.run_values import reconstruct_command
lazy from harness.cli.options.values import is_option_set
lazy from harness.cli.output import check_writable, print_message, write_with_fallback
lazy from harness.cli.rehearsal_output import RehearseOptions, live_events
lazy from harness.cli.script_rehearsal import rehearse_script
lazy from harness.cluster import Versions
lazy from harness.cluster.problems import WRITE_STALL
lazy from harness.cluster.procedure_names import PlanVerb
lazy from harness.cluster.runs.events import IMPACT_EVENTS
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.emulator.stubs import describe_stubs, get_stubs
lazy from harness.executors.ovsdb.requirements import ovs_release
lazy from harness.gate.report import script_run
lazy from harness.gate.scripts import Script
lazy from harness.procedures.plan import API_VERSION, Plan, load
lazy from harness.procedures.request import PlanRequest, build_plan
lazy from harness.project.config import Statement
lazy from harness.project.find import CONFIG_FILE
lazy from harness.rehearsal import receipt, single_run
lazy from harness.rehearsal.campaign import BaselineFailed, RehearsalRequest, ReplayArguments, request_for_plan
lazy from harness.rehearsal.case import Case, PlannedFault
lazy from harness.rehearsal.control_run import Controls
lazy from harness.rehearsal.faults import catalogue
lazy from harness.rehearsal.lab_setup import count_omitted_workers, open_lab
lazy from harness.rehearsal.ovs_bugs import explain_ovs_bug
lazy from harness.rehearsal.rebind import translate_to_backend
lazy from harness.rehearsal.replay import replay_case
lazy from harness.rehearsal.verdict import Verdict
lazy from harness.rehearsal.worker_pool import never
lazy from harness.report import json_data
lazy from harness.report.rehearsal.json_data import summary_data
lazy from harness.report.rehearsal.lab import LabOrigin, format_releases, serialize_releases, serialize_uncopied
lazy from harness.report.rehearsal.stalls import format_run_stalls
lazy from harness.report.rehearsal.text import event_log_lines, explanation_lines, format_event, replay_command
lazy from harness.report.switch_text import format_run_restarts
lazy from harness.runbooks.formats import source_file
lazy from harness.runbooks.formats.exported_plans import is_export
lazy from harness.util import limits


class _RehearseGroup(FileGroup):
    endings = (*PLAN_EXTENSIONS, ".md", ".sh", ".txt")


@click.group(cls=_RehearseGroup, subcommand_metavar="remove|add|replace|MODULE:FUNCTION|PLAN [ARGS]...")
def rehearse() -> None:
    """Test a procedure in a lab with fault injection.

    The procedure runs once for each combination of fault, step, injection point and node. After a fault, a simulated
    operator reruns the command as the error message advises. A run passes if no acknowledged write is lost, only one
    cluster exists, the procedure itself never causes quorum loss, and it either finishes or refuses with a reason.
    After it has finished, a write must arrive and Kube-OVN's workloads must run. Without a fault, writes must not
    stall for longer than --max-stall. The exit code is 1 if any run fails, and 7 if the time budget runs out.

    PLAN is a plan saved with `ovnswap plan -o json`, or any runbook that `ovnswap lint` accepts. The commands of an
    exported plan.sh or plan.md are executed as written. To model the lab on your cluster, pass a cluster file as
    the last argument, or use --backend kube. A real cluster is only read, never changed.

    With --backend kind, the cases from --at or --runs run on real pods in a temporary cluster. Each result is shown
    next to the simulator's prediction.

    MODULE:FUNCTION is a procedure written in Python (`ovnswap explain python-plans`). It takes the arguments of the
    verb in its name, or of the verb given with --verb.
    """


def _deleting_old_reports(command: Callable[..., None]) -> Callable[..., None]:
    """Return ``command``, preceded by the deletion of the reports that it will replace."""

    @wraps(command)
    def run(**params: Any) -> None:
        options = RehearseOptions.from_params(params)
        # The other modes write no reports. A single run often repeats a case from the existing one.
        if not (options.is_one_run or params.get("check") or params.get("as_is")):
            delete_old_reports(options.report, rehearsal_output.REPORT_FILES)
        command(**params)

    return run


_options = combine_options(
    _deleting_old_reports,
    files_argument,
    run_options,
    output_options("text", "json"),
    click.option(
        "--report",
        type=DIRECTORY,
        metavar="DIR",
        help="Write receipt.json, report.txt, report.html and replays.json to DIR, which is created if needed.",
    ),
    details_option,
    click.option("--no-faults", is_flag=True, help="Run once without faults, and print the event log."),
    click.option(
        "--at",
        "fault_arguments",
        multiple=True,
        metavar="STEP:POSITION:FAULT[@NODE]",
        help="Run once with this fault, and print the event log. "
        "POSITION is before, during, after, elected (the first leader election after the step starts) or "
        "tolerance=N (when the fault tolerance falls to N). "
        "NODE is a name or a role, such as nb-leader, old-node or new-node. Repeatable.",
    ),
    click.option("--jobs", type=click.IntRange(1, 256), help="Number of worker processes. Default: one per CPU."),
    depth_option(Depth.FULL),
    click.option(
        "--time-budget",
        metavar="60s",
        callback=start_timeout,
        help="Time out after this time (s, m or h), and exit with code 7.",
    ),
    click.option(
        "--runs",
        type=click.IntRange(1),
        metavar="N",
        help="Maximum number of runs, spread across all injection points. kind: the riskiest runs.",
    ),
    click.option("--keep-cluster", is_flag=True, help="kind: keep the cluster, so that the next rehearsal reuses it."),
    click.option(
        "--faults", metavar="A,B", help=f"Inject only these fault types. Choices: {', '.join(SELECTABLE_FAULTS)}."
    ),
    help_section(
        ADVANCED_SECTION,
        click.option(
            "--partial-heal",
            is_flag=True,
            help="Keep faults active until the end. Then heal enough nodes for quorum, but not necessarily all.",
        ),
        click.option(
            "--replay-schedule", metavar="TEXT", help="sim: run once with this schedule, copied from a report."
        ),
        click.option(
            "--other-leader",
            is_flag=True,
            help="For a single run: start with nb and sb leaders that are not the first node in NODE_IPS.",
        ),
        click.option(
            "--leaders",
            metavar="NB,SB",
            help="Start with these members as the leaders of nb and sb. Default: the leaders in the cluster file.",
        ),
        max_stall_option,
        accept_option,
        click.option("--no-config", is_flag=True, help="Ignore ovnswap.toml."),
        click.option(
            "--pace", type=click.FloatRange(0, 3600), default=0.0, help="Delay between steps, in cluster seconds."
        ),
        click.option(
            "--dask", metavar="ADDRESS", help="Distribute the runs on a Dask cluster, such as tcp://SCHEDULER:8786."
        ),
        click.option(
            "--pairs",
            type=click.Choice(fault_plans.PAIR_STRATEGIES),
            help="Inject two faults per run. covering: a pairwise sample. all: every pair (millions of runs).",
        ),
        click.option(
            "--schedules",
            type=click.IntRange(1, 1000),
            default=1,
            metavar="N",
            help="sim: test each fault with N schedules. The first comes from --seed, and the rest are random. "
            "Default: 1.",
        ),
    ),
)


@rehearse.command(hidden=True, cls=PassthroughCommand)
@click.argument("file", metavar="PLAN")
@click.option("--node", default="", metavar="NODE", help="Apply the runbook or saved plan to this node of the lab.")
@click.option(
    "--verb",
    type=click.Choice(("remove", "add", "replace", "repair", "recover")),
    help="The procedure to rehearse, if the runbook has several.",
)
@click.option(
    "--as-is",
    is_flag=True,
    help="Run the script PLAN as written against a simulated cluster, without analyzing it or filling in its nodes.",
)
@click.option("--use-sandbox", is_flag=True, help="With --as-is, use real bash instead of the built-in interpreter.")
@click.option(
    "--new-node",
    "new_nodes",
    multiple=True,
    metavar="NAME[=ADDRESS]",
    help="Give the lab this spare node, which the script may add. Implies --as-is. Repeatable.",
)
@click.option(
    "--check",
    type=FILE,
    metavar="RECEIPT",
    help="Validate RECEIPT instead of rehearsing. Exit code 1 if it failed or covers less than --depth, 2 if it is "
    "for another plan.",
)
@stub_option
@_options
@click.pass_context
def saved(
    context: click.Context, /, file: str, node: str, verb: str | None, as_is: bool, check: Path | None, **_: object
) -> None:
    """Rehearse a saved plan or a runbook in a matching lab."""
    settings = read_procedure_settings(context, context.meta[ARGUMENTS])
    as_is = as_is or (not node and check is None and _must_run_as_written(file, settings))
    if context.params["new_nodes"] and (node or not as_is):
        raise BadInput("--new-node applies only to a script that runs as written", todo="use --as-is without --node")
    if context.params["use_sandbox"] and (node or not as_is):
        raise BadInput("--use-sandbox applies only to a script that runs as written", todo="use --as-is without --node")
    if as_is:
        select_stubs(context, settings.stubs, [file])
        _run_as_is(context, file, settings, verb=verb, node=node)
        return
    text = TextFiles().read(file, "PLAN", limits.PLAN)
    name = "stdin" if file == "-" else file
    reject_cluster_file(text, name, "rehearse remove|add|replace NODE")
    with parsing_file(name):
        saved = plan_as_json(text)
        plan = load(saved, name) if saved.lstrip().startswith("{") else None
    if plan is None and not is_export(text.encode()):
        select_stubs(context, settings.stubs, [file])
    elif context.params["stub"]:
        raise BadInput("--stub has no effect with a saved or exported plan", todo="remove the option")
    if check is not None:
        if plan is None:
            raise BadInput(
                f"{name} is a runbook", why="--check needs a saved plan", todo="pass the PLAN.json that was rehearsed"
            )
        with parsing_file(str(check)):
            loaded = receipt.load(TextFiles().read(str(check), "--check", limits.RECEIPT), str(check))
            receipt.check_matches_plan(loaded, plan)
        context.exit(rehearsal_output.report_receipt(loaded, context.params["depth"]))
    if plan is not None and verb:
        raise BadInput("--verb has no effect with a saved plan", why="the plan has a verb", todo="remove the option")
    if plan is not None and not node:
        _rehearse(context, request_for_plan(plan), plan=plan, file=file)
        return

    _rehearse(context, None, runbook=SelectedRunbook(text.encode(), name, node, verb or "", plan=plan), file=file)


def _must_run_as_written(file: str, settings: Statement) -> bool:
    """Return whether ``file`` has settings that its analysis would ignore. The gate then runs it as written too."""
    has_stated_nodes = bool(settings.new_nodes or settings.down)
    if not (has_stated_nodes or settings.arguments) or not Path(file).is_file():
        return False
    content = source_file.read_file_start(file)
    if source_file.is_saved_plan(content) or is_export(content):
        return False
    return has_stated_nodes or source_file.is_program(file)


def _reject_stated_nodes(settings: Statement) -> None:
    if settings.new_nodes or settings.down:
        raise BadInput(
            f"the keys new-nodes and down in {CONFIG_FILE} need a file that runs as written",
            why="a plan, a Python procedure and --node select the nodes themselves",
            todo="remove these keys, and state a cluster file with the key file",
        )


def _list_omitted_options(context: click.Context, source: ClusterSource) -> tuple[tuple[str, ...], ...]:
    """Return the options that replay commands omit. Input files and recorded releases replace the stated cluster."""
    if source.backend == "kind":  # Only a command that names its releases falls back to the offline image.
        return ()
    uses_stated_cluster = source.is_stated or not source.files
    return list_stated_options(context) if uses_stated_cluster and source.recorded is None else ()


def _rehearse(
    context: click.Context,
    change: PlanRequest | None,
    plan: Plan | None = None,
    runbook: SelectedRunbook | None = None,
    file: str = "",
    **_: object,
) -> None:
    options = RehearseOptions.from_params(context.params)
    check_writable(options.path)
    settings = read_procedure_settings(context)
    _reject_stated_nodes(settings)
    faults = [catalogue.get_fault(name) for name in (options.faults or ",".join(FAULTS)).split(",")]
    planned = tuple(map(PlannedFault.parse, options.fault_arguments))
    source = _lab_source(context, options, plan, runbook.content if runbook else b"")
    source.check_node(change.node if change is not None and change.verb != PlanVerb.RESTORE else "")
    assert source.backend is not None, "a command that changes the cluster always has a backend"
    _validate_options(
        options, source.backend, "runbook" if runbook is not None else change.verb if change is not None else ""
    )
    _load_backend(source.backend, keeps_cluster=context.params["keep_cluster"])
    lab = build_lab_from_source(context, source)
    spec, is_inferred = adapt_lab_to_request(change, lab.spec), None
    skipped_commands: list[str] = []
    if runbook is not None:
        runbook = replace(runbook, on_skipped_command=skipped_commands.append)
        change, spec, is_inferred = select_procedure_and_lab(
            context, runbook, spec, uses_user_cluster=bool(source.files), is_single_run=options.is_one_run
        )
    assert change is not None, "the request comes from the command line or from the runbook"
    spec = _with_installed_ovs(select_leaders(context, spec, lab.leaders, source), source.backend)
    planned_faults = _resolve_role_aliases(planned, spec)
    case = Case(
        change,
        spec,
        seed=source.options.seed,
        pace=options.pace,
        moved=options.other_leader,
        core=options.partial_heal,
        max_stall=settings.max_stall,
    )
    if runbook is not None:
        case = export_rehearsal.add_export(case, runbook, source.backend)
    selection = (runbook.node, runbook.verb) if runbook else ("", "")
    replay_arguments = ReplayArguments(
        file or change.subject,
        source.files,
        source.options.node_ips,
        *selection,
        is_inferred,
        command_line=reconstruct_command(context),
        stubs=tuple(map(str, get_stubs())),
        stated_options=_list_omitted_options(context, source),
    )
    description = (
        source.describe() if not is_inferred else f"{source.backend} (lab) modeled on the cluster that {file} describes"
    )
    if stubs := get_stubs():
        description += f"; {describe_stubs(stubs)}"
    if options.replay_schedule:
        case = case.with_schedule(tape.parse(options.replay_schedule))
    if options.is_one_run and source.backend != "kind":
        if plan is not None:
            rehearsal_output.check_nodes(plan, case)
        print_message(f"on: {description}; the lab is removed after this run")
        report_releases(spec.versions)
        summary = run_once(
            replace(case, planned_faults=planned_faults),
            source.backend,
            replay_arguments,
            form=options.form,
            path=options.path,
            skipped_commands=skipped_commands,
        )
        exit_unless_passed(context, summary)
        return
    request = RehearsalRequest(
        case=case,
        replay_arguments=replay_arguments,
        lab_description=description,
        backend=source.backend,
        faults=tuple(faults),
        has_explicit_faults=bool(options.faults),
        plan=plan,
        depth=options.depth,
        runs=options.runs,
        budget=parse_duration(options.time_budget) if options.time_budget else None,
        jobs=options.jobs,
        schedules=options.schedules,
        pairs=options.pairs or "",
        started_at=context.meta.get(START_TIME_KEY, time.monotonic()),
    )
    try:
        if source.backend == "kind":
            request = replace(request, case=replace(case, planned_faults=planned_faults))
            context.exit(kind_rehearsal.run(request, options, keep=context.params["keep_cluster"]))
        context.exit(
            _run_all(request, options, LabOrigin(lab.collected_at, lab.assumptions, source.is_stated, view=lab.view))
        )
    except BaselineFailed as error:
        error.todo = f"show the event log: {replay_command(case, replay_arguments)}"
        raise


def _load_backend(backend: str, *, keeps_cluster: bool) -> None:
    if keeps_cluster and backend != "kind":
        raise BadInput("--keep-cluster requires --backend kind", todo="remove the option")
    if backend != "kind":  # Importing kind needs optional packages, which the kind rehearsal checks first.
        executors.import_backend(backend)


def _with_installed_ovs(spec: ClusterSpec, backend: str) -> ClusterSpec:
    """Return ``spec`` with the OVS release that real servers run here, so that no report names another one."""
    if backend != "ovsdb":
        return spec

    executors.require("ovsdb")
    return replace(spec, versions=replace(spec.versions, ovs=ovs_release() or spec.versions.ovs))


def _run_all(request: RehearsalRequest, options: RehearseOptions, origin: LabOrigin) -> ExitCode:
    """Run the full rehearsal. An export whose text cannot be executed does not pass, even if its steps do."""
    if request.case.export is None:
        return rehearsal_output.run(request, options, origin)
    case = export_rehearsal.check_export(request.case)
    omission = "" if case.export else "the lab cannot execute the export"
    code = rehearsal_output.run(replace(request, case=case, omission=omission), options, origin)
    return ExitCode.INCONCLUSIVE if code is ExitCode.OK and case.export is None else code


ROLE_ALIASES = {"old-node": "leaver", "new-node": "newcomer"}
"""Maps the name of a role in ``--at`` to the name that rehearsals use, store and print in replay commands."""


def _resolve_role_aliases(faults: tuple[PlannedFault, ...], spec: ClusterSpec) -> tuple[PlannedFault, ...]:
    """Replace aliases such as ``old-node`` in each fault's target with the stored name, such as ``leaver``.

    An alias is not replaced if the cluster has a node of that name.
    """
    aliases = {alias: role for alias, role in ROLE_ALIASES.items() if alias not in spec.node_names()}
    return tuple(replace(fault, node=aliases.get(fault.node, fault.node)) for fault in faults)


def _lab_source(context: click.Context, options: RehearseOptions, plan: Plan | None, text: bytes) -> ClusterSource:
    """Return the lab in which to rehearse the saved ``plan``, or the file with the content ``text``."""
    recorded = find_recorded_releases(plan, text, options.replay_schedule)
    source = copy_to_lab(ClusterSource.from_context(context, modifies_cluster=True, recorded=recorded))
    return source if plan is None else with_plan_size(context, source, plan)


COMMANDLINE = ParameterSource.COMMANDLINE
STEP_ONLY_PARAMETERS = frozenset(
    ("faults", "schedules", "pairs", "dask", "replay_schedule", "partial_heal", "report", "check", "keep_cluster")
)
"""The parameters that do not apply to ``--as-is``, because a script has no steps."""


def _run_as_is(context: click.Context, file: str, settings: Statement, *, verb: str | None, node: str) -> None:
    """Run a script in the sandbox without analyzing it first."""
    if node:
        _reject_stated_nodes(settings)
    if not Path(file).is_file():
        raise BadInput(f"script {file!r} not found", todo="pass the path of a shell or Python script")
    specified = (
        parameter
        for parameter in context.command.params
        if context.get_parameter_source(parameter.name or "") is COMMANDLINE
    )
    if unsupported := [parameter.opts[0] for parameter in specified if parameter.name in STEP_ONLY_PARAMETERS]:
        raise BadInput(
            f"{unsupported[0]} has no effect with --as-is",
            why="the script runs as written, also if it has arguments or stated nodes, so it has no steps",
            todo="remove the option",
        )
    options = RehearseOptions.from_params(context.params)
    check_writable(options.path)
    source = _lab_source(context, options, None, source_file.read_bytes(Path(file)))
    if source.backend != "sim":
        raise BadInput("--as-is supports only the simulator", todo="remove --backend")
    print_message(f"on: {source.describe()}; the script has no access to anything else")
    lab = build_lab_from_source(context, source)
    script, case = choose_script(context, Path(file), lab.spec, settings, verb=verb or "", node=node)
    case = replace(case, spec=select_leaders(context, case.spec, lab.leaders, source))
    planned_faults = _resolve_role_aliases(tuple(map(PlannedFault.parse, options.fault_arguments)), case.spec)
    case = replace(
        case, seed=source.options.seed, pace=options.pace, moved=options.other_leader, planned_faults=planned_faults
    )
    case = replace(case, max_stall=settings.max_stall)
    is_inferred = bool(case.spec.nodes) or (False if node else None)
    replay_arguments = ReplayArguments(
        file,
        source.files,
        source.options.node_ips,
        node,
        verb or "",
        is_inferred,
        settings.arguments,
        stubs=tuple(map(str, script.stubs)),
        members=case.spec.members if case.spec.nodes and is_option_set(context, "members") else 0,
        new_nodes=settings.new_nodes,
        uses_sandbox=context.params["use_sandbox"],
        stated_options=_list_omitted_options(context, source),
    )
    if not options.is_one_run:
        context.exit(rehearse_script(script, case, replay_arguments, options))
    report_releases(case.spec.versions)
    _, code = run_script(script, case, replay_arguments, form=options.form, path=options.path)
    context.exit(code)


def run_script(
    script: Script, case: Case, replay_arguments: ReplayArguments, *, form: str, path: Path | None
) -> tuple[single_run.RunSummary, ExitCode]:
    """Run ``case`` with ``script``, and print its event log."""
    text, summary, code = script_run.run_script_once(script, case, replay_arguments, form)
    write_with_fallback(text, path)
    if code is ExitCode.FAILED:
        _report_ovs_bug(explain_ovs_bug(summary, lambda other: script.run(other, never).summary(other)))
    return summary, code


def _validate_options(options: RehearseOptions, backend: str, subject: str) -> None:
    """Raise :class:`BadInput` for incompatible options.

    For example, ``--other-leader`` applies only to a single run, and ``--pairs`` only to a full rehearsal. ``subject``
    is an operation such as ``remove``, or the word ``runbook``. On real servers, a runbook supports only single runs.
    """
    if options.report is not None and get_stubs():
        raise BadInput(
            "--report cannot be combined with --stub",
            why="a receipt does not record stubs",
            todo="use ovnswap gate --report",
        )
    if options.fault_arguments and options.no_faults:
        raise BadInput("--no-faults and --at cannot be combined", todo="remove one of them")
    if options.is_one_run and (options.schedules > 1 or options.pairs):
        todo = "remove --at, --no-faults and --replay-schedule"
        raise BadInput("--schedules and --pairs have no effect on a single run", todo=todo)
    if options.is_one_run and options.depth is not Depth.FULL:
        raise BadInput("--depth has no effect on a single run", todo="remove the option")
    if options.is_one_run and options.report is not None:
        todo = "remove --at, --no-faults and --replay-schedule"
        raise BadInput(
            "--report is not supported for a single run", why="one run is not enough for a receipt", todo=todo
        )
    if subject == "runbook" and backend != "sim" and not options.is_one_run:
        todo = (
            "use --backend sim, or select a single run with --at or --no-faults; "
            "ovnswap gate replays the worst run on real servers"
        )
        raise BadInput("a full rehearsal of a runbook is only supported in the simulator", todo=todo)
    if options.other_leader and not options.is_one_run:
        raise BadInput(
            "--other-leader applies only to a single run",
            todo="add --at, --no-faults or --replay-schedule, or remove the option",
        )
    if options.max_stall is not None and options.fault_arguments:
        raise BadInput("--max-stall applies only to runs without faults", todo="remove --max-stall or --at")
    if options.dask and (backend != "sim" or options.is_one_run):
        raise BadInput("--dask applies only to multiple runs in the simulator", todo="remove the option")
    if options.schedules > 1 and backend != "sim":
        raise BadInput(
            "--schedules requires the simulator",
            why="the timing of real servers cannot be controlled",
            todo="remove --schedules, or use --backend sim",
        )


def report_releases(versions: Versions) -> None:
    """Print the releases of a single run to stderr, because its stdout is an event log."""
    for line in format_releases([versions]):
        print_message(line)


def _report_ovs_bug(description: str) -> None:
    if description:
        print_message(f"note: a known OVS bug caused this failure: {description}")


def run_once(
    case: Case,
    backend: str,
    replay_arguments: ReplayArguments,
    *,
    form: str,
    path: Path | None,
    skipped_commands: Sequence[str] = (),
) -> single_run.RunSummary:
    """Run ``case`` and print its event log. ``skipped_commands`` are the runbook's lines before which it stops."""
    node_names = case.spec.node_names()
    for fault in case.planned_faults:
        if fault.node and fault.node not in (*node_names, *NODE_ROLES):
            aliases = {role: alias for alias, role in ROLE_ALIASES.items()}
            todo = (
                f"choose a node ({', '.join(node_names)}) or a role "
                f"({', '.join(aliases.get(role, role) for role in NODE_ROLES)})"
            )
            raise BadInput(f"--at {fault}: node {fault.node} not found", todo=todo)
    try:
        with live_events(backend) as recorder:
            if case.export is None:
                summary = replay_case(translate_to_backend(case, backend), backend, recorder)
            else:
                summary = export_rehearsal.run_once(case)
    except WaitTimeout as timeout:
        raise OvnswapError(
            f"the lab failed to start: {timeout}", todo="increase --time-scale, then try again"
        ) from None
    if backend == "sim" and summary.unused:
        print_message(
            f"note: this run never used the choice {summary.unused[0]}, so the schedule was recorded for a "
            "different run"
        )
    summary = Controls().judge(summary)
    if skipped_commands:
        summary = _mark_truncated(summary, "; ".join(skipped_commands))
    ovs_bug = explain_ovs_bug(summary) if backend == "sim" else ""
    event_log = list(event_log_lines(summary))
    if recorder is not None and recorder.stays and path is None:
        # The other events were already printed during the run.
        event_log[:-1] = [format_event(event) for event in summary.story if event.kind in IMPACT_EVENTS]
    measurements = [*format_run_restarts(summary.switch_restarts), format_run_stalls(summary)]
    event_log[-1:-1] = [f"{'':11}{line}" for line in measurements]
    if explanation := explanation_lines(summary):  # An exempt run has one too.
        event_log += ["", *explanation]
    fields = {
        "apiVersion": API_VERSION,
        "kind": "RehearsalRun",
        **summary_data(summary, replay_arguments),
        "ovsBug": ovs_bug or None,
        "omittedWorkers": count_omitted_workers(case),
        **serialize_releases(case.spec.versions),
        **serialize_uncopied(case.spec),
    }
    write_with_fallback(json_data.dump(fields) if form == "json" else "\n".join(event_log), path)
    _report_ovs_bug(ovs_bug)
    return summary


def _mark_truncated(summary: single_run.RunSummary, skipped_command: str) -> single_run.RunSummary:
    """Return the summary of a run that stopped before ``skipped_command``, without the work that it left undone."""
    summary = replace(summary, skipped_command=skipped_command)
    has_stalled = any(problem.symptom == WRITE_STALL for problem in summary.problems)
    if summary.verdict is Verdict.STUCK and summary.ends == ("done",) and not has_stalled:
        return replace(summary, verdict=Verdict.DONE, problems=(), explanation=None)
    return summary


def exit_unless_passed(context: click.Context, summary: single_run.RunSummary) -> None:
    case = summary.case
    if summary.has_failed:
        context.exit(ExitCode.FAILED)
    if summary.is_inconclusive:
        print_message("next: remove that command to get a verdict on the rest, or test it on a disposable cluster")
        context.exit(ExitCode.INCONCLUSIVE)
    if summary.is_unacceptable_refusal:
        subject = "a Python procedure" if case.export is None else "an export"
        print_message(f"the run failed: {subject} must complete if no fault is injected")
        context.exit(ExitCode.FAILED)
    if summary.verdict is Verdict.VOID:
        with closing(open_lab(case)) as lab:
            steps = len(build_plan(case.request, lab.view(), lab.files).steps)
        for fault in case.planned_faults:
            if not 1 <= fault.step <= steps:
                raise BadInput(
                    f"--at {fault}: the plan has no step {fault.step}", todo=f"choose a step from 1 to {steps}"
                )
        raise BadInput(
            "the fault had no effect", why="so this run does not test it", todo="choose another step, position or node"
        )


add_verbs(rehearse, _options, _rehearse)
