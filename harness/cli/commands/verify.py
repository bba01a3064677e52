"""``ovnswap verify``: check that a cluster is in the state the last run intended, and that its backups are readable."""

from __future__ import annotations

from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.cli.inputs import kubeconfig as cluster
from harness.cli.options._acceptance import accept_option
from harness.cli.options.common import cluster_options, details_option, output_options
from harness.cli.options.values import ClusterOptions
from harness.cli.output import check_writable, write
from harness.cli.suggestions import add_cluster_arguments
from harness.cluster import CENTRAL, DATABASES, ClusterView, backup_file, health
from harness.cluster._backups.loading import has_ovsdb_tool, read_records
from harness.cluster._backups.repair import diagnose_loading
from harness.cluster.preflight import OK, REFUSED, WARN, Check
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import ABORTED, CONTINUED, DONE, RunRecord
from harness.errors import BadInput, ExitCode
from harness.operations import connection
from harness.operations._backups.files import describe_partial_result, verify_backups
from harness.operations._backups.port_checks import verify_ports
from harness.operations._verify.northd import verify_northd
from harness.operations._verify.not_checked import describe_incomplete_result
from harness.operations.history import describe_run, inspect_cluster, resume_advice, unfinished_change
from harness.procedures.remedies import diagnose
from harness.report.status import build_status_report
from harness.report.text import format_checklist
from harness.runner.runner import MEMBERSHIP_VERBS
from harness.util.quoting import quote_path


@click.command(cls=SectionCommand)
@click.option(
    "--backup",
    "--backups",
    "backup_path",
    type=click.Path(path_type=Path),
    metavar="PATH",
    help="Instead of a cluster, verify this backup file, or all backups below this directory. Each one must load "
    "completely with ovsdb-tool.",
)
@click.option(
    "--canary",
    is_flag=True,
    help="Also create a short-lived pod, check that it gets an address within a minute, and delete it. This needs "
    "permission to create and delete pods in Kube-OVN's namespace.",
)
@accept_option
@cluster_options
@output_options("text", "json")
@details_option
@click.pass_context
def verify(
    context: click.Context,
    /,
    backup_path: Path | None,
    form: str | None,
    path: Path | None,
    details: bool,
    canary: bool = False,
    **_: object,
) -> None:
    """Verify that a real cluster is in the state that the last run intended, or that a backup can be restored.

    This checks the members, addresses, labels, files and pods, that an ovn-northd is active, and that the ports in nb
    match the nodes and pods. It also loads the run's database backups, if they are on this machine. Use -v to see how
    to restore them.
    With --backup, no cluster is contacted.

    Without --canary, this command is read-only. It exits with code 1 if a check fails.
    """
    if canary and backup_path is not None:
        raise BadInput(
            "--canary and --backup cannot be combined", why="--backup contacts no cluster", todo="run them separately"
        )
    check_writable(path)
    verdict = ""
    if backup_path is not None:
        checks = verify_backups(backup_path)
        if form != "json":
            verdict = describe_partial_result(checks)
    else:
        checks = _check_cluster(ClusterOptions.from_params(context.params), canary=canary)
        if form != "json":
            verdict = describe_incomplete_result(checks)
    write(format_checklist(checks, form, add_cluster_arguments, verdict, details=details), path, folds=form != "json")
    if any(check.verdict == REFUSED for check in checks):
        context.exit(ExitCode.FAILED)


def _check_cluster(options: ClusterOptions, *, canary: bool) -> list[Check]:
    with cluster.open_cluster(options) as executor:
        view, files = inspect_cluster(executor, options.accepted)
        runs = connection.read_lock(executor)[1]
        last = next((run for run in reversed(runs) if run.state not in (ABORTED, CONTINUED)), None)
        if view.unfinished_run is not None and view.unfinished_run.replaced_databases:
            last = view.unfinished_run
        if last is None:
            checks = [
                Check("RUN", OK, "no run is unfinished" if runs else "no runs are recorded in this cluster"),
                *diagnose(view, files),
            ]
        elif last.state == DONE:
            members = _check_members(view, last) if last.verb in MEMBERSHIP_VERBS else []
            checks = [*members, *diagnose(view, files), *_check_backups(view, last)]
        # The last run did not finish, so advise the user to finish it.
        else:
            change = unfinished_change(executor, view)
            live = change is not None and change.live
            todo = change.command if change is not None and live else resume_advice(last)
            run = Check(
                "RUN", REFUSED, f"{describe_run(last)}: the run is {'in progress' if live else 'unfinished'}", todo=todo
            )
            checks = [run, *build_status_report(view, files, change).findings]
        checks += verify_ports(view, executor, executor.sleep)
        checks.append(verify_northd(view, executor))
        if canary:
            from harness.executors.kube._canary import run_canary  # This imports the optional kubernetes package.

            checks += run_canary(executor, view)
    return checks


def _check_members(view: ClusterView, last: RunRecord) -> list[Check]:
    """Check that each database has the members from before the run, minus the old node and plus the new node."""
    old = last.node if last.verb in (PlanVerb.REMOVE, PlanVerb.REPLACE) else ""
    new = last.spare if last.verb == PlanVerb.REPLACE else last.node if last.verb == PlanVerb.ADD else ""
    expected = ({*last.members} - {old}) | ({new} - {""})
    checks = []
    for database in DATABASES:
        hosts = health.member_hosts(view, database)
        names = {node.name if (node := view.node_at(host)) is not None else host for host in hosts}
        if names != expected:
            problem = (
                f"{database} has members {', '.join(sorted(names))}, but expected {', '.join(sorted(expected))} after "
                f"{last.words}"
            )
            checks.append(
                Check("MEMBERS", REFUSED, problem, "the membership was changed after the run, or the run failed")
            )
    return checks or [Check("MEMBERS", OK, f"the members are as expected after {last.words}")]


def _check_backups(view: ClusterView, last: RunRecord) -> list[Check]:
    """Check each backup of the run, and report either its problem or the command that restores it."""
    checks = []
    for name in last.backups:
        database = next((db for db in DATABASES if db.file in name), None)
        if database is None:
            continue
        if not Path(name).exists():
            checks.append(Check("BACKUP", WARN, f"{name} not found on this machine", f"it was written on {last.host}"))
        elif damage := backup_file.find_damage(Path(name), database):
            checks.append(
                Check("BACKUP", REFUSED, f"{name}: {damage}", "the backup cannot be restored", "create a new backup")
            )
        elif backup_file.is_clustered(Path(name)):
            convert = f"before a restore: ovnswap convert {quote_path(name)} NEW_FILE"
            checks.append(Check("BACKUP", WARN, f"{name} is intact, but is a clustered file", todo=convert))
        elif not has_ovsdb_tool():
            seen = f"{name} has intact checksums, but was not loaded"
            checks.append(Check("BACKUP", WARN, seen, "ovsdb-tool not found", "install it, then rerun this command"))
        elif (partial := diagnose_loading(read_records(Path(name)))) is not None:
            error = partial.to_error(Path(name))
            checks.append(Check("BACKUP", REFUSED, error.seen, error.why, error.todo))
        else:
            first = view.node_ips[0] if view.node_ips else "FIRST-OF-NODE_IPS"
            line = backup_file.restore_command(name, database, view.directory)
            fallback = (
                f"if {database} is lost on all nodes, scale {CENTRAL} to 0 and run the following command on {first}"
            )
            why = f"to restore it: ovnswap apply restore {quote_path(name)}; {fallback}"
            checks.append(Check("BACKUP", OK, f"{name} loads completely", why, commands=(line,)))
    return checks
