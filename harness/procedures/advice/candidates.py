"""Build each plan that may fix a failed check at most once, and write the advice for its result.

The result is an allowed plan, a refusal, an error, or nodes that are down.
"""

from collections.abc import Iterator
from collections.abc import Set as AbstractSet
from dataclasses import replace

from harness.cluster import DATABASES, ClusterView, Node, health, placement
from harness.cluster.database_copy import FileInspector, candidate_nodes
from harness.cluster.preflight import Acceptance, Advice, Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import NeedsAccess, NeedsOutput, OvnswapError
from harness.procedures.advice.remedy import Remedy, request_output
from harness.procedures.diagnosis import node_lists
from harness.procedures.plan import Plan
from harness.procedures.recovery.damaged_files import EMPTY_SB
from harness.procedures.recovery.missing_copies import CopyProblem
from harness.procedures.request import PlanRequest, build_plan
from harness.util.phrases import join_names

OPTION_VARIANTS = ((False, False), (False, True), (True, False), (True, True))
"""The values of (``accept_stall``, ``reconcile``) with which a candidate plan is tried, in order."""
SPARE = Node("spare", "192.0.2.1")
"""A placeholder for a node that the operator must choose or provision. It uses an RFC 5737 documentation address."""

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
CHECKS_WITHOUT_REMEDY = ("AWAY", "MAJORITY", "LEFT", "FIRST", "Q-ROLL")
"""The IDs of preflight checks whose advice is normally not passed on as a fix, because no plan has verified it."""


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


def find_affected_nodes(view: ClusterView, check: Check) -> list[Node]:
    """Return the nodes that ``check`` names, or by default all members and all listed or labeled nodes."""
    labelled = (node.address for node in view.labelled())
    hosts = check.hosts or (*view.node_ips, *sorted(health.all_member_hosts(view)), *labelled)
    nodes = [node for host in dict.fromkeys(hosts) if (node := view.node_at(host)) is not None]
    if not nodes and not check.hosts:
        # A member that has lost both its address and its label can still be found by its pod.
        return list(candidate_nodes(view))
    return nodes


class CandidatePlans:
    """The plans that can be built for one cluster view.

    Unless the cluster has exactly one spare node, ``view`` also contains the placeholder :data:`SPARE`. A replacement
    can then be planned before the operator has chosen a node.
    """

    def __init__(self, view: ClusterView, read_files: FileInspector) -> None:
        self._original_view = view
        free = find_spare_nodes(view)
        self._spare = free[0].name if len(free) == 1 else SPARE.name
        member_labels = next((node.labels for node in view.labelled()), {})
        new = replace(SPARE, labels={key: value for key, value in member_labels.items() if key != view.label[0]})
        self.view = view if len(free) == 1 else replace(view, nodes=(*view.nodes, new))
        self.read_files: FileInspector = lambda name: read_files(name) if name != SPARE.name else None
        self._plans: dict[PlanRequest, Plan | OvnswapError] = {}

    def with_accepted(self, accepted: tuple[Acceptance, ...]) -> CandidatePlans:
        """Return the plans that could be built if the operator also passed ``accepted``."""
        view = self._original_view
        return CandidatePlans(replace(view, accepted=(*view.accepted, *accepted)), self.read_files)

    def build(self, request: PlanRequest) -> Plan | OvnswapError:
        """Return the plan for ``request``, or the error that prevented planning it."""
        if request not in self._plans:
            try:
                self._plans[request] = build_plan(request, self.view, self.read_files)
            except OvnswapError as error:
                self._plans[request] = error
        return self._plans[request]

    def is_allowed(self, request: PlanRequest) -> bool:
        """Return whether the plan for ``request`` can be built and passes its preflight checks."""
        result = self.build(request)
        return isinstance(result, Plan) and not result.refusals

    def list_requests(self, check: Check, tried: AbstractSet[PlanRequest]) -> Iterator[PlanRequest]:
        """Yield the requests that may fix ``check``, least disruptive first.

        Only members whose node is down or deleted are replaced or removed. If a repair is already in ``tried``, it may
        have been refused because two unhealthy members block each other. It is then offered again with
        ``--reconcile``, which allows that.
        """
        view = self.view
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
                yield from self.list_removal_candidates(view.name_at(host))
        yield from self._list_recovery_candidates(gone)

    def _list_rejoin_candidates(
        self, node: Node, tried: AbstractSet[PlanRequest], join_verb: str
    ) -> Iterator[PlanRequest]:
        """Yield the requests that make the running ``node`` a healthy member."""
        repair = PlanRequest(ProcedureName.GUARDED, PlanVerb.REPAIR, node.name)
        for stall in (False, True):
            yield replace(repair, accept_stall=stall, reconcile=repair in tried)
        if node.address not in health.all_member_hosts(self.view):
            for stall, reconcile in OPTION_VARIANTS:
                yield PlanRequest(ProcedureName.GUARDED, join_verb, node.name, accept_stall=stall, reconcile=reconcile)
        elif node_lists.is_blocked_by_pause(self.view, node):
            # Unlike a plain resume, this plan checks the member before each restart.
            yield PlanRequest(ProcedureName.GUARDED, PlanVerb.ADD, node.name)

    def list_removal_candidates(self, name: str) -> Iterator[PlanRequest]:
        """Yield the requests that replace or remove the member ``name``, whose node is down or deleted."""
        for stall, reconcile in OPTION_VARIANTS:
            yield PlanRequest(
                ProcedureName.GUARDED, PlanVerb.REPLACE, name, self._spare, accept_stall=stall, reconcile=reconcile
            )
        for stall, reconcile in OPTION_VARIANTS:
            yield PlanRequest(ProcedureName.GUARDED, PlanVerb.REMOVE, name, accept_stall=stall, reconcile=reconcile)
        for node in self.view.labelled():  # An incomplete change may have prepared a node that has not joined yet.
            if node.ready and node.address in set(self.view.node_ips) - health.all_member_hosts(self.view):
                yield PlanRequest(ProcedureName.GUARDED, PlanVerb.REPLACE, name, node.name, reconcile=True)

    def _list_recovery_candidates(self, gone: list[str]) -> Iterator[PlanRequest]:
        """Yield the recoveries if a database has no leader. ``gone`` lists the addresses that no node has."""
        if any(self.view.leader(database) is None for database in DATABASES):
            yield PlanRequest(ProcedureName.GUARDED, PlanVerb.RECOVER, "")
            down = [node.name for node in candidate_nodes(self.view) if not node.ready]
            yield PlanRequest(ProcedureName.GUARDED, PlanVerb.RECOVER, "", gone=(*down, *gone))


