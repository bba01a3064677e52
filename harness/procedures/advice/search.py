"""Search for the first step toward fixing a failed check. :mod:`.plan_advice` and :mod:`.direct_fixes` write the text.

The search walks a graph of problems and plans. A problem is a failed check. For each problem, it tries in turn:

1. A direct fix, which follows from the cluster's state without a search, such as correcting NODE_IPS.
2. Every candidate plan, least disruptive first. The first plan that passes its preflight checks is the result.
3. The refusals of those plans, depth-first. The first check that refuses a plan is a new problem.

For example, if all plans for the first problem are refused:

    member B is damaged -> "repair B" is refused, because member C is down -> start C, or replace C

The operator applies that fix and checks the status again, so the cluster view never changes during a search.

Advice that only says "start the nodes" is a weak result, because those nodes may be lost. The search keeps it as a
fallback, and continues with the other refusals.

The search ends although refusals can form a cycle, as when two damaged members block each other's repair. Each request
is tried at most once, and every recursion of ``_search_plans`` follows a newly tried request. The requests are finite,
because they only combine the view's nodes with a few verbs and options.
"""

from __future__ import annotations

from harness.cluster.preflight import Advice, Check, FileComparison, UnreadCopies, UnresponsivePod
from harness.cluster.procedure_names import PlanVerb
from harness.procedures.advice import plan_advice
from harness.procedures.advice.candidates import (
    CandidatePlans,
    find_affected_nodes,
)
from harness.procedures.advice.direct_fixes import DirectFixes
from harness.procedures.advice.remedy import Remedy
from harness.procedures.diagnosis.conditions import stale_input
from harness.procedures.diagnosis.conditions.client_addresses import CLIENT_CANNOT_CONNECT
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest


class RemedySearch:
    """One search, for one failed check. ``_tried`` holds the requests that it has visited."""

    def __init__(self, plans: CandidatePlans, fixes: DirectFixes) -> None:
        self._plans, self._view, self._fixes = plans, plans.view, fixes
        self._tried: set[PlanRequest] = set()

    def find_remedy(self, check: Check) -> Remedy:
        """Return a fix for ``check``. Its text is empty if none is found."""
        advice = check.advice
        # These two kinds of advice name a plan, so adjust them if that plan would be refused.
        if isinstance(advice, FileComparison):
            comparison = self._fixes.add_needed_options(advice)
            return Remedy(comparison.format(), check.commands, comparison)
        if check.id == "LAST-COPY":
            return self._fixes.advise_on_last_copy(check)
        if isinstance(advice, UnreadCopies):
            return self._fixes.advise_on_unread_copies(advice) or Remedy.from_check(check)
        if check.id == CLIENT_CANNOT_CONNECT:
            return self._fixes.correct_client(check) or Remedy.from_check(check)
        # The advice for an unresponsive server ends with a fix, which an allowed plan replaces.
        if isinstance(advice, UnresponsivePod) and (plan_remedy := self._search_plans(check.with_todo(""))).text:
            return plan_remedy.with_prefix(f"{advice.preamble} ")
        # A check's own advice normally suffices. An unready pod is often only a symptom, so search for its cause.
        if check.todo and check.id != "PODS":
            return Remedy.from_check(check)
        if remedy := self._find_direct_fix(check):
            return remedy
        if check.todo and not self._has_tried_repair(check):
            return Remedy.from_check(check)
        return self._restore_nodes_or_run_plan(check)

    def _find_direct_fix(self, check: Check) -> Remedy | None:
        if not self._tried and (remedy := self._fixes.finish_paused_change()):
            return remedy
        # Ask for missing input first. Every plan is refused without it, and a node that one database does not list may
        # still be a member of the other.
        if incomplete := stale_input.incomplete_input.detect(self._view):
            return Remedy.from_check(incomplete[0])
        return self._fixes.reconcile_configuration(check) or self._fixes.unblock_rollout(check)

    def _has_tried_repair(self, check: Check) -> bool:
        """Return whether the search has already considered a repair of a node in ``check``."""
        repaired = {request.node for request in self._tried if request.verb == PlanVerb.REPAIR}
        return any(self._view.name_at(host) in repaired for host in check.hosts)

    def _restore_nodes_or_run_plan(self, check: Check) -> Remedy:
        """Suggest starting the nodes or restoring their addresses if that applies, and a plan as the alternative."""
        is_first_problem = not self._tried
        remedy = self._search_plans(check)
        if down := [node.name for node in find_affected_nodes(self._view, check) if not node.ready]:
            return plan_advice.offer_node_start(down, remedy)
        return plan_advice.offer_old_addresses(self._view, check, remedy, is_first_problem=is_first_problem)

    def _search_plans(self, check: Check) -> Remedy:
        """Return the first allowed plan for ``check``. If all are refused, return a fix for what refuses them."""
        refusals: list[Check] = []
        # The candidates depend on ``_tried``, so list them before the loop changes it.
        for request in list(self._plans.list_requests(check, self._tried)):
            if request in self._tried:
                continue
            self._tried.add(request)
            result = self._plans.build(request)
            if not isinstance(result, Plan):
                if (remedy := plan_advice.advise_on_error(request, result)) is not None:
                    refusals.append(remedy.apply_to(check))
            elif result.refusals:
                refusals.append(plan_advice.drop_unverified_advice(result.refusals[0]))
            else:
                return plan_advice.recommend_plan(self._view, request, result)

        fallback = Remedy.from_check(check)
        for refusal in refusals:
            remedy = self.find_remedy(refusal)
            if _is_sufficient(remedy):
                return remedy
            if not fallback.text:
                fallback = remedy
        if not refusals or _is_sufficient(fallback):
            return fallback

        # Search again. The repairs have now been tried, so the candidates include repairs with --reconcile.
        retry = self._search_plans(check)
        return retry if retry.text else fallback


def _is_sufficient(remedy: Remedy) -> bool:
    """Check whether ``remedy`` also helps if the nodes that are down never return."""
    return bool(remedy.text) and remedy.kind is not Advice.ONLY_START_NODES
