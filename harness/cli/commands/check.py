"""``ovnswap check``: verify all preconditions of a change without starting it."""

from functools import cache
from pathlib import Path

import click

from harness.cli.node_stop import check_stop
from harness.cli.options.common import (
    FILE,
    accept_option,
    combine_options,
    files_argument,
    max_stall_option,
    output_options,
    source_options,
)
from harness.cli.options.verbs import PlanGroup, add_saved_plan_command, add_verbs
from harness.errors import ExitCode, OvnswapError, PlanStale, Refused
from harness.rehearsal.depth import Depth
lazy from harness.cli.change_output import read_receipt
lazy from harness.cli.inputs import kubeconfig
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.inputs.snapshot import ClusterSnapshot, refusing_collected_state, source_lines, take_snapshot
lazy from harness.cli.inputs.stated_cluster import read_max_stall
lazy from harness.cli.output import check_writable, write
lazy from harness.cli.suggestions import add_cluster_arguments, suggest
lazy from harness.cluster import DATABASES, ClusterView
lazy from harness.cluster.database_copy import FileInspector
lazy from harness.cluster.preflight import OK, REFUSED, SIMULATION, WARN, Check
lazy from harness.cluster.procedure_names import PlanVerb
lazy from harness.executors.kube.executor import KubernetesExecutor
lazy from harness.operations import connection
lazy from harness.operations.apply import REQUIRED_ROLES
lazy from harness.operations.backups.restore_checks import with_comparison
lazy from harness.operations.capabilities import check_capabilities
lazy from harness.operations.inspection import inspect_cluster
lazy from harness.operations.replan import replan, require_rehearsal
lazy from harness.operations.verify.ports import preview_ports
lazy from harness.procedures.diagnosis.base import Files
lazy from harness.procedures.diagnosis.conditions import pasted_input, storage
lazy from harness.procedures.notes import find_tool_to_suspend
lazy from harness.procedures.plan import Plan, Task
lazy from harness.procedures.request import PlanRequest
lazy from harness.rehearsal import receipt
lazy from harness.rehearsal.durations import estimate_durations
lazy from harness.report.plan_impact import format_duration
lazy from harness.report.status_text import format_checklist, go_conditions
lazy from harness.report.wording import LOWEST_TOLERANCE, format_lowest_tolerance


@click.group(cls=PlanGroup, subcommand_metavar="VERB|PLAN.json [ARGS]...")
def check() -> None:
    """Run the preflight checks for a change, without changing anything.

    On a real cluster, this also checks your permissions and whether another run holds the lock.

    Exit codes: 0 the change can start, 3 a check failed, 6 another run holds the lock.
    """


_options = combine_options(
    files_argument,
    accept_option,
    max_stall_option,
    source_options,
    output_options("text", "json"),
    click.option(
        "--require-rehearsal",
        "rehearsal",
        type=FILE,
        metavar="RECEIPT",
        help="Require this receipt from a complete, passed rehearsal of the same plan.",
    ),
    click.option(
        "--depth",
        type=click.Choice((Depth.STANDARD.value, Depth.FULL.value)),
        default=Depth.FULL.value,
        help="With --require-rehearsal: the least depth that the receipt must cover. standard accepts a rehearsal "
        "that tried each fault type at each step. Default: full.",
    ),
)


