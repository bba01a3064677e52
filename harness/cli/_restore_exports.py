"""Check the limits of a restore that runs as shell commands instead of through ``ovnswap apply``."""

from __future__ import annotations

from pathlib import Path

from harness.cli.output import print_message
from harness.cluster.backups.compression import FORMAT_SUFFIXES, detect_compression
from harness.errors import BadInput
from harness.procedures.plan import Plan
from harness.procedures.steps import CompareBackup, RestoreBackup
from harness.util.quoting import quote_path


def check_restore_export(plan: Plan) -> None:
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
