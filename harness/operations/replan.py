"""Build the plan for the cluster's current state, and check it against a saved plan and a recorded rehearsal result."""

from collections.abc import Callable
from pathlib import Path

from harness.cluster import ClusterView
from harness.cluster.database_copy import FileInspector
from harness.errors import BadInput, NothingToDo, PlanStale, Refused, parsing_file
from harness.operations.backups.restore_checks import check_unfinished_change
from harness.operations.custom.start_checks import add_start_checks
from harness.procedures.advice.search import build_plan_with_remedies
from harness.procedures.custom.preflight import check_not_stale
from harness.procedures.notes import add_installer_notes
from harness.procedures.plan import Plan, is_python_procedure
from harness.procedures.planning.saved_plans import reuse_saved_plan
from harness.procedures.request import PlanRequest, build_reference_plan
from harness.rehearsal import receipt
from harness.rehearsal.depth import Depth
from harness.runner import Pace
from harness.runner.runner import procedure_option
from harness.util import limits
from harness.util.decoding import decode_text
from harness.util.files import read_bounded


def replan(
    request: PlanRequest,
    saved_plan: Plan | None,
    view: ClusterView,
    inspect_files: FileInspector,
    uid: str = "",
    *,
    in_lab: bool = False,
    pace: Pace = Pace(),  # noqa: B008
    max_stall: float | None = None,
    has_started: bool = False,
) -> Plan:
    """Build the plan for the cluster's current state, or return ``saved_plan`` if that still matches the cluster.

    Raise :class:`PlanStale` if the cluster has changed since the plan was saved, or is a different cluster. The cluster
    is identified by its servers and by ``uid``, the UID of its kube-system namespace. With ``in_lab``, a lab that
    resembles the cluster is also accepted.

    The plan is also forecast and simulated. See :func:`add_start_checks` for the remaining arguments.
    """
    if saved_plan is not None:
        mismatch = (
            saved_plan.bound.describe_difference(view, uid) if saved_plan.bound is not None and not in_lab else ""
        )
        for target in (saved_plan.old, saved_plan.new):
            if target is not None and not request.resumes_stored_plan and (location := target.describe_mismatch(view)):
                mismatch = f"the plan is for {target.node} at {target.address}, which {location}"
        if mismatch:
            raise PlanStale(
                mismatch,
                why="the plan was created for a different cluster",
                todo="create a new plan from this cluster",
            )
    if request.resumes_stored_plan:
        saved_plan = None  # Only its remaining steps are used, so the digests differ.
    try:
        plan = build_plan_with_remedies(request, view, inspect_files)
    except NothingToDo:
        raise
    except BadInput as error:
        if saved_plan is None:
            raise
        why = "the plan was created for a different cluster, or the cluster has changed"
        raise PlanStale(error.seen, why=why, todo=error.todo) from None
    if saved_plan is not None and request.function is None and is_python_procedure(saved_plan.author):
        check_not_stale(saved_plan, build_reference_plan(request, view, inspect_files), view)
    plan = plan if saved_plan is None else add_installer_notes(view, reuse_saved_plan(saved_plan, plan, view))
    if saved_plan is not None and plan.digest != saved_plan.digest:
        raise PlanStale(
            f"the saved plan (digest {saved_plan.digest}) does not match the plan for the cluster's current state "
            f"(digest {plan.digest})",
            why="the plan was created for a different cluster, or the cluster has changed",
            todo="create a new plan: "
            f"ovnswap plan {PlanRequest.from_plan(saved_plan).subject}{procedure_option(saved_plan.author)}",
        )
    plan = check_unfinished_change(plan, view, inspect_files)
    return add_start_checks(request, plan, view, inspect_files, pace=pace, max_stall=max_stall, has_started=has_started)


def read_receipt_file(path: Path) -> str:
    """Return the text of a rehearsal receipt, the file in which ``ovnswap rehearse`` records its result.

    Raises :class:`BadInput` if the file cannot be read.
    """
    try:
        return decode_text(read_bounded(path, limits.RECEIPT), str(path))
    except OSError as error:
        raise BadInput(f"cannot read {path}", why=error.strerror or str(error), todo="check the path") from None


def require_rehearsal(
    plan: Plan, path: Path, min_depth: Depth = Depth.FULL, *, read: Callable[[Path], str]
) -> receipt.Receipt:
    """Load the result file (receipt) of ``ovnswap rehearse`` from ``path``, and check that ``plan`` passed.

    ``min_depth`` is the least depth that the rehearsal must cover.

    Raises :class:`BadInput` if the receipt is for another plan, and :class:`Refused` if the rehearsal did not pass or
    covered too little.
    """
    with parsing_file(str(path)):
        loaded = receipt.load(read(path), str(path))
        receipt.check_matches_plan(loaded, plan)
    if why := loaded.insufficiency_reason(min_depth):
        raise Refused(
            f"the receipt is rejected: it covers {receipt.describe_coverage(loaded)}",
            why=why,
            todo=rehearsal_advice(loaded),
        )
    return loaded


def rehearsal_advice(rehearsal_receipt: receipt.Receipt) -> str:
    """Return advice on how to repeat a rehearsal that was insufficient, naming the limiting options to omit."""
    limits = ["--depth", "--runs", "--time-budget"] if rehearsal_receipt.incomplete_reason else []
    if not set(rehearsal_receipt.default_faults) <= set(rehearsal_receipt.faults):
        limits.append("--faults")
    if rehearsal_receipt.fields.get("faultPlans") == "covering pairs":
        limits.append("--pairs")
    acceptance = rehearsal_receipt.missing_acceptance
    option = "" if acceptance is None else f" {acceptance.option}"
    return receipt.REHEARSE_AGAIN + option + (f", and without {' or '.join(limits)}" if limits else "")
