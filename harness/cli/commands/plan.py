"""``ovnswap plan``: show the steps and commands of a change, with their duration and impact."""

from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from harness.cli.options.common import (
    accept_option,
    combine_options,
    details_option,
    files_argument,
    max_stall_option,
    output_options,
    source_options,
)
from harness.cli.options.verbs import VerbGroup, add_verbs
from harness.errors import BadInput, ExitCode
from harness.util.quoting import quote_path
lazy from harness.cli import suggestions
lazy from harness.cli.inputs import kubeconfig
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.inputs.snapshot import (
    ClusterSnapshot,
    print_assumptions,
    refusing_collected_state,
    source_lines,
    take_snapshot,
)
lazy from harness.cli.inputs.stated_cluster import read_default_releases, read_max_stall
lazy from harness.cli.output import AS_YAML, check_writable, print_message, show, write
lazy from harness.cli.suggestions import add_cluster_arguments, add_cluster_arguments_to_checks
lazy from harness.cluster import ClusterView, Fact, Versions
lazy from harness.cluster.backups.backup_file import FORMAT_SUFFIXES, detect_compression
lazy from harness.cluster.procedure_names import PlanVerb, ProcedureName
lazy from harness.cluster.running_releases import select_lab_versions
lazy from harness.cluster.spec import TODAY
lazy from harness.export import plan_json
lazy from harness.export.cluster_identity import ClusterIdentity
lazy from harness.export.commands import step_command_lines
lazy from harness.export.markdown import render_runbook
lazy from harness.export.script import render_script
lazy from harness.operations.apply import check_release
lazy from harness.operations.backups.restore_checks import with_comparison
lazy from harness.operations.custom.start_checks import add_start_checks
lazy from harness.operations.verify.ports import add_port_preview
lazy from harness.procedures.advice.search import build_plan_with_remedies
lazy from harness.procedures.plan import ClusterFingerprint, Plan
lazy from harness.procedures.planning.lookup import LookupFailure
lazy from harness.procedures.request import PlanRequest
lazy from harness.procedures.steps import CompareBackup, RestoreBackup
lazy from harness.rehearsal.durations import UNKNOWN_DURATIONS, Durations, estimate_durations
lazy from harness.rehearsal.rollback import (
    NOT_REHEARSED,
    RollbackRehearsal,
    list_retiring_steps,
    rehearse_rollback_on_copy,
)
lazy from harness.report import json_data
lazy from harness.report.layout import wrap_if_prose
lazy from harness.report.plan_changes import list_changes
lazy from harness.report.plan_text import StyledLine, plan_lines, summary_lines
lazy from harness.runbooks.execution.exports import stalls

FORMATS = ("table", "json", "sh", "md")


@click.group(cls=VerbGroup)
def plan() -> None:
    """Show the steps to remove, add or replace a node, without changing anything.

    Use -v to list every step, or --commands to include the commands. To export the plan, use -f plan.sh for a script,
    -f plan.md for a change request, or -f plan.json for `ovnswap apply`.

    Exits with code 3 if a preflight check fails.
    """


_options = combine_options(
    accept_option,
    max_stall_option,
    source_options,
    output_options(*FORMATS),
    files_argument,
    details_option,
    click.option("--commands", is_flag=True, help="Print each step's commands below it."),
)
"""The options of all subcommands."""


