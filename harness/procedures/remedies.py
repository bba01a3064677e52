"""Find a suggested fix, called a remedy here, for each problem in a cluster by building candidate plans.

A plan is recommended only if it passes its preflight checks in the current state. This prevents advice that ovnswap
would then refuse, or that leads back to the same problem.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Node, NodeFiles, health, placement
from harness.cluster.addresses import split_list
from harness.cluster.database_copy import candidate_nodes
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import OvnswapError, Refused
from harness.procedures import diagnosis
from harness.procedures._advice.bootstrap import compact_before_start
from harness.procedures._advice.remedy import CopyRecovery, FileComparison, Remedy, describe_impasse
from harness.procedures._advice.returning_members import ask_for_files, find_doubtful_hosts, pause_before_start
from harness.procedures.advice_tags import (
    Advice,
    InlineCommand,
    NeedsAccess,
    OutputRequest,
    UnresponsivePod,
    request_output,
)
from harness.procedures.diagnosis import advice_commands, node_lists
from harness.procedures.diagnosis._failing_pods import explain_failure
from harness.procedures.diagnosis._kubelet_advice import advise_kubelet_restart, find_voter_without_kubelet
from harness.procedures.diagnosis._reverted_advice import advise_on_reverted_change
from harness.procedures.diagnosis.conditions import access, stale_input
from harness.procedures.diagnosis.conditions._wrong_values import find_overriding_finding
from harness.procedures.plan import Plan, find_write_clients
from harness.procedures.recover_damaged import EMPTY_SB
from harness.procedures.request import FileInspector, PlanRequest, build_plan
from harness.util.phrases import join_names
from harness.util.quoting import word
from harness.util.tagged_text import find_tag, has_tag

PLAN_DESCRIPTIONS = {
    "repair": "rebuild its databases from the other members",
    "readdress": "replace the old address with the new one",
    "replace": "replace it with another node",
    "add": "add the node",
    "remove": "remove the node",
    "recover": "rebuild the databases from the most recent copy",
}
"""A description of how each operation's plan fixes a problem."""
NAMED_PLAN_DESCRIPTIONS = {
    "repair": "rebuild the databases on {} from the other members",
    "replace": "replace {} with another node",
    "add": "add {}",
    "remove": "remove {}",
}
"""Variants of :data:`PLAN_DESCRIPTIONS` with a placeholder for the node's name."""


RECONCILE_ADVICE = "update NODE_IPS, the node labels and the replica count to match the Raft members"
WAIT_ADVICE = "wait a minute, then check again"
_OPTION_VARIANTS = ((False, False), (False, True), (True, False), (True, True))
"""The values of (``accept_stall``, ``mend``) with which a candidate plan is tried, in order."""
CHECKS_WITHOUT_REMEDY = ("AWAY", "MAJORITY", "LEFT", "FIRST", "Q-ROLL")
"""The IDs of preflight checks whose advice is normally not passed on as a fix, because no plan has verified it."""


def diagnose(
    view: ClusterView, files: Mapping[str, NodeFiles] | None = None, *, begun: bool = False
) -> tuple[Check, ...]:
    """Return all findings with their suggested fixes, blocking findings first. A healthy cluster has none.

    ``files`` contains the inspected database directories, by node. ``begun`` means that a run is unfinished.
    """
    finder = RemedyFinder(view, (files or {}).get, begun=begun)
    findings = [finder.add_remedy(check) for check in diagnosis.findings(view, files)]
    findings = advise_on_reverted_change(view, files or {}, findings)
    requests = [(check, request) for check in findings if (request := find_tag(check.todo, OutputRequest))]
    commands = tuple(dict.fromkeys(line for check, _ in requests for line in check.commands))
    if len(commands) > 1:  # List all commands under the first finding, so that the user pastes output only once.
        first, request = requests[0]
        findings[findings.index(first)] = replace(
            first, todo=request_output(request.suffix, several=True), commands=commands
        )
    return tuple(findings)


