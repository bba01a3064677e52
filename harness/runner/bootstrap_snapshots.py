"""Compact each log that still has its bootstrap snapshot (see :mod:`harness.procedures.steps.compaction`).

This is not a step. A lab always starts with that snapshot and most real clusters do not, but both need the same plan.
"""

from contextlib import suppress

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.errors import Inconclusive
from harness.executor import Executor
from harness.procedures.steps.compaction import keeps_bootstrap_snapshot, sort_leader_last
from harness.procedures.steps.warnings import report_warning
from harness.runner.start_guard import mark_transfer


class SnapshotCompactor:
    """Compacts each server at most once in a run, and only while the cluster is healthy."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._tried: set[tuple[Database, str]] = set()

    def compact_if_needed(self, view: ClusterView) -> ClusterView:
        """Compact the servers that need it, and return the current view. The next step handles the rest."""
        while (server := self._find_next(view)) is not None:
            self._tried.add(server)
            with suppress(Inconclusive), mark_transfer(is_outside_action=True):
                if not (reply := self._executor.compact_log(*server)).ok:
                    report_warning(f"failed to compact {server[0]} on {server[1]}: {reply.text}")
            view = self._executor.view()
        return view

    def _find_next(self, view: ClusterView) -> tuple[Database, str] | None:
        for database in DATABASES:
            for node, status in sort_leader_last(view.statuses(database)):
                if keeps_bootstrap_snapshot(status) and (database, node) not in self._tried:
                    # A snapshot covers only the applied entries, which must include the one that lists the members.
                    is_ready = not (status.unapplied or status.change_pending or health.all_problems(view))
                    return (database, node) if is_ready else None
        return None