def _plan(
    context: click.Context,
    request: PlanRequest,
    form: str | None,
    path: Path | None,
    details: bool,
    commands: bool,
    **_: object,
) -> None:
    # The file extension selects the format unless -o is given.
    suffix = path.suffix.removeprefix(".").lower() if path is not None else ""
    if form is None and suffix in ("yaml", "yml"):
        context.meta[AS_YAML], form = True, "json"
    form = form or (suffix if suffix in FORMATS else FORMATS[0])
    check_writable(path)
    source = ClusterSource.from_context(context, pipes=True)
    source.check_node(request.node if request.verb != PlanVerb.RESTORE else "")
    snapshot = take_snapshot(source)
    with refusing_collected_state(snapshot, request):
        new_plan = _create_plan(request, snapshot, source)
    files, max_stall = (snapshot.files or {}).get, read_max_stall(context)
    # Users request the documented procedure to read or test its commands, so its problems are only warnings here.
    is_advisory = new_plan.procedure == ProcedureName.DOCUMENTED
    # A guarded plan in JSON can run only through apply, which simulates it, so scripts need not wait for that here.
    if form != "json" or new_plan.author != ProcedureName.GUARDED:
        new_plan = add_start_checks(
            request, new_plan, snapshot.view, files, max_stall=max_stall, has_started=is_advisory
        )
    if commands or form in ("sh", "md"):
        _check_restore_export(new_plan)
    new_plan = replace(new_plan, lab=_select_recorded_releases(context, snapshot.view))
    if not source.lab_description:
        # Bind the plan to the UID from --allow-cluster, which was verified when connecting.
        uid = (source.is_cluster and source.options.allow_cluster) or ""
        new_plan = replace(new_plan, bound=ClusterFingerprint.from_view(snapshot.view, uid))
    if source.is_cluster:
        check_release(new_plan, snapshot.view)
    route = "md" if commands and form == FORMATS[0] else form  # A runbook has the same commands.
    times = UNKNOWN_DURATIONS if form == "json" and path is None else _estimate_route(new_plan, snapshot.view, route)
    rollback = NOT_REHEARSED
    # The rollbacks take several times as long as the plan to simulate, so only the outputs for a review include them.
    # Every output needs them if the plan retires a node, because the result then decides which steps have a rollback.
    if details or form == "md" or list_retiring_steps(new_plan):
        rollback = rehearse_rollback_on_copy(request, new_plan, snapshot.view)
    format_lines = partial(
        _format_plan, new_plan, snapshot, source, times, rollback=rollback, commands=commands, details=details
    )
    next_commands = [suggestions.suggest(command, *request.arguments) for command in ("rehearse", "apply")]
    if form != FORMATS[0]:
        write(_export(new_plan, snapshot, form, source, times, rollback=rollback), path)
    else:
        show(format_lines(next_commands, steps=path is not None), path)
    if path is not None:
        if form in ("json", "sh"):
            file_name = str(path) if path.is_absolute() or path.name[0] != "-" else f"./{path}"
            next_commands = (
                suggestions.commands_for_saved_plan(file_name)
                if form == "json"
                else [suggestions.suggest("rehearse", file_name), f"sh {quote_path(file_name)}"]
            )
        for line in format_lines(next_commands):
            print_message(line.text)
    elif form != FORMATS[0]:
        print_assumptions(snapshot)
        for check in new_plan.refusals:
            print_message(f"refused: {check.id}: {check.seen} ({check.why}) -> {check.one_line_fix}")
    if new_plan.refusals:
        context.exit(ExitCode.REFUSED)


def _select_recorded_releases(context: click.Context, view: ClusterView) -> Versions | None:
    """Return the releases on which to rehearse a saved plan for ``view``, or None if the input shows none."""
    is_known = (view.knows(Fact.KUBERNETES), bool(view.versions.kube_ovn))
    if not any(is_known):
        return None
    return select_lab_versions(view, TODAY if all(is_known) else read_default_releases(context))


def _create_plan(request: PlanRequest, snapshot: ClusterSnapshot, source: ClusterSource) -> Plan:
    try:
        if source.is_cluster and request.verb in (PlanVerb.RESTORE, PlanVerb.RECOVER):
            with kubeconfig.open_cluster(source.options) as executor:
                request = with_comparison(request, executor)
                new_plan = build_plan_with_remedies(request, snapshot.view, (snapshot.files or {}).get)
                return add_port_preview(new_plan, snapshot.view, executor)
        return build_plan_with_remedies(request, snapshot.view, (snapshot.files or {}).get)
    except BadInput as error:
        if error.kind is not LookupFailure.NODE_NOT_FOUND:
            raise
        if source.unnamed:
            raise source.missing_cluster_error(
                f"no cluster specified, and in the example cluster: {error.seen}"
            ) from None
        if snapshot.files is not None or source.options.nodes:
            raise
        listing = "kubectl get node -o wide --show-labels >FILE"
        hint = f"{error.todo}; for a node without an ovn-central pod, add --nodes FILE, created with: {listing}"
        raise BadInput(error.seen, why=error.why, todo=hint) from None