def needs_remedy(check: Check) -> bool:
    """Return whether ``check`` needs a suggested fix. Warnings other than DRIFT already include their own."""
    return check.verdict == REFUSED or check.id == "DRIFT"


def build_plan_with_remedies(wanted: PlanRequest, view: ClusterView, look: FileInspector) -> Plan:
    """Return the plan that :func:`build_plan` builds for ``wanted``, with a suggested fix for each blocking check."""
    if (unknown := find_overriding_finding(view) or access.unknown_state(view, wanted.gone)) is not None:
        raise Refused(unknown.seen, why=unknown.why, todo=f"{unknown.todo}: {unknown.commands[0]}")
    plan = build_plan(wanted, view, look)
    if not plan.refusals:
        return plan
    finder, reconciling = RemedyFinder(view, look), replace(wanted, mend=True)
    checks = [finder.add_remedy(_prefer_requested_command(check, wanted)) for check in plan.checks]
    if not wanted.mend and finder.is_allowed(reconciling):
        index = next(number for number, check in enumerate(checks) if check.verdict == REFUSED)
        offer = (
            f"{checks[index].todo}; or, if no other change is in progress: ovnswap plan {reconciling.quoted_arguments}"
        )
        checks[index] = replace(checks[index], todo=offer)
    return replace(plan, checks=tuple(checks))


def _prefer_requested_command(check: Check, request: PlanRequest) -> Check:
    """If ``check`` suggests another plan only to compare the files of the requested node, suggest ``request`` instead.

    The requested command also compares those files, and the other plan may be refused.
    """
    comparison = find_tag(check.todo, FileComparison)
    if comparison is None or comparison.node != (request.spare or request.node):
        return check
    if request.verb not in (PlanVerb.ADD, PlanVerb.REPLACE, PlanVerb.REPAIR, PlanVerb.READDRESS):
        return check
    return replace(check, todo=replace(comparison, arguments=request.quoted_arguments).format())


def _drop_unverified_advice(refusal: Check) -> Check:
    """Return ``refusal`` without its advice if no plan has verified that advice."""
    has_remedy = find_tag(refusal.todo, NeedsAccess) is not None or has_tag(refusal.todo, Advice.WAIT)
    if refusal.id in CHECKS_WITHOUT_REMEDY and not has_remedy:
        return replace(refusal, todo="", commands=())
    return refusal


def _advise_on_error(request: PlanRequest, error: OvnswapError) -> Remedy | None:
    """Return the fix for the ``error`` that prevented planning ``request``, or None if the request does not apply."""
    if has_tag(error.todo, Advice.CHOOSE_COPY):  # Only the operator can choose the authoritative copy.
        return Remedy(f"{PLAN_DESCRIPTIONS[request.verb]} (ovnswap plan {request.quoted_arguments}): {error.todo}")
    if (needs_access := find_tag(error.todo, NeedsAccess)) is not None:
        return Remedy(f"{error.seen}: {needs_access.recommendation}", needs_access=True)
    if request.gone or has_tag(error.todo, Advice.NO_COPY):
        return Remedy(f"{error.seen}: {error.todo}")
    if (inline := find_tag(error.todo, InlineCommand)) is not None:
        return Remedy(inline.request, (inline.command,))
    return None


def _apply_completed_changes(view: ClusterView, listed: set[str]) -> set[str]:
    """Return the DaemonSets' addresses ``listed``, updated with the earlier changes that deferred their restart.

    Such a change is complete in all other lists. If those lists all agree, it is the latest change and is not applied.
    """
    others = [{*view.node_ips}, {node.address for node in view.labelled()}]
    others += [{*health.member_hosts(view, database)} for database in DATABASES]
    others += [{*split_list(pod.env["NODE_IPS"])} for pod in view.pods_of(CENTRAL) if "NODE_IPS" in pod.env]
    others += [{*split_list(client.env["OVN_DB_IPS"])} for client in find_write_clients(view)]
    everywhere, anywhere = set.intersection(*others), set.union(*others)
    return listed if everywhere == anywhere else (listed & anywhere) | everywhere