def recommend_plan(view: ClusterView, request: PlanRequest, plan: Plan) -> Remedy:
    """Return the fix that runs ``plan``, which has passed its preflight checks."""
    if EMPTY_SB in plan.checks:
        return Remedy(f"create an empty sb, which ovn-northd fills again: ovnswap plan {request.quoted_arguments}")
    shown = replace(request, spare="SPARE") if request.spare == SPARE.name else request
    return Remedy(f"{_describe_plan(view, request)}: ovnswap plan {shown.quoted_arguments}")


def _describe_plan(view: ClusterView, request: PlanRequest) -> str:
    """Describe the plan for ``request``. Name its node if "it" could also refer to another node that is down."""
    members = health.all_member_hosts(view)
    down = {node.name for node in view.nodes if node.address in members and not node.ready}
    if down - {request.node} and request.verb in NAMED_PLAN_DESCRIPTIONS:
        return NAMED_PLAN_DESCRIPTIONS[request.verb].format(request.node)
    return PLAN_DESCRIPTIONS[request.verb]


def drop_unverified_advice(refusal: Check) -> Check:
    """Return ``refusal`` without its advice if no plan has verified that advice."""
    has_remedy = refusal.advice in (Advice.READ_FILES, Advice.WAIT)
    # Waiting does not help a pod without a node, which may exist only in the plan's forecast.
    is_unscheduled_pod = refusal.id == "PODS" and not refusal.hosts
    if (refusal.id in CHECKS_WITHOUT_REMEDY or is_unscheduled_pod) and not has_remedy:
        return refusal.with_fix("")
    return refusal


def advise_on_error(request: PlanRequest, error: OvnswapError) -> Remedy | None:
    """Return the fix for the ``error`` that prevented planning ``request``, or None if the request does not apply."""
    if error.kind is CopyProblem.CHOICE_NEEDED:  # Only the operator can choose the authoritative copy.
        return Remedy(f"{PLAN_DESCRIPTIONS[request.verb]} (ovnswap plan {request.quoted_arguments}): {error.todo}")
    if isinstance(error.needs, NeedsAccess):
        return Remedy(f"{error.seen}: {error.needs.recommendation}", needs_access=True)
    if request.gone or error.kind is CopyProblem.NONE_LEFT:
        return Remedy(f"{error.seen}: {error.todo}")
    if isinstance(error.needs, NeedsOutput):
        return request_output((error.needs.command,), error.needs.suffix)
    return None


def offer_old_addresses(view: ClusterView, check: Check, remedy: Remedy, *, is_first_problem: bool) -> Remedy:
    """Return ``remedy`` as the alternative to restoring the nodes' old addresses, if that applies."""
    if is_first_problem and (advice := _suggest_old_addresses(view)):
        return remedy.as_alternative_to(advice, "otherwise")
    return _offer_old_address(view, check, remedy) if check.id == "address-changed" else remedy


def _suggest_old_addresses(view: ClusterView) -> str:
    """Return the advice to restore the old node addresses, or "" if it does not apply.

    The advice applies if the members' addresses have changed and a database has no leader. Without a leader, the
    nodes cannot join again at their new addresses.
    """
    old = [host for host in view.node_ips if view.node_at(host) is None]
    new = [node.name for node in view.labelled() if node.address not in view.node_ips]
    if not (old and new) or all(view.leader(database) is not None for database in DATABASES):
        return ""
    advice = f"restore the previous address{'es' * (len(new) > 1)} of {join_names(new)} ({', '.join(old)})"
    return f"{advice}, unless NODE_IPS is wrong"


def _offer_old_address(view: ClusterView, check: Check, remedy: Remedy) -> Remedy:
    """Return ``remedy`` as the alternative to restoring the old address in the address-changed finding ``check``.

    A kubelet can pick an address by mistake, such as that of ovn0. Raft must not move to such a network.
    """
    old, new = check.hosts
    restore = f"if {view.name_at(new)} should still have {old}, restore that address (the kubelet's --node-ip)"
    return remedy.as_alternative_to(restore, "otherwise")


def offer_node_start(down: list[str], remedy: Remedy) -> Remedy:
    """Return the advice to start the nodes ``down``, with ``remedy`` as the alternative if they are lost."""
    if remedy.kind is Advice.START_NODES_OR_ELSE:
        return remedy
    start = f"start {join_names(down)} again"
    if not remedy.text or remedy.kind is Advice.ONLY_START_NODES:
        return Remedy(start, remedy.commands, Advice.ONLY_START_NODES)
    if_gone = f"{start}; if {'it is' if len(down) == 1 else 'they are'} permanently lost, "
    return remedy.with_prefix(if_gone, Advice.START_NODES_OR_ELSE)