def _estimate_route(new_plan: Plan, view: ClusterView, output_format: str) -> Durations:
    """Simulate the plan. An export must not promise the write stalls that only the runner achieves."""
    times = estimate_durations(new_plan, view)
    if output_format == "sh":
        # Interpreting a script costs several times as much as planning, and its rehearsal is the next step anyway.
        return replace(times, is_for_script=True)
    if output_format == "md" and times.longest_stalls:
        return stalls.with_export_stalls(times, render_runbook(new_plan, new_plan.forecast(view), view), new_plan, view)
    return times


def _export(
    new_plan: Plan,
    snapshot: ClusterSnapshot,
    output_format: str,
    source: ClusterSource,
    times: Durations,
    *,
    rollback: RollbackRehearsal,
) -> str:
    """Export the plan as JSON, a shell script or a Markdown runbook."""
    rows, lab, example_notice = new_plan.forecast(snapshot.view), source.lab_description, source.example_lines()
    if output_format == "json":
        example = {"example": True} if example_notice else {}
        return json_data.dump(
            {
                **plan_json.plan_data(
                    new_plan, rows, snapshot.view, snapshot.source_description, snapshot.assumptions, rehearsal=rollback
                ),
                **example,
            }
        )
    if output_format == "sh":
        first, rest = render_script(new_plan, rows, snapshot.view, times, lab, rollback=rollback).split("\n", 1)
        return "\n".join([first, *(f"# {line}" for line in example_notice), rest])

    markdown = render_runbook(new_plan, rows, snapshot.view, lab, times.longest_stalls, rollback=rollback)
    return (
        f"Example only: this plan is for a simulated cluster, not for yours.\n\n{markdown}"
        if example_notice
        else markdown
    )


def _format_plan(
    new_plan: Plan,
    snapshot: ClusterSnapshot,
    source: ClusterSource,
    times: Durations,
    next_commands: list[str],
    *,
    rollback: RollbackRehearsal,
    commands: bool,
    details: bool,
    steps: bool = False,
) -> list[StyledLine]:
    """Format the plan as a summary by phase, unless ``steps``, ``commands`` or ``details`` is set.

    The documented Kube-OVN procedure always includes its commands, because users request it to see them.
    """
    rows, example_notice = new_plan.forecast(snapshot.view), source.example_lines()
    step_commands = (
        step_command_lines(new_plan.steps, snapshot.view)
        if commands or new_plan.procedure == ProcedureName.DOCUMENTED
        else ()
    )
    new_plan = replace(
        new_plan,
        checks=add_cluster_arguments_to_checks(new_plan.checks),
        notes=tuple(map(add_cluster_arguments, new_plan.notes)),
    )
    next_commands = [] if example_notice or new_plan.refusals else next_commands
    lines = [*(StyledLine(line, "warning") for line in example_notice), *([StyledLine("")] if example_notice else [])]
    changes = list_changes(new_plan, snapshot.view)
    if steps or step_commands or details:
        cluster_check = ClusterIdentity.from_plan(new_plan, snapshot.view).check_lines() if step_commands else []
        lines += plan_lines(
            new_plan,
            rows,
            step_commands,
            times,
            source.lab_description,
            next_commands,
            details=details,
            cluster_check=cluster_check,
            changes=changes,
            rollback=rollback,
        )
    else:
        lines += summary_lines(
            new_plan, rows, times, source.lab_description, next_commands, changes=changes, rollback=rollback
        )
    return lines + [StyledLine(part) for line in source_lines(snapshot) for part in wrap_if_prose(line)]


def _check_restore_export(plan: Plan) -> None:
    """Raise :class:`BadInput` if the commands could not read the backup, and warn if they re-create every row."""
    for step in plan.steps:
        if isinstance(step, CompareBackup):
            _require_suffix(Path(step.file))
        elif isinstance(step, RestoreBackup):
            print_message(
                "warning: only ovnswap apply can write a difference. These commands re-create every row, which can "
                "interrupt the traffic of all pods. To avoid that, add --offline"
            )


def _require_suffix(path: Path) -> None:
    compression = detect_compression(path)
    if compression and FORMAT_SUFFIXES.get(path.suffix) != compression:
        raise BadInput(
            f"{path} is compressed with {compression}, but its name does not show that",
            why="the exported commands select the decompressor by the suffix",
            todo=f"ovnswap convert {quote_path(path)} NEW_FILE, then pass NEW_FILE",
        )


add_verbs(plan, _options, _plan)
