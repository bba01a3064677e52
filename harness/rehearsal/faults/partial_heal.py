"""Heal only a random subset of the broken nodes at the end of a run.

A test that always heals every node cannot detect a cluster that waits for a node it does not need. Some nodes therefore
stay broken, provided that the other nodes form a majority of every Raft configuration. Those other nodes must then
become healthy on their own (TigerBeetle's VOPR: "liveness on a core").
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import combinations

from harness.cluster import DATABASES, ClusterView, Database, Node, health
from harness.cluster.addresses import find_addresses, host_of
from harness.cluster.faults import FAULT_PROPERTIES, LASTING_FAULTS, Fault, FaultKind
from harness.cluster.health import majority
from harness.cluster.problems import CHANGE_PENDING, QUOTED_ERROR, HealthProblem
from harness.invariants import Violation
from harness.invariants.base import (
    RunNote,
    find_violation,
)

BROKEN_NODES_CHOICE = "core: left broken"
"""The name of the random choice that selects the nodes to leave broken.

Its value is an index into :func:`tolerable_failure_sets`, where 0 heals all nodes.
"""


def is_lasting(kinds: Iterable[FaultKind]) -> bool:
    """Return whether any of these fault kinds persists until it is explicitly ended."""
    return not LASTING_FAULTS.isdisjoint(kinds)


def tolerable_failure_sets(view: ClusterView, broken: Sequence[str]) -> list[tuple[str, ...]]:
    """Return the subsets of the nodes ``broken`` that can stay broken without losing quorum, smallest (empty) first.

    A subset qualifies if the other servers, once healed, form a majority of every configuration that a server reports.
    """
    sizes = range(len(broken) + 1)
    sets = [subset for size in sizes for subset in combinations(broken, size)]
    return [
        subset
        for subset in sets
        if not subset or all(_keeps_quorum(view, database, broken, subset) for database in DATABASES)
    ]


def _keeps_quorum(
    view: ClusterView, database: Database, broken_nodes: Sequence[str], unhealed: tuple[str, ...]
) -> bool:
    address = {node.name: node.address for node in view.nodes}
    unhealed_hosts = {address[name] for name in unhealed if name in address}
    healed_hosts = {address[name] for name in broken_nodes if name in address and name not in unhealed}
    responsive = {status.server_id[:4] for _, status in view.statuses(database)}
    configurations = {
        frozenset((entry.sid4, host_of(entry.address)) for entry in s.servers) for _, s in view.statuses(database)
    }
    for servers in configurations:
        working = [
            sid for sid, host in servers if host not in unhealed_hosts and (host in healed_hosts or sid in responsive)
        ]
        if servers and len(working) < majority(len(servers)):
            return False
    return any(configurations)


def partitions_to_restore(done: Sequence[Fault], left: Sequence[str]) -> Iterator[Fault]:
    """Yield the network faults to inject again after healing, so that the nodes in ``left`` stay broken.

    Healing the network ends all network faults together. ``done`` lists the faults injected so far, in order.
    """
    partitions = [fault for fault in done if fault.kind is FaultKind.PARTITION]
    for fault in [*(other for other in done if other.kind is not FaultKind.PARTITION), *partitions[-1:]]:
        if fault.kind is FaultKind.BRIDGE:
            nodes = fault.nodes if {*fault.nodes} & {*left} else ()
        else:
            nodes = tuple(name for name in fault.nodes if name in left)
        if FAULT_PROPERTIES[fault.kind].ended_by is FaultKind.HEAL and nodes:
            yield replace(fault, nodes=nodes)


def without_broken_nodes(view: ClusterView, left: Sequence[str]) -> ClusterView:
    """Return ``view`` without the server reports from the nodes ``left``, which were deliberately left broken."""
    return replace(view, reports=tuple(report for report in view.reports if report.node not in left)) if left else view


def problems(view: ClusterView, left: Sequence[str]) -> list[HealthProblem]:
    """Return the health problems of the cluster, ignoring the nodes that were left broken."""
    hosts = [node.address for node in view.nodes if node.name in left]
    return health.all_problems(without_broken_nodes(view, left), ignore=hosts)


def explain_problems(
    view: ClusterView, left: Sequence[str], newcomer: str, found: Sequence[Violation | HealthProblem]
) -> tuple[RunNote, ...]:
    """Prefix each problem in ``found`` with the name of the deliberately broken node that causes it.

    ``left`` lists the nodes that were left broken, and ``newcomer`` is the joining node. Return an empty tuple if any
    problem is not explained by a broken node.
    """
    notes = []
    for problem in found:
        if not (node := _responsible_node(view, left, newcomer, problem)):
            return ()
        notes.append(RunNote(f"{node} was left broken: {problem}", exempted=find_violation(problem)))
    return tuple(notes)


def _responsible_node(
    view: ClusterView, unhealed: Sequence[str], new_node: str, problem: Violation | HealthProblem
) -> str:
    """Return the name of the node in ``unhealed`` that explains ``problem``, or "" if none does."""
    nodes = [node for node in view.nodes if node.name in unhealed]
    # A wrong address list is explained only if every address that differs belongs to a broken node.
    if isinstance(problem, Violation) and problem.mismatched_hosts:
        if not problem.mismatched_hosts <= {node.address for node in nodes}:
            return ""
        return _first_name(nodes, problem.mismatched_hosts)
    if problem.symptom is None:
        return ""
    if new_node in unhealed and problem.symptom.name == CHANGE_PENDING:
        return new_node
    if problem.symptom == QUOTED_ERROR:
        return _node_in_error(nodes, str(problem))
    return _first_name(nodes, problem.symptom.nodes)


def _first_name(nodes: Sequence[Node], identifiers: Collection[str]) -> str:
    """Return the name of the first node whose name or address is in ``identifiers``, or ""."""
    return next((node.name for node in nodes if node.name in identifiers or node.address in identifiers), "")


def _node_in_error(nodes: Sequence[Node], error: str) -> str:
    """Return the name of the first node whose name or address appears in a procedure's ``error``, or "".

    A procedure may stop because of a broken node, but it must tell the operator which one. The error is therefore
    checked as the operator reads it. Its wording does not matter, and it can come from a user's script.
    """
    names = [node.name for node in nodes if re.search(rf"(?<![\w.-]){re.escape(node.name)}(?![\w-]|\.\d)", error)]
    return _first_name(nodes, {*names, *find_addresses(error)})
