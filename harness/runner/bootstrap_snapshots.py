"""Compact each log that still has its bootstrap snapshot (see :mod:`harness.procedures.steps.compaction`).

This is not a step. A lab always starts with that snapshot and most real clusters do not, but both need the same plan.
"""

from harness.cluster import DATABASES, ClusterView, health
from harness.errors import StepFailed, WaitTimeout
from harness.executor import Executor
from harness.procedures.steps import CompactLog
from harness.procedures.steps.warnings import report_warning
from harness.runner.start_guard import mark_transfer


def compact_bootstrap_snapshots(executor: Executor, view: ClusterView) -> ClusterView:
    """Compact the logs that need it, and return the current view. A failure is only a warning."""
    for database in DATABASES:
        step = CompactLog(database)
        if step.idle(view, executor.files):
            continue
        problem: object = next(iter(health.all_problems(view)), None)
        if problem is None:
            try:
                with mark_transfer(is_outside_action=True):
                    step.act(executor, view)
            except (StepFailed, WaitTimeout) as error:
                problem = error
            view = executor.view()
        if problem is not None:
            todo = "run ovsdb-server/compact on each member (see ovnswap explain known-issues)"
            report_warning(f"{database} still has its bootstrap snapshot ({problem}) -> {todo}")
    return view
