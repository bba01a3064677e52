"""The rules that a fault-free run must satisfy in addition to having a passing verdict."""

from __future__ import annotations

from harness.cluster.procedure_names import PlanVerb
from harness.procedures.plan import is_python_procedure
from harness.rehearsal.old_files import faulty_nodes
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.runner.runner import MEMBERSHIP_VERBS


def has_unaccepted_stall(summary: RunSummary) -> bool:
    """Return whether a fault-free run exceeded the limit on write stalls in a step that does not accept a stall.

    The limit does not apply to a recovery, or to the repair of a cluster that may not accept writes at the start.
    """
    case = summary.case
    repairs_healthy_cluster = case.wanted.verb == PlanVerb.REPAIR and not (case.spec.down or faulty_nodes(case.spec))
    return summary.stall_explanation is not None and (case.wanted.verb in MEMBERSHIP_VERBS or repairs_healthy_cluster)


def is_unacceptable_refusal(summary: RunSummary) -> bool:
    """Return whether a Python procedure or an export refused to run although the cluster had no fault."""
    case = summary.case
    is_fault_free = not (case.hits or case.spec.down or faulty_nodes(case.spec))
    must_complete = is_python_procedure(case.wanted.procedure) or case.export is not None
    return summary.verdict is Verdict.REFUSED and is_fault_free and must_complete