def _check(
    context: click.Context,
    request: PlanRequest,
    form: str | None,
    path: Path | None,
    rehearsal: Path | None,
    depth: str,
    plan: Plan | None = None,
    **_: object,
) -> None:
    check_writable(path)
    source = ClusterSource.from_context(context, pipes=True)
    source.check_node(request.node if request.verb != PlanVerb.RESTORE else "")
    source.require_cluster()
    if source.is_cluster:
        with kubeconfig.open_cluster(source.options) as executor:
            checks = _check_permissions_and_lock(executor)
            view, files = inspect_cluster(executor, source.options.accepted)
            view = executor.verify_files(view)
            snapshot, uid = ClusterSnapshot(view, connection.describe_cluster(executor)), executor.installation.uid
            current_plan = _plan_or_stale_error(
                view, with_comparison(request, executor), plan, inspect := _cached_files(executor, files), uid
            )
            if (
                isinstance(current_plan, Plan)
                and not current_plan.refusals
                and all(result.verdict != REFUSED for result in checks)
            ):
                checks += check_capabilities(executor, current_plan, view, inspect)
                checks += preview_ports(current_plan, view, executor)
    else:
        snapshot, checks = take_snapshot(source), []
        with refusing_collected_state(snapshot, request):
            current_plan = _plan_or_stale_error(snapshot.view, request, plan, (snapshot.files or {}).get)
    if isinstance(current_plan, PlanStale):
        checks += [Check("PLAN", REFUSED, current_plan.seen, current_plan.why, current_plan.todo)]
    elif not current_plan.refusals:
        times = estimate_durations(current_plan, snapshot.view)
        duration = f", about {format_duration(current_plan, times.total)}" if times.seconds else ""
        tolerance = f"; {LOWEST_TOLERANCE}: {format_lowest_tolerance(current_plan.forecast(snapshot.view))}"
        checks += [Check("PLAN", OK, f"{len(current_plan.steps)} steps{duration}{tolerance}")]
    checks += (
        [result for result in current_plan.checks if result.verdict != OK or result.id == SIMULATION]
        if isinstance(current_plan, Plan)
        else []
    )
    rehearsal_summary = "not rehearsed"
    if rehearsal is not None and isinstance(current_plan, Plan):
        checks += [_check_receipt(current_plan, rehearsal, Depth(depth))]
        rehearsal_summary = f"rehearsed: {checks[-1].seen}"
    can_proceed = all(result.verdict != REFUSED for result in checks)
    digest = f"plan {current_plan.digest}" if isinstance(current_plan, Plan) else "no plan"
    tasks = _read_tasks(current_plan)
    caveat = _format_conditions(snapshot.view, checks, tasks)
    read_time = f"read {snapshot.read_at:%Y-%m-%d %H:%M} UTC" if snapshot.read_at else "read at an unknown time"
    ids = {
        db: server[1].cluster_id[:8]
        for db in DATABASES
        for server in snapshot.view.statuses(db)
        if server[1].cluster_id
    }
    # Name the cluster by its Raft cluster IDs, which do not depend on the input file or kubeconfig.
    name = ", ".join(f"{db} {cluster_id}" for db, cluster_id in ids.items()) or snapshot.source_description
    verdict = f"{f'GO{caveat}' if can_proceed else 'NO-GO'}: {request.description}; cluster {name}, {read_time}"
    arguments = (context.params["file"],) if plan is not None else request.arguments
    todo = suggest("apply", *arguments) if can_proceed else ""
    if snapshot.age and can_proceed:
        verdict, todo = f"{snapshot.age} ago: {verdict}", "run collect.sh again, then check the new file"
    ticket = f"{verdict}; {digest}; {rehearsal_summary}"
    text = format_checklist(checks, form, add_cluster_arguments, ticket, todo, tasks=tasks)
    if form != "json":
        text = "\n".join([text, "", *source_lines(snapshot)])
    write(text, path, folds=form != "json")
    if not can_proceed:
        is_locked = any(result.id == "LOCK" and result.verdict == REFUSED for result in checks)
        context.exit(ExitCode.LOCKED if is_locked else ExitCode.REFUSED)


def _read_tasks(plan: Plan | PlanStale) -> tuple[Task, ...]:
    """Return the tasks of ``plan``, unless it is refused or stale. Its list of members would then be misleading."""
    return plan.tasks if isinstance(plan, Plan) and not plan.refusals else ()


def _format_conditions(view: ClusterView, checks: list[Check], tasks: tuple[Task, ...]) -> str:
    """Return the "if" clauses that follow the verdict GO, or "" if it is unconditional."""
    conditions = ["if every server's storage is healthy"] if storage.detect_unqueried_storage.detect(view) else []
    if pasted_input.detect_unrecognized_input.detect(view):
        conditions.append("if the unrecognized input line is harmless")
    conditions += go_conditions(checks)
    if tool := find_tool_to_suspend(view, tasks):
        conditions.append(f"if {tool} is suspended")
    if any((result.id, result.verdict) == (SIMULATION, WARN) for result in checks):
        conditions.append("if the steps are safe (they were not simulated)")
    return f" {' and '.join(conditions)}" if conditions else ""


def _cached_files(executor: KubernetesExecutor, known: Files) -> FileInspector:
    """Return a function that looks up a node's database files in ``known``.

    If the node is not in ``known``, the function reads its files through ``executor`` and caches the result.
    """
    return cache(lambda node: known.get(node) or executor.files(node))


def _check_permissions_and_lock(executor: KubernetesExecutor) -> list[Check]:
    """Check that RBAC permits a run and that no other run holds the lock."""
    lock_check = Check("LOCK", OK, "no other run holds the lock")
    if (holder := connection.read_lock(executor)[0]) is not None and holder.is_active:
        lock_check = Check(
            "LOCK",
            REFUSED,
            f"locked by {holder.describe()}",
            "concurrent runs can cause quorum loss",
            holder.release_advice if holder.stopping else "wait for that run to finish",
        )
    try:
        executor.require(*REQUIRED_ROLES)
    except Refused as error:
        return [Check("PERMISSIONS", REFUSED, error.seen, error.why, error.todo), lock_check]
    return [Check("PERMISSIONS", OK, "RBAC grants every permission that a run can need"), lock_check]


def _check_receipt(plan: Plan, path: Path, min_depth: Depth) -> Check:
    try:
        loaded = require_rehearsal(plan, path, min_depth, read=read_receipt)
    except OvnswapError as error:
        return Check("REHEARSAL", REFUSED, error.seen, error.why, error.todo)
    return Check("REHEARSAL", OK, f"{receipt.summarize(loaded)} ({path})")


def _plan_or_stale_error(
    view: ClusterView, request: PlanRequest, plan: Plan | None, files: FileInspector, uid: str = ""
) -> Plan | PlanStale:
    """Return the plan for the cluster's current state.

    If a saved ``plan`` is given and no longer matches the cluster, return the :class:`PlanStale` error instead.
    """
    try:
        return replan(request, plan, view, files, uid, max_stall=read_max_stall(click.get_current_context()))
    except PlanStale as stale:
        return stale


add_verbs(check, _options, _check)
check.add_command(check_stop)
add_saved_plan_command(check, _options, _check, "Run the preflight checks for a saved plan.")
