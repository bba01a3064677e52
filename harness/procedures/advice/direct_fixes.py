"""The fixes that follow directly from the cluster's state, which :mod:`.search` tries before any candidate plan.

If no run record describes an incomplete membership change, the change is inferred from the cluster alone.
"""

from collections.abc import Callable
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.addresses import split_list
from harness.cluster.preflight import Check, CopyRecovery, FileComparison, UnreadCopies
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.saved_fields import has_temporary_min_ready
from harness.procedures.advice import candidates
from harness.procedures.advice.candidates import OPTION_VARIANTS, CandidatePlans, find_affected_nodes
from harness.procedures.advice.remedy import Remedy
from harness.procedures.advice.returning_members import ask_for_files, find_doubtful_hosts
from harness.procedures.diagnosis import node_lists
from harness.procedures.diagnosis.unread_files import give_up_copy
from harness.procedures.plan import Plan, find_write_clients
from harness.procedures.request import PlanRequest
from harness.util.phrases import join_names
from harness.util.quoting import word

RECONCILE_ADVICE = "update NODE_IPS, the node labels and the replica count to match the Raft members"
CLIENT_ADVICE = "set OVN_DB_IPS of {} to the addresses of the Raft members"


class DirectFixes:
    """The direct fixes for one cluster view. If a run is unfinished, they do not revert its changes."""

    def __init__(self, plans: CandidatePlans, *, has_unfinished_run: bool) -> None:
        self._plans, self._view, self._read_files = plans, plans.view, plans.read_files
        self._has_unfinished_run = has_unfinished_run

    def add_needed_options(self, comparison: FileComparison) -> FileComparison:
        """Return ``comparison`` with the options without which its repair is refused, whatever the files contain."""
        repair = PlanRequest(ProcedureName.GUARDED, PlanVerb.REPAIR, comparison.node)
        if comparison.arguments != repair.quoted_arguments:
            return comparison
        for request in (repair, replace(repair, accept_stall=True)):
            plan = self._plans.build(request)
            if isinstance(plan, Plan) and all(isinstance(check.advice, FileComparison) for check in plan.refusals):
                return replace(comparison, arguments=request.quoted_arguments)
        return comparison

    def advise_on_last_copy(self, check: Check) -> Remedy:
        """Correct the advice of a LAST-COPY finding if unreachable members may have a better copy.

        The ``recover`` command that the finding suggests would then be refused, so replace it with the advice of that
        refusal. Keep the rest of the finding's advice, because it explains how to keep the running cluster's data.
        """
        advice = check.advice
        if not isinstance(advice, CopyRecovery) or not check.hosts:
            return Remedy.from_check(check)
        for node in find_affected_nodes(self._view, check):
            plan = self._plans.build(PlanRequest(ProcedureName.GUARDED, PlanVerb.RECOVER, node.name))
            if isinstance(plan, Plan) and plan.refusals and plan.refusals[0].id == "AWAY":
                return Remedy(advice.before + plan.refusals[0].todo + advice.after, check.commands)
        return Remedy.from_check(check)

    def advise_on_unread_copies(self, copies: UnreadCopies) -> Remedy | None:
        """Return the advice to start the nodes, or else to give up their copies and replace them.

        Return None if no such plan is allowed. The finding's own advice is then a recovery, which stops all writes.
        """
        accepted = tuple(map(give_up_copy, copies.nodes))
        plans = self._plans.with_accepted(accepted)
        for request in plans.list_removal_candidates(copies.nodes[0]):
            if isinstance(plan := plans.build(request), Plan) and not plan.refusals:
                replacement = candidates.recommend_plan(self._view, request, plan).text
                options = " ".join(acceptance.option for acceptance in accepted)
                condition = "if it is permanently lost" if len(accepted) == 1 else "if all of them are permanently lost"
                return Remedy(f"{copies.start} again; {condition}, give up the unread data and {replacement} {options}")
        return None

    def correct_client(self, check: Check) -> Remedy | None:
        """Return the fix for a client that cannot connect, or None if the finding's own advice is the only one."""
        # The reconciliation also protects a former member that only the clients still list.
        if remedy := self.reconcile_configuration(replace(check, hosts=())):
            return remedy
        leader = self._view.leader(Database.SB)
        has_manual_rollout = any(workload.strategy == "OnDelete" for workload in self._view.workloads)
        if leader is None or check.commands or not has_manual_rollout:
            return None
        # If the node is already a member, this plan only updates the clients.
        request = PlanRequest(ProcedureName.GUARDED, PlanVerb.ADD, leader[0])
        if not self._plans.is_allowed(request):
            return None
        return Remedy(
            f"restart the outdated pods, without changing the members: ovnswap plan {request.quoted_arguments}"
        )

    def finish_paused_change(self) -> Remedy | None:
        """Return the fix for a rollout that an ovnswap run paused without leaving a run record, or None."""
        if self._has_unfinished_run or not node_lists.is_rollout_controlled(self._view):
            return None
        remaining = find_remaining_change(self._view, self._plans.is_allowed)
        if remaining is None:
            return None
        return Remedy(
            "the rollout was paused by an ovnswap run. Check whether that run is still active. If not, finish "
            f"the change: ovnswap plan {remaining.quoted_arguments}"
        )

    def reconcile_configuration(self, check: Check) -> Remedy | None:
        """Return the fix that makes NODE_IPS, the labels and the replicas match Raft, or None if that does not help."""
        nodes = find_affected_nodes(self._view, check)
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
                if self._plans.is_allowed(addition := PlanRequest(ProcedureName.GUARDED, PlanVerb.ADD, name)):
                    return Remedy(f"add the node again: ovnswap plan {addition.quoted_arguments}")
        reconciliation = self.advise_reconciliation(check.hosts, begun=self._has_unfinished_run)
        if reconciliation is None or reconciliation.asks_for_files:
            return reconciliation
        advice = f"{reconciliation.text}{self._suggest_completion(check)}{self._warn_about_former_member()}"
        members = health.all_member_hosts(self._view).intersection(check.hosts)
        starts_pod = any(health.is_down(self._view, host) for host in members)
        return Remedy(advice, reconciliation.commands, starts_pod=starts_pod)

    def advise_reconciliation(self, hosts: tuple[str, ...], *, begun: bool) -> Remedy | None:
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
        return Remedy(self._describe_reconciliation(commands) + stall, commands)

    def _describe_reconciliation(self, commands: tuple[str, ...]) -> str:
        """Return the sentence above ``commands``. It names the clients if the commands change nothing else."""
        clients = node_lists.find_updated_clients(self._view, commands)
        return CLIENT_ADVICE.format(join_names(clients)) if clients else RECONCILE_ADVICE

    def _compare_files_before_unlabeling(self) -> Remedy | None:
        """Return the fix that reads the files of a former member before it loses its label, or None if there is none.

        The members may have bootstrapped on empty disks. Without the label, nothing would point to the only copy.
        """
        for name in node_lists.find_labeled_former_members(self._view):
            files = self._read_files(name)
            if self._has_unfinished_run or (files is not None and all(map(files.is_known, DATABASES))):
                continue
            for stall, reconcile in OPTION_VARIANTS:
                request = PlanRequest(
                    ProcedureName.GUARDED, PlanVerb.ADD, name, accept_stall=stall, reconcile=reconcile
                )
                if self._plans.is_allowed(request):
                    before = f"add {name} again, because it may have rows that the members lack: "
                    after = "; or, if you removed it on purpose, remove its label and check the status again"
                    comparison = FileComparison(name, request.quoted_arguments, before, after)
                    return Remedy(comparison.format(), kind=comparison)
        return None

    def _suggest_completion(self, check: Check) -> str:
        """Suggest the plan that completes the change, in case the operator edited the configuration on purpose."""
        nodes = find_affected_nodes(self._view, check) if len(check.hosts) == 1 else []
        for name, is_member in ((node.name, node.address in health.all_member_hosts(self._view)) for node in nodes):
            request = PlanRequest(ProcedureName.GUARDED, "remove" if is_member else "add", name)
            if self._plans.is_allowed(request) or self._plans.is_allowed(
                request := replace(request, accept_stall=True)
            ):
                return (
                    f"; or, if you meant to {'remove' if is_member else 'add'} {name}: "
                    f"ovnswap plan {request.quoted_arguments}"
                )
        return ""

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

    def unblock_rollout(self, check: Check) -> Remedy | None:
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


