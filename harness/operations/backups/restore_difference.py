"""Give the planner of a restore access to the running database, so that the plan shows the difference."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, cast

from harness.cluster import ClusterView
from harness.cluster.backup_file import BackupFile
from harness.cluster.backups.row_difference import RowDifference
from harness.cluster.procedure_names import PlanVerb
from harness.executor import Capability, Executor
from harness.procedures.request import PlanRequest
from harness.procedures.steps.restore import compare_with_backup

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor


def with_comparison(request: PlanRequest, executor: Executor) -> PlanRequest:
    """Return ``request`` with a function that compares its backup with the database, if it is a restore.

    The function reuses its result, because a plan may be built several times, and a large copy takes minutes.
    """
    if request.verb != PlanVerb.RESTORE or Capability.REAL_ROWS not in executor.capabilities:
        return request
    differences: dict[str, RowDifference] = {}

    def compare(view: ClusterView, backup: BackupFile) -> RowDifference:
        if backup.digest not in differences:
            with _discard_backups(executor):
                differences[backup.digest] = compare_with_backup(
                    executor, view, backup.database, str(backup.path.absolute()), backup.digest
                )
        return differences[backup.digest]

    return replace(request, compare_backup=compare)


@contextmanager
def _discard_backups(executor: Executor) -> Iterator[None]:
    """Delete the backups of a real cluster that are taken in this block. A lab deletes its own files."""
    if executor.name != "kube":
        yield
        return
    cluster = cast("KubernetesExecutor", executor)
    original = cluster.backup_directory
    with TemporaryDirectory(prefix="ovnswap-compare-") as directory:
        cluster.backup_directory = Path(directory)
        try:
            yield
        finally:
            cluster.backup_directory = original
