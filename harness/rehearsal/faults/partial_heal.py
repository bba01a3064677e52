"""Heals only some of the broken nodes at the end of a run, as drawn by chance.

A test that always heals everything never sees a cluster wait for a node that it does not need. So some broken nodes
stay broken, as long as the others are a majority of every configuration; the others must then come to order by
themselves (TigerBeetle's VOPR: "liveness on a core").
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
"""The name of this choice on the tape: an index into :func:`spare_sets`; 0 heals everything."""


def is_lasting(kinds: Iterable[FaultKind]) -> bool:
    """Whether a node stays broken by faults of these kinds until another fault ends them."""
    return not LASTING.isdisjoint(kinds)


def spare_sets(view: ClusterView, broken: Sequence[str]) -> list[tuple[str, ...]]:
    """Sets of ``broken`` nodes that may stay broken, the smallest first, beginning with the empty one: the other
    servers, once healed, are a majority of every configuration that any server knows."""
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
    """Faults that cut the nodes ``left`` off again after all networks were healed; ``done`` are the faults so far, in
    order."""
    apart = [fault for fault in done if fault.kind is FaultKind.PARTITION]
    for fault in [*(one for one in done if one.kind is not FaultKind.PARTITION), *apart[-1:]]:
        if fault.kind is FaultKind.BRIDGE:
            nodes = fault.nodes if {*fault.nodes} & {*left} else ()
        else:
            nodes = tuple(name for name in fault.nodes if name in left)
        if PROPERTIES[fault.kind].ended_by is FaultKind.HEAL and nodes:
            yield replace(fault, nodes=nodes)


def seen(view: ClusterView, left: Sequence[str]) -> ClusterView:
    """``view`` without the answers of servers on nodes that were left broken."""
    return replace(view, reports=tuple(one for one in view.reports if one.node not in left)) if left else view


def problems(view: ClusterView, left: Sequence[str]) -> list[str]:
    """What is not in order among the healed nodes."""
    hosts = [node.address for node in view.nodes if node.name in left]
    return health.all_problems(seen(view, left), ignore=hosts)


def excuses(view: ClusterView, left: Sequence[str], newcomer: str, words: Sequence[str]) -> tuple[str, ...]:
    """Each of ``words`` (what is not in order) with the broken node of ``left`` that it waits for. Empty if one of them
    names no broken node: then the broken nodes are no excuse."""
    nodes = {one: _waits_for(view, left, newcomer, one) for one in words}
    return tuple(f"{nodes[one]} was left broken: {one}" for one in words) if all(nodes.values()) else ()


def _waits_for(view: ClusterView, left: Sequence[str], newcomer: str, words: str) -> str:
    nodes = [node for node in view.nodes if node.name in left]
    if (mismatch := find_tag(words, Mismatch)) is not None:  # The lists may differ only in broken nodes.
        apart = mismatch.hosts
        return next((n.name for n in nodes if n.address in apart), "") if apart <= {n.address for n in nodes} else ""
    if health.CHANGE_PENDING in words and newcomer in left:
        return newcomer
    addresses = mentioned(words)
    named = [node for node in nodes if re.search(rf"(?<![\w.-]){re.escape(node.name)}(?![\w-]|\.\d)", words)]
    return next((node.name for node in nodes if node in named or node.address in addresses), "")
