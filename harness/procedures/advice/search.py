"""Find a suggested fix, called a remedy here, for each problem in a cluster by building candidate plans.

A plan is recommended only if it passes its preflight checks in the current state. This prevents advice that ovnswap
would then refuse, or that leads back to the same problem. :mod:`.candidates` and :mod:`.direct_fixes` write the text.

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

from collections.abc import Mapping
from dataclasses import replace

from harness.cluster import ClusterView, NodeFiles
from harness.cluster.database_copy import FileInspector
from harness.cluster.preflight import (
    REFUSED,
    Advice,
    Check,
    FileComparison,
    OutputRequest,
    UnreadCopies,
    UnresponsivePod,
)
from harness.cluster.procedure_names import PlanVerb
from harness.errors import Refused
from harness.procedures import diagnosis
from harness.procedures.advice import candidates, direct_fixes
from harness.procedures.advice.candidates import CandidatePlans, find_affected_nodes
from harness.procedures.advice.direct_fixes import DirectFixes
from harness.procedures.advice.remedy import Remedy, describe_impasse, request_output
from harness.procedures.advice.returning_members import compact_before_start, pause_before_start
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.conditions import access, new_pods, pasted_input
from harness.procedures.diagnosis.conditions.access import advise_kubelet_restart, find_voter_without_kubelet
from harness.procedures.diagnosis.conditions.clients import CLIENT_CANNOT_CONNECT
from harness.procedures.diagnosis.conditions.reverted_change import advise_on_reverted_change
from harness.procedures.diagnosis.conditions.wrong_values import find_overriding_finding
from harness.procedures.diagnosis.failing_pods import explain_failure
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan

WAIT_ADVICE = "wait a minute, then check again"


def diagnose(
    view: ClusterView, files: Mapping[str, NodeFiles] | None = None, *, begun: bool = False
) -> tuple[Check, ...]:
    """Return all findings with their suggested fixes, blocking findings first. A healthy cluster has none.

    ``files`` contains the inspected database directories, by node. ``begun`` means that a run is unfinished.
    """
    finder = RemedyFinder(view, (files or {}).get, begun=begun)
    findings = [finder.add_remedy(check) for check in diagnosis.findings(view, files)]
    findings = advise_on_reverted_change(view, files or {}, findings)
    requests = [(check, check.advice) for check in findings if isinstance(check.advice, OutputRequest)]
    commands = tuple(dict.fromkeys(line for check, _ in requests for line in check.commands))
    if len(commands) > 1:  # List all commands under the first finding, so that the user pastes output only once.
        first, request = requests[0]
        findings[findings.index(first)] = request_output(commands, request.suffix, several=True).apply_to(first)
    return tuple(findings)


def needs_remedy(check: Check) -> bool:
    """Return whether ``check`` needs a suggested fix. Warnings other than DRIFT already include their own."""
    if check.advice is Advice.NONE:
        return False
    if check.id in (new_pods.NORTHD, *new_pods.CHANGE_ALLOWED_IDS):
        return False  # New pods must not wait until a plan or an unfinished run has ended.
    return check.verdict == REFUSED or check.id == "DRIFT"


def build_plan_with_remedies(request: PlanRequest, view: ClusterView, look: FileInspector) -> Plan:
    """Return the plan that :func:`build_plan` builds for ``request``, with a suggested fix for each blocking check."""
    if (unknown := find_overriding_finding(view) or access.unknown_state(view, request.gone)) is not None:
        raise Refused(unknown.seen, why=unknown.why, todo=f"{unknown.todo}: {unknown.commands[0]}")
    plan = build_plan(request, view, look)
    if not plan.refusals:
        return plan
    finder, reconciling = RemedyFinder(view, look), replace(request, reconcile=True)
    checks = [finder.add_remedy(_prefer_requested_command(check, request)) for check in plan.checks]
    if not request.reconcile and finder.is_allowed(reconciling):
        index = next(number for number, check in enumerate(checks) if check.verdict == REFUSED)
        offer = (
            f"{checks[index].todo}; or, if no other change is in progress: ovnswap plan {reconciling.quoted_arguments}"
        )
        checks[index] = checks[index].with_todo(offer)
    return replace(plan, checks=tuple(checks))


def _prefer_requested_command(check: Check, request: PlanRequest) -> Check:
    """If ``check`` suggests another plan only to compare the files of a node, suggest ``request`` instead.

    The requested command also compares those files, and the other plan may be refused.
    """
    comparison = check.advice
    if not isinstance(comparison, FileComparison):
        return check
    has_joining_node = request.verb in (PlanVerb.ADD, PlanVerb.REPLACE, PlanVerb.REPAIR, PlanVerb.READDRESS)
    is_joining_node = has_joining_node and comparison.node == (request.spare or request.node)
    # Each membership change reads the files of every node that this finding can name.
    reads_holders = check.id == "second-cluster" and (has_joining_node or request.verb == PlanVerb.REMOVE)
    if not (is_joining_node or reads_holders):
        return check
    comparison = replace(comparison, arguments=request.quoted_arguments)
    return check.with_todo(comparison.format(), comparison)


class RemedyFinder:
    """A search for the fix (remedy) of each failed check in one cluster view. It builds each candidate plan only once.

    ``look`` returns the database files of a node. ``begun`` means that an unfinished run has changed NODE_IPS, the
    labels or the replicas. The suggested fixes then avoid reverting those changes.
    """

    def __init__(self, view: ClusterView, look: FileInspector, *, begun: bool = False) -> None:
        self._has_unfinished_run, self._original_view = begun, view
        self._plans = CandidatePlans(view, look)
        self._fixes = DirectFixes(self._plans, has_unfinished_run=begun)

    def add_remedy(self, check: Check) -> Check:
        """Return ``check`` with a suggested fix. Keep its own advice if that already describes a manual fix."""
        if not needs_remedy(check):
            return check
        remedy = self._suggest_fix(check)
        starts_nodes = remedy.kind in (Advice.ONLY_START_NODES, Advice.START_NODES_OR_ELSE)
        if starts_nodes and (node := find_voter_without_kubelet(self._original_view, check.hosts)) is not None:
            todo, commands = advise_kubelet_restart(self._original_view, node)  # That machine is already running.
            return check.with_fix(todo, commands)
        if starts_nodes:
            remedy = pause_before_start(self._original_view, remedy)
        if starts_nodes or remedy.starts_pod:
            remedy = compact_before_start(self._original_view, remedy)
        return explain_failure(self._original_view, check, remedy.apply_to(check))

    def _suggest_fix(self, check: Check) -> Remedy:
        remedy = RemedySearch(self._plans, self._fixes).find_remedy(check)
        if self._has_unfinished_run:
            remedy = self._adapt_to_unfinished_run(check, remedy)
        if remedy.kind is Advice.ONLY_START_NODES:
            return replace(
                remedy, text=f"{remedy.text}; if that is not possible, {describe_impasse(self._original_view)}"
            )
        if remedy.text and not (self._plans.view.unknown and remedy.needs_access):
            return remedy
        commands = self._list_inspection_commands(check)
        inspect = "find out why the pods are not running"
        if remedy.text:
            return Remedy(remedy.text + (f"; without cluster access, {inspect}" if commands else ""), commands)
        todo = f"{WAIT_ADVICE}; if the problem persists, {describe_impasse(self._original_view)}"
        return Remedy(todo + (f", and {inspect}" if commands else ""), commands, Advice.WAIT)

    def _adapt_to_unfinished_run(self, check: Check, remedy: Remedy) -> Remedy:
        """Return a better fix than ``remedy`` if protecting the unfinished run's changes left no useful one."""
        if not remedy.text:  # Revert the run's changes only if no other remedy exists.
            return self._fixes.advise_reconciliation((), begun=False) or Remedy("")
        if remedy.kind is not Advice.ONLY_START_NODES:
            return remedy
        # Use the fix that ignores the unfinished run, unless it has commands, which would undo that run. Those
        # commands are shown if ovnswap resume is refused.
        other = RemedyFinder(self._original_view, self._plans.read_files)._suggest_fix(check)
        return remedy if other.commands or other.kind is Advice.ONLY_START_NODES else other

    def _list_inspection_commands(self, check: Check) -> tuple[str, ...]:
        """Return the commands that show why the pods of ``check`` fail, except for logs that are in the input."""
        view = self._plans.view
        pods = {node.name: view.central_pod(node.name) for node in find_affected_nodes(view, check)}
        read = {log.node for log in view.logs if view.from_input}
        failing = (name for name, pod in pods.items() if (pod is None or not pod.ready) and name not in read)
        return tuple(dict.fromkeys(advice_commands.inspect_pod(view, name) for name in failing))

    def find_remaining_change(self) -> PlanRequest | None:
        """Return an allowed request that completes a membership change which has no run record, or else None."""
        return direct_fixes.find_remaining_change(self._plans.view, self.is_allowed)

    def is_allowed(self, request: PlanRequest) -> bool:
        """Return whether the plan for ``request`` can be built and passes its preflight checks."""
        return self._plans.is_allowed(request)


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
        if incomplete := pasted_input.incomplete_input.detect(self._view):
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
            return candidates.offer_node_start(down, remedy)
        return candidates.offer_old_addresses(self._view, check, remedy, is_first_problem=is_first_problem)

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
                if (remedy := candidates.advise_on_error(request, result)) is not None:
                    refusals.append(remedy.apply_to(check))
            elif result.refusals:
                refusals.append(candidates.drop_unverified_advice(result.refusals[0]))
            else:
                return candidates.recommend_plan(self._view, request, result)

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
