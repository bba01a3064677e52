"""``ovnswap verify``: check that a cluster is in the state the last run intended, and that its backups are readable."""

from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.cli.options.common import accept_option, cluster_options, details_option, output_options
from harness.errors import BadInput, ExitCode
lazy from harness.cli.inputs import kubeconfig
lazy from harness.cli.options.values import ClusterOptions
lazy from harness.cli.output import check_writable, write
lazy from harness.cli.suggestions import add_cluster_arguments
lazy from harness.cluster.preflight import REFUSED, Check
lazy from harness.operations.backups.files import describe_partial_result, verify_backups
lazy from harness.operations.verify.cluster import verify_cluster
lazy from harness.operations.verify.not_checked import describe_incomplete_result, list_unanswered
lazy from harness.report.status_text import format_checklist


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

    This checks the members, addresses, labels and pods, that an ovn-northd is active, and that the ports in nb match
    the nodes and pods. It reads every member's database files, which is slow for large databases. It also loads
    the run's database backups, if they are on this machine. Use -v to see how to restore them.
    With --backup, no cluster is contacted.

    If the members differ from the last recorded run but the cluster is consistent, that is only a warning, because
    runbooks and printed commands record no run.

    Without --canary, this command is read-only. It exits with code 1 if a check fails, and otherwise with code 7 if
    a query still fails after retries. A check that your roles do not permit is only a warning.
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
    unanswered = list_unanswered(checks)
    fields = {"unanswered": unanswered}
    report = format_checklist(checks, form, add_cluster_arguments, verdict, details=details, fields=fields)
    write(report, path, folds=form != "json")
    if any(check.verdict == REFUSED for check in checks):
        context.exit(ExitCode.FAILED)
    if unanswered:
        context.exit(ExitCode.INCONCLUSIVE)


def _check_cluster(options: ClusterOptions, *, canary: bool) -> list[Check]:
    with kubeconfig.open_cluster(options) as executor:
        return verify_cluster(executor, options.accepted, canary=canary)