def find_remaining_change(view: ClusterView, is_allowed: Callable[[PlanRequest], bool]) -> PlanRequest | None:
    """Infer the request of an incomplete membership change that has no run record.

    Return None if no plan that completes the change passes its checks. The previous membership is read from
    OVN_DB_IPS of the DaemonSets, because plans update that value last.
    """
    old, new = _infer_departing_and_joining(view)
    if len(old) > 1 or len(new) > 1 or not (old or new):
        return None
    if (
        old
        and not _is_listed_last_by_plan(view, old[0], new)
        and _may_be_mistake(view, old[0], has_successor=bool(new))
    ):
        return None
    node, spare, *_ = (*old, *new, "")
    request = PlanRequest(ProcedureName.GUARDED, "replace" if spare else "remove" if old else "add", node, spare)
    return next(
        (candidate for candidate in (request, replace(request, accept_stall=True)) if is_allowed(candidate)),
        None,
    )


def _infer_departing_and_joining(view: ClusterView) -> tuple[list[str], list[str]]:
    """Return the names of the nodes that have begun to leave or join since the DaemonSets were last updated."""
    daemonset_values = (
        workload.env.get("OVN_DB_IPS", "") for workload in view.workloads if workload.kind == "DaemonSet"
    )
    before = {host for listed in daemonset_values for host in split_list(listed)}
    if not before:
        return [], []
    before = _apply_completed_changes(view, before)
    # If NODE_IPS has only lost addresses while no plan controls the rollout, assume that it was edited manually.
    current = [
        {*view.node_ips} if {*view.node_ips} - before or _is_controlled_by_plan(view) else before,
        {node.address for node in view.labelled()},
    ]
    current += [{*health.member_hosts(view, database)} for database in DATABASES]
    old, new = (
        [*map(view.name_at, hosts)] for hosts in (before - set.intersection(*current), set.union(*current) - before)
    )
    if not old and view.node_ips and _is_listed_last_by_plan(view, last := view.name_at(view.node_ips[-1]), new):
        old = [last]
    return old, new


def _is_controlled_by_plan(view: ClusterView) -> bool:
    central = view.workload(CENTRAL)
    return central is not None and has_temporary_min_ready(central)


def _is_listed_last_by_plan(view: ClusterView, name: str, new: list[str]) -> bool:
    """Return whether a plan has put ``name`` after the ``new`` node, as a replacement does with the old node."""
    return _is_controlled_by_plan(view) and len(new) == 1 and [*map(view.name_at, view.node_ips[-2:])] == [*new, name]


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


def _may_be_mistake(view: ClusterView, name: str, *, has_successor: bool) -> bool:
    """Check whether a Ready, listed member only seems to be leaving, because of a single kick or a missing label."""
    node = view.node(name)
    if node is None or not node.ready or node.address not in view.node_ips:
        return False
    memberships = [node.address in health.member_hosts(view, database) for database in DATABASES]
    if node in view.labelled():
        return any(memberships)
    return all(memberships) and not has_successor
