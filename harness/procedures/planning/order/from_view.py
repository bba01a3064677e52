"""Convert a cluster view to the initial state of the order search."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Pod, Workload, health, nb_leader, rollout_order
from harness.cluster.addresses import join_list, split_list
from harness.procedures.diagnosis.conditions.storage import storage_status
from harness.procedures.plan import find_members_unknown_to_clients, find_write_clients
from harness.procedures.planning import lookup
from harness.procedures.planning.order.model import (
    EVERY_NODE,
    NO_POD,
    ModelState,
    NodeSet,
    Template,
    contains,
    members_of_both,
    number_template,
    to_set,
)
from harness.procedures.rules import disk_space

STALE_MEMBER_SUFFIX = "'"
"""The suffix that distinguishes a stale member from the live server at the same address in the model."""


@dataclass(frozen=True, slots=True, order=True, kw_only=True)
class _Variant:
    """The differences between pod templates that have the same addresses. A rollout replaces a pod for any of them."""

    replica_set: int = 0
    """The number of an outdated pod's ReplicaSet among similar ones. A scale-down shrinks the largest ReplicaSet."""
    has_other_changes: bool = False
    """Whether the pod differs from the Deployment in more than NODE_IPS."""
    is_reordered: bool = False
    """Whether NODE_IPS has the final addresses in another order."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _TemplateFacts:
    addresses: NodeSet
    variant: _Variant = _Variant()


@dataclass(frozen=True, slots=True, kw_only=True)
class InitialModel:
    """The model of a cluster before a change.

    Attributes:
        hosts: The address of each node of the model.
        node_ips: The NODE_IPS of each template in use.
        first_nodes: Each template in use, paired with the first node in its NODE_IPS.
        restorable: The templates that the plan may restore by setting NODE_IPS.
    """

    hosts: tuple[str, ...]
    state: ModelState
    node_ips: dict[Template, tuple[str, ...]]
    first_nodes: frozenset[tuple[Template, int]]
    restorable: frozenset[Template]


def build_initial_model(view: ClusterView, after: tuple[str, ...]) -> InitialModel:
    """Return the model of ``view`` for a change that leaves the addresses ``after`` as members."""
    central = lookup.require_central(view)
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active]
    owners: list[Workload | Pod] = [central, *pods]
    nb, sb = (_mark_stale_members(health.member_hosts(view, database)) for database in DATABASES)
    labeled = [node.address for node in view.labelled()]
    listed = [host for owner in owners for host in _read_node_ips(owner)]
    hosts = tuple(dict.fromkeys([*listed, *after, *nb, *sb, *labeled, *filter(None, (pod.address for pod in pods))]))

    facts = _describe_templates(central, pods, hosts=hosts, after=after)
    variants = sorted({_Variant(), *(item.variant for item in facts)})
    templates = [
        number_template(item.addresses, variant=variants.index(item.variant), node_count=len(hosts)) for item in facts
    ]
    central_template, *pod_templates = templates
    scheduled = {pod.address: template for pod, template in zip(pods, pod_templates, strict=True) if pod.node}
    pending = [template for pod, template in zip(pods, pod_templates, strict=True) if not pod.node]
    state = ModelState(
        nb=to_node_set(hosts, nb),
        sb=to_node_set(hosts, sb),
        pods=tuple(scheduled.get(host, NO_POD) for host in hosts),
        labels=to_node_set(hosts, labeled),
        listed=central_template,
        made=_find_template_of_new_pods(central, central_template, scheduled=[*scheduled.values()], pending=pending),
        replicas=central.replicas,
        paused=central.paused,
        known=_find_members_known_to_clients(view, hosts, members={*nb, *sb}),
    )

    node_ips = {template: _read_node_ips(owner) for owner, template in zip(owners, templates, strict=True)}
    first_nodes = {template: hosts.index(addresses[0]) for template, addresses in node_ips.items() if addresses}
    facts_by_template = dict(zip(templates, facts, strict=True))
    return InitialModel(
        hosts=hosts,
        state=state,
        node_ips=node_ips,
        first_nodes=frozenset(first_nodes.items()),
        restorable=_find_restorable(state, facts_by_template, first_nodes),
    )


def _find_restorable(
    state: ModelState, facts: dict[Template, _TemplateFacts], first_nodes: dict[Template, int]
) -> frozenset[Template]:
    """Return the templates that setting NODE_IPS can safely restore, so that their pods need no restart."""
    restorable = set()
    for template, first_node in first_nodes.items():
        variant = facts[template].variant
        differs_only_in_node_ips = not variant.has_other_changes and variant.replica_set == 0
        # The first node in NODE_IPS must be a member, because it would otherwise bootstrap a second cluster.
        if differs_only_in_node_ips and contains(members_of_both(state), first_node):
            restorable.add(template)
    return frozenset(restorable)


def _describe_templates(
    central: Workload, pods: list[Pod], *, hosts: tuple[str, ...], after: tuple[str, ...]
) -> list[_TemplateFacts]:
    """Describe the template of the Deployment, followed by that of each pod."""

    def describe(owner: Workload | Pod) -> _TemplateFacts:
        addresses = _read_node_ips(owner)
        is_reordered = set(addresses) == set(after) and owner.env.get("NODE_IPS") != join_list(after)
        has_other_env = any(owner.env.get(name) != value for name, value in central.env.items() if name != "NODE_IPS")
        is_behind = isinstance(owner, Pod) and rollout_order.has_other_changes(owner, central)
        variant = _Variant(has_other_changes=has_other_env or is_behind, is_reordered=is_reordered)
        return _TemplateFacts(addresses=to_node_set(hosts, addresses), variant=variant)

    current, final = describe(central), _TemplateFacts(addresses=to_node_set(hosts, after))
    replica_sets: dict[_TemplateFacts, list[str]] = {}
    results = [current]
    for pod in pods:
        facts = describe(pod)
        if facts not in (current, final):
            names = replica_sets.setdefault(facts, [])
            if pod.template not in names:
                names.append(pod.template)
            facts = replace(facts, variant=replace(facts.variant, replica_set=names.index(pod.template)))
        results.append(facts)
    return results


def _find_template_of_new_pods(
    central: Workload, central_template: Template, *, scheduled: list[Template], pending: list[Template]
) -> Template:
    if pending:
        return pending[0]  # This pod takes the next free node.
    if central.paused:
        # A paused Deployment creates no ReplicaSet for its template, and grows the largest existing one.
        return max(scheduled, key=scheduled.count, default=central_template)
    return central_template


def _find_members_known_to_clients(view: ClusterView, hosts: tuple[str, ...], *, members: set[str]) -> NodeSet:
    if not find_write_clients(view):
        return EVERY_NODE
    return to_node_set(hosts, members - find_members_unknown_to_clients(view))


def find_dead_hosts(view: ClusterView, hosts: tuple[str, ...], after: tuple[str, ...]) -> list[str]:
    """Return those of the ``hosts`` that no command of the plan can start."""
    # These members are down only until the leadership of nb moves. The plan waits for them first.
    returning = set(nb_leader.blocked_hosts(view)) & set(after)
    return [host for host in hosts if host not in returning and _is_down(view, host)]


def find_damaged_hosts(view: ClusterView, hosts: tuple[str, ...], after: tuple[str, ...]) -> list[str]:
    """Return the departing ``hosts`` whose storage has a problem, which is a common reason to replace a node."""
    nodes = (view.node_at(host) for host in hosts if host not in after)
    return [node.address for node in nodes if node is not None and _has_storage_problem(view, node.name)]


def _has_storage_problem(view: ClusterView, node: str) -> bool:
    statuses = (storage_status(report) for report in view.reports if report.node == node)
    return any(status not in (None, "ok") for status in statuses) or disk_space.check_node(view, node) is not None


def _is_down(view: ClusterView, host: str) -> bool:
    node = view.node_at(host)
    if node is None or not node.ready:
        return True
    pod = view.central_pod(node.name)
    # The model has no terminating pods. Their servers were told to stop, which does not show that they cannot start.
    if pod is None or not pod.active or host not in _read_node_ips(pod):
        return False  # The model itself knows that this member starts once it has a pod that lists it.
    databases = (database for database in DATABASES if host in health.member_hosts(view, database))
    return any(host not in health.live_hosts(view, database) for database in databases)


def _read_node_ips(owner: Workload | Pod) -> tuple[str, ...]:
    return split_list(owner.env.get("NODE_IPS", ""))


def _mark_stale_members(hosts: Sequence[str]) -> list[str]:
    """Return ``hosts`` with a suffix on each repeated address, so that a stale member is a separate model node."""
    marked = []
    for position, host in enumerate(hosts):
        earlier_servers = hosts[:position].count(host)
        marked.append(host + STALE_MEMBER_SUFFIX * earlier_servers)
    return marked


def to_node_set(hosts: Sequence[str], chosen: Iterable[str]) -> NodeSet:
    """Return the model's nodes for the ``chosen`` addresses. ``hosts`` has the address of each node."""
    return to_set(hosts.index(host) for host in chosen)
