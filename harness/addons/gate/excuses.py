"""Decide whether a run that is stuck after a fault is exempt from failing the gate."""

from __future__ import annotations

from harness.addons.gate.result import FailureMode
from harness.cluster.problem_tags import ProblemKind
from harness.cluster.procedure_names import PlanVerb
from harness.rehearsal.control_run import Controls, explain_foreign_pause
from harness.rehearsal.faults import catalogue as fault_catalogue
from harness.rehearsal.faults.catalogue import OperatorFault
from harness.rehearsal.single_run import Verdict
from harness.util.tagged_text import has_tag


def find_exemption(failure: FailureMode, verb: str, controls: Controls | None = None) -> str:
    """Return why the procedure is not to blame for ``failure``, or "" if the failure counts against the procedure.

    Only a run that gets stuck after a single fault can be exempt. One reason is that the same fault also breaks an idle
    cluster, which takes extra runs to check. ``controls`` caches those runs, so pass the same object for all failures.
    """
    run, hits = failure.shortest_run, failure.shortest_run.case.hits
    if failure.verdict is not Verdict.STUCK or len(hits) != 1:
        return ""
    operator_fault, is_lost = fault_catalogue.get_fault(hits[0].trouble).hands, hits[0].trouble == "node-loss"
    is_target = hits[0].node == run.case.wanted.node
    # A plan that was supplied as a fixed list of steps cannot adapt to the fault, so stopping can be correct.
    if run.case.wanted.given is not None and run.ends[-1:] == ("stopped",):
        if operator_fault is OperatorFault.KICKS:
            return (
                "the plan stops because other automation kicks a member, and an operator must stop that "
                "automation first"
            )
        if is_lost and not is_target:
            return f"the plan stops because {hits[0].node} is permanently down, and that member must be replaced first"
    if operator_fault is not None:
        return explain_foreign_pause(run)
    # A repair cannot replace the pod of a dead node. Kubernetes keeps that pod until its kubelet responds (Kubernetes
    # documentation, Pod Lifecycle).
    is_only_incomplete = all(has_tag(reason, ProblemKind.INCOMPLETE_RUN) for reason in run.reasons)
    if verb == PlanVerb.REPAIR and is_lost and is_target and is_only_incomplete:
        return "the repair cannot finish because its node is permanently down, and the run caused no other problem"
    return (controls or Controls()).attribution_reason(run)
