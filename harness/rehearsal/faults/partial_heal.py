"""Heal only a random subset of the broken nodes at the end of a run.

A test that always heals every node cannot detect a cluster that waits for a node it does not need. Some nodes therefore
stay broken, provided that the rest form a majority of every configuration. The rest must then become healthy on their
own (TigerBeetle's VOPR: "liveness on a core").
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import combinations

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.addresses import host_of, mentioned
from harness.cluster.faults import LASTING, PROPERTIES, Fault, FaultKind
from harness.cluster.health import majority
from harness.cluster.problem_tags import Mismatch
from harness.util.tagged_text import find_tag

CHOICE = "core: left broken"
"""The name of this choice on the tape. Its value is an index into :func:`spare_sets`, where 0 heals all nodes."""


def is_lasting(kinds: Iterable[FaultKind]) -> bool:
    """Return whether any of these fault kinds persists until it is explicitly ended."""
    return not LASTING.isdisjoint(kinds)


def spare_sets(view: ClusterView, broken: Sequence[str]) -> list[tuple[str, ...]]:
    """Return the subsets of ``broken`` that may stay broken, ordered by size and starting with the empty set.

    A subset qualifies if the other servers, once healed, form a majority of every configuration that a server reports.
    """
    sizes = range(len(broken) + 1)
    sets = [some for size in sizes for some in combinations(broken, size)]
    return [some for some in sets if not some or all(_suffices(view, one, broken, some) for one in DATABASES)]


def _suffices(view: ClusterView, database: Database, broken: Sequence[str], left: tuple[str, ...]) -> bool:
    address = {node.name: node.address for node in view.nodes}
    gone = {address[name] for name in left if name in address}
    well = {address[name] for name in broken if name in address and name not in left}
    answering = {status.server_id[:4] for _, status in view.statuses(database)}
    known = {frozenset((one.sid4, host_of(one.address)) for one in s.servers) for _, s in view.statuses(database)}
    for servers in known:
        works = [sid for sid, host in servers if host not in gone and (host in well or sid in answering)]
        if servers and len(works) < majority(len(servers)):
            return False
    return any(known)


def cuts_to_restore(done: Sequence[Fault], left: Sequence[str]) -> Iterator[Fault]:
    """Yield the faults that isolate the nodes in ``left`` again after the whole network was healed.

    ``done`` lists the faults injected so far, in order.
    """
    apart = [fault for fault in done if fault.kind is FaultKind.PARTITION]
    for fault in [*(one for one in done if one.kind is not FaultKind.PARTITION), *apart[-1:]]:
        if fault.kind is FaultKind.BRIDGE:
            nodes = fault.nodes if {*fault.nodes} & {*left} else ()
        else:
            nodes = tuple(name for name in fault.nodes if name in left)
        if PROPERTIES[fault.kind].ended_by is FaultKind.HEAL and nodes:
            yield replace(fault, nodes=nodes)


def seen(view: ClusterView, left: Sequence[str]) -> ClusterView:
    """Return ``view`` without the reports of servers on nodes that were left broken."""
    return replace(view, reports=tuple(one for one in view.reports if one.node not in left)) if left else view


def problems(view: ClusterView, left: Sequence[str]) -> list[str]:
    """Return the health problems of the cluster, ignoring the nodes that were left broken."""
    hosts = [node.address for node in view.nodes if node.name in left]
    return health.all_problems(seen(view, left), ignore=hosts)


def excuses(view: ClusterView, left: Sequence[str], newcomer: str, words: Sequence[str]) -> tuple[str, ...]:
    """Prefix each problem in ``words`` with the broken node in ``left`` that explains it.

    Return an empty tuple if any problem is not explained by a broken node.
    """
    nodes = {one: _waits_for(view, left, newcomer, one) for one in words}
    return tuple(f"{nodes[one]} was left broken: {one}" for one in words) if all(nodes.values()) else ()


def _waits_for(view: ClusterView, left: Sequence[str], newcomer: str, words: str) -> str:
    nodes = [node for node in view.nodes if node.name in left]
    if (mismatch := find_tag(words, Mismatch)) is not None:  # The address lists may differ only in broken nodes.
        apart = mismatch.hosts
        return next((n.name for n in nodes if n.address in apart), "") if apart <= {n.address for n in nodes} else ""
    if health.CHANGE_PENDING in words and newcomer in left:
        return newcomer
    addresses = mentioned(words)
    named = [node for node in nodes if re.search(rf"(?<![\w.-]){re.escape(node.name)}(?![\w-]|\.\d)", words)]
    return next((node.name for node in nodes if node in named or node.address in addresses), "")
