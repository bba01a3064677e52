"""Write audit evidence to a run's journal: the user, each server's status before and after, and backup checksums."""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from harness.cluster import ClusterView
from harness.errors import OvnswapError
from harness.executor import Executor
from harness.procedures.steps import Backup
from harness.runner.runner import Progress


class AuditTrail:
    """A recorder of audit evidence, which writes each item to the journal with the callback ``note``.

    Information that is unavailable is omitted, and does not fail the run.
    """

    def __init__(self, executor: Executor, note: Callable[..., None]) -> None:
        self._executor = executor
        self._note = note
        self._view: ClusterView | None = None

    def record_progress(self, progress: Progress, view: ClusterView | None) -> None:
        """Record the evidence for a step's progress event. ``view`` is the latest state of the cluster."""
        if progress.kind == "started":
            self._view = view
            if progress.number == 1:
                with suppress(OvnswapError):
                    self._note("identity", user=self._executor.identity())
                self.record_statuses("before", view)
        elif progress.kind == "done" and isinstance(step := progress.step, Backup) and Path(progress.text).is_file():
            # The backup contains at least the entries that every member had committed when it started.
            statuses = [status for _, status in self._view.statuses(step.database)] if self._view is not None else []
            index = min(
                (status.log_end - 1 - status.uncommitted for status in statuses if status.is_member), default=None
            )
            with open(progress.text, "rb") as file:
                digest = hashlib.file_digest(file, "sha256").hexdigest()
            self._note("backup", database=step.database.value, path=progress.text, sha256=digest, index=index)

    def record_statuses(self, when: str, view: ClusterView | None) -> None:
        """Record the raw ``cluster/status`` of each server that responded in ``view``, and the error of the others."""
        for report in view.reports if view is not None else ():
            text = report.error
            if report.status is not None:
                with suppress(OvnswapError):
                    text = self._executor.status_text(report.database, report.node).text
            self._note("status", when=when, database=report.database.value, node=report.node, text=text)