def _infer_departing_and_joining(view: ClusterView) -> tuple[list[str], list[str]]:
    """Return the names of the nodes that have begun to leave or join since the DaemonSets were last updated."""
    daemonset_values = (
        workload.env.get("OVN_DB_IPS", "") for workload in view.workloads if workload.kind == "DaemonSet"
    )
    before = {host for listed in daemonset_values for host in split_list(listed)}
    if not before:
        return [], []
    before = _apply_completed_changes(view, before)
    # NODE_IPS counts as evidence only if it has gained an address, because a plan changes it first only when it
    # adds a node. If it has only lost addresses, assume that it was edited manually.
    current = [
        {*view.node_ips} if {*view.node_ips} - before else before,
        {node.address for node in view.labelled()},
    ]
    current += [{*health.member_hosts(view, database)} for database in DATABASES]
    old, new = (
        [*map(view.name_at, hosts)] for hosts in (before - set.intersection(*current), set.union(*current) - before)
    )
    return old, new


def _may_be_mistake(view: ClusterView, name: str, *, has_successor: bool) -> bool:
    """Check whether a Ready, listed member only seems to be leaving, because of a single kick or a missing label."""
    node = view.node(name)
    if node is None or not node.ready or node.address not in view.node_ips:
        return False
    memberships = [node.address in health.member_hosts(view, database) for database in DATABASES]
    if node in view.labelled():
        return any(memberships)
    return all(memberships) and not has_successor


