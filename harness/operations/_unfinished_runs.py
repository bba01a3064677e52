"""Check whether an unfinished run has work left, and name the commands that end it."""

from __future__ import annotations

from harness.cluster import ClusterView
from harness.cluster.database_copy import FileInspector, with_backups
from harness.cluster.run_record import RunRecord
from harness.errors import NothingToDo, OvnswapError
from harness.operations._custom.step_records import find_author
from harness.operations._deleted_nodes import with_inferred_address
from harness.procedures.request import PlanRequest, build_reference_plan
from harness.runner.runner import can_roll_back, procedure_option


def resume_advice(record: RunRecord) -> str:
    """Return the commands that resume or roll back an incomplete run."""
    option = procedure_option(find_author(record))
    rollback = f"; to roll back: ovnswap abort --rollback{option}" if can_roll_back(record.verb, record.node) else ""
    return f"to resume: ovnswap resume{option}{rollback}"


def has_work_left(record: RunRecord, view: ClusterView, inspect_files: FileInspector) -> bool:
    """Check whether the unfinished run ``record`` may still have steps to run."""
    try:
        view = with_backups(view, [record])
        build_reference_plan(PlanRequest.from_record(with_inferred_address(record, view)), view, inspect_files)
    except OvnswapError as error:
        return not isinstance(error, NothingToDo) or bool(record.pending_steps)
    return True
