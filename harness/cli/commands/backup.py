"""``ovnswap backup``: save and verify a backup of both databases, and delete the oldest backups."""

from pathlib import Path
from typing import Any

import click

from harness.cli.help_text import SectionCommand
from harness.cli.options.common import DIRECTORY, cluster_options, output_options
from harness.util.phrases import count_noun
lazy from harness.cli.inputs.kubeconfig import cluster_ref
lazy from harness.cli.options.values import ClusterOptions
lazy from harness.cli.output import check_writable, print_message, write_with_fallback
lazy from harness.operations.backups.create import BackupResult, back_up_cluster
lazy from harness.procedures.plan import API_VERSION
lazy from harness.report.json_data import dump


@click.command(cls=SectionCommand)
@click.option(
    "--backups",
    type=DIRECTORY,
    required=True,
    metavar="DIRECTORY",
    help="The directory for database backups. Each cluster gets its own subdirectory.",
)
@click.option(
    "--keep",
    type=int,
    metavar="N",
    help="After the new backup is verified, delete all but the newest N backups that this command made of this "
    "cluster. Default: keep all.",
)
@cluster_options
@output_options("text", "json")
@click.pass_context
def backup(
    context: click.Context, /, backups: Path, keep: int | None, form: str | None, path: Path | None, **_: object
) -> None:
    """Save and verify a backup of the nb and sb databases of a real cluster.

    Each database is copied from a caught-up member to a standalone file. To restore one, use `ovnswap apply restore
    FILE`. This command does not change the cluster or take its lock.

    It exits with code 3 if a database is empty, split or without quorum. If a database has lost more than half of its
    rows since an old backup, --keep does not delete that backup, and the exit code is 1.
    """
    check_writable(path)
    cluster = cluster_ref(ClusterOptions.from_params(context.params))
    result = back_up_cluster(cluster, backups, keep=keep, on_message=print_message)
    write_with_fallback(dump(_to_json(result)) if form == "json" else _to_text(result), path, folds=form != "json")
    for retained in result.retained:
        print_message(f"warning: {retained.message}")
    context.exit(result.exit_code)


def _to_text(result: BackupResult) -> str:
    lines = [f"backup:  {result.directory}"]
    lines += [
        f"{file.database}:      {file.path.name}, {count_noun(file.rows, 'row')}, from {file.node}, verified"
        for file in result.files
    ]
    lines += [f"deleted: {path}" for path in result.deleted]
    return "\n".join(lines)


def _to_json(result: BackupResult) -> dict[str, Any]:
    return {
        "apiVersion": API_VERSION,
        "kind": "Backup",
        "directory": str(result.directory),
        "created": f"{result.created:%Y-%m-%dT%H:%M:%SZ}",
        "files": [
            {
                "database": file.database.value,
                "path": str(file.path),
                "node": file.node,
                "rows": file.rows,
                "bytes": file.size,
                "sha256": file.sha256,
            }
            for file in result.files
        ],
        "deleted": [str(path) for path in result.deleted],
        "retained": [
            {"path": str(old.path), "reason": old.reason.value, "message": old.message} for old in result.retained
        ],
    }
