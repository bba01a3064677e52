"""``ovnswap convert``: create a restorable backup from a member's file, or from a backup that loads only in part."""

from pathlib import Path

import click

from harness.cli.help_text import SectionCommand
from harness.util.phrases import count_noun
from harness.util.quoting import clean, quote_path
lazy from harness.cli.output import write
lazy from harness.operations.backups.files import convert_backup


@click.command(cls=SectionCommand)
@click.argument("file", type=click.Path(path_type=Path))
@click.argument("new_file", type=click.Path(path_type=Path))
@click.option(
    "--drop-overwritten",
    is_flag=True,
    help="Repair a standalone backup that loads only in part, by dropping the transactions that a leader change "
    "apparently overwrote. Each one is listed.",
)
def convert(file: Path, new_file: Path, drop_overwritten: bool) -> None:
    """Convert a member's database file, or repair a backup, so that it can be restored.

    FILE is not changed, and NEW_FILE must not exist. A member's file is converted by Raft's rules. Unlike `ovsdb-tool
    cluster-to-standalone`, this drops overwritten log entries and stops at a gap. It requires ovsdb-tool.

    This command exits with code 2, and creates no file, unless OVSDB loads the whole result.
    """
    rows, dropped = convert_backup(file, new_file, drop_overwritten=drop_overwritten)
    lines = [f"dropped: {description}" for description in dropped]
    lines.append(f"written: {clean(str(new_file))}, {count_noun(rows, 'row')}, verified")
    lines.append(f"next:    ovnswap plan restore {quote_path(new_file)}")
    write("\n".join(lines), None, folds=True)