class RemedyFinder:
    """A search for the fix (remedy) of each failed check in one cluster view. It builds each candidate plan only once.

    ``look`` returns the database files of a node. ``begun`` means that an unfinished run has changed NODE_IPS, the
    labels or the replicas. The suggested fixes then avoid reverting those changes.
    """

    def __init__(self, view: ClusterView, look: FileInspector, *, begun: bool = False) -> None:
        self._has_unfinished_run, self._original_view = begun, view
        free = find_spare_nodes(view)
        self._spare = free[0].name if len(free) == 1 else SPARE.name
        member_labels = next((node.labels for node in view.labelled()), {})
        new = replace(SPARE, labels={key: value for key, value in member_labels.items() if key != view.label[0]})
        self._view = view if len(free) == 1 else replace(view, nodes=(*view.nodes, new))
        self._read_files: FileInspector = lambda name: look(name) if name != SPARE.name else None
        self._plans: dict[PlanRequest, Plan | OvnswapError] = {}

    def add_remedy(self, check: Check) -> Check:
        """Return ``check`` with a suggested fix. Keep its own advice if that already describes a manual fix."""
        if not needs_remedy(check):
            return check
        remedy = self._suggest_fix(check)
        starts_nodes = remedy.kind in (Advice.ONLY_START_NODES, Advice.START_NODES_OR_ELSE)
        if starts_nodes and (node := find_voter_without_kubelet(self._original_view, check.hosts)) is not None:
            todo, commands = advise_kubelet_restart(self._original_view, node)  # That machine is already running.
            return replace(check, todo=todo, commands=commands)
        if starts_nodes:
            remedy = pause_before_start(self._original_view, remedy)
        if starts_nodes or remedy.starts_pod:
            remedy = compact_before_start(self._original_view, remedy)
        return explain_failure(self._original_view, check, remedy.apply_to(check))

    def _suggest_fix(self, check: Check) -> Remedy:
        remedy = self._find_remedy(check, set())
        if self._has_unfinished_run:
            remedy = self._adapt_to_unfinished_run(check, remedy)
        if remedy.kind is Advice.ONLY_START_NODES:
            return replace(
                remedy, text=f"{remedy.text}; if that is not possible, {describe_impasse(self._original_view)}"
            )
        if remedy.text and not (self._view.unknown and remedy.needs_access):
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
            return self._advise_reconciliation((), begun=False) or Remedy("")
        if remedy.kind is not Advice.ONLY_START_NODES:
            return remedy
        # Use the fix that ignores the unfinished run, unless it has commands, which would undo that run. Those
        # commands are shown if ovnswap resume is refused.
        other = RemedyFinder(self._original_view, self._read_files)._suggest_fix(check)
        return remedy if other.commands or other.kind is Advice.ONLY_START_NODES else other

    def _list_inspection_commands(self, check: Check) -> tuple[str, ...]:
        """Return the commands that show why the pods of ``check`` fail, except for logs that are in the input."""
        pods = {node.name: self._view.central_pod(node.name) for node in self._find_nodes(check)}
        read = {log.node for log in self._view.logs if self._view.from_input}
        failing = (name for name, pod in pods.items() if (pod is None or not pod.ready) and name not in read)
        return tuple(dict.fromkeys(advice_commands.inspect_pod(self._view, name) for name in failing))

    def _find_nodes(self, check: Check) -> list[Node]:
        """Return the nodes that ``check`` names, or by default all members and all listed or labeled nodes."""
        labelled = (node.address for node in self._view.labelled())
        hosts = check.hosts or (*self._view.node_ips, *sorted(health.all_member_hosts(self._view)), *labelled)
        return [node for host in dict.fromkeys(hosts) if (node := self._view.node_at(host)) is not None]

    def _find_remedy(self, check: Check, tried: set[PlanRequest]) -> Remedy:
        """Return a fix for ``check``. Its text is empty if none is found.

        The fix reconciles the Kubernetes configuration, starts nodes, or runs a plan that passes its checks. ``tried``
        collects the plans that were already considered, so that the search ends.
        """
        if (comparison := find_tag(check.todo, FileComparison)) is not None:
            return Remedy(self._add_needed_options(comparison).format(), check.commands)
        if check.id == "LAST-COPY":
            return self._advise_on_last_copy(check)
        pod = find_tag(check.todo, UnresponsivePod)
        if pod is not None and (plan_remedy := self._find_allowed_plan(replace(check, todo=""), tried)).text:
            return plan_remedy.with_prefix(f"{pod.preamble} ")
        if check.todo and check.id != "PODS":
            return Remedy.from_check(check)
        if not tried and (remedy := self._finish_paused_change()):
            return remedy
        # Ask for missing input first. Every plan is refused without it, and a node that one database does not list may
        # still be a member of the other.
        if incomplete := stale_input.partly_told.detect(self._view):
            return Remedy.from_check(incomplete[0])
        if remedy := self._reconcile_configuration(check):
            return remedy
        if remedy := self._unblock_rollout(check):
            return remedy
        if check.todo and not self._has_tried_repair(check, tried):
            return Remedy.from_check(check)
        return self._restore_nodes_or_run_plan(check, tried)

    def _add_needed_options(self, comparison: FileComparison) -> FileComparison:
        """Return ``comparison`` with the options without which its repair is refused, whatever the files contain."""
        repair = PlanRequest(ProcedureName.GUARDED, PlanVerb.REPAIR, comparison.node)
        if comparison.arguments != repair.quoted_arguments:
            return comparison
        for request in (repair, replace(repair, accept_stall=True)):
            plan = self._build_plan(request)
            if isinstance(plan, Plan) and all(find_tag(check.todo, FileComparison) for check in plan.refusals):
                return replace(comparison, arguments=request.quoted_arguments)
        return comparison

    def _has_tried_repair(self, check: Check, tried: set[PlanRequest]) -> bool:
        """Return whether the search has already considered a repair of a node in ``check``."""
        repaired = {request.node for request in tried if request.verb == PlanVerb.REPAIR}
        return any(self._view.name_at(host) in repaired for host in check.hosts)

    def _finish_paused_change(self) -> Remedy | None:
        """Return the fix for a rollout that an ovnswap run paused without leaving a run record, or None."""
        if self._has_unfinished_run or not node_lists.is_rollout_controlled(self._view):
            return None
        remaining = self.find_remaining_change()
        if remaining is None:
            return None
        return Remedy(
            "the rollout was paused by an ovnswap run. Check whether that run is still active. If not, finish "
            f"the change: ovnswap plan {remaining.quoted_arguments}"
        )

    def _reconcile_configuration(self, check: Check) -> Remedy | None:
        """Return the fix that makes NODE_IPS, the labels and the replicas match Raft, or None if that does not help."""
        nodes = self._find_nodes(check)
        if check.hosts and nodes and not any(node.ready for node in nodes):
            return None  # No configuration change can start the pods of nodes that are down.
        commands = node_lists.reconcile_commands(self._view, check.hosts, begun=self._has_unfinished_run)
        if not commands:
            return None
        if remedy := self._compare_files_before_unlabeling():
            return remedy
        if any("NODE_IPS" in line for line in commands):
            # This plan checks the member before each restart, so it is safe even if the member has lost its files.
            for name in node_lists.members_at_risk_of_duplication(self._view):
                if self.is_allowed(addition := PlanRequest(ProcedureName.GUARDED, PlanVerb.ADD, name)):
                    return Remedy(f"add the node again: ovnswap plan {addition.quoted_arguments}")
        reconciliation = self._advise_reconciliation(check.hosts, begun=self._has_unfinished_run)
        if reconciliation is None or reconciliation.asks_for_files:
            return reconciliation
        advice = f"{reconciliation.text}{self._suggest_completion(check)}{self._warn_about_former_member()}"
        members = health.all_member_hosts(self._view).intersection(check.hosts)
        starts_pod = any(health.is_down(self._view, host) for host in members)
        return Remedy(advice, reconciliation.commands, starts_pod=starts_pod)

    def _advise_reconciliation(self, hosts: tuple[str, ...], *, begun: bool) -> Remedy | None:
        """Return the commands that reconcile ``hosts`` even if every unread file is lost, or ask for those files."""
        view = self._view
        doubtful = find_doubtful_hosts(view, self._read_files)
        commands, stall = node_lists.advise_reconciliation(view, hosts, begun=begun, lost=doubtful.lost)
        if not commands:
            return None
        if doubtful.unread:
            possibly_lost = doubtful.lost | doubtful.unread
            commands, worst_stall = node_lists.advise_reconciliation(view, hosts, begun=begun, lost=possibly_lost)
            if not commands or worst_stall not in ("", stall):
                return ask_for_files(view, doubtful.unread)
            stall = worst_stall
        return Remedy(RECONCILE_ADVICE + stall, commands)

    def _warn_about_former_member(self) -> str:
        """Return a sentence about a former member whose directory is unread and that only the clients list, or "".

        Once the clients are updated, no finding points to that node, although it may have the only copy.
        """
        for name in node_lists.find_unlabeled_former_members(self._view):
            files = self._read_files(name)
            if not self._has_unfinished_run and (files is None or files.names is None):
                return (
                    f". If nb lacks your subnets or pods, {name} may have the only copy. In that case, run this "
                    f"instead of the commands below: ovnswap apply recover --copy {word(name)}"
                )
        return ""

    def _compare_files_before_unlabeling(self) -> Remedy | None:
        """Return the fix that reads the files of a former member before it loses its label, or None if there is none.

        The members may have bootstrapped on empty disks. Without the label, nothing would point to the only copy.
        """
        for name in node_lists.find_labeled_former_members(self._view):
            files = self._read_files(name)
            if self._has_unfinished_run or (files is not None and all(map(files.is_known, DATABASES))):
                continue
            for stall, reconcile in _OPTION_VARIANTS:
                request = PlanRequest(ProcedureName.GUARDED, PlanVerb.ADD, name, accept_stall=stall, mend=reconcile)
                if self.is_allowed(request):
                    before = f"add {name} again, because it may have rows that the members lack: "
                    after = "; or, if you removed it on purpose, remove its label and check the status again"
                    return Remedy(FileComparison(name, request.quoted_arguments, before, after).format())
        return None

    def _restore_nodes_or_run_plan(self, check: Check, tried: set[PlanRequest]) -> Remedy:
        """Suggest starting the nodes or restoring their addresses if that applies, and a plan as the alternative."""
        address_advice = "" if tried else self._suggest_old_addresses()
        remedy = self._find_allowed_plan(check, tried)
        down = [node.name for node in self._find_nodes(check) if not node.ready]
        if not down:
            if address_advice:
                return remedy.as_alternative_to(address_advice, "otherwise")
            return self._offer_old_address(check, remedy) if check.id == "address-changed" else remedy
        if remedy.kind is Advice.START_NODES_OR_ELSE:
            return remedy
        start = f"start {join_names(down)} again"
        if not remedy.text or remedy.kind is Advice.ONLY_START_NODES:
            return Remedy(start, remedy.commands, Advice.ONLY_START_NODES)
        if_gone = f"{start}; if {'it is' if len(down) == 1 else 'they are'} permanently lost, "
        return remedy.with_prefix(if_gone, Advice.START_NODES_OR_ELSE)

    def _unblock_rollout(self, check: Check) -> Remedy | None:
        """Return the fix that replaces the pod of ``check`` if a stalled rollout keeps it outdated, or else None."""
        stalled = [] if self._has_unfinished_run else node_lists.find_stalled_pods(self._view)
        pod = next((pod for pod in stalled if pod.address in check.hosts), None)
        if pod is None:
            return None
        todo = (
            f"replace the pod on {pod.node}, which cannot start with its outdated NODE_IPS, by briefly raising "
            "maxUnavailable (the rollout is stalled while a node is down)"
        )
        return Remedy(todo, node_lists.unblock_rollout_commands(self._view, stalled))

    def _advise_on_last_copy(self, check: Check) -> Remedy:
        """Correct the advice of a LAST-COPY finding if unreachable members may have a better copy.

        The ``recover`` command that the finding suggests would then be refused, so replace it with the advice of that
        refusal. Keep the rest of the finding's advice, because it explains how to keep the running cluster's data.
        """
        advice = find_tag(check.todo, CopyRecovery)
        if advice is None or not check.hosts:
            return Remedy.from_check(check)
        for node in self._find_nodes(check):
            plan = self._build_plan(PlanRequest(ProcedureName.GUARDED, PlanVerb.RECOVER, node.name))
            if isinstance(plan, Plan) and plan.refusals and plan.refusals[0].id == "AWAY":
                return Remedy(advice.before + plan.refusals[0].todo + advice.after, check.commands)
        return Remedy.from_check(check)

    def _suggest_completion(self, check: Check) -> str:
        """Suggest the plan that completes the change, in case the operator edited the configuration on purpose."""
        nodes = self._find_nodes(check) if len(check.hosts) == 1 else []
        for name, is_member in ((node.name, node.address in health.all_member_hosts(self._view)) for node in nodes):
            request = PlanRequest(ProcedureName.GUARDED, "remove" if is_member else "add", name)
            if self.is_allowed(request) or self.is_allowed(request := replace(request, accept_stall=True)):
                return (
                    f"; or, if you meant to {'remove' if is_member else 'add'} {name}: "
                    f"ovnswap plan {request.quoted_arguments}"
                )
        return ""

    def _suggest_old_addresses(self) -> str:
        """Return the advice to restore the old node addresses, or "" if it does not apply.

        The advice applies if the members' addresses have changed and a database has no leader. Without a leader, the
        nodes cannot join again at their new addresses.
        """
        view = self._view
        old = [host for host in view.node_ips if view.node_at(host) is None]
        new = [node.name for node in view.labelled() if node.address not in view.node_ips]
        if not (old and new) or all(view.leader(database) is not None for database in DATABASES):
            return ""
        advice = f"restore the previous address{'es' * (len(new) > 1)} of {join_names(new)} ({', '.join(old)})"
        return f"{advice}, unless NODE_IPS is wrong"

    def _offer_old_address(self, check: Check, remedy: Remedy) -> Remedy:
        """Return ``remedy`` as the alternative to restoring the old address in the address-changed finding ``check``.

        A kubelet can pick an address by mistake, such as that of ovn0. Raft must not move to such a network.
        """
        old, new = check.hosts
        restore = (
            f"if {self._view.name_at(new)} should still have {old}, restore that address (the kubelet's --node-ip)"
        )
        return remedy.as_alternative_to(restore, "otherwise")

    def _find_allowed_plan(self, check: Check, tried: set[PlanRequest]) -> Remedy:
        """Return the first candidate plan that passes its preflight checks as the fix for ``check``.

        If all candidates are refused, suggest a fix for the problem that blocks them.
        """
        refused: list[Check] = []
        for request in list(self._list_candidates(check, tried)):
            if request in tried:
                continue
            tried.add(request)
            result = self._build_plan(request)
            if not isinstance(result, Plan):
                if (remedy := _advise_on_error(request, result)) is not None:
                    refused.append(remedy.apply_to(check))
            elif result.refusals:
                refused.append(_drop_unverified_advice(result.refusals[0]))
            else:
                return self._recommend_plan(request, result)
        best = Remedy.from_check(check)
        for remedy in (self._find_remedy(refusal, tried) for refusal in refused):
            if remedy.text and remedy.kind is not Advice.ONLY_START_NODES:
                return remedy
            best = best if best.text else remedy
        # Search again. The repairs are now in ``tried``, so the candidates include repairs with --reconcile.
        if not refused or (best.text and best.kind is not Advice.ONLY_START_NODES):
            return best
        retry = self._find_allowed_plan(check, tried)
        return retry if retry.text else best

    def _recommend_plan(self, request: PlanRequest, plan: Plan) -> Remedy:
        if EMPTY_SB in plan.checks:
            return Remedy(f"create an empty sb, which ovn-northd fills again: ovnswap plan {request.quoted_arguments}")
        shown = replace(request, spare="SPARE") if request.spare == SPARE.name else request
        return Remedy(f"{self._describe_plan(request)}: ovnswap plan {shown.quoted_arguments}")

    def _describe_plan(self, request: PlanRequest) -> str:
        """Describe the plan for ``request``. Name its node if "it" could also refer to another node that is down."""
        members = health.all_member_hosts(self._view)
        down = {node.name for node in self._view.nodes if node.address in members and not node.ready}
        if down - {request.node} and request.verb in NAMED_PLAN_DESCRIPTIONS:
            return NAMED_PLAN_DESCRIPTIONS[request.verb].format(request.node)
        return PLAN_DESCRIPTIONS[request.verb]

    def _list_candidates(self, check: Check, tried: set[PlanRequest]) -> Iterator[PlanRequest]:
        """Yield the requests that may fix ``check``, least disruptive first.

        Only members whose node is down or deleted are replaced or removed. If a repair is already in ``tried``, it may
        have been refused because two unhealthy members block each other. It is then offered again with
        ``--reconcile``, which allows that.
        """
        view = self._view
        hosts = check.hosts or tuple(sorted({*view.node_ips, *health.all_member_hosts(view)}))
        up = [node for host in hosts if (node := view.node_at(host)) is not None and node.ready]
        gone = [host for host in sorted({*view.node_ips, *health.all_member_hosts(view)}) if view.node_at(host) is None]
        if view.node_ips and {*view.node_ips} <= {*gone} and all(view.leader(db) is None for db in DATABASES):
            # Only a recovery can replace every address, and searching for the order of any other plan takes minutes.
            up, hosts = [], ()
        for node in up:
            yield from self._list_rejoin_candidates(node, tried, "readdress" if gone else "add")
        running = {node.address for node in up}
        for host in hosts:
            if host not in running and (host in gone or view.node_at(host) is not None):
                yield from self._list_removal_candidates(view.name_at(host))
        yield from self._list_recovery_candidates(gone)

    def _list_rejoin_candidates(self, node: Node, tried: set[PlanRequest], join_verb: str) -> Iterator[PlanRequest]:
        """Yield the requests that make the running ``node`` a healthy member."""
        repair = PlanRequest(ProcedureName.GUARDED, PlanVerb.REPAIR, node.name)
        for stall in (False, True):
            yield replace(repair, accept_stall=stall, mend=repair in tried)
        if node.address not in health.all_member_hosts(self._view):
            for stall, reconcile in _OPTION_VARIANTS:
                yield PlanRequest(ProcedureName.GUARDED, join_verb, node.name, accept_stall=stall, mend=reconcile)
        elif node_lists.is_blocked_by_pause(self._view, node):
            # Unlike a plain resume, this plan checks the member before each restart.
            yield PlanRequest(ProcedureName.GUARDED, PlanVerb.ADD, node.name)

    def _list_removal_candidates(self, name: str) -> Iterator[PlanRequest]:
        """Yield the requests that replace or remove the member ``name``, whose node is down or deleted."""
        for stall, reconcile in _OPTION_VARIANTS:
            yield PlanRequest(
                ProcedureName.GUARDED, PlanVerb.REPLACE, name, self._spare, accept_stall=stall, mend=reconcile
            )
        for stall, reconcile in _OPTION_VARIANTS:
            yield PlanRequest(ProcedureName.GUARDED, PlanVerb.REMOVE, name, accept_stall=stall, mend=reconcile)
        for node in self._view.labelled():  # An incomplete change may have prepared a node that has not joined yet.
            if node.ready and node.address in set(self._view.node_ips) - health.all_member_hosts(self._view):
                yield PlanRequest(ProcedureName.GUARDED, PlanVerb.REPLACE, name, node.name, mend=True)

    def _list_recovery_candidates(self, gone: list[str]) -> Iterator[PlanRequest]:
        """Yield the recoveries if a database has no leader. ``gone`` lists the addresses that no node has."""
        if any(self._view.leader(database) is None for database in DATABASES):
            yield PlanRequest(ProcedureName.GUARDED, PlanVerb.RECOVER, "")
            down = [node.name for node in candidate_nodes(self._view) if not node.ready]
            yield PlanRequest(ProcedureName.GUARDED, PlanVerb.RECOVER, "", gone=(*down, *gone))

    def find_remaining_change(self) -> PlanRequest | None:
        """Infer the request of an incomplete membership change that has no run record.

        Return None if no plan that completes the change passes its checks. The previous membership is read from
        OVN_DB_IPS of the DaemonSets, because plans update that value last.
        """
        view = self._view
        old, new = _infer_departing_and_joining(view)
        if len(old) > 1 or len(new) > 1 or not (old or new):
            return None
        if old and _may_be_mistake(view, old[0], has_successor=bool(new)):
            return None
        node, spare, *_ = (*old, *new, "")
        request = PlanRequest(ProcedureName.GUARDED, "replace" if spare else "remove" if old else "add", node, spare)
        return next(
            (candidate for candidate in (request, replace(request, accept_stall=True)) if self.is_allowed(candidate)),
            None,
        )

    def is_allowed(self, wanted: PlanRequest) -> bool:
        """Return whether the plan for ``wanted`` can be built and passes its preflight checks."""
        result = self._build_plan(wanted)
        return isinstance(result, Plan) and not result.refusals

    def _build_plan(self, request: PlanRequest) -> Plan | OvnswapError:
        if request not in self._plans:
            try:
                self._plans[request] = build_plan(request, self._view, self._read_files)
            except OvnswapError as error:
                self._plans[request] = error
        return self._plans[request]


SPARE = Node("spare", "192.0.2.1")
"""A placeholder for a node that the operator must choose or provision. It uses an RFC 5737 documentation address."""


def find_spare_nodes(view: ClusterView) -> list[Node]:
    """Return the nodes that could become members. If any of them are control plane nodes, return only those."""
    used = {*view.node_ips, *health.all_member_hosts(view), *(node.address for node in view.labelled())}
    free = [
        node
        for node in view.nodes
        if node.ready and node.address not in used and not placement.scheduling_obstacle(view, node)
    ]
    free = [node for node in free if view.central_pod(node.name) is None]
    return [node for node in free if "node-role.kubernetes.io/control-plane" in node.labels] or free
