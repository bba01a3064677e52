"""``ovnswap apply``: run a plan, show its progress and verify the final state."""

from contextlib import closing
from dataclasses import replace
from functools import partial

import click

from harness.cli.node_stop import apply_stop
from harness.cli.options.common import accept_option, combine_options, files_argument, run_options
from harness.cli.options.run import allow_commands_option, control_options, run_output_options
from harness.cli.options.verbs import FileGroup, adapt_lab_to_request, add_saved_plan_command, add_verbs
from harness.errors import BadInput, Inconclusive, Interrupted, PlanStale, StepFailed, StoppedSafe
lazy from harness.cli import change_output, suggestions
lazy from harness.cli.change_output import confirm_step, print_result, report_outcome, terminal_callbacks
lazy from harness.cli.inputs import kubeconfig, new_cluster, snapshot
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.inputs.lab_spec import build_lab_spec
lazy from harness.cli.options.run_values import RunOptions
lazy from harness.cli.options.values import ClusterOptions
lazy from harness.cli.output import print_message
lazy from harness.cluster import DATABASES
lazy from harness.cluster.procedure_names import PlanVerb
lazy from harness.executor import Executor
lazy from harness.operations.backups.restore_checks import with_comparison
lazy from harness.operations.changes import apply_change
lazy from harness.operations.execution import RunJournal, RunTarget, create_run_record, run
lazy from harness.operations.replan import replan
lazy from harness.operations.stop_control import RunControl
lazy from harness.operations.unattended import apply_unattended
lazy from harness.procedures.advice.search import build_plan_with_remedies
lazy from harness.procedures.plan import Plan
lazy from harness.procedures.request import PlanRequest
lazy from harness.report.status_text import check_lines


@click.group(cls=FileGroup, subcommand_metavar="VERB|PLAN.json [ARGS]...")
def apply() -> None:
    """Run a procedure in a lab or on a real cluster, and verify the result.

    Pass either a verb or a plan that was saved with `ovnswap plan -o json`.

    --backend is required. With kube, ovnswap checks permissions, locks the cluster against other runs, shows the plan
    and asks for confirmation. Any other backend creates a temporary lab in which a test client writes throughout the
    run. A lab needs no confirmation.
    """


_unattended_option = click.option(
    "--unattended",
    is_flag=True,
    help="kube: make the command safe to repeat, as in a Job. Wait for the lock of a dead run, resume that run, and "
    "succeed if the change is already complete. Do not retry after exit codes 1 to 4.",
)
_options = combine_options(
    files_argument, accept_option, run_options, control_options, _unattended_option, run_output_options
)
"""The options of all subcommands."""


def _apply(
    context: click.Context, request: PlanRequest, plan: Plan | None = None, *, unattended: bool, **_: object
) -> None:
    parsed_options = RunOptions.from_context(context)
    recorded = plan.lab if plan is not None else None
    source = ClusterSource.from_context(context, modifies_cluster=True, recorded=recorded)
    source.check_node(request.node if request.verb != PlanVerb.RESTORE else "")
    source.require_backend()
    assert source.backend is not None, "a command that changes the cluster always has a backend"
    if unattended and (source.files or not source.is_cluster):
        raise BadInput(
            "--unattended needs a real cluster and no input files",
            why="each attempt continues from the cluster's current state",
            todo="use --backend kube without files",
        )
    if source.is_cluster:
        target, callbacks = kubeconfig.cluster_ref(source.options), terminal_callbacks(parsed_options)
        operation = (
            apply_unattended
            if unattended
            else partial(apply_change, expected=partial(_plan_from_files, source, request))
        )
        print_result(context, operation(target, request, callbacks, parsed_options.settings("kube")), parsed_options)
        return
    if parsed_options.dry_run is not None:
        todo = f"add --backend kube, or preview the steps: ovnswap plan {request.quoted_arguments}"
        raise BadInput("--dry-run needs a real cluster", why="this lab has no API server", todo=todo)
    if parsed_options.rehearsal is not None:
        raise BadInput(f"--require-rehearsal has no effect with --backend {source.backend}", todo="remove the option")
    spec = adapt_lab_to_request(request, build_lab_spec(context, source))
    description = source.describe()
    settings = parsed_options.settings(source.backend)
    journal_path = settings.journal_path
    with closing(RunJournal(journal_path, print_message)) as journal:
        print_message(f"on: {description}; the lab is temporary, so no confirmation is needed")
        with new_cluster.open_lab(source, spec) as executor:
            request = with_comparison(request, executor)
            try:
                current_plan = replan(
                    request,
                    plan,
                    replace(executor.view(), accepted=parsed_options.accepted),
                    executor.files,
                    in_lab=True,
                    pace=parsed_options.pace,
                    max_stall=parsed_options.conditions.accepted_stall,
                )
            except PlanStale as stale:
                if source.unnamed:
                    stale.todo = (
                        "specify the cluster that the plan was created for: "
                        f"{suggestions.current_command_with('cluster.txt')}"
                    )
                raise
            for line in check_lines(current_plan.checks):
                print_message(line)
            view = executor.view()
            journal.run_fields |= {
                **create_run_record(settings, current_plan, view).as_dict(),
                "plan": current_plan.as_dict(),
            }
            journal.control = control = RunControl(current_plan, parsed_options.conditions, print_message, confirm_step)
            lab = RunTarget(executor, source.backend, description)
            reporter = change_output.create_reporter(current_plan, control, view, journal_path)
            outcome = run(lab, current_plan, journal, reporter, parsed_options.pace, control)
    if isinstance(error := outcome.error, StepFailed | Inconclusive | Interrupted | StoppedSafe):
        suggestions.set_current_cluster(suggestions.real_cluster_arguments(ClusterOptions(kube_context="NAME")))
        error.todo = f"the lab was removed; on a real cluster: {error.todo}" if error.todo else "the lab was removed"
    print_message(f"journal: {journal_path}")
    report_outcome(context, outcome, parsed_options)


def _plan_from_files(source: ClusterSource, request: PlanRequest, executor: Executor) -> Plan | None:
    """Return the plan for the cluster described by the input files, or None if there are no files.

    Raises :class:`PlanStale` if the files describe a different cluster.
    """
    if not source.files:
        return None
    from_files = snapshot.read(source)
    snapshot.print_assumptions(from_files)
    view = executor.view()
    for database in DATABASES:
        file_ids, cluster_ids = (
            {status.cluster_id for _, status in cluster_view.statuses(database)}
            for cluster_view in (from_files.view, view)
        )
        if file_ids and cluster_ids and not file_ids & cluster_ids:
            raise PlanStale(
                f"{from_files.source_description} describes a different cluster",
                why=f"the cluster ID of {database} is {', '.join(sorted(map(str, file_ids)))} in the input, but "
                f"{', '.join(sorted(map(str, cluster_ids)))} in this cluster",
                todo="select the cluster that the file describes, or collect a new file from this cluster",
            )
    return build_plan_with_remedies(request, from_files.view, (from_files.files or {}).get)


add_verbs(apply, _options, _apply)
apply.add_command(apply_stop)
add_saved_plan_command(
    apply,
    combine_options(_options, allow_commands_option),
    _apply,
    "Run a saved plan, provided that the cluster has not changed since it was created.",
)
